//! What the replicas on this node prove to have happened, for a control group that has lost its quorum.

use super::Replicas;
use crate::error::failed;
use crate::limits::INVENTORY_QUORUM_MS_MAX;
use crate::machine::oracle_state;
use phoenixmldb_proto::internal::InventoryResponse;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::blocking;
use phoenixmldb_shard::meta;
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_store::{Cf, KvError, mvcc};
use phoenixmldb_types::{GroupId, ShardId};
use std::collections::BTreeSet;
use std::time::Duration;

impl Replicas {
    pub(crate) async fn inventory(&self) -> Result<InventoryResponse, TransportError> {
        let limit = Duration::from_millis(INVENTORY_QUORUM_MS_MAX);
        let leads_oracle = match self.groups.get(GroupId::ORACLE) {
            Some(oracle) => matches!(tokio::time::timeout(limit, oracle.quorum_barrier()).await, Ok(Ok(_))),
            None => false,
        };
        let stored = blocking(|| self.read_inventory()).map_err(|error| failed(&error))?;
        let own = self.groups.config().own.raft_id;
        let oracle = self.groups.get(GroupId::ORACLE);
        let votes_in_oracle =
            oracle.is_some_and(|oracle| oracle.status().voters.contains_key(&own) && !oracle.is_abstaining());
        Ok(InventoryResponse { leads_oracle, votes_in_oracle, ..stored })
    }

    fn read_inventory(&self) -> Result<InventoryResponse, KvError> {
        // Not only the open groups, because the node may have just started.
        let shard_count = self.map().map_or(0, |map| map.shards.numbers_used());
        let view = self.kv.snapshot();
        let mut newest = oracle_state(&*self.kv)?.bound;
        let mut containers = BTreeSet::new();
        for shard in (0..shard_count).map(ShardId) {
            newest = newest.max(meta::timestamp(&*view, shard, MetaTag::LastCommit)?).max(self.newest_resolved(shard)?);
            for family in [Cf::Write, Cf::Lock] {
                containers.extend(mvcc::containers(&*view, shard, family)?.into_iter().map(|id| id.base().0));
            }
        }
        let containers = containers.into_iter().collect();
        Ok(InventoryResponse { newest_timestamp: newest.0, containers, ..InventoryResponse::default() })
    }
}
