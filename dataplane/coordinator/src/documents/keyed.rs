//! Writes documents that their shard keys place. A change of the key moves the document to another shard.
//!
//! ```text
//!  put     the directory has the same key ─► a write on the document's shard alone; refused if the document has moved
//!          no entry, or another key ───────► one transaction: the entry, the document, its removal from the old shard
//!  delete  one transaction: the entry and the document
//! ```
//!
//! Invariant at every timestamp: a name has a directory entry exactly if it has a document, and the document is where
//! the entry says and nowhere else. A write that changes the entry also changes the document on its old shard, so it
//! conflicts with a write that has read the old entry. A repeated write finds its stored answer on a shard that follows
//! from the request alone: for a put the shard of its key, for a deletion the shard of its name.

use crate::change::{Write, Writes};
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentInfo;
use crate::documents::write::{AnswerPlace, ConflictBackoff, SingleWrite, conflict_refusal};
use crate::error::CoordinatorError;
use crate::shards::transport::{ContentWanted, Read, ReadRequest, Stored};
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, Written};
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::Timestamp;
use std::future::Future;
use std::sync::Arc;
use tokio::time::Instant;

impl Coordinator {
    /// Attempts a write again, each time with a new start timestamp, until it meets no conflict. When time is up, the
    /// last conflict is stored at `place` as the answer.
    async fn retry_conflicts<Fut>(
        &self,
        write: SingleWrite<'_>,
        place: AnswerPlace,
        deadline: Instant,
        attempt: impl Fn(Timestamp) -> Fut,
    ) -> Result<(Timestamp, Written), CoordinatorError>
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
                    None => return write.answer(outcome),
                },
                Err(CoordinatorError::TransactionConflict { winner, version, .. }) => {
                    let winner = winner.map_or(Timestamp::ZERO, |winner| winner.0);
                    Refusal::GivenUp { winner, version: Timestamp(version) }
                }
                Err(error) => return Err(self.attempt_error(&backoff, write, place.hash, error)),
            };
            if !backoff.pause().await {
                return write.answer(self.store_answer(write, place, Outcome::Refused(conflict), deadline).await?);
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
                self.commit_keyed_write(start_ts, &writes, entry, write.stamp, deadline).await
            }
        };
        let (version, written) = self.retry_conflicts(write, place, deadline, attempt).await?;
        let (name, created, placed_by) = (document.name.clone(), written.created_ts, Some(to.hash));
        let stored = Stored { name, version, created, bytes, nodes, content_hash, placed_by };
        Ok(DocumentInfo { container: container.clone(), stored, shard: self.router().locate_hash(to.hash)?.id })
    }

    /// Deletes a document from the shard of its key. Returns the version of the deletion.
    pub(crate) async fn delete_keyed(
        &self,
        write: SingleWrite<'_>,
        deadline: Instant,
    ) -> Result<(Timestamp, Written), CoordinatorError> {
        let document = write.document;
        let change = Write { container: document.container.name.clone(), change: Change::Delete };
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
                    None => return self.commit_keyed_write(start_ts, &writes, entry, write.stamp, deadline).await,
                };
                self.store_answer(write, place, answer, deadline).await
            }
        };
        self.retry_conflicts(write, place, deadline, attempt).await
    }
}
