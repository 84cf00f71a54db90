//! The Raft groups follow the settings that operators change, without a restart.

use crate::limits::SETTINGS_SPREAD_MS;
use phoenixmldb_raft::{Groups, Timing, Tuning};
use phoenixmldb_types::{ClusterMap, Settings, boxed};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// The settings that concern Raft groups.
#[must_use]
pub const fn tuning(settings: &Settings) -> Tuning {
    Tuning {
        timing: Timing {
            election_timeout_min_ms: settings.election_timeout_min_ms,
            election_timeout_max_ms: settings.election_timeout_max_ms,
            heartbeat_ms: settings.heartbeat_ms,
        },
        snapshot_threshold: settings.snapshot_threshold,
        max_log_entries: settings.max_log_entries,
        copy_bytes_per_s: settings.copy_bytes_per_s,
    }
}

/// Gives the groups new settings as soon as the cluster map has them. Ends with the groups or with the map.
///
/// Other nodes learn of new timeouts a little earlier or later. Until all have, the groups bear the old and the new ones.
#[boxed]
pub async fn follow_settings(groups: Weak<Groups>, mut map: watch::Receiver<Option<Arc<ClusterMap>>>) {
    loop {
        let wanted = map.borrow_and_update().as_ref().map(|map| tuning(&map.settings));
        let Some(present) = groups.upgrade().map(|groups| groups.tuning()) else { return };
        if let Some((map, groups)) = map.borrow().as_ref().zip(groups.upgrade()) {
            groups.shut_out(&map.shards.abandoned);
        }
        if let Some(wanted) = wanted.filter(|wanted| *wanted != present) {
            let tune = |tuning| groups.upgrade().map(|groups| groups.tune(tuning));
            tune(present.bridge(wanted));
            tokio::time::sleep(Duration::from_millis(SETTINGS_SPREAD_MS)).await;
            if tune(wanted).is_none() {
                return;
            }
            tracing::info!(?wanted, "applied new settings to the Raft groups");
        }
        if map.changed().await.is_err() {
            return;
        }
    }
}
