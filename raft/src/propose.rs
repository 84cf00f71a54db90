//! Proposes commands to a group, with bounds on how many wait for their commit.

use crate::error::GroupError;
use crate::group::{LeaderToken, RaftGroup};
use crate::limits::{ENTRY_BYTES_MAX, PROPOSAL_WAIT_MS_MAX, PROPOSALS_IN_FLIGHT_MAX, PROPOSED_BYTES_IN_FLIGHT_MAX};
use crate::meter::{GroupMeter, count};
use crate::openraft_errors::{stopped, write_error};
use crate::type_config::Command;
use bytes::Bytes;
use openraft::error::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use phoenixmldb_types::boxed;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Counts a proposal as waiting until it is dropped.
struct InFlight<'a> {
    meter: &'a GroupMeter,
    bytes: u64,
}

impl<'a> InFlight<'a> {
    /// The error is the number of waiting proposals, if they are too many or too large together.
    fn enter(meter: &'a GroupMeter, bytes: usize) -> Result<Self, usize> {
        let bytes = bytes as u64;
        let before = meter.in_flight.fetch_add(1, Ordering::Relaxed);
        let bytes_before = meter.bytes_in_flight.fetch_add(bytes, Ordering::Relaxed);
        let place = Self { meter, bytes };
        let too_many = before >= PROPOSALS_IN_FLIGHT_MAX as u64;
        let too_large = bytes_before + bytes > PROPOSED_BYTES_IN_FLIGHT_MAX as u64;
        if too_many || too_large { Err(usize::try_from(before).unwrap_or(usize::MAX)) } else { Ok(place) }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.meter.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.meter.bytes_in_flight.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl RaftGroup {
    /// Replicates a command, and returns the state's reply.
    ///
    /// Dropping the future does not take the command back. After [`GroupError::Ambiguous`] it may still be committed.
    #[boxed]
    pub async fn propose(&self, command: Bytes) -> Result<Bytes, GroupError> {
        self.propose_expecting(command, None).await
    }

    /// Replicates a command as [`RaftGroup::propose`] does, but only under the leadership of `token`.
    #[boxed]
    pub async fn propose_as(&self, token: LeaderToken, command: Bytes) -> Result<Bytes, GroupError> {
        self.propose_expecting(command, Some(token)).await
    }

    async fn propose_expecting(&self, command: Bytes, token: Option<LeaderToken>) -> Result<Bytes, GroupError> {
        let meter = self.meter();
        count(&meter.proposals);
        if command.len() > ENTRY_BYTES_MAX {
            count(&meter.proposals_failed);
            let reason =
                format!("a log entry is limited to {ENTRY_BYTES_MAX} bytes, but this one has {}", command.len());
            return Err(GroupError::Refused { reason });
        }
        let begun = tokio::time::Instant::now();
        let result = match InFlight::enter(meter, command.len()) {
            Ok(_place) => {
                let limit = Duration::from_millis(PROPOSAL_WAIT_MS_MAX);
                tokio::time::timeout(limit, self.write(command, token)).await.unwrap_or(Err(GroupError::Ambiguous))
            }
            Err(in_flight) => Err(GroupError::Overloaded { in_flight }),
        };
        match result {
            Ok(_) => meter.propose.record(begun.elapsed()),
            Err(_) => count(&meter.proposals_failed),
        }
        result
    }

    async fn write(&self, command: Bytes, token: Option<LeaderToken>) -> Result<Bytes, GroupError> {
        self.reaches_quorum()?;
        let (responder, receiver) = ProgressResponder::complete_only();
        let mut write = self.raft().write(Command(command)).responder(responder);
        if let Some(token) = token {
            write = write.with_leader(
                openraft::LogId::<crate::type_config::CommittedLeader>::new_term_index(token.term, 0).leader_id,
            );
        }
        write.await.map_err(|fatal| stopped(&fatal))?;
        match receiver.await {
            Ok(Ok(response)) => Ok(response.data),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) if forward.reason == ForwardReason::LeaseExpired => {
                Err(GroupError::NoQuorum)
            }
            Ok(Err(error)) => match (token, write_error(error)) {
                (Some(_), GroupError::NotLeader { leader: Some(leader) }) if leader.raft_id == self.own().raft_id => {
                    Err(GroupError::LeadershipChanged)
                }
                (_, error) => Err(error),
            },
            Err(_) => Err(self.fault().map_or(GroupError::Ambiguous, |reason| GroupError::Stopped { reason })),
        }
    }

    /// Waits until every proposal made so far under `token` has an outcome. It is applied here, or leadership has
    /// changed and it is committed before the first entry of the new term or never. Cancel safe.
    #[boxed]
    pub async fn settled(&self, token: LeaderToken) {
        let last = self.status().last_index;
        loop {
            let status = self.status();
            if status.applied >= last || status.term != token.term || self.is_closing() {
                return;
            }
            self.changed(Duration::from_millis(100)).await;
        }
    }
}
