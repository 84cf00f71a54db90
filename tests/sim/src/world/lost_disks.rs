//! Disks that are lost for good. Each node of a cluster with a control plane can lose its disk once.
//!
//! ```text
//!  node3, identity 3: power off for ever ─┐
//!                                         └─► node3 again, with an empty disk and identity 8 ─► waits until the cluster takes it
//! ```
//!
//! The operator then gives up the lost disk.

use super::{Node, World};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::GroupId;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Fewest votes with which a group can do without one.
const VOTES_MIN: usize = 3;

impl World {
    /// The places of the nodes that can run: lost disks and unused ones are left out.
    pub(crate) fn places(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| self.nodes[*at].is_used()).collect()
    }

    /// The place of a random node.
    pub(crate) fn any_place(&self, dice: &mut Dice) -> usize {
        let places = self.places();
        places[dice.between(0, places.len() as u64 - 1) as usize]
    }

    /// The nodes whose disks are lost, as they were.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &Node> {
        let first = self.nodes.iter().take(self.config.nodes as usize);
        first.filter(|node| !node.is_used())
    }

    /// Whether the map has this disk under the name of its node.
    pub(crate) fn is_member(&self, node: &Node) -> bool {
        self.map().node(&node.name).is_some_and(|known| known.raft_id.0 == node.id)
    }

    /// Whether the members are exactly the nodes with their current disks.
    pub(crate) fn has_all_nodes(&self) -> bool {
        let places = self.places();
        places.len() == self.map().nodes.len() && places.into_iter().all(|at| self.is_member(&self.nodes[at]))
    }

    pub(crate) fn has_spare_disk(&self, at: usize) -> bool {
        self.config.controllers && at < self.config.nodes as usize
    }

    /// Whether the cluster has recovered from every disk that was lost, rolled back, or lost its log.
    pub(super) fn are_disks_intact(&self) -> bool {
        let map = self.map();
        let is_known = |node: &Node| map.nodes.iter().any(|known| known.raft_id.0 == node.id);
        !self.is_in_doubt.load(Ordering::Relaxed)
            && !self.is_log_lost.load(Ordering::Relaxed)
            && !self.lost().any(is_known)
    }

    /// Whether no data is lost with this disk. Every group needs two more replicas, and replicas that were on another lost disk have
    /// to be made again first.
    fn bears_loss_of(&self, at: usize) -> bool {
        let map = self.map();
        let votes = map.nodes.iter().filter(|node| node.controller).count();
        self.has_spare_disk(at)
            && self.are_disks_intact()
            && votes >= VOTES_MIN
            && map.shards.groups().all(|(_, copies)| copies.len() >= VOTES_MIN)
    }

    /// Loses the disk of a node, which comes back with an empty one. Returns whether that was done.
    pub(crate) async fn lose_disk(self: &Arc<Self>, at: usize) -> bool {
        if !self.bears_loss_of(at) {
            return false;
        }
        self.history.note(&format!("the disk of {} is lost", self.nodes[at].name));
        self.lost_disks.fetch_add(1, Ordering::Relaxed);
        self.empty_disk(at).await;
        true
    }

    /// Restarts one of the first nodes on an empty disk.
    pub async fn empty_disk(self: &Arc<Self>, at: usize) {
        let again = at + self.config.nodes as usize;
        self.nodes[at].is_used.store(false, Ordering::Relaxed);
        self.nodes[again].is_used.store(true, Ordering::Relaxed);
        self.crash(at).await;
        self.boot(again).await;
    }

    /// Switches a removed node off for good.
    pub(crate) async fn retire(&self, at: usize) {
        self.nodes[at].is_used.store(false, Ordering::Relaxed);
        self.crash(at).await;
    }

    /// Starts the next spare node, which joins the cluster.
    pub async fn join(self: &Arc<Self>) {
        let spare = (2 * self.config.nodes as usize..self.nodes.len()).find(|at| !self.nodes[*at].is_used());
        let at = spare.expect("the configuration has enough spare nodes");
        self.nodes[at].is_used.store(true, Ordering::Relaxed);
        self.boot(at).await;
    }

    /// Whether a group has told of this vote. `None`: it has no leader that could.
    pub(crate) fn has_vote(&self, group: GroupId, id: u64) -> Option<bool> {
        Some(self.leader_of(group)?.status().voters.contains_key(&id))
    }
}
