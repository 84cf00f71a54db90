//! What the scrub's task shares with request handlers and heartbeats.

use super::pace::Throttle;
use super::views::HeldViews;
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What the scrub has found, and what it does about corruption.
#[derive(Clone, Default, Debug)]
pub struct ScrubReport {
    /// A replica that differs from the majority, or the cause of a running repair.
    pub finding: Option<String>,
    pub is_repairing: bool,
    /// Why the last attempt at a repair was given up.
    pub obstacle: Option<String>,
    /// The damage that was repaired recently.
    pub repaired: Option<String>,
    /// How often this process has finished replacing the whole database.
    pub replacements: u64,
    /// How often it has verified all table files after a finding, and found them intact.
    pub acquittals: u64,
}

#[derive(Default)]
pub(crate) struct ScrubState {
    pub(crate) views: Arc<HeldViews>,
    pub(crate) throttle: Throttle,
    /// The numbers of the shards whose replica here is said to differ from the majority.
    pub(crate) suspects: Mutex<BTreeSet<u32>>,
    /// The replicas with keys in a damaged part of a table file.
    pub(super) unreadable: Mutex<BTreeSet<GroupId>>,
    /// Set while the node is about to discard all of its replicas.
    pub(super) is_erasing: AtomicBool,
    /// Set while table files are under suspicion, and it is not known which replicas are affected.
    pub(super) doubts_tables: AtomicBool,
    /// The replica that is about to be replaced from a backup.
    pub(super) restoring: Mutex<Option<GroupId>>,
    pub(super) erased_blocks: AtomicU64,
    pub(super) report: Mutex<ScrubReport>,
}

impl ScrubState {
    /// Whether no other node may count on this node's replica of a group. This is true before the node asks others to
    /// vouch for theirs, so two nodes can never discard their replicas by counting on each other.
    pub(crate) fn is_in_doubt(&self, group: GroupId) -> bool {
        self.may_be_damaged(group) || self.is_erasing.load(Ordering::SeqCst) || *self.restoring.lock() == Some(group)
    }

    pub(crate) fn may_be_damaged(&self, group: GroupId) -> bool {
        self.doubts_tables.load(Ordering::SeqCst)
            || self.unreadable.lock().contains(&group)
            || group.as_shard().is_some_and(|shard| self.suspects.lock().contains(&shard.0))
    }

    /// How many damaged blocks reads had found when the database was last erased.
    pub(crate) fn erased_blocks(&self) -> u64 {
        self.erased_blocks.load(Ordering::SeqCst)
    }

    pub(crate) fn report(&self) -> ScrubReport {
        self.report.lock().clone()
    }
}
