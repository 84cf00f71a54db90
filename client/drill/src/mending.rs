//! Undoes what a drill has done, however the drill has ended, and waits until the cluster is as well as before.

use crate::error::DrillError;
use crate::guest::Guest;
use crate::safety::trouble;
use crate::stage::{Stage, Undo};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Undoes everything. Returns what is left to do by hand, because it failed or took longer than `limit`.
pub(crate) async fn mend(stage: &Stage<'_>, limit: Duration) -> Vec<String> {
    let all = std::mem::take(&mut *stage.undo.lock());
    let (mut left, mut later) = (Vec::new(), Vec::new());
    // Servers come first: the cluster needs them for everything else.
    for undo in all {
        match undo {
            Undo::Server(broken) => left.extend(broken.mend().await.err().map(|error| error.to_string())),
            other => later.push(other),
        }
    }
    stage.watcher.set_broken(false);
    for undo in later.into_iter().rev() {
        let (what, next) = match &undo {
            Undo::Guest(guest) => (
                format!("{} still exists, with process {}", guest.name, guest.pid()),
                format!("phoenixmldb-cluster remove-node {}", guest.name),
            ),
            Undo::Pins => {
                ("shard leaders stay pinned for a minute".to_owned(), "phoenixmldb-cluster rebalance".to_owned())
            }
            Undo::Container(name) => {
                (format!("container {name} still exists"), format!("phoenixmldb-cluster container delete {name}"))
            }
            Undo::Switchover(_) => {
                ("the roles may still be swapped".to_owned(), "phoenixmldb-cluster standby status".to_owned())
            }
            Undo::Server(_) => continue,
        };
        let why = match timeout(limit, Box::pin(undone(stage, undo))).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {} s", limit.as_secs()),
        };
        left.push(format!("{what}: {why}; {next}"));
    }
    left
}

async fn undone(stage: &Stage<'_>, undo: Undo) -> Result<(), DrillError> {
    match undo {
        Undo::Server(broken) => broken.mend().await,
        Undo::Guest(guest) => remove(stage, guest).await,
        Undo::Pins => stage.unpin().await,
        Undo::Switchover(home) => crate::sites::switch_back(stage, &home).await,
        Undo::Container(name) => Ok(stage.client.delete_container(&name, true).await.map(drop)?),
    }
}

async fn remove(stage: &Stage<'_>, mut guest: Guest) -> Result<(), DrillError> {
    if stage.watcher.cluster().nodes.iter().any(|node| node.name == guest.name) {
        (stage.tell)(&format!("removing {}", guest.name));
    }
    stage.remove(&guest.name).await?;
    guest.stop().await?;
    // A node that was just starting may have joined after its removal.
    stage.remove(&guest.name).await?;
    guest.delete()
}

/// Returns when the cluster is well again, and how long that took. Then it evens out the nodes, if they were even before.
pub(crate) async fn recovered(stage: &Stage<'_>, was_balanced: bool) -> Result<Duration, DrillError> {
    let mended = Instant::now();
    let victims = stage.plan.stops();
    let is_well = |cluster: &ClusterSnapshot| {
        // The controllers miss a node only after a while, so each has to have been heard of since.
        let heard_ms = mended.elapsed().as_millis();
        let is_heard = |name: &String| {
            cluster.nodes.iter().any(|node| node.name == *name && u128::from(node.last_seen_ms) < heard_ms)
        };
        trouble(cluster).is_none() && victims.iter().all(is_heard)
    };
    stage.watcher.until(is_well).await;
    let took = mended.elapsed();
    if was_balanced {
        stage.even_out().await?;
        stage.watcher.until(is_well).await;
    }
    Ok(took)
}
