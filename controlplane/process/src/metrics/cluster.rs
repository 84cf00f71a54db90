//! Metrics of the cluster, the same on every node. Pure; `docs/reference/metrics.md` documents each name.

use phoenixmldb_controller::problems::KINDS;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView};
use phoenixmldb_proto::states::NodeStatus;
use phoenixmldb_proto::states::OperationKind;
use phoenixmldb_types::exposition::Family;
use std::collections::BTreeMap;

#[must_use]
pub fn families(snapshot: &ClusterSnapshot) -> Vec<Family> {
    let mut families = vec![
        Family::gauge("phoenixmldb_cluster_info", "Cluster information; always 1.")
            .with(&[("cluster", &snapshot.cluster_id), ("incarnation", &snapshot.incarnation)], 1),
        Family::gauge("phoenixmldb_cluster_formed", "1 once the shards have been placed.")
            .with(&[], u8::from(snapshot.formed)),
        Family::gauge("phoenixmldb_cluster_has_leader", "1 while the control group has a leader.")
            .with(&[], u8::from(!snapshot.leader.is_empty())),
        Family::gauge(
            "phoenixmldb_cluster_view_age_seconds",
            "Age of this view of the cluster; 0 when it comes from the control leader.",
        )
        .with(&[], snapshot.view_age_ms as f64 / 1e3),
        Family::gauge("phoenixmldb_control_term", "Raft term of the control group.").with(&[], snapshot.control_term),
        Family::gauge(
            "phoenixmldb_control_applied_index",
            "Index of the last log entry applied by the control leader.",
        )
        .with(&[], snapshot.control_applied),
        Family::gauge("phoenixmldb_shard_map_epoch", "Version of the shard map.").with(&[], snapshot.epoch),
    ];
    families.extend(nodes(snapshot));
    families.extend(shards(snapshot));
    let mut problems = Family::gauge(
        "phoenixmldb_problems",
        "Problems that need operator attention, by kind; `status` describes them.",
    );
    for kind in KINDS {
        problems.add(&[("kind", kind)], snapshot.problems.iter().filter(|problem| problem.kind == kind).count());
    }
    families.push(problems);
    let mut backup = Family::gauge("phoenixmldb_last_backup_age_seconds", "Age of the last backup of all containers.");
    if let Some(last) = &snapshot.last_backup {
        backup.add(&[], snapshot.taken_ms.saturating_sub(last.at_ms) as f64 / 1e3);
    }
    families.push(backup);
    families.push(time_without_backup(snapshot));
    let mut lag =
        Family::gauge("phoenixmldb_standby_lag_seconds", "Age of the newest state that the standby has in full.");
    let mut state =
        Family::gauge("phoenixmldb_standby_state", "1 for the role of this cluster and the state of replication.");
    if let Some(standby) = &snapshot.standby {
        standby.lag_ms.into_iter().for_each(|lag_ms| lag.add(&[("role", &standby.role)], lag_ms as f64 / 1e3));
        state.add(&[("role", &standby.role), ("state", &standby.state)], 1);
    }
    families.extend([lag, state]);
    families
}

/// Unlike the age of the last backup, this has a value for a cluster that has never been backed up.
fn time_without_backup(snapshot: &ClusterSnapshot) -> Family {
    let mut family = Family::gauge(
        "phoenixmldb_time_without_backup_seconds",
        "Age of the last backup of all containers or, if there is none, of the oldest member.",
    );
    let created_ms = Some(snapshot.oldest_member_since_ms).filter(|ms| *ms > 0 && !snapshot.containers.is_empty());
    let age_ms = |since_ms| snapshot.taken_ms.saturating_sub(since_ms);
    // A wrong clock may have dated the members in the future. The cluster is at least as old as its oldest process.
    let uptime_ms = snapshot.nodes.iter().map(|node| node.uptime_s.saturating_mul(1_000)).max().unwrap_or(0);
    let cluster_age_ms =
        created_ms.map(|since_ms| if since_ms > snapshot.taken_ms { uptime_ms } else { age_ms(since_ms) });
    if let Some(without_ms) = snapshot.last_backup.map(|last| age_ms(last.at_ms)).or(cluster_age_ms) {
        family.add(&[], without_ms as f64 / 1e3);
    }
    family
}

fn nodes(snapshot: &ClusterSnapshot) -> Vec<Family> {
    let each = |name, help, value: &dyn Fn(&NodeView) -> f64| {
        let mut family = Family::gauge(name, help);
        for node in &snapshot.nodes {
            family.add(&[("node", &node.name)], value(node));
        }
        family
    };
    let load = |node: &NodeView| node.load.unwrap_or_default();
    let mut state = Family::gauge("phoenixmldb_node_state", "1 for the current state of the node.");
    for node in &snapshot.nodes {
        state.add(&[("node", &node.name), ("state", &node.state)], 1);
    }
    let leaders = || snapshot.nodes.iter().filter(|node| node.data).map(|node| node.shard_leaders);
    let imbalance = leaders().max().unwrap_or(0) - leaders().min().unwrap_or(0);
    vec![
        each("phoenixmldb_node_up", "1 while the node is sending heartbeats.", &|node| {
            let is_there = match node.state() {
                NodeStatus::Healthy
                | NodeStatus::Lagging
                | NodeStatus::Draining
                | NodeStatus::Maintenance
                | NodeStatus::ReadOnly => true,
                // Without a control leader a suspect node is one that does not answer this node.
                NodeStatus::Suspect => snapshot.quorum,
                _ => false,
            };
            f64::from(is_there)
        }),
        state,
        each("phoenixmldb_node_last_seen_seconds", "Time since the last heartbeat.", &|n| n.last_seen_ms as f64 / 1e3),
        each("phoenixmldb_node_shard_leaders", "Number of shards that the node leads.", &|node| {
            f64::from(node.shard_leaders)
        }),
        each("phoenixmldb_node_shard_copies", "Number of replicas on the node.", &|node| f64::from(node.shard_copies)),
        each(
            "phoenixmldb_node_lag_entries",
            "Largest replication lag among the node's replicas, in log entries.",
            &|n| n.lag_entries as f64,
        ),
        each("phoenixmldb_node_reads_per_second", "Client read requests received by the node.", &|n| {
            load(n).reads_per_s
        }),
        each("phoenixmldb_node_writes_per_second", "Client write requests received by the node.", &|n| {
            load(n).writes_per_s
        }),
        each("phoenixmldb_node_queries_per_second", "Client queries received by the node.", &|node| {
            load(node).queries_per_s
        }),
        each("phoenixmldb_node_cpu_percent", "CPU usage, in percent of one core.", &|n| load(n).cpu_percent),
        each("phoenixmldb_node_memory_bytes", "Resident memory.", &|node| load(node).memory_bytes as f64),
        each(
            "phoenixmldb_node_disk_used_bytes",
            "Used space on the disk that holds the node's data directory.",
            &|node| load(node).disk_used_bytes as f64,
        ),
        each("phoenixmldb_node_disk_total_bytes", "Size of the disk that holds the node's data directory.", &|node| {
            load(node).disk_total_bytes as f64
        }),
        each(
            "phoenixmldb_node_disk_free_bytes",
            "Space available to the node on the disk that holds its data directory.",
            &|node| load(node).disk_free_bytes as f64,
        ),
        each(
            "phoenixmldb_node_behind_seconds",
            "Longest time for which a replica on the node has failed to catch up.",
            &|node| node.behind_ms as f64 / 1e3,
        ),
        each(
            "phoenixmldb_node_clock_offset_seconds",
            "Offset of the node's clock from the majority of nodes; positive when it is ahead.",
            &|node| node.clock_offset_ms as f64 / 1e3,
        ),
        each("phoenixmldb_node_corrupt", "1 once the node has found corrupt data, until it is rebuilt.", &|node| {
            f64::from(snapshot.problems.iter().any(|one| one.kind == "corruption" && one.subject == node.name))
        }),
        Family::gauge(
            "phoenixmldb_shard_leader_imbalance",
            "Difference between the highest and the lowest number of shards led by a data node.",
        )
        .with(&[], imbalance),
    ]
}

fn shards(snapshot: &ClusterSnapshot) -> Vec<Family> {
    let each = |name, help, value: &dyn Fn(&phoenixmldb_proto::admin::ShardView) -> f64| {
        let mut family = Family::gauge(name, help);
        for shard in &snapshot.shards {
            family.add(&[("shard", &shard.id.to_string())], value(shard));
        }
        family
    };
    let mut leader = Family::gauge("phoenixmldb_shard_leader", "1 for the node that leads the shard.");
    let mut replicas = Family::gauge("phoenixmldb_shard_copies", "Replicas of the shard, by state.");
    let mut by_state: BTreeMap<&str, u32> =
        ["ok", "under-replicated", "inconsistent", "unavailable"].into_iter().map(|state| (state, 0)).collect();
    for shard in &snapshot.shards {
        let id = shard.id.to_string();
        if !shard.leader.is_empty() {
            leader.add(&[("shard", &id), ("node", &shard.leader)], 1);
        }
        for state in ["healthy", "lagging", "down", "unknown"] {
            let count = shard.replicas.iter().filter(|replica| replica.state == state).count();
            replicas.add(&[("shard", &id), ("state", state)], count);
        }
        *by_state.entry(&shard.state).or_default() += 1;
    }
    let mut states = Family::gauge("phoenixmldb_shards", "Shards by state.");
    by_state.iter().for_each(|(state, count)| states.add(&[("state", state)], count));
    vec![
        states,
        leader,
        replicas,
        Family::gauge("phoenixmldb_shard_splits_pending", "Shards that running and requested splits will still add.")
            .with(
                &[],
                snapshot
                    .operations
                    .iter()
                    .filter(|one| one.kind() == OperationKind::Split)
                    .map(|one| one.all.saturating_sub(one.done))
                    .sum::<u32>(),
            ),
        Family::gauge("phoenixmldb_copies_moving", "Shard replicas being moved to other nodes.")
            .with(&[], snapshot.moves.len()),
        each(
            "phoenixmldb_shard_lag_entries",
            "Largest replication lag among the shard's replicas, in log entries.",
            &|shard| shard.replicas.iter().map(|replica| replica.lag_entries).max().unwrap_or(0) as f64,
        ),
        each("phoenixmldb_shard_documents", "Number of documents in the shard at the last count.", &|s| {
            s.documents as f64
        }),
        each("phoenixmldb_shard_bytes", "Total size of the shard's documents, in bytes.", &|shard| shard.bytes as f64),
        each("phoenixmldb_shard_requests_per_second", "Requests served by the shard's leader.", &|s| s.requests_per_s),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::admin::{ContainerView, LastBackup, Problem, ReplicaView, ShardView};
    use phoenixmldb_types::exposition::text;

    #[test]
    fn time_without_a_backup_counts_before_the_first_backup() {
        let value = |snapshot: &ClusterSnapshot| {
            let text = text(&families(snapshot));
            text.lines().find_map(|line| line.strip_prefix("phoenixmldb_time_without_backup_seconds ")?.parse().ok())
        };
        let mut snapshot =
            ClusterSnapshot { oldest_member_since_ms: 1_000, taken_ms: 100_000, ..ClusterSnapshot::default() };
        assert_eq!(value(&snapshot), None::<u64>, "there is nothing to back up");
        snapshot.containers.push(ContainerView::default());
        assert_eq!(value(&snapshot), Some(99));
        snapshot.oldest_member_since_ms = 900_000;
        snapshot.nodes.push(NodeView { uptime_s: 70, ..NodeView::default() });
        assert_eq!(value(&snapshot), Some(70), "the members are dated in the future");
        snapshot.last_backup = Some(LastBackup { at_ms: 90_000, ..LastBackup::default() });
        assert_eq!(value(&snapshot), Some(10));
    }

    #[test]
    fn the_cluster_is_shown_in_the_text_format() {
        let snapshot = ClusterSnapshot {
            cluster_id: "a\"b".into(),
            leader: "node1".into(),
            view_age_ms: 1_500,
            nodes: vec![NodeView { name: "node1".into(), state: "down".into(), ..NodeView::default() }],
            shards: vec![ShardView {
                id: 7,
                leader: "node1".into(),
                state: "ok".into(),
                replicas: vec![ReplicaView { state: "healthy".into(), lag_entries: 5, ..ReplicaView::default() }],
                ..ShardView::default()
            }],
            problems: vec![Problem { kind: "disk".into(), ..Problem::default() }],
            ..ClusterSnapshot::default()
        };
        let text = text(&families(&snapshot));
        for line in [
            "# TYPE phoenixmldb_node_up gauge",
            "phoenixmldb_cluster_info{cluster=\"a\\\"b\",incarnation=\"\"} 1",
            "phoenixmldb_cluster_view_age_seconds 1.5",
            "phoenixmldb_node_up{node=\"node1\"} 0",
            "phoenixmldb_node_state{node=\"node1\",state=\"down\"} 1",
            "phoenixmldb_problems{kind=\"disk\"} 1",
            "phoenixmldb_problems{kind=\"clock\"} 0",
            "phoenixmldb_shards{state=\"ok\"} 1",
            "phoenixmldb_shard_leader{shard=\"7\",node=\"node1\"} 1",
            "phoenixmldb_shard_copies{shard=\"7\",state=\"healthy\"} 1",
            "phoenixmldb_shard_lag_entries{shard=\"7\"} 5",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} is missing in\n{text}");
        }
    }
}
