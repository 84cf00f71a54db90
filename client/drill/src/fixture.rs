//! A healthy cluster for the tests of the pure parts.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView, ReplicaView, SettingsView, ShardView};

/// Three nodes with both roles, and three shards, of which node2 leads two.
pub(crate) fn cluster() -> ClusterSnapshot {
    let node = |n: u64| NodeView {
        name: format!("node{n}"),
        state: "healthy".into(),
        control_role: if n == 1 { "leader" } else { "follower" }.into(),
        controller: true,
        data: true,
        raft_id: format!("{n:016x}"),
        shard_leaders: [0, 1, 2, 0][n as usize],
        shard_copies: 3,
        ..NodeView::default()
    };
    let replica = |n: u64, leader: u64| ReplicaView {
        node: format!("node{n}"),
        role: if n == leader { "leader" } else { "follower" }.into(),
        state: "healthy".into(),
        ..ReplicaView::default()
    };
    let shard = |(id, leader): (u32, u64)| ShardView {
        id,
        leader: format!("node{leader}"),
        replicas: (1..=3).map(|n| replica(n, leader)).collect(),
        state: "ok".into(),
        ..ShardView::default()
    };
    ClusterSnapshot {
        cluster_id: "my-cluster".into(),
        formed: true,
        quorum: true,
        leader: "node1".into(),
        nodes: (1..=3).map(node).collect(),
        shards: [(0, 1), (1, 2), (2, 2)].map(shard).into(),
        clock_nodes: (1..=3).map(|n| format!("node{n}")).collect(),
        settings: Some(SettingsView { replication_factor: 3, ..SettingsView::default() }),
        ..ClusterSnapshot::default()
    }
}
