//! `rm`: deletes documents.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use futures::StreamExt;
use phoenixmldb_backup::job::patient;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::purge_history_request::Documents;
use phoenixmldb_client::v1::{Consistency, ListDocumentsResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_import::limits::CALLS_MAX;
use serde_json::json;

/// Delete a document, or all documents with a prefix
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster rm orders o1.xml
  phoenixmldb-cluster rm orders o1.xml --if-exists
  phoenixmldb-cluster rm orders --prefix 2025/ --yes")]
pub(crate) struct Rm {
    /// Container name
    container: String,
    /// Document name
    #[arg(required_unless_present = "prefix")]
    name: Option<String>,
    /// Delete all documents whose names start with this prefix
    #[arg(long, conflicts_with = "name")]
    prefix: Option<String>,
    /// Succeed if the document does not exist
    #[arg(long)]
    if_exists: bool,
    /// Also erase all earlier versions for good, even if the document is already deleted
    #[arg(long)]
    purge: bool,
}

impl Command for Rm {
    fn aim(&self) -> String {
        match (&self.name, &self.prefix) {
            (Some(name), _) => format!("delete {}/{name}", self.container),
            (None, prefix) => format!("delete {}/{}*", self.container, prefix.as_deref().unwrap_or_default()),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let Self { container, name, prefix, if_exists, purge } = &self;
        if let Some(name) = name {
            if *purge {
                global.confirm("document", name, "erases the document and its history for good")?;
                check_purgeable(&client, container, Documents::Name(name.clone())).await?;
            }
            let answer = match client.delete_document(container, name, *if_exists).await {
                // A mistyped name must not pass for an erased document.
                Err(error)
                    if *purge
                        && error.code() == Some(Code::DocumentNotFound)
                        && has_history(&client, container, name).await? =>
                {
                    Default::default()
                }
                answer => answer?,
            };
            if *purge {
                purge_history(&patient(&client).await?, container, Documents::Name(name.clone())).await?;
            }
            if out.json() {
                out.value("Document", &json!({ "container": container, "name": name, "deleted": answer.deleted }))?;
            }
            return Ok(Exit::Ok);
        }
        let prefix = prefix.as_deref().unwrap_or_default();
        let client = patient(&client).await?;
        let count = count(&client, container, prefix).await?;
        if count > 0 || *purge {
            let documents = documents(count);
            let which = if prefix.is_empty() { String::new() } else { format!(" whose names begin with {prefix:?}") };
            let history = if *purge { ", and erases the history of all such names for good" } else { "" };
            global.confirm("container", container, &format!("deletes {documents} from {container}{which}{history}"))?;
        }
        if *purge && count > 0 {
            check_purgeable(&client, container, Documents::Prefix(prefix.to_owned())).await?;
        }
        let deleted = delete(&client, container, prefix).await?;
        if *purge {
            purge_history(&client, container, Documents::Prefix(prefix.to_owned())).await?;
        }
        if out.json() {
            out.value("Documents", &json!({ "container": container, "prefix": prefix, "deleted": deleted }))?;
        } else {
            out.line(&format!("{} deleted", documents(deleted)))?;
        }
        Ok(Exit::Ok)
    }
}

async fn has_history(client: &Client, container: &str, name: &str) -> Result<bool, ClientError> {
    Ok(!client.list_versions(container, name, None, 1).await?.versions.is_empty())
}

/// Keeps a purge that will be denied from deleting anything. While the documents exist, a permitted purge is refused.
async fn check_purgeable(client: &Client, container: &str, documents: Documents) -> Result<(), ClientError> {
    match client.purge_history(container, documents).await {
        Err(error) if error.code() == Some(Code::PermissionDenied) => Err(error),
        _ => Ok(()),
    }
}

async fn purge_history(client: &Client, container: &str, documents: Documents) -> Result<(), CliError> {
    client.purge_history(container, documents).await.map_err(|error| {
        let why = format!("the deletion is done, but earlier versions remain: {error}");
        CliError::new(Exit::Partial, why).next("remove the cause, and repeat the command")
    })
}

pub(super) fn documents(count: u64) -> String {
    if count == 1 { "1 document".to_owned() } else { format!("{count} documents") }
}

/// The next page of a listing that feeds writes, and therefore must not be stale.
pub(super) async fn page(
    client: &Client,
    container: &str,
    prefix: &str,
    page_token: String,
) -> Result<ListDocumentsResponse, ClientError> {
    let consistency = Consistency::Strong;
    let options = ListOptions { prefix: prefix.to_owned(), page_token, consistency, ..ListOptions::default() };
    let mut page = client.list_documents_with(container, options).await;
    if let Err(ClientError::Refused { error, .. }) = &mut page
        && error.code == Code::NoQuorum
    {
        // The node suggests a stale read, which these commands do not offer.
        error.help.clear();
    }
    page
}

async fn count(client: &Client, container: &str, prefix: &str) -> Result<u64, CliError> {
    let (mut count, mut token) = (0, String::new());
    loop {
        let page = page(client, container, prefix, token).await?;
        count += page.documents.len() as u64;
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(count);
        }
    }
}

/// Deletes all documents of one moment. If that takes longer than the moment is kept, the next one follows.
async fn delete(client: &Client, container: &str, prefix: &str) -> Result<u64, CliError> {
    let (mut deleted, mut token) = (0, String::new());
    loop {
        let page = match page(client, container, prefix, token.clone()).await {
            Err(error) if error.code() == Some(Code::TimestampTooOld) && !token.is_empty() => {
                token.clear();
                continue;
            }
            page => page?,
        };
        let names = futures::stream::iter(page.documents);
        let answers = names.map(|info| async move { client.delete_document(container, &info.name, true).await });
        let mut answers = answers.buffer_unordered(CALLS_MAX);
        while let Some(answer) = answers.next().await {
            deleted += u64::from(answer?.deleted);
        }
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(deleted);
        }
    }
}
