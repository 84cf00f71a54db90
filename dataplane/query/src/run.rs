//! Runs a query at one timestamp for all shards, strong or stale. A strong query that reads no data needs none.

use crate::query_run::QueryRun;
use crate::results::merge::ResultSender;
use phoenixmldb_coordinator::documents::read_point::ReadPoint;
use phoenixmldb_coordinator::documents::stale_attempts::StaleAttempts;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Read, ReadConsistency, Served};
use phoenixmldb_xquery::Sources;
use tokio::time::Instant;

impl QueryRun<'_> {
    /// Runs the query. If its container turns out to be deleted, runs it once more, because another container may have
    /// the name by now. Not at a given timestamp, as in a transaction: a deleted container took its old versions with
    /// it.
    pub(crate) async fn run(&self, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        match self.run_once(output).await {
            Err(CoordinatorError::ContainerDropped { .. })
                if self.request.at.is_none() && output.summary.items == 0 =>
            {
                self.coordinator.control().refresh().await?;
                output.reset();
                self.run_once(output).await
            }
            ended => ended,
        }
    }

    async fn run_once(&self, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let at = self.request.at;
        if self.request.consistency == ReadConsistency::Strong {
            if at.is_none() && self.compiled.planned.sources() == Sources::None {
                let served = Served { node: self.coordinator.router().own().to_string(), ..Served::default() };
                return self.run_at(ReadPoint { read: Read::Newest, served }, output).await;
            }
            let left = self.deadline.saturating_duration_since(Instant::now());
            return self.run_at(self.coordinator.strong_point(at, left).await?, output).await;
        }
        // A query with one source has read it before it sends an item.
        let is_repeatable = self.compiled.planned.sources() != Sources::Unknown && !self.request.allow_partial;
        let begin = if is_repeatable { StaleAttempts::new } else { StaleAttempts::once };
        let mut attempts = begin(self.coordinator, at, self.deadline);
        loop {
            let (coordinator, point) = Box::pin(attempts.next()).await?;
            let coordinator = self.coordinator.with(coordinator);
            // A transaction never reads stale data.
            let attempt = QueryRun { coordinator: &coordinator, transaction: None, guard: None.into(), ..*self };
            match attempt.run_at(point, output).await {
                Err(_) if coordinator.lacks_coverage() && output.summary.items == 0 => output.reset(),
                ended => return ended,
            }
        }
    }

    async fn run_at(&self, point: ReadPoint, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        output.summary.served = point.served.clone();
        Box::pin(self.run_here(&point, output)).await
    }
}
