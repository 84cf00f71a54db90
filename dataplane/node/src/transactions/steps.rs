//! Takes the steps of a transaction through the log of a shard that is led here.
//!
//! | step | latches its documents | registers in flight | why |
//! |---|---|---|---|
//! | prepare | yes | no | the commit timestamp is taken after the step is applied, above all readers that came before |
//! | commit on this shard alone | yes | yes | as for a single write; Serializable also waits for smaller timestamps |
//! | commit last, on the anchor | yes | yes | as for a single write; lookups of the record wait for it |
//! | decide, abort, push, resolve | no | no | each is a compare-and-set, evaluated when it is applied |

use super::contention::{is_new, reserved_by};
use super::locks::{LockScope, pause_after};
use crate::error::failed;
use crate::limits::DECISION_WAIT_MS_MAX;
use crate::replicas::serving::served_outcome;
use crate::replicas::write_queue::Guards;
use crate::replicas::{Leading, Replicas};
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_coordinator::crash_point::reach;
use phoenixmldb_executor::first_phantom;
use phoenixmldb_protocol::transport::RefreshRequest;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{GroupError, LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::txn::lock::Locked;
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, participant, proposal, validation};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The documents of a step, in the order in which they are latched.
fn documents(intents: &[Intent]) -> Vec<(ContainerId, DocumentName)> {
    let mut documents: Vec<_> = intents.iter().map(|intent| (intent.container, intent.name.clone())).collect();
    documents.sort();
    documents.dedup();
    documents
}

impl Replicas {
    /// Carries out a step. Cancel safe.
    pub(crate) async fn transaction_step(
        &self,
        leading: Leading<'_>,
        mut step: TxnCommand,
        claim: Option<Claim>,
    ) -> Result<Outcome, TransportError> {
        let Leading { shard, group, timestamps, .. } = leading;
        let in_flight = self.in_flight(shard);
        let mut guards = Guards::default();
        if matches!(step, TxnCommand::Prepare { .. })
            || matches!(&step, TxnCommand::CommitLast { participants, .. } if participants.len() > 1)
        {
            in_flight.admit_transaction().await;
        }
        if let TxnCommand::Prepare { txn, intents, .. }
        | TxnCommand::CommitOnePhase { txn, intents, .. }
        | TxnCommand::CommitLast { txn, intents, .. } = &step
        {
            let documents = documents(intents);
            guards.latches = in_flight.latch_all(&documents).await;
            // A single write may have the answer of an earlier attempt instead.
            let has_stamp = matches!(
                step,
                TxnCommand::Prepare { stamp: Some(_), .. } | TxnCommand::CommitOnePhase { stamp: Some(_), .. }
            );
            if !has_stamp && let Some(conflict) = self.certain_conflict(shard, *txn, &documents)? {
                return Ok(Outcome::Refused(conflict));
            }
            if let Some((document, rival)) = in_flight.reservations.rival(&documents, claim)
                && is_new(&*self.kv().snapshot(), shard, *txn)?
            {
                return Ok(Outcome::Refused(reserved_by(shard, document, rival)));
            }
            // The transaction's own locks are no conflict: the step is a repetition and gets its first answer again.
            if let Some(refusal) =
                self.resolve_locks_for_writer(shard, group, &documents, Some(*txn), timestamps).await?
            {
                return Ok(Outcome::Refused(refusal));
            }
        }
        match &mut step {
            TxnCommand::CommitOnePhase { txn, commit_ts, reads, .. } if !reads.is_empty() => {
                let ticket = in_flight.register(&guards.latches);
                *commit_ts = self.commit_ts(group, timestamps).await?;
                ticket.set_timestamp(*commit_ts);
                // Writes with smaller timestamps have to be in the log before the reads are checked.
                in_flight.wait_others_decided(&ticket, *commit_ts).await;
                if let Some(refusal) = self.resolve_locks_on_reads(shard, group, *txn, reads, timestamps).await? {
                    return Ok(Outcome::Refused(refusal));
                }
                guards.ticket = Some(ticket);
            }
            // The write queue fills in the timestamp, and checks it.
            TxnCommand::CommitOnePhase { commit_ts, .. } | TxnCommand::CommitLast { commit_ts, .. } => {
                *commit_ts = Timestamp::MAX;
            }
            TxnCommand::Resolve { txn, commit_ts: Some(commit_ts), last: true } => {
                if let Some(status) = self.finish_later(shard, *txn, *commit_ts)? {
                    return Ok(Outcome::Transaction(status));
                }
            }
            TxnCommand::Prepare { .. }
            | TxnCommand::Decide { .. }
            | TxnCommand::DecideOnce { .. }
            | TxnCommand::Abort { .. }
            | TxnCommand::Push { .. }
            | TxnCommand::Resolve { .. } => {}
            // The leader proposes these itself, in `maintenance/`.
            TxnCommand::Finish { .. } | TxnCommand::Forget { .. } => {
                return Err(failed(&"only the shard's leader may discard transaction records"));
            }
        }
        self.check_step(shard, &step)?;
        let is_final = matches!(step, TxnCommand::CommitOnePhase { .. } | TxnCommand::CommitLast { .. });
        guards.claim = claim.filter(|_| is_final);
        let verb = step.verb();
        let start_ts = step.txn().map(|txn| txn.start_ts);
        let command = ShardCommand::Transaction(step);
        let entry = if guards.ticket.is_some() { Entry::new(&command) } else { Entry::without_timestamp(&command) };
        drop(command);
        reach("proposing", verb).await;
        let submitted = self.submit(leading, entry, start_ts, guards).await;
        reach("applied", verb).await;
        Ok(submitted?.0)
    }

    /// Gets a timestamp for a write.
    pub(crate) async fn commit_ts(
        &self,
        group: &RaftGroup,
        timestamps: &Timestamps,
    ) -> Result<Timestamp, TransportError> {
        timestamps.next().await.map_err(|reason| self.clock_error(group, reason))
    }

    pub(crate) fn clock_error(&self, group: &RaftGroup, reason: String) -> TransportError {
        // The shard and the clock group may have lost the same nodes. A writer has to know that the shard has no quorum.
        if group.is_cut_off() { self.group_error(group, &GroupError::NoQuorum) } else { TransportError::Clock(reason) }
    }

    /// Proposes a command that needs no latch, and returns its outcome.
    pub(crate) async fn propose(
        &self,
        group: &RaftGroup,
        token: LeaderToken,
        command: &ShardCommand,
    ) -> Result<Outcome, TransportError> {
        let reply = group.propose_as(token, Bytes::from(command.to_bytes())).await;
        served_outcome(&reply.map_err(|error| self.group_error(group, &error))?)
    }

    /// Refuses a step that contradicts what is known of its transaction. In the log such a step could not be undone.
    pub(crate) fn check_step(&self, shard: ShardId, step: &TxnCommand) -> Result<(), TransportError> {
        let view = self.kv().snapshot();
        let check = || proposal::objection(&*view, shard, step);
        let is_large = participant::is_large(&*view, shard, step).map_err(|error| failed(&error))?;
        let objection = if is_large { blocking(check) } else { check() };
        let Some(objection) = objection.map_err(|error| failed(&error))? else { return Ok(()) };
        let txn = step.txn().map(|txn| txn.to_string()).unwrap_or_default();
        let reason = format!("shard {shard} cannot {} transaction {txn}: {objection}", step.verb());
        tracing::error!(%reason, "rejected an invalid transaction step");
        Err(failed(&reason))
    }

    /// Resolves the locks of decided and expired transactions on everything that was read. Returns the first lock that
    /// stays.
    async fn resolve_locks_on_reads(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        txn: TxnId,
        reads: &ReadSet,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let found = self.resolve_locks_for_writer(shard, group, &reads.documents, Some(txn), timestamps).await?;
        if found.is_some() {
            return Ok(found);
        }
        for range in reads.ranges() {
            let found = self.resolve_locks_in_range(shard, group, &range, txn, timestamps).await?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The first change, or lock of a live transaction, that may affect what a query has selected.
    async fn validate_selections(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        for container in BTreeSet::from_iter(request.selections.iter().map(|selection| selection.container)) {
            let replica = self.replica_at(shard, request.txn.start_ts, self.state_changes(shard).guard());
            let reader = self.executor().reader(replica, container);
            while let Some(refusal) = first_phantom(&reader, request)? {
                let Refusal::Locked { name, .. } = refusal else { return Ok(Some(refusal)) };
                let remaining = self
                    .resolve_locks_for_writer(shard, group, &[(container, name)], Some(request.txn), timestamps)
                    .await?;
                if remaining.is_some() {
                    return Ok(remaining);
                }
            }
        }
        Ok(None)
    }

    /// Checks that a transaction would read the same at `commit_ts` as it has read on this shard. Returns why not, or
    /// `None`.
    pub async fn refresh(
        &self,
        shard: ShardId,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let begun = Instant::now();
        let has_time = || begun.elapsed() < Duration::from_millis(DECISION_WAIT_MS_MAX);
        loop {
            match self.validate_reads(shard, request, timestamps).await? {
                // Two commits may each have locked what the other has read. The older one waits, so that only one fails.
                Some(Refusal::Locked { holder, container, name })
                    if holder.start_ts > request.txn.start_ts && has_time() =>
                {
                    pause_after(begun.elapsed()).await;
                    let is_held = |locks: Vec<Locked>| locks.iter().any(|(.., lock)| lock.txn == holder);
                    while has_time() && is_held(self.locks_in(shard, LockScope::Document(container, &name))?) {
                        pause_after(begun.elapsed()).await;
                    }
                }
                refusal => return Ok(refusal),
            }
        }
    }

    async fn validate_reads(
        &self,
        shard: ShardId,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let RefreshRequest { txn, reads, commit_ts, .. } = request;
        let group = self.group(shard)?;
        // Waits for writes that may commit below. A transaction that prepares later commits above. Leadership is
        // confirmed afterwards, as for any read.
        self.wait_decided(shard, &group, commit_ts).await?;
        group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
        if !planted::on(Bug::RefreshAfterSeal) {
            self.check_serving(shard)?;
        }
        if let Some(refusal) = self.resolve_locks_on_reads(shard, &group, txn, reads, timestamps).await? {
            return Ok(Some(refusal));
        }
        if let Some(refusal) = Box::pin(self.validate_selections(shard, &group, request, timestamps)).await? {
            return Ok(Some(refusal));
        }
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        let check = || validation::refresh(&*view, shard, txn, reads, commit_ts);
        // The check reads whole containers and folders.
        let refused = if reads.has_ranges() { blocking(check) } else { check() };
        refused.map_err(|error| failed(&error))
    }
}
