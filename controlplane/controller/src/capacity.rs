//! Decides which nodes have the disk space for another replica. Pure.

use crate::disk_space::{reserve, room};
use crate::heartbeats::{Heartbeats, has_vote};
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::NodeName;
use std::collections::BTreeMap;
use std::time::Duration;

/// Why a node gets no replica; follows its name.
pub(crate) const LACKS_SPACE: &str = "does not have enough free disk space";

/// Space that a new replica needs, in multiples of its documents: a snapshot is stored before it is installed.
const ARRIVING_FACTOR: u64 = 2;

/// Why a replica would be placed, which decides how much of a disk must remain free.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// A shard lacks a replica, or a node is being removed.
    Redundancy,
    Balance,
}

impl Purpose {
    /// In multiples of the reserve of a disk. A node needs twice its reserve to be writable under all circumstances, and
    /// balancing also leaves room for growth.
    const fn free_reserves_min(self) -> u64 {
        match self {
            Self::Redundancy => 2,
            Self::Balance => 4,
        }
    }
}

/// The bytes that each node can still accept. A node that does not report its disk is not limited.
#[derive(Clone)]
pub(crate) struct Capacity(BTreeMap<NodeName, u64>);

impl Capacity {
    /// The free space of the nodes, less what the replicas that are already on their way will need.
    pub(crate) fn new(state: &ClusterState, heartbeats: &Heartbeats, now: Duration, purpose: Purpose) -> Self {
        let spare = |name: &NodeName| {
            let (free, all) = room(&heartbeats.get(name)?.load)?;
            Some((name.clone(), free.saturating_sub(purpose.free_reserves_min() * reserve(all))))
        };
        let mut capacity = Self(state.nodes.keys().filter_map(spare).collect());
        for (group, _) in state.shards.groups() {
            let Some((_, report)) = heartbeats.leader(group, now) else { continue };
            for replica in state.voters(group).filter(|replica| !has_vote(report, replica.raft_id)) {
                capacity.take(&replica.node, report.retained_bytes);
            }
        }
        capacity
    }

    /// Whether a node can accept a replica with `bytes` of documents.
    pub(crate) fn fits(&self, node: &NodeName, bytes: u64) -> bool {
        self.0.get(node).is_none_or(|spare| *spare > bytes.saturating_mul(ARRIVING_FACTOR))
    }

    /// Accounts for a new replica on a node, and returns whether it fits.
    pub(crate) fn take(&mut self, node: &NodeName, bytes: u64) -> bool {
        let fits = self.fits(node, bytes);
        if let Some(spare) = self.0.get_mut(node) {
            *spare = spare.saturating_sub(bytes.saturating_mul(ARRIVING_FACTOR));
        }
        fits
    }
}

/// Whether the disk of a node is so full that a new replica there must not get a vote.
pub(crate) fn is_full(heartbeats: &Heartbeats, node: &NodeName) -> bool {
    heartbeats.get(node).is_some_and(|heartbeat| heartbeat.load.read_only)
}
