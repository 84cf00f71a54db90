//! What replicas know of indexes that are being built: which shards this node builds for, and what a shard has not heard of yet.

use parking_lot::Mutex;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::indexes::{IndexList, ListedIndex};
use phoenixmldb_store::{KvError, Snapshot, index_state};
use phoenixmldb_types::{ClusterMap, ContainerId, DeclaredIndex, MapContainer, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::Semaphore;

/// Why the build of a container's indexes failed on one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct BuildFailure {
    /// The index version that was being built.
    pub(crate) version: u64,
    pub(crate) reason: String,
    /// Another attempt at this version would fail in the same way.
    pub(crate) is_permanent: bool,
}

/// Which shards this node builds indexes for.
pub(crate) struct IndexBuilds {
    shards: Mutex<BTreeSet<ShardId>>,
    failures: Mutex<BTreeMap<ShardId, BTreeMap<ContainerId, BuildFailure>>>,
    /// One at a time: the rest of the machine is for clients.
    pub(crate) turn: Semaphore,
}

impl Default for IndexBuilds {
    fn default() -> Self {
        Self { shards: Mutex::default(), failures: Mutex::default(), turn: Semaphore::new(1) }
    }
}

/// Dropping it allows the next building, also after a panic.
pub(crate) struct Building<'a>(&'a IndexBuilds, ShardId);

impl IndexBuilds {
    /// `None` if the indexes of the shard are being built already.
    pub(crate) fn begin(&self, shard: ShardId) -> Option<Building<'_>> {
        // Not `then_some`: dropping an unused one would end the one that runs.
        self.shards.lock().insert(shard).then(|| Building(self, shard))
    }

    /// The failure of the last attempt to build the container's current indexes.
    pub(crate) fn failure(&self, shard: ShardId, container: &MapContainer) -> Option<BuildFailure> {
        let failure = self.failures.lock().get(&shard)?.get(&container.id)?.clone();
        (failure.version == container.index_changes.version).then_some(failure)
    }

    pub(crate) fn record_failure(&self, shard: ShardId, container: ContainerId, failure: BuildFailure) {
        self.failures.lock().entry(shard).or_default().insert(container, failure);
    }

    pub(crate) fn retain_failures(&self, shard: ShardId, is_kept: impl Fn(ContainerId) -> bool) {
        if let Some(failures) = self.failures.lock().get_mut(&shard) {
            failures.retain(|container, _| is_kept(*container));
        }
    }
}

impl Drop for Building<'_> {
    fn drop(&mut self) {
        self.0.shards.lock().remove(&self.1);
    }
}

pub(crate) fn listed(index: &DeclaredIndex) -> ListedIndex {
    let of_metadata = index.definition.is_of_metadata();
    ListedIndex { key: index.key, since: index.since, of_metadata, is_segmented: index.is_segmented }
}

/// Tells a shard of the indexes that have changed since it heard of them.
pub(crate) fn news(view: &dyn Snapshot, shard: ShardId, map: &ClusterMap) -> Result<Vec<ShardCommand>, KvError> {
    let mut commands = Vec::new();
    for container in map.containers.iter().filter(|container| !container.index_changes.is_none()) {
        let changes = &container.index_changes;
        if index_state::get(view, shard, container.id)?.is_none_or(|known| known.version < changes.version) {
            commands.push(ShardCommand::DefineIndexes(IndexList {
                container: container.id,
                version: changes.version,
                indexes: container.stored_indexes().iter().map(listed).collect(),
                dropped: changes.dropped.clone(),
            }));
        }
    }
    Ok(commands)
}
