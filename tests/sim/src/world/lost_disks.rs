//! Disks that are lost for good. Each node of a cluster with a control plane can lose its disk once.
//!
//! ```text
//!  node3, identity 3: power off for ever ─┐
//!                                         └─► node3 again, with an empty disk and identity 8 ─► waits until the cluster takes it
//! ```
//!
//! [`crate::rebuild`] does what operators do then.

use super::{Node, World};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::GroupId;
use phoenixmldb_types::planted::{self, Bug};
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
        // With the bug, nobody notices that a disk was lost.
        first.filter(|node| !node.is_used() && !planted::on(Bug::KeepIdentity))
    }

    pub(crate) fn is_lost(&self, id: u64) -> bool {
        self.lost().any(|node| node.id == id)
    }

    /// Whether the cluster has recovered from every disk that was lost, rolled back, or lost its log.
    pub(super) fn are_disks_intact(&self) -> bool {
        let map = self.map();
        let is_known = |node: &Node| map.nodes.iter().any(|known| known.raft_id.0 == node.id);
        !self.is_in_doubt.load(Ordering::Relaxed)
            && !self.is_log_lost.load(Ordering::Relaxed)
            && !self.lost().any(is_known)
    }

    /// Whether no data is lost with this disk. Every group needs two more copies, and copies that were on another lost disk have
    /// to be made again first.
    fn bears_loss_of(&self, at: usize) -> bool {
        let map = self.map();
        let votes = map.nodes.iter().filter(|node| node.controller).count();
        let is_first = at + (self.config.nodes as usize) < self.nodes.len();
        is_first
            && self.config.controllers
            && self.are_disks_intact()
            && votes >= VOTES_MIN
            && map.shards.groups().all(|(_, copies)| copies.len() >= VOTES_MIN)
    }

    /// Loses the disk of a node, which comes back with an empty one. Returns whether that was done.
    pub(crate) async fn lose_disk(self: &Arc<Self>, at: usize) -> bool {
        if !self.bears_loss_of(at) {
            return false;
        }
        let (node, again) = (&self.nodes[at], at + self.config.nodes as usize);
        self.history.note(&format!("the disk of {} is lost", node.name));
        self.crash(at).await;
        node.is_used.store(false, Ordering::Relaxed);
        self.nodes[again].is_used.store(true, Ordering::Relaxed);
        self.boot(again).await;
        true
    }

    /// Whether a group has told of this vote. `None`: it has no leader that could.
    pub(crate) fn has_vote(&self, group: GroupId, id: u64) -> Option<bool> {
        Some(self.leader_of(group)?.status().voters.contains_key(&id))
    }
}
