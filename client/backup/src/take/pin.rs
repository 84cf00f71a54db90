//! Keeps the snapshot of a backup readable for as long as the backup runs.

use phoenixmldb_client::Client;
use std::time::Duration;
use tokio::task::JoinSet;

/// Time between two renewals, in seconds: a tenth of the time for which the cluster honors a pin.
const RENEWAL_INTERVAL_S: u64 = 30;

/// Dropping it lets the pin lapse.
pub(super) struct Pin {
    _renewals: JoinSet<()>,
}

impl Pin {
    /// Failures are ignored. The cluster may run an earlier release, and a backup notices by itself when versions are gone.
    pub(super) fn hold(client: &Client, timestamp: u64) -> Self {
        let client = client.clone();
        let mut renewals = JoinSet::new();
        renewals.spawn(async move {
            let period = Duration::from_secs(RENEWAL_INTERVAL_S);
            loop {
                let next = tokio::time::Instant::now() + period;
                drop(tokio::time::timeout_at(next, client.pin_snapshot(timestamp)).await);
                tokio::time::sleep_until(next).await;
            }
        });
        Self { _renewals: renewals }
    }
}
