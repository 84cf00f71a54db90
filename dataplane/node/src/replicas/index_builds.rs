//! What replicas know of indexes that are being built: why builds have failed, and what a shard has not heard of yet.

use parking_lot::Mutex;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::indexes::{IndexList, ListedIndex};
use phoenixmldb_store::{KvError, Snapshot, index_state};
use phoenixmldb_types::{ContainerId, DeclaredIndex, MapContainer, ShardId};
use std::collections::BTreeMap;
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

pub(crate) struct IndexBuilds {
    failures: Mutex<BTreeMap<ShardId, BTreeMap<ContainerId, BuildFailure>>>,
    /// A permit for each builder: the rest of the machine is for clients.
    pub(crate) turn: Semaphore,
}

impl IndexBuilds {
    pub(crate) fn new(builders: usize) -> Self {
        Self { failures: Mutex::default(), turn: Semaphore::new(builders) }
    }

    /// The failure of the last attempt to build the container's current indexes.
    pub(crate) fn failure(&self, shard: ShardId, container: &MapContainer) -> Option<BuildFailure> {
        let failure = self.failures.lock().get(&shard)?.get(&container.id)?.clone();
        (failure.version == container.index_changes.version).then_some(failure)
    }

    pub(crate) fn has_failure(&self, shard: ShardId) -> bool {
        self.failures.lock().get(&shard).is_some_and(|failures| !failures.is_empty())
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

pub(crate) fn listed(index: &DeclaredIndex) -> ListedIndex {
    let of_metadata = index.definition.is_of_metadata();
    ListedIndex { key: index.key, since: index.since, of_metadata, is_segmented: index.definition.has_segments() }
}

/// Tells a shard of the indexes that have changed since it heard of them.
pub(crate) fn news<'a>(
    view: &dyn Snapshot,
    shard: ShardId,
    containers: impl IntoIterator<Item = &'a MapContainer>,
) -> Result<Vec<ShardCommand>, KvError> {
    let mut commands = Vec::new();
    for container in containers.into_iter().filter(|container| !container.index_changes.is_none()) {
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
