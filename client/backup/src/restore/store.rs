//! Stores the documents of a backup in containers that exist, as new versions. `versions` keeps their dates instead.

use super::targets::Target;
use crate::job::calls::Calls;
use crate::job::progress::Progress;
use crate::job::{JobError, ShardBatches};
use crate::{Archive, Container, Entry};
use futures::future::Either;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Seek};
use std::mem::take;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf};

/// Most documents that are named when the cluster refuses them, in documents: the rest is only counted.
const NAMED_MAX: usize = 20;

/// Most text in one batch, in bytes. A document of that size is sent alone.
pub(super) const BATCH_BYTES: u64 = 256 << 10;

/// Most text that is read ahead to be divided by shard, in bytes: a batch for each of 256 shards.
pub(super) const WINDOW_BYTES_MAX: u64 = 256 * BATCH_BYTES;

/// Batches or single documents in flight: enough to keep all shards busy.
pub(super) const CALLS_MAX: usize = 8;

/// Documents of one batch that are sent alone at the same time.
const ALONE_CALLS_MAX: usize = 8;

/// What became of the documents.
#[derive(Default, Serialize, Deserialize)]
pub struct Done {
    /// Includes containers that were complete already.
    pub containers: usize,
    /// Documents that this run has stored.
    pub documents: u64,
    /// The size of those documents.
    pub bytes: u64,
    /// Documents that were there already.
    pub there: u64,
    /// Documents that the cluster has rejected.
    pub refused: u64,
    /// The first refused ones, with the reason.
    pub named: Vec<(String, String)>,
    /// What else the backup has that the cluster has not taken, each with the reason.
    #[serde(default)]
    pub missing: Vec<String>,
    /// The indexes that are not in force, each with the reason.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The nodes that have not confirmed the restored users.
    #[serde(default)]
    pub missing_nodes: Vec<String>,
}

pub(super) enum Stored {
    Now(u64),
    Before,
    Refused { what: String, why: String },
}

/// Lets a request read from an archive. The reads are short, so they may block.
pub(super) struct Blocking<R>(pub(super) R);

impl<R: Read + Unpin> AsyncRead for Blocking<R> {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = self.get_mut().0.read(buffer.initialize_unfilled());
        Poll::Ready(read.map(|bytes| buffer.advance(bytes)))
    }
}

impl Done {
    /// Stores the documents of the target that `accepts` selects, and replaces only outdated ones. The container has to exist.
    /// Errors: the archive is damaged; the cluster accepts no documents at all any more.
    pub(crate) async fn store<R: Read + Seek>(
        &mut self,
        client: &Client,
        archive: &Archive<R>,
        target: &Target,
        mut accepts: impl FnMut(&Container, &Entry<R>) -> bool,
        progress: &mut Progress<'_>,
    ) -> Result<(), JobError> {
        let container = &archive.manifest().containers[target.place];
        self.containers += 1;
        let client = &target.bind(client);
        let mut calls = Calls::new(CALLS_MAX);
        let layout = client.container_layout(target.name.as_str()).await.ok();
        let batching = ShardBatches { layout, bytes_max: BATCH_BYTES as usize };
        let mut window = Vec::new();
        let mut window_bytes = 0;
        let mut entries = archive.documents(target.place).fuse();
        loop {
            let entry = entries.next().transpose()?;
            if entry.as_ref().is_some_and(|entry| !accepts(container, entry)) {
                // Lets an interruption be noticed.
                tokio::task::yield_now().await;
                continue;
            }
            let entry_bytes = entry.as_ref().map_or(0, |entry| entry.content.bytes());
            if entry.is_some() {
                progress.add(entry_bytes);
            }
            let ready = match entry {
                Some(entry) if entry_bytes >= BATCH_BYTES || entry.media_type.is_some() => {
                    vec![(entry_bytes, Either::Left(store_alone(client, target, entry)))]
                }
                None if window.is_empty() => break,
                entry => {
                    let is_last = entry.is_none();
                    window.extend(entry.map(in_memory).transpose()?);
                    window_bytes += entry_bytes;
                    if !is_last && window.len() < batching.window_documents() && window_bytes < WINDOW_BYTES_MAX {
                        continue;
                    }
                    window_bytes = 0;
                    let call = |batch: Vec<NewDocument>| {
                        let bytes = batch.iter().map(|document| document.content.len() as u64).sum();
                        (bytes, Either::Right(store_batch(client, target, batch)))
                    };
                    let batches =
                        batching.divide(take(&mut window), |document| Some((&document.name, &document.content)));
                    batches.into_iter().map(call).collect()
                }
            };
            for (bytes, call) in ready {
                while !calls.has_room(bytes) {
                    calls.next().await.transpose()?.into_iter().flatten().for_each(|stored| self.add(stored));
                }
                calls.add(bytes, call);
            }
        }
        while let Some(stored) = calls.next().await {
            stored?.into_iter().for_each(|stored| self.add(stored));
        }
        Ok(())
    }

    /// Adds the documents of a volume.
    pub(super) fn add_all(&mut self, volume: Self) {
        self.documents += volume.documents;
        self.bytes += volume.bytes;
        self.there += volume.there;
        self.refused += volume.refused;
        self.named.extend(volume.named);
        self.named.truncate(NAMED_MAX);
    }

    pub(super) fn add(&mut self, stored: Stored) {
        match stored {
            Stored::Now(bytes) => (self.documents, self.bytes) = (self.documents + 1, self.bytes + bytes),
            Stored::Before => self.there += 1,
            Stored::Refused { what, why } => {
                self.refused += 1;
                if self.named.len() < NAMED_MAX {
                    self.named.push((what, why));
                }
            }
        }
    }
}

fn in_memory<R: Read + Seek>(entry: Entry<R>) -> Result<NewDocument, JobError> {
    let content = entry.content.into_bytes().map_err(|error| JobError::io(&error))?.into();
    Ok(NewDocument { name: entry.name.to_string(), content, metadata: Some(entry.metadata), label: None })
}

/// Stores documents in one call. Those that fail there are sent alone, to succeed or to say what is wrong.
async fn store_batch(client: &Client, target: &Target, documents: Vec<NewDocument>) -> Result<Vec<Stored>, JobError> {
    let results = match Box::pin(client.restore_documents(target.name.as_str(), documents.clone())).await {
        Err(error) if error.code() == Some(Code::TooLarge) => Vec::new(),
        results => results?,
    };
    let delay = phoenixmldb_client::retry::batch_overload_delay(&results);
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    let mut stored = Vec::new();
    let mut left = Vec::new();
    for (place, document) in documents.into_iter().enumerate() {
        match results.get(place) {
            Some(Ok(_)) => stored.push(Stored::Now(document.content.len() as u64)),
            Some(Err(_)) | None => left.push(document),
        }
    }
    let alone = futures::stream::iter(left).map(|document| store(client, target, document));
    stored.extend(alone.buffered(ALONE_CALLS_MAX).try_collect::<Vec<_>>().await?);
    Ok(stored)
}

async fn store(client: &Client, target: &Target, document: NewDocument) -> Result<Stored, JobError> {
    let NewDocument { name, content, metadata, .. } = document;
    let bytes = content.len() as u64;
    let options = target.put_options(&name, metadata);
    outcome(
        target,
        &name,
        bytes,
        Box::pin(client.restore_document(target.name.as_str(), &name, content, options)).await,
    )
}

async fn store_alone<R: Read + Seek>(
    client: &Client,
    target: &Target,
    entry: Entry<R>,
) -> Result<Vec<Stored>, JobError> {
    let bytes = entry.content.bytes();
    if let Some(media_type) = entry.media_type.clone() {
        return Ok(vec![Box::pin(store_binary(client, target, entry, &media_type)).await?]);
    }
    // A node accepts only a few streams at a time, so one message is preferred.
    if bytes <= DOCUMENT_BYTES_MAX as u64 {
        return Ok(vec![store(client, target, in_memory(entry)?).await?]);
    }
    let Entry { name, metadata, content, .. } = entry;
    let options = target.put_options(name.as_str(), Some(metadata));
    let open = || content.reader().map(Blocking);
    let stored = Box::pin(client.restore_document_from(target.name.as_str(), name.as_str(), open, options)).await;
    Ok(vec![outcome(target, name.as_str(), bytes, stored)?])
}

async fn store_binary<R: Read + Seek>(
    client: &Client,
    target: &Target,
    entry: Entry<R>,
    media_type: &str,
) -> Result<Stored, JobError> {
    let Entry { name, metadata, content, .. } = entry;
    let bytes = content.bytes();
    let options = target.put_options(name.as_str(), Some(metadata));
    let stored = if bytes <= DOCUMENT_BYTES_MAX as u64 {
        let content = content.into_bytes().map_err(|error| JobError::io(&error))?;
        client.restore_binary(target.name.as_str(), name.as_str(), media_type, content, options).await
    } else {
        let open = || content.reader().map(Blocking);
        client.restore_binary_from(target.name.as_str(), name.as_str(), media_type, open, options).await
    };
    outcome(target, name.as_str(), bytes, stored)
}

/// A document that is already there is expected only in a container that existed before.
pub(super) fn outcome<T>(
    target: &Target,
    name: &str,
    bytes: u64,
    stored: Result<T, ClientError>,
) -> Result<Stored, JobError> {
    match stored {
        Ok(_) => Ok(Stored::Now(bytes)),
        Err(error) if target.exists && matches!(error.code(), Some(Code::DocumentExists | Code::VersionConflict)) => {
            Ok(Stored::Before)
        }
        Err(error) if target.is_repeated && error.code() == Some(Code::DocumentExists) => Ok(Stored::Now(bytes)),
        Err(ClientError::Refused { error, .. }) if error.code.concerns_one_document() => {
            Ok(Stored::Refused { what: format!("{}/{name}", target.name), why: error.message })
        }
        Err(error) => Err(error.into()),
    }
}
