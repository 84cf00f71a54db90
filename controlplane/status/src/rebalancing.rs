//! The plan of a rebalance, its estimated duration and its progress. Pure.

use crate::format::plural;
use phoenixmldb_proto::admin::{BalanceStep, BalanceView, ClusterSnapshot, MoveView, ShardView};
use phoenixmldb_proto::states::OperationKind;
use phoenixmldb_types::limits::{BALANCING_ARRIVALS_PER_NODE_MAX, DEPARTURES_PER_NODE_MAX};
use std::collections::{BTreeMap, BTreeSet};

/// Assumed rate at which a node sends replicas without `sharding.copyRate`, in bytes per second: half of a gigabit link.
const ASSUMED_BYTES_PER_S: u64 = 60_000_000;

/// Time that a move takes apart from sending data, in milliseconds: several rounds of the control leader.
const MOVE_MS: u64 = 2_000;

/// Time in which all leaders of a plan are transferred, in milliseconds: they move together.
const LEADER_TRANSFERS_MS: u64 = 2_000;

/// Fewest shards for each data node, in shards: with fewer, one node leads twice as many as another, or none.
const SHARDS_PER_NODE_MIN: usize = 2;

/// Advised number of shards for each data node, in shards: it leaves room for as many nodes again.
const SHARDS_PER_NODE_ADVISED: usize = 4;

fn is_copy(step: &&BalanceStep) -> bool {
    step.kind == "copy"
}

fn shard(cluster: &ClusterSnapshot, id: u32) -> Option<&ShardView> {
    cluster.shards.iter().find(|shard| shard.id == id)
}

/// The moves in progress, followed by the planned steps. A move that started between the two views appears once.
#[must_use]
pub fn remaining_steps(cluster: &ClusterSnapshot, balance: &BalanceView) -> Vec<BalanceStep> {
    let in_progress = |one: &MoveView| BalanceStep {
        shard: one.shard,
        kind: "copy".to_owned(),
        from: one.from.clone(),
        to: one.to.clone(),
        bytes: shard(cluster, one.shard).map_or(0, |shard| shard.bytes),
        reason: format!("in progress, {:.0}%", one.percent),
    };
    let has_started = |step: &&BalanceStep| {
        is_copy(step) && cluster.moves.iter().any(|one| one.shard == step.shard && one.to == step.to)
    };
    let planned = balance.steps.iter().filter(|step| !has_started(step)).cloned();
    cluster.moves.iter().map(in_progress).chain(planned).collect()
}

/// How many of these moves the cluster runs at a time by default.
#[must_use]
pub fn concurrent_moves(steps: &[BalanceStep]) -> u32 {
    let nodes = |end: fn(&BalanceStep) -> &str| BTreeSet::from_iter(steps.iter().filter(is_copy).map(end)).len();
    let arrivals = BALANCING_ARRIVALS_PER_NODE_MAX * nodes(|step| &step.to);
    let departures = DEPARTURES_PER_NODE_MAX * nodes(|step| &step.from);
    u32::try_from(arrivals.min(departures)).unwrap_or(u32::MAX)
}

/// Estimates how long these steps take, in milliseconds. Each shard's leader sends its data, so the node that has the
/// most to send determines the transfer time.
#[must_use]
pub fn estimated_ms(cluster: &ClusterSnapshot, steps: &[BalanceStep], concurrent_moves: u32) -> u64 {
    let mut sent: BTreeMap<&str, u64> = BTreeMap::new();
    for step in steps.iter().filter(is_copy) {
        let bytes = sent.entry(shard(cluster, step.shard).map_or("", |shard| shard.leader.as_str())).or_default();
        *bytes = bytes.saturating_add(step.bytes);
    }
    let limit = cluster.settings.as_ref().map(|settings| settings.copy_bytes_per_s).filter(|rate| *rate > 0);
    let bytes_per_s = limit.unwrap_or(ASSUMED_BYTES_PER_S).min(ASSUMED_BYTES_PER_S);
    let sending_ms = sent.values().max().map_or(0, |bytes| bytes.saturating_mul(1_000) / bytes_per_s);
    let moves = steps.iter().filter(is_copy).count();
    let rounds = (moves as u64).div_ceil(u64::from(concurrent_moves.max(1)));
    let leaders_ms = if moves < steps.len() { LEADER_TRANSFERS_MS } else { 0 };
    sending_ms.saturating_add(rounds * MOVE_MS + leaders_ms)
}

/// Advises more shards if there are too few to spread the load over all data nodes.
#[must_use]
pub fn split_advice(cluster: &ClusterSnapshot) -> Option<String> {
    let shards = cluster.shards.len();
    let nodes = cluster.nodes.iter().filter(|node| node.data).count();
    let is_splitting = cluster.operations.iter().any(|one| one.kind() == OperationKind::Split);
    if nodes < 2 || shards == 0 || shards >= nodes * SHARDS_PER_NODE_MIN || is_splitting {
        return None;
    }
    // A multiple, so that the new shards are of equal size.
    let total = (nodes * SHARDS_PER_NODE_ADVISED).next_multiple_of(shards);
    Some(format!(
        "{} cannot spread the load evenly over {nodes} data nodes; to add shards: phoenixmldb-cluster split-shard --total {total}",
        plural(shards, "shard")
    ))
}

/// Counts moves as they complete. The plan changes while it runs, so its length does not show what has been done.
#[derive(Default)]
pub struct MoveCount {
    /// The shard and the target of each move that was in progress at the last update.
    moving: BTreeSet<(u32, String)>,
    moved: usize,
}

impl MoveCount {
    /// Takes in the present state, and describes it: `9 of 12 replicas moved, 3 in progress`.
    pub fn update(&mut self, cluster: &ClusterSnapshot, balance: &BalanceView) -> String {
        let moving: BTreeSet<(u32, String)> = cluster.moves.iter().map(|one| (one.shard, one.to.clone())).collect();
        let has_arrived = |(id, to): &&(u32, String)| {
            shard(cluster, *id).is_some_and(|shard| shard.replicas.iter().any(|replica| replica.node == *to))
        };
        self.moved += self.moving.difference(&moving).filter(has_arrived).count();
        self.moving = moving;
        let left = remaining_steps(cluster, balance).iter().filter(is_copy).count();
        let moved = format!("{} of {} moved", self.moved, plural(self.moved + left, "replica"));
        match (self.moved, left) {
            (0, 0) => "transferring leaders".to_owned(),
            (_, 0) => format!("{moved}; transferring leaders"),
            _ => format!("{moved}, {} in progress", self.moving.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    fn step(shard: u32, bytes: u64) -> BalanceStep {
        BalanceStep { shard, kind: "copy".into(), to: "node4".into(), bytes, ..BalanceStep::default() }
    }

    fn moving(shard: u32) -> MoveView {
        MoveView { shard, to: "node4".into(), ..MoveView::default() }
    }

    #[test]
    fn moves_in_progress_are_listed_once_and_counted_on_arrival() {
        let mut cluster = ClusterSnapshot { moves: vec![moving(0), moving(1)], ..fixture::healthy() };
        let mut balance = BalanceView { steps: vec![step(1, 0), step(2, 0)], ..BalanceView::default() };
        let shards: Vec<u32> = remaining_steps(&cluster, &balance).iter().map(|step| step.shard).collect();
        assert_eq!(shards, [0, 1, 2]);
        let mut count = MoveCount::default();
        assert_eq!(count.update(&cluster, &balance), "0 of 3 replicas moved, 2 in progress");

        // One move completes, and the other is rolled back and planned again.
        cluster.moves.clear();
        cluster.shards[0].replicas[2].node = "node4".into();
        assert_eq!(count.update(&cluster, &balance), "1 of 3 replicas moved, 0 in progress");
        balance.steps.clear();
        assert_eq!(count.update(&cluster, &balance), "1 of 1 replica moved; transferring leaders");
    }

    #[test]
    fn a_split_is_advised_below_two_shards_per_node() {
        let mut cluster = fixture::healthy();
        cluster.shards.truncate(6);
        assert_eq!(split_advice(&cluster), None);
        cluster.shards.truncate(5);
        assert!(split_advice(&cluster).unwrap().ends_with("split-shard --total 15"));
    }

    #[test]
    fn the_estimate_follows_the_busiest_sender_and_the_rate_limit() {
        let mut cluster = fixture::healthy();
        // node1 leads shards 0 and 3, and node2 leads shard 1.
        let steps = [0, 1, 3].map(|shard| step(shard, 600_000_000));
        assert_eq!(estimated_ms(&cluster, &steps, 4), 22_000);
        cluster.settings.as_mut().unwrap().copy_bytes_per_s = 6_000_000;
        assert_eq!(estimated_ms(&cluster, &steps, 1), 206_000);
        assert_eq!(estimated_ms(&cluster, &[], 4), 0);
    }
}
