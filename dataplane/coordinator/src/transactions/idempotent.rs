//! Transactions with a write id. A client that lost a response runs its whole transaction again, on any node, and at most
//! one of the attempts commits.
//!
//! The shard that the id hashes to is the anchor of every attempt, so their decisions are ordered by one log. The entry
//! that commits one attempt also records the answer, and aborts every attempt that is decided later.
//!
//! That alone guarantees safety. The lookups here make sure that the other attempts report the commit, instead of
//! running again or failing because of its effects: one before an attempt begins, and one after it has failed. An attempt
//! that has seen the effects of a commit always finds its answer, because both become visible in the same entry.

use crate::coordinator::Coordinator;
use crate::fingerprint::Fingerprint;
use crate::shards::splits::follow_splits;
use crate::transactions::active::BeginRequest;
use crate::transactions::attempt::Retry;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::OpenTransaction;
use phoenixmldb_shard::{Committed, Outcome, Refusal, SessionStamp, ShardCommand};
use phoenixmldb_types::shard_map::session_hash;
use phoenixmldb_types::{Feature, TxnHandle, boxed};
use std::time::Duration;
use tokio::time::Instant;

/// The result of beginning a transaction with a write id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Begun {
    Open(OpenTransaction),
    /// An earlier attempt has committed, so nothing was begun.
    AlreadyCommitted(Committed),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitAnswer {
    pub commit: Committed,
    /// The commit is that of another attempt.
    pub is_replayed: bool,
}

impl Coordinator {
    /// Opens a transaction whose commit is recorded under `stamp`. `digest` identifies the client's request.
    ///
    /// Error: [`CoordinatorError::WriteIdReused`] if the stamp was used for something else.
    #[boxed]
    pub async fn begin_once(
        &self,
        request: BeginRequest,
        retry: Retry,
        stamp: SessionStamp,
        digest: &[u8],
        limit: Duration,
    ) -> Result<Begun, CoordinatorError> {
        let deadline = Instant::now() + limit;
        if request.read_only {
            let rule = "a read-only transaction commits nothing; omit the write id".to_owned();
            return Err(CoordinatorError::Field { field: "write_id", rule });
        }
        self.require(Feature::IdempotentCommits).await?;
        let stamp = SessionStamp { fingerprint: Some(Fingerprint::of("transaction").field(digest).finish()), ..stamp };
        if let Some(commit) = self.recall(stamp, deadline).await? {
            return Ok(Begun::AlreadyCommitted(commit));
        }
        let open = self.begin_attempt(request, retry, deadline.saturating_duration_since(Instant::now())).await?;
        self.active_transaction(open.handle)?.stamp.get_or_init(|| stamp);
        Ok(Begun::Open(open))
    }

    /// Makes the commit of a transaction with a write id store `result`, provided that every replica can decode it.
    pub fn store_with_commit(&self, handle: TxnHandle, result: Vec<u8>) {
        let is_supported = self.router().map().is_ok_and(|map| map.supports(Feature::StoredResults));
        if is_supported && let Ok(transaction) = self.active_transaction(handle) {
            *transaction.result.lock() = result;
        }
    }

    /// As [`Coordinator::commit`]. If the commit fails and another attempt with the same write id has committed, returns
    /// that commit.
    #[boxed]
    pub async fn commit_or_replay(&self, handle: TxnHandle, limit: Duration) -> Result<CommitAnswer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let failure = match self.commit(handle, limit).await {
            Ok(commit) => return Ok(CommitAnswer { commit, is_replayed: false }),
            Err(failure) => failure,
        };
        match self.earlier_commit(handle, deadline.saturating_duration_since(Instant::now())).await {
            Ok(Some(commit)) => {
                // A commit that failed before it was sent has left the transaction open.
                drop(self.rollback(handle).await);
                Ok(CommitAnswer { commit, is_replayed: true })
            }
            Err(error @ (CoordinatorError::WriteIdReused | CoordinatorError::OutcomeForgotten)) => Err(error),
            // The next attempt looks again before it begins.
            Ok(None) | Err(_) => Err(failure),
        }
    }

    /// The commit that is recorded under the write id of a transaction; `None` if there is none, or no write id.
    #[boxed]
    pub async fn earlier_commit(
        &self,
        handle: TxnHandle,
        limit: Duration,
    ) -> Result<Option<Committed>, CoordinatorError> {
        let stamp = self.active_transaction(handle).ok().and_then(|transaction| transaction.stamp.get().copied());
        match stamp {
            Some(stamp) => self.recall(stamp, Instant::now() + limit).await,
            None => Ok(None),
        }
    }

    /// The answer that the shard of a hash has stored under a stamp, or [`Outcome::Done`].
    pub(crate) async fn stored_answer(
        &self,
        hash: u64,
        stamp: SessionStamp,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let command = &ShardCommand::Recall(stamp);
        follow_splits(|| async {
            let shard = self.router().locate_hash(hash)?.id;
            self.send_as_read(shard, command, deadline).await
        })
        .await
    }

    pub(crate) async fn recall(
        &self,
        stamp: SessionStamp,
        deadline: Instant,
    ) -> Result<Option<Committed>, CoordinatorError> {
        match self.stored_answer(session_hash(stamp.session, stamp.sequence), stamp, deadline).await? {
            Outcome::Done => Ok(None),
            Outcome::Committed(commit) => Ok(Some(commit)),
            Outcome::Refused(Refusal::Forgotten) => Err(CoordinatorError::OutcomeForgotten),
            Outcome::Written { .. } | Outcome::Refused(_) | Outcome::Prepared | Outcome::Transaction(_) => {
                Err(CoordinatorError::WriteIdReused)
            }
        }
    }
}
