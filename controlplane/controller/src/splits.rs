//! Decides when a split begins, is canceled and ends, and says how far it is. Pure. The parent's leader does the work.
//!
//! A split loads the nodes of its shard, and no others. Each node takes part in one at a time.

use crate::capacity::{Capacity, LACKS_SPACE, Purpose, is_full};
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::limits::{COMPACT_SHARE_INVERSE_MAX, SPLIT_ASSUMED_BYTES_PER_S, SPLIT_MEASURED_AFTER_MS, SPLIT_OVERHEAD_MS};
use crate::operations::{count, with_steps};
use crate::problems::{problem, size};
use phoenixmldb_proto::admin::{OperationStep, OperationView, Problem};
use phoenixmldb_proto::internal::{GroupReport, SplitReport};
use phoenixmldb_proto::states::OperationKind;
use phoenixmldb_state::{ClusterState, Command, PlannedSplit, SplitGoal, Splitting};
use phoenixmldb_types::limits::{SHARDS_MAX, SPLIT_CHILDREN_MAX};
use phoenixmldb_types::placement::Extent;
use phoenixmldb_types::xquery_module::is_system_container;
use phoenixmldb_types::{GroupId, MapContainer, NodeName, ShardId, Split};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Why a split cannot begin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Obstacle {
    pub(crate) reason: String,
    /// What the operator can do about it.
    pub(crate) next: String,
}

pub(crate) struct Splitter<'a> {
    pub(crate) state: &'a ClusterState,
    pub(crate) heartbeats: &'a Heartbeats,
    pub(crate) now: Duration,
}

impl Splitter<'_> {
    fn leader_report(&self, shard: ShardId) -> Option<&GroupReport> {
        self.heartbeats.leader(GroupId::shard(shard), self.now).map(|(_, report)| report)
    }

    /// The size of a shard with its history; 0 while it has no leader.
    pub(crate) fn bytes(&self, shard: ShardId) -> u64 {
        self.leader_report(shard).map_or(0, |report| report.retained_bytes)
    }

    fn nodes_of(&self, shard: ShardId) -> impl Iterator<Item = &NodeName> {
        self.state.shards.replicas_of(GroupId::shard(shard)).iter().map(|replica| &replica.node)
    }

    /// What the replicas of a shard have applied. That is committed, however old the heartbeat is.
    fn split_reports(&self, shard: ShardId) -> impl Iterator<Item = &SplitReport> {
        let group = GroupId::shard(shard);
        self.nodes_of(shard).filter_map(move |node| self.heartbeats.get(node)?.groups.get(&group.0)?.split.as_ref())
    }

    pub(crate) fn obstacle(&self, shard: ShardId) -> Option<Obstacle> {
        let state = self.state;
        let obstacle = |reason: String, next: &str| Some(Obstacle { reason, next: next.to_owned() });
        if let Some((name, _)) = state.nodes.iter().find(|(_, record)| record.draining) {
            return obstacle(format!("{name} is being removed"), "wait for that; see: phoenixmldb-cluster ops ls");
        }
        if !state.moves.is_empty() {
            return obstacle("replicas are being moved".to_owned(), "wait for that; see: phoenixmldb-cluster ops ls");
        }
        for node in self.nodes_of(shard) {
            if self.heartbeats.health(node, self.now) != Health::Healthy {
                let reason = format!("shard {shard} has a replica on {node}, which is not responding");
                return obstacle(
                    reason,
                    &format!("start {node}, or remove it: phoenixmldb-cluster remove-node {node}"),
                );
            }
            if self.is_corrupt(node) {
                return obstacle(
                    format!("shard {shard} has a replica on {node}, which has corrupt data"),
                    "phoenixmldb-cluster status",
                );
            }
            if state.is_in_maintenance(node) {
                let reason = format!("shard {shard} has a replica on {node}, which is in maintenance");
                return obstacle(reason, &format!("phoenixmldb-cluster node resume {node}"));
            }
        }
        let Some(report) = self.leader_report(shard) else {
            return obstacle(format!("shard {shard} has no leader"), &format!("phoenixmldb-cluster shards {shard}"));
        };
        if report.joint || state.voters(GroupId::shard(shard)).any(|replica| !has_vote(report, replica.raft_id)) {
            let next = "wait for that; see: phoenixmldb-cluster ops ls";
            return obstacle(format!("a new replica of shard {shard} is catching up"), next);
        }
        if state.inconsistent.contains_key(&shard) {
            return obstacle(format!("the replicas of shard {shard} differ"), "phoenixmldb-cluster check");
        }
        self.lack_of_space(shard)
    }

    fn is_corrupt(&self, node: &NodeName) -> bool {
        self.heartbeats.get(node).is_some_and(|last| !last.corruption.is_empty())
    }

    fn lack_of_space(&self, shard: ShardId) -> Option<Obstacle> {
        let bytes = self.bytes(shard);
        let capacity = Capacity::new(self.state, self.heartbeats, self.now, Purpose::Redundancy);
        let short = self.nodes_of(shard).find(|node| !capacity.fits(node, bytes))?;
        Some(Obstacle {
            reason: format!("{short} {LACKS_SPACE} to split shard {shard}, which holds {}", size(bytes)),
            next: "free up or enlarge its disk, or add a node: phoenixmldb-cluster join".to_owned(),
        })
    }

    /// The shards that exceed `sharding.maxShardBytes`, the largest first, each with the bytes that a split can divide.
    /// `None`: most of it has one key, and the rest is within the limit.
    fn oversized(&self) -> Vec<(ShardId, Option<u64>)> {
        let bytes_max = if self.state.site.standby.is_some() { 0 } else { self.state.settings.max_shard_bytes };
        let judge = |shard: ShardId| {
            let report =
                self.leader_report(shard).filter(|report| bytes_max > 0 && report.retained_bytes > bytes_max)?;
            let rest = report.retained_bytes.saturating_sub(report.largest_key_bytes?);
            Some((shard, (rest >= report.retained_bytes / 2 || rest > bytes_max).then_some(rest)))
        };
        let mut found: Vec<_> = self.state.shards.shards.iter().filter_map(|shard| judge(shard.id)).collect();
        found.sort_by_key(|(shard, _)| std::cmp::Reverse(self.bytes(*shard)));
        found
    }

    /// Where to cut a shard so that its children have equal data. Empty if equal widths achieve that.
    fn cuts(&self, shard: ShardId, into: u32) -> Vec<u64> {
        let Some((report, placed)) = self.leader_report(shard).zip(self.state.shards.shard(shard)) else {
            return Vec::new();
        };
        let extent = |container: &MapContainer| {
            let bytes = report.containers.iter().find(|count| count.id == container.id.0)?.bytes;
            Some(Extent { range: container.partitioner().range().intersection(placed.range)?, bytes })
        };
        // Stored code is small, and stays together.
        let containers = self.state.containers.values().filter(|one| !is_system_container(one.name.as_str()));
        let extents = Vec::from_iter(containers.filter_map(extent));
        let all_bytes: u64 = extents.iter().map(|extent| extent.bytes).sum();
        let compact_bytes: u64 = extents.iter().filter(|one| one.range != placed.range).map(|one| one.bytes).sum();
        let is_uneven = compact_bytes > all_bytes / COMPACT_SHARE_INVERSE_MAX;
        if is_uneven && placed.range.width() >= into.into() {
            placed.range.cuts_by_data(&extents, into)
        } else {
            Vec::new()
        }
    }

    /// The next command of the control leader.
    pub(crate) fn command(&self, now_ms: u64) -> Option<Command> {
        let map = &self.state.shards;
        let conclusion = map.splits.iter().find_map(|split| self.conclusion(split, now_ms));
        if conclusion.is_some() {
            return conclusion;
        }
        let busy = BTreeSet::from_iter(map.splits.iter().flat_map(|split| self.nodes_of(split.parent)));
        let can_begin = |shard| self.nodes_of(shard).all(|node| !busy.contains(node)) && self.obstacle(shard).is_none();
        if let Some(goal) = self.state.splitting.request.map(|request| request.goal) {
            let next = goal.not_begun(map).into_iter().find(|one| can_begin(one.shard))?;
            let reason = "requested by an operator".to_owned();
            return Some(Command::BeginSplit {
                shard: next.shard,
                into: next.children(),
                // The other goal is reached by dividing the widest shards.
                cuts: if matches!(goal, SplitGoal::Shard { .. }) {
                    self.cuts(next.shard, next.children())
                } else {
                    Vec::new()
                },
                goal: Some(goal),
                reason,
                now_ms,
            });
        }
        // Each shard of a standby has to lie within one shard of its primary, and needs no other split.
        if let Some(standby) = &self.state.site.standby {
            return map.shards.iter().find_map(|shard| {
                let within = standby.cuts.iter().filter(|cut| shard.range.first < **cut && **cut <= shard.range.last);
                let cuts = Vec::from_iter(within.copied().take(SPLIT_CHILDREN_MAX as usize - 1));
                let (into, reason) = (count(cuts.len() + 1), "the primary has these shards".to_owned());
                let split = Command::BeginSplit { shard: shard.id, into, cuts, goal: None, reason, now_ms };
                (into > 1 && can_begin(shard.id)).then_some(split)
            });
        }
        if now_ms < self.state.splitting.paused_until_ms {
            return None;
        }
        let planned_shards = map.all_placed().count() - map.splits.len();
        self.oversized().into_iter().find_map(|(shard, divisible_bytes)| {
            // The children are at most three quarters full, so that none is split again at once.
            let needed = (divisible_bytes? / 3 * 4).div_ceil(self.state.settings.max_shard_bytes);
            let into = u32::try_from(needed).unwrap_or(u32::MAX).clamp(2, SPLIT_CHILDREN_MAX);
            self.state.check_split_goal(SplitGoal::Shard { shard, into }).ok()?;
            let reason = "it exceeds sharding.maxShardBytes".to_owned();
            let fits = planned_shards + into as usize - 1 <= SHARDS_MAX as usize;
            (fits && can_begin(shard)).then(|| Command::BeginSplit {
                shard,
                into,
                cuts: self.cuts(shard, into),
                goal: None,
                reason,
                now_ms,
            })
        })
    }

    /// The command that ends or cancels a running split, if it is time for one.
    fn conclusion(&self, split: &Split, now_ms: u64) -> Option<Command> {
        let is_past =
            |shard: ShardId, epoch: u64| self.split_reports(shard).any(|report| report.configured_epoch > epoch);
        let is_complete = split.children.iter().all(|child| is_past(child.id, 0));
        // A sealed parent refuses the newer epoch.
        if is_complete || split.is_canceled && is_past(split.parent, split.epoch.0) {
            return Some(Command::EndSplit { epoch: split.epoch, is_complete, now_ms });
        }
        let cancel = |reason| Command::CancelSplit { shard: Some(split.parent), by_operator: false, reason, now_ms };
        let full = self.nodes_of(split.parent).find(|node| is_full(self.heartbeats, node));
        if let Some(node) = full.filter(|_| !split.is_canceled) {
            return Some(Command::GiveUpSplit { reason: format!("{node} {LACKS_SPACE}"), now_ms });
        }
        // Repairs and removals have to move replicas, and are more urgent. The request stays.
        let trouble = |node: &NodeName| match self.state.nodes.get(node) {
            Some(record) if record.draining => Some(format!("{node} is being removed")),
            _ if self.is_corrupt(node) => Some(format!("{node} has corrupt data")),
            _ if self.heartbeats.is_lost(node, &self.state.settings, self.now) => Some(format!("{node} is down")),
            _ => None,
        };
        self.nodes_of(split.parent).find_map(trouble).filter(|_| !split.is_canceled).map(cancel)
    }

    /// The rate of one split: that of the running ones or, until that can be told, an assumed one.
    fn bytes_per_s(&self, now_ms: u64) -> u64 {
        let Splitting { begun_ms, joined_ms, .. } = &self.state.splitting;
        let elapsed_ms = |parent: &ShardId| now_ms.saturating_sub(*joined_ms.get(parent).unwrap_or(begun_ms));
        let parents = self.state.shards.splits.iter().map(|split| split.parent);
        let measured = Vec::from_iter(parents.filter(|parent| elapsed_ms(parent) >= SPLIT_MEASURED_AFTER_MS));
        let copied_bytes = measured.iter().map(|parent| self.copied_bytes(*parent)).fold(0, u64::saturating_add);
        if copied_bytes > 0 {
            return (copied_bytes.saturating_mul(1_000) / measured.iter().map(elapsed_ms).sum::<u64>()).max(1);
        }
        let followers = self.state.shards.shards.first().map_or(1, |shard| shard.replicas.len().max(2) - 1) as u64;
        match self.state.settings.copy_bytes_per_s / followers {
            0 => SPLIT_ASSUMED_BYTES_PER_S,
            rate => rate.min(SPLIT_ASSUMED_BYTES_PER_S),
        }
    }

    fn copied_bytes(&self, parent: ShardId) -> u64 {
        self.split_reports(parent).map(|report| report.copied_bytes).max().unwrap_or(0)
    }

    /// How long these splits will take, the running ones included: the time of the node that has the most to do.
    pub(crate) fn estimated_ms(&self, planned: &[PlannedSplit], now_ms: u64) -> u64 {
        let bytes_per_s = self.bytes_per_s(now_ms);
        let mut by_node: BTreeMap<&NodeName, u64> = BTreeMap::new();
        for one in planned {
            // Beyond the limit of one split, the children are split again.
            let is_repeated = one.children() < one.into;
            let bytes = self.bytes(one.shard).saturating_mul(1 + u64::from(is_repeated));
            let splits = 1 + if is_repeated { u64::from(one.children()) } else { 0 };
            let copying_ms = bytes.saturating_sub(self.copied_bytes(one.shard)).saturating_mul(1_000) / bytes_per_s;
            let time_ms = copying_ms.saturating_add(splits * SPLIT_OVERHEAD_MS);
            for node in self.nodes_of(one.shard) {
                let busy_ms = by_node.entry(node).or_default();
                *busy_ms = busy_ms.saturating_add(time_ms);
            }
        }
        by_node.into_values().max().unwrap_or(0)
    }

    fn running_step(&self, split: &Split) -> OperationStep {
        let leader = self.leader_report(split.parent);
        let waits_for = match leader.and_then(|report| report.split.as_ref()) {
            _ if leader.is_none() => "it has no leader".to_owned(),
            Some(report) if !report.waits_for.is_empty() => format!("waiting for {}", report.waits_for),
            Some(SplitReport { is_sealed: true, .. }) => String::new(),
            _ if split.is_canceled => "the split is being canceled".to_owned(),
            _ => String::new(),
        };
        // New writes are copied too, so the size is only a lower bound.
        let percent =
            (self.copied_bytes(split.parent).saturating_mul(100) / self.bytes(split.parent).max(1)).min(99) as f64;
        let group = format!("shard {}", split.parent);
        OperationStep { group, to: split.children_text(), percent, waits_for, ..OperationStep::default() }
    }

    pub(crate) fn operation(&self, now_ms: u64) -> Option<OperationView> {
        let map = &self.state.shards;
        let request = self.state.splitting.request;
        let running =
            map.splits.iter().map(|split| PlannedSplit { shard: split.parent, into: count(split.children.len()) });
        let planned = request.map_or_else(|| Vec::from_iter(running), |request| request.goal.remaining(map));
        let next = planned.first()?;
        let mut steps = Vec::from_iter(map.splits.iter().map(|split| self.running_step(split)));
        if steps.is_empty() {
            let is_blocked = planned.iter().all(|one| self.obstacle(one.shard).is_some());
            let obstacle = self.obstacle(next.shard).filter(|_| is_blocked);
            let waits_for = obstacle.map(|obstacle| obstacle.reason).unwrap_or_default();
            steps.push(OperationStep { group: format!("shard {}", next.shard), waits_for, ..OperationStep::default() });
        }
        let done = request.map_or(0, |request| count(map.shards.len()).saturating_sub(request.shards_before));
        let operation = OperationView {
            id: OperationKind::Split.to_string(),
            kind: OperationKind::Split.to_string(),
            since_ms: request.map_or(self.state.splitting.begun_ms, |request| request.since_ms),
            done,
            all: done + planned.iter().map(|one| one.into - 1).sum::<u32>(),
            estimated_ms: self.estimated_ms(&planned, now_ms),
            ..OperationView::default()
        };
        Some(with_steps(operation, steps))
    }

    /// Oversized shards that will not be split without an operator.
    pub(crate) fn problems(&self, now_ms: u64) -> Vec<Problem> {
        let describe = |(shard, divisible_bytes): (ShardId, Option<u64>)| {
            let holds = format!("holds {}, more than sharding.maxShardBytes", size(self.bytes(shard)));
            let (text, next) = match divisible_bytes.is_some() {
                true if !self.state.shards.splits.is_empty() => return None,
                true if now_ms < self.state.splitting.paused_until_ms => (
                    format!("{holds}, but automatic splits are paused for an hour after a cancellation"),
                    format!("wait, or split it now: phoenixmldb-cluster split-shard {shard}"),
                ),
                true => {
                    let obstacle = self.lack_of_space(shard)?;
                    (format!("{holds}, but {}", obstacle.reason), obstacle.next)
                }
                false => (
                    format!("{holds}, but most of that has one shard key or is one document, which no split divides"),
                    "use a shard key with more values, or raise sharding.maxShardBytes".to_owned(),
                ),
            };
            Some(problem("shard-size", "notice", format!("shard {shard}"), text, next))
        };
        self.oversized().into_iter().filter_map(describe).collect()
    }
}

#[cfg(test)]
#[path = "splits_test.rs"]
mod tests;
