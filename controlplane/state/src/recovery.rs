//! The state from which one controller continues when the majority of the control group is lost for good.
//!
//! ```text
//!  the controller's state ─► catch up with the newest surviving map ─► skip numbers ─► give up the lost disks
//! ```
//!
//! The controller may have lagged, and nodes delete the replicas and containers that their map lacks. So everything that a
//! map contains is taken from the newest one. The lost controllers may have gone further still, so no number that they could
//! have assigned is used again.

use crate::cluster::{ClusterState, NodeRecord};
use crate::limits::{RECOVERY_LEAP_MIN, RECOVERY_TIMESTAMP_MARGIN_MS};
use crate::lost_disks::restart_oracle;
use crate::migrations::Rules;
use crate::node_state::{Level, NodeState};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{
    ClusterMap, ContainerId, ContainerName, Epoch, GroupId, MapContainer, MapNode, NodeName, RaftId, ShardId, ShardMap,
    Timestamp,
};
use std::collections::BTreeSet;

/// What the surviving nodes know, and who continues.
pub struct Recovery<'a> {
    /// The newest map of any surviving node or controller.
    pub map: &'a ClusterMap,
    pub lost: BTreeSet<RaftId>,
    pub controller: RaftId,
    /// The replica from which the timestamp oracle restarts. `None`: it still has a quorum.
    pub oracle: Option<Replica>,
    pub newest_timestamp: Timestamp,
    /// The containers of which surviving replicas have documents.
    pub stored_containers: BTreeSet<ContainerId>,
    pub now_ms: u64,
}

pub struct Recovered {
    pub state: ClusterState,
    /// The names given to containers that have documents, but that no surviving map lists.
    pub renamed_containers: Vec<ContainerName>,
}

impl Recovery<'_> {
    /// Builds on the state of the surviving controller. Error: the result would break a rule, in words.
    pub fn applied_to(&self, known: &ClusterState) -> Result<Recovered, String> {
        let mut state = known.clone();
        if self.map.version > state.version {
            catch_up(&mut state, self.map, self.now_ms);
        }
        // The numbers of a standby's containers are the primary's, which also has their definitions.
        let is_primary = state.site.standby.is_none();
        let renamed_containers = if is_primary { self.keep_unlisted_containers(&mut state)? } else { Vec::new() };
        state.shards.recovered_from = Some(state.version);
        state.version += RECOVERY_LEAP_MIN;
        if Rules::of(&state).retains_deletions() {
            // A shard may have heard of a deletion that no surviving map has.
            state.deleted.revision = state.version;
        }
        if is_primary {
            state.next_container += RECOVERY_LEAP_MIN;
        }
        state.splitting.request = None;
        renew_epochs(&mut state.shards);
        self.give_up_lost_disks(&mut state);
        if let Some(replica) = &self.oracle {
            restart_oracle(
                &mut state,
                replica,
                self.newest_timestamp.plus_ms(RECOVERY_TIMESTAMP_MARGIN_MS),
                self.now_ms,
            );
        }
        state.check()?;
        Ok(Recovered { state, renamed_containers })
    }

    /// Without an entry, such a container would count as deleted once its number is skipped.
    fn keep_unlisted_containers(&self, state: &mut ClusterState) -> Result<Vec<ContainerName>, String> {
        let mut names = Vec::new();
        for &id in self.stored_containers.range(ContainerId(state.next_container)..) {
            let mut text = format!("recovered-{}", id.0);
            while state.containers.keys().any(|name| name.as_str() == text) {
                text.push('x');
            }
            let name = ContainerName::parse(&text).map_err(|error| error.to_string())?;
            let container = MapContainer {
                name: name.clone(),
                id,
                created_ms: self.now_ms,
                strip_whitespace: false,
                shard_key_path: None,
                indexes: BTreeSet::new(),
                index_changes: Default::default(),
                placement: Default::default(),
                original_name: None,
                restored_at: None,
                name_vacated_at: None,
                name_held_during: None,
                has_scalar_keys: false,
                labels: Default::default(),
                retention: Default::default(),
                rules: Default::default(),
            };
            state.containers.insert(name.clone(), container);
            state.next_container = id.0 + 1;
            let text = format!("the documents of a container whose definition was lost are now in {name}");
            state.record(self.now_ms, Level::Warn, "control", &text, "operator");
            names.push(name);
        }
        Ok(names)
    }

    fn give_up_lost_disks(&self, state: &mut ClusterState) {
        let mut names = Vec::new();
        for record in state.nodes.values_mut() {
            record.node.controller = record.node.raft_id == self.controller;
            // The last controller cannot be removed.
            record.draining &= !record.node.controller;
            if self.lost.contains(&record.node.raft_id) {
                record.maintenance_since_ms = None;
                names.push(record.node.name.to_string());
            }
        }
        state.shards.abandoned.extend(&self.lost);
        let controller = state.by_raft_id(self.controller).map(|node| node.name.to_string()).unwrap_or_default();
        let text = format!("recovered from {controller} alone: changes known only to {} are lost", names.join(", "));
        state.record(self.now_ms, Level::Warn, "control", &text, "operator");
    }
}

/// Takes over a newer map, and drops whatever else contradicts it.
fn catch_up(state: &mut ClusterState, map: &ClusterMap, now_ms: u64) {
    let ClusterMap {
        cluster_id: _,
        incarnation: _,
        version,
        shards,
        nodes,
        containers,
        next_container,
        deleted,
        restores,
        removed,
        settings,
        security,
        access,
        site,
        generation,
    } = map.clone();
    // A map does not have the names of removed disks.
    let name_of = |disk: RaftId| state.by_raft_id(disk).map(|node| &node.name).or(state.removed.get(&disk)).cloned();
    let stranger = || NodeName::parse("unknown").ok();
    let removed = removed.into_iter().filter_map(|disk| Some((disk, name_of(disk).or_else(stranger)?))).collect();
    state.nodes = nodes.into_iter().map(|node| (node.name.clone(), record_of(state, node, now_ms))).collect();
    state.removed = removed;
    state.announced.retain(|name, _| !state.nodes.contains_key(name));
    state.awaited.retain(|name| state.announced.contains_key(name));
    // Without its move, a group with one replica too many shrinks like any other.
    state.moves.retain(|group, _| {
        state.shards.epoch_of(*group) == shards.epoch_of(*group)
            && state.shards.replicas_of(*group) == shards.replicas_of(*group)
    });
    state.pinned.retain(|shard, _| shards.shard(*shard).is_some());
    state.inconsistent.retain(|shard, _| shards.shard(*shard).is_some());
    state.shards = shards;
    state.containers = containers.into_iter().map(|container| (container.name.clone(), container)).collect();
    state.vacated_names.retain(|name, _| !state.containers.contains_key(name));
    state.next_container = state.next_container.max(next_container);
    state.restores = restores;
    state.deleted = deleted;
    state.settings = settings;
    state.security = security;
    state.access = access;
    state.site = std::sync::Arc::unwrap_or_clone(site);
    state.generation = state.generation.max(generation);
    state.index_generation = state.index_generation.max(generation);
    state.version = version;
}

fn record_of(state: &ClusterState, node: MapNode, now_ms: u64) -> NodeRecord {
    match state.nodes.values().find(|known| known.node.raft_id == node.raft_id) {
        // A disk gets another name only when it is given up.
        Some(known) => NodeRecord { draining: known.draining || known.node.name != node.name, node, ..known.clone() },
        None => NodeRecord {
            node,
            version: String::new(),
            since_ms: now_ms,
            state: NodeState::Joining,
            reason: String::new(),
            state_since_ms: now_ms,
            draining: false,
            removal: None,
            maintenance_since_ms: None,
        },
    }
}

/// A shard rejects requests from an epoch before the one that it was last configured with, which only lost nodes may know.
fn renew_epochs(shards: &mut ShardMap) {
    shards.epoch = Epoch(shards.epoch.0 + RECOVERY_LEAP_MIN);
    // A new epoch keeps the parent from being sealed, so the split has to know that it is canceled.
    let ids: Vec<ShardId> = shards.shards.iter().map(|shard| shard.id).collect();
    ids.iter().for_each(|id| shards.cancel_split(*id));
    for id in ids {
        let group = GroupId::shard(id);
        match shards.replicas_of(group).to_vec() {
            replicas if shards.alone_since(group).is_some() => {
                replicas.into_iter().for_each(|replica| shards.leave_alone(id, replica));
            }
            replicas => shards.place(group, replicas),
        }
    }
}
