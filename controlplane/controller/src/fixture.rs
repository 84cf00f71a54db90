//! A cluster for tests: three nodes with both roles and with replicas of both shards. One node leads all groups.

use crate::heartbeats::{Heartbeat, Heartbeats};
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_raft::{GroupStatus, Peer};
use phoenixmldb_state::{ClusterState, Command, NodeState, apply};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{ClusterId, GroupId, MapNode, NodeName, RaftId, Settings, Timestamp};
use std::time::Duration;

/// One of the two shards.
pub(crate) const SHARD: GroupId = GroupId(16);

/// The time at which tests begin, in milliseconds since 1970.
pub(crate) const WALL_MS: u64 = 1_767_225_600_000;

pub(crate) fn name(n: u64) -> NodeName {
    NodeName::parse(&format!("node{n}")).unwrap()
}

/// A data node registers. It may have a vote in the control group.
pub(crate) fn join(state: &mut ClusterState, n: u64, controller: bool) {
    let node = MapNode {
        name: name(n),
        raft_id: RaftId(n),
        client_address: format!("node{n}:5432"),
        peer_address: format!("node{n}:5433"),
        controller,
        data: true,
        zone: String::new(),
    };
    apply(state, &Command::Register { node, version: String::new(), now_ms: WALL_MS });
}

/// The replicated state. All three nodes are healthy.
pub(crate) fn cluster() -> ClusterState {
    let mut state = ClusterState::default();
    let settings = Settings { shard_count: 2, ..Settings::default() };
    let (cluster_id, incarnation) = (ClusterId::parse("c").unwrap(), "life".to_owned());
    apply(&mut state, &Command::Form { cluster_id, incarnation, settings, now_ms: WALL_MS });
    for n in 1..=3 {
        join(&mut state, n, true);
        let (state_now, reason) = (NodeState::Healthy, String::new());
        apply(&mut state, &Command::NodeStateChanged { node: name(n), state: state_now, reason, now_ms: WALL_MS });
    }
    let replicas: Vec<Replica> = (1..=3).map(|n| Replica { node: name(n), raft_id: RaftId(n) }).collect();
    apply(&mut state, &Command::Place { shards: vec![replicas.clone(); 2], clock: replicas, now_ms: WALL_MS });
    state
}

/// The control group as its leader reports it.
pub(crate) fn control() -> GroupStatus {
    let peer = |n: u64| Peer { raft_id: n, name: format!("node{n}"), address: format!("node{n}:5433") };
    let (voters, agreed_voters) = ((1..=3).map(|n| (n, peer(n))).collect(), (1..=3).collect());
    GroupStatus { leader: Some(peer(1)), voters, agreed_voters, ..GroupStatus::default() }
}

/// The content of a heartbeat.
#[derive(Clone, Copy)]
pub(crate) struct Beat {
    /// The node sends no heartbeat.
    pub(crate) is_silent: bool,
    /// The number of the node that leads all groups.
    pub(crate) leader: u64,
    /// The last log entry of each group.
    pub(crate) last: u64,
    /// How many of its log entries the node has not applied yet.
    pub(crate) unapplied: u64,
    /// The last log entries that node2 and node3 have. Node1 has all.
    pub(crate) matched: [u64; 2],
    /// Each group has an unfinished change of members.
    pub(crate) is_joint: bool,
    /// The node has found corrupt data.
    pub(crate) is_corrupt: bool,
    pub(crate) is_repairing: bool,
    pub(crate) was_repaired: bool,
    pub(crate) ahead_ms: i64,
    /// The resolved timestamp of each group, in milliseconds since 1970.
    pub(crate) resolved_ms: u64,
    /// Free bytes of the disk, which has 100 GiB.
    pub(crate) disk_free_bytes: u64,
}

impl Default for Beat {
    fn default() -> Self {
        let (last, matched) = (1, [1, 1]);
        Self {
            is_silent: false,
            leader: 1,
            last,
            unapplied: 0,
            matched,
            is_joint: false,
            is_corrupt: false,
            is_repairing: false,
            was_repaired: false,
            ahead_ms: 0,
            resolved_ms: 0,
            disk_free_bytes: 50 << 30,
        }
    }
}

impl Beat {
    /// Records the heartbeat of a node.
    pub(crate) fn send(self, node: u64, now: Duration, heartbeats: &mut Heartbeats) {
        if self.is_silent {
            return;
        }
        let wall_ms = (WALL_MS + now.as_millis() as u64).saturating_add_signed(self.ahead_ms);
        let mut load = NodeLoad {
            wall_ms,
            disk_total_bytes: 100 << 30,
            disk_used_bytes: (100 << 30) - self.disk_free_bytes,
            disk_free_bytes: self.disk_free_bytes,
            ..NodeLoad::default()
        };
        load.read_only = crate::disk_space::is_disk_full(&load, false);
        let report = |group: GroupId| GroupReport {
            group: group.0,
            term: 1,
            role: if node == self.leader { "leader" } else { "follower" }.to_owned(),
            last_index: self.last,
            committed: self.last,
            applied: self.last - self.unapplied,
            matched: [(1, self.last), (2, self.matched[0]), (3, self.matched[1])].into(),
            joint: node == self.leader && self.is_joint,
            resolved_timestamp: Timestamp::from_ms(self.resolved_ms).0,
            ..GroupReport::default()
        };
        let groups = [GroupId::ORACLE, SHARD, GroupId(17)].map(|group| (group.0, report(group)));
        let corruption = if self.is_corrupt { "checksum mismatch" } else { "" }.to_owned();
        let repaired = if self.was_repaired { "checksum mismatch" } else { "" }.to_owned();
        let scrubbed = Heartbeat { corruption, is_repairing: self.is_repairing, repaired, ..current_heartbeat() };
        heartbeats.record(name(node), Heartbeat { at: now, load, groups: groups.into(), ..scrubbed });
    }
}

/// An empty heartbeat from a node of this release.
pub(crate) fn current_heartbeat() -> Heartbeat {
    Heartbeat { command_generation: phoenixmldb_types::GENERATION, ..Heartbeat::default() }
}
