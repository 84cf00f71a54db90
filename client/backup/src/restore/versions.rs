//! Stores the versions of a backup with their dates, in a container that the restore hides: first its history, then its documents.

use super::dates::Dates;
use super::store::{BATCH_BYTES, Blocking, CALLS_MAX, Done, Stored, WINDOW_BYTES_MAX, outcome};
use super::targets::Target;
use crate::job::calls::Calls;
use crate::job::progress::Progress;
use crate::job::{JobError, ShardBatches};
use crate::{Archive, Content, Entry};
use futures::future::Either;
use phoenixmldb_client::v1::{
    Author, ChangeKind, Metadata, NewDocument, OriginalVersion, PutDocumentRequest, PutResult, RestoreVersionsRequest,
    RestoredVersion,
};
use phoenixmldb_client::{Client, ClientError, Code, PublicError};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use std::io::{Read, Seek};
use std::mem::take;

/// The version without its content.
fn head<R>(entry: &Entry<R>) -> RestoredVersion {
    let document = NewDocument {
        name: entry.name.to_string(),
        metadata: Some(Metadata { values: entry.metadata.clone() }),
        media_type: entry.media_type.clone().unwrap_or_default(),
        label: entry.metadata.get(phoenixmldb_types::label::LABEL_KEY).cloned(),
        ..NewDocument::default()
    };
    let author = entry.author.clone().map(|author| Author { id: author.id, name: author.name });
    RestoredVersion {
        document: Some(document),
        original: Some(OriginalVersion { version: entry.version, created_ms: entry.created_ms, author }),
        kind: if entry.deleted { ChangeKind::Delete } else { ChangeKind::Put }.into(),
        expired: entry.expired,
    }
}

fn in_memory<R: Read + Seek>(entry: Entry<R>) -> Result<RestoredVersion, JobError> {
    let mut version = head(&entry);
    version.document.get_or_insert_default().content =
        entry.content.into_bytes().map_err(|error| JobError::io(&error))?.into();
    Ok(version)
}

fn parts(version: &RestoredVersion) -> (&str, &[u8]) {
    version.document.as_ref().map_or(("", &[][..]), |document| (document.name.as_str(), &document.content[..]))
}

/// The size in a request, in bytes. The metadata can exceed the content by far.
fn request_bytes<R: Read + Seek>(entry: &Entry<R>) -> u64 {
    entry.content.bytes() + entry.metadata.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>()
}

async fn store_alone<R: Read + Seek>(
    client: &Client,
    target: &Target,
    entry: Entry<R>,
) -> Result<Vec<Stored>, JobError> {
    let RestoredVersion { document, original, .. } = head(&entry);
    let NewDocument { name, metadata, media_type, .. } = document.unwrap_or_default();
    let container = target.name.to_string();
    let put = PutDocumentRequest { container, name, metadata, media_type, original, ..PutDocumentRequest::default() };
    let bytes = entry.content.bytes();
    // A node accepts only a few streams at a time, so one message is preferred.
    let stored = if bytes <= DOCUMENT_BYTES_MAX as u64 {
        let content = entry.content.into_bytes().map_err(|error| JobError::io(&error))?;
        Box::pin(client.restore_version(put, content.into())).await
    } else {
        let content: &Content<R> = &entry.content;
        Box::pin(client.restore_version_from(put, || content.reader().map(Blocking))).await
    };
    Ok(vec![outcome(target, entry.name.as_str(), bytes, stored)?])
}

fn as_result(result: PutResult) -> Result<(), ClientError> {
    if result.document.is_some() {
        return Ok(());
    }
    let error =
        PublicError::new(Code::from_name(&result.code).unwrap_or(Code::Internal), result.message).help(result.help);
    Err(ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 1 })
}

/// A batch that is too large for the node is halved, which keeps the versions of a document in order.
async fn store_batch(client: &Client, target: &Target, batch: Vec<RestoredVersion>) -> Result<Vec<Stored>, JobError> {
    let mut stored = Vec::with_capacity(batch.len());
    let mut waiting = vec![batch.as_slice()];
    while let Some(versions) = waiting.pop() {
        let request = RestoreVersionsRequest { container: target.name.to_string(), versions: versions.to_vec() };
        let results: Vec<Result<(), ClientError>> = match Box::pin(client.restore_versions(request)).await {
            Ok(results) => results.into_iter().map(as_result).collect(),
            Err(error) if error.code() == Some(Code::TooLarge) && versions.len() > 1 => {
                let (first, second) = versions.split_at(versions.len() / 2);
                waiting.extend([second, first]);
                continue;
            }
            Err(error) if versions.len() == 1 => vec![Err(error)],
            Err(error) => return Err(error.into()),
        };
        for ((name, content), result) in versions.iter().map(parts).zip(results) {
            stored.push(outcome(target, name, content.len() as u64, result)?);
        }
    }
    Ok(stored)
}

impl Done {
    /// Stores the history of a target. Only versions that the cluster rejects are counted.
    pub(super) async fn store_history<R: Read + Seek>(
        &mut self,
        client: &Client,
        archive: &Archive<R>,
        target: &Target,
        progress: &mut Progress<'_>,
    ) -> Result<(), JobError> {
        let Some((dates, oldest)) = target.dates.and_then(|dates| Some((dates, dates.history_oldest?))) else {
            return Ok(());
        };
        let mut previous = (None, 0);
        let entries = archive
            .history(target.place)
            .filter(|entry| entry.as_ref().ok().is_none_or(|entry| entry.version.max(entry.replaced_by) > oldest));
        let entries = entries.map(|entry| {
            let entry = entry?;
            let before = if previous.0.as_ref() == Some(&entry.name) { previous.1 } else { 0 };
            previous = (Some(entry.name.clone()), dates.of_earlier(entry.version, before));
            Ok(Entry { version: previous.1, ..entry })
        });
        let mut history = Self::default();
        // One call at a time, because the versions of a document have to arrive in order.
        history.store_all(client, target, entries, 1, |_| progress.report_if_due()).await?;
        self.add_all(Self { refused: history.refused, named: history.named, ..Self::default() });
        Ok(())
    }

    /// Stores the current versions of a target.
    pub(super) async fn store_dated<R: Read + Seek>(
        &mut self,
        client: &Client,
        archive: &Archive<R>,
        target: &Target,
        dates: Dates,
        progress: &mut Progress<'_>,
    ) -> Result<(), JobError> {
        self.containers += 1;
        let entries = archive.documents(target.place).map(|entry| {
            let entry = entry?;
            Ok(Entry { version: dates.of_current(entry.version), ..entry })
        });
        self.store_all(client, target, entries, CALLS_MAX, |bytes| progress.add(bytes)).await
    }

    /// Starts the calls in an order that keeps that of each document's versions.
    async fn store_all<R: Read + Seek>(
        &mut self,
        client: &Client,
        target: &Target,
        entries: impl Iterator<Item = Result<Entry<R>, JobError>>,
        calls_max: usize,
        mut count: impl FnMut(u64),
    ) -> Result<(), JobError> {
        // Only this restore can have stored a version, so one that exists in a new container is that of a retried call.
        let target = &Target::repeated(target.clone());
        let client = &target.bind(client);
        let layout = client.container_layout(target.name.as_str()).await.ok();
        let batching = ShardBatches { layout, bytes_max: BATCH_BYTES as usize };
        let mut calls = Calls::new(calls_max);
        let mut window = Vec::new();
        let mut window_bytes = 0;
        for entry in entries.map(Some).chain([None]) {
            let mut alone = entry.transpose()?;
            alone.iter().for_each(|entry| count(entry.content.bytes()));
            if let Some(small) = alone.take_if(|entry| request_bytes(entry) < BATCH_BYTES) {
                window_bytes += request_bytes(&small);
                window.push(in_memory(small)?);
                if window.len() < batching.window_documents() && window_bytes < WINDOW_BYTES_MAX {
                    continue;
                }
            }
            window_bytes = 0;
            let mut ready = Vec::new();
            for batch in batching.divide(take(&mut window), |version| Some(parts(version))) {
                let bytes = batch.iter().map(|version| parts(version).1.len() as u64).sum();
                ready.push((bytes, Either::Left(store_batch(client, target, batch))));
            }
            ready.extend(alone.map(|entry| (entry.content.bytes(), Either::Right(store_alone(client, target, entry)))));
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
}
