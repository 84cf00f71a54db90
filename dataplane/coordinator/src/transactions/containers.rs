//! Makes the name of a container stand for the same container during a whole transaction.
//!
//! ```text
//!  begin ─────────► get c/a: c is 1 ─────────► get c/a: c was 1, is 2 ─► refused        the documents of 1 are gone
//!                                     somebody deletes c and creates it again
//! ```
//!
//! A container that the node did not know when the transaction began is fixed when the transaction first uses it. It is
//! newer than the transaction's snapshot, so the transaction finds it empty, and may write to it.

use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{ClusterMap, ContainerId, ContainerName, MapContainer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The containers of one transaction.
#[derive(Debug, Default)]
pub(crate) struct Containers {
    /// The node's map from before the transaction began.
    map_at_begin: Option<Arc<ClusterMap>>,
    /// Containers that are not in that map, as the transaction first found them.
    newer: Mutex<BTreeMap<ContainerName, ContainerId>>,
    used: Mutex<std::collections::BTreeSet<ContainerId>>,
}

impl Containers {
    pub(crate) fn new(map_at_begin: Arc<ClusterMap>) -> Self {
        Self { map_at_begin: Some(map_at_begin), ..Self::default() }
    }

    /// The containers that the transaction has looked up.
    pub(crate) fn used(&self) -> Vec<ContainerId> {
        self.used.lock().iter().copied().collect()
    }

    /// Checks that the name of a container still stands for the transaction's container.
    ///
    /// Error: [`CoordinatorError::ContainerDropped`] if the name stood for another container before.
    pub(crate) fn check(&self, present: &MapContainer) -> Result<(), CoordinatorError> {
        let at_begin = self.map_at_begin.as_ref().and_then(|map| map.container(&present.name)).map(|known| known.id);
        let container =
            at_begin.unwrap_or_else(|| *self.newer.lock().entry(present.name.clone()).or_insert(present.id));
        self.used.lock().insert(container);
        if container == present.id { Ok(()) } else { Err(CoordinatorError::ContainerDropped { container }) }
    }
}
