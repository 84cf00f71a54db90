//! Lost disks that were given up before release 0.6.0, which only events tell of.

use crate::cluster::ClusterState;
use phoenixmldb_types::NodeName;

/// Whether `former`, which is draining without a record of its removal, is the lost disk of `node`.
pub(crate) fn is_lost_disk(state: &ClusterState, node: &str, former: &NodeName) -> bool {
    let told = format!("and {former} is removed");
    state.announced.keys().any(|known| known.as_str() == node)
        || state.events.iter().any(|event| event.subject == node && event.text.ends_with(&told))
}

/// Whether a name was reserved at this time because its node had lost a disk.
pub(crate) fn is_awaited(state: &ClusterState, node: &NodeName, since_ms: u64) -> bool {
    let mut events = state.events.iter().filter(|event| event.time_ms == since_ms && event.subject == node.as_str());
    events.any(|event| event.text.starts_with("its disk is lost"))
}
