//! What the replicas on this node know about their groups' ability to commit: missed heartbeats and full disks.

use super::Replicas;
use crate::limits::{CUT_OFF_POLL_MS, STALE_WAIT_MS};
use phoenixmldb_protocol::transport::{LostContact, TransportError};
use phoenixmldb_raft::status::DiskState;
use phoenixmldb_raft::{Peer, RaftGroup};
use phoenixmldb_types::{ClusterMap, GroupId, MapNode, NodeName, ShardId};
use std::time::Duration;

/// Fails with [`TransportError::ReadOnly`] if this leader has no majority without the voters whose disks are in this state.
pub(super) fn check_disks(group: &RaftGroup, at_least: DiskState) -> Result<(), TransportError> {
    let disks = match &group.blocking_disks(at_least)[..] {
        [] => return Ok(()),
        [node] => format!("the disk of {node} is full"),
        [nodes @ .., last] => format!("the disks of {} and {last} are full", nodes.join(", ")),
    };
    Err(TransportError::ReadOnly(format!("{disks}: the shard has no quorum for writes and is read-only")))
}

/// Waits until this leader cannot commit because followers reject its entries, and returns the reason. Cancel safe.
pub(super) async fn wait_rejected(group: &RaftGroup) -> TransportError {
    loop {
        tokio::time::sleep(Duration::from_millis(CUT_OFF_POLL_MS)).await;
        if let Err(error) = check_disks(group, DiskState::Rejecting) {
            return error;
        }
    }
}

impl Replicas {
    /// Evidence that this node may be partitioned from a shard. It comes from the local replica of the shard or, if there is
    /// none, from the local replica of any group that has been out of contact for the longest time.
    #[must_use]
    pub fn lost_contact(&self, shard: ShardId) -> Option<LostContact> {
        let id = GroupId::shard(shard);
        let witnesses = match self.groups.get(id).filter(|_| self.is_placed(id)) {
            Some(group) => vec![group],
            None => self.groups.all(),
        };
        let lost = witnesses.into_iter().filter(|group| self.is_out_of_contact(group));
        let group = lost.max_by_key(RaftGroup::silent_ms)?;
        let since_ms = self.clock.wall_ms().saturating_sub(group.silent_ms());
        Some(LostContact { since_ms, is_cut_off: group.is_cut_off() })
    }

    /// Whether any local replica misses the heartbeats of its group.
    pub(crate) fn misses_heartbeats(&self) -> bool {
        self.groups.all().iter().any(|group| self.is_out_of_contact(group))
    }

    /// A replica that has been moved away gets no heartbeats either.
    fn is_out_of_contact(&self, group: &RaftGroup) -> bool {
        group.misses_heartbeats() && self.is_placed(group.id())
    }

    /// Whether a local replica follows this node, and gets its heartbeats.
    #[must_use]
    pub fn hears(&self, node: &NodeName) -> bool {
        let is_led_there =
            |group: &RaftGroup| group.leader().is_some_and(|leader| leader.name.as_str() == node.as_str());
        self.groups.all().iter().any(|group| is_led_there(group) && !group.misses_heartbeats())
    }

    pub(crate) fn is_alive(&self, node: &NodeName) -> bool {
        self.map().is_some_and(|map| map.node(node).is_some_and(|node| self.groups.answers_probes(node.raft_id.0)))
    }

    /// Otherwise the first request for each shard would wait for a node that is down or slow, before it asks another replica.
    pub(super) fn route_around_demoted_nodes(&self, map: &ClusterMap) {
        let Ok(coordinator) = self.coordinator() else { return };
        let avoided = self.groups.peers_to_avoid(map.nodes.iter().map(|node| node.raft_id.0));
        for node in map.nodes.iter().filter(|node| avoided.contains(&node.raft_id.0)) {
            coordinator.router().record_silence(&node.name);
        }
        let is_down = |node: &&MapNode| !self.groups.answers_probes(node.raft_id.0) && !self.hears(&node.name);
        coordinator.router().set_down(map.nodes.iter().filter(is_down).map(|node| node.name.clone()).collect());
    }

    pub(crate) fn is_link_broken(&self, node: &MapNode) -> bool {
        self.groups.is_link_broken(node.raft_id.0)
    }

    /// Returns when another node shows no sign of life. It never does while the node is only busy.
    pub(crate) async fn wait_silent(&self, node: &MapNode) {
        let interval = Duration::from_millis(STALE_WAIT_MS / 2);
        loop {
            tokio::time::sleep(interval).await;
            if !self.ping(node, interval).await && !self.hears(&node.name) {
                return;
            }
        }
    }

    /// Whether another node responds on its Raft port within `limit`.
    pub async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
        self.groups.ping(&Peer::from(node), limit).await
    }
}
