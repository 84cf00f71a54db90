//! Writes the documents of a container to files, from which an import makes an equal container.

use crate::folder::{Folder, earlier_document};
use crate::settings::Settings;
use crate::source::Refusal;
use phoenixmldb_backup::job::{
    Batch, BatchResponse, Calls, Cause, JobError, Observer, READS_MAX, RESPONSE_BYTES_MAX, check_clocks, patient, rules,
};
use phoenixmldb_backup::take::note_other_holder;
use phoenixmldb_client::documents::{ListOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerInfo, DocumentInfo, GetDocumentResponse, ReadInfo};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::{DocumentName, Timestamp};
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::PathBuf;
use tokio::sync::mpsc;

/// Which documents are exported, and where to.
pub struct Export {
    /// The container to read from.
    pub container: String,
    /// The output directory, which must have no file whose name begins with `prefix`.
    pub folder: PathBuf,
    /// Export only documents whose names start with this.
    pub prefix: String,
    /// Whether to read a stale snapshot, which needs no quorum but may lack acknowledged writes.
    pub stale: bool,
    /// The timestamp to read at, instead of the present.
    pub at: Option<u64>,
    /// Export only documents with a later version than this.
    pub since: Option<u64>,
}

/// The result of an export.
pub struct Exported {
    /// How many documents were written.
    pub documents: u64,
    /// The size of those documents.
    pub bytes: u64,
    /// Documents that are damaged or could not be written, sorted by name.
    pub refused: Vec<Refusal>,
    /// The timestamp of the snapshot, and whether it was stale.
    pub read: ReadInfo,
}

impl Export {
    /// Writes the documents as they were at one timestamp, together with the settings of their container.
    #[phoenixmldb_types::boxed]
    pub async fn run(self, observer: &dyn Observer, client: &Client) -> Result<Exported, JobError> {
        if let Some(file) = earlier_document(&self.folder, &self.prefix) {
            let why =
                format!("the directory already has files, such as {}, which would mix with the export", file.display());
            return Err(JobError::new(Cause::Refused, why).next("name a new or empty directory"));
        }
        let client = patient(client).await?;
        check_clocks(&client, self.at).await?;
        let container = described(&client, &self.container).await?;
        let reader = client.for_container_id(container.id);
        let consistency = if self.stale { Consistency::Stale } else { Consistency::Strong };
        check_readable(&reader, &container, consistency, self.at).await?;
        if let Some(at) = self.at {
            note_other_holder(observer, &client, &container.name, at).await;
        }
        let rules = rules::saved(observer, &client, &container, false).await?;
        let mut settings = Settings::of(container);
        settings.rules = rules;
        let folder = Folder::open(&self.folder).map_err(|error| JobError::io(&error))?;
        let own = Some(&settings).filter(|settings| !settings.is_default());
        folder.write_settings(own).map_err(|error| JobError::io(&error))?;
        let options = ListOptions {
            prefix: self.prefix,
            consistency,
            page_size: PAGE_ENTRIES,
            at_timestamp: self.at,
            ..ListOptions::default()
        };
        let (fetched, to_write) = mpsc::channel(1);
        let writer = tokio::task::spawn_blocking(move || write_all(folder, to_write));
        let read = fetch_all(&reader, &self.container, options, self.since, fetched).await;
        let written = writer.await.map_err(|error| JobError::io(&std::io::Error::other(error)))?;
        let Done { folder, documents, bytes, mut refused } = written?;
        let read = read?;
        refused.sort();
        if documents == 0 {
            // Otherwise nobody could tell the folder from one that was never written.
            folder.write_settings(Some(&settings)).map_err(|error| JobError::io(&error))?;
        }
        folder.sync().map_err(|error| JobError::io(&error))?;
        Ok(Exported { documents, bytes, refused, read })
    }
}

/// Every node lists the containers it knows without asking a shard, but may not have heard of a new one: then the cluster is
/// asked.
async fn described(client: &Client, name: &str) -> Result<ContainerInfo, JobError> {
    match client.list_containers(false).await?.into_iter().find(|container| container.name == name) {
        Some(container) => Ok(container),
        None => Ok(client.get_container(name).await?),
    }
}

/// Fails before the directory is touched, which would otherwise look like the export of an empty container.
async fn check_readable(
    client: &Client,
    container: &ContainerInfo,
    consistency: Consistency,
    at: Option<u64>,
) -> Result<(), JobError> {
    let first = ListOptions { consistency, page_size: 1, at_timestamp: at, ..ListOptions::default() };
    let is_empty = client.list_documents_with(&container.name, first).await?.documents.is_empty();
    if is_empty && at.is_some_and(|at| Timestamp(at).ms() < container.created_ms) {
        let why = format!("container {} did not exist at that time", container.name);
        return Err(JobError::new(Cause::Failed, why).next("choose a later time, or omit --at"));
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
fn write_all(folder: Folder, mut fetched: mpsc::Receiver<Vec<Fetched>>) -> Result<Done, JobError> {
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
    since: Option<u64>,
    writer: mpsc::Sender<Vec<Fetched>>,
) -> Result<ReadInfo, JobError> {
    let mut first_read = None;
    loop {
        let page = client.list_documents_with(container, options.clone()).await?;
        let read = page.read.unwrap_or_default();
        let (consistency, at_timestamp) = (read.consistency(), Some(read.read_timestamp));
        let snapshot = ReadOptions { consistency, at_timestamp, ..ReadOptions::default() };
        let first_read = first_read.get_or_insert(read);
        let mut open = Batch::default();
        let mut batches: VecDeque<_> = page
            .documents
            .into_iter()
            .filter(|info| Some(info.version) > since)
            .filter_map(|info| {
                let bytes = info.bytes;
                open.push(info, bytes)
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
                    calls.add(bytes(&batch), fetch(client, batch, snapshot.clone()));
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

/// Reads documents from the snapshot of the listing, and returns those too that do not fit into the memory of one batch.
/// Error: the next ones could not be read either.
async fn fetch(
    client: &Client,
    batch: Batch<DocumentInfo>,
    options: ReadOptions,
) -> Result<(Vec<Fetched>, Vec<DocumentInfo>), ClientError> {
    let Batch { items: listed, is_alone, .. } = batch;
    let mut response = if is_alone {
        BatchResponse::default()
    } else {
        BatchResponse::read(client, &listed.iter().collect::<Vec<_>>(), &options).await?
    };
    let mut fetched = Vec::with_capacity(listed.len());
    let mut unread = Vec::new();
    for info in listed {
        let single_read =
            async { client.get_document_with(&info.container, &info.name, options.clone()).await.map(Some) };
        match response.next_or(single_read).await.transpose() {
            None => unread.push(info),
            Some(Err(error)) if error.code() != Some(Code::Internal) => return Err(error),
            Some(got) => fetched.push((info.name, got)),
        }
    }
    Ok((fetched, unread))
}

impl Done {
    /// Writes a document. Error: the next document could not be written either.
    fn write(&mut self, name: String, got: Result<GetDocumentResponse, ClientError>) -> Result<(), JobError> {
        let got = match got {
            // Only this document is damaged.
            Err(ClientError::Refused { error, .. }) if error.code == Code::Internal => {
                self.refused.push(Refusal::new(name, error.message));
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
                return Err(JobError::io(&error));
            }
            Err(error) => self.refused.push(Refusal::new(name, error.to_string())),
        }
        Ok(())
    }
}
