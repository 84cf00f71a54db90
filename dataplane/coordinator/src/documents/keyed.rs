//! Writes the documents of containers that have a name directory or value directories. A change of the shard key moves a document
//! to another shard.
//!
//! ```text
//!  put     the directory has the same key ─► a write on the document's shard alone; refused if the document has moved
//!          no entry, or another key ───────► one transaction: the entry, the document, its removal from the old shard
//!  delete  one transaction: the entry and the document
//!  batch   one transaction: all entries, documents and removals
//! ```
//!
//! With [value directories](crate::value_directories), every write is a transaction, which stays on one shard if no entry changes.
//!
//! Invariant at every timestamp: a name has a directory entry exactly if it has a document, and the document is where
//! the entry says and nowhere else. A write that changes the entry also changes the document on its old shard, so it
//! conflicts with a write that has read the old entry. A repeated write finds its stored answer on a shard that follows
//! from the request alone: for a put the shard of its key, for a batch the shard of its first document's key, for a
//! deletion the shard of its name.

use crate::backoff::ConflictBackoff;
use crate::change::{DocumentKey, Write, Writes};
use crate::coordinator::Coordinator;
use crate::documents::read_batch::Located;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::write::{AnswerPlace, SingleWrite, conflict_refusal};
use crate::limits::FAN_OUT_MAX;
use crate::shards::splits::follow_splits;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use phoenixmldb_access::Permissions;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest, Stored};
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, Written};
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::limits::BATCH_BYTES_MAX;
use phoenixmldb_types::{DocumentName, MapContainer, Timestamp, Visibility};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use tokio::time::Instant;

/// The documents of a batch that an index rejects, each with its error.
pub(crate) type Violations = BTreeMap<DocumentKey, CoordinatorError>;

impl Coordinator {
    /// Attempts a write again, each time with a new start timestamp, until it meets no conflict. When time is up, the
    /// last conflict is stored at `place` as the answer. Returns the final outcome.
    async fn retry_conflicts<Fut>(
        &self,
        write: SingleWrite<'_>,
        place: AnswerPlace,
        deadline: Instant,
        attempt: impl Fn(Timestamp) -> Fut,
    ) -> Result<Outcome, CoordinatorError>
    where
        Fut: Future<Output = Result<Outcome, CoordinatorError>>,
    {
        let mut backoff = ConflictBackoff::new(deadline);
        loop {
            let attempted = async {
                let left = deadline.saturating_duration_since(Instant::now());
                attempt(self.strong_point(None, left).await?.served.read_ts).await
            };
            let conflict = match attempted.await {
                Ok(outcome) => match conflict_refusal(&outcome) {
                    Some(conflict) => conflict,
                    None => return Ok(outcome),
                },
                Err(CoordinatorError::TransactionConflict { winner, version, .. }) => {
                    let winner = winner.map_or(Timestamp::ZERO, |winner| winner.0);
                    Refusal::GivenUp { winner, version: Timestamp(version), at: None }
                }
                Err(violation @ (CoordinatorError::UniqueViolation(_) | CoordinatorError::UnfitForIndex { .. })) => {
                    // An earlier attempt may have stored the document before another one took its value. If not, none must do so later.
                    let given_up = Refusal::GivenUp { winner: Timestamp::ZERO, version: Timestamp::ZERO, at: None };
                    let answer = self.store_answer(write, place, Outcome::Refused(given_up), deadline).await?;
                    let is_decided = matches!(
                        answer,
                        Outcome::Written { .. } | Outcome::Refused(Refusal::Reused | Refusal::Forgotten)
                    );
                    return if is_decided { Ok(answer) } else { Err(violation) };
                }
                // Nothing has happened: a fence or a reader has aborted the commit, or its time was up.
                Err(CoordinatorError::TransactionAborted { reason, .. }) => {
                    if backoff.pause().await {
                        continue;
                    }
                    let aborted = CoordinatorError::Overloaded { what: format!("the commit was aborted: {reason}") };
                    return Err(self.attempt_error(&backoff, write, place.hash, aborted));
                }
                Err(error) => return Err(self.attempt_error(&backoff, write, place.hash, error)),
            };
            if !backoff.pause().await {
                return self.store_answer(write, place, Outcome::Refused(conflict), deadline).await;
            }
        }
    }

    /// Checks the precondition of a write that creates a document, moves it to another shard, or deletes it. Returns
    /// the refusal if the precondition fails at `start_ts`.
    async fn check_precondition(
        &self,
        write: SingleWrite<'_>,
        entry: Option<Placement>,
        start_ts: Timestamp,
        deadline: Instant,
    ) -> Result<Option<Refusal>, CoordinatorError> {
        let name = write.document.name;
        Ok(match (write.precondition, entry) {
            (Precondition::Any, _) | (Precondition::Absent, None) | (Precondition::Present, Some(_)) => None,
            (Precondition::Version(Timestamp::ZERO), None)
            | (Precondition::Restored(_) | Precondition::Unwritten(_), _) => None,
            (Precondition::Absent, Some(_)) => Some(Refusal::Exists(name.clone())),
            (Precondition::Present, None) => Some(Refusal::NotFound(name.clone())),
            (Precondition::Version(_), None) => Some(Refusal::Version(name.clone(), Timestamp::ZERO)),
            (Precondition::Version(expected), Some(entry)) => {
                let (container, visible) = (write.document.container.id, &self.visibility(write.document.container));
                let request =
                    ReadRequest { container, visible, name, read: Read::At(start_ts), content: ContentWanted::Nothing };
                let (found, ..) = self.read_stored(entry.hash, request, deadline).await?;
                let actual = found.map_or(Timestamp::ZERO, |(stored, _)| stored.version);
                (actual != expected).then(|| Refusal::Version(name.clone(), actual))
            }
        })
    }

    /// Where a document is at a timestamp; `None` if it does not exist. Without a shard key, also its version.
    async fn placement_at(
        &self,
        document: DocumentRef<'_>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<(Option<Placement>, Option<Timestamp>), CoordinatorError> {
        if document.container.is_keyed() {
            return Ok((self.directory_entry(document, Read::At(at), deadline).await?.0, None));
        }
        let hash = document.name_hash();
        let found = self.read_at_hash(hash, document, Read::At(at), ContentWanted::Nothing, deadline).await?.document;
        Ok(found
            .map(|(DocumentInfo { stored, .. }, _)| (Placement { hash, created_ts: stored.created }, stored.version))
            .unzip())
    }

    /// Commits a write of one document, which has this placement at `start_ts`.
    async fn commit_single(
        &self,
        write: SingleWrite<'_>,
        writes: &Arc<Writes>,
        entry: Option<Placement>,
        start_ts: Timestamp,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let values = Box::pin(self.value_changes(writes.iter().collect(), start_ts, deadline)).await?;
        let entries = [(write.document.key(), entry)];
        self.commit_with_directories(start_ts, writes, &entries, values.unless_violated()?, write.stamp, deadline).await
    }

    /// Puts a document, and changes the directories of its container.
    pub(crate) async fn put_with_directories(
        &self,
        write: SingleWrite<'_>,
        encoded: EncodedDocument,
        deadline: Instant,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let hash = encoded.placement.map_or_else(|| write.document.name_hash(), |to| to.hash);
        let has_values = write.document.container.maintained_directories().next().is_some();
        let stored = Stored::uncommitted(write.document.name.clone(), &encoded);
        let document = write.document;
        let container = &document.container.name;
        let change = Write { actor: write.actor(), ..Write::new(container.clone(), Change::Put(encoded)) };
        let (key, writes) = (&document.key(), Arc::new(Writes::from([(document.key(), change)])));
        let place = AnswerPlace { hash, container: document.container.id };
        let attempt = |start_ts| {
            let writes = writes.clone();
            async move {
                let (entry, _) = self.placement_at(document, start_ts, deadline).await?;
                if entry.is_some_and(|entry| entry.hash == hash) && !has_values {
                    let mut command = write.command(writes[key].change.clone());
                    return self.attempt_write(write, &mut command, hash, deadline).await;
                }
                if let Some(refusal) = self.check_precondition(write, entry, start_ts, deadline).await? {
                    return self.store_answer(write, place, Outcome::Refused(refusal), deadline).await;
                }
                self.commit_single(write, &writes, entry, start_ts, deadline).await
            }
        };
        let (version, written) = write.answer(self.retry_conflicts(write, place, deadline, attempt).await?)?;
        let stored = Stored { version, created: written.created_ts, ..stored };
        Ok(DocumentInfo {
            container: container.clone(),
            container_id: document.container.id,
            stored,
            shard: self.router().locate_hash(hash)?.id,
            warnings: Vec::new(),
        })
    }

    /// Puts documents of one container in one transaction, except for those that an index rejects. `first` describes the first of
    /// them, and `hash` places it. A successful outcome has one change for each of the others, in their order.
    pub(crate) async fn put_batch_with_directories(
        &self,
        first: SingleWrite<'_>,
        hash: u64,
        documents: Vec<(DocumentName, EncodedDocument)>,
        deadline: Instant,
    ) -> Result<(Outcome, Violations), CoordinatorError> {
        let container = first.document.container;
        let mut keys = Vec::with_capacity(documents.len());
        let (mut writes, actor) = (Writes::new(), first.actor());
        for (name, encoded) in documents {
            let key = DocumentKey { container: container.id, name };
            writes.insert(
                key.clone(),
                Write { actor: actor.clone(), ..Write::new(container.name.clone(), Change::Put(encoded)) },
            );
            keys.push(key);
        }
        let (keys, writes) = (&keys, &Arc::new(writes));
        let violations = &Mutex::new(Violations::new());
        let accepted = || Vec::from_iter(keys.iter().filter(|key| !violations.lock().contains_key(key)).cloned());
        let place = AnswerPlace { hash, container: container.id };
        let attempt = |start_ts| async move {
            violations.lock().clear();
            let in_order = keys.iter().map(|key| (key, &writes[key])).collect();
            let changes = Box::pin(self.value_changes(in_order, start_ts, deadline)).await?;
            *violations.lock() = changes.violations;
            let values = changes.entries;
            let (entries, _) = self.placements_in_order(container, accepted(), start_ts, deadline).await?;
            let mut writes = writes.clone();
            if entries.is_empty() {
                return Ok(Outcome::Written { commit_ts: start_ts, changes: Vec::new() });
            } else if entries.len() < writes.len() {
                Arc::make_mut(&mut writes).retain(|key, _| !violations.lock().contains_key(key));
            }
            let existing =
                entries.iter().find(|(_, entry)| entry.is_some() && first.precondition == Precondition::Absent);
            if let Some((key, _)) = existing {
                return self
                    .store_answer(first, place, Outcome::Refused(Refusal::Exists(key.name.clone())), deadline)
                    .await;
            }
            self.commit_with_directories(start_ts, &writes, &entries, values, first.stamp, deadline).await
        };
        let outcome = self.retry_conflicts(first, place, deadline, attempt).await?;
        let accepted = accepted();
        let violations = std::mem::take(&mut *violations.lock());
        let commit_ts = match outcome {
            Outcome::Written { commit_ts, changes } if changes.len() < accepted.len() => commit_ts,
            outcome => return Ok((outcome, violations)),
        };
        // The stored answer to an earlier attempt covers only the first document. The shards know the others.
        let (entries, versions) = self.placements_in_order(container, accepted, commit_ts, deadline).await?;
        let mut changes = Vec::with_capacity(entries.len());
        for ((_, entry), version) in entries.into_iter().zip(versions) {
            // That attempt may have been made shard by shard, before the container had a directory.
            let entry = entry.filter(|_| version.is_none_or(|version| version == commit_ts));
            let created_ts = entry.ok_or(CoordinatorError::OutcomeForgotten)?.created_ts;
            changes.push(Written { existed: created_ts < commit_ts, created_ts });
        }
        Ok((Outcome::Written { commit_ts, changes }, violations))
    }

    /// [`Self::placement_at`] for each document, with one read on each shard.
    async fn placements_in_order(
        &self,
        container: &MapContainer,
        keys: Vec<DocumentKey>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<(Vec<(DocumentKey, Option<Placement>)>, Vec<Option<Timestamp>>), CoordinatorError> {
        let (id, bytes_max) =
            if container.is_keyed() { (container.id.directory(), BATCH_BYTES_MAX) } else { (container.id, 0) };
        let name_hash = |key: &DocumentKey| (key.name.clone(), DocumentRef { container, name: &key.name }.name_hash());
        let visible = &if container.is_keyed() { Visibility::ALL } else { self.visibility(container) };
        let read = || {
            self.read_by_hash((id, visible), keys.iter().map(name_hash).collect(), bytes_max, Read::At(at), deadline)
        };
        let stored = follow_splits(read).await?;
        let known = |document: DocumentRef<'_>| match stored.get(document.name) {
            None => Some((None, None)),
            Some(found) if container.is_keyed() => Some((found.content.as_ref()?.placement, None)),
            Some(Located { stored, .. }) => {
                Some((Some(Placement { hash: document.name_hash(), created_ts: stored.created }), Some(stored.version)))
            }
        };
        let known = &known;
        futures::stream::iter(keys)
            .map(|key| async move {
                let document = DocumentRef { container, name: &key.name };
                let (entry, version) = match known(document) {
                    Some(known) => known,
                    None => self.placement_at(document, at, deadline).await?,
                };
                Ok::<_, CoordinatorError>(((key, entry), version))
            })
            .buffered(FAN_OUT_MAX)
            .try_collect()
            .await
    }

    /// Deletes a document, and its entries in the directories of its container. Returns the version of the deletion.
    pub(crate) async fn delete_with_directories(
        &self,
        write: SingleWrite<'_>,
        deletion: Change,
        deadline: Instant,
    ) -> Result<(Timestamp, Written), CoordinatorError> {
        let document = write.document;
        let change = Write { actor: write.actor(), ..Write::new(document.container.name.clone(), deletion) };
        let writes = Arc::new(Writes::from([(document.key(), change)]));
        let id = document.container.id;
        let container = if document.container.is_keyed() { id.directory() } else { id };
        let place = AnswerPlace { hash: document.name_hash(), container };
        let attempt = |start_ts| {
            let writes = writes.clone();
            async move {
                let (mut entry, _) = self.placement_at(document, start_ts, deadline).await?;
                // The directory has hidden documents too.
                let known = self.needing(Permissions::NONE);
                if let Some(at) = entry.filter(|_| known.visibility(document.container).is_restricted) {
                    let read =
                        known.read_at_hash(at.hash, document, Read::At(start_ts), ContentWanted::Nothing, deadline);
                    entry = Box::pin(read).await?.document.and(entry);
                }
                let answer = match self.check_precondition(write, entry, start_ts, deadline).await? {
                    Some(refusal) => Outcome::Refused(refusal),
                    None if entry.is_none() => {
                        let nothing = Written { existed: false, created_ts: Timestamp::ZERO };
                        Outcome::Written { commit_ts: start_ts, changes: vec![nothing] }
                    }
                    None => return self.commit_single(write, &writes, entry, start_ts, deadline).await,
                };
                self.store_answer(write, place, answer, deadline).await
            }
        };
        write.answer(self.retry_conflicts(write, place, deadline, attempt).await?)
    }
}
