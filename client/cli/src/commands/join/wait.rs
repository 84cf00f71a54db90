//! `join --wait`: follows a node on its way into the cluster. The member through which the node joins is asked, on its
//! raft port.

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::peer::{PeerError, greet, look};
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
    /// The node has started. It is not healthy yet, or does not have all its copies of shards.
    Receiving {
        /// Copies that are complete and vote.
        received: usize,
    },
    /// The node is healthy and has all its copies.
    Joined,
}

struct Progress {
    stage: Stage,
    text: String,
}

fn progress(cluster: &ClusterSnapshot, name: &str) -> Progress {
    let at = |stage, text: String| Progress { stage, text: format!("{name}: {text}") };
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
    let learning = copies().filter(|copy| copy.role == "learner").count();
    let received = copies().filter(|copy| copy.role != "learner" && copy.state == "healthy").count();
    let all = copies().count();
    let role = match node.control_role.as_str() {
        "leader" | "follower" => "voter",
        _ => "non-voter",
    };
    let learning = if learning > 0 { format!(", {learning} catching up") } else { String::new() };
    let shards = format!("{received} of {} received{learning}", plural(all, "shard"));
    if !cluster.formed {
        at(Stage::Forming, format!("started ({role}); {}", cluster.formation))
    } else if node.state == "healthy" && received == all {
        at(Stage::Joined, format!("joined ({role}), {shards}"))
    } else {
        at(Stage::Receiving { received }, format!("{} ({role}), {shards}", node.state))
    }
}

/// Returns when the node has joined, and notes each step forward. Error: the deadline passed.
pub(super) async fn wait(
    out: &Out,
    node: &NodeName,
    peer: &str,
    mut cluster_id: Option<ClusterId>,
    deadline: Instant,
) -> Result<(), CliError> {
    let mut furthest = Progress { stage: Stage::Unknown, text: format!("{node}: waiting for {peer}") };
    out.note(&furthest.text);
    loop {
        if cluster_id.is_none()
            && let Ok(known) = greet(peer, None).await
        {
            cluster_id = known.cluster_id.and_then(|id| ClusterId::parse(&id).ok());
        }
        if let Some(cluster) = &cluster_id {
            match look(peer, cluster.as_str()).await {
                Ok(seen) => {
                    let now = progress(&seen, node.as_str());
                    if now.stage > furthest.stage {
                        out.note(&now.text);
                        furthest = now;
                    }
                }
                // The cluster elects a leader, or the member starts: it is asked again.
                Err(PeerError::Refused(_) | PeerError::Unreachable { .. }) => {}
                Err(error @ (PeerError::ClientPort { .. } | PeerError::Stranger { .. })) => {
                    return Err(CliError::new(Exit::Failed, error.to_string()));
                }
            }
        }
        if furthest.stage == Stage::Joined {
            return Ok(());
        }
        if Instant::now() + POLL >= deadline {
            let why = format!("timed out waiting for the node; {}", furthest.text);
            let next = "the join is still recorded; start the node and check: phoenixmldb-cluster members";
            return Err(CliError::new(Exit::Timeout, why).next(next));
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
            ..NodeView::default()
        }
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
