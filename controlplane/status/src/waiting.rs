//! The conditions that `status --wait` waits for. Pure.

use crate::advice::{Advice, out_of_service};
use crate::facts::announced;
use crate::health::{balanced, healthy};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView};
use phoenixmldb_proto::states::{NodeStatus, OperationKind, OperationStatus, ReplicaRole, ReplicaStatus};

/// Time after `join` for which a node that has not started is waited for, in milliseconds: long enough for a server that
/// was started next, and short enough that an abandoned join does not make the default timeout expire.
const START_MS_MAX: u64 = 15_000;

/// A state of the cluster that can be waited for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    /// Healthy, except that running nodes may be in maintenance.
    CaughtUp,
    /// Healthy, and no joining node is still waiting for its first data.
    Healthy,
    /// Healthy, and no replica or leader needs to move.
    Balanced,
}

impl Goal {
    #[must_use]
    pub fn is_reached(self, cluster: &ClusterSnapshot) -> bool {
        let is_well = match self {
            Self::CaughtUp => healthy(&without_maintenance(cluster)),
            Self::Healthy => healthy(cluster),
            Self::Balanced => healthy(cluster) && balanced(cluster),
        };
        is_well && awaited_data(cluster).is_none()
    }

    /// What prevents this state, where the status text does not make it obvious.
    #[must_use]
    pub fn obstacle(self, cluster: &ClusterSnapshot) -> Option<Advice> {
        let maintained =
            cluster.nodes.iter().find(|node| node.state() == NodeStatus::Maintenance && self != Self::CaughtUp);
        maintained
            .and_then(|node| out_of_service(cluster, node))
            .or_else(|| Some(Advice { what: awaited_data(cluster)?, next: "phoenixmldb-cluster ops ls".to_owned() }))
    }
}

/// The cluster as if maintenance had ended on every running node whose replicas keep up.
fn without_maintenance(cluster: &ClusterSnapshot) -> ClusterSnapshot {
    let mut resumed = cluster.clone();
    for node in resumed.nodes.iter_mut().filter(|node| node.state() == NodeStatus::Maintenance) {
        let mut replicas = cluster.shards.iter().flat_map(|shard| &shard.replicas);
        if replicas.all(|replica| {
            replica.node != node.name || (replica.state() == ReplicaStatus::Healthy && !replica.lag_unknown)
        }) {
            node.state = NodeStatus::Healthy.to_string();
        }
    }
    resumed
}

/// Describes data that the cluster is about to give to a joining node. Data that cannot move is not waited for.
fn awaited_data(cluster: &ClusterSnapshot) -> Option<String> {
    let is_starting =
        |node: &&NodeView| announced(node) && cluster.taken_ms.saturating_sub(node.since_ms) < START_MS_MAX;
    if let Some(node) = cluster.nodes.iter().find(is_starting) {
        return Some(format!("{} has not started yet", node.name));
    }
    let mut running = cluster.operations.iter().filter(|operation| operation.state() == OperationStatus::Running);
    if running.any(|operation| operation.kind() == OperationKind::Copies) {
        return Some("replicas are still being created".to_owned());
    }
    let will_move = cluster.balance.as_ref().is_some_and(|balance| !balance.balanced && balance.waits_for.is_empty());
    let is_empty = |node: &&NodeView| {
        let mut replicas = cluster.shards.iter().flat_map(|shard| &shard.replicas);
        node.data
            && !announced(node)
            && !replicas.any(|replica| replica.node == node.name && replica.role() != ReplicaRole::Learner)
    };
    let empty = cluster.nodes.iter().find(is_empty).filter(|_| will_move)?;
    Some(format!("{} has not received a replica yet", empty.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use phoenixmldb_proto::admin::{BalanceView, OperationView};

    fn operation(kind: &str, node: &str, state: &str) -> OperationView {
        OperationView { kind: kind.into(), node: node.into(), state: state.into(), ..OperationView::default() }
    }

    #[test]
    fn a_joining_node_is_awaited_until_it_has_data() {
        let mut cluster = fixture::healthy();
        let since_ms = cluster.taken_ms;
        let (name, state) = ("node4".into(), "joining".into());
        cluster.nodes.push(NodeView { name, state, since_ms, data: true, ..NodeView::default() });
        assert!(!Goal::Healthy.is_reached(&cluster) && !Goal::Balanced.is_reached(&cluster));
        cluster.taken_ms += START_MS_MAX;
        assert!(Goal::Healthy.is_reached(&cluster), "the join was abandoned");

        (cluster.nodes[3].state, cluster.nodes[3].raft_id) = ("healthy".into(), "4".into());
        cluster.balance = Some(BalanceView::default());
        assert_eq!(Goal::Healthy.obstacle(&cluster).unwrap().what, "node4 has not received a replica yet");
        let mut paused = cluster.clone();
        paused.balance = Some(BalanceView { waits_for: "rebalancing was paused".into(), ..BalanceView::default() });
        assert!(Goal::Healthy.is_reached(&paused));
        cluster.shards[0].replicas[2].node = "node4".into();
        assert!(Goal::Healthy.is_reached(&cluster) && !Goal::Balanced.is_reached(&cluster));
    }

    #[test]
    fn missing_replicas_are_awaited_only_if_they_can_be_created() {
        for (state, is_reached) in [("running", false), ("waiting", true)] {
            let cluster = ClusterSnapshot { operations: vec![operation("copies", "", state)], ..fixture::healthy() };
            assert_eq!(Goal::Balanced.is_reached(&cluster), is_reached, "{state}");
        }
    }

    #[test]
    fn a_node_in_maintenance_can_be_caught_up_but_not_healthy() {
        let mut cluster = fixture::healthy();
        cluster.nodes[0].state = "maintenance".into();
        cluster.operations.push(operation("maintenance", "node1", "ready"));
        assert!(Goal::CaughtUp.is_reached(&cluster) && !Goal::Healthy.is_reached(&cluster));
        assert!(Goal::Healthy.obstacle(&cluster).unwrap().next.ends_with("node resume node1"));
        cluster.shards[0].replicas[0].state = "lagging".into();
        assert!(!Goal::CaughtUp.is_reached(&cluster));
    }
}
