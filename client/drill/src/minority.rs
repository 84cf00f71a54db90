//! Checks the minority side of a partition: it rejects writes promptly and definitely, and still serves reads.

use crate::error::DrillError;
use crate::limits::{MINORITY_DOCUMENTS, REJECTION_MS_MAX};
use crate::stage::{Stage, ms};
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, ClusterClientOptions, Code, RetryPolicy};
use tokio::time::Instant;

fn names() -> impl Iterator<Item = String> {
    (0..MINORITY_DOCUMENTS).map(|number| format!("minority/{number}.xml"))
}

/// Writes and reads through a node that is partitioned from all others.
pub(crate) async fn check(stage: &Stage<'_>, node: &str) -> Result<(), DrillError> {
    let cluster = stage.watcher.cluster();
    let view = cluster.nodes.iter().find(|view| view.name == node);
    let view = view.ok_or_else(|| DrillError::OutOfReach(node.to_owned()))?;
    let isolated = Client::new(ClusterClientOptions {
        nodes: vec![view.client_address.clone()],
        no_discovery: true,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        ..stage.client.options().clone()
    })?;
    // A stale read needs a replica on the node. This one also opens the connection, which the time limit does not cover.
    for name in names() {
        let shard = stage.client.locate_key(stage.container, &name).await?.shard;
        let mut replicas = cluster.shards.iter().filter(|view| view.id == shard).flat_map(|view| &view.replicas);
        if replicas.any(|replica| replica.node == node) {
            let read = isolated.document_exists_with(stage.container, &name, Consistency::Unspecified).await;
            read.map_err(|error| DrillError::Violation(format!("{node} did not serve a read: {error}")))?;
            break;
        }
    }
    for name in names() {
        let begun = Instant::now();
        let problem = match isolated.put_document(stage.container, &name, "<minority/>").await {
            Ok(_) => "accepted a write".to_owned(),
            Err(error) if error.code() != Some(Code::NoQuorum) => {
                format!("did not reject a write with NO_QUORUM: {error}")
            }
            Err(_) if begun.elapsed() > ms(REJECTION_MS_MAX) => {
                format!("took {} ms to reject a write", begun.elapsed().as_millis())
            }
            Err(_) => continue,
        };
        return Err(DrillError::Violation(format!("{node} {problem}")));
    }
    (stage.tell)(&format!("{node} rejects writes with NO_QUORUM"));
    Ok(())
}

/// Checks, after the partition has healed, that none of the rejected writes was applied.
pub(crate) async fn check_not_applied(client: &Client, container: &str) -> Result<(), DrillError> {
    for name in names() {
        if client.document_exists_with(container, &name, Consistency::Strong).await?.exists {
            return Err(DrillError::Violation(format!("the rejected write of {name} was applied")));
        }
    }
    Ok(())
}
