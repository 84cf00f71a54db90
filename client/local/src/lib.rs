//! Clusters of real processes on this machine, and sample data for them. Used by `demo`, tests and benchmarks.

#![allow(missing_docs)] // only our own binaries and tests import this crate

mod cluster;
mod error;
pub mod orders;
mod ports;
mod relay;

pub use cluster::{LocalCluster, LocalNode, sibling};
pub use error::LocalError;
pub use ports::free_ports;
pub use relay::Relay;

use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions};
use phoenixmldb_status::render;
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait for the cluster to reach a state.
const WAIT_LIMIT: Duration = Duration::from_secs(60);

/// Returns a snapshot of the cluster as soon as it is `good`. `what` names that state in the timeout error.
pub async fn wait_for(
    client: &Client,
    what: &str,
    good: impl Fn(&ClusterSnapshot) -> bool,
) -> Result<ClusterSnapshot, LocalError> {
    let deadline = Instant::now() + WAIT_LIMIT;
    loop {
        let last = match client.get_cluster().await {
            Ok(cluster) if good(&cluster) => return Ok(cluster),
            Ok(cluster) => render(&cluster),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            let why = format!("{what} did not happen within {} s; last status:\n{last}", WAIT_LIMIT.as_secs());
            let next = "read the node logs (*.log) next to the data directories";
            return Err(LocalError { is_timeout: true, ..LocalError::new(why, next) });
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// A client of these nodes with default options.
pub fn client(nodes: Vec<String>) -> Result<Client, ClientError> {
    Client::new(ClusterClientOptions { nodes, ..ClusterClientOptions::default() })
}
