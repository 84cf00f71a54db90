//! Gives out timestamps while this node leads the oracle.
//!
//! Timestamps stay below a bound that is in the group's log, and the next leader begins at that bound.
//! `phoenixmldb_shard::oracle` has this rule. `timestamps.rs` asks, on every node.

use super::Replicas;
use crate::error::failed;
use crate::machine::oracle_state;
use crate::metrics::counters::increment;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::GroupError;
use phoenixmldb_shard::oracle::{Grant, TimestampAllocator};
use phoenixmldb_types::{GroupId, Timestamp};
use std::sync::atomic::Ordering;

impl Replicas {
    pub(crate) fn leads_oracle(&self) -> bool {
        self.groups.get(GroupId::ORACLE).is_some_and(|group| group.leadership().is_some())
    }

    /// A timestamp without a round through the shared request, if this node leads the oracle and need not
    /// confirm that.
    pub(crate) fn grant_at_once(&self) -> Option<Timestamp> {
        let group = self.groups.get(GroupId::ORACLE)?;
        let token = group.leadership().filter(|token| group.is_confirmed() && group.leadership() == Some(*token))?;
        let mut allocator = self.allocator.try_lock().ok()?;
        let (_, current) = allocator.as_mut().filter(|(term, _)| *term == token.term)?;
        let now = self.clock.monotonic();
        let Grant::Given(timestamp) = current.grant(1, self.clock.agreed_ms(now)?, now) else {
            return None;
        };
        increment(&self.counters.clock_grants);
        increment(&self.counters.clock_timestamps);
        Some(timestamp)
    }

    /// Makes all later timestamps larger than `floor`. Error: this node does not lead the oracle.
    pub(crate) async fn raise_oracle(&self, floor: Timestamp) -> Result<(), TransportError> {
        if self.grant(1).await? > floor {
            return Ok(());
        }
        let group = self.groups.get(GroupId::ORACLE).ok_or(TransportError::NoReplica)?;
        let token = group.leadership().ok_or(TransportError::NotLeader { leader: None })?;
        let mut allocator = self.allocator.lock().await;
        let mut state = oracle_state(&*self.kv).map_err(|error| failed(&error))?;
        state.bound = state.bound.max(floor.next());
        // The next request begins at the bound, as after an election.
        *allocator = None;
        let proposed = group.propose_as(token, Bytes::from(state.to_command())).await;
        proposed.map(drop).map_err(|error| self.group_error(&group, &error))
    }

    /// Gives out `count` consecutive timestamps and returns the first. Error: this node does not lead the oracle.
    pub async fn grant(&self, count: u32) -> Result<Timestamp, TransportError> {
        let group = self.groups.get(GroupId::ORACLE).ok_or(TransportError::NoReplica)?;
        let deposed = || self.group_error(&group, &GroupError::NotLeader { leader: group.leader() });
        let token = group.leadership().ok_or_else(deposed)?;
        // Leadership is confirmed after the request arrived, so no other node can be giving out timestamps now. It has
        // to be the leadership of `token`: after a later election this replica may not have applied the bound that
        // others have raised.
        group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
        if group.leadership() != Some(token) {
            return Err(deposed());
        }
        let mut allocator = self.allocator.lock().await;
        if allocator.as_ref().is_none_or(|(term, _)| *term != token.term) {
            let mut state = oracle_state(&*self.kv).map_err(|error| failed(&error))?;
            // After a loss of data, the log may lack the last upper bounds.
            state.bound = state.bound.max(self.map().map(|map| map.shards.timestamp_floor()).unwrap_or_default());
            *allocator = Some((token.term, TimestampAllocator::new(state, self.clock.monotonic())));
        }
        let (_, current) = allocator.as_mut().expect("just set");
        loop {
            let now = self.clock.monotonic();
            let unknown = || TransportError::Failed("the node has not compared its clock with others yet".to_owned());
            match current.grant(count, self.clock.agreed_ms(now).ok_or_else(unknown)?, now) {
                Grant::Given(first) => {
                    increment(&self.counters.clock_grants);
                    self.counters.clock_timestamps.fetch_add(u64::from(count), Ordering::Relaxed);
                    return Ok(first);
                }
                Grant::RaiseTo(state) => {
                    let command = Bytes::from(state.to_command());
                    group.propose_as(token, command).await.map_err(|error| self.group_error(&group, &error))?;
                    current.raised(state);
                }
            }
        }
    }
}
