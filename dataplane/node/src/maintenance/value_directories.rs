//! Builds the value directories of global and unique indexes, and deletes those of dropped ones.
//!
//! The leader of each shard enters the documents of that shard. The steps that span all shards fall to the leader of the timestamp
//! oracle.

use crate::limits::{BUILD_DISK_BYTES_MAX, BUILD_DISK_BYTES_PER_DOCUMENT, DIRECTORY_REPAIR_PAGE_MS_MAX};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::{DirectoryDuties, DirectoryJob};
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_store::{index_state, tally};
use phoenixmldb_types::{ContainerId, DirectoryState, MapContainer, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct DirectoryBuilds {
    replicas: Arc<Replicas>,
    /// By the container, and by the revision of the directory's step.
    jobs: BTreeMap<(ContainerId, u64), DirectoryJob>,
}

impl DirectoryBuilds {
    pub(crate) const fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, jobs: BTreeMap::new() }
    }
}

impl Replicas {
    /// The shards that this node leads, once they have built their local indexes. Such a build would take the reads of a
    /// directory's build for those of clients, and yield to them.
    fn shards_for_directories(&self, container: &MapContainer) -> BTreeSet<ShardId> {
        let (led, view) = (self.led(), self.kv().snapshot());
        let is_building = |shard: &ShardId| {
            index_state::get(&*view, *shard, container.id).ok().flatten().is_some_and(|known| !known.is_complete())
        };
        let changes = &container.index_changes;
        if changes.is_building_declared() && !changes.is_cancelled && led.iter().any(is_building) {
            BTreeSet::new()
        } else {
            led
        }
    }

    /// Why this node pauses the build of a global index, both of its directory and of its local part. A node that has become
    /// read-only would stay so after the index is dropped, because it then needs more free space than it had before.
    pub(crate) fn build_obstacle(&self, container: &MapContainer) -> Option<String> {
        let spare_bytes = self.spare_disk_bytes();
        let is_building = container.maintained_directories().any(|known| known.state == DirectoryState::Building);
        if !is_building || spare_bytes >= BUILD_DISK_BYTES_MAX {
            return None;
        }
        let (map, view) = (self.map()?, self.kv().snapshot());
        let tallies =
            map.shards.shards.iter().filter_map(|shard| tally::newest(&*view, shard.id, container.id).ok()?);
        let documents: u64 = tallies.map(|counted| counted.parsed.0).sum();
        let needed_bytes = BUILD_DISK_BYTES_MAX.min(documents.saturating_mul(BUILD_DISK_BYTES_PER_DOCUMENT));
        (spare_bytes < needed_bytes).then(|| {
            format!(
                "the build needs {} MiB of free disk space beyond the reserve of {}; free some space, or drop the index",
                needed_bytes.div_ceil(1 << 20),
                self.own()
            )
        })
    }
}

/// A step does one page of each part that this node has of a pending directory.
#[phoenixmldb_types::boxed]
impl Job for DirectoryBuilds {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, jobs } = self;
        let mut earlier = std::mem::take(jobs);
        let Some(map) = replicas.map().filter(|map| !map.shards.awaits_repair()) else {
            return Ok(Next::Later);
        };
        let is_pending =
            |container: &&MapContainer| container.index_changes.directories.iter().any(|one| one.is_pending());
        let mut has_advanced = false;
        let mut failure = None;
        for container in Vec::from_iter(map.containers.iter().filter(is_pending)) {
            let (shards, obstacle) = (&replicas.shards_for_directories(container), replicas.build_obstacle(container));
            let duties =
                DirectoryDuties { leads_oracle: replicas.leads_oracle(), shards, obstacle: obstacle.as_deref() };
            for directory in container.index_changes.directories.iter().filter(|directory| directory.is_pending()) {
                let key = (container.id, directory.revision);
                let job = jobs.entry(key).or_insert(earlier.remove(&key).unwrap_or_default());
                let limit = Duration::from_millis(DIRECTORY_REPAIR_PAGE_MS_MAX);
                match replicas.coordinator()?.advance_directory(container, directory, job, duties, limit).await {
                    Ok(has_more) => has_advanced |= has_more,
                    Err(error) => {
                        failure = Some(
                            format!(
                                "index {} of container {}: {}",
                                directory.definition.name(),
                                container.name,
                                error.for_log()
                            )
                            .into(),
                        );
                    }
                }
            }
        }
        Next::after_parts(has_advanced, failure)
    }
}
