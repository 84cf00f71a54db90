//! Transactions with a write id. A client that lost a response runs its whole transaction again, on any node, and at most
//! one of the attempts commits.
//!
//! The shard that the id hashes to is the anchor of every attempt, so their decisions are ordered by one log. The entry
//! that commits one attempt also records the answer, and aborts every attempt that is decided later. An attempt can first
//! *delegate* the id, once and for all attempts, to the shard of its documents, which then commits them in one entry without locks.
//! A request that names its only document, or whose id names a *home*, needs no entry for that, because all its attempts choose the same
//! shard.
//!
//! That alone guarantees safety. The lookups here make sure that the other attempts report the commit, instead of
//! running again or failing because of its effects: one before an attempt begins, and one after it has failed. An attempt
//! that has seen the effects of a commit always finds its answer, because both become visible in the same entry.

use super::active::ActiveTransaction;
use crate::coordinator::Coordinator;
use crate::fingerprint::Fingerprint;
use crate::limits::DELEGATION_AGE_MS_MAX;
use crate::shards::splits::follow_splits;
use crate::transactions::active::BeginRequest;
use crate::transactions::attempt::Retry;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::OpenTransaction;
use phoenixmldb_shard::Delegation;
use phoenixmldb_shard::{Committed, Outcome, Refusal, SessionStamp, ShardCommand};
use phoenixmldb_types::shard_map::session_hash;
use phoenixmldb_types::{ContainerName, DocumentName, Feature, ShardId, Timestamp, TxnHandle, boxed};
use ring::hmac;
use std::time::Duration;
use tokio::time::Instant;

/// The time of a delegation that follows from the request, and so never expires.
const UNRECORDED: Timestamp = Timestamp::MAX;

/// A write id, and the hash whose shard keeps it unless it is delegated.
pub(super) type PlacedStamp = (SessionStamp, u64);

impl ActiveTransaction {
    pub(super) fn store_with_commit(&self, result: Vec<u8>) {
        *self.result.lock() = phoenixmldb_shard::stored_result::labeled(&self.containers.used(), result);
    }

    pub(super) fn placed_stamp(&self) -> Option<PlacedStamp> {
        let stamp = *self.stamp.get()?;
        Some((stamp, self.home_hash.get().copied().unwrap_or_else(|| session_hash(stamp.session, stamp.sequence))))
    }
}

/// The result of beginning a transaction with a write id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Begun {
    Open(OpenTransaction),
    /// An earlier attempt has committed, so nothing was begun.
    AlreadyCommitted(Committed),
}

/// What all attempts of a request have in common.
#[derive(Clone, Copy, Debug)]
pub struct RequestIdentity<'a> {
    pub stamp: SessionStamp,
    /// Tells the request from another one with the same stamp.
    pub digest: &'a [u8],
    /// The container and name of the only document that every attempt changes. Its shard can then keep the write id.
    pub only_document: Option<(&'a str, &'a str)>,
    /// The hash whose shard keeps the write id, in place of the one that the id hashes to.
    pub home: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitAnswer {
    pub commit: Committed,
    /// The commit is that of another attempt.
    pub is_replayed: bool,
}

impl Coordinator {
    /// Opens a transaction whose commit is recorded under the stamp of a write id.
    ///
    /// Error: [`CoordinatorError::WriteIdReused`] if the stamp was used for something else.
    #[boxed]
    pub async fn begin_once<'a>(
        &'a self,
        request: BeginRequest,
        retry: Retry,
        identity: RequestIdentity<'a>,
        limit: Duration,
    ) -> Result<Begun, CoordinatorError> {
        let RequestIdentity { stamp, digest, only_document, home } = identity;
        let deadline = Instant::now() + limit;
        if request.read_only {
            let rule = "a read-only transaction commits nothing; omit the write id".to_owned();
            return Err(CoordinatorError::Field { field: "write_id", rule });
        }
        if home.is_some() {
            self.require(Feature::ChainedCommits)?;
        }
        let stamp_hash = home.unwrap_or_else(|| session_hash(stamp.session, stamp.sequence));
        let stamp = SessionStamp { fingerprint: Some(self.fingerprint_of(digest)?), ..stamp };
        // The predecessor has looked for a commit when it failed.
        let predecessor = if let Retry::Of(failed) = retry { self.active_transaction(failed).ok() } else { None };
        let mut delegation = predecessor
            .filter(|failed| failed.stamp.get() == Some(&stamp))
            .and_then(|failed| *failed.delegation.lock());
        let recalled = async {
            if delegation.is_some() {
                return Ok(None);
            }
            delegation = only_document.and_then(|document| self.delegation_to(document));
            self.recall_from(&mut delegation, (stamp, stamp_hash), deadline).await
        };
        let (recalled, open) = futures::join!(
            recalled,
            self.begin_attempt(request, retry, deadline.saturating_duration_since(Instant::now()))
        );
        if let Some(earlier) = recalled.transpose() {
            if let Ok(open) = open {
                drop(self.rollback(open.handle).await);
            }
            return earlier.map(Begun::AlreadyCommitted);
        }
        let open = open?;
        let transaction = self.active_transaction(open.handle)?;
        transaction.stamp.get_or_init(|| stamp);
        if let Some(home) = home {
            transaction.home_hash.get_or_init(|| home);
            transaction.read_log.get().inspect(|log| log.expect_hash(home));
        }
        *transaction.delegation.lock() = delegation;
        Ok(Begun::Open(open))
    }

    /// A repetition is given the stored result, so only the same user may repeat a request. Others can compute the write id
    /// of an idempotency key, and can make a plain fingerprint collide.
    fn fingerprint_of(&self, digest: &[u8]) -> Result<u64, CoordinatorError> {
        let map = self.router().map()?;
        let mut fingerprint = Fingerprint::of("transaction");
        if map.access.is_open() || !map.supports(Feature::SecureDefaults) {
            return Ok(fingerprint.field(digest).finish());
        }
        let user = hmac::Key::new(hmac::HMAC_SHA256, self.user().unwrap_or_default().as_bytes());
        Ok(fingerprint.field(hmac::sign(&user, digest)).finish())
    }

    /// `None` if a shard key decides where the document is.
    fn delegation_to(&self, (container, name): (&str, &str)) -> Option<Delegation> {
        let container = self.router().container(&ContainerName::parse(container).ok()?).ok()?;
        let hash = container.partitioner().hash(DocumentName::parse(name).ok()?.as_str());
        (!container.is_keyed()).then_some(Delegation { hash, at: UNRECORDED })
    }

    /// Makes the commit of a transaction with a write id store `result`.
    pub fn store_with_commit(&self, handle: TxnHandle, result: Vec<u8>) {
        if let Ok(transaction) = self.active_transaction(handle) {
            transaction.store_with_commit(result);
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
        let Ok(transaction) = self.active_transaction(handle) else { return Ok(None) };
        let Some(stamp) = transaction.placed_stamp() else { return Ok(None) };
        let mut delegation = *transaction.delegation.lock();
        self.recall_from(&mut delegation, stamp, Instant::now() + limit).await
    }

    /// The hash whose shard has to anchor a transaction with a write id. The id is delegated to the `wanted` shard if possible.
    pub(super) async fn anchor_hash(
        &self,
        transaction: &ActiveTransaction,
        (stamp, home): PlacedStamp,
        wanted: Option<ShardId>,
        now: Timestamp,
        deadline: Instant,
    ) -> Result<u64, CoordinatorError> {
        let map = self.router().map()?;
        let known = *transaction.delegation.lock();
        let range = wanted.and_then(|shard| map.shards.shard(shard)).map(|shard| shard.range);
        let hash = match (known, range) {
            (Some(known), _) if now.ms_since(known.at) < DELEGATION_AGE_MS_MAX => return Ok(known.hash),
            (Some(known), _) => known.hash,
            // Shards never merge, so the delegation and the answer stay apart.
            (None, Some(range)) if !(range.first..=range.last).contains(&home) => range.first,
            (None, _) => return Ok(home),
        };
        let outcome =
            self.send_to_hash(home, &ShardCommand::Delegate(stamp, Delegation { hash, at: now }), deadline).await?;
        // With any other answer, the home shard refuses the commit.
        let Outcome::Refused(Refusal::Delegated(delegation)) = outcome else { return Ok(home) };
        *transaction.delegation.lock() = Some(delegation);
        Ok(delegation.hash)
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

    pub async fn recall(&self, stamp: SessionStamp, deadline: Instant) -> Result<Option<Committed>, CoordinatorError> {
        self.recall_from(&mut None, (stamp, session_hash(stamp.session, stamp.sequence)), deadline).await
    }

    /// Follows a known delegation, or fills in the one that it finds.
    async fn recall_from(
        &self,
        delegation: &mut Option<Delegation>,
        stamp: PlacedStamp,
        deadline: Instant,
    ) -> Result<Option<Committed>, CoordinatorError> {
        if delegation.is_none_or(|known| known.at != UNRECORDED) {
            return self.recall_along(delegation, stamp, deadline).await;
        }
        // An attempt from before an upgrade may have committed on the home shard.
        let mut at_home = None;
        let (delegated, earlier) = futures::join!(
            self.recall_along(delegation, stamp, deadline),
            self.recall_along(&mut at_home, stamp, deadline)
        );
        Ok(delegated?.or(earlier?))
    }

    #[boxed]
    async fn recall_along<'a>(
        &'a self,
        delegation: &'a mut Option<Delegation>,
        (stamp, home): PlacedStamp,
        deadline: Instant,
    ) -> Result<Option<Committed>, CoordinatorError> {
        let hash = delegation.map_or(home, |known| known.hash);
        let mut answer = self.stored_answer(hash, stamp, deadline).await?;
        if let Outcome::Refused(Refusal::Delegated(found)) = answer {
            *delegation = Some(found);
            answer = self.stored_answer(found.hash, stamp, deadline).await?;
        }
        match answer {
            Outcome::Done => Ok(None),
            Outcome::Committed(commit) => Ok(Some(commit)),
            Outcome::Refused(Refusal::Forgotten) => Err(CoordinatorError::OutcomeForgotten),
            Outcome::Written { .. }
            | Outcome::Refused(_)
            | Outcome::Prepared
            | Outcome::Reply(_)
            | Outcome::Transaction(_) => Err(CoordinatorError::WriteIdReused),
        }
    }
}
