//! The status of clusters with every kind of fault.

use super::{Health, details, headline, health, render};
use phoenixmldb_proto::admin::{
    BalanceView, ClusterSnapshot, Event, MoveView, NodeView, OperationView, Problem, ReplicaView, SettingsView,
    ShardView,
};

fn node(name: &str, role: &str, leaders: u32) -> NodeView {
    NodeView {
        name: name.into(),
        state: "healthy".into(),
        control_role: role.into(),
        controller: true,
        data: true,
        shard_leaders: leaders,
        shard_copies: 16,
        raft_id: "1".into(),
        ..NodeView::default()
    }
}

pub(crate) fn cluster() -> ClusterSnapshot {
    let replica = |node: &str| ReplicaView { node: node.into(), state: "healthy".into(), ..ReplicaView::default() };
    let shard = |id| ShardView {
        id,
        state: "ok".into(),
        replicas: ["node1", "node2", "node3"].map(replica).to_vec(),
        ..ShardView::default()
    };
    ClusterSnapshot {
        cluster_id: "my-cluster".into(),
        formed: true,
        quorum: true,
        leader: "node1".into(),
        view_from: "node3".into(),
        taken_ms: 102_000,
        nodes: vec![node("node1", "leader", 6), node("node2", "follower", 5), node("node3", "follower", 5)],
        shards: (0..16).map(shard).collect(),
        settings: Some(SettingsView { replication_factor: 3, ..SettingsView::default() }),
        ..ClusterSnapshot::default()
    }
}

#[test]
fn a_healthy_cluster_is_the_documented_text() {
    assert_eq!(render(&cluster()), include_str!("../../../tests/golden/status.txt"));
    assert_eq!(health(&cluster()), Health::Healthy);
}

fn problem(level: &str) -> Problem {
    let (text, next) = ("clock 8h ahead of the others".into(), "have a time server set it".into());
    Problem { kind: "clock".into(), subject: "node3".into(), text, next, level: level.into() }
}

pub(crate) fn operation(kind: &str, node: &str) -> OperationView {
    OperationView { id: format!("{kind}-{node}"), kind: kind.into(), node: node.into(), ..OperationView::default() }
}

pub(crate) type Change = fn(&mut ClusterSnapshot);

/// Faults of a cluster, each with the health it leads to and a line of the text.
pub(crate) const FAULTS: &[(Change, Health, &str)] = &[
    (
        |c| {
            c.nodes[2].state = "down".into();
            for shard in &mut c.shards {
                (shard.state, shard.replicas[2].state) = ("under-replicated".into(), "down".into());
            }
        },
        Health::Degraded,
        "  node3: down 1m42s (follower)",
    ),
    (
        |c| {
            let node = &mut c.nodes[2];
            (node.state, node.reason) = ("lagging".into(), "1204 entries behind".into());
        },
        Health::Degraded,
        "  node3: lagging (follower, 1204 entries behind)",
    ),
    (
        |c| {
            let node = &mut c.nodes[2];
            (node.state, node.reason, node.since_ms) = ("suspect".into(), "no heartbeat for 2 s".into(), 100_000);
        },
        Health::Degraded,
        "  node3: suspect 2s (follower, no heartbeat for 2 s)",
    ),
    (
        |c| {
            let node = &mut c.nodes[2];
            (node.state, node.reason, node.since_ms) = ("draining".into(), "4 copies left".into(), 90_000);
        },
        Health::Degraded,
        "  node3: draining 12s (follower, 4 copies left)",
    ),
    (
        |c| {
            let node = &mut c.nodes[2];
            (node.state, node.reason, node.since_ms) = ("read-only".into(), "its disk is full".into(), 0);
        },
        Health::Degraded,
        "  node3: read-only 1m42s (follower, its disk is full)",
    ),
    (
        |c| {
            let node = &mut c.nodes[2];
            (node.state, node.cause) = ("down".into(), "disk full, 12 MiB left".into());
        },
        Health::Degraded,
        "Attention: node3 down: disk full, 12 MiB left. Next: fix the cause, then restart the node",
    ),
    (
        |c| {
            for shard in &mut c.shards[..11] {
                (shard.state, shard.replicas[2].behind_ms) = ("under-replicated".into(), 41_000);
            }
        },
        Health::Degraded,
        "Shards: 16 (11 under-replicated: 2 of 3 copies)",
    ),
    (
        |c| {
            let (text, next) = ("corrupt data on its disk".into(), "rebuild it".into());
            c.problems.push(Problem { kind: "corruption".into(), text, next, ..problem("warn") });
            (c.nodes[2].state, c.nodes[2].cause) = ("down".into(), "corrupt data".into());
        },
        Health::Degraded,
        "Attention: node3: corrupt data on its disk. Next: rebuild it",
    ),
    (
        |c| c.problems.push(problem("notice")),
        Health::Healthy,
        "Attention: node3: clock 8h ahead of the others. Next: have a time server set it",
    ),
    (
        |c| {
            (c.nodes[2].name, c.nodes[2].state) = ("node3-old".into(), "down".into());
            c.operations.push(operation("rebuild", "node3"));
        },
        Health::Degraded,
        "Attention: node3-old is the abandoned disk of node3. Next: do not start a server on it; follow the rebuild: \
         phoenixmldb-cluster ops wait rebuild-node3",
    ),
    (
        |c| c.nodes.push(node("node4", "follower", 5)),
        Health::Healthy,
        "Attention: control group: 4 voters tolerate no more failures than 3. Next: use an odd number of voters: \
         phoenixmldb-cluster join --as-controller --help; or remove a voter: phoenixmldb-cluster remove-node --help",
    ),
    (
        |c| c.balance = Some(BalanceView { waits_for: "node3 is not responding".into(), ..BalanceView::default() }),
        Health::Healthy,
        "Shards: 16 (unbalanced: node3 is not responding)",
    ),
    (|c| c.problems.push(problem("warn")), Health::Degraded, "Leader: node1"),
    (|c| c.problems.push(problem("error")), Health::Unavailable, "Leader: node1"),
    (
        |c| {
            let (name, state, reason) = ("node4".into(), "joining".into(), "not started".into());
            c.nodes.push(NodeView { name, state, reason, data: true, ..NodeView::default() });
        },
        Health::Healthy,
        "  node4: joining (not started)",
    ),
    (
        |c| (c.shards[7].state, c.nodes[0].shard_leaders) = ("unavailable".into(), 9),
        Health::Unavailable,
        "Shards: 16 (1 unavailable)",
    ),
    (
        |c| (c.shards[1].state, c.shards[1].inconsistency) = ("inconsistent".into(), "b on node3".into()),
        Health::Inconsistent,
        "Shards: 16 (1 inconsistent)",
    ),
    (
        |c| c.shards[1].inconsistency = "b on node3".into(),
        Health::Inconsistent,
        "Attention: replicas of shard 1 differ: b on node3. Next: phoenixmldb-cluster check --shards",
    ),
    (
        |c| (c.shards[1].inconsistency, c.shards[2].state) = ("b on node3".into(), "unavailable".into()),
        Health::Unavailable,
        "Shards: 16 (1 inconsistent, 1 unavailable)",
    ),
    (
        |c| {
            for shard in &mut c.shards[..2] {
                (shard.state, shard.replicas[2].state) = ("under-replicated".into(), "down".into());
            }
        },
        Health::Degraded,
        "Shards: 16 (2 under-replicated: 2 of 3 copies)",
    ),
    (
        |c| {
            for shard in &mut c.shards {
                shard.state = "under-replicated".into();
                shard.replicas.pop();
            }
        },
        Health::Degraded,
        "Shards: 16 (16 under-replicated: 2 of 3 copies, needs 1 more data node)",
    ),
    // A database on one machine.
    (
        |c| {
            c.nodes = vec![node("local", "leader", 16)];
            c.shards.iter_mut().for_each(|shard| shard.replicas.truncate(1));
        },
        Health::Healthy,
        "Shards: 16 (balanced)",
    ),
    (
        |c| {
            for shard in &mut c.shards[..4] {
                (shard.state, shard.replicas[2].role) = ("under-replicated".into(), "learner".into());
            }
        },
        Health::Degraded,
        "Shards: 16 (4 under-replicated: 2 of 3 copies)",
    ),
    (|c| c.moves = vec![MoveView::default(); 3], Health::Healthy, "Shards: 16 (rebalancing, 3 moving)"),
    (|c| (c.nodes[0].shard_leaders, c.nodes[1].shard_leaders) = (8, 3), Health::Healthy, "Shards: 16 (unbalanced 50%)"),
    (
        |c| (c.leader, c.quorum, c.leaderless_ms) = (String::new(), false, 400),
        Health::Unavailable,
        "Leader: none (election in progress, 0.4 s)",
    ),
    (
        |c| (c.leader, c.quorum, c.leaderless_ms, c.view_age_ms) = (String::new(), false, 400, 300),
        Health::Unavailable,
        "Cluster: my-cluster (view from node3, 0.3 s old)",
    ),
    (
        |c| {
            (c.leader, c.quorum, c.leaderless_ms) = (String::new(), false, 5_000);
            c.settings = Some(SettingsView { election_timeout_max_ms: 2_000, ..SettingsView::default() });
        },
        Health::Unavailable,
        "Leader: none (election in progress, 5.0 s)",
    ),
    (
        |c| {
            (c.leader, c.quorum) = (String::new(), false);
            (c.leaderless_ms, c.view_age_ms) = (41_000, 41_500);
        },
        Health::Unavailable,
        "Cluster: my-cluster (view from node3, 41 s old, no quorum)",
    ),
    (
        |c| {
            *c = ClusterSnapshot {
                cluster_id: "my-cluster".into(),
                formation: "forming, 1/3, waiting for node3".into(),
                ..ClusterSnapshot::default()
            }
        },
        Health::Forming,
        "Cluster: my-cluster (forming, 1/3, waiting for node3)",
    ),
    (
        |c| {
            let formation = "forming, 1/3, waiting for 2 more data nodes".into();
            *c = ClusterSnapshot { formation, quorum: true, ..ClusterSnapshot::default() };
        },
        Health::Forming,
        "Attention: not serving requests yet. Next: start more data nodes, or start the controllers with \
         --expect-data-nodes set to the planned number",
    ),
    (
        |c| *c = ClusterSnapshot { leaderless_ms: 41_000, ..ClusterSnapshot::default() },
        Health::Forming,
        "Attention: not serving requests yet, for 41s. Next: start the missing nodes, or correct their --peers",
    ),
];

#[test]
fn every_fault_has_its_health_and_its_line() {
    for (change, expected, line) in FAULTS {
        let mut changed = cluster();
        change(&mut changed);
        let text = render(&changed);
        assert!(text.lines().any(|shown| shown == *line), "{line:?} is missing in\n{text}");
        assert_eq!(health(&changed), *expected, "{line}");
    }
}

#[test]
fn the_headline_says_unavailable_only_if_documents_are() {
    let mut cluster = ClusterSnapshot { quorum: false, ..cluster() };
    assert_eq!(headline(&cluster), "! NO CONTROL LEADER");
    cluster.shards[0].state = "unavailable".into();
    assert_eq!(headline(&cluster), "! UNAVAILABLE");
}

#[test]
fn no_drill_begins_on_a_cluster_that_is_not_healthy() {
    assert_eq!(phoenixmldb_drills::safety::trouble(&cluster()), None);
    for (change, health, line) in FAULTS.iter().filter(|(_, health, _)| *health != Health::Healthy) {
        let mut changed = cluster();
        change(&mut changed);
        assert!(phoenixmldb_drills::safety::trouble(&changed).is_some(), "{health:?}: {line}");
    }
}

#[test]
fn details_name_the_replicas_that_are_behind() {
    let mut behind = cluster();
    behind.nodes[2].lag_entries = 12;
    behind.shards[7].replicas[2].lag_entries = 12;
    (behind.nodes[2].lag_ms, behind.shards[7].replicas[2].lag_ms) = (500, 500);
    (behind.nodes[1].lag_unknown, behind.shards[3].replicas[1].lag_unknown) = (true, true);
    let (subject, text, by) = ("node4".into(), "removed".into(), "operator".into());
    behind.events.push(Event { subject, text, by, time_ms: 100_000, ..Event::default() });
    behind.warnings.push("node3: sharding.shardCount 32 is ignored".into());
    let text = details(&behind);
    for line in [
        "  node2: lag unknown, last heartbeat 0 ms ago (shard 3: unknown)\n",
        "  node3: 12 entries behind (500 ms), last heartbeat 0 ms ago (shard 7: 12 entries, 500 ms)\n",
        "Recently removed:\n  node4: removed 2s ago\n",
    ] {
        assert!(text.contains(line), "{text}");
    }
    assert!(text.ends_with("Warnings:\n  node3: sharding.shardCount 32 is ignored\n"), "{text}");
}

#[test]
fn an_unfinished_upgrade_says_whether_it_can_be_rolled_back() {
    let line = |state: &str, generation: u32, waiting_for: &[&str]| {
        let waiting_for = waiting_for.iter().map(ToString::to_string).collect();
        let upgrade = phoenixmldb_proto::admin::UpgradeView {
            state: state.into(),
            generation,
            waiting_for,
            ..Default::default()
        };
        let text =
            crate::render(&phoenixmldb_proto::admin::ClusterSnapshot { upgrade: Some(upgrade), ..Default::default() });
        text.lines().find_map(|line| line.strip_prefix("Upgrade: ")).unwrap_or_default().to_owned()
    };
    assert_eq!(line("held", 11, &[]), "held at generation 11; roll back, or run: phoenixmldb-cluster finalize");
    assert_eq!(line("held", 11, &["node3"]), "held at generation 11; waiting for node3");
    assert_eq!(line("upgrading", 11, &["node3"]), "in progress, and final after the last node; waiting for node3");
    assert_eq!([line("finalized", 12, &[]), line("upgrading", 0, &["node3"])], ["", ""]);
}

#[test]
fn a_large_cluster_is_summarized_below_its_nodes() {
    let mut cluster = crate::fixture::cluster(100, 4_096);
    for node in cluster.nodes.iter_mut().filter(|node| node.zone == "c") {
        node.state = "down".into();
        node.cause = "the disk has failed".into();
    }
    cluster.shards.iter_mut().take(1_000).for_each(|shard| shard.state = "unavailable".into());
    let text = render(&cluster);
    let (_, summary) = text.split_once("Node states: 33 down (zone c), 67 healthy\n").unwrap();
    assert!(
        summary.contains("14, 15 and 984 more. Next:") && summary.contains("17 more of the same kinds"),
        "{summary}"
    );
    assert!(summary.lines().count() <= 20 && summary.lines().all(|line| line.len() < 200), "{summary}");
}
