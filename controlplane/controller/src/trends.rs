//! What only several heartbeats show together: replicas that do not catch up, changes of members that do not end, and
//! clocks that are off. Pure, and in the memory of the control leader only: a new leader starts with nothing.
//!
//! The last log entry of a leader becomes the mark that each of its replicas has to reach. A replica that reaches its mark
//! gets the next one. A replica that does not is behind, whether it stands still or is only too slow.

use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::limits::{
    BEHIND_AFTER_MS, CLOCK_SAMPLE_SPREAD_MS_MAX, CLOCK_SAMPLES_MAX, CLOCK_SAMPLES_MIN, DATABASE_AHEAD_MS,
    HEARTBEAT_INTERVAL_MS, JOINT_AFTER_MS,
};
use crate::log_ages::LogAges;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::{GroupId, NodeName, RaftId, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub struct Trends {
    marks: BTreeMap<(RaftId, GroupId), Mark>,
    /// Groups with an unfinished change of members, and when it was first seen.
    joint: BTreeMap<GroupId, Duration>,
    logs: BTreeMap<GroupId, LogAges>,
    /// When each group was last seen with a leader.
    led: BTreeMap<GroupId, Duration>,
    /// Nodes that reject writes because their disk is full, and when that was first seen.
    read_only: BTreeMap<NodeName, Duration>,
    clocks: BTreeMap<NodeName, ClockSamples>,
    /// The highest resolved timestamp of all shards.
    resolved: Timestamp,
    /// Time of the last update, on the monotonic and on the wall clock of this leader.
    updated: Duration,
    updated_wall_ms: u64,
}

/// A log entry that a replica has to reach.
#[derive(Clone, Copy, Debug)]
struct Mark {
    index: u64,
    /// When the mark was set.
    since: Duration,
}

/// Differences between a node's clock and that of this leader, one for each heartbeat. The time on the network makes a
/// difference smaller, so the largest one is the most accurate.
#[derive(Clone, Debug, Default)]
struct ClockSamples {
    last: Duration,
    offsets_ms: VecDeque<i64>,
}

impl ClockSamples {
    fn offset_ms(&self) -> Option<i64> {
        self.offsets_ms.iter().copied().max().filter(|_| self.offsets_ms.len() >= CLOCK_SAMPLES_MIN)
    }
}

fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// The log of a group, as its leader reports it.
struct Log<'a> {
    group: GroupId,
    last_index: u64,
    matched: &'a dyn Fn(RaftId) -> u64,
}

impl Trends {
    /// Takes in the present heartbeats. `control` is the control group as this node, its leader, has it.
    pub fn update(
        &mut self,
        state: &ClusterState,
        heartbeats: &Heartbeats,
        control: &GroupStatus,
        now: Duration,
        wall_ms: u64,
    ) {
        // Replicas that have become leaders lose their marks.
        let (mut known, mut followers) = (BTreeSet::new(), BTreeSet::new());
        self.resolved = Timestamp::default();
        for (group, replicas) in state.shards.groups() {
            let Some((leader, report)) = heartbeats.leader(group, now) else { continue };
            known.insert(group);
            self.resolved = self.resolved.max(Timestamp(report.resolved_timestamp));
            let matched = |replica: RaftId| report.matched.get(&replica.0).copied().unwrap_or(0);
            // A replica that has not answered the leader has no lag to measure.
            let answering = replicas.iter().filter(|replica| replica.node != *leader && matched(replica.raft_id) > 0);
            let replicated =
                answering.map(|replica| heartbeats.applied_by(report, replica)).fold(report.applied, u64::min);
            let reported = heartbeats.get(leader).map_or(now, |heartbeat| heartbeat.at);
            self.logs.entry(group).or_default().record(report.last_index, replicated, reported);
            self.led.insert(group, now);
            let log = Log { group, last_index: report.last_index, matched: &matched };
            for replica in
                replicas.iter().filter(|replica| replica.node != *leader && has_vote(report, replica.raft_id))
            {
                followers.insert((replica.raft_id, group));
                self.reach(&log, replica.raft_id, heartbeats.health(&replica.node, now), now);
            }
            self.update_joint(group, report.joint, now);
        }
        known.insert(GroupId::CONTROL);
        let matched = |replica: RaftId| control.matched.get(&replica.0).copied().unwrap_or(0);
        let log = Log { group: GroupId::CONTROL, last_index: control.last_index, matched: &matched };
        let leader = control.leader.as_ref().map(|peer| peer.raft_id);
        for replica in control.voters.keys().filter(|replica| Some(**replica) != leader).map(|replica| RaftId(*replica))
        {
            let health = state.by_raft_id(replica).map_or(Health::Joining, |node| heartbeats.health(&node.name, now));
            followers.insert((replica, GroupId::CONTROL));
            self.reach(&log, replica, health, now);
        }
        self.update_joint(GroupId::CONTROL, control.joint, now);
        self.marks.retain(|replica, _| followers.contains(replica));
        self.joint.retain(|group, _| known.contains(group));
        self.update_read_only(state, heartbeats, now);
        self.update_clocks(state, heartbeats, now, wall_ms);
        (self.updated, self.updated_wall_ms) = (now, wall_ms);
    }

    /// The groups in which a disk follows a leader.
    pub(crate) fn marked_groups(&self, disk: RaftId) -> impl Iterator<Item = GroupId> {
        self.marks.range((disk, GroupId(0))..=(disk, GroupId(u32::MAX))).map(|((_, group), _)| *group)
    }

    /// Whether new heartbeats can have arrived since the last update.
    #[must_use]
    pub fn is_due(&self, now: Duration) -> bool {
        now.saturating_sub(self.updated) >= Duration::from_millis(HEARTBEAT_INTERVAL_MS)
    }

    fn reach(&mut self, log: &Log<'_>, replica: RaftId, health: Health, now: Duration) {
        let next = Mark { index: log.last_index, since: now };
        let mark = self.marks.entry((replica, log.group)).or_insert(next);
        // A mark beyond the log of a new leader cannot be reached any more. A node that was away gets new time to catch
        // up.
        if health != Health::Healthy || (log.matched)(replica) >= mark.index.min(log.last_index) {
            *mark = next;
        }
    }

    fn update_joint(&mut self, group: GroupId, is_joint: bool, now: Duration) {
        if is_joint {
            self.joint.entry(group).or_insert(now);
        } else {
            self.joint.remove(&group);
        }
    }

    fn update_read_only(&mut self, state: &ClusterState, heartbeats: &Heartbeats, now: Duration) {
        let is_full = |name: &&NodeName| heartbeats.get(name).is_some_and(|heartbeat| heartbeat.load.read_only);
        let since = |name: &NodeName| (name.clone(), self.read_only.get(name).copied().unwrap_or(now));
        self.read_only = state.nodes.keys().filter(is_full).map(since).collect();
    }

    fn update_clocks(&mut self, state: &ClusterState, heartbeats: &Heartbeats, now: Duration, wall_ms: u64) {
        self.clocks.retain(|name, _| {
            state.nodes.contains_key(name) && matches!(heartbeats.health(name, now), Health::Healthy | Health::Suspect)
        });
        for name in state.nodes.keys() {
            let Some(heartbeat) = heartbeats.get(name) else { continue };
            if heartbeats.health(name, now) == Health::Down {
                continue;
            }
            let samples = self.clocks.entry(name.clone()).or_default();
            if samples.last == heartbeat.at && !samples.offsets_ms.is_empty() {
                continue;
            }
            let arrived_ms = signed(wall_ms) - signed(ms(now.saturating_sub(heartbeat.at)));
            samples.last = heartbeat.at;
            let offset_ms = signed(heartbeat.load.wall_ms) - arrived_ms;
            // Otherwise a corrected clock would still count as ahead, and could outvote a clock that is right.
            samples.offsets_ms.retain(|earlier_ms| earlier_ms.abs_diff(offset_ms) <= CLOCK_SAMPLE_SPREAD_MS_MAX);
            samples.offsets_ms.push_back(offset_ms);
            if samples.offsets_ms.len() > CLOCK_SAMPLES_MAX {
                samples.offsets_ms.pop_front();
            }
        }
    }

    /// For how long a replica has not reached its mark, in milliseconds; 0 while it keeps up with its leader.
    #[must_use]
    pub fn behind_ms(&self, group: GroupId, replica: RaftId) -> u64 {
        self.lasting(self.marks.get(&(replica, group)).map(|mark| mark.since), BEHIND_AFTER_MS)
    }

    /// The age of the oldest entry after `applied` when the leader reported at the time `reported`, in milliseconds.
    pub(crate) fn lag_ms(&self, group: GroupId, applied: u64, reported: Duration) -> u64 {
        self.logs.get(&group).map_or(0, |log| ms(log.lag(applied, reported)))
    }

    /// Milliseconds since the group was last seen with a leader. `None`: this control leader has never seen one.
    pub(crate) fn leaderless_ms(&self, group: GroupId, now: Duration) -> Option<u64> {
        self.led.get(&group).map(|led| ms(now.saturating_sub(*led)))
    }

    /// For how long a node has been read-only, in milliseconds.
    pub(crate) fn read_only_ms(&self, node: &NodeName, now: Duration) -> u64 {
        self.read_only.get(node).map_or(0, |since| ms(now.saturating_sub(*since)))
    }

    /// For how long a change of a group's members has not ended, in milliseconds; 0 if there is none, or if it has only
    /// begun.
    #[must_use]
    pub fn joint_ms(&self, group: GroupId) -> u64 {
        self.lasting(self.joint.get(&group).copied(), JOINT_AFTER_MS)
    }

    /// Milliseconds from `since` to the last update; 0 below `least_ms`.
    fn lasting(&self, since: Option<Duration>, least_ms: u64) -> u64 {
        let lasted_ms = since.map_or(0, |since| ms(self.updated.saturating_sub(since)));
        if lasted_ms >= least_ms { lasted_ms } else { 0 }
    }

    /// How far a node's clock is ahead of the median of all nodes, in milliseconds; negative if it is behind, 0 with
    /// too few heartbeats. With the median, a wrong clock of this leader counts as its own fault.
    #[must_use]
    pub fn clock_offset_ms(&self, node: &NodeName) -> i64 {
        let own = self.clocks.get(node).and_then(ClockSamples::offset_ms);
        own.zip(self.middle_ms()).map_or(0, |(own, middle)| own - middle)
    }

    /// How far the median of all clocks is ahead of the time of this leader. That time is the one the nodes have agreed on,
    /// so it breaks a tie.
    fn middle_ms(&self) -> Option<i64> {
        let mut all: Vec<i64> = self.clocks.values().filter_map(ClockSamples::offset_ms).collect();
        if !all.is_empty() && all.len().is_multiple_of(2) {
            all.push(0);
        }
        all.sort_unstable();
        all.get(all.len().saturating_sub(1) / 2).copied()
    }

    /// How far the timestamps of the database are ahead of the nodes' clocks, in milliseconds; 0 for differences that
    /// changes of the oracle's leader cause.
    #[must_use]
    pub fn database_ahead_ms(&self) -> u64 {
        let clock_ms = self.middle_ms().map(|middle| self.updated_wall_ms.saturating_add_signed(middle));
        let ahead_ms = clock_ms.map_or(0, |clock_ms| self.resolved.ms().saturating_sub(clock_ms));
        if ahead_ms >= DATABASE_AHEAD_MS { ahead_ms } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, SHARD, WALL_MS, cluster, name};

    /// The trends after so many seconds of heartbeats. `beat(node, second)` is one of them.
    fn after(seconds: u64, beat: impl Fn(u64, u64) -> Beat) -> Trends {
        let (state, mut heartbeats, mut trends) = (cluster(), Heartbeats::since(Duration::ZERO), Trends::default());
        for second in 1..=seconds {
            let now = Duration::from_secs(second);
            for node in 1..=3 {
                beat(node, second).send(node, now, &mut heartbeats);
            }
            trends.update(&state, &heartbeats, &GroupStatus::default(), now, WALL_MS + second * 1_000);
        }
        trends
    }

    /// The log grows by ten entries each second. The cases say what node3 has of it, and for how long it is behind
    /// after 20 s.
    #[test]
    fn a_replica_is_behind_until_it_catches_up() {
        type Matched = fn(u64) -> u64;
        let cases: [(&str, Matched, u64); 5] = [
            ("it has everything", |second| second * 10, 0),
            ("it is always a second late", |second| second * 10 - 10, 0),
            ("it stands still since the fifth second", |second| second.min(5) * 10, 14_000),
            ("it takes in a tenth of what comes", |second| second, 10_000),
            ("it stood still, and has caught up", |second| if second < 19 { 10 } else { second * 10 }, 0),
        ];
        for (what, matched, behind_ms) in cases {
            let beat =
                |_, second| Beat { last: second * 10, matched: [second * 10, matched(second)], ..Beat::default() };
            let trends = after(20, beat);
            assert_eq!(trends.behind_ms(SHARD, RaftId(3)), behind_ms, "{what}");
            assert_eq!(trends.behind_ms(SHARD, RaftId(2)), 0, "{what}");
        }
    }

    #[test]
    fn a_replica_that_was_away_gets_time_to_catch_up() {
        let beat = |node, second| Beat {
            is_silent: node == 3 && second < 15,
            last: second * 10,
            matched: [second * 10, 50],
            ..Beat::default()
        };
        let trends = after(20, beat);
        assert_eq!(trends.behind_ms(SHARD, RaftId(3)), 0);
        let trends = after(30, beat);
        assert!(trends.behind_ms(SHARD, RaftId(3)) >= BEHIND_AFTER_MS);
    }

    #[test]
    fn a_new_leader_is_not_behind_itself() {
        let beat = |_: u64, second: u64| Beat {
            leader: if second < 10 { 1 } else { 2 },
            last: second * 10,
            matched: [second * 10, second * 10],
            ..Beat::default()
        };
        let trends = after(30, beat);
        assert_eq!([1, 2, 3].map(|replica| trends.behind_ms(SHARD, RaftId(replica))), [0, 0, 0]);
    }

    #[test]
    fn an_unfinished_change_of_members_is_noticed() {
        let joint = |seconds: std::ops::Range<u64>| {
            let trends = after(20, |_, second| Beat { is_joint: seconds.contains(&second), ..Beat::default() });
            trends.joint_ms(SHARD)
        };
        assert_eq!(joint(15..30), 0, "it takes a moment");
        assert_eq!(joint(5..30), 15_000);
        assert_eq!(joint(5..19), 0, "it has ended");
    }

    /// The cases say how far the clocks are ahead of that of node1, which is the leader, and how far each clock is off.
    #[test]
    fn a_clock_that_differs_from_most_is_off() {
        const HOUR: i64 = 3_600_000;
        let cases = [
            ("all agree", [0, 0, 0], [0, 0, 0]),
            ("one is ahead", [0, 8 * HOUR, 0], [0, 8 * HOUR, 0]),
            ("one is behind", [0, 0, -HOUR], [0, 0, -HOUR]),
            ("it is the leader's", [0, -HOUR, -HOUR], [HOUR, 0, 0]),
        ];
        for (what, ahead_ms, off_ms) in cases {
            let trends = after(10, |node, _| Beat { ahead_ms: ahead_ms[node as usize - 1], ..Beat::default() });
            assert_eq!([1, 2, 3].map(|node| trends.clock_offset_ms(&name(node))), off_ms, "{what}");
        }
    }

    #[test]
    fn of_two_clocks_the_one_that_left_the_agreed_time_is_off() {
        let ahead_ms = |node| if node == 2 { -3_600_000 } else { 0 };
        let trends = after(20, |node, _| Beat { is_silent: node == 3, ahead_ms: ahead_ms(node), ..Beat::default() });
        assert_eq!([1, 2].map(|node| trends.clock_offset_ms(&name(node))), [0, -3_600_000]);
    }

    #[test]
    fn a_corrected_clock_no_longer_counts_as_ahead() {
        let ahead_ms = |node: u64, second: u64| if node == 2 && second <= 10 { 3_600_000 } else { 0 };
        let trends = after(15, |node, second| Beat { ahead_ms: ahead_ms(node, second), ..Beat::default() });
        assert_eq!(trends.clock_offset_ms(&name(2)), 0);
    }

    #[test]
    fn timestamps_ahead_of_the_clocks_are_noticed() {
        let ahead = |ms: u64| {
            after(10, |_, _| Beat { resolved_ms: WALL_MS + 10_000 + ms, ..Beat::default() }).database_ahead_ms()
        };
        assert_eq!(ahead(0), 0);
        assert_eq!(ahead(9_000), 0, "three changes of the timestamp oracle's leader");
        assert_eq!(ahead(8 * 3_600_000), 8 * 3_600_000);
    }

    #[test]
    fn late_heartbeats_do_not_count_as_a_slow_clock() {
        let late = |node, second| if node == 3 { -400 * (second as i64 % 5) } else { 0 };
        let trends = after(20, |node, second| Beat { ahead_ms: late(node, second), ..Beat::default() });
        assert_eq!(trends.clock_offset_ms(&name(3)), 0);
        let trends = after(1, |node, _| Beat { ahead_ms: if node == 3 { -5_000 } else { 0 }, ..Beat::default() });
        assert_eq!(trends.clock_offset_ms(&name(3)), 0, "one heartbeat is too little");
    }
}
