//! One round of a backup: adds to the archive what it lacks to show a container at one timestamp.
//!
//! ```text
//! listed at the timestamp   a.xml 7    b.xml 9    d.xml 4
//! in the archive            a.xml 7    b.xml 5    c.xml 3
//! the new layer                        b.xml 9    c.xml is deleted    d.xml 4
//! ```
//!
//! A document with the same version is the same: content and metadata belong to a version.

use super::calls::Calls;
use super::containers::known;
use super::progress::Progress;
use super::refused;
use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_backup::{Container, Document, Earlier, Writer};
use phoenixmldb_client::documents::{ListOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, DocumentInfo};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::DocumentName;
use std::io::Write;
use tokio::time::Instant;

/// Names in one page: the most that a node lists at once.
const PAGE_ENTRIES: u32 = 10_000;

pub(super) struct Round<'a, 'o, W: Write> {
    pub(super) client: &'a Client,
    pub(super) at: u64,
    /// Read from shards without a quorum as well.
    pub(super) is_stale: bool,
    /// Old versions may be gone soon after it. `None`: there is no other timestamp to go on with.
    pub(super) deadline: Option<Instant>,
    /// Whether this round has read a document. Each one does, so that a backup gets on however short the time is.
    pub(super) has_read: bool,
    pub(super) writer: &'a mut Writer<W>,
    pub(super) earlier: &'a mut Earlier<fs_err::File>,
    pub(super) progress: &'a mut Progress<'o>,
}

/// How a container came to its end.
pub(super) enum End {
    /// The archive has the container as it was at the timestamp.
    Whole { documents: u64, bytes: u64 },
    /// The container does not exist any more.
    Deleted,
    /// What was read so far is in the archive, and the rest needs another timestamp.
    Late,
}

/// Why a document or a page cannot be read.
enum Unread {
    Deleted,
    Late,
    Failed(CliError),
}

impl From<CliError> for Unread {
    fn from(error: CliError) -> Self {
        Self::Failed(error)
    }
}

impl<W: Write> Round<'_, '_, W> {
    /// Adds what has changed in a container. Error: one of its documents cannot be read at all.
    pub(super) async fn copy(&mut self, container: &Container) -> Result<End, CliError> {
        let end = match self.changes(container).await {
            Ok(end) => end,
            Err(Unread::Deleted) => return Ok(End::Deleted),
            Err(Unread::Late) => return Ok(End::Late),
            Err(Unread::Failed(error)) => return Err(error),
        };
        // Another container of the same name would have been read in its place, and has nothing at the timestamp.
        let exists = known(self.client, self.is_stale).await?.containers.iter().any(|now| now.id == container.id);
        Ok(if exists { end } else { End::Deleted })
    }

    async fn changes(&mut self, container: &Container) -> Result<End, Unread> {
        let (client, at, can_wait) = (self.client, self.at, self.deadline.is_some());
        let written = self.writer.begin(container.clone()).map_err(refused)?;
        let mut known = self.earlier.documents(container.id, written).peekable();
        let (at_timestamp, consistency) = (Some(at), consistency(self.is_stale));
        let mut options = ListOptions { page_size: PAGE_ENTRIES, consistency, at_timestamp, ..ListOptions::default() };
        let (mut documents, mut bytes, mut calls) = (0, 0, Calls::new());
        let mut add = |line: Result<Document, Unread>| -> Result<(), Unread> {
            let line = line?;
            self.progress.add(line.content.len() as u64);
            Ok(self.writer.add(&line).map_err(refused)?)
        };
        loop {
            let page = client.list_documents_with(container.name.as_str(), options.clone()).await;
            let page = page.map_err(|error| unread(error, container.name.as_str(), can_wait))?;
            for info in page.documents {
                (documents, bytes) = (documents + 1, bytes + info.bytes);
                let name = parse(&info.name)?;
                while let Some(gone) = known.next_if(|known| known.as_ref().map_or(true, |known| known.name < name)) {
                    let gone = Change::Gone(gone.map_err(refused)?.name);
                    make_room(&mut calls, 0, &mut add).await?;
                    calls.add(0, line(client, gone, at, consistency, can_wait));
                }
                let same = known.next_if(|known| known.as_ref().is_ok_and(|known| known.name == name));
                if same.is_some_and(|known| known.is_ok_and(|known| known.version == info.version)) {
                    continue;
                }
                if self.has_read && self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                    while let Some(line) = calls.next().await {
                        add(line)?;
                    }
                    return Ok(End::Late);
                }
                self.has_read = true;
                make_room(&mut calls, info.bytes, &mut add).await?;
                calls.add(info.bytes, line(client, Change::New(info), at, consistency, can_wait));
            }
            options.page_token = page.next_page_token;
            if options.page_token.is_empty() {
                break;
            }
        }
        while let Some(line) = calls.next().await {
            add(line)?;
        }
        for gone in known {
            add(Ok(Document::deletion(gone.map_err(refused)?.name)))?;
        }
        Ok(End::Whole { documents, bytes })
    }
}

/// Writes the oldest lines until a document of this size has room among the calls.
async fn make_room<F: Future<Output = Result<Document, Unread>>>(
    calls: &mut Calls<F>,
    bytes: u64,
    add: &mut impl FnMut(F::Output) -> Result<(), Unread>,
) -> Result<(), Unread> {
    while !calls.has_room(bytes) {
        if let Some(line) = calls.next().await {
            add(line)?;
        }
    }
    Ok(())
}

const fn consistency(is_stale: bool) -> Consistency {
    if is_stale { Consistency::Unspecified } else { Consistency::Strong }
}

/// A difference between the cluster and the archive.
enum Change {
    New(DocumentInfo),
    Gone(DocumentName),
}

fn parse(name: &str) -> Result<DocumentName, CliError> {
    // The name comes from a server: it is checked again here.
    DocumentName::parse(name).map_err(|error| CliError::new(Exit::Failed, error.to_string()))
}

/// The line for a change. A document is read as it was at the timestamp.
async fn line(
    client: &Client,
    change: Change,
    at: u64,
    consistency: Consistency,
    can_wait: bool,
) -> Result<Document, Unread> {
    let info = match change {
        Change::New(info) => info,
        Change::Gone(name) => return Ok(Document::deletion(name)),
    };
    let what = format!("{}/{}", info.container, info.name);
    let options = ReadOptions { consistency, at_timestamp: Some(at), ..ReadOptions::default() };
    let got = client.get_document_with(&info.container, &info.name, options).await;
    let got = got.map_err(|error| unread(error, &what, can_wait))?;
    let no_text = |_| CliError::new(Exit::Failed, format!("{what}: the node returned invalid UTF-8"));
    let content = String::from_utf8(got.content.into()).map_err(no_text)?;
    Ok(Document {
        name: parse(&info.name)?,
        version: info.version,
        created_ms: info.created_ms,
        modified_ms: info.modified_ms,
        metadata: got.metadata.unwrap_or_default().values,
        content,
        deleted: false,
    })
}

/// Says what follows when a container or document cannot be read. `can_wait`: another timestamp can be chosen.
fn unread(error: ClientError, what: &str, can_wait: bool) -> Unread {
    match error.code() {
        Some(Code::ContainerNotFound) => Unread::Deleted,
        Some(Code::TimestampTooOld) if can_wait => Unread::Late,
        _ => {
            let error = CliError::from(error);
            Unread::Failed(CliError { why: format!("{what}: {}", error.why), ..error })
        }
    }
}
