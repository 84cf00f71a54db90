//! Has the shards check that what a serializable transaction has read is unchanged at its commit timestamp.
//!
//! Others must not read or overwrite its writes at a later timestamp meanwhile. In a two-phase commit, its locks see to that. If it
//! writes to one shard, the leader holds the commit in memory instead, so that it takes one log entry like any other.

use crate::crash_point::reach;
use crate::limits::HELD_BYTES_MAX;
use crate::shards::retry::RequestKind;
use crate::transactions::steps::unexpected_outcome;
use crate::transactions::two_phase::CommitDriver;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{RefreshRequest, Validation};
use phoenixmldb_shard::limits::{HOLD_MS_MAX, LARGE_STEP_DOCUMENTS_MIN};
use phoenixmldb_shard::txn::reservation::ReservationCommand;
use phoenixmldb_shard::txn::{ReadSet, TxnStatus};
use phoenixmldb_shard::{Change, Outcome, Refusal, ShardCommand};
use phoenixmldb_types::{Feature, ShardId, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Shards that are validated by one request, with what was read on each. The leader of the first one is asked.
type Group<'a> = Vec<(ShardId, &'a ReadSet)>;

impl CommitDriver {
    /// The first reason why the transaction cannot commit at this timestamp.
    pub(super) async fn validate(
        &self,
        commit_ts: Timestamp,
        is_held: bool,
    ) -> Result<Option<Refusal>, CoordinatorError> {
        let mut by_leader: BTreeMap<_, Group<'_>> = BTreeMap::new();
        for (&shard, reads) in &self.plan.reads {
            by_leader.entry(self.coordinator.router().leader(shard)).or_default().push((shard, reads));
        }
        let mut running = FuturesUnordered::new();
        for group in by_leader.into_values() {
            running.push(self.validate_group(group, commit_ts, is_held));
        }
        while let Some((group, answer)) = running.next().await {
            let passed = match answer? {
                Validation::Passed(passed) => passed,
                Validation::Refused(refusal) => return Ok(Some(refusal)),
            };
            for left in group.into_iter().skip(1).filter(|(shard, _)| !passed.contains(shard)) {
                running.push(self.validate_group(vec![left], commit_ts, is_held));
            }
        }
        *self.findings.validated_until.lock() = commit_ts;
        Ok(None)
    }

    async fn validate_group<'a>(
        &'a self,
        group: Group<'a>,
        commit_ts: Timestamp,
        is_held: bool,
    ) -> (Group<'a>, Result<Validation, CoordinatorError>) {
        let ((shard, reads), others) = (group[0], &group[1..]);
        let since = self.txn.start_ts.max(*self.findings.validated_until.lock());
        let selections = &self.footprint.reads.selections;
        let request = RefreshRequest { txn: self.txn, reads, selections, since, commit_ts, is_held };
        let transport = self.coordinator.transport();
        let asked = self.coordinator.ask_leader(shard, self.deadline, RequestKind::Read, |node, left| async move {
            transport.refresh(&node, shard, request, others, left).await
        });
        let answer = asked.await;
        (group, answer)
    }

    pub(super) fn may_hold(&self) -> bool {
        let bytes = self.plan.writes.values().map(|write| match &write.change {
            Change::Put(content) => content.encoded_bytes() + content.posting_bytes(),
            Change::Delete | Change::Expire => 0,
        });
        !self.plan.reads.is_empty()
            && self.plan.changes.keys().eq([&self.txn.anchor])
            && self.plan.writes.len() < LARGE_STEP_DOCUMENTS_MIN
            && bytes.sum::<usize>() <= HELD_BYTES_MAX
            && self.coordinator.require(Feature::HeldCommits).is_ok()
    }

    /// `None` if the hold was lost. The transaction has then not committed, and can still prepare.
    pub(super) async fn commit_held(&self) -> Option<Result<Timestamp, CoordinatorError>> {
        let (txn, shard) = (self.txn, self.txn.anchor);
        // Nothing can commit without the confirmation.
        let aborted = |error: CoordinatorError| match error {
            CoordinatorError::ShardSplit { .. } => error,
            _ => CoordinatorError::TransactionAborted { txn: txn.handle(), reason: error.to_string() },
        };
        let step = self.only_step(self.epoch(shard), ReadSet::default());
        let hold = ShardCommand::Reservation(ReservationCommand::Hold(self.claim, step));
        let commit_ts = match self.coordinator.send_as_read(shard, &hold, self.deadline).await {
            Ok(Outcome::Transaction(TxnStatus::Pending { min_commit_ts, .. })) => min_commit_ts,
            Ok(Outcome::Refused(refusal)) => return Some(Err(self.refusal_error(refusal))),
            Ok(outcome) => return Some(Err(unexpected_outcome(&outcome))),
            Err(error) => return Some(Err(aborted(error))),
        };
        let expiry = Instant::now() + Duration::from_millis(HOLD_MS_MAX);
        reach("before", "refresh").await;
        let failure = match self.validate(commit_ts, true).await {
            Ok(refusal) => refusal.map(|refusal| self.refusal_error(refusal)),
            Err(error) => Some(aborted(error)),
        };
        reach("after", "refresh").await;
        if let Some(failure) = failure {
            let cancel = ShardCommand::Reservation(ReservationCommand::Cancel(commit_ts));
            drop(self.coordinator.send_as_read(shard, &cancel, expiry).await);
            return Some(Err(failure));
        }
        let confirm = ShardCommand::Reservation(ReservationCommand::Confirm { txn, commit_ts });
        match self.coordinator.send_idempotent(shard, &confirm, self.deadline).await {
            Ok(Outcome::Transaction(TxnStatus::Absent) | Outcome::Refused(Refusal::Epoch(_))) => None,
            answer => Some(self.settle_only_step(answer).await),
        }
    }
}
