//! Limits the disk space that the logs of all groups take together.
//!
//! `supervisor.rs` limits each log separately. When the logs together exceed the budget of the node, the largest are
//! trimmed until half of the budget is used, so that a single busy group can use all of it. An entry is purged only once
//! a snapshot covers it, so trimming takes two rounds: one requests the snapshot, and the next purges.

use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::host::{DiskSpace, write_buffer_bytes};
use crate::limits::{
    DISK_PER_LOG_BYTES, FLUSH_WRITE_BUFFERS_MAX, LOG_BUDGET_BYTES_MAX, LOG_BUDGET_BYTES_MIN, LOG_BUDGET_HELD_FACTOR,
    LOG_TRIMMED_BYTES_MIN, LOG_UNNEEDED_BYTES_MAX,
};
use phoenixmldb_types::boxed;

/// What the disk of a node currently allows its logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogBudget {
    /// The size of all logs together.
    pub bytes: u64,
    /// Whether there is space for a snapshot. Without it, logs are purged only up to their existing snapshots.
    pub can_flush: bool,
}

impl LogBudget {
    /// The budget on a disk of which `reserve_bytes` must stay free. It shrinks as the free space nears the reserve.
    #[must_use]
    pub fn new(disk: DiskSpace, reserve_bytes: u64) -> Self {
        let by_size = disk.total_bytes / DISK_PER_LOG_BYTES;
        let by_free_space = disk.free_bytes.saturating_sub(reserve_bytes) / 2;
        Self {
            bytes: by_size.min(by_free_space).clamp(LOG_BUDGET_BYTES_MIN, LOG_BUDGET_BYTES_MAX),
            can_flush: disk.free_bytes >= FLUSH_WRITE_BUFFERS_MAX * write_buffer_bytes(Some(disk)),
        }
    }
}

/// The size to which the largest logs must shrink for all of them to fit into `bytes`.
fn largest_share(mut sizes: Vec<u64>, mut bytes: u64) -> u64 {
    sizes.sort_unstable();
    for (smaller, size) in sizes.iter().enumerate() {
        let share = bytes / (sizes.len() - smaller) as u64;
        if *size > share {
            return share;
        }
        bytes -= size;
    }
    u64::MAX
}

impl Groups {
    /// Runs one round of trimming. Call it regularly; it does not wait for snapshots or purges.
    #[boxed]
    pub async fn trim_logs(&self, budget: LogBudget) {
        let groups = self.all();
        let sizes: Vec<u64> = groups.iter().map(|group| group.log().bytes()).collect();
        let total_bytes: u64 = sizes.iter().sum();
        let bytes_max = budget.bytes.min(LOG_UNNEEDED_BYTES_MAX);
        if total_bytes > bytes_max {
            let share = largest_share(sizes, bytes_max / 2);
            groups.iter().for_each(|group| group.log().request_trim(share));
        }
        let is_urgent = total_bytes > budget.bytes.saturating_mul(LOG_BUDGET_HELD_FACTOR);
        for group in &groups {
            group.trim_log(budget, is_urgent).await;
        }
        self.engine().reclaim(total_bytes);
    }

    /// Removes the purged entries of all logs from their files, and blocks until that is done.
    pub fn erase_purged_entries(&self) -> std::io::Result<()> {
        self.engine().erase_purged()
    }
}

impl RaftGroup {
    /// Marks the present entries for purging by [`Groups::trim_logs`], because the data that they wrote was deleted.
    pub fn release_log(&self) {
        if self.log().bytes() >= LOG_TRIMMED_BYTES_MIN {
            self.log().request_trim(0);
        }
    }

    /// Marks all committed entries for purging, however few they are. Returns the index of the last.
    pub fn release_committed(&self) -> u64 {
        let status = self.status();
        let last = status.committed.max(status.applied);
        self.log().request_trim_upto(last);
        last
    }

    /// Purges the marked entries. Those that another member still needs are retained, unless purging `is_urgent`.
    async fn trim_log(&self, budget: LogBudget, is_urgent: bool) {
        let Some(marked) = self.log().pending_trim() else { return };
        let status = self.status();
        let slowest = status.matched.values().copied().min().filter(|_| !is_urgent);
        // Purging behind a snapshot in transit would restart the transfer, so only a full disk justifies it.
        let sending = self.outgoing_snapshots().oldest().filter(|_| !(is_urgent && self.is_disk_full()));
        let upto = [slowest, sending].into_iter().flatten().fold(marked.min(status.applied), u64::min);
        // An error means that the group has ended, which its supervisor reports.
        if upto > status.snapshot && budget.can_flush {
            drop(self.trigger_snapshot().await);
        }
        let durable = upto.min(status.snapshot);
        if durable > status.purged {
            drop(self.raft().trigger().purge_log(durable).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_budget_follows_the_size_and_the_free_space_of_the_disk() {
        let budget = |total_mib: u64, free_mib: u64| {
            LogBudget::new(DiskSpace { total_bytes: total_mib * MIB, free_bytes: free_mib * MIB }, 32 * MIB)
        };
        assert_eq!(budget(1_000, 900), LogBudget { bytes: 20 * MIB, can_flush: true });
        assert_eq!(budget(1_000, 52), LogBudget { bytes: 10 * MIB, can_flush: true });
        assert_eq!(budget(1_000, 1), LogBudget { bytes: LOG_BUDGET_BYTES_MIN, can_flush: false });
        assert_eq!(budget(1_000_000, 900_000).bytes, LOG_BUDGET_BYTES_MAX);
    }

    #[test]
    fn small_logs_leave_their_share_to_large_ones() {
        assert_eq!(largest_share(vec![500, 10, 300, 10], 220), 100);
        assert_eq!(largest_share(vec![10, 20], 30), u64::MAX);
    }
}
