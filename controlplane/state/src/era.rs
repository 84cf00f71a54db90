//! Begins an era as a standby, which both a standby and a primary that steps down do.

use crate::cluster::ClusterState;
use crate::splitting;
use phoenixmldb_types::site::Standby;
use phoenixmldb_types::{ContainerId, MapContainer};
use std::collections::BTreeMap;

pub(crate) fn stored(state: &ClusterState) -> impl Iterator<Item = &MapContainer> {
    state.containers.values().chain(state.deleted.containers.iter().map(|deleted| &deleted.container))
}

/// All stored containers, for an origin.
pub(crate) fn kept_containers(state: &ClusterState) -> BTreeMap<ContainerId, u64> {
    stored(state).map(|one| (one.id, one.index_changes.version)).collect()
}

/// Has the shards start over from the origin of a standby.
pub(crate) fn begin_era(state: &mut ClusterState, standby: Standby, now_ms: u64) {
    // The children of a split would keep versions that their parent removes.
    state.splitting.request = None;
    splitting::cancel(state, None, false, "the role of the cluster has changed", now_ms);
    state.version += 1;
    state.site.era += 1;
    (state.site.hold, state.site.fence) = (None, None);
    state.site.standby = Some(Standby { since_version: state.version, since_ms: now_ms, ..standby });
}
