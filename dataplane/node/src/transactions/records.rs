//! Reads what the shards led here know of transactions.

use crate::error::failed;
use crate::limits::UNFINISHED_SHOWN_MAX;
use crate::replicas::{Replicas, serving};
use phoenixmldb_protocol::transport::{TransportError, Unfinished};
use phoenixmldb_shard::txn::record;
use phoenixmldb_shard::txn::unfinished::{self, UnfinishedTxn};
use phoenixmldb_shard::txn::{TxnStatus, lock};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp, TxnId};
use std::collections::BTreeMap;

impl Replicas {
    /// Lists the locks and open records that transactions have on the shards led here.
    pub fn unfinished(&self) -> Result<Vec<Unfinished>, TransportError> {
        let view = self.kv().snapshot();
        let mut found: BTreeMap<(TxnId, ShardId), Unfinished> = BTreeMap::new();
        for shard in self.led() {
            let locks = lock::of_shard(&*view, shard, UNFINISHED_SHOWN_MAX).map_err(|error| failed(&error))?;
            for (_, _, lock) in locks {
                let new = Unfinished { txn: lock.txn, shard, status: None, locks: 0, deadline: Some(lock.deadline) };
                found.entry((lock.txn, shard)).or_insert(new).locks += 1;
            }
            let open = unfinished::list(&*view, shard, UNFINISHED_SHOWN_MAX).map_err(|error| failed(&error))?;
            for UnfinishedTxn { txn, status, .. } in open {
                if self.maintenance().is_finished(shard, txn.start_ts) {
                    continue;
                }
                let deadline = match status {
                    TxnStatus::Pending { deadline, .. } => Some(deadline),
                    TxnStatus::Committed { .. } | TxnStatus::Aborted | TxnStatus::Absent => None,
                };
                let new = Unfinished { txn, shard, status: None, locks: 0, deadline };
                found.entry((txn, shard)).or_insert(new).status = (txn.anchor == shard).then_some(status);
            }
        }
        Ok(found.into_values().collect())
    }

    /// Notes that all other participants of a transaction have resolved, if the anchor itself has nothing left to resolve.
    /// One entry then finishes all such transactions of a second. If it is lost, recovery repeats their last steps.
    pub(super) fn finish_later(
        &self,
        shard: ShardId,
        txn: TxnId,
        commit_ts: Timestamp,
    ) -> Result<Option<TxnStatus>, TransportError> {
        if txn.anchor != shard {
            return Ok(None);
        }
        let committed =
            record::awaits_only_others(&*self.kv().snapshot(), shard, txn).map_err(|error| failed(&error))?;
        let is_noted = committed == Some(commit_ts) && self.maintenance().note_finished(shard, txn.start_ts);
        Ok(is_noted.then_some(TxnStatus::Committed { commit_ts }))
    }

    /// Reads the newest status of a transaction on a shard, and the shards that take part in it.
    pub async fn transaction(&self, shard: ShardId, txn: TxnId) -> Result<(TxnStatus, Vec<ShardId>), TransportError> {
        let group = self.group(shard)?;
        // An anchor that commits last has no record while its entry is in flight, although it already has its timestamp.
        if !planted::on(Bug::StatusPastWrites) {
            let in_flight = self.in_flight(shard);
            self.while_committing(shard, &group, in_flight.wait_commit_decided(txn.start_ts)).await?;
        }
        // Without the barrier a deposed leader could answer "absent" for a transaction that has committed. The guard
        // covers a leader that is deposed after the barrier, while a snapshot replaces its state.
        group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        serving::check(&*view, shard)?;
        record::status(&*view, shard, txn).map_err(|error| failed(&error))
    }
}
