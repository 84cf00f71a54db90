//! `rm`: deletes documents.

use crate::command::Command;
use crate::commands::import::{CALLS_MAX, patient};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use futures::StreamExt;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::ListDocumentsResponse;
use phoenixmldb_client::{Client, ClientError, Code};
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
        let Self { container, name, prefix, if_exists } = &self;
        if let Some(name) = name {
            let answer = client.delete_document(container, name, *if_exists).await?;
            if out.json() {
                out.value("Document", &json!({ "container": container, "name": name, "deleted": answer.deleted }))?;
            }
            return Ok(Exit::Ok);
        }
        let prefix = prefix.as_deref().unwrap_or_default();
        let client = patient(&client).await?;
        let count = count(&client, container, prefix).await?;
        if count > 0 {
            let documents = documents(count);
            let which = if prefix.is_empty() { String::new() } else { format!(" whose names begin with {prefix:?}") };
            global.confirm("container", container, &format!("deletes {documents} from {container}{which}"))?;
        }
        let deleted = delete(&client, container, prefix).await?;
        if out.json() {
            out.value("Documents", &json!({ "container": container, "prefix": prefix, "deleted": deleted }))?;
        } else {
            out.line(&format!("{} deleted", documents(deleted)))?;
        }
        Ok(Exit::Ok)
    }
}

pub(super) fn documents(count: u64) -> String {
    if count == 1 { "1 document".to_owned() } else { format!("{count} documents") }
}

/// The page behind that one, of the same moment.
pub(super) async fn page(
    client: &Client,
    container: &str,
    prefix: &str,
    page_token: String,
) -> Result<ListDocumentsResponse, ClientError> {
    let options = ListOptions { prefix: prefix.to_owned(), page_token, ..ListOptions::default() };
    client.list_documents_with(container, options).await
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
