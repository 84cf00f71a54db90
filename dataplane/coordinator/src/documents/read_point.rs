//! Chooses the timestamp at which all shards of one request are read.
//!
//! ```text
//!  strong  a new timestamp of the oracle           served by the leader of each shard
//!  stale   the lowest resolved timestamp of all shards  served by any replica that has resolved it
//!          on a standby: its safe time
//!  given   the caller's timestamp instead of either
//! ```
//!
//! Nothing commits at or below a resolved timestamp any more, so also a stale read sees each transaction as a whole or
//! not at all.

use crate::coordinator::Coordinator;
use crate::limits::{LEADER_POLL_MS_MAX, QUICK_FAN_OUT_MAX};
use crate::shards::retry::{ask_any, lost_quorum};
use crate::shards::splits::ask_successors;
use futures::StreamExt;
use phoenixmldb_protocol::calls::GetResolved;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Read, ReadConsistency, Served};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

/// The timestamp of a request, and how it was chosen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadPoint {
    pub read: Read,
    /// For the answer. For a stale read: the lowest applied position and the longest silence of all shards.
    pub served: Served,
}

impl Coordinator {
    /// A strong point: now, or at the given timestamp.
    pub async fn strong_point(&self, at: Option<u64>, limit: Duration) -> Result<ReadPoint, CoordinatorError> {
        let read_ts = match at {
            Some(at) => Timestamp(at),
            None => self.now(limit).await?,
        };
        let served = Served { read_ts, node: self.router().own().to_string(), ..Served::default() };
        Ok(ReadPoint { read: Read::At(read_ts), served })
    }

    /// The point of a read that may ask any shard of one container.
    pub(crate) async fn container_point(
        &self,
        container: ContainerId,
        consistency: ReadConsistency,
        at: Option<u64>,
        deadline: Instant,
    ) -> Result<ReadPoint, CoordinatorError> {
        match consistency {
            ReadConsistency::Strong => self.strong_point(at, deadline.saturating_duration_since(Instant::now())).await,
            ReadConsistency::Stale => {
                Ok(self.stale_point(&self.router().shards_of(container)?, at, deadline, false).await?.0)
            }
        }
    }

    /// A new timestamp of the oracle. Error: the oracle has no quorum within reach. On the minority side of a
    /// partition the error is [`CoordinatorError::NoQuorum`], which clients do not wait out as they do an election.
    #[boxed]
    pub async fn now(&self, limit: Duration) -> Result<Timestamp, CoordinatorError> {
        self.check_primary()?;
        let mut asked = self.transport().timestamp(limit);
        let (now, minority) = match tokio::time::timeout(Duration::from_millis(LEADER_POLL_MS_MAX), &mut asked).await {
            Ok(Ok(now)) => return Ok(now),
            Ok(failed) => (failed, lost_quorum(self.router(), &**self.transport()).await),
            // Concurrently, because the two waits together would exceed a second.
            Err(_) => futures::future::join(asked, lost_quorum(self.router(), &**self.transport())).await,
        };
        now.map_err(|reason| minority.unwrap_or(CoordinatorError::ClockUnavailable { reason }))
    }

    /// Checks a timestamp that the client has given. A timestamp in the future is refused, because what it sees could
    /// still change, and so is a time of day that may select the state of another time.
    pub async fn check_given_timestamp(
        &self,
        at: u64,
        consistency: ReadConsistency,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let refused = |rule: String| Err(CoordinatorError::Field { field: "at_timestamp", rule });
        if at == 0 {
            return refused("0 precedes every write; omit the timestamp to read the current state".to_owned());
        }
        if consistency == ReadConsistency::Stale {
            self.replicated_time(Some(at))?;
        } else {
            let now = self.now(limit).await?;
            if at > now.0 {
                return refused(format!("{at} is in the future; the current timestamp is {}", now.0));
            }
        }
        if Timestamp(at).is_time_of_day() && Timestamp(at) < self.transport().distorted_below().await {
            return Err(CoordinatorError::DistortedTime { ms: Timestamp(at).ms() });
        }
        Ok(())
    }

    /// A stale point: the newest timestamp that a replica of each shard has resolved, or the given timestamp. Also
    /// returns the shards without a replica within reach. Unless `allow_partial` is set, such a shard is an error.
    pub async fn stale_point(
        &self,
        shards: &[ShardId],
        at: Option<u64>,
        deadline: Instant,
        allow_partial: bool,
    ) -> Result<(ReadPoint, Vec<ShardId>), CoordinatorError> {
        let (router, transport) = (self.router(), self.transport());
        if let Some(read_ts) = self.replicated_time(at)? {
            let served = Served { read_ts, node: router.own().to_string(), stale: true, ..Served::default() };
            return Ok((ReadPoint { read: Read::StaleAt(read_ts), served }, Vec::new()));
        }
        // Idle shards have old resolved timestamps there. A node that cannot issue a new one still uses them.
        if router.has_all_replicas()
            && let Ok(now) = self.now(deadline.saturating_duration_since(Instant::now())).await
            && at.is_none_or(|at| at <= now.0)
        {
            return Ok((self.strong_point(at.or(Some(now.0)), Duration::ZERO).await?, Vec::new()));
        }
        let resolved = &|shard| {
            ask_any(router, shard, deadline, move |node, left| async move {
                transport.ask(&node, (shard, GetResolved), left).await
            })
        };
        let asked = futures::stream::iter(shards.to_vec()).map(|shard| ask_successors(router, shard, resolved));
        let answers: Vec<_> = asked.buffer_unordered(QUICK_FAN_OUT_MAX).concat().await;
        let mut served: Option<Served> = None;
        let (mut missing, mut failure) = (Vec::new(), None);
        for (shard, answer) in answers {
            match answer {
                Ok(one) => {
                    served = Some(match served {
                        None => one,
                        Some(all) => Served {
                            read_ts: all.read_ts.min(one.read_ts),
                            applied_index: all.applied_index.min(one.applied_index),
                            last_leader_contact_ms: all.last_leader_contact_ms.max(one.last_leader_contact_ms),
                            ..all
                        },
                    });
                }
                Err(error) if error.lacks_quorum() && allow_partial => {
                    missing.push(shard);
                    failure.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }
        match (served, failure) {
            (Some(served), _) => {
                let read_ts = at.map_or(served.read_ts, Timestamp);
                let served = Served { read_ts, node: router.own().to_string(), stale: true, ..served };
                missing.sort();
                Ok((ReadPoint { read: Read::StaleAt(served.read_ts), served }, missing))
            }
            (None, Some(error)) => Err(error),
            (None, None) => Err(CoordinatorError::Forming { waiting: "shards have not been placed yet".to_owned() }),
        }
    }
}
