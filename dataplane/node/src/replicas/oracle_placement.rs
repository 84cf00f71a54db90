//! Moves the leadership of the timestamp oracle into the leaders' zone, and to a node that leads most writes. The control plane places
//! the leaders of shards.

use super::Replicas;
use super::failback::Failback;
use crate::limits::{ORACLE_FOLLOW_ENTRIES_PER_S_MIN, ORACLE_FOLLOW_MS, ORACLE_FOLLOW_PERCENT_MIN};
use phoenixmldb_raft::GroupError;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_types::{ClusterMap, GroupId, NodeName, RaftId, ShardId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// For each shard, its leader and the position of its log.
type Positions = BTreeMap<ShardId, (RaftId, u64)>;

/// The leader of most entries between two readings, if they were many. That of the only shard also serves all reads, so it needs none.
fn busiest_leader(before: &Positions, after: &Positions, elapsed: Duration) -> Option<RaftId> {
    let mut by_leader: BTreeMap<RaftId, u64> = BTreeMap::new();
    for (shard, (leader, applied)) in after {
        *by_leader.entry(*leader).or_default() += applied.saturating_sub(before.get(shard)?.1);
    }
    let all: u64 = by_leader.values().sum();
    let (leader, entries) = by_leader.into_iter().max_by_key(|(_, entries)| *entries)?;
    let is_busy = after.len() == 1 || entries * 1_000 >= ORACLE_FOLLOW_ENTRIES_PER_S_MIN * elapsed.as_millis() as u64;
    (is_busy && entries * 100 >= all * ORACLE_FOLLOW_PERCENT_MIN).then_some(leader)
}

pub(crate) struct OraclePlacement {
    replicas: Arc<Replicas>,
    failback: Failback,
    reading: Option<(Instant, Positions)>,
}

impl OraclePlacement {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, failback: Failback::default(), reading: None }
    }

    /// `None` unless this node has a replica of every shard, and so sees all writes.
    fn positions(&self, map: &ClusterMap) -> Option<Positions> {
        let position = |shard: ShardId| {
            let group = self.replicas.groups.get(GroupId::shard(shard))?;
            Some((shard, (RaftId(group.leader()?.raft_id), group.applied())))
        };
        map.shards.shards.iter().map(|shard| position(shard.id)).collect()
    }

    /// The node that has led most writes since the last reading.
    fn busiest_node(&mut self, map: &ClusterMap) -> Option<RaftId> {
        let period = Duration::from_millis(ORACLE_FOLLOW_MS);
        if self.reading.as_ref().is_some_and(|(at, _)| at.elapsed() < period) {
            return None;
        }
        let now = self.positions(map).map(|positions| (Instant::now(), positions));
        let (at, before) = std::mem::replace(&mut self.reading, now)?;
        busiest_leader(&before, &self.reading.as_ref()?.1, at.elapsed())
    }

    /// `None`: there was nothing to try.
    async fn hand_over(&mut self) -> Option<Result<(), GroupError>> {
        let map = self.replicas.map()?;
        let group = self.replicas.groups.get(GroupId::ORACLE)?;
        let Some(token) = group.leadership() else {
            self.reading = None;
            return None;
        };
        let busiest = self.busiest_node(&map);
        let zone = &map.settings.leader_zone;
        let is_inside = |name: &NodeName| zone.is_empty() || map.node(name).is_some_and(|node| node.zone == *zone);
        let own = &self.replicas.own;
        let others = map.shards.clock.iter().filter(|replica| replica.node != *own && is_inside(&replica.node));
        let targets = Vec::from_iter(others.map(|it| it.raft_id).filter(|id| !is_inside(own) || Some(*id) == busiest));
        self.failback.is_due(token.term, *targets.first()?).then_some(())?;
        let status = group.status();
        for target in targets.iter().filter(|id| status.voters.contains_key(&id.0) && status.keeps_up(id.0)) {
            // A node in maintenance refuses, which delays no request.
            let transferred = group.transfer_leader(target.0).await;
            if !matches!(transferred, Err(GroupError::Refused { .. })) {
                self.failback.record_attempt();
                return Some(transferred.map(drop));
            }
        }
        None
    }
}

#[phoenixmldb_types::boxed]
impl Job for OraclePlacement {
    async fn step(&mut self) -> Result<Next, Failure> {
        self.hand_over().await.transpose()?;
        Ok(Next::Later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_of_many_and_of_most_writes_draws_the_oracle() {
        let at = |applied: [u64; 3]| {
            Positions::from_iter((0..3).map(|n| (ShardId(n), (RaftId(n.into()), applied[n as usize]))))
        };
        let busiest = |applied| busiest_leader(&at([0; 3]), &at(applied), Duration::from_secs(2));
        assert_eq!([[5, 90, 5], [30, 40, 30], [0, 10, 0]].map(busiest), [Some(RaftId(1)), None, None]);
    }
}
