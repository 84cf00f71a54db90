//! The commit protocol as a state machine, without any I/O: the driver performs actions and reports events.
//!
//! | state | waits for | next state |
//! |---|---|---|
//! | `Preparing` | all writers have prepared | `TakingTimestamp` |
//! | `TakingTimestamp` | a commit timestamp | `Refreshing`; `Deciding` if nothing has to be refreshed |
//! | `Refreshing` | all shards have found what was read unchanged | `Deciding` |
//! | `Deciding` | the anchor has committed the record | `Resolving`; `TakingTimestamp` if a reader has pushed the record |
//! | `Resolving` | all writers have resolved their locks, the anchor last | `Done` |
//!
//! If a shard refuses or cannot be reached before `Deciding`, the record is aborted, and the next state is `Resolving`.
//!
//! Only `Decide` can commit a transaction, and nobody else sends it. Until then, giving up is safe, whatever messages
//! were lost.
//!
//! If nothing has to be refreshed, the anchor can commit last instead. Only the other writers prepare, and `CommitLast`
//! takes the place of the anchor's prepare, the timestamp, `Decide` and the anchor's resolve.

use crate::outcome::Refusal;
use crate::txn::status::TxnStatus;
use phoenixmldb_types::{ShardId, Timestamp, TxnId};
use std::collections::BTreeSet;

/// What the driver reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    Begin,
    Prepared(ShardId),
    /// The shard has refused to prepare, or has found that something that was read has changed.
    Refused(ShardId, Refusal),
    /// A shard or the oracle did not answer. The text says which, and why.
    Unreachable(String),
    /// The oracle has given out this timestamp.
    Timestamp(Timestamp),
    /// Nothing that was read on the shard has changed.
    Refreshed(ShardId),
    /// State of the record after `Decide`.
    Decided(TxnStatus),
    /// `CommitLast` has failed for this reason, and the record has been aborted since.
    Failed(Verdict),
    /// `Decide` was sent, and there is no hope for an answer.
    DecisionLost,
    Resolved(ShardId),
}

/// What the driver has to do. Actions that are returned together may run at the same time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    Prepare(ShardId),
    /// Ask the oracle for a commit timestamp.
    TakeTimestamp,
    /// Check that what was read on the shard is the same at this timestamp.
    Refresh(ShardId, Timestamp),
    /// Ask the anchor to commit the record at this timestamp.
    Decide(Timestamp),
    /// Ask the anchor to commit its own changes and the record in one step.
    CommitLast,
    /// Ask the anchor to abort the record.
    Abort,
    /// Answer the client. Nothing that happens later changes the answer.
    Answer(Verdict),
    /// Turn the shard's locks into versions, or remove them if there is no timestamp.
    Resolve(ShardId, Option<Timestamp>),
}

/// The answer to the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    Committed(Timestamp),
    /// Aborted, because a shard refused.
    Refused(Refusal),
    /// Aborted, because the commit took too long.
    Expired,
    /// Aborted, because a shard or the oracle did not answer.
    Unreachable(String),
    /// The anchor did not answer `Decide`. The record says whether the transaction has committed.
    Unknown,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum State {
    Idle,
    Preparing { waiting: BTreeSet<ShardId> },
    TakingTimestamp,
    Refreshing { commit_ts: Timestamp, waiting: BTreeSet<ShardId> },
    Deciding { commit_ts: Timestamp },
    Committing,
    Resolving { commit_ts: Option<Timestamp>, waiting: BTreeSet<ShardId> },
    Done,
}

/// One commit over several shards.
#[derive(Clone, Debug)]
pub struct CommitProtocol {
    txn: TxnId,
    writers: BTreeSet<ShardId>,
    readers: BTreeSet<ShardId>,
    is_anchor_last: bool,
    state: State,
}

impl CommitProtocol {
    /// `writers` prepare, and the anchor always does. `readers` are refreshed before the decision; only a serializable
    /// transaction has any.
    #[must_use]
    pub fn new(txn: TxnId, writers: BTreeSet<ShardId>, readers: BTreeSet<ShardId>) -> Self {
        let writers = writers.into_iter().chain([txn.anchor]).collect();
        Self { txn, writers, readers, is_anchor_last: false, state: State::Idle }
    }

    /// A commit in which the anchor does not prepare. `writers` must have another shard.
    #[must_use]
    pub fn anchor_last(txn: TxnId, writers: BTreeSet<ShardId>) -> Self {
        Self { is_anchor_last: true, ..Self::new(txn, writers, BTreeSet::new()) }
    }

    /// The shards that prepare.
    #[must_use]
    pub fn participants(&self) -> Vec<ShardId> {
        self.writers.iter().copied().collect()
    }

    /// True when everything has been done, or is left to recovery.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Returns the next actions. An event that does not matter any more, such as a late answer after a refusal, causes
    /// none.
    #[must_use]
    pub fn on(&mut self, event: Event) -> Vec<Action> {
        match (std::mem::replace(&mut self.state, State::Done), event) {
            (State::Idle, Event::Begin) => {
                let mut waiting = self.writers.clone();
                waiting.retain(|shard| !self.is_anchor_last || *shard != self.txn.anchor);
                let actions = waiting.iter().copied().map(Action::Prepare).collect();
                self.state = State::Preparing { waiting };
                actions
            }
            (State::Preparing { mut waiting }, Event::Prepared(shard)) => {
                waiting.remove(&shard);
                if waiting.is_empty() && self.is_anchor_last {
                    self.state = State::Committing;
                    return vec![Action::CommitLast];
                }
                if waiting.is_empty() {
                    self.state = State::TakingTimestamp;
                    return vec![Action::TakeTimestamp];
                }
                self.state = State::Preparing { waiting };
                Vec::new()
            }
            (State::TakingTimestamp, Event::Timestamp(commit_ts)) if self.readers.is_empty() => self.decide(commit_ts),
            (State::TakingTimestamp, Event::Timestamp(commit_ts)) => {
                self.state = State::Refreshing { commit_ts, waiting: self.readers.clone() };
                self.readers.iter().map(|shard| Action::Refresh(*shard, commit_ts)).collect()
            }
            (State::Refreshing { commit_ts, mut waiting }, Event::Refreshed(shard)) => {
                waiting.remove(&shard);
                if waiting.is_empty() {
                    return self.decide(commit_ts);
                }
                self.state = State::Refreshing { commit_ts, waiting };
                Vec::new()
            }
            (State::Preparing { .. } | State::Refreshing { .. }, Event::Refused(_, refusal)) => {
                self.abort(Verdict::Refused(refusal))
            }
            (State::Preparing { .. } | State::TakingTimestamp | State::Refreshing { .. }, Event::Unreachable(what)) => {
                self.abort(Verdict::Unreachable(what))
            }
            (State::Committing, Event::Failed(verdict)) => {
                let mut actions = vec![Action::Answer(verdict)];
                actions.extend(self.resolve(None));
                actions
            }
            (State::Deciding { .. } | State::Committing, Event::Decided(TxnStatus::Committed { commit_ts })) => {
                let mut actions = vec![Action::Answer(Verdict::Committed(commit_ts))];
                actions.extend(self.resolve(Some(commit_ts)));
                actions
            }
            // A reader has pushed the record. A later timestamp is needed, and another refresh with it.
            (State::Deciding { commit_ts }, Event::Decided(TxnStatus::Pending { min_commit_ts, .. })) => {
                debug_assert!(commit_ts < min_commit_ts, "only a push keeps a pending record from committing");
                self.state = State::TakingTimestamp;
                vec![Action::TakeTimestamp]
            }
            (State::Deciding { .. }, Event::Decided(TxnStatus::Aborted | TxnStatus::Absent)) => {
                let mut actions = vec![Action::Answer(Verdict::Expired)];
                actions.extend(self.resolve(None));
                actions
            }
            // Recovery resolves the locks. It finds the decision in the record.
            (State::Deciding { .. } | State::Committing, Event::DecisionLost) => vec![Action::Answer(Verdict::Unknown)],
            (State::Resolving { commit_ts, mut waiting }, Event::Resolved(shard)) => {
                waiting.remove(&shard);
                let others = waiting.iter().any(|shard| *shard != self.txn.anchor);
                let is_anchor_next = !others && shard != self.txn.anchor && !waiting.is_empty();
                if waiting.is_empty() {
                    return Vec::new();
                }
                self.state = State::Resolving { commit_ts, waiting };
                // The anchor comes last: until then, its record tells everybody how to resolve the other shards.
                if is_anchor_next { vec![Action::Resolve(self.txn.anchor, commit_ts)] } else { Vec::new() }
            }
            (
                state,
                Event::Begin
                | Event::Prepared(_)
                | Event::Refused(..)
                | Event::Unreachable(_)
                | Event::Timestamp(_)
                | Event::Refreshed(_)
                | Event::Decided(_)
                | Event::Failed(_)
                | Event::DecisionLost
                | Event::Resolved(_),
            ) => {
                self.state = state;
                Vec::new()
            }
        }
    }

    fn decide(&mut self, commit_ts: Timestamp) -> Vec<Action> {
        self.state = State::Deciding { commit_ts };
        vec![Action::Decide(commit_ts)]
    }

    fn abort(&mut self, verdict: Verdict) -> Vec<Action> {
        let mut actions = vec![Action::Answer(verdict), Action::Abort];
        actions.extend(self.resolve(None));
        actions
    }

    fn resolve(&mut self, commit_ts: Option<Timestamp>) -> Vec<Action> {
        self.state = State::Resolving { commit_ts, waiting: self.writers.clone() };
        let others: Vec<Action> = self
            .writers
            .iter()
            .filter(|shard| **shard != self.txn.anchor)
            .map(|shard| Action::Resolve(*shard, commit_ts))
            .collect();
        if others.is_empty() { vec![Action::Resolve(self.txn.anchor, commit_ts)] } else { others }
    }
}
