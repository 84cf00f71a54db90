//! Clusters with one fault each, and what `doctor` finds.

use super::findings::{Known, findings};
use super::health::{Health, health};
use super::node_page::NodePage;
use super::status_test::{Change, FAULTS, cluster, operation};
use super::survival::Survival;
use phoenixmldb_proto::admin::{BalanceView, ClusterSnapshot, ContainerView, LastBackup, Problem};
use std::collections::BTreeMap;

/// Three nodes in three zones.
fn well() -> ClusterSnapshot {
    let mut cluster = cluster();
    cluster.clock_nodes = cluster.nodes.iter().map(|node| node.name.clone()).collect();
    for (node, zone) in cluster.nodes.iter_mut().zip(["a", "b", "c"]) {
        (node.zone, node.version) = (zone.into(), "0.1.0".into());
    }
    cluster.settings.as_mut().unwrap().heartbeat_ms = 50;
    cluster
}

fn found(cluster: &ClusterSnapshot) -> Vec<String> {
    let known = Known { cluster, nodes: &BTreeMap::new(), backup_ms_max: u64::MAX };
    findings(&known).into_iter().map(|found| format!("{}: {}", found.check, found.what)).collect()
}

fn problem(kind: &str, text: &str) -> Problem {
    let (kind, text, next, level) = (kind.into(), text.into(), "mend it".into(), "notice".into());
    Problem { kind, subject: "node3".into(), text, next, level }
}

/// Faults, and the findings about them.
const CASES: &[(Change, &[&str])] = &[
    (|_| {}, &[]),
    (|c| c.problems.push(problem("disk", "disk 93% full")), &["disk: node3: disk 93% full"]),
    (|c| c.problems.push(problem("clock", "clock 8h ahead")), &["clock: node3: clock 8h ahead"]),
    (|c| c.problems.push(problem("copies", "copies stuck")), &["copies: node3: copies stuck"]),
    (|c| c.problems.push(problem("certificates", "one ends soon")), &["other: node3: one ends soon"]),
    (
        |c| c.nodes[1].zone = "a".into(),
        &["zones: the nodes are in only 2 zones (a, c): one zone always holds a majority"],
    ),
    (|c| c.nodes.iter_mut().for_each(|node| node.zone.clear()), &[]),
    (|c| c.nodes[1].zone.clear(), &["zones: node2: no zone is set"]),
    (
        |c| {
            // A fourth node, with the replica of shard 7 that was in another zone.
            c.nodes.push(phoenixmldb_proto::admin::NodeView { name: "node4".into(), ..c.nodes[0].clone() });
            (c.nodes[3].control_role, c.shards[7].replicas[2].node) = ("data".into(), "node4".into());
        },
        &[
            "zones: the cluster does not survive the loss of any one zone: zone a: shard 7 has no quorum without node1, \
           node4",
        ],
    ),
    (
        |c| c.nodes[2].control_role = "data".into(),
        &[
            "survival: the cluster does not survive the loss of any one node: the controllers have no quorum without \
             node1",
            "votes: control group: 2 voters, and a quorum requires both",
            "zones: the cluster does not survive the loss of any one zone: zone a: the controllers have no quorum \
             without node1",
        ],
    ),
    (|c| c.clock_nodes.push("node4".into()), &["votes: timestamp oracle: 4 voters tolerate no more failures than 3"]),
    (|c| c.nodes[1].version = "0.2.0".into(), &["versions: mixed releases: 0.1.0 on node1, node3; 0.2.0 on node2"]),
    (|c| c.warnings.push("node3: a flag is ignored".into()), &["settings: node3: a flag is ignored"]),
    (
        |c| c.balance = Some(BalanceView { balanced: true, state: "paused".into(), ..BalanceView::default() }),
        &["balance: rebalancing is paused"],
    ),
    (
        |c| {
            *c = ClusterSnapshot { formation: "forming, 1/3, waiting for node3".into(), ..ClusterSnapshot::default() };
        },
        &["forming: not serving requests yet"],
    ),
];

#[test]
fn each_fault_of_a_cluster_is_found() {
    for (change, expected) in CASES {
        let mut cluster = well();
        change(&mut cluster);
        assert_eq!(found(&cluster), *expected);
    }
}

#[test]
fn a_cluster_that_is_not_healthy_has_findings() {
    for (change, _, line) in FAULTS {
        let mut cluster = well();
        change(&mut cluster);
        assert!(health(&cluster) == Health::Healthy || !found(&cluster).is_empty(), "{line}");
    }
}

#[test]
fn a_node_in_maintenance_has_to_be_resumed() {
    let mut cluster = well();
    cluster.nodes[0].state = "maintenance".into();
    cluster.operations.push(operation("maintenance", "node1"));
    let found = findings(&Known { cluster: &cluster, nodes: &BTreeMap::new(), backup_ms_max: u64::MAX });
    assert_eq!(found[0].what, "node1 is in maintenance");
    assert_eq!(found[0].next, "when the work is done: phoenixmldb-cluster node resume node1");
}

#[test]
fn only_fewer_than_three_voters_are_one_failure_from_an_outage() {
    for voters in [1, 2, 4, 6] {
        let cluster = ClusterSnapshot { clock_nodes: (1..=voters).map(|n| format!("node{n}")).collect(), ..well() };
        let mut found = findings(&Known { cluster: &cluster, nodes: &BTreeMap::new(), backup_ms_max: u64::MAX });
        found.retain(|found| found.check == "votes");
        let [found] = &found[..] else { panic!("{found:?}") };
        assert_eq!(found.cost.contains("one more failure"), voters < 3, "{found:?}");
    }
}

#[test]
fn what_only_a_node_knows_is_found_in_its_metrics() {
    let page = |ms: f64, sync_ms, descriptors| {
        let answered_ms = BTreeMap::from([("clock".to_owned(), 3.0), ("shard-1".to_owned(), ms)]);
        Ok(NodePage { answered_ms, sync_ms: Some(sync_ms), descriptors: Some(descriptors) })
    };
    let cases = [
        (page(49.0, 99.0, 1_024.0), None),
        (page(51.0, 1.0, 1_024.0), Some("node1 waits 51 ms for a quorum to respond, but sends heartbeats every 50 ms")),
        (page(1.0, 250.0, 1_024.0), Some("node1: a synced write takes 250 ms")),
        (page(1.0, 1.0, 256.0), Some("node1 is limited to 256 file descriptors")),
        (Err("it is silent".to_owned()), Some("cannot read the metrics of node1: it is silent")),
    ];
    for (page, expected) in cases {
        let (cluster, nodes) = (well(), BTreeMap::from([("node1".to_owned(), page)]));
        let found = findings(&Known { cluster: &cluster, nodes: &nodes, backup_ms_max: u64::MAX });
        assert_eq!(found.iter().map(|found| found.what.as_str()).collect::<Vec<_>>(), Vec::from_iter(expected));
    }
}

#[test]
fn missing_and_old_backups_are_found() {
    const HOUR_MS: u64 = 3_600_000;
    let containers = vec![ContainerView::default()];
    for (taken_hour, expected) in [
        (None, Some("no backup of all containers has been recorded")),
        (Some(70), Some("the newest backup is 1d06h old")),
        (Some(80), None),
    ] {
        let last_backup = taken_hour.map(|hour| LastBackup { at_ms: hour * HOUR_MS, ..LastBackup::default() });
        let cluster =
            ClusterSnapshot { taken_ms: 100 * HOUR_MS, containers: containers.clone(), last_backup, ..well() };
        let found = findings(&Known { cluster: &cluster, nodes: &BTreeMap::new(), backup_ms_max: 26 * HOUR_MS });
        assert_eq!(found.first().map(|found| found.what.as_str()), expected);
    }
}

#[test]
fn a_node_that_is_down_leaves_no_room_for_another_loss() {
    let mut cluster = well();
    assert_eq!(
        Survival::of(&cluster).lines(),
        ["node", "zone"].map(|what| format!("Survives the loss of any one {what}: yes"))
    );
    cluster.nodes[2].state = "down".into();
    let [node, zone] = Survival::of(&cluster).lines();
    assert_eq!(node, "Survives the loss of any one node: no, shard 0 has no quorum without node1, node3");
    assert_eq!(zone, "Survives the loss of any one zone: no, zone a: shard 0 has no quorum without node1, node3");
    cluster.nodes.iter_mut().for_each(|node| node.zone.clear());
    let zone = &Survival::of(&cluster).lines()[1];
    assert_eq!(zone, "Survives the loss of any one zone: unknown, not every node has a zone (--zone)");
}

#[test]
fn doctor_and_the_report_have_every_finding_of_the_assessment() {
    for (change, _, line) in FAULTS {
        let mut cluster = well();
        change(&mut cluster);
        let report = serde_json::json!(crate::Report::new(&cluster));
        for (at, finding) in crate::attention::attention(&cluster).iter().enumerate() {
            assert!(found(&cluster).iter().any(|text| text.ends_with(&finding.what)), "{line}: {finding:?}");
            assert_eq!(report["attention"][at]["what"], finding.what.as_str());
        }
    }
}

#[test]
fn a_standalone_database_is_not_told_to_add_nodes() {
    let whats = |cluster| Vec::from_iter(crate::attention::attention(&cluster).into_iter().map(|finding| finding.what));
    assert_eq!(whats(crate::fixture::alone()), [""; 0]);
    assert_eq!(
        whats(crate::fixture::single()),
        ["shards: 16 under-replicated: 1 of 3 copies, needs 2 more data nodes"]
    );
}
