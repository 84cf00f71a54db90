//! Problems that need an operator, each with what to do next. Pure: state, heartbeats and trends in, problems out.
//!
//! The levels are `notice`, nothing is missing yet; `warn`, something is missing and service goes on; `error`, service
//! is missing.

use crate::disk_space::room;
use crate::heartbeats::{Health, Heartbeat, Heartbeats, has_vote};
use crate::limits::{
    BEHIND_AFTER_MS, CLOCK_OFF_MS, DISK_FILLING_BYTES, DISK_FILLING_PERCENT, PROBLEM_REPEATED_AFTER_MS,
};
use crate::link_faults::{LinkFaults, explain_dial};
use crate::time_span::span;
use crate::trends::Trends;
use phoenixmldb_proto::admin::{DataLossView, NodeLoad, Problem};
use phoenixmldb_proto::internal::{DialFailure, DialStep, LinkFault};
use phoenixmldb_state::{ClusterState, Event, NodeRecord, NodeState};
use phoenixmldb_types::shard_map::{DataLoss, Replica};
use phoenixmldb_types::{DirectoryState, GroupId, NodeName, RaftId, ShardMap};
use std::time::Duration;

/// Separates the two parts of the reason why a node is down: how long it has been silent, and what may have stopped it.
const CAUSE: &str = "; ";

/// All kinds of problems, for metrics.
pub const KINDS: [&str; 13] = [
    "copies",
    "members",
    "timestamps",
    "disk",
    "clock",
    "corruption",
    "scrub",
    "shard-size",
    "quorum",
    "data-loss",
    "standby",
    "network",
    "process",
];

/// The cause of a node that is down after it reported corruption.
pub(crate) const CORRUPT_DATA: &str = "corrupt data";

/// The cause of a node that is down because a write does not return.
const HUNG_DISK: &str = "disk not responding";

/// Most groups that one line names; `shards` lists all of them.
const GROUPS_NAMED_MAX: usize = 8;

/// What problems are derived from.
pub(crate) struct Observations<'a> {
    pub(crate) state: &'a ClusterState,
    pub(crate) heartbeats: &'a Heartbeats,
    pub(crate) trends: &'a Trends,
    pub(crate) now: Duration,
}

pub(crate) fn problem(kind: &str, level: &str, subject: impl ToString, text: String, next: String) -> Problem {
    Problem { kind: kind.to_owned(), subject: subject.to_string(), text, next, level: level.to_owned() }
}

/// The problem of a running node `from` whose connections to `to` do not open.
#[must_use]
pub fn failed_dial(level: &str, from: &str, to: &str, failure: &DialFailure) -> Problem {
    let (why, check) = explain_dial(from, to, failure);
    problem("network", level, from, format!("cannot connect to {to}: {why}"), check)
}

/// The problem of a timestamp oracle with this many `voters`, if it has no quorum without those that are `gone`.
#[must_use]
pub fn lost_oracle(voters: usize, gone: &[&str]) -> Option<Problem> {
    let left = voters - gone.len();
    (voters > 0 && left * 2 <= voters).then(|| {
        let text = format!(
            "timestamps missing, so writes are blocked: {left} of {voters} timestamp oracle replicas available"
        );
        problem("timestamps", "error", GroupId::ORACLE, text, format!("start {}", gone.join(", ")))
    })
}

/// The problem of a group with this many `voters`, if it cannot elect a leader because the nodes `lost` have lost their logs.
#[must_use]
pub fn lost_logs(voters: usize, lost: &[&str]) -> Option<Problem> {
    let first = lost.first().filter(|_| lost.len() * 2 > voters)?;
    let text = "acknowledged writes are missing from the write-ahead logs, so no leader can be elected".to_owned();
    let next =
        format!("stop {first}, run this on its host, and start it again: phoenixmldb-admin accept-log-loss DIRECTORY");
    Some(problem("quorum", "error", lost.join(", "), text, next))
}

pub(crate) fn data_losses(map: &ShardMap) -> Vec<DataLossView> {
    let view = |loss: &DataLoss| {
        let affected = map.shards.iter().filter(|shard| loss.ranges.iter().any(|range| range.overlaps(shard.range)));
        DataLossView {
            accepted_ms: loss.accepted_ms,
            shards: affected.map(|shard| shard.id.0).collect(),
            intact_timestamp: loss.intact_until.0,
            resumed_timestamp: loss.resumed_at.0,
            repaired: loss.is_repaired,
        }
    };
    map.losses.iter().map(view).collect()
}

/// The name of a group in events.
pub(crate) fn subject(group: GroupId) -> String {
    group.as_shard().map_or_else(|| group.to_string(), |shard| format!("shard {shard}"))
}

/// `5.2 GiB`, `12 MiB`
pub(crate) fn size(bytes: u64) -> String {
    match bytes {
        bytes if bytes >= 1 << 30 => format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30)),
        bytes => format!("{} MiB", bytes >> 20),
    }
}

/// `disk full, 12 MiB left`; `None` while there is room.
pub(crate) fn full(load: &NodeLoad) -> Option<String> {
    let (free, _) = room(load)?;
    load.read_only.then(|| format!("disk full, {} left", size(free)))
}

/// `disk 93% full, 5.2 GiB left`; `None` while there is enough room.
fn filling(load: &NodeLoad) -> Option<String> {
    let (free, all) = room(load)?;
    let is_filling = free < (all / 100 * DISK_FILLING_PERCENT).min(DISK_FILLING_BYTES);
    is_filling.then(|| format!("disk {}% full, {} left", (all - free) / (all / 100).max(1), size(free)))
}

/// What may have stopped a node, judging by its last heartbeat.
fn reported_cause(last: &Heartbeat) -> Option<String> {
    if !last.corruption.is_empty() {
        return Some(CORRUPT_DATA.to_owned());
    }
    last.has_hung_disk().then(|| HUNG_DISK.to_owned()).or_else(|| full(&last.load))
}

/// Why a node is down, as the replicated state keeps it: a later leader has no heartbeat that would tell the cause.
pub(crate) fn why_down(silence: String, last: Option<&Heartbeat>) -> String {
    let cause = last.and_then(reported_cause).map(|cause| format!("{CAUSE}{cause}")).unwrap_or_default();
    silence + &cause
}

/// What may have stopped a node that is down, from its last heartbeat or else from the replicated state.
pub(crate) fn cause(record: &NodeRecord, last: Option<&Heartbeat>) -> String {
    let agreed = || record.reason.split_once(CAUSE).filter(|_| record.state == NodeState::Down);
    last.and_then(reported_cause).or_else(|| agreed().map(|(_, cause)| cause.to_owned())).unwrap_or_default()
}

/// All problems, the most urgent first.
pub(crate) fn problems(known: &Observations<'_>) -> Vec<Problem> {
    let mut found: Vec<Problem> = known.timestamps().into_iter().collect();
    found.extend(known.network());
    found.extend(known.state.nodes.keys().filter_map(|name| known.hung_disk(name)));
    found.extend(known.half_changed());
    found.extend(known.state.nodes.values().filter_map(|record| known.corruption(record)));
    for name in known.state.nodes.keys().filter(|name| known.is_there(name)) {
        // The cause precedes its effect: replicas on a full disk fall behind.
        found.extend(known.disk(name));
        found.extend(known.replicas(name));
        found.extend(known.clock(name));
        found.extend(known.repaired(name));
        found.extend(known.incidents(name));
    }
    found.extend(known.database_time());
    found.extend(known.unrepaired_loss());
    found.extend(known.missing_voters());
    found.extend(failed_indexes(known.state));
    found.extend(crate::restores::unfinished(known.state));
    found.sort_by_key(|problem| ["error", "warn"].iter().position(|level| *level == problem.level).unwrap_or(2));
    found
}

/// Somebody may rely on a unique index that enforces nothing.
fn failed_indexes(state: &ClusterState) -> impl Iterator<Item = Problem> {
    state.containers.values().flat_map(|container| {
        let directories = container.index_changes.directories.iter();
        directories.filter(|known| matches!(known.state, DirectoryState::Failed(_) | DirectoryState::Canceled)).map(
            |directory| {
                let name = &container.name;
                let index = directory.definition.name();
                if directory.state == DirectoryState::Canceled {
                    let effect = if directory.stays_enforced {
                        "it still rejects new duplicates"
                    } else {
                        "it rejects no writes"
                    };
                    let text = format!("the build of index {index} was canceled; {effect}");
                    let operands = phoenixmldb_types::shell::operands([name.as_str(), index]);
                    return problem(
                        "index",
                        "notice",
                        name,
                        text,
                        format!("phoenixmldb-cluster index rebuild {operands}"),
                    );
                }
                let text = match directory.stays_enforced {
                    true => {
                        format!("existing documents violate the unique index {index}; correct them, and rebuild it")
                    }
                    false => format!("index {index} has failed, and is only a local index"),
                };
                problem("index", "notice", name, text, format!("phoenixmldb-cluster index ls {name}"))
            },
        )
    })
}

impl Observations<'_> {
    fn is_there(&self, name: &NodeName) -> bool {
        matches!(self.heartbeats.health(name, self.now), Health::Healthy | Health::Suspect)
    }

    /// A node has found corrupt data. This outlasts repairs of single blocks, because the damaged file remains, and the
    /// node stops when a compaction or a snapshot reads it.
    fn corruption(&self, record: &NodeRecord) -> Option<Problem> {
        let name = &record.node.name;
        let text = match self.heartbeats.get(name) {
            _ if record.draining && !self.is_there(name) => return None,
            Some(last) if last.corruption.is_empty() => return None,
            Some(last) if last.is_repairing && self.is_there(name) => {
                let text = format!("{CORRUPT_DATA} on its disk is being repaired: {}", last.corruption);
                let next = "keep the other nodes running until the repair ends, and check this node's disk".to_owned();
                return Some(problem("corruption", "warn", name, text, next));
            }
            Some(last) if !last.repair_obstacle.is_empty() => {
                format!("{CORRUPT_DATA} on its disk: {}; not repaired: {}", last.corruption, last.repair_obstacle)
            }
            Some(last) => format!("{CORRUPT_DATA} on its disk: {}", last.corruption),
            None if cause(record, None) == CORRUPT_DATA => format!("{CORRUPT_DATA} on its disk"),
            None => return None,
        };
        let is_only_replica = |replicas: &[Replica]| matches!(replicas, [only] if only.node == *name);
        let is_retrying = self.heartbeats.get(name).is_some_and(|last| !last.repair_obstacle.is_empty());
        let next = if self.state.shards.shards.iter().any(|shard| is_only_replica(&shard.replicas)) {
            "check its disk; rebuild-node needs other replicas, so restore a backup: phoenixmldb-cluster restore --help"
                .to_owned()
        } else if is_retrying {
            format!(
                "the node keeps retrying; if this persists while all nodes are running, stop only this one, check its disk, \
                 start it with an empty data directory, and run: phoenixmldb-cluster rebuild-node {name}"
            )
        } else {
            format!(
                "stop it, check its disk, start it with an empty data directory, and run: phoenixmldb-cluster \
                 rebuild-node {name}"
            )
        };
        Some(problem("corruption", "warn", name, text, next))
    }

    /// The scrub has repaired a node. Nothing is missing any more, but the disk may be failing.
    fn repaired(&self, name: &NodeName) -> Option<Problem> {
        let last = self.heartbeats.get(name).filter(|last| !last.repaired.is_empty() && last.corruption.is_empty())?;
        let text = format!("{CORRUPT_DATA} was replaced from other replicas: {}", last.repaired);
        Some(problem("scrub", "notice", name, text, "check its disk and memory".to_owned()))
    }

    fn network(&self) -> Vec<Problem> {
        let mut faults = LinkFaults::default();
        let mut unresolved = None;
        for name in self.state.nodes.keys() {
            let Some(last) = self.heartbeats.current(name, self.now) else { continue };
            let named = |(peer, fault): (&RaftId, &LinkFault)| Some((&self.state.by_raft_id(*peer)?.name, *fault));
            // A node counts as down before any verdict on its links.
            let missed = last.missed_peers.iter().filter_map(named);
            let down = missed.filter(|(peer, _)| self.heartbeats.health(peer, self.now) == Health::Down);
            for (peer, fault) in last.link_faults.iter().filter_map(named).chain(down) {
                faults.add(name, peer, fault);
            }
            for (peer, failure) in &last.dial_failures {
                let Some(peer) = self.state.by_raft_id(*peer).map(|peer| &peer.name) else { continue };
                faults.add_dial_failure(name, peer, failure);
                if failure.step() == DialStep::Lookup {
                    unresolved.get_or_insert_with(|| failed_dial("notice", name.as_str(), peer.as_str(), failure));
                }
            }
        }
        let findings = faults.findings(|node| self.heartbeats.current(node, self.now).is_none());
        // A name that no node resolves makes no link stand out.
        let unresolved = unresolved.filter(|_| findings.is_empty());
        let found = findings.into_iter().map(|one| problem("network", "warn", one.subject, one.text, one.next));
        found.chain(unresolved).collect()
    }

    fn hung_disk(&self, name: &NodeName) -> Option<Problem> {
        let last = self.heartbeats.current(name, self.now).filter(|last| last.has_hung_disk())?;
        let text = format!("{HUNG_DISK} for {}", span(last.disk_stalled_ms / 1_000));
        let next = "check the device and the kernel log; the node catches up as soon as its disk responds";
        Some(problem("disk", "warn", name, text, next.to_owned()))
    }

    fn incidents(&self, name: &NodeName) -> Vec<Problem> {
        let incidents = self.heartbeats.get(name).into_iter().flat_map(|last| &last.incidents);
        incidents.map(|one| problem("process", "notice", name, one.what.clone(), one.next.clone())).collect()
    }

    fn unrepaired_loss(&self) -> Option<Problem> {
        self.state.shards.awaits_repair().then(|| {
            let text = "name directories are being repaired after a loss of data".to_owned();
            let next = "this needs all shards; wait for it: phoenixmldb-cluster status --wait healthy".to_owned();
            problem("data-loss", "warn", GroupId::CONTROL, text, next)
        })
    }

    /// The control group tolerates no failure, because nodes whose disks were given up have not come back.
    fn missing_voters(&self) -> Option<Problem> {
        let voters = self.state.nodes.values().filter(|record| record.node.controller).count();
        let awaited: Vec<&str> = self.state.awaited_nodes().map(NodeName::as_str).collect();
        let first = awaited.first().filter(|_| voters < 3)?;
        let text =
            format!("nodes missing since their disks were given up: {}; no controller may fail", awaited.join(", "));
        let next =
            format!("start {first} with an empty data directory, or drop it: phoenixmldb-cluster remove-node {first}");
        Some(problem("copies", "warn", GroupId::CONTROL, text, next))
    }

    fn disk(&self, name: &NodeName) -> Option<Problem> {
        let load = &self.heartbeats.get(name)?.load;
        if let Some(text) = full(load) {
            let next = "free up disk space or enlarge the disk; until then the node is read-only";
            return Some(problem("disk", "warn", name, text, next.to_owned()));
        }
        let next = "free up disk space or enlarge the disk before it fills up";
        filling(load).map(|text| problem("disk", "notice", name, text, next.to_owned()))
    }

    fn clock(&self, name: &NodeName) -> Option<Problem> {
        let offset_ms = self.trends.clock_offset_ms(name);
        let way = if offset_ms > 0 { "ahead of" } else { "behind" };
        let text = format!("clock {} {way} the other nodes", span(offset_ms.unsigned_abs() / 1_000));
        let next = "synchronize the clock with a time server; check with timedatectl or chronyc tracking";
        (offset_ms.unsigned_abs() >= CLOCK_OFF_MS).then(|| problem("clock", "notice", name, text, next.to_owned()))
    }

    /// A clock was wrong for a while, and timestamps are still ahead. Documents and new timestamps are correct all the
    /// same.
    fn database_time(&self) -> Option<Problem> {
        let ahead_ms = self.trends.database_ahead_ms();
        let text = format!(
            "time of the database is {} ahead of the system clocks, because a clock was wrong",
            span(ahead_ms / 1_000)
        );
        // Timestamps advance a tenth slower than the clocks.
        let next = format!(
            "check the clocks; if they are right, reads and backups at a time of day fail for about {}, so pass \
             versions to --at, or restore a backup into a new cluster",
            span(ahead_ms / 100)
        );
        (ahead_ms > 0).then(|| problem("clock", "notice", GroupId::ORACLE, text, next))
    }

    /// The groups in which the replica of this node does not catch up, and for how long that has lasted at most.
    fn behind(&self, name: &NodeName) -> (Vec<GroupId>, u64) {
        let Some(disk) = self.state.nodes.get(name).map(|record| record.node.raft_id) else { return (Vec::new(), 0) };
        let backlog_ms = |group: GroupId| {
            let behind = self.heartbeats.backlog(group, name)?.behind(self.now)?;
            let is_voter = self.heartbeats.leader(group, self.now).is_some_and(|(_, leader)| has_vote(leader, disk));
            u64::try_from(behind.as_millis())
                .ok()
                .filter(|ms| *ms >= BEHIND_AFTER_MS && is_voter && self.is_there(name))
        };
        let behind_ms = |group: GroupId| self.trends.behind_ms(group, disk).max(backlog_ms(group).unwrap_or(0));
        let reported =
            self.heartbeats.get(name).into_iter().flat_map(|last| last.groups.keys()).map(|group| GroupId(*group));
        let mut groups =
            Vec::from_iter(reported.chain(self.trends.marked_groups(disk)).filter(|group| behind_ms(*group) > 0));
        groups.sort_by_key(|group| (*group == GroupId::CONTROL, group.as_shard().is_none(), *group));
        groups.dedup();
        let longest_ms = groups.iter().map(|group| behind_ms(*group)).max().unwrap_or(0);
        (groups, longest_ms)
    }

    /// For how long replicas of this node have not caught up, and how many there are.
    pub(crate) fn behind_ms(&self, name: &NodeName) -> (u64, usize) {
        let (groups, longest_ms) = self.behind(name);
        (longest_ms, groups.len())
    }

    fn replicas(&self, name: &NodeName) -> Option<Problem> {
        let (groups, longest_ms) = self.behind(name);
        let named: Vec<String> = groups.iter().take(GROUPS_NAMED_MAX).map(|group| subject(*group)).collect();
        let more = if groups.len() > named.len() { ", …" } else { "" };
        let text = format!("copies behind for {}: {}{more}", span(longest_ms / 1_000), named.join(", "));
        let is_advancing =
            |group: &GroupId| self.heartbeats.backlog(*group, name).is_some_and(|one| one.is_advancing(self.now));
        let next = if self.heartbeats.get(name).is_some_and(|heartbeat| heartbeat.load.read_only) {
            "free up disk space; the replicas then catch up without a restart"
        } else if self.heartbeats.get(name).is_some_and(|heartbeat| !heartbeat.link_faults.is_empty()) {
            "repair the network; the replicas then catch up without a restart"
        } else if groups.iter().all(is_advancing) {
            "wait while the node applies its logs; if the lag keeps growing, check its disk and load"
        } else {
            "check the node's log, disk and load; if they look healthy, restart the node"
        };
        (!groups.is_empty()).then(|| problem("copies", "warn", name, text, next.to_owned()))
    }

    /// Groups with an unfinished change of members: they need a majority of the old and of the new voters.
    fn half_changed(&self) -> impl Iterator<Item = Problem> {
        self.state.shards.groups().map(|(group, _)| group).chain([GroupId::CONTROL]).filter_map(|group| {
            let joint_ms = self.trends.joint_ms(group);
            let text =
                format!("members half changed for {}: a membership change has not completed", span(joint_ms / 1_000));
            let next = "keep all nodes with a replica of this group running until the change completes, including \
                 nodes being removed";
            (joint_ms > 0).then(|| problem("members", "warn", subject(group), text, next.to_owned()))
        })
    }

    /// Whether a replica can be part of its group's majority.
    pub(crate) fn counts(&self, group: GroupId, replica: &Replica) -> bool {
        let is_down = self.heartbeats.health(&replica.node, self.now) == Health::Down;
        !is_down && self.trends.behind_ms(group, replica.raft_id) == 0
    }

    /// The nodes whose replicas can be part of a group's majority, and the other ones.
    fn voters(&self, group: GroupId) -> (Vec<&NodeName>, Vec<&NodeName>) {
        let led = self.heartbeats.leader(group, self.now).map(|(_, report)| report);
        let replicas = self.state.shards.replicas_of(group).iter();
        let voters = replicas.filter(|replica| led.is_none_or(|report| has_vote(report, replica.raft_id)));
        let (there, gone): (Vec<&Replica>, Vec<&Replica>) = voters.partition(|replica| self.counts(group, replica));
        (there.iter().map(|replica| &replica.node).collect(), gone.iter().map(|replica| &replica.node).collect())
    }

    /// The oracle has lost its majority, or is about to. Every write needs a timestamp.
    fn timestamps(&self) -> Option<Problem> {
        let (there, gone) = self.voters(GroupId::ORACLE);
        let of = there.len() + gone.len();
        let names = |nodes: &[&NodeName]| nodes.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
        let (stopped, stalled): (Vec<&NodeName>, Vec<&NodeName>) =
            gone.iter().partition(|name| self.heartbeats.current(name, self.now).is_none());
        let next = match (stopped.is_empty(), stalled.is_empty()) {
            (_, true) => format!("start {}", names(&stopped)),
            (true, false) => format!("check the disk and the network of {}", names(&stalled)),
            (false, false) => {
                format!("start {}, or check the disk and the network of {}", names(&stopped), names(&stalled))
            }
        };
        if let Some(lost) = lost_oracle(of, &Vec::from_iter(gone.iter().map(|name| name.as_str()))) {
            return Some(Problem { next, ..lost });
        }
        // Only if the oracle is the weakest part: a shard that cannot lose a replica either shows that itself.
        let spare = |(there, gone): (Vec<&NodeName>, Vec<&NodeName>)| there.len() > (there.len() + gone.len()) / 2 + 1;
        let shards = &self.state.shards.shards;
        let is_weakest = !gone.is_empty() && shards.iter().all(|shard| spare(self.voters(GroupId::shard(shard.id))));
        let text = format!("timestamps need all of {}: if one of them fails, writes are blocked", names(&there));
        (is_weakest && there.len() == of / 2 + 1).then(|| problem("timestamps", "notice", GroupId::ORACLE, text, next))
    }
}

/// The one or two words that all texts of a kind of problem begin with. The numbers behind them change while a problem
/// lasts.
fn topic(text: &str) -> &str {
    let is_word = |word: &str| word.starts_with(char::is_alphabetic);
    let ends = text.match_indices(' ').map(|(end, _)| end);
    let second = text.split(' ').nth(1).is_some_and(is_word);
    ends.take(if second { 2 } else { 1 }).last().map_or(text, |end| &text[..end])
}

/// Whether a problem has to become an event: when it is new, and at long intervals while it lasts. Every leader knows
/// the earlier events.
pub(crate) fn is_due_as_event<'a>(
    problem: &Problem,
    mut events: impl DoubleEndedIterator<Item = &'a Event>,
    now_ms: u64,
) -> bool {
    let topic = topic(&problem.text);
    let known = events.rfind(|event| event.subject == problem.subject && event.text.starts_with(topic));
    known.is_none_or(|event| event.time_ms + PROBLEM_REPEATED_AFTER_MS <= now_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, WALL_MS, cluster, name};
    use phoenixmldb_state::{Command, Level, apply};
    use phoenixmldb_types::{MapNode, RaftId};

    /// A disk of `all` bytes, of which `free` are left.
    fn disk(all: u64, free: u64) -> NodeLoad {
        let (disk_total_bytes, disk_used_bytes, disk_free_bytes) = (all, all - free, free);
        let load = NodeLoad { disk_total_bytes, disk_used_bytes, disk_free_bytes, ..NodeLoad::default() };
        NodeLoad { read_only: crate::disk_space::is_disk_full(&load, false), ..load }
    }

    #[test]
    fn a_filling_disk_is_a_problem_before_it_is_full() {
        const GIB: u64 = 1 << 30;
        let cases = [
            (disk(100 * GIB, 11 * GIB), None),
            (disk(100 * GIB, 9 * GIB), Some("disk 91% full, 9.0 GiB left")),
            (disk(10_000 * GIB, 11 * GIB), None),
            (disk(10_000 * GIB, 9 * GIB), Some("disk 99% full, 9.0 GiB left")),
            (disk(10_000 * GIB, GIB - 1), Some("disk full, 1023 MiB left")),
            (disk(GIB / 2, 40 << 20), Some("disk 92% full, 40 MiB left")),
            (disk(GIB / 2, 0), Some("disk full, 0 MiB left")),
            (NodeLoad::default(), None),
        ];
        for (load, expected) in cases {
            assert_eq!(full(&load).or_else(|| filling(&load)).as_deref(), expected, "{load:?}");
        }
    }

    #[test]
    fn a_problem_is_an_event_when_new_or_worse_or_an_hour_old() {
        let at = |minutes: u64| WALL_MS + minutes * 60_000;
        let event = |minutes: u64, subject: &str, text: &str| Event {
            id: minutes,
            time_ms: at(minutes),
            level: Level::Warn,
            subject: subject.to_owned(),
            text: text.to_owned(),
            by: "control".to_owned(),
        };
        let events = [event(1, "node3", "disk 91% full, 9.0 GiB left; free space"), event(2, "node2", "is down")];
        let cases = [
            ("node3", "disk 92% full, 8.0 GiB left", 30, false),
            ("node3", "disk 92% full, 8.0 GiB left", 61, true),
            ("node3", "disk full, 0.1 GiB left", 30, true),
            ("node3", "clock 8h ahead of the other nodes", 30, true),
            ("node2", "disk 92% full, 8.0 GiB left", 30, true),
        ];
        for (subject, text, minutes, expected) in cases {
            let found = problem("", "warn", subject, text.to_owned(), String::new());
            assert_eq!(is_due_as_event(&found, events.iter(), at(minutes)), expected, "{subject}: {text}");
        }
    }

    /// Two more nodes are in the oracle and hold no shard. The cases name the nodes that are down.
    #[test]
    fn a_weak_oracle_is_a_problem_before_it_fails() {
        let mut state = cluster();
        for n in 4..=5 {
            let node = MapNode { name: name(n), raft_id: RaftId(n), ..state.nodes[&name(3)].node.clone() };
            apply(&mut state, &Command::Register { node, version: String::new(), now_ms: WALL_MS });
        }
        let clock = (1..=5).map(|n| Replica { node: name(n), raft_id: RaftId(n) }).collect();
        apply(&mut state, &Command::Arrange { shards: Vec::new(), clock, now_ms: WALL_MS });
        assert_eq!(state.shards.clock.len(), 5);
        let missing = "timestamps missing, so writes are blocked: 2 of 5 timestamp oracle replicas available";
        let cases: [(&[u64], Option<&str>); 5] = [
            (&[], None),
            (&[4], None),
            (&[4, 5], Some("timestamps need all of node1, node2, node3: if one of them fails, writes are blocked")),
            (&[2, 4], None),
            (&[2, 4, 5], Some(missing)),
        ];
        for (down, expected) in cases {
            let (mut heartbeats, now) = (Heartbeats::since(Duration::ZERO), Duration::from_secs(20));
            (1..=5).filter(|n| !down.contains(n)).for_each(|n| Beat::default().send(n, now, &mut heartbeats));
            let known = Observations { state: &state, heartbeats: &heartbeats, trends: &Trends::default(), now };
            let found = problems(&known);
            assert_eq!(found.first().map(|problem| problem.text.as_str()), expected, "{down:?}");
            assert!(found.len() <= 1, "{found:?}");
        }
    }
}
