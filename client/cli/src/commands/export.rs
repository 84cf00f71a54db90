//! `export`: writes the documents of a container to files, from which `import` makes an equal container.

use crate::command::Command;
use crate::commands::import::{CALLS_MAX, patient};
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::folder::Folder;
use crate::files::listing::Refusal;
use crate::files::settings::Settings;
use crate::global::Global;
use futures::StreamExt;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{Consistency, ContainerInfo, DocumentInfo, GetDocumentResponse, ReadInfo};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use serde_json::json;
use std::io::ErrorKind;
use std::path::PathBuf;
use tokio::time::Instant;

/// Export the documents of a container to files
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster export orders ./orders
  phoenixmldb-cluster export orders ./may --prefix 2026/05/")]
pub(crate) struct Export {
    /// Container name
    container: String,
    /// Output directory; existing files are overwritten
    folder: PathBuf,
    /// Export only documents whose names start with this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// Read consistency; exits with status 9 if auto falls back to stale data
    #[arg(long, value_enum, default_value = "auto")]
    consistency: Reads,
}

impl Command for Export {
    fn aim(&self) -> String {
        format!("export {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let begun = Instant::now();
        let client = patient(&client).await?;
        let settings = settings(&client, &self.container).await?;
        let mut folder = Folder::open(&self.folder).map_err(|error| CliError::io(&error))?;
        let own = Some(&settings).filter(|settings| !settings.is_default());
        folder.write_settings(own).map_err(|error| CliError::io(&error))?;
        let consistency = self.consistency.into();
        let options = ListOptions { prefix: self.prefix, consistency, ..ListOptions::default() };
        let Done { documents, bytes, mut refused, read } =
            write_all(&client, &self.container, options, &mut folder).await?;
        refused.sort();
        if documents == 0 {
            // Otherwise nobody could tell the folder from one that was never written.
            folder.write_settings(Some(&settings)).map_err(|error| CliError::io(&error))?;
        }
        let is_stale = read.consistency() == Consistency::Stale;
        if out.json() {
            let list: Vec<_> =
                refused.iter().map(|refusal| json!({ "what": refusal.what, "why": refusal.why })).collect();
            out.value(
                "Export",
                &json!({ "documents": documents, "bytes": bytes, "refused": list, "stale": is_stale, "ageMs": read.age_ms, "node": read.node }),
            )?;
        } else {
            refused.iter().for_each(|refusal| out.note(&format!("not written: {}: {}", refusal.what, refusal.why)));
            tell_age(&out, &read);
            let (size, ms) = (bytesize::ByteSize(bytes), begun.elapsed().as_millis());
            out.line(&format!("{} written, {size} in {ms} ms", plural(documents as usize, "document")))?;
        }
        // An old state may lack acknowledged documents. With --consistency stale the operator has accepted that.
        let is_whole = refused.is_empty() && (!is_stale || self.consistency == Reads::Stale);
        Ok(if is_whole { Exit::Ok } else { Exit::Partial })
    }
}

/// The container's settings. Every node lists the containers it knows without asking a shard, but may not have heard of
/// a new one: then the cluster is asked.
async fn settings(client: &Client, name: &str) -> Result<Settings, CliError> {
    let known = client.list_containers(false).await?.into_iter().find(|container| container.name == name);
    let container: ContainerInfo = match known {
        Some(container) => container,
        None => client.get_container(name).await?,
    };
    Ok(Settings::of(container.options.unwrap_or_default()))
}

/// What has been written so far.
#[derive(Default)]
struct Done {
    documents: u64,
    bytes: u64,
    refused: Vec<Refusal>,
    /// How the first page of the list was read, and so all documents.
    read: ReadInfo,
}

/// Writes all documents as they were at one timestamp, whatever is stored meanwhile.
async fn write_all(
    client: &Client,
    container: &str,
    mut options: ListOptions,
    folder: &mut Folder,
) -> Result<Done, CliError> {
    let mut done = Done::default();
    loop {
        let page = client.list_documents_with(container, options.clone()).await?;
        let read = page.read.unwrap_or_default();
        let at = read.read_timestamp;
        if options.page_token.is_empty() {
            done.read = read;
        }
        // Each document is in memory while it is written, so the largest ones come one by one.
        let (usual, large): (Vec<_>, Vec<_>) =
            page.documents.into_iter().partition(|info| info.bytes <= DOCUMENT_BYTES_MAX as u64);
        let fetched = |documents: Vec<DocumentInfo>, calls| {
            futures::stream::iter(documents).map(move |info| fetch(client, info, at)).buffer_unordered(calls)
        };
        let mut got = fetched(usual, CALLS_MAX).chain(fetched(large, 1));
        while let Some((name, got)) = got.next().await {
            done.write(folder, name, got)?;
        }
        options.page_token = page.next_page_token;
        if options.page_token.is_empty() {
            return Ok(done);
        }
    }
}

/// Reads a document as it was at the timestamp. Returns its name, too.
async fn fetch(client: &Client, info: DocumentInfo, at: u64) -> (String, Result<GetDocumentResponse, ClientError>) {
    let got = client.get_document_at(&info.container, &info.name, at, Consistency::Unspecified).await;
    (info.name, got)
}

impl Done {
    /// Writes a document. Error: the next document could not be written either.
    fn write(
        &mut self,
        folder: &mut Folder,
        name: String,
        got: Result<GetDocumentResponse, ClientError>,
    ) -> Result<(), CliError> {
        let got = match got {
            // Only this document is damaged.
            Err(ClientError::Refused { error, .. }) if error.code == Code::Internal => {
                self.refused.push(Refusal { what: name, why: error.message });
                return Ok(());
            }
            got => got?,
        };
        // The name becomes a path, and comes from a server: it is checked again here.
        let written = match DocumentName::parse(&name) {
            Ok(name) => folder.write(&name, &got.content, &got.metadata.unwrap_or_default().values),
            Err(error) => Err(std::io::Error::other(error)),
        };
        match written {
            Ok(()) => (self.documents, self.bytes) = (self.documents + 1, self.bytes + got.content.len() as u64),
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::ReadOnlyFilesystem) => {
                return Err(CliError::io(&error));
            }
            Err(error) => self.refused.push(Refusal { what: name, why: error.to_string() }),
        }
        Ok(())
    }
}
