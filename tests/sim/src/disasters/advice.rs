//! An operator who knows only which disks are gone, and otherwise runs the commands that `status` prints.

use crate::world::World;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{AcceptDataLossRequest, RecoverQuorumRequest};
use phoenixmldb_status::attention::attention;
use phoenixmldb_status::{healthy, render};
use phoenixmldb_types::RaftId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest time until the advice has led to a healthy cluster, in simulated time.
const PATIENCE: Duration = Duration::from_secs(100);

/// Time without a control leader after which the operator recovers the control group.
const LEADERLESS: Duration = Duration::from_secs(4);

/// Returns when the cluster is healthy, idle, and has all of its nodes again.
pub(super) async fn follow(world: &Arc<World>) -> Result<(), String> {
    let deadline = Instant::now() + PATIENCE;
    let mut shown = String::new();
    let mut refusal = None;
    while Instant::now() < deadline {
        sleep(Duration::from_millis(500)).await;
        rejoin_removed(world).await;
        let Ok(cluster) = world.operator.snapshot(LEADERLESS).await else {
            shown = "no control leader".to_owned();
            refusal = recover_quorum(world).await.err();
            continue;
        };
        if healthy(&cluster) && cluster.operations.is_empty() && world.has_all_nodes() && world.is_settled() {
            return Ok(());
        }
        shown = format!("{}{:?}", render(&cluster), cluster.operations);
        let findings = attention(&cluster);
        let mut commands =
            findings.iter().filter_map(|finding| Some(finding.next.rsplit_once("phoenixmldb-cluster ")?.1));
        // A node that is only missing is already on its way back.
        let is_needed =
            |command: &&str| command.starts_with("rebuild-node") || command.contains("--accept") || *command == "join";
        if let Some(command) = commands.find(is_needed) {
            refusal = execute(world, command).await.err();
            world.history.note(&format!("operator: {command}: {:?}", refusal.as_ref().map(|error| &error.message)));
        }
    }
    Err(format!("not healthy after {PATIENCE:?}; last refusal: {refusal:?}\n{shown}"))
}

async fn rejoin_removed(world: &Arc<World>) {
    for at in world.places().into_iter().filter(|at| world.map().removed.contains(&RaftId(world.nodes[*at].id))) {
        if world.has_spare_disk(at) {
            world.empty_disk(at).await;
        } else {
            world.retire(at).await;
        }
    }
}

/// The view without a leader is made by the host process, which is not simulated. It advises this command.
async fn recover_quorum(world: &World) -> Result<(), PublicError> {
    let maps = world.places().into_iter().filter_map(|at| world.nodes[at].map.borrow().clone());
    let map = maps.max_by_key(|map| map.version).unwrap_or_else(|| world.map());
    let lost = map.nodes.iter().filter(|node| world.lost().any(|lost| lost.id == node.raft_id.0));
    let request =
        RecoverQuorumRequest { lost_nodes: lost.map(|node| node.name.to_string()).collect(), accept_data_loss: true };
    let answer = world.operator.recover_quorum(&request).await;
    world.history.note(&format!("operator: recover-quorum {:?}: {answer:?}", request.lost_nodes));
    answer.map(drop)
}

/// Makes the calls that the command line makes.
async fn execute(world: &Arc<World>, command: &str) -> Result<(), PublicError> {
    let words: Vec<&str> = command.split(' ').collect();
    let [verb, node, ..] = words[..] else {
        world.join().await;
        sleep(LEADERLESS).await;
        return Ok(());
    };
    let removes = verb == "remove-node";
    if let [.., "--accept-data-loss", groups] = words[..] {
        let request = AcceptDataLossRequest {
            shards: groups.trim_start_matches("shard=").split(',').filter_map(|shard| shard.parse().ok()).collect(),
            oracle: groups == "clock",
            removed_nodes: Vec::from_iter(removes.then(|| node.to_owned())),
            rebuilt_nodes: Vec::from_iter((!removes).then(|| node.to_owned())),
        };
        world.operator.accept_data_loss(&request).await?;
    }
    if removes {
        world.operator.remove(node, false).await.map(drop)
    } else {
        world.operator.replace_disk(node).await.map(drop)
    }
}
