//! The cluster map: how it changes, and how nodes learn of it.

use super::config::container;
use super::index_builds::complete_indexes;
use super::{MAP_DELAY_MS_MAX, Node, World, controllers};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_state::{Command, CompleteIndexes, change_container};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{CallId, ClusterMap, ContainerName, GroupId, IndexChange, NodeName, ShardId};
use std::sync::Arc;
use std::time::Duration;

impl Node {
    /// Gives a map to the node, which takes it if it is newer than its own. The rule is that of production.
    pub fn offer_map(&self, map: &Arc<ClusterMap>) {
        self.map.send_if_modified(|known| {
            let newer = map.is_newer_than(known.as_deref());
            if newer {
                *known = Some(map.clone());
            }
            newer
        });
    }
}

impl World {
    /// The newest map that a node knows.
    #[must_use]
    pub fn known_map(&self, name: &NodeName) -> Option<Arc<ClusterMap>> {
        self.named(name)?.map.borrow().clone()
    }

    /// The newest map. Nodes learn of it later.
    #[must_use]
    pub fn map(&self) -> Arc<ClusterMap> {
        self.agreed.lock().clone().expect("the cluster is formed before anybody asks")
    }

    /// Makes this the newest map, if it is newer.
    pub fn adopt_map(&self, map: ClusterMap) {
        let mut agreed = self.agreed.lock();
        if map.is_newer_than(agreed.as_deref()) {
            *agreed = Some(Arc::new(map));
        }
    }

    /// Without a control plane: moves the copies of a group under a new epoch. Each node learns of it after its own
    /// delay.
    pub fn move_copies(self: &Arc<Self>, group: GroupId, replicas: Vec<Replica>, delay_ms: &mut impl FnMut() -> u64) {
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        map.shards.place(group, replicas);
        self.spread_map(map, delay_ms);
    }

    /// Makes this the newest map, and tells each node after its own delay.
    fn spread_map(self: &Arc<Self>, map: ClusterMap, delay_ms: &mut impl FnMut() -> u64) {
        self.adopt_map(map);
        for at in 0..self.nodes.len() {
            let (world, map, delay) = (self.clone(), self.map(), Duration::from_millis(delay_ms()));
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                world.nodes[at].offer_map(&map);
            });
        }
    }

    /// Makes this the newest map, and tells each node after a random delay.
    fn spread_at_random(self: &Arc<Self>, map: ClusterMap) {
        let mut dice = Dice::new(self.seed ^ map.version);
        self.spread_map(map, &mut || dice.between(0, MAP_DELAY_MS_MAX));
    }

    /// Changes the indexes of a container. Returns the newest map.
    pub(crate) async fn change_indexes(
        self: &Arc<Self>,
        name: &ContainerName,
        change: &IndexChange,
    ) -> Arc<ClusterMap> {
        if self.config.controllers {
            let (container, change) = (name.clone(), change.clone());
            let command = Command::ChangeIndexes { container, change, call_id: None, now_ms: 0 };
            controllers::propose_until(self, &command, |_| true).await;
            return self.map();
        }
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        for container in map.containers.iter_mut().filter(|container| container.name == *name) {
            // A refusal changes nothing.
            drop(change_container(container, change, 0));
        }
        self.spread_at_random(map);
        self.map()
    }

    /// Without a control plane: notes indexes in the map that all shards have completed.
    pub(crate) fn note_complete_indexes(self: &Arc<Self>) {
        let mut map = ClusterMap::clone(&self.map());
        let shards: Vec<ShardId> = map.shards.shards.iter().map(|shard| shard.id).collect();
        let all = complete_indexes(self, &map.containers, &shards);
        if self.config.controllers || all.is_empty() {
            return;
        }
        map.version += 1;
        for CompleteIndexes { container: id, version } in all {
            let known = map.containers.iter_mut().filter(|container| container.id == id);
            known.for_each(|container| container.index_changes.built = version);
        }
        self.spread_at_random(map);
    }

    /// Creates or deletes a container, unless that has been done already. Returns the newest map.
    pub(crate) async fn change_container(
        self: &Arc<Self>,
        name: &ContainerName,
        there: bool,
        call_id: Option<CallId>,
    ) -> Arc<ClusterMap> {
        if self.map().container(name).is_some() == there {
            return self.map();
        }
        if self.config.controllers {
            controllers::change_container(self, name, there, call_id).await;
            return self.map();
        }
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        if there {
            map.containers.push(container(map.next_container, name.clone(), None));
            map.next_container += 1;
        } else {
            map.containers.retain(|known| known.name != *name);
        }
        self.spread_at_random(map);
        self.map()
    }
}
