//! `export`: writes the documents of a container to files, from which `import` makes an equal container.

use crate::command::Command;
use crate::commands::backup::batches::{Batch, BatchReader, RESPONSE_BYTES_MAX, received_bytes};
use crate::commands::backup::calls::{Calls, READS_MAX};
use crate::commands::import::patient;
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::folder::Folder;
use crate::files::listing::Refusal;
use crate::files::settings::Settings;
use crate::global::Global;
use crate::rules;
use crate::time_of_day::check_clocks;
use crate::values::moment;
use phoenixmldb_client::documents::{ListOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerInfo, DocumentInfo, GetDocumentResponse, ReadInfo};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{DocumentName, Timestamp};
use serde_json::json;
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::PathBuf;
use tokio::sync::mpsc;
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
    /// Export as of a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<u64>,
}

impl Command for Export {
    fn aim(&self) -> String {
        format!("export {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let begun = Instant::now();
        let client = patient(&client).await?;
        check_clocks(&client, self.at).await?;
        let container = described(&client, &self.container).await?;
        check_readable(&client, &container, self.consistency, self.at).await?;
        let rules = rules::saved(&client, &container, false).await?;
        let mut settings = Settings::of(container);
        settings.rules = rules;
        let folder = Folder::open(&self.folder).map_err(|error| CliError::io(&error))?;
        let own = Some(&settings).filter(|settings| !settings.is_default());
        folder.write_settings(own).map_err(|error| CliError::io(&error))?;
        let consistency = self.consistency.into();
        let options = ListOptions {
            prefix: self.prefix,
            consistency,
            page_size: PAGE_ENTRIES,
            at_timestamp: self.at,
            ..ListOptions::default()
        };
        let (fetched, to_write) = mpsc::channel(1);
        let writer = tokio::task::spawn_blocking(move || write_all(folder, to_write));
        let read = fetch_all(&client, &self.container, options, fetched).await;
        let written = writer.await.map_err(|error| CliError::io(&std::io::Error::other(error)))?;
        let Done { folder, documents, bytes, mut refused } = written?;
        let read = read?;
        refused.sort();
        if documents == 0 {
            // Otherwise nobody could tell the folder from one that was never written.
            folder.write_settings(Some(&settings)).map_err(|error| CliError::io(&error))?;
        }
        let timestamp = read.read_timestamp.to_string();
        let is_stale = read.consistency() == Consistency::Stale;
        if out.json() {
            let list: Vec<_> =
                refused.iter().map(|refusal| json!({ "what": refusal.what, "why": refusal.why })).collect();
            out.value(
                "Export",
                &json!({ "documents": documents, "bytes": bytes, "refused": list, "stale": is_stale, "ageMs": read.age_ms, "node": read.node, "timestamp": timestamp }),
            )?;
        } else {
            refused.iter().for_each(|refusal| out.note(&format!("not written: {}: {}", refusal.what, refusal.why)));
            tell_age(&out, &read);
            let (size, ms) = (bytesize::ByteSize(bytes), begun.elapsed().as_millis());
            out.line(&format!(
                "{} written, {size} in {ms} ms; timestamp {timestamp}",
                plural(documents as usize, "document")
            ))?;
        }
        // An old state may lack acknowledged documents. With --consistency stale the operator has accepted that.
        let is_whole = refused.is_empty() && (!is_stale || self.consistency == Reads::Stale);
        Ok(if is_whole { Exit::Ok } else { Exit::Partial })
    }
}

/// Every node lists the containers it knows without asking a shard, but may not have heard of a new one: then the cluster is
/// asked.
async fn described(client: &Client, name: &str) -> Result<ContainerInfo, CliError> {
    match client.list_containers(false).await?.into_iter().find(|container| container.name == name) {
        Some(container) => Ok(container),
        None => Ok(client.get_container(name).await?),
    }
}

/// Fails before the directory is touched, which would otherwise look like the export of an empty container.
async fn check_readable(
    client: &Client,
    container: &ContainerInfo,
    reads: Reads,
    at: Option<u64>,
) -> Result<(), CliError> {
    let first = ListOptions { consistency: reads.into(), page_size: 1, at_timestamp: at, ..ListOptions::default() };
    let is_empty = client.list_documents_with(&container.name, first).await?.documents.is_empty();
    if is_empty && at.is_some_and(|at| Timestamp(at).ms() < container.created_ms) {
        let why = format!("container {} did not exist at that time", container.name);
        return Err(CliError::new(Exit::Failed, why).next("choose a later time, or omit --at"));
    }
    Ok(())
}

/// What has been written so far.
struct Done {
    folder: Folder,
    documents: u64,
    bytes: u64,
    refused: Vec<Refusal>,
}

/// A document's name, and the result of reading it.
type Fetched = (String, Result<GetDocumentResponse, ClientError>);

/// Names in one page: several batches, so that the next is read while one is written.
const PAGE_ENTRIES: u32 = 4_000;

/// Documents are handed to the writer when they have this many bytes, or at the end of a page.
const CHUNK_BYTES: usize = 64 << 10;

/// Writes documents until there are no more. It has its own thread, because it takes as long as reading them.
fn write_all(folder: Folder, mut fetched: mpsc::Receiver<Vec<Fetched>>) -> Result<Done, CliError> {
    let mut done = Done { folder, documents: 0, bytes: 0, refused: Vec::new() };
    while let Some(chunk) = fetched.blocking_recv() {
        chunk.into_iter().try_for_each(|(name, got)| done.write(name, got))?;
    }
    Ok(done)
}

/// Reads all documents as they were at one timestamp, whatever is stored meanwhile, and returns how the first page of
/// the list was read. Stops early if the writer has failed.
async fn fetch_all(
    client: &Client,
    container: &str,
    mut options: ListOptions,
    writer: mpsc::Sender<Vec<Fetched>>,
) -> Result<ReadInfo, CliError> {
    let reader = BatchReader::new(client);
    let mut first_read = None;
    loop {
        let page = client.list_documents_with(container, options.clone()).await?;
        let read = page.read.unwrap_or_default();
        let at = read.read_timestamp;
        let first_read = first_read.get_or_insert(read);
        let mut open = Batch::default();
        let mut batches: VecDeque<_> = page
            .documents
            .into_iter()
            .filter_map(|info| {
                let bytes = info.bytes;
                open.push(info, bytes, &reader)
            })
            .collect();
        batches.extend(open.take());
        let bytes = |batch: &Batch<_>| if batch.is_alone { batch.text_bytes } else { RESPONSE_BYTES_MAX };
        let mut calls = Calls::new(READS_MAX);
        loop {
            // Waiting here, and not after a read, keeps a large document from waiting beside the next one.
            let Ok(permit) = writer.reserve().await else { return Ok(first_read.clone()) };
            let mut chunk = Vec::new();
            let mut chunk_bytes = 0;
            while chunk_bytes < CHUNK_BYTES {
                while let Some(batch) = batches.pop_front_if(|batch| calls.has_room(bytes(batch))) {
                    calls.add(bytes(&batch), fetch(&reader, batch, at));
                }
                let Some((fetched, unread)) = calls.next().await.transpose()? else { break };
                unread.into_iter().rev().for_each(|info| batches.push_front(Batch::alone(info.bytes, info)));
                for (name, got) in fetched {
                    chunk_bytes += got.as_ref().map_or(CHUNK_BYTES, |got| got.content.len());
                    chunk.push((name, got));
                }
            }
            if chunk.is_empty() {
                break;
            }
            permit.send(chunk);
        }
        options.page_token = page.next_page_token;
        if options.page_token.is_empty() {
            return Ok(first_read.clone());
        }
    }
}

/// Reads documents as they were at the timestamp, and returns those too that do not fit into the memory of one batch.
/// Error: the next ones could not be read either.
async fn fetch(
    reader: &BatchReader<'_>,
    batch: Batch<DocumentInfo>,
    at: u64,
) -> Result<(Vec<Fetched>, Vec<DocumentInfo>), ClientError> {
    let options = ReadOptions { at_timestamp: Some(at), ..ReadOptions::default() };
    let Batch { items: listed, is_alone, .. } = batch;
    let documents =
        if is_alone { vec![None] } else { reader.read(&listed.iter().collect::<Vec<_>>(), &options).await? };
    let mut fetched = Vec::with_capacity(listed.len());
    let mut unread = Vec::new();
    let mut bytes = 0;
    for (info, got) in listed.into_iter().zip(documents) {
        let got = match got {
            Some(got) => Ok(got),
            None if bytes >= RESPONSE_BYTES_MAX => {
                unread.push(info);
                continue;
            }
            None => match reader.client.get_document_with(&info.container, &info.name, options.clone()).await {
                Err(error) if error.code() != Some(Code::Internal) => return Err(error),
                got => got,
            },
        };
        bytes += got.as_ref().map_or(0, received_bytes);
        fetched.push((info.name, got));
    }
    Ok((fetched, unread))
}

impl Done {
    /// Writes a document. Error: the next document could not be written either.
    fn write(&mut self, name: String, got: Result<GetDocumentResponse, ClientError>) -> Result<(), CliError> {
        let got = match got {
            // Only this document is damaged.
            Err(ClientError::Refused { error, .. }) if error.code == Code::Internal => {
                self.refused.push(Refusal { what: name, why: error.message });
                return Ok(());
            }
            got => got?,
        };
        let media_type = got.document.as_ref().map(|info| info.media_type.as_str()).filter(|text| !text.is_empty());
        // The name becomes a path, and comes from a server: it is checked again here.
        let written = match DocumentName::parse(&name) {
            Ok(name) => self.folder.write(&name, &got.content, &got.metadata.unwrap_or_default().values, media_type),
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
