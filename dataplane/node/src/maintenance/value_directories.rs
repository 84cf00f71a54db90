//! Builds the value directories of global and unique indexes, and deletes those of dropped ones.
//!
//! Like all work that spans the shards, it falls to the leader of the timestamp oracle. Its successor begins the step again.

use crate::limits::DIRECTORY_REPAIR_PAGE_MS_MAX;
use crate::replicas::Replicas;
use phoenixmldb_coordinator::DirectoryJob;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_types::{Code, ContainerId, DirectoryState};
use std::collections::BTreeMap;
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

/// A step does one page of each pending directory.
#[phoenixmldb_types::boxed]
impl Job for DirectoryBuilds {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, jobs } = self;
        let mut earlier = std::mem::take(jobs);
        let Some(map) = replicas.map().filter(|map| replicas.leads_oracle() && !map.shards.awaits_repair()) else {
            return Ok(Next::Later);
        };
        let mut has_advanced = false;
        let mut failure = None;
        for container in &map.containers {
            for directory in container.index_changes.directories.iter().filter(|directory| directory.is_pending()) {
                let key = (container.id, directory.revision);
                let job = jobs.entry(key).or_insert(earlier.remove(&key).unwrap_or_default());
                if directory.state == DirectoryState::Building && container.index_changes.is_cancelled {
                    continue;
                }
                let limit = Duration::from_millis(DIRECTORY_REPAIR_PAGE_MS_MAX);
                match replicas.coordinator()?.advance_directory(container, directory, job, limit).await {
                    Ok(()) => has_advanced = true,
                    Err(error) if error.code() == Code::TxnConflict => {}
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
