//! What a coordinator does differently on a standby, and how it reaches the shards for replication between clusters.

use crate::coordinator::Coordinator;
use crate::limits::ROLE_CHANGE_MS;
use crate::shards::splits::{ask_successors, follow_splits};
use futures::StreamExt;
use phoenixmldb_protocol::error::{CoordinatorError, utc_text};
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_shard::standby::{ExportRequest, Report, StandbyCommand};
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::site::Phase;
use phoenixmldb_types::{Code, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

fn reply(outcome: Outcome) -> Result<Vec<u8>, CoordinatorError> {
    match outcome {
        Outcome::Reply(bytes) => Ok(bytes),
        other => {
            Err(CoordinatorError::Internal { what: "replicating a shard", reason: format!("unexpected {other:?}") })
        }
    }
}

impl Coordinator {
    /// Error: the cluster is a standby, which serves neither writes nor strong reads.
    pub fn check_primary(&self) -> Result<(), CoordinatorError> {
        let Ok(map) = self.router().map() else { return Ok(()) };
        map.site.standby.as_ref().map_or(Ok(()), |standby| {
            let has_yielded =
                standby.origin.keeps_outcomes && self.wall_ms().abs_diff(standby.since_ms) < ROLE_CHANGE_MS;
            let is_changing = has_yielded || standby.phase == Phase::Promoting;
            Err(CoordinatorError::Standby { primary: standby.primary.address().to_owned(), is_changing })
        })
    }

    /// The timestamp at which a standby is read; `None` on a primary. Error: its first copy is not complete.
    pub fn safe_time(&self) -> Result<Option<Timestamp>, CoordinatorError> {
        let map = self.router().map()?;
        let copying = || CoordinatorError::Control {
            code: Code::Refused,
            message: "this cluster is a standby, and has not finished its first copy".to_owned(),
            help: "read from the primary meanwhile; see: phoenixmldb-cluster standby status".to_owned(),
        };
        map.site.standby.as_ref().map(|standby| standby.safe_time.ok_or_else(copying)).transpose()
    }

    /// As [`Self::safe_time`], or the timestamp that the caller has given. Error: that is above the safe time.
    pub(crate) fn replicated_time(&self, at: Option<u64>) -> Result<Option<Timestamp>, CoordinatorError> {
        match (self.safe_time()?, at.map(Timestamp)) {
            (Some(safe_time), Some(at)) if at > safe_time => Err(CoordinatorError::Control {
                code: Code::ShardUnavailable,
                message: format!(
                    "this standby has the commits up to timestamp {} ({})",
                    safe_time.0,
                    utc_text(safe_time.ms())
                ),
                help: "retry shortly, or read from the primary".to_owned(),
            }),
            (safe_time, at) => Ok(safe_time.map(|safe_time| at.unwrap_or(safe_time))),
        }
    }

    /// The consistency of a read that has not asked for one.
    #[must_use]
    pub fn default_consistency(&self) -> ReadConsistency {
        if self.check_primary().is_ok() { ReadConsistency::Strong } else { ReadConsistency::Stale }
    }

    /// Has the leader of the shard with the request's hashes answer a standby.
    #[boxed]
    pub async fn export_to_standby(
        &self,
        request: ExportRequest,
        limit: Duration,
    ) -> Result<Vec<u8>, CoordinatorError> {
        let (hash, deadline) = (request.range().first, Instant::now() + limit);
        let command = &ShardCommand::Standby(0, StandbyCommand::Export(request));
        reply(
            follow_splits(|| async { self.send_as_read(self.router().locate_hash(hash)?.id, command, deadline).await })
                .await?,
        )
    }

    /// Sends a command to all shards, each with its own time limit. A shard that fails keeps no other from getting it.
    #[boxed]
    pub async fn ask_standby_shards(
        &self,
        era: u64,
        command: StandbyCommand,
        at_once_max: usize,
        limit: Duration,
    ) -> Result<Vec<(ShardId, Report)>, CoordinatorError> {
        let command = &ShardCommand::Standby(era, command);
        let ask = |shard| async move {
            let bytes = reply(self.send_as_read(shard, command, Instant::now() + limit).await?)?;
            Report::from_bytes(&bytes)
                .map_err(|error| CoordinatorError::Internal { what: "reading a report", reason: error.to_string() })
        };
        let asked =
            Vec::from_iter(self.router().shards()?.into_iter().map(|shard| ask_successors(self.router(), shard, &ask)));
        let mut answers: Vec<_> = futures::stream::iter(asked).buffer_unordered(at_once_max).concat().await;
        // An error that ends the replication must not hide behind one that passes.
        answers.sort_by_key(|(shard, answer)| (!matches!(answer, Err(CoordinatorError::TooOld { .. })), *shard));
        answers.into_iter().map(|(shard, answer)| Ok((shard, answer?))).collect()
    }
}
