//! Takes the steps of a transaction through the log of a shard that is led here.
//!
//! | step | latches its documents | registers in flight | why |
//! |---|---|---|---|
//! | prepare | yes | no | the commit timestamp is taken after the step is applied, above all readers that came before |
//! | commit on this shard alone | yes | yes | as for a single write; Serializable also waits for smaller timestamps |
//! | commit last, on the anchor | yes | yes | as for a single write; lookups of the record wait for it |
//! | chained commit | with other such commits | yes | `chain.rs` |
//! | decide, abort, push, resolve | no | no | each is a compare-and-set, evaluated when it is applied |

use super::contention::{is_new, reserved_by};
use crate::error::failed;
use crate::replicas::serving::served_outcome;
use crate::replicas::write_queue::Guards;
use crate::replicas::{Leading, Replicas};
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_coordinator::crash_point::reach;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{GroupError, LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_shard::txn::{Intent, TxnCommand, participant, proposal};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};

/// The documents of a step, in the order in which they are latched.
pub(super) fn documents(intents: &[Intent]) -> Vec<(ContainerId, DocumentName)> {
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
        if step.is_chained() {
            return Box::pin(self.commit_chained(leading, step, claim)).await;
        }
        let Leading { shard, group, timestamps, .. } = leading;
        let in_flight = self.in_flight(shard);
        let mut guards = match self.admit_step(leading, &step, claim).await? {
            Ok(guards) => guards,
            Err(refusal) => return Ok(Outcome::Refused(refusal)),
        };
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
        let (verb, resolves) = (step.verb(), matches!(step, TxnCommand::Resolve { .. }));
        let start_ts = step.txn().map(|txn| txn.start_ts);
        let command = ShardCommand::Transaction(step);
        let entry = if guards.ticket.is_some() { Entry::new(&command) } else { Entry::without_timestamp(&command) };
        drop(command);
        reach("proposing", verb).await;
        let submitted = self.submit(leading, entry, start_ts, guards).await;
        if resolves {
            in_flight.resolved.notify_waiters();
        }
        reach("applied", verb).await;
        Ok(submitted?.0)
    }

    /// Latches the documents that a step changes, and turns it away if it cannot succeed.
    pub(super) async fn admit_step(
        &self,
        leading: Leading<'_>,
        step: &TxnCommand,
        claim: Option<Claim>,
    ) -> Result<Result<Guards, Refusal>, TransportError> {
        let Leading { shard, group, timestamps, .. } = leading;
        let (TxnCommand::Prepare { txn, intents, .. }
        | TxnCommand::CommitOnePhase { txn, intents, .. }
        | TxnCommand::CommitLast { txn, intents, .. }) = step
        else {
            return Ok(Ok(Guards::default()));
        };
        let in_flight = self.in_flight(shard);
        let documents = documents(intents);
        let has_other_writers = matches!(
            step,
            TxnCommand::Prepare { participants, .. } | TxnCommand::CommitLast { participants, .. } if participants.len() > 1
        );
        // With locks on other shards, it could keep the holder of the container from finishing.
        let admitted =
            if has_other_writers { None } else { in_flight.reservations.wait_for_container(&documents, claim).await };
        if has_other_writers || matches!(step, TxnCommand::Prepare { .. }) {
            in_flight.admit_transaction().await;
        }
        let latches = in_flight.latch_all(&documents).await;
        drop(admitted);
        // A single write may have the answer of an earlier attempt instead.
        let has_stamp = matches!(
            step,
            TxnCommand::Prepare { stamp: Some(_), .. } | TxnCommand::CommitOnePhase { stamp: Some(_), .. }
        );
        if !has_stamp && let Some(conflict) = self.certain_conflict(shard, *txn, &documents)? {
            return Ok(Err(conflict));
        }
        if let Some((document, rival)) = in_flight.reservations.rival(&documents, claim)
            && is_new(&*self.kv().snapshot(), shard, *txn)?
        {
            return Ok(Err(reserved_by(shard, document, rival)));
        }
        // The transaction's own locks are no conflict: the step is a repetition and gets its first answer again.
        let refusal = self.resolve_locks_for_writer(shard, group, &documents, Some(*txn), timestamps).await?;
        Ok(refusal.map_or(Ok(Guards { latches, ..Guards::default() }), Err))
    }

    /// Gets a timestamp for a write.
    pub(crate) async fn commit_ts(
        &self,
        group: &RaftGroup,
        timestamps: &Timestamps,
    ) -> Result<Timestamp, TransportError> {
        timestamps.next().await.map_err(|reason| self.oracle_error(group, reason))
    }

    pub(crate) fn oracle_error(&self, group: &RaftGroup, reason: String) -> TransportError {
        // The shard and the oracle may have lost the same nodes. A writer has to know that the shard has no quorum.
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
}
