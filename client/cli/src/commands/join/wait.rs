//! `join --wait`: follows a node on its way into the cluster. The member through which the node joins is asked, on its
//! raft port.

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_client::admin_v1::{BalanceView, ClusterSnapshot, OperationView};
use phoenixmldb_client::peer::{PeerError, greet, look};
use phoenixmldb_client::states::{
    BalanceStatus, ControlRole, NodeStatus, OperationKind, OperationStatus, ReplicaRole, ReplicaStatus,
};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{ClusterId, NodeName};
use std::time::Duration;
use tokio::time::Instant;

/// Time between two calls to a peer while a command waits for it, or for the node.
pub(super) const POLL: Duration = Duration::from_millis(200);

/// How far a node is. A later stage is greater.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Stage {
    /// The cluster does not know the node.
    Unknown,
    /// There is no cluster yet.
    Forming,
    /// The node was announced, and has not started.
    Announced,
    /// The node has started. It is not healthy yet, or does not have its share of the replicas.
    Receiving {
        /// Copies that are complete and vote.
        received: usize,
    },
    /// The node is healthy, and no more replicas are due to move to it.
    Joined,
}

struct Progress {
    stage: Stage,
    text: String,
    /// The operation that is expected to give the node more replicas.
    operation: Option<Operation>,
}

struct Operation {
    /// As shown by `ops ls`.
    id: String,
    /// Why it is not making progress; empty if it is.
    waits_for: String,
}

/// Whether rebalancing is running, or will move replicas without an operator as soon as nothing is in the way.
fn will_rebalance(balance: &BalanceView) -> bool {
    let is_uneven = balance.copies_percent.max(balance.bytes_percent) > balance.threshold_percent;
    match balance.state() {
        BalanceStatus::Running => true,
        BalanceStatus::Automatic => !balance.balanced && (is_uneven || balance.waits_for.is_empty()),
        _ => false,
    }
}

/// The operation that may still move replicas to a data node.
fn pending(cluster: &ClusterSnapshot, name: &str) -> Option<Operation> {
    let brings_replicas = |operation: &&OperationView| match operation.kind() {
        OperationKind::Rebuild if operation.node == name => true,
        OperationKind::Rebuild | OperationKind::Remove | OperationKind::Copies => {
            operation.state() == OperationStatus::Running || operation.steps.iter().any(|step| step.to == name)
        }
        _ => false,
    };
    if let Some(operation) = cluster.operations.iter().find(brings_replicas) {
        return Some(Operation { id: operation.id.clone(), waits_for: operation.waits_for.clone() });
    }
    let balance = cluster.balance.as_ref().filter(|balance| will_rebalance(balance))?;
    Some(Operation { id: "rebalance".to_owned(), waits_for: balance.waits_for.clone() })
}

fn progress(cluster: &ClusterSnapshot, name: &str) -> Progress {
    let at = |stage, text: String| Progress { stage, text: format!("{name}: {text}"), operation: None };
    let Some(node) = cluster.nodes.iter().find(|node| node.name == name) else {
        return if cluster.formed {
            at(Stage::Unknown, "not known to the cluster yet".to_owned())
        } else {
            at(Stage::Forming, cluster.formation.clone())
        };
    };
    if node.raft_id.is_empty() {
        return at(Stage::Announced, "not started".to_owned());
    }
    let copies = || cluster.shards.iter().flat_map(|shard| &shard.replicas).filter(|copy| copy.node == name);
    let learning = copies().filter(|copy| copy.role() == ReplicaRole::Learner).count();
    let received =
        copies().filter(|copy| copy.role() != ReplicaRole::Learner && copy.state() == ReplicaStatus::Healthy).count();
    let all = copies().count();
    let role = match node.control_role() {
        ControlRole::Leader | ControlRole::Follower => "voter",
        _ => "non-voter",
    };
    let learning = if learning > 0 { format!(", {learning} catching up") } else { String::new() };
    let shards = format!("{received} of {} received{learning}", plural(all, "shard"));
    let operation = pending(cluster, name).filter(|_| node.data);
    if !cluster.formed {
        at(Stage::Forming, format!("started ({role}); {}", cluster.formation))
    } else if node.state() == NodeStatus::Healthy && received == all && operation.is_none() {
        at(Stage::Joined, format!("joined ({role}), {shards}"))
    } else {
        let more = if operation.is_some() && received == all { ", waiting for more" } else { "" };
        Progress { operation, ..at(Stage::Receiving { received }, format!("{} ({role}), {shards}{more}", node.state)) }
    }
}

/// Why a data node that has joined was given no replicas.
fn why_empty<'a>(cluster: &'a ClusterSnapshot, name: &str) -> Option<&'a str> {
    cluster.nodes.iter().find(|node| node.name == name && node.data && node.shard_copies == 0)?;
    Some(cluster.balance.as_ref()?.waits_for.as_str()).filter(|why| !why.is_empty())
}

fn timed_out(latest: &Progress) -> CliError {
    let text = &latest.text;
    let Some(Operation { id, waits_for }) = &latest.operation else {
        let next = match latest.stage {
            Stage::Unknown | Stage::Forming | Stage::Announced => {
                "the join is still recorded; start the node and check: phoenixmldb-cluster members"
            }
            Stage::Receiving { .. } | Stage::Joined => "the join continues: phoenixmldb-cluster status --wait healthy",
        };
        return CliError::new(Exit::Timeout, format!("timed out waiting for the node; {text}")).next(next);
    };
    let obstacle = if waits_for.is_empty() { String::new() } else { format!("; {waits_for}") };
    CliError::new(Exit::Timeout, format!("timed out waiting for operation {id}; {text}{obstacle}"))
        .next(format!("the join continues: phoenixmldb-cluster ops wait {id}"))
}

/// Returns when the node has joined, and notes each step forward. Error: the deadline passed.
pub(super) async fn wait(
    out: &Out,
    node: &NodeName,
    peer: &str,
    mut cluster_id: Option<ClusterId>,
    deadline: Instant,
) -> Result<(), CliError> {
    let mut latest = Progress { stage: Stage::Unknown, text: format!("{node}: waiting for {peer}"), operation: None };
    let mut furthest = Stage::Unknown;
    out.note(&latest.text);
    loop {
        if cluster_id.is_none()
            && let Ok(known) = greet(peer, None).await
        {
            cluster_id = known.cluster_id.and_then(|id| ClusterId::parse(&id).ok());
        }
        if let Some(cluster) = &cluster_id {
            match look(peer, cluster.as_str(), node).await {
                Ok(seen) => {
                    let now = progress(&seen, node.as_str());
                    // The balance in the first snapshot that shows the node as healthy may predate its heartbeat.
                    if now.stage == Stage::Joined && latest.stage == Stage::Joined {
                        out.note(&now.text);
                        if let Some(why) = why_empty(&seen, node.as_str()) {
                            out.note(&format!("note: no replicas are moving to {node}: {why}"));
                        }
                        return Ok(());
                    }
                    if now.stage > furthest && now.stage != Stage::Joined {
                        out.note(&now.text);
                        furthest = now.stage.clone();
                    }
                    latest = now;
                }
                // The cluster elects a leader, or the member starts: it is asked again.
                Err(PeerError::Refused(_) | PeerError::Unreachable { .. }) => {}
                Err(error @ (PeerError::ClientPort { .. } | PeerError::Stranger { .. })) => {
                    return Err(CliError::new(Exit::Failed, error.to_string()));
                }
            }
        }
        if Instant::now() + POLL >= deadline {
            return Err(timed_out(&latest));
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::{NodeView, ReplicaView, ShardView};

    fn cluster(nodes: Vec<NodeView>, copies: &[(&str, &str)]) -> ClusterSnapshot {
        let copy = |(role, state): &(&str, &str)| ShardView {
            replicas: vec![ReplicaView {
                node: "node4".into(),
                role: (*role).into(),
                state: (*state).into(),
                ..ReplicaView::default()
            }],
            ..ShardView::default()
        };
        ClusterSnapshot { formed: true, nodes, shards: copies.iter().map(copy).collect(), ..ClusterSnapshot::default() }
    }

    fn node(raft_id: &str, state: &str, role: &str) -> NodeView {
        NodeView {
            name: "node4".into(),
            raft_id: raft_id.into(),
            state: state.into(),
            control_role: role.into(),
            data: true,
            ..NodeView::default()
        }
    }

    #[test]
    fn a_node_has_not_joined_while_replicas_are_due_to_move_to_it() {
        let healthy = cluster(vec![node("4", "healthy", "data")], &[]);
        for (state, copies_percent, waits_for, is_pending) in [
            ("automatic", 33.0, "", true),
            ("automatic", 33.0, "node2 is not responding", true),
            ("running", 0.0, "", true),
            ("automatic", 8.0, "the imbalance of 8% does not exceed the threshold of 10%", false),
            ("paused", 33.0, "rebalancing was paused by an operator", false),
        ] {
            let balance = BalanceView {
                state: state.into(),
                waits_for: waits_for.into(),
                copies_percent,
                threshold_percent: 10.0,
                ..BalanceView::default()
            };
            let cluster = ClusterSnapshot { balance: Some(balance), ..healthy.clone() };
            let seen = progress(&cluster, "node4");
            assert_eq!(seen.stage != Stage::Joined, is_pending, "{state}: {waits_for}");
            if is_pending {
                let why = timed_out(&seen).why;
                assert!(why.contains("operation rebalance") && why.ends_with(waits_for), "{why}");
            } else {
                assert_eq!(why_empty(&cluster, "node4"), Some(waits_for));
            }
        }
        let rebuild = OperationView {
            id: "rebuild-node4".into(),
            kind: "rebuild".into(),
            node: "node4".into(),
            ..OperationView::default()
        };
        let seen = progress(&ClusterSnapshot { operations: vec![rebuild], ..healthy }, "node4");
        assert!(timed_out(&seen).why.contains("operation rebuild-node4"));
    }

    #[test]
    fn every_step_into_the_cluster_is_told_once() {
        let forming =
            ClusterSnapshot { formation: "forming, 1/3, waiting for node3".into(), ..ClusterSnapshot::default() };
        let steps = [
            (cluster(vec![], &[]), "node4: not known to the cluster yet"),
            (forming, "node4: forming, 1/3, waiting for node3"),
            (cluster(vec![node("", "joining", "data")], &[]), "node4: not started"),
            (
                cluster(vec![node("4", "joining", "data")], &[("learner", "unknown"), ("learner", "healthy")]),
                "node4: joining (non-voter), 0 of 2 shards received, 2 catching up",
            ),
            (
                cluster(vec![node("4", "healthy", "data")], &[("follower", "healthy"), ("learner", "healthy")]),
                "node4: healthy (non-voter), 1 of 2 shards received, 1 catching up",
            ),
            (
                cluster(vec![node("4", "healthy", "follower")], &[("follower", "healthy"), ("leader", "healthy")]),
                "node4: joined (voter), 2 of 2 shards received",
            ),
        ];
        let seen: Vec<Progress> = steps.iter().map(|(cluster, _)| progress(cluster, "node4")).collect();
        for ((_, text), step) in steps.iter().zip(&seen) {
            assert_eq!(step.text, *text);
        }
        assert!(seen.is_sorted_by(|a, b| a.stage < b.stage));
        assert_eq!(seen.last().unwrap().stage, Stage::Joined);
    }
}
