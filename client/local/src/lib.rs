//! Clusters of real processes on this machine, and load on them: for `demo`, and for tests and benchmarks.

pub mod local;
pub mod orders;

pub use phoenixmldb_drills::load;

use crate::error::CliError;
use crate::exit::Exit;
use crate::status::render;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::{Client, ClusterClientOptions};
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait for the cluster to reach a state.
const WAIT_LIMIT: Duration = Duration::from_secs(60);

/// Returns the cluster as soon as it is `good`. Error: it was not in time. `what` names the state in the message.
pub async fn wait_for(
    client: &Client,
    what: &str,
    good: impl Fn(&ClusterSnapshot) -> bool,
) -> Result<ClusterSnapshot, CliError> {
    let deadline = Instant::now() + WAIT_LIMIT;
    loop {
        let last = match client.get_cluster().await {
            Ok(cluster) if good(&cluster) => return Ok(cluster),
            Ok(cluster) => render(&cluster),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            let what = format!("{what} did not happen within {} s; last seen:\n{last}", WAIT_LIMIT.as_secs());
            return Err(CliError::new(Exit::Timeout, what));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A client of these nodes with default options.
pub fn client(nodes: Vec<String>) -> Result<Client, CliError> {
    Ok(Client::new(ClusterClientOptions { nodes, ..ClusterClientOptions::default() })?)
}
