//! Stores the versions of a backup with their original timestamps.
//!
//! That changes the past, so it is possible only while a restore hides the container: no snapshot, feed or cache has seen it. For
//! the same reason, a document and its directory entry need no transaction. Shards skip what they have, so every step can be repeated.

use crate::change::Original;
use crate::coordinator::Coordinator;
use crate::documents::batch::{NewDocument, PutResult, check_batch_size, encode_batch};
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::limits::FAN_OUT_MAX;
use crate::shards::splits::follow_splits;
use futures::future::try_join_all;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Read, Stored};
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_schema::Report;
use phoenixmldb_shard::{Change, Dates, Outcome, Precondition, Refusal, ShardCommand, WriteOp};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::BATCH_BYTES_MAX;
use phoenixmldb_types::{
    Actor, Code, ContainerId, ContainerName, DocumentName, Epoch, Feature, Label, MapContainer, ShardId, Timestamp,
    Visibility, boxed,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoredKind {
    Put,
    Delete,
    Expire,
}

/// One version of a backup. A deletion has only the name of its document.
#[derive(Clone, Debug)]
pub struct RestoredVersion<'a> {
    pub document: NewDocument<'a>,
    pub kind: RestoredKind,
    pub original: Original,
}

/// A change, and the hash that decides its shard.
struct Placed {
    hash: u64,
    op: WriteOp,
    /// The version whose result is the outcome of this change.
    answers: Option<usize>,
}

/// Where the name directory has a document, and since when.
type Entries = BTreeMap<DocumentName, (u64, Timestamp)>;

fn refusal(message: String, help: &str) -> CoordinatorError {
    CoordinatorError::Control { code: Code::InvalidArgument, message, help: help.to_owned() }
}

impl Coordinator {
    /// Error: the container is not one whose past may be written.
    async fn check_restoring(&self, container: &MapContainer) -> Result<(), CoordinatorError> {
        self.require(Feature::WholeBackups)?;
        let name = &container.name;
        if self.router().map()?.atomic_restore(name).is_none() {
            self.confirm_map(name).await?;
        }
        if self.router().map()?.atomic_restore(name).is_none() {
            let message = format!("container {name} is not being restored, so its past cannot be written");
            return Err(refusal(message, "restore it under an unused name: phoenixmldb-cluster restore --help"));
        }
        Ok(())
    }

    /// Makes a container that is being restored readable from `floor` on, if it has history.
    #[boxed]
    pub async fn prepare_restore(
        &self,
        container: &str,
        floor: Option<Timestamp>,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = self.verbatim_if(true).find_container(&ContainerName::parse(container)?).await?;
        self.check_restoring(&container).await?;
        let Some(floor) = floor else { return Ok(()) };
        let command = &ShardCommand::OpenHistory { container: container.id, floor };
        self.ask_every_shard(FAN_OUT_MAX, |shard| self.send_idempotent(shard, command, deadline)).await.map(drop)
    }

    /// Returns a result for each version. One that was skipped is [`CoordinatorError::DocumentExists`].
    #[boxed]
    pub async fn restore_versions(
        &self,
        container: &str,
        versions: &[RestoredVersion<'_>],
        limit: Duration,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        check_batch_size(versions.len(), versions.iter().map(|version| version.document.content.len()).sum())?;
        let this = &self.verbatim_if(true);
        let restore = |container: MapContainer| async move { this.restore_batch(&container, versions, deadline).await };
        this.with_container(&ContainerName::parse(container)?, restore).await
    }

    async fn restore_batch(
        &self,
        container: &MapContainer,
        versions: &[RestoredVersion<'_>],
        deadline: Instant,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let mut names = Vec::with_capacity(versions.len());
        for version in versions {
            names.push(self.meant_name(container, version.document.name, deadline).await?);
        }
        let puts = names.iter().zip(versions).filter(|(_, version)| version.kind == RestoredKind::Put);
        let puts = Vec::from_iter(puts.map(|(name, version)| (name, &version.document)));
        let options = self.parse_options(container);
        let mut encoded = run_in_background(|| encode_batch(container, puts.into_iter(), &options))?.into_iter();
        let validation = self.validation(container, deadline).await?;
        let mut rejected = Vec::new();
        let mut changes = Vec::new();
        for (position, (name, version)) in names.into_iter().zip(versions).enumerate() {
            let change = match version.kind {
                RestoredKind::Delete => Ok(Change::Delete),
                RestoredKind::Expire => Ok(Change::Expire),
                RestoredKind::Put => encoded
                    .next()
                    .expect("every put was encoded")
                    .and_then(|content| self.labeled(container, content, version.document.label.as_ref()))
                    .and_then(|content| {
                        validation.admit(DocumentRef { container, name: &name }, content, Report::default())
                    })
                    .map(|admitted| Change::Put(admitted.encoded)),
            };
            match change {
                Ok(change) => {
                    changes.push((
                        name,
                        change,
                        version.original.clone(),
                        version.document.label.clone().unwrap_or_default(),
                    ));
                }
                Err(error) => rejected.push((position, error)),
            }
        }
        let mut results = self.write_restored(container, changes, deadline).await?;
        for (position, error) in rejected {
            results.insert(position, Err(error));
        }
        Ok(results)
    }

    /// Stores encoded versions, and returns a result for each. The label is that of a deletion.
    #[boxed]
    pub(crate) async fn write_restored(
        &self,
        container: &MapContainer,
        changes: Vec<(DocumentName, Change, Original, Label)>,
        deadline: Instant,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        self.check_restoring(container).await?;
        if container.maintained_directories().next().is_some() {
            let message = format!("container {} has a global index, which would lack these versions", container.name);
            return Err(refusal(message, "create global and unique indexes after the documents"));
        }
        let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let is_past =
            |dates: &Dates| Timestamp::ZERO < dates.created && dates.created <= dates.version && dates.version < now;
        if let Some((name, ..)) = changes.iter().find(|(_, _, original, _)| !is_past(&original.dates)) {
            let rule = format!("of {name} must be in the past, and not before the document was created");
            return Err(CoordinatorError::Field { field: "version", rule });
        }
        let mut entries = self.entries_of(container, changes.iter().map(|(name, ..)| name).collect(), deadline).await?;
        let shard_of = |hash| self.router().locate_hash(hash).map(|shard| shard.id);
        let mut infos = Vec::with_capacity(changes.len());
        let mut documents = Vec::with_capacity(changes.len());
        let mut directory = Vec::new();
        for (position, (name, change, Original { dates, author }, label)) in changes.into_iter().enumerate() {
            let actor = Actor { author, labels: [label].into_iter().collect() };
            let place = |hash, change, actor, answers| {
                let op = WriteOp { name: name.clone(), precondition: Precondition::Restored(dates), change, actor };
                Placed { hash, op, answers }
            };
            let name_hash = DocumentRef { container, name: &name }.name_hash();
            let content = if let Change::Put(content) = &change { Some(content) } else { None };
            let to = content.and_then(|content| content.placement);
            let entry = entries.get(&name).copied();
            let from = entry.map(|(hash, _)| hash);
            let hash = to.map(|to| to.hash).or(from).unwrap_or(name_hash);
            let stored = Stored {
                name: name.clone(),
                version: dates.version,
                created: dates.created,
                bytes: content.map_or(0, |content| content.text_bytes),
                nodes: content.map_or(0, |content| content.nodes),
                content_hash: content.map_or(0, |content| content.content_hash),
                placed_by: to.map(|to| to.hash),
                media_type: content.and_then(|content| content.media_type.clone()),
                label: content.map(|content| content.label_after(None)).unwrap_or_default(),
                author: None,
            };
            let (shard, warnings) = (shard_of(hash)?, Vec::new());
            infos.push(DocumentInfo {
                container: container.name.clone(),
                container_id: container.id,
                stored,
                shard,
                warnings,
            });
            // The directory is written last, so an entry proves that all versions up to its own are stored.
            if entry.is_some_and(|(_, since)| since >= dates.version) {
                continue;
            }
            if from != to.map(|to| to.hash) {
                let entry = to.map_or(Change::Delete, |to| Change::Put(EncodedDocument::directory_entry(to)));
                directory.push(place(name_hash, entry, Actor::default(), None));
                match to {
                    Some(to) => entries.insert(name.clone(), (to.hash, dates.version)),
                    None => entries.remove(&name),
                };
            }
            documents.push(place(hash, change, actor.clone(), Some(position)));
            // After the put, so that it is skipped if both hashes are on one shard.
            documents.extend(from.filter(|from| *from != hash).map(|from| place(from, Change::Delete, actor, None)));
        }
        let written = self.write_placed(container.id, &documents, deadline).await?;
        self.write_placed(container.id.directory(), &directory, deadline).await?;
        let result = |(position, info): (usize, DocumentInfo)| {
            if written.contains(&position) {
                return Ok(info);
            }
            let (container, document) = DocumentRef { container, name: &info.stored.name }.names();
            Err(CoordinatorError::DocumentExists { container, document })
        };
        Ok(infos.into_iter().enumerate().map(result).collect())
    }

    async fn entries_of(
        &self,
        container: &MapContainer,
        names: BTreeSet<&DocumentName>,
        deadline: Instant,
    ) -> Result<Entries, CoordinatorError> {
        if !container.is_keyed() {
            return Ok(Entries::new());
        }
        let read = Read::At(self.now(deadline.saturating_duration_since(Instant::now())).await?);
        let hash = |name: &&DocumentName| ((*name).clone(), DocumentRef { container, name }.name_hash());
        let hashes = Vec::from_iter(names.iter().map(hash));
        let directory = (container.id.directory(), &Visibility::ALL);
        let found =
            follow_splits(|| self.read_by_hash(directory, hashes.clone(), BATCH_BYTES_MAX, read, deadline)).await?;
        // The content hash of an entry is the hash that places its document.
        Ok(found.into_iter().map(|(name, entry)| (name, (entry.stored.content_hash, entry.stored.version))).collect())
    }

    /// Sends each shard its changes in one entry. Returns the versions that were written, as opposed to skipped.
    async fn write_placed(
        &self,
        container: ContainerId,
        changes: &[Placed],
        deadline: Instant,
    ) -> Result<BTreeSet<usize>, CoordinatorError> {
        loop {
            // One map for all, so that the versions of a document stay together and in order.
            let map = self.router().map()?;
            let mut groups = BTreeMap::<(ShardId, Epoch), Vec<&Placed>>::new();
            for change in changes {
                let shard = map.shards.locate(change.hash).expect("the ranges of a formed map cover every hash");
                let uploaded_to = self.upload_shard().filter(|_| change.answers.is_some());
                if let Some(shard) = uploaded_to.filter(|uploaded_to| *uploaded_to != shard.id) {
                    return Err(CoordinatorError::ShardSplit { shard, is_in_doubt: false });
                }
                groups.entry((shard.id, shard.epoch)).or_default().push(change);
            }
            let writes = groups
                .into_iter()
                .map(|((shard, epoch), group)| self.write_group(container, shard, epoch, group, deadline));
            match try_join_all(writes).await {
                Err(CoordinatorError::ShardSplit { .. }) if Instant::now() < deadline => {}
                written => return Ok(written?.into_iter().flatten().collect()),
            }
        }
    }

    /// Error: [`CoordinatorError::ShardSplit`] if the changes have to be grouped again.
    async fn write_group(
        &self,
        container: ContainerId,
        shard: ShardId,
        epoch: Epoch,
        group: Vec<&Placed>,
        deadline: Instant,
    ) -> Result<Vec<usize>, CoordinatorError> {
        let ops = group.iter().map(|change| change.op.clone()).collect();
        let command = ShardCommand::Write { epoch, container, commit_ts: Timestamp::ZERO, session: None, ops };
        match self.send_idempotent(shard, &command, deadline).await? {
            Outcome::Written { changes, .. } => {
                let new = group.iter().zip(changes).filter(|(_, written)| !written.existed);
                Ok(new.filter_map(|(change, _)| change.answers).collect())
            }
            Outcome::Refused(Refusal::Epoch(epoch)) => {
                match self.router().wait_epoch(epoch, deadline.saturating_duration_since(Instant::now())).await {
                    true => Err(CoordinatorError::ShardSplit { shard, is_in_doubt: false }),
                    false => Err(CoordinatorError::WrongEpoch { shard, epoch }),
                }
            }
            Outcome::Refused(Refusal::ContainerDropped(container)) => {
                Err(CoordinatorError::ContainerDropped { container })
            }
            Outcome::Refused(Refusal::SchemaChanged(_)) => Err(CoordinatorError::SchemaChanged),
            other => Err(CoordinatorError::Internal {
                what: "restoring",
                reason: format!("unexpected response from shard {shard}: {other:?}"),
            }),
        }
    }
}
