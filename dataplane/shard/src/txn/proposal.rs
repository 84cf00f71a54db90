//! What a shard's leader refuses before it proposes a step of a transaction.
//!
//! The timestamps of a step come from other nodes. A step with a wrong timestamp would stay in the log for ever, and
//! every replica would apply it if that is possible at all. So the leader also refuses steps that could be applied, but
//! that no healthy node sends.

use crate::limits::LARGE_STEP_DOCUMENTS_MIN;
use crate::outcome::Refusal;
use crate::txn::basis::Basis;
use crate::txn::command::{Intent, TxnCommand};
use crate::txn::record::ParticipantState;
use crate::txn::validation::{check_resolve, has_duplicates};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::mvcc;
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::{ShardId, Timestamp, TxnId};

/// Why a step must not get into the log, in words. `None` when it may.
pub fn objection(snapshot: &dyn Snapshot, shard: ShardId, step: &TxnCommand) -> Result<Option<String>, KvError> {
    match step {
        TxnCommand::Prepare { txn, deadline, intents, .. } => {
            if *deadline <= txn.start_ts || *deadline == Timestamp::MAX {
                return Ok(Some(format!(
                    "the deadline {deadline} is invalid for a transaction that began at {}",
                    txn.start_ts
                )));
            }
            check_intents(snapshot, shard, *txn, intents)
        }
        TxnCommand::CommitOnePhase { txn, commit_ts, intents, .. }
        | TxnCommand::CommitLast { txn, commit_ts, intents, .. } => {
            if *commit_ts <= txn.start_ts {
                return Ok(Some(format!("it began at {}, which is not before {commit_ts}", txn.start_ts)));
            }
            match step {
                TxnCommand::CommitLast { bases, .. } if !bases.is_empty() => Ok(check_chained(intents, bases)),
                _ => check_intents(snapshot, shard, *txn, intents),
            }
        }
        TxnCommand::Resolve { txn, commit_ts, .. } => {
            let Some(ParticipantState::Prepared { deadline, documents, .. }) =
                ParticipantState::load(snapshot, shard, *txn)?
            else {
                return Ok(None);
            };
            if let Some(commit_ts) = commit_ts.filter(|at| *at <= txn.start_ts || *at >= deadline) {
                let start_ts = txn.start_ts;
                return Ok(Some(format!(
                    "the commit timestamp {commit_ts} must be after {start_ts} and before {deadline}"
                )));
            }
            let refusal = check_resolve(snapshot, shard, *txn, &documents, *commit_ts)?;
            // A rollback can race with the change of anchor that follows a split. Applying it is refused then.
            let is_race = |refusal: &Refusal| {
                commit_ts.is_none()
                    && matches!(refusal, Refusal::Locked { holder, .. } if holder.start_ts == txn.start_ts)
            };
            Ok(refusal
                .filter(|refusal| !is_race(refusal))
                .map(|refusal| format!("its locks have changed: {refusal:?}")))
        }
        // These steps are checked against the record while they are applied.
        TxnCommand::Decide { .. }
        | TxnCommand::DecideOnce { .. }
        | TxnCommand::Abort { .. }
        | TxnCommand::Push { .. }
        | TxnCommand::Finish { .. }
        | TxnCommand::Forget { .. } => Ok(None),
    }
}

fn check_chained(intents: &[Intent], bases: &[Basis]) -> Option<String> {
    let has_basis = |it: &Intent| bases.iter().any(|basis| basis.container == it.container && basis.name == it.name);
    let is_valid = bases.len() < LARGE_STEP_DOCUMENTS_MIN && !has_duplicates(intents) && intents.iter().all(has_basis);
    (!is_valid).then(|| "its changes do not match its bases".to_owned())
}

fn check_intents(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    txn: TxnId,
    intents: &[Intent],
) -> Result<Option<String>, KvError> {
    if has_duplicates(intents) {
        return Ok(Some("it modifies a document twice".to_owned()));
    }
    for Intent { container, name, .. } in intents {
        // The transaction stores its blocks under its start timestamp, and would overwrite those of this version.
        let version = mvcc::record_at(snapshot, &keyspace::document(shard, *container, name), txn.start_ts)?;
        if version.is_some_and(|version| version.commit_ts() == txn.start_ts) {
            return Ok(Some(format!(
                "a document has a version at {}, which is also the transaction's start timestamp",
                txn.start_ts
            )));
        }
    }
    Ok(None)
}
