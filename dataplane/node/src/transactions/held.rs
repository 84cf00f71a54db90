//! Keeps a commit on one shard in memory while its coordinator validates what it has read on any shards.
//!
//! ```text
//!  hold ─► latches, registered in flight, timestamp ─► (the coordinator validates) ─► confirm ─► one log entry
//! ```
//!
//! The latches and the registration do the work of locks: writers of its documents, and readers at later timestamps, wait for the
//! decision. Nothing is replicated before the confirmation, so a commit that expires or loses its leader leaves no trace.

use crate::error::failed;
use crate::replicas::in_flight::{HeldCommit, HeldWrite};
use crate::replicas::write_queue::Guards;
use crate::replicas::{Leading, Replicas};
use phoenixmldb_coordinator::crash_point::reach;
use phoenixmldb_protocol::transport::TransportError;

use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_shard::txn::{TxnCommand, TxnStatus};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::{Timestamp, TxnId};

impl Replicas {
    /// Answers with the commit timestamp, as the status of a pending transaction. Cancel safe.
    pub(crate) async fn hold_commit(
        &self,
        leading: Leading<'_>,
        mut step: TxnCommand,
        claim: Option<Claim>,
    ) -> Result<Outcome, TransportError> {
        let Leading { shard, group, token, timestamps } = leading;
        let guards = match self.admit_step(leading, &step, claim).await? {
            Ok(guards) => guards,
            Err(refusal) => return Ok(Outcome::Refused(refusal)),
        };
        let (TxnCommand::CommitOnePhase { txn, commit_ts, deadline, intents, .. }
        | TxnCommand::CommitLast { txn, commit_ts, deadline, intents, .. }) = &mut step
        else {
            return Err(failed(&"only a step that commits in one entry can be held"));
        };
        let in_flight = self.in_flight(shard);
        let ticket = in_flight.register(&guards.latches);
        ticket.set_transaction(txn.start_ts);
        *commit_ts = self.commit_ts(group, timestamps).await?;
        let (commit_ts, deadline) = (*commit_ts, *deadline);
        ticket.hold(HeldWrite { start_ts: txn.start_ts, commit_ts, intents: intents.clone() });
        self.check_step(shard, &step)?;
        let (verb, entry) = (step.verb(), Entry::new(&ShardCommand::Transaction(step)));
        in_flight.keep_held(commit_ts, HeldCommit { token, verb, entry, latches: guards.latches, ticket, claim });
        Ok(Outcome::Transaction(TxnStatus::Pending { min_commit_ts: commit_ts, deadline }))
    }

    /// An absent status means that no copy of this request has committed the transaction, and that none can. Cancel safe.
    pub(crate) async fn confirm_commit(
        &self,
        leading: Leading<'_>,
        txn: TxnId,
        commit_ts: Timestamp,
    ) -> Result<Outcome, TransportError> {
        let held = self.in_flight(leading.shard).take_held(commit_ts).filter(|held| held.token == leading.token);
        let Some(HeldCommit { verb, entry, latches, ticket, claim, .. }) = held else {
            return Ok(match self.transaction(leading.shard, txn).await?.0 {
                status @ (TxnStatus::Committed { .. } | TxnStatus::Absent) => Outcome::Transaction(status),
                TxnStatus::Aborted | TxnStatus::Pending { .. } => Outcome::Refused(Refusal::Ended),
            });
        };
        let guards = Guards { link: None, latches, ticket: Some(ticket), claim };
        reach("proposing", verb).await;
        let submitted = self.submit(leading, entry, Some(txn.start_ts), guards).await;
        reach("applied", verb).await;
        Ok(submitted?.0)
    }
}
