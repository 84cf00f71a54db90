//! Moves the leadership of the timestamp oracle into the leaders' zone. The control plane does that for shards.

use super::Replicas;
use super::failback::Failback;
use phoenixmldb_raft::GroupError;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_types::{GroupId, NodeName};
use std::sync::Arc;

impl Replicas {
    /// `None`: there was nothing to try.
    async fn hand_over_oracle(&self, failback: &mut Failback) -> Option<Result<(), GroupError>> {
        let map = self.map().filter(|map| !map.settings.leader_zone.is_empty())?;
        let is_inside = |name: &NodeName| map.node(name).is_some_and(|node| node.zone == map.settings.leader_zone);
        let group = self.groups.get(GroupId::ORACLE).filter(|_| !is_inside(&self.own))?;
        let term = group.leadership()?.term;
        let inside = Vec::from_iter(
            map.shards.clock.iter().filter(|replica| is_inside(&replica.node)).map(|replica| replica.raft_id),
        );
        failback.is_due(term, *inside.first()?).then_some(())?;
        let status = group.status();
        for target in inside.iter().filter(|id| status.voters.contains_key(&id.0) && status.keeps_up(id.0)) {
            // A node in maintenance refuses, which delays no request.
            let transferred = group.transfer_leader(target.0).await;
            if !matches!(transferred, Err(GroupError::Refused { .. })) {
                failback.record_attempt();
                return Some(transferred.map(drop));
            }
        }
        None
    }
}

pub(crate) struct OraclePlacement {
    replicas: Arc<Replicas>,
    failback: Failback,
}

impl OraclePlacement {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, failback: Failback::default() }
    }
}

#[phoenixmldb_types::boxed]
impl Job for OraclePlacement {
    async fn step(&mut self) -> Result<Next, Failure> {
        self.replicas.hand_over_oracle(&mut self.failback).await.transpose()?;
        Ok(Next::Later)
    }
}
