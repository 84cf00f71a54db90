//! Replaces a replica of a running node from the staged backup, under the rules by which a damaged one is replaced.

use super::comparison::{Comparer, Urgency};
use super::verdict::{check_size, sources};
use crate::replicas::Replicas;
use phoenixmldb_raft::Fatal;
use phoenixmldb_types::{ClusterMap, GroupId, ShardId};
use std::sync::Arc;
use tokio::sync::Mutex;

pub(crate) struct ReplicaRestorer {
    replicas: Arc<Replicas>,
    comparer: Comparer,
    on_fatal: Arc<dyn Fn(Fatal) + Send + Sync>,
    /// One step at a time, so that a repeated request does not discard a replica twice.
    turn: Mutex<()>,
}

impl ReplicaRestorer {
    pub(crate) fn new(replicas: Arc<Replicas>, comparer: Comparer, on_fatal: Arc<dyn Fn(Fatal) + Send + Sync>) -> Self {
        Self { replicas, comparer, on_fatal, turn: Mutex::default() }
    }

    /// Discards the replica unless that has happened since the backup was staged. Returns whether it is complete again.
    /// The future must not be dropped early. The error says why the replica is left as it is.
    pub(crate) async fn step(&self, shard: ShardId) -> Result<bool, String> {
        let _turn = self.turn.lock().await;
        let group = GroupId::shard(shard);
        let map = self.replicas.map().ok_or("the node has no cluster map yet")?;
        if !self.replicas.placed_groups(&map).contains(&group) {
            // It has moved away.
            return Ok(true);
        }
        if self.replicas.seeds().has_begun(shard) {
            let is_voting = self.replicas.is_voting(group);
            if !is_voting && !self.replicas.seeds().is_transferring() {
                // The leader of an idle shard notices the new state only with another entry.
                drop(self.comparer.mark(&map, group).await);
            }
            return Ok(is_voting);
        }
        if !self.replicas.seeds().is_staged() {
            return Err("no backup is staged on the node".to_owned());
        }
        *self.replicas.scrub().restoring.lock() = Some(group);
        let discarded = self.discard(&map, group).await;
        *self.replicas.scrub().restoring.lock() = None;
        discarded?;
        if !self.replicas.seeds().has_begun(shard) {
            self.replicas.seeds().record(shard, Err("the staged backup had expired".to_owned()));
        }
        Ok(false)
    }

    async fn discard(&self, map: &ClusterMap, group: GroupId) -> Result<(), String> {
        check_size(map.shards.replicas_of(group).len())?;
        let answers = self.comparer.digests(map, group, Urgency::Urgent).await?;
        let sources = sources(self.replicas.own(), &answers)?;
        let index = self.replicas.settled_commit_index(map, group)?;
        self.comparer.check_vouched(map, group, &sources, index).await?;
        match self.replicas.discard(map, &[group], None).await {
            Ok(true) => Ok(()),
            Ok(false) => Err("replicas are being moved".to_owned()),
            Err(fault) => {
                (self.on_fatal)(fault.clone().into());
                Err(fault.to_string())
            }
        }
    }
}
