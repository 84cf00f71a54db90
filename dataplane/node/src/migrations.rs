//! Rebuilds the derived data that an earlier release has left outdated or missing: one row for each kind.
//!
//! The job keeps no state. Each row finds its work in the cluster map or in the shards, so any node continues after a restart or an
//! election, and an undeleted container is noticed like any other.

use crate::error::failed;
use crate::limits::INDEX_REPORT_MS_MAX;
use crate::replicas::Replicas;
use crate::replicas::column_pace::COLUMNS_JOB;
use futures::future::BoxFuture;
use phoenixmldb_coordinator::ControlPlane;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_shard::{ShardCommand, meta};
use phoenixmldb_store::{columns, tally};
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{ClusterMap, ContainerChange, ContainerId, GENERATION, IndexChange, MapContainer, ShardId};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Migrations {
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) control: Arc<dyn ControlPlane>,
}

/// Does some of the work of one kind, and returns whether more can follow at once.
type Row = for<'a> fn(&'a Migrations, &'a ClusterMap) -> BoxFuture<'a, Result<bool, Failure>>;

const ROWS: [Row; 3] = [
    |job, map| Box::pin(job.rebuild_indexes(map)),
    |job, _| Box::pin(job.start_tallies()),
    |job, map| Box::pin(job.rewrite_columns(map)),
];

/// The requests that rebuild the outdated indexes of a container, with their value directories. The shards build them all in one
/// pass. A build that an operator has canceled is not resumed.
fn conversions(container: &MapContainer) -> Vec<IndexChange> {
    // Backwards, because an index that the container was created with moves behind the others of its kind.
    let indexes = container.all_indexes().into_iter().rev();
    let outdated = indexes.filter(|index| {
        !index.is_current() && !container.index_changes.is_cancelled && !container.is_build_canceled(index)
    });
    outdated.map(|index| IndexChange::conversion(&index)).collect()
}

impl Migrations {
    /// Like all work that spans the shards, this falls to the leader of the timestamp oracle.
    async fn rebuild_indexes(&self, map: &ClusterMap) -> Result<bool, Failure> {
        // An index that is begun before the upgrade is finalized would be outdated too.
        if map.generation < GENERATION
            || !map.site.is_writable()
            || !self.replicas.leads_oracle()
            || self.replicas.is_disk_full()
        {
            return Ok(false);
        }
        let mut outcome = Ok(false);
        for container in &map.containers {
            for change in conversions(container) {
                let call = self.control.change_container(&container.name, ContainerChange::Indexes(change), None);
                if !matches!(tokio::time::timeout(Duration::from_millis(INDEX_REPORT_MS_MAX), call).await, Ok(Ok(_))) {
                    outcome = Err(format!("an index rebuild of {} could not be requested", container.name).into());
                    break;
                }
            }
        }
        outcome
    }

    async fn start_tallies(&self) -> Result<bool, Failure> {
        let replicas = &self.replicas;
        let mut outcome = Ok(false);
        for shard in replicas.led().into_iter().filter(|shard| replicas.lacks_tallies(*shard)) {
            let group = replicas.group(shard)?;
            if let Some(token) = group.leadership()
                && let Err(error) = replicas.propose(&group, token, &ShardCommand::StartTallies).await
            {
                outcome = Err(format!("counting the documents of shard {shard} failed: {error}").into());
            }
        }
        outcome
    }

    /// Rewrites the outdated segments of one container on one shard, so that the other rows do not wait long.
    async fn rewrite_columns(&self, map: &ClusterMap) -> Result<bool, Failure> {
        let replicas = &self.replicas;
        if !ColumnFormat::written_in(map.generation).is_current() || replicas.is_disk_full() {
            return Ok(false);
        }
        let mut outcome = Ok(false);
        for shard in replicas.led().into_iter().filter(|shard| replicas.check_serving(*shard).is_ok()) {
            for container in replicas.with_outdated_columns(map, shard) {
                let group = replicas.group(shard)?;
                let Some(token) = group.leadership() else { break };
                let Some(_claim) = replicas.jobs.claim(COLUMNS_JOB, shard.0) else { break };
                let rewritten = Box::pin(replicas.build_columns_of(map, shard, container, &group, token)).await;
                let is_current = || columns::are_current(&*replicas.kv().snapshot(), shard, container);
                match rewritten.and_then(|()| is_current().map_err(|error| failed(&error))) {
                    Ok(true) => return Ok(true),
                    Ok(false) => {}
                    Err(error) => outcome = Err(format!("rebuilding columns on shard {shard} failed: {error}").into()),
                }
            }
        }
        outcome
    }
}

#[phoenixmldb_types::boxed]
impl Job for Migrations {
    async fn step(&mut self) -> Result<Next, Failure> {
        let mut have_more = false;
        let mut failure = None;
        for row in ROWS {
            let Some(map) = self.replicas.map() else { break };
            match row(self, &map).await {
                Ok(has_more) => have_more |= has_more,
                Err(error) => failure = Some(error),
            }
        }
        Next::after_parts(have_more, failure)
    }
}

impl Replicas {
    /// A new shard gets its tallies with its first configuration.
    fn lacks_tallies(&self, shard: ShardId) -> bool {
        let view = self.kv().snapshot();
        tally::are_kept(&*view, shard) == Ok(false)
            && matches!(meta::configuration(&*view, shard), Ok(Some(_)))
            && self.check_serving(shard).is_ok()
    }

    fn with_outdated_columns(&self, map: &ClusterMap, shard: ShardId) -> Vec<ContainerId> {
        let search = || columns::outdated(&*self.kv().snapshot(), shard);
        // Nodes still write outdated segments during an upgrade, and the child of a split still receives its parent's.
        let is_settled = ColumnFormat::written_in(map.generation).is_current() && map.shards.shard(shard).is_some();
        let leadership = self.group(shard).ok().and_then(|group| group.leadership());
        let found = if is_settled { self.column_builds.outdated(shard, leadership, search) } else { search() };
        let mut outdated = found.unwrap_or_default();
        outdated.retain(|id| map.containers.iter().any(|container| container.id == *id));
        outdated
    }

    /// The containers whose columns or tallies the shard has yet to rebuild, for `ops ls`.
    pub(crate) fn outdated_containers(&self, shard: ShardId) -> Vec<u64> {
        let Some(map) = self.map() else { return Vec::new() };
        if self.lacks_tallies(shard) {
            return map.containers.iter().map(|container| container.id.0).collect();
        }
        self.with_outdated_columns(&map, shard).into_iter().map(|id| id.0).collect()
    }
}
