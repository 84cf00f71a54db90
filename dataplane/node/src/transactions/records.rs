//! Reads what the shards led here know of transactions.

use crate::error::failed;
use crate::limits::UNFINISHED_SHOWN_MAX;
use crate::replicas::Replicas;
use phoenixmldb_coordinator::transport::{TransportError, Unfinished};
use phoenixmldb_shard::txn::record;
use phoenixmldb_shard::txn::unfinished::{self, UnfinishedTxn};
use phoenixmldb_shard::txn::{TxnStatus, lock};
use phoenixmldb_types::{ShardId, TxnId};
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

    /// Reads the newest status of a transaction on a shard, and the shards that take part in it.
    pub async fn transaction(&self, shard: ShardId, txn: TxnId) -> Result<(TxnStatus, Vec<ShardId>), TransportError> {
        let group = self.group(shard)?;
        // Without the barrier a deposed leader could answer "absent" for a transaction that has committed. The guard
        // covers a leader that is deposed after the barrier, while a snapshot replaces its state.
        group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        record::status(&*view, shard, txn).map_err(|error| failed(&error))
    }
}
