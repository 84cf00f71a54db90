//! Reads everything that is to be restored, before anything is written. Documents that are in the cluster already have
//! to be equal to those of the backup, unless their container is hidden, so that only the restore can have stored them.

use super::targets::{Target, in_use, occupied};
use crate::job::JobError;
use crate::job::calls::{Calls, READS_MAX};
use crate::job::download::{MESSAGE_DOCUMENT_BYTES_MAX, message_bytes_max};
use crate::job::progress::Progress;
use crate::{Archive, Entry, Manifest};
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{Consistency, GetDocumentResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::plural;
use std::io::{self, Read, Seek};

/// Counts the documents of each target that are there already. Errors: the backup is damaged; the cluster has a
/// document that is not in the backup, or is not equal to it; a container that is not being restored lacks a document.
pub(super) async fn run<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &mut [Target],
    progress: &mut Progress<'_>,
) -> Result<(), JobError> {
    for target in targets {
        target.there = count_there(client, archive, target, progress).await?;
        check_others(client, archive.manifest(), target).await?;
    }
    Ok(())
}

/// Error: the container has more documents than were found equal to those of the backup.
pub(super) async fn check_others(client: &Client, manifest: &Manifest, target: &mut Target) -> Result<(), JobError> {
    if !target.exists {
        return Ok(());
    }
    let documents = client.get_container(target.name.as_str()).await?.documents;
    if target.is_hidden {
        target.there = documents.min(manifest.containers[target.place].documents);
    }
    if documents > target.there && !target.is_amid_history(manifest) {
        let how = format!("with {} not in the backup", plural((documents - target.there) as usize, "document"));
        return Err(occupied(&target.name, &how));
    }
    Ok(())
}

pub(super) async fn count_there<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    target: &Target,
    progress: &mut Progress<'_>,
) -> Result<u64, JobError> {
    for version in archive.history(target.place) {
        version?;
        tokio::task::yield_now().await;
    }
    let mut there = 0;
    let mut calls = Calls::new(READS_MAX);
    for entry in archive.documents(target.place) {
        let entry = entry?;
        let bytes = entry.content.bytes();
        progress.add(bytes);
        if !target.exists || target.is_hidden {
            // Lets an interruption be noticed.
            tokio::task::yield_now().await;
            continue;
        }
        while !calls.has_room(bytes) {
            there += u64::from(calls.next().await.unwrap_or(Ok(false))?);
        }
        calls.add(bytes, is_there(client, target, entry));
    }
    while let Some(is_there) = calls.next().await {
        there += u64::from(is_there?);
    }
    Ok(there)
}

async fn is_there<R: Read + Seek>(client: &Client, target: &Target, entry: Entry<R>) -> Result<bool, JobError> {
    let name = &entry.name;
    let mut expected = entry.content.reader().map_err(|error| JobError::io(&error))?;
    match Box::pin(is_equal(client, target, &entry, &mut expected)).await {
        Ok(true) => Ok(true),
        Ok(false) => Err(occupied(&target.name, &format!("and its document {name} differs from the backup"))),
        Err(error) if error.code() != Some(Code::DocumentNotFound) => Err(error.into()),
        Err(_) if target.is_marked => Ok(false),
        Err(_) => Err(in_use(&target.name)),
    }
}

/// Compares a document of the cluster with that of the backup, whose content is `expected`.
async fn is_equal<R: Read + Seek>(
    client: &Client,
    target: &Target,
    entry: &Entry<R>,
    expected: &mut impl Read,
) -> Result<bool, ClientError> {
    let container = target.name.as_str();
    let name = entry.name.as_str();
    let bytes = entry.content.bytes();
    let options = ReadOptions { consistency: Consistency::Strong, ..ReadOptions::default() };
    let mut continues_with = |found: &[u8]| -> Result<bool, ClientError> {
        let mut next = Vec::with_capacity(found.len());
        let read: io::Result<usize> = Read::take(&mut *expected, found.len() as u64).read_to_end(&mut next);
        read.map(|_| next == found).map_err(ClientError::custom)
    };
    if bytes <= MESSAGE_DOCUMENT_BYTES_MAX
        && let Some(found) =
            client.get_document_within(container, name, options.clone(), message_bytes_max(bytes)).await?
    {
        return Ok(is_described_alike(&found, entry)
            && found.content.len() as u64 == bytes
            && continues_with(&found.content)?);
    }
    let mut found = Box::pin(client.stream_document(container, name, options)).await?;
    let mut found_bytes = 0;
    while let Some(chunk) = found.next().await? {
        found_bytes += chunk.len() as u64;
        if !continues_with(&chunk)? {
            return Ok(false);
        }
    }
    Ok(found_bytes == bytes && is_described_alike(&found.head(), entry))
}

/// Whether both have the same metadata and media type.
fn is_described_alike<R>(found: &GetDocumentResponse, entry: &Entry<R>) -> bool {
    let media_type = found.document.as_ref().map_or("", |info| info.media_type.as_str());
    media_type == entry.media_type.as_deref().unwrap_or_default()
        && found.metadata.clone().unwrap_or_default().values == entry.metadata
}
