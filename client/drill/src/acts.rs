//! What each drill does to the cluster, step by step.

use crate::catalogue::Drill;
use crate::compare;
use crate::error::DrillError;
use crate::guest::Guest;
use crate::limits::{HOLD_MS, SLOW_WRITE_MS, WITHOUT_CONTROLLERS_MS};
use crate::minority;
use crate::overload;
use crate::plan::far_end;
use crate::safety::trouble;
use crate::stage::{Stage, Undo, ms};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, SplitShardRequest};
use phoenixmldb_client::states::NodeStatus;
use phoenixmldb_types::drill::Faults;
use tokio::time::sleep;

/// Runs the drill. Returns when what it has broken can be mended.
pub(crate) async fn act(stage: &Stage<'_>) -> Result<(), DrillError> {
    match stage.plan.drill {
        Drill::Leadership => {
            for node in &stage.plan.nodes {
                stage.lead(node).await?;
            }
            Ok(())
        }
        Drill::Rebalance => {
            stage.lead(&stage.plan.nodes[0]).await?;
            stage.unpin().await?;
            stage.even_out().await
        }
        Drill::Restore => Box::pin(compare::act(stage)).await,
        Drill::Pause | Drill::Failover | Drill::ZoneLoss => {
            stop_servers(stage)?;
            others_lead(stage).await;
            Ok(())
        }
        Drill::Partition => {
            let one_way = Faults { cuts_outgoing: true, ..Faults::default() };
            disturb(stage, one_way.clone(), "outgoing traffic to other nodes is blocked").await?;
            disturb(stage, Faults { cuts_incoming: true, ..one_way }, "traffic is blocked in both directions").await?;
            Box::pin(minority::check(stage, &stage.plan.nodes[0])).await
        }
        Drill::BrokenLink => break_link(stage).await,
        Drill::SlowDisk => {
            let slow = Faults { write_delay_ms: SLOW_WRITE_MS, ..Faults::default() };
            disturb(stage, slow, &format!("each write is delayed by {SLOW_WRITE_MS} ms")).await
        }
        Drill::ControllersDown => {
            stop_servers(stage)?;
            sleep(ms(WITHOUT_CONTROLLERS_MS)).await;
            Ok(())
        }
        Drill::AddNode => add_node(stage).await.map(drop),
        Drill::SiteFailover => Box::pin(crate::sites::act(stage)).await,
        Drill::Split => split(stage).await,
        Drill::Overload => Box::pin(overload::act(stage)).await,
        Drill::RemoveNode => {
            let name = add_node(stage).await?;
            // What counts is the removal.
            stage.load.mark();
            (stage.tell)(&format!("removing {name}"));
            stage.remove(&name).await
        }
    }
}

async fn break_link(stage: &Stage<'_>) -> Result<(), DrillError> {
    let cluster = stage.watcher.cluster();
    let victim = &stage.plan.nodes[0];
    let peer = far_end(&cluster, victim).ok_or_else(|| DrillError::OutOfReach(victim.clone()))?;
    let faults = Faults { cuts_link_to: Some(peer.peer_address.clone()), ..Faults::default() };
    disturb(stage, faults, &format!("{victim} cannot connect to {}", peer.name)).await?;
    stage.watcher.until(|cluster: &ClusterSnapshot| cluster.problems.iter().any(|one| one.kind == "network")).await;
    (stage.tell)("status names the broken link");
    Ok(())
}

async fn split(stage: &Stage<'_>) -> Result<(), DrillError> {
    let parent = stage.plan.shard;
    stage.client.split_shard(SplitShardRequest { shard: parent, ..SplitShardRequest::default() }).await?;
    let is_split = |cluster: &ClusterSnapshot| {
        cluster.shards.iter().all(|shard| Some(shard.id) != parent) && trouble(cluster).is_none()
    };
    stage.watcher.until(is_split).await;
    (stage.tell)("two new shards have taken its place");
    sleep(ms(HOLD_MS)).await;
    Ok(())
}

/// Returns a while after other nodes have taken over.
async fn others_lead(stage: &Stage<'_>) {
    let is_led = |cluster: &ClusterSnapshot| {
        let led = |leader: &String| !leader.is_empty() && !stage.plan.nodes.contains(leader);
        cluster.shards.iter().all(|shard| led(&shard.leader))
    };
    stage.watcher.until(is_led).await;
    (stage.tell)("other nodes lead all shards");
    sleep(ms(HOLD_MS)).await;
}

/// Breaks a part of the servers, which run on.
async fn disturb(stage: &Stage<'_>, faults: Faults, what: &str) -> Result<(), DrillError> {
    stage.watcher.set_broken(true);
    for node in &stage.plan.nodes {
        stage.undo_later(Undo::Server(stage.server(node)?.disturb(faults.clone())?));
    }
    (stage.tell)(what);
    others_lead(stage).await;
    Ok(())
}

fn stop_servers(stage: &Stage<'_>) -> Result<(), DrillError> {
    stage.watcher.set_broken(true);
    for node in &stage.plan.nodes {
        let server = stage.server(node)?;
        let broken = if stage.plan.drill == Drill::Pause { server.pause() } else { server.kill() };
        stage.undo_later(Undo::Server(broken?));
    }
    Ok(())
}

/// Starts another node, and waits until it has its share. Returns its name.
async fn add_node(stage: &Stage<'_>) -> Result<String, DrillError> {
    let (beside, cluster) = (stage.server(&stage.plan.nodes[0])?, stage.watcher.cluster());
    let guest = Guest::new(beside, &cluster);
    let (name, join) = (guest.name.clone(), guest.join_line());
    stage.undo_later(Undo::Guest(guest));
    stage.program.run(&join.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    for undo in stage.undo.lock().iter_mut() {
        if let Undo::Guest(guest) = undo {
            guest.start(beside)?;
        }
    }
    let is_member = |cluster: &ClusterSnapshot| {
        cluster.nodes.iter().any(|node| node.name == name && node.state() == NodeStatus::Healthy)
    };
    stage.watcher.until(is_member).await;
    (stage.tell)(&format!("{name} has joined"));
    stage.even_out().await?;
    let has_replicas = |cluster: &ClusterSnapshot| {
        let node = cluster.nodes.iter().find(|node| node.name == name);
        trouble(cluster).is_none() && node.is_some_and(|node| node.shard_copies > 0)
    };
    stage.watcher.until(has_replicas).await;
    (stage.tell)(&format!("{name} has received its replicas"));
    Ok(name)
}
