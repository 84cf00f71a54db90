//! Checks disks after a power cut, and replaces disks by older copies of themselves.
//!
//! ```text
//!  copy the disk ─► … ─► the other nodes have everything ─► power off, the copy replaces the disk ─► power on ─► catch up
//! ```
//!
//! A node with an older disk has forgotten votes and entries. That is harmless only if the other nodes have them, so
//! the simulation waits for that. `raft/tests/disk_rollback.rs` shows what happens otherwise.

use super::{Node, World};
use futures::future::join_all;
use phoenixmldb_controller::machine::ControlMachine;
use phoenixmldb_node::machine::ORACLE_PARTITION;
use phoenixmldb_raft::testing::{SimImage, Weather};
use phoenixmldb_raft::{GroupStatus, ReplicatedState, position_index};
use phoenixmldb_state::{Balancing, ClusterState};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, Kv, MemoryKv};
use phoenixmldb_types::GroupId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Longest wait until the other nodes have everything, in milliseconds. After that, the disk stays as it is.
const WHOLE_MS_MAX: u64 = 10_000;

/// Longest time until a node with an older disk has caught up, in milliseconds.
const CAUGHT_UP_MS_MAX: u64 = 30_000;

/// Time between two looks, in milliseconds.
const POLL_MS: u64 = 50;

pub(crate) struct DiskCopy {
    log: SimImage,
    datadb: MemoryKv,
    controller: Option<Vec<u8>>,
}

impl Node {
    /// Copies the disks while the node runs, as a snapshot of a virtual machine does.
    pub(crate) fn copy_disks(&self) -> DiskCopy {
        let controller = self.controller.content.lock().clone();
        DiskCopy { log: self.log.image(), datadb: self.datadb.lock().after_crash(), controller }
    }

    fn restore_disks(&self, copy: &DiskCopy) {
        self.log.put_back(&copy.log);
        *self.datadb.lock() = Arc::new(copy.datadb.after_crash());
        self.controller.content.lock().clone_from(&copy.controller);
    }

    /// The log index of a group's state on the disk.
    fn stored_index(&self, group: GroupId) -> u64 {
        if group == GroupId::CONTROL {
            let (mut kept, _) = ControlMachine::open(self.controller.clone()).expect("the file is written whole");
            return kept.position().ok().flatten().map_or(0, |position| position_index(&position).unwrap_or(0));
        }
        let key = keyspace::meta(group.as_shard().unwrap_or(ORACLE_PARTITION), MetaTag::Position);
        let datadb = self.datadb.lock().clone();
        let position = datadb.snapshot().get(Cf::Meta, &key).ok().flatten();
        position.map_or(0, |position| position_index(&position).unwrap_or(0))
    }

    /// Checks a node without power: no log may begin after the state on the same node ends. Error: entries are missing
    /// between them.
    pub(crate) fn check_disks(&self) -> Result<(), String> {
        for (group, purged) in self.log.purged() {
            let kept = self.stored_index(group);
            if purged > kept {
                let name = &self.name;
                return Err(format!(
                    "{group} on {name}: the log is purged up to {purged}, the state there ends at {kept}"
                ));
            }
        }
        Ok(())
    }
}

impl World {
    fn groups(&self) -> Vec<GroupId> {
        let control = self.config.controllers.then_some(GroupId::CONTROL);
        self.map().shards.groups().map(|(group, _)| group).chain(control).collect()
    }

    /// Whether the control plane, if there is one, is neither moving replicas or votes nor splitting a shard.
    pub(crate) fn is_settled(&self) -> bool {
        let is_idle = |state: Arc<ClusterState>| {
            if !state.shards.splits.is_empty() || state.splitting.request.is_some() {
                return false;
            }
            let is_rebalancing = matches!(state.balancing, Balancing::Running { .. });
            let votes = state.nodes.values().filter(|record| record.node.controller).count();
            state.moves.is_empty()
                && !is_rebalancing
                && !votes.is_multiple_of(2)
                && state.nodes.values().all(|record| !record.draining)
        };
        !self.config.controllers || self.control_state().is_some_and(is_idle)
    }

    /// Waits until a group has a leader, and until all its voters but `but` have the entries that the leader had at
    /// first.
    async fn wait_until_replicated(&self, group: GroupId, but: u64) {
        let mut upto = None;
        loop {
            if let Some(status) = self.leader_of(group).map(|leader| leader.status()) {
                let upto = *upto.get_or_insert(status.last_index);
                let has = |id: &u64| *id == but || status.matched.get(id).is_some_and(|index| *index >= upto);
                if !status.joint && status.voters.keys().all(has) && !self.has_former_voter(group, &status) {
                    return;
                }
            }
            sleep(Duration::from_millis(POLL_MS)).await;
        }
    }

    /// Whether a replica that has no vote any more is still open, and may believe that it has one.
    fn has_former_voter(&self, group: GroupId, leader: &GroupStatus) -> bool {
        let is_open = |at: usize| self.running(at).is_some_and(|running| running.groups.get(group).is_some());
        group != GroupId::CONTROL
            && self.nodes.iter().enumerate().any(|(at, node)| !leader.voters.contains_key(&node.id) && is_open(at))
    }

    /// Replaces a node's disks by an older copy. Returns whether that was done.
    pub(crate) async fn restore_older_disks(self: &Arc<Self>, at: usize, copy: &DiskCopy) -> bool {
        self.network.heal();
        self.network.set_weather(Weather::default());
        for (other, node) in self.nodes.iter().enumerate() {
            node.log.set_full(false);
            if self.is_ending(other) {
                self.crash(other).await;
            }
            self.boot(other).await;
        }
        let (node, limit) = (&self.nodes[at], Duration::from_millis(WHOLE_MS_MAX));
        let Ok(_moving) = timeout(limit, self.moving.lock()).await else { return false };
        let whole = async {
            while !self.is_settled() {
                sleep(Duration::from_millis(POLL_MS)).await;
            }
            join_all(self.groups().into_iter().map(|group| self.wait_until_replicated(group, 0))).await;
        };
        if timeout(limit, whole).await.is_err() {
            return false;
        }
        let led = self.groups().into_iter().map(|group| Some((group, self.leader_of(group)?.status())));
        let Some(had) = led.collect::<Option<Vec<(GroupId, GroupStatus)>>>() else { return false };
        self.crash(at).await;
        // A group of two cannot elect a leader without this node, and both of its replicas have every committed entry.
        let others = had.iter().filter(|(_, status)| status.voters.contains_key(&node.id) && status.voters.len() > 2);
        let without = join_all(others.map(|(group, _)| self.wait_until_replicated(*group, node.id)));
        if timeout(limit, without).await.is_err() || !self.is_settled() {
            self.boot(at).await;
            return false;
        }
        self.history.note(&format!("{} is put back to an older copy of its disks", node.name));
        node.restore_disks(copy);
        self.boot(at).await;
        let begun = Instant::now();
        while let Some((group, status)) = had.iter().find(|(group, status)| self.lacks(at, *group, status.committed)) {
            if begun.elapsed() > Duration::from_millis(CAUGHT_UP_MS_MAX) {
                let how =
                    format!("{} does not get {group} up to {} after its disk went back", node.name, status.committed);
                self.history.violation("recovery", how);
                break;
            }
            sleep(Duration::from_millis(POLL_MS)).await;
        }
        let whole = join_all(self.groups().into_iter().map(|group| self.wait_until_replicated(group, 0)));
        if timeout(limit, whole).await.is_err() {
            self.is_in_doubt.store(true, Ordering::Relaxed);
        }
        true
    }

    /// Whether a node should have a replica of a group, and its replica ends before `index`.
    fn lacks(&self, at: usize, group: GroupId, index: u64) -> bool {
        let wanted = self.map().shards.replicas_of(group).contains(&self.nodes[at].replica());
        let applied = self.running(at).and_then(|running| Some(running.groups.get(group)?.status().applied));
        // Without the node's process there is nothing to wait for.
        wanted && self.is_up(at) && applied.is_none_or(|applied| applied < index)
    }
}
