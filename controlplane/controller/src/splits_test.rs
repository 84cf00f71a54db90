//! When splits begin and end, and why they do not.

use super::*;
use crate::fixture::{self, Beat, WALL_MS, name};
use phoenixmldb_state::{Move, Outcome, apply};
use phoenixmldb_types::GENERATION;

const NOW: Duration = Duration::from_secs(1);
const GB: u64 = 1_000_000_000;

struct Cluster {
    state: ClusterState,
    heartbeats: Heartbeats,
}

impl Cluster {
    /// Shard 0 holds this many bytes, of which `largest_key_bytes` have one key.
    fn new(bytes: u64, largest_key_bytes: Option<u64>) -> Self {
        let mut cluster = Self { state: fixture::cluster(), heartbeats: Heartbeats::default() };
        cluster.apply(&Command::raise_generation(GENERATION, WALL_MS));
        cluster.state.settings.max_shard_bytes = 4 * GB;
        (1..=3).for_each(|node| Beat::default().send(node, NOW, &mut cluster.heartbeats));
        cluster.report(0, |report| (report.retained_bytes, report.largest_key_bytes) = (bytes, largest_key_bytes));
        cluster
    }

    fn apply(&mut self, command: &Command) {
        assert_eq!(apply(&mut self.state, command), Outcome::Done, "{command:?}");
        assert_eq!(self.state.check(), Ok(()));
    }

    /// Changes what node1 reports of a shard.
    fn report(&mut self, shard: u32, change: impl FnOnce(&mut GroupReport)) {
        let mut heartbeat = self.heartbeats.get(&name(1)).unwrap().clone();
        change(heartbeat.groups.entry(GroupId::shard(ShardId(shard)).0).or_default());
        self.heartbeats.record(name(1), heartbeat);
    }

    fn report_epoch(&mut self, shard: u32, configured_epoch: u64) {
        self.report(shard, |report| report.split = Some(SplitReport { configured_epoch, ..SplitReport::default() }));
    }

    fn splitter(&self) -> Splitter<'_> {
        Splitter { state: &self.state, heartbeats: &self.heartbeats, now: NOW }
    }

    /// Carries out the next command, and returns whether there was one.
    fn step(&mut self) -> bool {
        let command = self.splitter().command(WALL_MS);
        command.inspect(|command| self.apply(command)).is_some()
    }

    fn shards(&self) -> Vec<u32> {
        self.state.shards.shards.iter().map(|shard| shard.id.0).collect()
    }
}

#[test]
fn an_oversized_shard_is_split_into_shards_with_room_to_grow() {
    let mut cluster = Cluster::new(7 * GB, Some(0));
    assert!(cluster.step());
    let operation = cluster.splitter().operation(WALL_MS).unwrap();
    assert_eq!((operation.all, operation.steps[0].to.as_str()), (2, "shards 2-4"));
    for child in [2, 3] {
        cluster.report_epoch(child, 2);
        assert!(!cluster.step(), "a child is still closed");
    }
    cluster.report_epoch(4, 2);
    assert!(cluster.step());
    assert_eq!(cluster.shards(), [1, 2, 3, 4]);
    assert_eq!(cluster.splitter().operation(WALL_MS), None);
}

#[test]
fn a_shard_is_left_alone_unless_a_split_is_wanted_and_would_help() {
    assert!(!Cluster::new(4 * GB, Some(0)).step());
    assert!(!Cluster::new(5 * GB, None).step(), "its keys have not been searched yet");
    let mut off = Cluster::new(5 * GB, Some(0));
    off.state.settings.max_shard_bytes = 0;
    assert!(!off.step());
    let mut one_key = Cluster::new(5 * GB, Some(3 * GB));
    assert!(!one_key.step());
    assert!(one_key.splitter().problems(WALL_MS)[0].text.contains("one shard key"));
    assert!(Cluster::new(25 * GB, Some(20 * GB)).step(), "the other keys exceed the limit too");
}

#[test]
fn a_canceled_split_is_dropped_only_after_its_parent_has_stopped() {
    let mut cluster = Cluster::new(5 * GB, Some(0));
    assert!(cluster.step());
    cluster.report_epoch(0, 2);
    cluster.apply(&Command::CancelSplit { shard: None, by_operator: true, reason: String::new(), now_ms: WALL_MS });
    assert!(!cluster.step(), "the parent may be sealed");
    cluster.report_epoch(0, 3);
    assert!(cluster.step());
    assert_eq!((cluster.shards(), cluster.state.shards.splits.len()), (vec![0, 1], 0));
    assert!(!cluster.step(), "automatic splits are paused");
    assert!(cluster.splitter().problems(WALL_MS)[0].text.contains("paused"));
    assert!(cluster.splitter().command(WALL_MS + 3_600_000).is_some());
}

#[test]
fn a_removal_cancels_the_split_and_keeps_the_request() {
    let mut cluster = Cluster::new(0, None);
    cluster.apply(&Command::RequestSplit { goal: SplitGoal::Total(4), now_ms: WALL_MS });
    assert!(cluster.step());
    cluster.state.nodes.get_mut(&name(3)).unwrap().draining = true;
    assert!(cluster.step());
    cluster.report_epoch(0, 3);
    assert!(cluster.step());
    assert!(!cluster.step());
    let operation = cluster.splitter().operation(WALL_MS).unwrap();
    assert_eq!(
        (operation.state.as_str(), operation.waits_for.as_str()),
        ("waiting", "shard 0: node3 is being removed")
    );
}

#[test]
fn every_obstacle_says_why_and_what_to_do() {
    let reason = |change: &dyn Fn(&mut Cluster)| {
        let mut cluster = Cluster::new(GB, None);
        change(&mut cluster);
        let obstacle = cluster.splitter().obstacle(ShardId(0))?;
        assert!(obstacle.next.contains("phoenixmldb-cluster "), "{obstacle:?}");
        Some(obstacle.reason)
    };
    assert_eq!(reason(&|_| {}), None);
    let check = |change: &dyn Fn(&mut Cluster), expected: &str| assert_eq!(reason(change).as_deref(), Some(expected));
    check(
        &|cluster| cluster.heartbeats.expect_newcomer(name(2), NOW),
        "shard 0 has a replica on node2, which is not responding",
    );
    check(
        &|cluster| Beat { disk_free_bytes: 2 * GB, ..Beat::default() }.send(3, NOW, &mut cluster.heartbeats),
        "node3 does not have enough free disk space to split shard 0, which holds 953 MiB",
    );
    let start_move = |cluster: &mut Cluster| {
        let from = cluster.state.shards.clock[0].clone();
        cluster.state.moves.insert(GroupId::ORACLE, Move { from, to: None, since_ms: 0 });
    };
    check(&start_move, "replicas are being moved");
}

#[test]
fn history_counts_toward_the_size_of_a_shard() {
    let mut cluster = Cluster::new(GB, Some(0));
    assert!(!cluster.step());
    cluster.report(0, |report| report.retained_bytes = 5 * GB);
    assert!(cluster.step());
}

#[test]
fn a_full_disk_withdraws_the_request_and_corruption_keeps_it() {
    for is_full in [true, false] {
        let mut cluster = Cluster::new(0, None);
        cluster.apply(&Command::RequestSplit { goal: SplitGoal::Total(4), now_ms: WALL_MS });
        assert!(cluster.step());
        let mut heartbeat = cluster.heartbeats.get(&name(3)).unwrap().clone();
        heartbeat.load.read_only = is_full;
        heartbeat.corruption = if is_full { "" } else { "checksum mismatch" }.to_owned();
        cluster.heartbeats.record(name(3), heartbeat);
        assert!(cluster.step());
        assert!(cluster.state.shards.splits[0].is_canceled);
        assert_eq!(cluster.state.splitting.request.is_none(), is_full);
    }
}

#[test]
fn shards_on_different_nodes_are_split_at_the_same_time() {
    let parents = |is_apart: bool| {
        let mut cluster = Cluster::new(0, None);
        if is_apart {
            cluster.state.shards.shards[0].replicas.retain(|replica| replica.node == name(1));
            cluster.state.shards.shards[1].replicas.retain(|replica| replica.node != name(1));
        }
        cluster.apply(&Command::RequestSplit { goal: SplitGoal::Total(4), now_ms: WALL_MS });
        while cluster.step() {}
        let operation = cluster.splitter().operation(WALL_MS).unwrap();
        assert_eq!(operation.steps.len(), cluster.state.shards.splits.len());
        (operation.steps.len(), operation.estimated_ms / SPLIT_OVERHEAD_MS)
    };
    assert_eq!(parents(true), (2, 1));
    assert_eq!(parents(false), (1, 2), "they share their nodes");
}
