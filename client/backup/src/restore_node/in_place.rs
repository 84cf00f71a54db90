//! Replaces the replicas of a node that is still running with its disk, one shard at a time.

use crate::job::{Cause, JobError, POLL, snapshot};
use phoenixmldb_client::admin_v1::ShardView;
use phoenixmldb_client::{Client, ClientError, Code};
use std::time::Duration;
use tokio::time::Instant;

/// Whether `RebuildNode` was refused because the node is running.
pub fn is_running(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { error, .. } if error.get("silent_ms").is_some())
}

/// The node at `address` has the backup staged. Returns the number of replicas. Error: one took longer than `limit`.
#[phoenixmldb_types::boxed]
pub async fn replace_replicas(client: &Client, node: &str, address: &str, limit: Duration) -> Result<u32, JobError> {
    let is_here = |shard: &ShardView| shard.replicas.iter().any(|replica| replica.node == node);
    let mut replaced = 0;
    for shard in snapshot(client).await?.shards.into_iter().filter(is_here) {
        let deadline = Instant::now() + limit;
        loop {
            match client.restore_replica(address, shard.id).await {
                Ok(true) => break,
                Ok(false) if Instant::now() < deadline => tokio::time::sleep(POLL).await,
                Ok(false) => {
                    let why = format!("the replica of shard {} is still being rebuilt", shard.id);
                    let next = "phoenixmldb-cluster status --wait caught-up, then repeat with a longer --timeout";
                    return Err(JobError::new(Cause::Timeout, why).next(next));
                }
                Err(error) if error.code() == Some(Code::Refused) && replaced > 0 => {
                    return Err(JobError { is_partial: true, ..error.into() });
                }
                Err(error) => return Err(error.into()),
            }
        }
        replaced += 1;
    }
    Ok(replaced)
}
