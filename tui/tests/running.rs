//! What operators have begun, as a line of text and on the dashboard.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, LastBackup, NodeView, OperationStep, OperationView};
use phoenixmldb_status::operations::line;
use phoenixmldb_tui::event::Event;
use phoenixmldb_tui::model::Model;
use phoenixmldb_tui::update::update;
use phoenixmldb_tui::{frame, view::plain};
use std::sync::Arc;

const NOW_MS: u64 = 1_793_307_850_000;

fn operation(kind: &str, node: &str, state: &str, before_s: u64, (done, all): (u32, u32)) -> OperationView {
    OperationView {
        id: if node.is_empty() { kind.into() } else { format!("{kind}-{node}") },
        kind: kind.into(),
        node: node.into(),
        state: state.into(),
        since_ms: if before_s == 0 { 0 } else { NOW_MS - before_s * 1_000 },
        done,
        all,
        ..OperationView::default()
    }
}

/// A node is being removed, another one is in maintenance, and shards lack replicas.
fn cluster() -> ClusterSnapshot {
    let step = |shard: u32, to: &str, percent| OperationStep {
        group: format!("shard {shard}"),
        from: "node4".into(),
        to: to.into(),
        percent,
        waits_for: String::new(),
    };
    let steps = vec![step(7, "node2", 41.0), step(9, "node1", 3.0)];
    let warning = "shard 3 cannot be changed while node2 is stopped".into();
    let waits_for = "shard 0: every data node has a copy of it already; add one (and 15 more)".into();
    let operations = vec![
        OperationView { steps, ..operation("remove", "node4", "running", 192, (9, 16)) },
        OperationView { warning, ..operation("maintenance", "node2", "ready", 12, (18, 18)) },
        OperationView { waits_for, ..operation("copies", "", "waiting", 0, (32, 48)) },
    ];
    let node =
        |n: u32| NodeView { name: format!("node{n}"), state: "healthy".into(), data: true, ..NodeView::default() };
    let nodes = (1..=4).map(node).collect();
    ClusterSnapshot { formed: true, quorum: true, taken_ms: NOW_MS, nodes, operations, ..ClusterSnapshot::default() }
}

const LINES: [&str; 3] = [
    "remove-node4: running for 3m12s, 9 of 16 replicas; shard 7 node4 -> node2 41%, shard 9 node4 -> node1 3%",
    "maintenance-node2: ready for 12s, 18 of 18 leaders transferred; shard 3 cannot be changed while node2 is stopped",
    "copies: waiting, 32 of 48 replicas; shard 0: every data node has a copy of it already; add one (and 15 more)",
];

#[test]
fn a_line_says_how_far_it_is_and_why_it_waits() {
    let lines: Vec<String> = cluster().operations.iter().map(|operation| line(operation, NOW_MS)).collect();
    assert_eq!(lines, LINES);
}

fn drawn(cluster: ClusterSnapshot, columns: u16) -> String {
    let mut model = Model::new(1_000, 0);
    update(&mut model, Event::Seen { at_ms: 0, cluster: Arc::new(cluster) });
    plain::text(&frame(&model, columns))
}

#[test]
fn the_dashboard_shows_what_runs() {
    let text = drawn(cluster(), 160);
    assert!(text.contains("Operations (3)") && text.contains("phoenixmldb-cluster ops ls"), "{text}");
    for line in LINES {
        assert!(text.contains(line), "{line}\n{text}");
    }
    assert!(text.contains("~ copies: waiting"), "what waits is marked\n{text}");
    let narrow = drawn(cluster(), 60);
    assert!(narrow.contains("remove-node4: running for 3m12s, 9 of 16 replicas"), "{narrow}");
    let last_backup = Some(LastBackup { at_ms: NOW_MS - 3 * 3_600_000, ..LastBackup::default() });
    let saved = drawn(ClusterSnapshot { last_backup, ..cluster() }, 160);
    assert!(saved.contains("backup 3h00m ago") && !text.contains("backup"), "{saved}");
    let idle = drawn(ClusterSnapshot { operations: Vec::new(), ..cluster() }, 160);
    assert!(!idle.contains("Operations"), "{idle}");
}
