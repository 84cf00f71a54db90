//! Keeps the snapshot of a backup readable for as long as the backup makes progress.

use crate::job::Activity;
use phoenixmldb_client::Client;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Time between two renewals, in seconds: a tenth of the time for which the cluster honors a pin.
const RENEWAL_INTERVAL_S: u64 = 30;

/// Dropping it lets the pin lapse.
pub(super) struct Pin {
    _renewals: JoinSet<()>,
}

/// Renews at once, and then after each period with progress. `renew` returns whether it has succeeded.
async fn renew_while_active<F: Future<Output = bool>>(activity: Activity, renew: impl Fn() -> F) {
    let mut renewed_for = None;
    loop {
        let next = Instant::now() + Duration::from_secs(RENEWAL_INTERVAL_S);
        let advanced_at = Some(activity.advanced_at());
        if advanced_at != renewed_for && tokio::time::timeout_at(next, renew()).await == Ok(true) {
            renewed_for = advanced_at;
        }
        tokio::time::sleep_until(next).await;
    }
}

impl Pin {
    /// A failed renewal is only repeated, because a backup notices by itself when versions are gone.
    pub(super) fn hold(client: &Client, timestamp: u64, activity: &Activity) -> Self {
        let client = client.clone();
        let renew = move || {
            let client = client.clone();
            async move { client.pin_snapshot(timestamp).await.is_ok() }
        };
        let mut renewals = JoinSet::new();
        renewals.spawn(renew_while_active(activity.clone(), renew));
        Self { _renewals: renewals }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn a_pin_is_renewed_only_after_progress() {
        let (activity, renewals) = (Activity::default(), Cell::new(0));
        let renew = || std::future::ready(renewals.replace(renewals.get() + 1) > 0);
        let mut holding = std::pin::pin!(renew_while_active(activity.clone(), renew));
        let hour = Duration::from_secs(3_601);
        assert!(tokio::time::timeout(hour, &mut holding).await.is_err());
        assert_eq!(renewals.get(), 2, "only the first one, which failed, is repeated");
        activity.advance();
        assert!(tokio::time::timeout(hour, &mut holding).await.is_err());
        assert_eq!(renewals.get(), 3);
    }
}
