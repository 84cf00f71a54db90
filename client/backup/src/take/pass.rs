//! One pass of a backup over its containers: adds a layer with what the archive lacks.
//!
//! ```text
//! listed at the timestamp   a.xml 7    b.xml 9    d.xml 4
//! in the archive            a.xml 7    b.xml 5    c.xml 3
//! the new layer                        b.xml 9    c.xml is deleted    d.xml 4
//! ```
//!
//! A document with the same version is the same: content and metadata belong to a version.
//!
//! When the cluster no longer has the versions of the timestamp, the pass continues at a new one. Its layers then mix
//! several snapshots, and another pass has to follow. That pass also replaces any document that was read in a later
//! version than was listed, because it finds the listed version outdated.

use super::changes::{Changes, ContainerChanges};
use super::pin::Pin;
use crate::job::batches::{Batch, BatchResponse, RESPONSE_BYTES_MAX};
use crate::job::calls::{Calls, READS_MAX};
use crate::job::containers::{known, new_timestamp};
use crate::job::download::{MESSAGE_DOCUMENT_BYTES_MAX, message_bytes_max};
use crate::job::progress::Progress;
use crate::job::{Activity, Cause, JobError};
use crate::{BackupError, Container, Document, Earlier, Input, Version, Writer};
use phoenixmldb_client::documents::{ListOptions, ReadOptions};
use phoenixmldb_client::v1::{ChangeKind, Consistency, DocumentInfo, GetDocumentResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::{Digest, DocumentName};
use std::collections::VecDeque;
use std::io::Write;
use std::time::Duration;
use tokio::time::Instant;

/// Names in one page: the most that a node lists at once.
pub(super) const PAGE_ENTRIES: u32 = 10_000;

pub(super) struct Pass<'a, 'o, W: Write> {
    pub(super) client: Client,
    pub(super) at: u64,
    /// Of that timestamp, unless it is the one that the backup began with.
    pub(super) pin: Option<Pin>,
    pub(super) activity: &'a Activity,
    /// When that timestamp was chosen.
    pub(super) chosen: Instant,
    /// Read from shards without a quorum as well.
    pub(super) is_stale: bool,
    /// The timestamp was requested, so no other may replace it.
    pub(super) is_fixed: bool,
    /// Replaces the timestamp after this long, even if it is still readable.
    pub(super) renew_after: Option<Duration>,
    /// The pass has read at more than one timestamp.
    pub(super) is_mixed: bool,
    /// Containers whose changes are known, so that they need no listing.
    pub(super) changes: &'a Changes,
    pub(super) writer: &'a mut Writer<W>,
    pub(super) earlier: &'a mut Earlier<Input>,
    pub(super) progress: &'a mut Progress<'o>,
}

/// How a container came to its end.
pub(super) enum End {
    /// The archive has all documents that were listed.
    Whole { documents: u64, bytes: u64, digest: Option<u64> },
    /// The container does not exist any more.
    Deleted,
}

/// Why a document or a page cannot be read.
pub(super) enum Unread {
    /// The container does not exist any more.
    Deleted,
    /// The cluster no longer has the versions of the timestamp.
    Late(JobError),
    /// The document does not exist at the timestamp.
    Missing(JobError),
    Failed(JobError),
}

impl From<JobError> for Unread {
    fn from(error: JobError) -> Self {
        Self::Failed(error)
    }
}

impl From<BackupError> for Unread {
    fn from(error: BackupError) -> Self {
        Self::Failed(JobError::from(error))
    }
}

/// A difference between the cluster and the archive.
#[allow(clippy::large_enum_variant)] // nearly all are the large one
enum Change {
    New(DocumentInfo),
    Gone(DocumentName),
}

/// The result of a call that runs beside others.
enum Fetched {
    Line(Document),
    /// The document must be read separately, because it is large or needs a later timestamp.
    Deferred(DocumentInfo),
}

/// The call that reads a batch of changes.
type Reading<'r> = futures::future::BoxFuture<'r, Result<Vec<Fetched>, Unread>>;

/// How far the listing of a container is.
struct Listing {
    options: ListOptions,
    /// The last name that was returned.
    last: Option<String>,
    /// Names up to this one were returned before the listing began again at a later timestamp.
    resumes_after: Option<String>,
    has_ended: bool,
}

impl<W: Write> Pass<'_, '_, W> {
    /// Adds what has changed in a container, which counts as deleted if it has lost its name. Error: one of its documents cannot
    /// be read at all.
    pub(super) async fn add_layer(&mut self, container: &Container) -> Result<End, JobError> {
        self.client = self.client.for_container_id(container.id);
        let copied = match self.changes.get(&container.id) {
            Some(changes) => Box::pin(self.known_changes(container, changes)).await,
            None => Box::pin(self.listed_changes(container)).await,
        };
        match copied {
            Ok(end) => Ok(end),
            Err(Unread::Deleted) => Ok(End::Deleted),
            Err(Unread::Late(error) | Unread::Missing(error) | Unread::Failed(error)) => Err(error),
        }
    }

    /// As [`Self::add_layer`], but a container that was renamed is an error.
    pub(super) async fn copy(&mut self, container: &Container) -> Result<End, JobError> {
        let end = self.add_layer(container).await?;
        // A renamed container fails a read just as a deleted one does.
        let cluster = known(&self.client, self.is_stale).await?;
        match cluster.containers.iter().find(|now| now.id == container.id) {
            None => Ok(End::Deleted),
            Some(now) if now.name == container.name.as_str() && matches!(end, End::Whole { .. }) => Ok(end),
            Some(_) => Err(renamed(container)),
        }
    }

    async fn known_changes(&mut self, container: &Container, changes: &ContainerChanges) -> Result<End, Unread> {
        let client = self.client.clone();
        self.writer.begin(container.clone())?;
        let mut calls = Calls::new(READS_MAX);
        let mut open = Batch::default();
        for last in changes.last.values() {
            let change = match last.kind() {
                ChangeKind::Delete => Change::Gone(parse(&last.name)?),
                ChangeKind::Put | ChangeKind::Unspecified => Change::New(DocumentInfo {
                    container: container.name.to_string(),
                    name: last.name.clone(),
                    version: last.version,
                    modified_ms: last.modified_ms,
                    bytes: last.bytes,
                    ..DocumentInfo::default()
                }),
            };
            if let Some(batch) = open.push(change, last.bytes) {
                self.start(&mut calls, &client, batch).await?;
            }
        }
        if let Some(batch) = open.take() {
            self.start(&mut calls, &client, batch).await?;
        }
        while self.write_oldest(&mut calls).await? {}
        Ok(End::Whole {
            documents: changes.totals.documents,
            bytes: changes.totals.bytes,
            digest: changes.totals.digest,
        })
    }

    async fn listed_changes(&mut self, container: &Container) -> Result<End, Unread> {
        let client = self.client.clone();
        self.writer.begin(container.clone())?;
        let mut known = self.earlier.begin(container.id).peekable();
        let ReadOptions { consistency, at_timestamp, .. } = self.read_options();
        let options = ListOptions { page_size: PAGE_ENTRIES, consistency, at_timestamp, ..ListOptions::default() };
        let mut listing = Listing { options, last: None, resumes_after: None, has_ended: false };
        let mut calls = Calls::new(READS_MAX);
        let mut open = Batch::default();
        let mut documents = 0;
        let mut digest = Digest::default();
        let mut bytes = 0;
        while !listing.has_ended {
            for info in self.next_page(container.name.as_str(), &mut listing).await? {
                documents += 1;
                bytes += info.bytes;
                digest = digest.with(Digest::of(&info.name, info.version, info.content_hash));
                let listed = Version { name: parse(&info.name)?, version: info.version };
                self.earlier.record(&listed)?;
                while let Some(gone) = known.next_if(|known| !matches!(known, Ok(known) if known.name >= listed.name)) {
                    if let Some(batch) = open.push(Change::Gone(gone?.name), 0) {
                        self.start(&mut calls, &client, batch).await?;
                    }
                }
                let same = known.next_if(|known| matches!(known, Ok(known) if known.name == listed.name));
                if matches!(same, Some(Ok(known)) if known.version == listed.version) {
                    continue;
                }
                let text_bytes = info.bytes;
                if let Some(batch) = open.push(Change::New(info), text_bytes) {
                    self.start(&mut calls, &client, batch).await?;
                }
            }
            if let Some(batch) = open.take() {
                self.start(&mut calls, &client, batch).await?;
            }
            // The next page would have to share the connection with responses that nobody reads.
            while self.write_oldest(&mut calls).await? {}
        }
        for gone in known {
            self.add(&Document::deletion(gone?.name))?;
        }
        self.earlier.end(container.id)?;
        Ok(End::Whole { documents, bytes, digest: Some(digest.0) })
    }

    pub(super) fn read_options(&self) -> ReadOptions {
        let consistency = if self.is_stale { Consistency::Unspecified } else { Consistency::Strong };
        ReadOptions { consistency, at_timestamp: Some(self.at), ..ReadOptions::default() }
    }

    async fn renew(&mut self) -> Result<(), JobError> {
        self.at = Box::pin(new_timestamp(&self.client)).await?;
        self.pin = Some(Pin::hold(&self.client, self.at, self.activity));
        self.chosen = Instant::now();
        self.is_mixed = true;
        Ok(())
    }

    /// The next documents of a listing, possibly none.
    async fn next_page(&mut self, container: &str, listing: &mut Listing) -> Result<Vec<DocumentInfo>, Unread> {
        let page = self.client.list_documents_with(container, listing.options.clone()).await;
        // A listing that was begun again, and expires without having advanced, would never end.
        let has_advanced = listing.resumes_after.is_none() || listing.last > listing.resumes_after;
        let mut page = match page.map_err(|error| unread(error, container)) {
            Err(Unread::Late(_)) if !self.is_fixed && has_advanced => {
                self.renew().await?;
                listing.options.at_timestamp = Some(self.at);
                listing.options.page_token.clear();
                listing.resumes_after = Some(listing.last.clone().unwrap_or_default());
                return Ok(Vec::new());
            }
            page => page?,
        };
        self.activity.advance();
        page.documents.retain(|info| listing.resumes_after.as_ref().is_none_or(|done| info.name > *done));
        if let Some(last) = page.documents.last() {
            listing.last = Some(last.name.clone());
        }
        listing.has_ended = page.next_page_token.is_empty();
        listing.options.page_token = page.next_page_token;
        Ok(page.documents)
    }

    /// Starts to read a batch, after writing the oldest lines until its response has room among the calls.
    async fn start<'r>(
        &mut self,
        calls: &mut Calls<Reading<'r>>,
        client: &'r Client,
        batch: Batch<Change>,
    ) -> Result<(), Unread> {
        let bytes = if batch.is_alone { message_bytes_max(batch.text_bytes) as u64 } else { RESPONSE_BYTES_MAX };
        while !calls.has_room(bytes) {
            self.write_oldest(calls).await?;
        }
        if !self.is_fixed && self.renew_after.is_some_and(|limit| self.chosen.elapsed() >= limit) {
            self.renew().await?;
        }
        calls.add(bytes, Box::pin(fetch_batch(client, batch, self.read_options())));
        Ok(())
    }

    /// Writes the result of the oldest call. Returns false if there is none.
    async fn write_oldest(&mut self, calls: &mut Calls<Reading<'_>>) -> Result<bool, Unread> {
        let Some(oldest) = calls.next().await.transpose()? else { return Ok(false) };
        let mut ready = VecDeque::from(oldest);
        while let Some(fetched) = ready.pop_front() {
            let takes_long = match &fetched {
                Fetched::Line(line) => self.writer.is_about_to_write(line),
                Fetched::Deferred(_) => true,
            };
            // Calls that nobody polls would time out, and their unread responses would stall the connection.
            while takes_long && let Some(next) = calls.next().await {
                ready.extend(next?);
            }
            match fetched {
                Fetched::Line(line) => self.add(&line)?,
                Fetched::Deferred(info) => Box::pin(self.add_deferred(&info)).await?,
            }
        }
        Ok(true)
    }

    pub(super) fn add(&mut self, line: &Document) -> Result<(), Unread> {
        self.progress.add(line.content.len() as u64);
        self.activity.add_document();
        Ok(self.writer.add(line)?)
    }

    async fn add_deferred(&mut self, info: &DocumentInfo) -> Result<(), Unread> {
        let mut added = self.add_streamed(info, self.read_options(), 0).await;
        if matches!(added, Err(Unread::Late(_))) && !self.is_fixed {
            self.renew().await?;
            added = self.add_streamed(info, self.read_options(), 0).await;
        }
        match added {
            Err(Unread::Missing(_)) if self.is_mixed => self.add(&Document::deletion(parse(&info.name)?)),
            added => added,
        }
    }

    pub(super) async fn add_streamed(
        &mut self,
        info: &DocumentInfo,
        options: ReadOptions,
        replaced_by: u64,
    ) -> Result<(), Unread> {
        let failed = |error| unread(error, &path(info));
        let opened = Box::pin(self.client.stream_document(&info.container, &info.name, options)).await;
        let mut reader = opened.map_err(failed)?;
        let head = Document { replaced_by, ..line(info, reader.head())? };
        let is_binary = head.media_type.is_some();
        let mut document = self.writer.add_streamed(head)?;
        let mut bytes = 0;
        while let Some(chunk) = reader.next().await.map_err(failed)? {
            bytes += chunk.len() as u64;
            self.activity.advance();
            if is_binary {
                document.append_binary(&chunk)?;
            } else {
                document.append(std::str::from_utf8(&chunk).map_err(|_| invalid_text(info))?)?;
            }
        }
        document.finish()?;
        self.progress.add(bytes);
        self.activity.add_document();
        Ok(())
    }
}

pub(super) fn renamed(container: &Container) -> JobError {
    let why = format!("container {} was renamed during the backup", container.name);
    JobError::new(Cause::Failed, why).next("run the command again")
}

pub(super) fn parse(name: &str) -> Result<DocumentName, JobError> {
    // The name comes from a server: it is checked again here.
    DocumentName::parse(name).map_err(|error| JobError::new(Cause::Failed, error.to_string()))
}

fn path(info: &DocumentInfo) -> String {
    format!("{}/{}", info.container, info.name)
}

fn invalid_text(info: &DocumentInfo) -> JobError {
    JobError::new(Cause::Failed, format!("{}: the node returned invalid UTF-8", path(info)))
}

/// The lines for some changes, as far as they fit into the memory of one batch.
async fn fetch_batch(client: &Client, batch: Batch<Change>, options: ReadOptions) -> Result<Vec<Fetched>, Unread> {
    let Batch { items: changes, is_alone, .. } = batch;
    let new = changes.iter().filter_map(|change| match change {
        Change::New(info) => Some(info),
        Change::Gone(_) => None,
    });
    let new: Vec<&DocumentInfo> = if is_alone { Vec::new() } else { new.collect() };
    let container = new.first().map_or("", |info| &info.container);
    let mut response = match BatchResponse::read(client, &new, &options).await.map_err(|error| unread(error, container))
    {
        Err(Unread::Late(_)) => BatchResponse::default(),
        response => response?,
    };
    let mut fetched = Vec::with_capacity(changes.len());
    for change in changes {
        let info = match change {
            Change::New(info) => info,
            Change::Gone(name) => {
                fetched.push(Fetched::Line(Document::deletion(name)));
                continue;
            }
        };
        let got = response.next_or(fetch(client, &info, &options)).await?;
        fetched.push(match got {
            Some(got) => Fetched::Line(line(&info, got)?),
            None => Fetched::Deferred(info),
        });
    }
    Ok(fetched)
}

/// Reads a document, if one message of limited size can deliver it at the timestamp.
pub(super) async fn fetch(
    client: &Client,
    info: &DocumentInfo,
    options: &ReadOptions,
) -> Result<Option<GetDocumentResponse>, Unread> {
    if info.bytes > MESSAGE_DOCUMENT_BYTES_MAX {
        return Ok(None);
    }
    let got =
        client.get_document_within(&info.container, &info.name, options.clone(), message_bytes_max(info.bytes)).await;
    match got.map_err(|error| unread(error, &path(info))) {
        Err(Unread::Late(_) | Unread::Missing(_)) => Ok(None),
        got => got,
    }
}

pub(super) fn line(info: &DocumentInfo, got: GetDocumentResponse) -> Result<Document, JobError> {
    let head = Document {
        name: parse(&info.name)?,
        version: info.version,
        // The change feed does not have it.
        created_ms: got.document.as_ref().map_or(info.created_ms, |read| read.created_ms),
        modified_ms: info.modified_ms,
        replaced_by: 0,
        expired: false,
        author: got.document.as_ref().and_then(|read| read.author.clone()).map(Into::into),
        metadata: got.metadata.unwrap_or_default().values,
        // Not that of the listing: a pass that mixes snapshots may have read a later version.
        media_type: got.document.map(|read| read.media_type).filter(|media_type| !media_type.is_empty()),
        content: String::new(),
        deleted: false,
    };
    head.with_content(got.content.into()).ok_or_else(|| invalid_text(info))
}

/// Classifies the failure to read `what`, a container or a document.
pub(super) fn unread(error: ClientError, what: &str) -> Unread {
    let code = error.code();
    let error = JobError::from(error);
    let error = JobError { why: format!("{what}: {}", error.why), ..error };
    match code {
        Some(Code::ContainerNotFound) => Unread::Deleted,
        Some(Code::TimestampTooOld) => Unread::Late(error),
        Some(Code::DocumentNotFound) => Unread::Missing(error),
        _ => Unread::Failed(error),
    }
}
