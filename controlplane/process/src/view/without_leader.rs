//! The cluster as a node shows it while it cannot reach a control leader: the last known view, corrected by which nodes
//! answer this node. Pure.

use phoenixmldb_controller::problems::lost_oracle;
use phoenixmldb_proto::admin::{ClusterSnapshot, ShardView};
use phoenixmldb_proto::states::{NodeStatus, ReplicaRole, ReplicaStatus, ShardStatus};
use std::collections::BTreeSet;

/// Marks the nodes `silent`, which do not answer the node `own`, as suspect. They do not become down, because the fault
/// may be on this side.
pub(crate) fn mark_silent_nodes(cluster: &mut ClusterSnapshot, own: &str, silent: &BTreeSet<String>) {
    let lost_ms = cluster.taken_ms.saturating_sub(cluster.leaderless_ms);
    for node in &mut cluster.nodes {
        let was_well = !matches!(node.state(), NodeStatus::Down | NodeStatus::Suspect);
        if !silent.contains(&node.name) {
            // The node was down when the leader was lost, and answers now.
            if !was_well {
                (node.state, node.reason) = (NodeStatus::Unknown.to_string(), String::new());
            }
            continue;
        }
        node.shard_leaders = 0;
        if node.state() != NodeStatus::Down {
            (node.state, node.reason) = (NodeStatus::Suspect.to_string(), format!("not responding to {own}"));
            node.since_ms = if was_well { lost_ms } else { node.since_ms };
        }
    }
    cluster.shards.iter_mut().for_each(|shard| remove_replicas(shard, silent));
    let gone: Vec<&str> =
        cluster.clock_nodes.iter().filter(|name| silent.contains(*name)).map(String::as_str).collect();
    if let Some(lost) = lost_oracle(cluster.clock_nodes.len(), &gone) {
        cluster.problems.retain(|problem| problem.kind != lost.kind);
        cluster.problems.push(lost);
    }
}

/// Leaves these nodes out of a shard's replicas. Its new leader, if they had the old one, is unknown.
fn remove_replicas(shard: &mut ShardView, silent: &BTreeSet<String>) {
    if silent.contains(&shard.leader) {
        shard.leader.clear();
    }
    let (mut there, mut voting) = (0, 0);
    for replica in &mut shard.replicas {
        if silent.contains(&replica.node) {
            replica.state = ReplicaStatus::Unknown.to_string();
            if replica.role() == ReplicaRole::Leader {
                replica.role = ReplicaRole::Follower.to_string();
            }
        }
        let votes = replica.role() != ReplicaRole::Learner;
        voting += usize::from(votes);
        there += usize::from(
            votes
                && matches!(replica.state(), ReplicaStatus::Healthy | ReplicaStatus::Lagging)
                && replica.behind_ms == 0,
        );
    }
    if there * 2 <= voting {
        shard.state = ShardStatus::Unavailable.to_string();
    } else if there < voting && shard.state() == ShardStatus::Ok {
        shard.state = ShardStatus::UnderReplicated.to_string();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::admin::{NodeView, ReplicaView};

    /// Three nodes with a replica each, as last known. The leader was lost two seconds ago.
    fn last_known(states: [&str; 3]) -> ClusterSnapshot {
        let names = ["node1", "node2", "node3"];
        let node = |(name, state): (&str, &str)| NodeView {
            name: name.to_owned(),
            state: state.to_owned(),
            since_ms: 1_000,
            ..NodeView::default()
        };
        let copy = |(name, state): (&str, &str)| ReplicaView {
            node: name.to_owned(),
            role: if name == "node1" { "leader" } else { "follower" }.to_owned(),
            state: state.to_owned(),
            ..ReplicaView::default()
        };
        let shard = ShardView {
            leader: "node1".to_owned(),
            state: "ok".to_owned(),
            replicas: names.into_iter().zip(states).map(copy).collect(),
            ..ShardView::default()
        };
        ClusterSnapshot {
            taken_ms: 60_000,
            leaderless_ms: 2_000,
            nodes: names.into_iter().zip(states).map(node).collect(),
            shards: vec![shard],
            ..ClusterSnapshot::default()
        }
    }

    /// The last known states of the nodes, the silent nodes, and the result: states of the nodes, state and leader of
    /// the shard.
    type Case = ([&'static str; 3], &'static [&'static str], [&'static str; 3], &'static str, &'static str);

    #[test]
    fn silent_nodes_are_suspect_and_their_replicas_missing() {
        let cases: [Case; 5] = [
            (["healthy"; 3], &[], ["healthy"; 3], "ok", "node1"),
            (["healthy"; 3], &["node1"], ["suspect", "healthy", "healthy"], "under-replicated", ""),
            (["healthy"; 3], &["node1", "node2"], ["suspect", "suspect", "healthy"], "unavailable", ""),
            (["healthy", "down", "healthy"], &["node2"], ["healthy", "down", "healthy"], "under-replicated", "node1"),
            (["healthy", "down", "healthy"], &[], ["healthy", "unknown", "healthy"], "under-replicated", "node1"),
        ];
        for (before, silent, after, shard, leader) in cases {
            let mut cluster = last_known(before);
            mark_silent_nodes(&mut cluster, "node3", &silent.iter().map(ToString::to_string).collect());
            let states: Vec<&str> = cluster.nodes.iter().map(|node| node.state.as_str()).collect();
            assert_eq!(states, after, "{before:?} without {silent:?}");
            let seen = &cluster.shards[0];
            assert_eq!((seen.state.as_str(), seen.leader.as_str()), (shard, leader), "{before:?} without {silent:?}");
        }
    }

    #[test]
    fn a_silent_majority_of_the_oracle_is_a_problem() {
        for (silent, expected) in [(&["node1"][..], &[][..]), (&["node1", "node2"], &["start node1, node2"])] {
            let mut cluster = last_known(["healthy"; 3]);
            cluster.clock_nodes = cluster.nodes.iter().map(|node| node.name.clone()).collect();
            mark_silent_nodes(&mut cluster, "node3", &silent.iter().map(ToString::to_string).collect());
            assert_eq!(Vec::from_iter(cluster.problems.iter().map(|problem| problem.next.as_str())), expected);
        }
    }

    #[test]
    fn a_node_is_suspect_since_the_leader_was_lost() {
        let mut cluster = last_known(["healthy"; 3]);
        mark_silent_nodes(&mut cluster, "node3", &["node1".to_owned()].into());
        let node = &cluster.nodes[0];
        assert_eq!((node.since_ms, node.reason.as_str()), (58_000, "not responding to node3"));
    }
}
