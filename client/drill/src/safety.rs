//! Whether a cluster is well enough for a drill. Pure functions of a snapshot.
//!
//! No drill begins, and none has passed, while [`trouble`] finds something.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView, ShardView};
use phoenixmldb_client::states::{BalanceStatus, NodeStatus, ShardStatus};
use phoenixmldb_status::quorum::{members, votes};

/// What the names of the containers that drills make begin with.
pub const CONTAINERS: &str = "phoenixmldb-drill-";

fn of_node(node: &NodeView) -> Option<String> {
    let reason = if node.reason.is_empty() { String::new() } else { format!(" ({})", node.reason) };
    (node.state() != NodeStatus::Healthy).then(|| format!("{} is {}{reason}", node.name, node.state))
}

fn of_shard(shard: &ShardView, wanted: usize) -> Option<String> {
    let (id, replicas) = (shard.id, shard.replicas.iter().filter(votes).count());
    if !shard.inconsistency.is_empty() {
        return Some(format!("replicas of shard {id} differ"));
    }
    if replicas < wanted {
        return Some(format!("shard {id} has {replicas} of {wanted} replicas"));
    }
    (shard.state() != ShardStatus::Ok).then(|| format!("shard {id} is {}", shard.state))
}

/// Why the cluster is not well. `None`: all nodes are healthy, no replica is missing, and nothing moves.
#[must_use]
pub fn trouble(cluster: &ClusterSnapshot) -> Option<String> {
    if !cluster.formed {
        return Some("the cluster is still bootstrapping".to_owned());
    }
    if !cluster.quorum {
        return Some("the controllers have no reachable quorum".to_owned());
    }
    let wanted = cluster.settings.as_ref().map_or(0, |settings| settings.replication_factor as usize);
    let of_nodes = || members(cluster).find_map(of_node);
    let of_shards = || cluster.shards.iter().find_map(|shard| of_shard(shard, wanted));
    let of_moves = || {
        let one = cluster.moves.first()?;
        Some(format!("a replica of shard {} is moving from {} to {}", one.shard, one.from, one.to))
    };
    let other = || {
        let problem = cluster.problems.iter().find(|problem| problem.level != "notice")?;
        Some(format!("{}: {}", problem.subject, problem.text))
    };
    of_nodes().or_else(of_shards).or_else(of_moves).or_else(other)
}

/// Why no drill may begin, although the cluster is well: it would disturb something, or leave something behind.
#[must_use]
pub fn obstacle(cluster: &ClusterSnapshot) -> Option<String> {
    let state = cluster.balance.as_ref().map(|balance| balance.state());
    match state {
        Some(BalanceStatus::Paused) => {
            return Some("rebalancing is paused, so the cluster could not rebalance after the drill".to_owned());
        }
        Some(BalanceStatus::Running) => return Some("rebalancing is in progress".to_owned()),
        _ => {}
    }
    other_drill(cluster, "")
}

/// The drill that another command runs, or has left unfinished. `own` is the container of this one.
#[must_use]
pub fn other_drill(cluster: &ClusterSnapshot, own: &str) -> Option<String> {
    let is_other = |name: &&str| name.starts_with(CONTAINERS) && (own.is_empty() || !name.starts_with(own));
    let other = cluster.containers.iter().map(|container| container.name.as_str()).find(is_other)?;
    Some(format!(
        "another drill is running, or was killed and left its container behind; if none is running: \
         phoenixmldb-cluster container delete {other}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use phoenixmldb_client::admin_v1::{BalanceView, ContainerView, MoveView, Problem};
    use phoenixmldb_status::quorum::{lost_without, uncontrolled_without};

    type Change = fn(&mut ClusterSnapshot);

    #[test]
    fn no_drill_begins_while_something_is_wrong() {
        assert_eq!(trouble(&cluster()), None);
        let changes: &[(Change, &str)] = &[
            (|seen| seen.formed = false, "the cluster is still bootstrapping"),
            (|seen| seen.quorum = false, "the controllers have no reachable quorum"),
            (
                |seen| (seen.nodes[2].state, seen.nodes[2].reason) = ("down".into(), "no heartbeat for 9 s".into()),
                "node3 is down (no heartbeat for 9 s)",
            ),
            (|seen| seen.nodes[1].state = "draining".into(), "node2 is draining"),
            (|seen| drop(seen.shards[1].replicas.pop()), "shard 1 has 2 of 3 replicas"),
            (|seen| seen.shards[1].replicas[0].role = "learner".into(), "shard 1 has 2 of 3 replicas"),
            (|seen| seen.shards[0].state = "under-replicated".into(), "shard 0 is under-replicated"),
            (|seen| seen.shards[0].inconsistency = "7 keys".into(), "replicas of shard 0 differ"),
            (
                |seen| {
                    seen.moves = vec![MoveView { shard: 2, from: "a".into(), to: "b".into(), ..MoveView::default() }];
                },
                "a replica of shard 2 is moving from a to b",
            ),
            (
                |seen| {
                    let (subject, text, level) = ("clock".into(), "one vote is missing".into(), "error".into());
                    seen.problems = vec![Problem { subject, text, level, ..Problem::default() }];
                },
                "clock: one vote is missing",
            ),
        ];
        for (change, expected) in changes {
            let mut seen = cluster();
            change(&mut seen);
            assert_eq!(trouble(&seen).as_deref(), Some(*expected));
        }
    }

    #[test]
    fn an_announced_node_and_a_notice_are_no_trouble() {
        let mut seen = cluster();
        seen.nodes.push(NodeView { name: "node4".into(), state: "joining".into(), ..NodeView::default() });
        seen.problems = vec![Problem { level: "notice".into(), ..Problem::default() }];
        assert_eq!(trouble(&seen), None);
    }

    #[test]
    fn one_drill_runs_at_a_time_and_none_while_balancing_is_paused() {
        let mut seen = cluster();
        assert_eq!(obstacle(&seen), None);
        let own = format!("{CONTAINERS}1");
        seen.containers = vec![ContainerView { name: format!("{own}-restored"), ..ContainerView::default() }];
        assert!(obstacle(&seen).unwrap().ends_with(&format!("container delete {own}-restored")));
        assert_eq!(other_drill(&seen, &own), None);
        for state in ["paused", "running"] {
            let balance = BalanceView { state: state.into(), ..BalanceView::default() };
            assert!(obstacle(&ClusterSnapshot { balance: Some(balance), ..cluster() }).is_some(), "{state}");
        }
    }

    #[test]
    fn a_majority_of_every_group_has_to_survive() {
        let (mut seen, one) = (cluster(), ["node1".to_owned()]);
        let two = ["node1".to_owned(), "node2".to_owned()];
        assert_eq!((lost_without(&seen, &one), uncontrolled_without(&seen, &one)), (None, None));
        assert_eq!(lost_without(&seen, &two).unwrap(), "shard 0 has no quorum without node1, node2");
        assert_eq!(uncontrolled_without(&seen, &two).unwrap(), "the controllers have no quorum without node1, node2");
        seen.clock_nodes = vec!["node1".into()];
        assert_eq!(lost_without(&seen, &one).unwrap(), "the timestamp oracle has no quorum without node1");
        seen.shards[2].replicas[2].behind_ms = 20_000;
        assert_eq!(lost_without(&seen, &one).unwrap(), "shard 2 has no quorum without node1", "a copy is behind");
    }
}
