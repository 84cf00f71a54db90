//! Writes documents that their shard keys place. A change of the key moves the document to another shard.
//!
//! ```text
//!  put     the directory has the same key ─► a write on the document's shard alone; refused if the document has moved
//!          no entry, or another key ───────► one transaction: the entry, the document, its removal from the old shard
//!  delete  one transaction: the entry and the document
//!  batch   one transaction: all entries, documents and removals
//! ```
//!
//! Invariant at every timestamp: a name has a directory entry exactly if it has a document, and the document is where
//! the entry says and nowhere else. A write that changes the entry also changes the document on its old shard, so it
//! conflicts with a write that has read the old entry. A repeated write finds its stored answer on a shard that follows
//! from the request alone: for a put the shard of its key, for a batch the shard of its first document's key, for a
//! deletion the shard of its name.

use crate::backoff::ConflictBackoff;
use crate::change::{DocumentKey, Write, Writes};
use crate::coordinator::Coordinator;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::write::{AnswerPlace, SingleWrite, conflict_refusal};
use crate::limits::FAN_OUT_MAX;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest, Stored};
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, Written};
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::{DocumentName, MapContainer, Timestamp};
use std::future::Future;
use std::sync::Arc;
use tokio::time::Instant;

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
            (Precondition::Version(Timestamp::ZERO), None) => None,
            (Precondition::Absent, Some(_)) => Some(Refusal::Exists(name.clone())),
            (Precondition::Present, None) => Some(Refusal::NotFound(name.clone())),
            (Precondition::Version(_), None) => Some(Refusal::Version(name.clone(), Timestamp::ZERO)),
            (Precondition::Version(expected), Some(entry)) => {
                let container = write.document.container.id;
                let request =
                    ReadRequest { container, name, read: Read::At(start_ts), content: ContentWanted::Nothing };
                let (found, ..) = self.read_stored(entry.hash, request, deadline).await?;
                let actual = found.map_or(Timestamp::ZERO, |(stored, _)| stored.version);
                (actual != expected).then(|| Refusal::Version(name.clone(), actual))
            }
        })
    }

    /// Puts a document on the shard of its key. `to` is the placement of the encoded document.
    pub(crate) async fn put_keyed(
        &self,
        write: SingleWrite<'_>,
        encoded: EncodedDocument,
        to: Placement,
        deadline: Instant,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let (bytes, nodes, content_hash) = (encoded.text_bytes, encoded.nodes, encoded.content_hash);
        let media_type = encoded.media_type.clone();
        let document = write.document;
        let container = &document.container.name;
        let change = Write { container: container.clone(), change: Change::Put(encoded) };
        let (key, writes) = (&document.key(), Arc::new(Writes::from([(document.key(), change)])));
        let place = AnswerPlace { hash: to.hash, container: document.container.id };
        let attempt = |start_ts| {
            let writes = writes.clone();
            async move {
                let (entry, _) = self.directory_entry(document, Read::At(start_ts), deadline).await?;
                if entry.is_some_and(|entry| entry.hash == to.hash) {
                    let mut command = write.command(writes[key].change.clone());
                    return self.attempt_write(write, &mut command, to.hash, deadline).await;
                }
                if let Some(refusal) = self.check_precondition(write, entry, start_ts, deadline).await? {
                    return self.store_answer(write, place, Outcome::Refused(refusal), deadline).await;
                }
                let entries = [(document.key(), entry)];
                self.commit_keyed_write(start_ts, &writes, &entries, write.stamp, deadline).await
            }
        };
        let (version, written) = write.answer(self.retry_conflicts(write, place, deadline, attempt).await?)?;
        let (name, created, placed_by) = (document.name.clone(), written.created_ts, Some(to.hash));
        let stored = Stored { name, version, created, bytes, nodes, content_hash, placed_by, media_type };
        Ok(DocumentInfo {
            container: container.clone(),
            container_id: document.container.id,
            stored,
            shard: self.router().locate_hash(to.hash)?.id,
            warnings: Vec::new(),
        })
    }

    /// Puts documents of one container in one transaction. `first` describes the first of them, and `to` is its
    /// placement. A successful outcome has one change for each document, in their order.
    pub(crate) async fn put_keyed_batch(
        &self,
        first: SingleWrite<'_>,
        to: Placement,
        documents: Vec<(DocumentName, EncodedDocument)>,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let container = first.document.container;
        let mut keys = Vec::with_capacity(documents.len());
        let mut writes = Writes::new();
        for (name, encoded) in documents {
            let key = DocumentKey { container: container.id, name };
            writes.insert(key.clone(), Write { container: container.name.clone(), change: Change::Put(encoded) });
            keys.push(key);
        }
        let keys = &keys;
        let writes = &Arc::new(writes);
        let attempt = |start_ts| async move {
            let entries = self.entries_in_order(container, keys.clone(), start_ts, deadline).await?;
            self.commit_keyed_write(start_ts, writes, &entries, first.stamp, deadline).await
        };
        let place = AnswerPlace { hash: to.hash, container: container.id };
        let commit_ts = match self.retry_conflicts(first, place, deadline, attempt).await? {
            Outcome::Written { commit_ts, changes } if changes.len() < keys.len() => commit_ts,
            outcome => return Ok(outcome),
        };
        // The stored answer to an earlier attempt covers only the first document. The directory has the others.
        let mut changes = Vec::with_capacity(keys.len());
        for (_, entry) in self.entries_in_order(container, keys.clone(), commit_ts, deadline).await? {
            let created_ts = entry.ok_or(CoordinatorError::OutcomeForgotten)?.created_ts;
            changes.push(Written { existed: created_ts < commit_ts, created_ts });
        }
        Ok(Outcome::Written { commit_ts, changes })
    }

    /// Each document with its directory entry at a timestamp.
    async fn entries_in_order(
        &self,
        container: &MapContainer,
        keys: Vec<DocumentKey>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<(DocumentKey, Option<Placement>)>, CoordinatorError> {
        futures::stream::iter(keys)
            .map(|key| async move {
                let document = DocumentRef { container, name: &key.name };
                let (entry, _) = self.directory_entry(document, Read::At(at), deadline).await?;
                Ok::<_, CoordinatorError>((key, entry))
            })
            .buffered(FAN_OUT_MAX)
            .try_collect()
            .await
    }

    /// Deletes a document from the shard of its key. Returns the version of the deletion.
    pub(crate) async fn delete_keyed(
        &self,
        write: SingleWrite<'_>,
        deletion: Change,
        deadline: Instant,
    ) -> Result<(Timestamp, Written), CoordinatorError> {
        let document = write.document;
        let change = Write { container: document.container.name.clone(), change: deletion };
        let writes = Arc::new(Writes::from([(document.key(), change)]));
        let place = AnswerPlace { hash: document.name_hash(), container: document.container.id.directory() };
        let attempt = |start_ts| {
            let writes = writes.clone();
            async move {
                let (entry, _) = self.directory_entry(document, Read::At(start_ts), deadline).await?;
                let answer = match self.check_precondition(write, entry, start_ts, deadline).await? {
                    Some(refusal) => Outcome::Refused(refusal),
                    None if entry.is_none() => {
                        let nothing = Written { existed: false, created_ts: Timestamp::ZERO };
                        Outcome::Written { commit_ts: start_ts, changes: vec![nothing] }
                    }
                    None => {
                        let entries = [(document.key(), entry)];
                        return self.commit_keyed_write(start_ts, &writes, &entries, write.stamp, deadline).await;
                    }
                };
                self.store_answer(write, place, answer, deadline).await
            }
        };
        write.answer(self.retry_conflicts(write, place, deadline, attempt).await?)
    }
}
