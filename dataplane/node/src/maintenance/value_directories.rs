//! Builds the value directories of global and unique indexes, and deletes those of dropped ones.
//!
//! Like all work that spans the shards, it falls to the leader of the timestamp oracle. Its successor begins the step again.

use crate::limits::{DIRECTORY_REPAIR_PAGE_MS_MAX, RESOLVED_INTERVAL_MS};
use crate::replicas::Replicas;
use phoenixmldb_coordinator::{Coordinator, DirectoryJob};
use phoenixmldb_types::{Code, ContainerId, DirectoryState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// By the container, and by the revision of the directory's step.
type Jobs = BTreeMap<(ContainerId, u64), DirectoryJob>;

/// Does one page of each pending directory. Returns whether any has made progress.
async fn advance_all(replicas: &Replicas, coordinator: &Coordinator, jobs: &mut Jobs) -> bool {
    let mut earlier = std::mem::take(jobs);
    let Some(map) = replicas.map().filter(|map| replicas.leads_oracle() && !map.shards.awaits_repair()) else {
        return false;
    };
    let mut has_advanced = false;
    for container in &map.containers {
        for directory in container.index_changes.directories.iter().filter(|directory| directory.is_pending()) {
            let key = (container.id, directory.revision);
            let job = jobs.entry(key).or_insert(earlier.remove(&key).unwrap_or_default());
            if directory.state == DirectoryState::Building && container.index_changes.is_cancelled {
                continue;
            }
            let limit = Duration::from_millis(DIRECTORY_REPAIR_PAGE_MS_MAX);
            match coordinator.advance_directory(container, directory, job, limit).await {
                Ok(()) => has_advanced = true,
                Err(error) if error.code() == Code::TxnConflict => {}
                Err(error) => {
                    let (container, index) = (container.name.as_str(), directory.definition.name());
                    tracing::warn!(
                        container,
                        index,
                        "work on a value directory has failed, and will be retried: {error}"
                    );
                }
            }
        }
    }
    has_advanced
}

/// Runs until the task is dropped.
pub(crate) async fn run(replicas: Arc<Replicas>) {
    let mut jobs = Jobs::new();
    loop {
        replicas.ticker().tick(RESOLVED_INTERVAL_MS).await;
        let Ok(coordinator) = replicas.coordinator() else { continue };
        while Box::pin(advance_all(&replicas, coordinator, &mut jobs)).await {
            tokio::task::yield_now().await;
        }
    }
}
