//! Write-ahead logs that are deleted or cut short while their node is down.
//!
//! Unlike an older copy of a disk, this needs no healthy cluster: the node notices the loss and abstains, so it is safe in
//! the middle of any partition. Only a second loss before the first is repaired could destroy a majority.

use super::World;
use phoenixmldb_raft::RaftGroup;
use phoenixmldb_types::GroupId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time between two checks whether the node has caught up, in milliseconds.
const POLL_MS: u64 = 100;

/// Checks in a row that the node has to pass: after them, the slowest disk has synced the entries that it has caught up on.
const CAUGHT_UP_POLLS_MIN: u32 = 5;

impl World {
    /// Restarts a node without the last `entries` entries of each log, or without any log.
    pub async fn restart_without_log(self: &Arc<Self>, at: usize, entries: Option<u64>) {
        let node = &self.nodes[at];
        self.crash(at).await;
        self.history.note(&match entries {
            Some(entries) => format!("the logs of {} lose their last {entries} entries", node.name),
            None => format!("the logs of {} are deleted", node.name),
        });
        node.log.lose_writes(entries);
        self.lost_logs.fetch_add(1, Ordering::Relaxed);
        self.boot(at).await;
    }

    /// As [`World::restart_without_log`], unless another disk is in trouble or replicas are moving. Returns whether it was done.
    pub(crate) async fn lose_log(self: &Arc<Self>, at: usize, entries: Option<u64>) -> bool {
        let Ok(moving) = self.moving.clone().try_lock_owned() else { return false };
        if !self.are_disks_intact() {
            return false;
        }
        self.is_log_lost.store(true, Ordering::Relaxed);
        self.restart_without_log(at, entries).await;
        let world = self.clone();
        tokio::spawn(async move {
            let mut polls = 0;
            // A node whose removal completes meanwhile never catches up, and no group needs it to.
            while polls < CAUGHT_UP_POLLS_MIN && world.nodes[at].is_used() {
                tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
                polls = if world.has_caught_up(at) { polls + 1 } else { 0 };
            }
            world.is_log_lost.store(false, Ordering::Relaxed);
            drop(moving);
        });
        true
    }

    /// Whether all replicas of a node vote again.
    fn has_caught_up(&self, at: usize) -> bool {
        let Some(running) = self.running(at) else { return false };
        let map = self.map();
        let own = self.nodes[at].replica();
        let placed = map.shards.groups().filter(|(_, replicas)| replicas.contains(&own)).map(|(group, _)| group);
        let is_controller = map.nodes.iter().any(|node| node.raft_id == own.raft_id && node.controller);
        let votes = |group: RaftGroup| !group.is_abstaining();
        placed
            .chain(is_controller.then_some(GroupId::CONTROL))
            .all(|group| running.groups.get(group).is_some_and(votes))
    }
}
