//! Takes a value directory through its steps.
//!
//! ```text
//!  leader of the timestamp oracle   fences the shards, and divides a build into a part for each; removes a dropped directory
//!  leader of a shard                enters the documents of its part, and reports its progress
//!  control plane                    keeps that progress for the next leader, and ends the build with its last part
//! ```
//!
//! Until an upgrade from 0.6.0 is finalized, the leader of the oracle builds alone, and dropped directories keep their entries.

use super::page::PartJob;
use super::survey::{Listing, with_directories};
use crate::coordinator::Coordinator;
use crate::limits::{BUILD_HALVINGS_MAX, BUILD_REPORT_MS, BUILD_REPORT_MS_MAX, BUILD_REPORTING_NODES_MAX, FAN_OUT_MAX};
use phoenixmldb_memory::Account;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::value_directory::{BuildPart, DirectoryStep};
use phoenixmldb_types::{
    Code, ContainerChange, DeclaredIndex, DirectoryState, Feature, HashRange, IndexChange, MapContainer, ShardId,
    ValueDirectory, boxed,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// What a node has to do for a directory.
#[derive(Clone, Copy)]
pub struct DirectoryDuties<'a> {
    pub leads_oracle: bool,
    /// The shards that it leads.
    pub shards: &'a BTreeSet<ShardId>,
    /// Why it must not add entries now.
    pub obstacle: Option<&'a str>,
}

/// How far a node has got with the current step of one directory.
#[derive(Default)]
pub struct DirectoryJob {
    is_fenced: bool,
    parts: BTreeMap<HashRange, PartJob>,
    reported: Vec<BuildPart>,
    reported_at: Option<Instant>,
}

impl Coordinator {
    /// Does the next piece of this node's work for a pending directory. Returns whether more can follow at once.
    #[boxed]
    pub async fn advance_directory<'a>(
        &'a self,
        container: &'a MapContainer,
        directory: &'a ValueDirectory,
        job: &'a mut DirectoryJob,
        duties: DirectoryDuties<'a>,
        limit: Duration,
    ) -> Result<bool> {
        let is_distributed = self.require(Feature::DirectoryBuilds).is_ok();
        let is_building = directory.state == DirectoryState::Building;
        let is_own = |index: &&DeclaredIndex| index.definition == directory.definition;
        let index = container.index_changes.added.iter().find(is_own);
        if is_building && index.is_some_and(|index| container.is_build_canceled(index)) {
            // It was canceled before the upgrade.
            if is_distributed && duties.leads_oracle {
                self.report_step(container, DirectoryStep::new(directory, Some(DirectoryState::Canceled))).await?;
            }
            return Ok(false);
        }
        if is_building && !directory.parts.is_empty() {
            let map = self.router().map()?;
            let is_led = |hash| map.shards.locate(hash).is_some_and(|shard| duties.shards.contains(&shard.id));
            let own = directory.parts.iter().filter(|part| part.finished_at.is_none() && is_led(part.range.first));
            let own = Vec::from_iter(own.cloned());
            return self.build_parts(container, directory, job, &own, duties, limit).await;
        }
        if !duties.leads_oracle {
            return Ok(false);
        }
        if !job.is_fenced && !planted::on(Bug::DirectoryWithoutFence) {
            self.fence_shards(container, limit).await?;
            job.is_fenced = true;
        }
        if is_building && !is_distributed {
            return self.build_parts(container, directory, job, &[BuildPart::new(HashRange::ALL)], duties, limit).await;
        }
        self.step_after_fence(container, directory, limit).await.map(|()| false)
    }

    /// Takes the step of a directory that only waited for all shards to enforce the container's revision.
    #[boxed]
    pub(crate) async fn step_after_fence<'a>(
        &'a self,
        container: &'a MapContainer,
        directory: &'a ValueDirectory,
        limit: Duration,
    ) -> Result<()> {
        let deadline = Instant::now() + limit;
        let is_distributed = self.require(Feature::DirectoryBuilds).is_ok();
        let step = match directory.state {
            DirectoryState::Building if directory.parts.is_empty() => {
                let (at, range) = (self.now(limit).await?, container.partitioner().range());
                let (first, _) =
                    self.listed_within(container, Listing { range, after: None, count: 1 }, at, deadline).await?;
                if first.is_empty() {
                    DirectoryStep::new(directory, Some(DirectoryState::Complete(at)))
                } else if is_distributed {
                    let map = self.router().map()?;
                    let ranges = map.shards.overlapping(range).filter_map(|shard| shard.range.intersection(range));
                    let parts = ranges.map(BuildPart::new).collect();
                    DirectoryStep { parts, ..DirectoryStep::new(directory, Some(DirectoryState::Building)) }
                } else {
                    return Ok(());
                }
            }
            DirectoryState::Retiring => DirectoryStep::new(directory, Some(DirectoryState::Sweeping)),
            DirectoryState::Sweeping if is_distributed => {
                let command = &ShardCommand::RemoveDirectory { container: container.id, number: directory.number };
                let remove = |shard| self.send_idempotent(shard, command, deadline);
                let outcomes = self.ask_shards_of(container.id, FAN_OUT_MAX, remove).await?;
                if outcomes.iter().any(|(_, outcome)| *outcome != Outcome::Done) {
                    // A shard is being split.
                    return Ok(());
                }
                DirectoryStep::new(directory, None)
            }
            DirectoryState::Building
            | DirectoryState::Sweeping
            | DirectoryState::Complete(_)
            | DirectoryState::Failed(_)
            | DirectoryState::Canceled
            | DirectoryState::Replaced => return Ok(()),
        };
        self.report_step(container, step).await
    }

    async fn report_step(&self, container: &MapContainer, step: DirectoryStep) -> Result<()> {
        let change = ContainerChange::Indexes(IndexChange::Advance(step));
        self.control().change_container(&container.name, change, None).await.map(drop)
    }

    /// Does one page of each part. A part that fails does not hold up the others.
    async fn build_parts(
        &self,
        container: &MapContainer,
        directory: &ValueDirectory,
        job: &mut DirectoryJob,
        own: &[BuildPart],
        duties: DirectoryDuties<'_>,
        limit: Duration,
    ) -> Result<bool> {
        job.parts.retain(|range, _| own.iter().any(|part| part.range == *range));
        let narrowed = with_directories(container, |known| known.number == directory.number);
        let (mut has_advanced, mut failure) = (false, None);
        for reported in own {
            let part = job.parts.entry(reported.range).or_insert_with(|| PartJob::resume(reported));
            if part.progress.finished_at.is_some() {
                continue;
            }
            if let Some(obstacle) = duties.obstacle {
                obstacle.clone_into(&mut part.progress.waits_for);
                continue;
            }
            match Account::default().scope(self.build_page(&narrowed, part, Instant::now() + limit)).await {
                Ok(()) => {
                    has_advanced = true;
                    part.halvings = part.halvings.saturating_sub(1);
                    part.progress.waits_for.clear();
                }
                Err(error) => {
                    part.halvings = BUILD_HALVINGS_MAX.min(part.halvings + 1);
                    // A conflict with a client is no fault.
                    if error.code() != Code::TxnConflict {
                        part.progress.waits_for =
                            format!("the index build failed and is retried automatically: {}", error.for_log());
                        failure = Some(error);
                    }
                }
            }
        }
        self.report_progress(container, directory, job).await?;
        failure.filter(|_| !has_advanced).map_or(Ok(has_advanced), Err)
    }

    async fn report_progress(
        &self,
        container: &MapContainer,
        directory: &ValueDirectory,
        job: &mut DirectoryJob,
    ) -> Result<()> {
        let parts = Vec::from_iter(job.parts.values().map(|part| part.progress.clone()));
        let outcome = BuildPart::outcome(&parts);
        let nodes = self.router().map()?.nodes.len().min(directory.parts.len()) as u64;
        let interval_ms = BUILD_REPORT_MS_MAX.min(BUILD_REPORT_MS * nodes.div_ceil(BUILD_REPORTING_NODES_MAX).max(1));
        let is_recent = job.reported_at.is_some_and(|at| at.elapsed() < Duration::from_millis(interval_ms));
        // The end is reported until the map shows it, because a control plane that is recovered from an older map forgets it.
        let is_known = if outcome == DirectoryState::Building { is_recent } else { is_recent && parts == job.reported };
        if is_known || parts.iter().all(|part| directory.parts.contains(part)) {
            return Ok(());
        }
        let step = if directory.parts.is_empty() {
            let documents_done = parts.iter().map(|part| part.documents).sum();
            DirectoryStep { documents_done, ..DirectoryStep::new(directory, Some(outcome)) }
        } else {
            DirectoryStep { parts: parts.clone(), ..DirectoryStep::new(directory, Some(DirectoryState::Building)) }
        };
        self.report_step(container, step).await?;
        (job.reported, job.reported_at) = (parts, Some(Instant::now()));
        Ok(())
    }
}
