//! The periodic jobs of a data node: one row for each. The jobs of a shard's leader follow the rounds of `replicas/reconcile.rs`.

use crate::automatic_indexes::{AutomaticIndexes, IndexReview};
use crate::environment::database_path;
use crate::eraser::Eraser;
use crate::limits::{
    COUNT_INTERVAL_MS_MIN, INDEX_REVIEW_INTERVAL_MS, LOSS_REPAIR_PAUSE_MS_MAX, MIGRATION_INTERVAL_MS,
    RECLAIM_INTERVAL_MS, RECLAIM_RETRY_MS, RESOLVED_INTERVAL_MS,
};
use crate::maintenance::cluster::{DeletionPurge, LossRepair};
use crate::maintenance::expiry::Expiry;
use crate::maintenance::value_directories::DirectoryBuilds;
use crate::metrics::document_counts::{Counting, DocumentCounts};
use crate::migrations::Migrations;
use crate::reclaim::{CacheSweep, DiskReclaimer};
use crate::replicas::Replicas;
use crate::replicas::oracle_placement::OraclePlacement;
use phoenixmldb_coordinator::ControlPlane;
use phoenixmldb_engine::Engine;
use phoenixmldb_raft::Groups;
use phoenixmldb_runtime::jobs::{Failure, Job, Next, Schedule};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

/// What jobs work on.
#[derive(Clone)]
pub(crate) struct JobContext {
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) control: Arc<dyn ControlPlane>,
    pub(crate) data: PathBuf,
    pub(crate) counts: Arc<DocumentCounts>,
    /// It observes no query if automatic indexing is off.
    pub(crate) automatic: Arc<AutomaticIndexes>,
}

pub(crate) struct JobRow {
    pub(crate) schedule: Schedule,
    /// Called again after a panic.
    create: fn(JobContext) -> Box<dyn Job>,
    /// The job changes documents or definitions, which a standby takes from its primary.
    needs_primary: bool,
}

/// A job that rests while the cluster accepts no writes. It starts anew afterwards, because the documents may be others.
struct OnPrimary {
    context: JobContext,
    create: fn(JobContext) -> Box<dyn Job>,
    job: Option<Box<dyn Job>>,
}

#[phoenixmldb_types::boxed]
impl Job for OnPrimary {
    async fn step(&mut self) -> Result<Next, Failure> {
        if self.context.replicas.map().is_some_and(|map| !map.site.is_writable()) {
            self.job = None;
            return Ok(Next::Later);
        }
        self.job.get_or_insert_with(|| (self.create)(self.context.clone())).step().await
    }
}

const fn row(
    name: &'static str,
    period_ms: u64,
    retry_ms: RangeInclusive<u64>,
    create: fn(JobContext) -> Box<dyn Job>,
) -> JobRow {
    JobRow { schedule: Schedule { name, period_ms, retry_ms }, create, needs_primary: false }
}

const NO_PAUSE: RangeInclusive<u64> = 0..=0;
const DISK_PAUSE: RangeInclusive<u64> = RECLAIM_RETRY_MS..=RECLAIM_RETRY_MS;

pub(crate) static JOBS: [JobRow; 12] = [
    row("document counts", COUNT_INTERVAL_MS_MIN / 2, NO_PAUSE, |on| {
        Box::new(Counting { counts: on.counts, replicas: on.replicas })
    }),
    row("disk reclamation", RECLAIM_INTERVAL_MS, DISK_PAUSE, |on| {
        Box::new(DiskReclaimer::new(on.replicas, on.engine, database_path(&on.data)))
    }),
    row("erasure", RECLAIM_INTERVAL_MS, DISK_PAUSE, |on| {
        Box::new(Eraser::new(on.replicas, on.groups, on.engine, on.data))
    }),
    row("cache sweep", RECLAIM_INTERVAL_MS, NO_PAUSE, |on| Box::new(CacheSweep::new(on.replicas))),
    row("migrations", MIGRATION_INTERVAL_MS, NO_PAUSE, |on| {
        Box::new(Migrations { replicas: on.replicas, control: on.control })
    }),
    row("automatic indexes", INDEX_REVIEW_INTERVAL_MS, NO_PAUSE, |on| {
        Box::new(IndexReview { indexes: on.automatic, replicas: on.replicas, control: on.control })
    })
    .on_primary(),
    row("expiry", RESOLVED_INTERVAL_MS, NO_PAUSE, |on| Box::new(Expiry::new(on.replicas))).on_primary(),
    row("loss repair", RESOLVED_INTERVAL_MS, 0..=LOSS_REPAIR_PAUSE_MS_MAX, |on| Box::new(LossRepair::new(on.replicas)))
        .on_primary(),
    row("deleted containers", RESOLVED_INTERVAL_MS, NO_PAUSE, |on| Box::new(DeletionPurge::new(on.replicas)))
        .on_primary(),
    row("value directories", RESOLVED_INTERVAL_MS, NO_PAUSE, |on| Box::new(DirectoryBuilds::new(on.replicas)))
        .on_primary(),
    row("oracle placement", RESOLVED_INTERVAL_MS, NO_PAUSE, |on| Box::new(OraclePlacement::new(on.replicas))),
    row("standby", RESOLVED_INTERVAL_MS, NO_PAUSE, |on| Box::new(crate::standby::driver::Driver::new(on.replicas))),
];

impl JobRow {
    const fn on_primary(mut self) -> Self {
        self.needs_primary = true;
        self
    }

    pub(crate) async fn run(&self, context: JobContext) {
        let replicas = context.replicas.clone();
        let ticker = replicas.ticker();
        let job: Box<dyn Job> = match self.needs_primary {
            true => Box::new(OnPrimary { context, create: self.create, job: None }),
            false => (self.create)(context),
        };
        replicas.jobs.run(&self.schedule, move |period_ms| ticker.next(period_ms), job).await;
    }
}
