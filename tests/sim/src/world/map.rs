//! The cluster map: how it changes, and how nodes learn of it.

use super::config::container;
use super::index_builds::complete_indexes;
use super::{MAP_DELAY_MS_MAX, Node, World};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_state::{CompleteIndexes, change_container};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{
    ClusterMap, ContainerChange, ContainerName, ControlRequest, GroupId, IndexChange, MapNode, RetentionChange, ShardId,
};
use std::sync::Arc;
use std::sync::atomic::Ordering;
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
    /// The newest map. Nodes learn of it later.
    #[must_use]
    pub fn map(&self) -> Arc<ClusterMap> {
        for controller in (0..self.nodes.len()).filter_map(|at| self.running(at)?.controller()) {
            let state = controller.state().borrow().clone();
            if self.agreed.lock().as_ref().is_none_or(|agreed| agreed.version < state.version)
                && let Some(map) = state.map()
            {
                self.adopt_map(map);
            }
        }
        self.agreed.lock().clone().expect("the cluster is formed before anybody asks")
    }

    /// Makes this the newest map, if it is newer.
    pub(super) fn adopt_map(&self, map: ClusterMap) {
        let mut agreed = self.agreed.lock();
        if !map.is_newer_than(agreed.as_deref()) {
            return;
        }
        if let Some(before) = &*agreed {
            let has_left = |group: GroupId, replica: &Replica| {
                let kept = map.shards.replicas_of(group);
                !kept.is_empty() && kept.iter().all(|kept| kept.raft_id != replica.raft_id)
            };
            let left =
                before.shards.groups().flat_map(|(group, all)| all.iter().filter(move |one| has_left(group, one)));
            self.moved_replicas.fetch_add(left.count() as u64, Ordering::Relaxed);
            let votes = |node: &MapNode| map.nodes.iter().any(|now| now.raft_id == node.raft_id && now.controller);
            let left = before.nodes.iter().filter(|node| node.controller && !votes(node));
            self.moved_votes.fetch_add(left.count() as u64, Ordering::Relaxed);
        }
        *agreed = Some(Arc::new(map));
    }

    /// Without a control plane: moves the replicas of a group under a new epoch. Each node learns of it after its own
    /// delay.
    pub fn move_replicas(self: &Arc<Self>, group: GroupId, replicas: Vec<Replica>, delay_ms: &mut impl FnMut() -> u64) {
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        map.shards.place(group, replicas);
        self.spread_map(map, delay_ms);
    }

    /// Without a control plane: changes the map, and tells all nodes at once.
    pub fn edit_map(self: &Arc<Self>, edit: impl FnOnce(&mut ClusterMap)) {
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        edit(&mut map);
        self.adopt_map(map);
        self.nodes.iter().for_each(|node| node.offer_map(&self.map()));
    }

    /// Makes this the newest map, and tells each node after its own delay.
    pub(crate) fn spread_map(self: &Arc<Self>, map: ClusterMap, delay_ms: &mut impl FnMut() -> u64) {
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

    /// Asks for a change of the indexes of a container, which may be refused.
    pub(crate) async fn change_indexes(self: &Arc<Self>, name: &ContainerName, change: &IndexChange) {
        if self.config.controllers {
            let request = ControlRequest::container(name, ContainerChange::Indexes(change.clone()), None);
            return drop(self.operator.call(request).await);
        }
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        for container in map.containers.iter_mut().filter(|container| container.name == *name) {
            // A refusal changes nothing.
            drop(change_container(container, change, map.generation, 0));
        }
        self.spread_at_random(map);
    }

    /// Without a control plane: notes indexes in the map that all shards have completed.
    pub(crate) fn note_complete_indexes(self: &Arc<Self>) {
        if self.config.controllers {
            return;
        }
        let mut map = ClusterMap::clone(&self.map());
        let shards: Vec<ShardId> = map.shards.shards.iter().map(|shard| shard.id).collect();
        let all = complete_indexes(self, &map.containers, &shards);
        if all.is_empty() {
            return;
        }
        map.version += 1;
        for CompleteIndexes { container: id, version } in all {
            let known = map.containers.iter_mut().filter(|container| container.id == id);
            known.for_each(|container| container.index_changes.built = version);
        }
        self.spread_at_random(map);
    }

    /// Without a control plane: changes the history or expiry of a container.
    pub(super) fn change_retention(self: &Arc<Self>, name: &ContainerName, change: RetentionChange) {
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        for container in map.containers.iter_mut().filter(|container| container.name == *name) {
            container.retention = container.retention.changed(change);
        }
        self.spread_at_random(map);
    }

    pub(super) fn add_labels(self: &Arc<Self>, name: &ContainerName, labels: &[phoenixmldb_types::Label]) {
        let mut map = ClusterMap::clone(&self.map());
        map.version += 1;
        for container in map.containers.iter_mut().filter(|container| container.name == *name) {
            Arc::make_mut(&mut container.labels).extend(labels.iter().cloned());
        }
        self.spread_at_random(map);
    }

    /// Without a control plane: creates or deletes a container, unless that has been done already.
    pub(super) fn change_container(self: &Arc<Self>, name: &ContainerName, there: bool) {
        if self.map().container(name).is_some() == there {
            return;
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
    }
}
