//! Reaches a cluster that may still be starting or electing a leader.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, UpgradeView};
use phoenixmldb_client::{Client, ClientError, Code, RetryPolicy};
use phoenixmldb_types::Feature;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two looks at the cluster while a command waits for it to change.
pub const POLL: Duration = Duration::from_millis(100);

/// The cluster as a majority of its controllers has it, if one of the given nodes can reach a majority. Waits for a
/// starting node until the timeout.
#[phoenixmldb_types::boxed]
pub async fn snapshot(client: &Client) -> Result<ClusterSnapshot, ClientError> {
    snapshot_after(client, |_| false).await
}

/// As [`snapshot`], and also waits until a passing state is over.
pub(super) async fn snapshot_after(
    client: &Client,
    is_passing: impl Fn(&ClusterSnapshot) -> bool,
) -> Result<ClusterSnapshot, ClientError> {
    let deadline = Instant::now() + client.options().request_timeout;
    loop {
        let view = client.get_confirmed_cluster().await;
        let may_change = view.as_ref().map_or_else(|error| error.code() == Some(Code::Forming), &is_passing);
        if !may_change || Instant::now() + POLL >= deadline {
            return as_snapshot(view);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Like [`snapshot`], for commands that report a starting node instead of waiting for it.
#[phoenixmldb_types::boxed]
pub async fn current_snapshot(client: &Client) -> Result<ClusterSnapshot, ClientError> {
    as_snapshot(client.get_confirmed_cluster().await)
}

/// A node that is still forming refuses the call, and says in its refusal how far it is: that becomes a snapshot, too.
fn as_snapshot(view: Result<ClusterSnapshot, ClientError>) -> Result<ClusterSnapshot, ClientError> {
    match view {
        Err(ClientError::Refused { error, .. }) if error.code == Code::Forming => Ok(ClusterSnapshot {
            cluster_id: error.get("cluster_id").unwrap_or_default().to_owned(),
            formation: error.message.clone(),
            leaderless_ms: error.get("waiting_ms").and_then(|ms| ms.parse().ok()).unwrap_or(0),
            ..ClusterSnapshot::default()
        }),
        other => other,
    }
}

/// Whether a call for histories or dates has failed because the upgrade from 0.6.0 is not finalized. A refusal does not tell, so the
/// cluster is asked for its generation.
pub(crate) async fn lacks_whole_backups(client: &Client, error: &ClientError) -> bool {
    let Some(code) = error.code() else { return false };
    let is_unfinalized = |upgrade: UpgradeView| upgrade.generation < Feature::WholeBackups.generation();
    code == Code::Unsupported || snapshot(client).await.is_ok_and(|cluster| cluster.upgrade.is_some_and(is_unfinalized))
}

/// A client for many calls in a row. It repeats each call until the call's time is up, so that an election, or a
/// cluster that is restarted node by node, does not end the work half-way. Error: no node can be reached now.
#[phoenixmldb_types::boxed]
pub async fn patient(client: &Client) -> Result<Client, ClientError> {
    match client.get_topology().await {
        // The call has already waited for the node until the timeout.
        Err(error) if error.code() == Some(Code::Forming) => return Err(error),
        Ok(_) | Err(ClientError::Refused { .. }) => {}
        Err(error) => return Err(error),
    }
    let retry_policy =
        RetryPolicy { max_retries: u32::MAX, retry_delay: Duration::from_millis(100), exponential_backoff: true };
    Ok(client.with_retry_policy(retry_policy))
}
