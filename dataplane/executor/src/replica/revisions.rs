//! Tells whether a container has changed, without reading it. Only containers that somebody has asked about are followed.

use parking_lot::Mutex;
use phoenixmldb_store::{Batch, Cf, Write, keyspace};
use phoenixmldb_types::ContainerId;
use std::collections::BTreeMap;

/// Differs whenever the documents of a container on one replica do, also across a restart.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Revision {
    /// The log index from which changes are counted.
    first_index: u64,
    changes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Revisions(Mutex<BTreeMap<ContainerId, Revision>>);

impl Revisions {
    pub(super) fn get(&self, container: ContainerId, applied_index: u64) -> Revision {
        *self.0.lock().entry(container).or_insert(Revision { first_index: applied_index, changes: 0 })
    }

    pub(super) fn record(&self, batch: &Batch) {
        if self.0.lock().is_empty() {
            return;
        }
        self.raise(batch.writes.iter().filter_map(|write| match write {
            Write::Put(Cf::Write, key, _) => keyspace::parse_container(key).ok(),
            Write::Put(..) | Write::Delete(..) | Write::DeleteRange(..) => None,
        }));
    }

    pub(super) fn raise(&self, containers: impl Iterator<Item = ContainerId>) {
        let mut revisions = self.0.lock();
        for container in containers {
            revisions.entry(container).and_modify(|revision| revision.changes += 1);
        }
    }

    /// The state was replaced.
    pub(super) fn raise_all(&self) {
        self.0.lock().values_mut().for_each(|revision| revision.changes += 1);
    }
}
