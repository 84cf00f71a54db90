//! The last heartbeat of each node, and what it says of the node's state. In the memory of the control leader only: a
//! new leader starts with none.

use crate::backlogs::{Backlog, Sample, applied_position};
use crate::limits::{DOWN_AFTER_MS, ESTABLISHED_AFTER_MS, NOTE_BYTES_MAX, NOTES_MAX, SUSPECT_AFTER_MS};
use crate::request_rates::RequestRates;
use phoenixmldb_proto::admin::{NodeLoad, RefusedCall};
use phoenixmldb_proto::internal::{DialFailure, ElectionReport, GroupReport, Incident, LinkFault};
use phoenixmldb_proto::states::NodeStatus;
use phoenixmldb_proto::v1::BackupReport;
use phoenixmldb_raft::Election;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::Network;
use phoenixmldb_types::limits::IDENTIFIER_BYTES_MAX;
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{Epoch, GroupId, NodeName, RaftId, Settings};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// Time of arrival, on the monotonic clock of this process.
    pub at: Duration,
    /// The process that sent it.
    pub boot_id: u64,
    pub uptime_s: u64,
    pub load: NodeLoad,
    /// The round-trip time to each peer that follows the node, by name.
    pub round_trips_ms: BTreeMap<String, f64>,
    pub notes: Vec<String>,
    /// The epoch of the shard map that the node has.
    pub epoch: Epoch,
    /// The version of the cluster map that the node has.
    pub map_version: u64,
    /// The newest generation of control commands that the node can apply.
    pub command_generation: u32,
    /// The node was started with `--hold-generation`.
    pub holds_generation: bool,
    /// The node has the controller role, and can get a vote in the control group.
    pub can_vote: bool,
    /// The process has said that it ends.
    pub is_last: bool,
    /// When its certificate ends, in milliseconds since 1970. `None`: it has none.
    pub certificate_ends_ms: Option<u64>,
    /// How many nodes it reaches only without encryption.
    pub plain_peers: u32,
    /// Addresses of clients that have lately called the node without encryption.
    pub plain_clients: Vec<String>,
    /// The same for clients without a login, in a cluster that has users.
    pub anonymous_clients: Vec<String>,
    /// What the first list of trusted hosts should contain.
    pub proposed_hosts: Vec<Network>,
    /// The latest calls that the node has refused because of their caller.
    pub refusals: Vec<RefusedCall>,
    /// The first corruption that the node found on its disk. Empty: none.
    pub corruption: String,
    /// The node is replacing corrupt data from other replicas.
    pub is_repairing: bool,
    /// Why it cannot do so. Empty: it can, or has not tried.
    pub repair_obstacle: String,
    /// The corruption that it has repaired within the last day. Empty: none.
    pub repaired: String,
    /// For how long the running write of its Raft log has been waiting for the disk.
    pub disk_stalled_ms: u64,
    /// For how long all its links have been broken, while the other nodes reach each other.
    pub isolated_ms: u64,
    pub link_faults: BTreeMap<RaftId, LinkFault>,
    /// The peers that another node reaches, but this one has just failed to.
    pub missed_peers: BTreeMap<RaftId, LinkFault>,
    /// The peers to which it cannot open a connection.
    pub dial_failures: BTreeMap<RaftId, DialFailure>,
    pub incidents: Vec<Incident>,
    /// The backups that have lately reported to the node.
    pub backups: Vec<BackupReport>,
    /// The node's replicas, by group.
    pub groups: BTreeMap<u32, GroupReport>,
}

fn shorten(text: &mut String, bytes_max: usize) {
    text.truncate(text.floor_char_boundary(bytes_max));
}

impl Heartbeat {
    pub(crate) fn has_hung_disk(&self) -> bool {
        self.disk_stalled_ms >= DOWN_AFTER_MS
    }

    /// For how long the node's replicas have been unable to make progress; 0 unless that is long enough to count as down.
    fn stalled_ms(&self) -> u64 {
        Some(self.disk_stalled_ms.max(self.isolated_ms)).filter(|ms| *ms >= DOWN_AFTER_MS).unwrap_or(0)
    }

    /// Cuts the heartbeat down to what a node of this cluster can have to say. All of it is kept as long as the node is
    /// a member, and sent to everybody who watches the cluster.
    #[must_use]
    pub fn bounded(mut self, state: &ClusterState) -> Self {
        self.notes.truncate(NOTES_MAX);
        self.notes.iter_mut().for_each(|note| shorten(note, NOTE_BYTES_MAX));
        shorten(&mut self.corruption, NOTE_BYTES_MAX);
        shorten(&mut self.repair_obstacle, NOTE_BYTES_MAX);
        shorten(&mut self.repaired, NOTE_BYTES_MAX);
        for clients in [&mut self.plain_clients, &mut self.anonymous_clients] {
            clients.truncate(NOTES_MAX);
            clients.iter_mut().for_each(|client| shorten(client, NOTE_BYTES_MAX));
        }
        for faults in [&mut self.link_faults, &mut self.missed_peers] {
            faults.retain(|peer, _| state.by_raft_id(*peer).is_some());
        }
        self.dial_failures.retain(|peer, _| state.by_raft_id(*peer).is_some());
        self.dial_failures.values_mut().for_each(|failure| shorten(&mut failure.reason, NOTE_BYTES_MAX));
        self.incidents.truncate(NOTES_MAX);
        for Incident { what, next } in &mut self.incidents {
            [what, next].into_iter().for_each(|text| shorten(text, NOTE_BYTES_MAX));
        }
        self.backups.truncate(NOTES_MAX);
        for BackupReport { holder, stalled_node, .. } in &mut self.backups {
            [holder, stalled_node].into_iter().for_each(|text| shorten(text, NOTE_BYTES_MAX));
        }
        self.refusals.truncate(NOTES_MAX);
        for RefusedCall { node, user, address, call, code, .. } in &mut self.refusals {
            [node, user, address, call, code].into_iter().for_each(|text| shorten(text, NOTE_BYTES_MAX));
        }
        let is_ours = |group: GroupId| match group.as_shard() {
            Some(shard) => state.shards.placed(shard).is_some(),
            None => group == GroupId::CONTROL || group == GroupId::ORACLE,
        };
        self.groups.retain(|group, _| is_ours(GroupId(*group)));
        for report in self.groups.values_mut() {
            let election = report.election.iter_mut().map(|election| &mut election.before);
            election.chain([&mut report.role, &mut report.leader]).for_each(|text| shorten(text, IDENTIFIER_BYTES_MAX));
            // Only replicas on members, and only containers that exist.
            report.matched.retain(|id, _| state.by_raft_id(RaftId(*id)).is_some());
            report.voters.truncate(state.nodes.len());
            report.containers.truncate(state.containers.len());
            report.index_builds.truncate(state.containers.len());
            report.split.iter_mut().for_each(|split| shorten(&mut split.waits_for, NOTE_BYTES_MAX));
        }
        self
    }
}

/// Whether a replica has a vote, according to the leader of its group. A new group lists no voters until it has committed
/// its first members, who all have one.
pub(crate) fn has_vote(leader: &GroupReport, replica: RaftId) -> bool {
    leader.voters.is_empty() || leader.voters.contains(&replica.0)
}

/// How an election went, for a heartbeat.
pub fn election_report(election: &Election) -> ElectionReport {
    ElectionReport {
        term: election.term,
        before: election.before.as_ref().map(|peer| peer.name.clone()).unwrap_or_default(),
        silent_ms: election.silent_ms,
        election_ms: election.election_ms,
    }
}

/// The state of a node by its last heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Health {
    /// This leader has no heartbeat of the node yet.
    Joining,
    Healthy,
    /// Several heartbeats are missing, or the node has said that it stops.
    Suspect,
    /// Many heartbeats are missing, or its replicas have been unable to make progress for as long.
    Down,
}

impl Health {
    #[must_use]
    pub const fn status(self) -> NodeStatus {
        match self {
            Self::Joining => NodeStatus::Joining,
            Self::Healthy => NodeStatus::Healthy,
            Self::Suspect => NodeStatus::Suspect,
            Self::Down => NodeStatus::Down,
        }
    }
}

/// The last heartbeat of each node.
#[derive(Clone, Debug, Default)]
pub struct Heartbeats {
    nodes: BTreeMap<NodeName, Heartbeat>,
    /// For each group, the nodes whose last heartbeat says that they lead it.
    claimants: BTreeMap<u32, BTreeSet<NodeName>>,
    /// For each node, how its replicas keep up with applying their logs.
    backlogs: BTreeMap<NodeName, BTreeMap<u32, Backlog>>,
    /// When this leader began to collect them, on the monotonic clock.
    since: Duration,
    /// When each new member began to register, until its first heartbeat.
    newcomers: BTreeMap<NodeName, Duration>,
    pub(crate) requests: RequestRates,
    /// The version of the cluster map since which there are the newest authorities; 0: since before this leader.
    authorities_since: u64,
}

impl Heartbeats {
    /// Begins to collect heartbeats, at `now` on the monotonic clock.
    #[must_use]
    pub fn since(now: Duration) -> Self {
        Self { since: now, ..Self::default() }
    }

    /// How long this leader has collected heartbeats.
    #[must_use]
    pub fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.since)
    }

    /// The cluster has new authorities from this version of its map on. What nodes with older maps say of their certificates does
    /// not count any more.
    pub(crate) fn expect_new_certificates(&mut self, map_version: u64) {
        self.authorities_since = map_version;
        self.nodes
            .values_mut()
            .filter(|last| last.map_version < map_version)
            .for_each(|last| last.certificate_ends_ms = None);
    }

    pub fn record(&mut self, node: NodeName, mut heartbeat: Heartbeat) {
        heartbeat.certificate_ends_ms.take_if(|_| heartbeat.map_version < self.authorities_since);
        for report in heartbeat.groups.values().filter(|report| report.role == "leader") {
            self.requests.record(GroupId(report.group), report.requests_per_s, heartbeat.at);
        }
        self.record_backlogs(&node, &heartbeat);
        self.newcomers.remove(&node);
        self.forget(&node);
        for (group, _) in heartbeat.groups.iter().filter(|(_, report)| report.role == "leader") {
            self.claimants.entry(*group).or_default().insert(node.clone());
        }
        self.nodes.insert(node, heartbeat);
    }

    /// Removes the last heartbeat of a node, with its claims to lead.
    fn forget(&mut self, node: &NodeName) {
        let reports = self.nodes.remove(node).into_iter().flat_map(|last| last.groups);
        for (group, _) in reports.filter(|(_, report)| report.role == "leader") {
            if self.claimants.get_mut(&group).is_some_and(|nodes| nodes.remove(node) && nodes.is_empty()) {
                self.claimants.remove(&group);
            }
        }
    }

    fn record_backlogs(&mut self, node: &NodeName, heartbeat: &Heartbeat) {
        let last = self.nodes.get(node);
        let is_established = last.is_none() && heartbeat.uptime_s >= ESTABLISHED_AFTER_MS / 1_000;
        // A node that was restarted or away starts over.
        let is_continued = last.is_some_and(|last| last.boot_id == heartbeat.boot_id)
            && self.health(node, heartbeat.at) != Health::Down;
        let earlier = self.backlogs.remove(node).filter(|_| is_continued).unwrap_or_default();
        let backlog = |(group, report): (&u32, &GroupReport)| {
            let leader = self.leader(GroupId(*group), heartbeat.at).filter(|(name, _)| *name != node);
            let sample = Sample {
                at: heartbeat.at,
                applied: report.applied,
                committed: leader.map_or(0, |(_, leader)| leader.committed).max(report.committed),
                has_leader: leader.is_some() || report.role == "leader",
            };
            let next = earlier.get(group).map(|backlog| backlog.next(sample));
            (*group, next.unwrap_or_else(|| Backlog::first(sample, is_established)))
        };
        let backlogs = heartbeat.groups.iter().map(backlog).collect();
        self.backlogs.insert(node.clone(), backlogs);
    }

    /// How the replica of a group on a node keeps up with applying its log.
    pub(crate) fn backlog(&self, group: GroupId, node: &NodeName) -> Option<&Backlog> {
        self.backlogs.get(node)?.get(&group.0)
    }

    /// Whether a replica is not applying the committed entries in time.
    pub(crate) fn has_backlog(&self, group: GroupId, node: &NodeName, now: Duration) -> bool {
        self.backlog(group, node).is_some_and(|backlog| backlog.behind(now).is_some())
    }

    /// How far a follower or learner has applied the log, as of the report of its leader.
    pub(crate) fn applied_by(&self, leader: &GroupReport, replica: &Replica) -> u64 {
        let received = leader.matched.get(&replica.raft_id.0).copied().unwrap_or(0);
        let own = self.get(&replica.node).and_then(|heartbeat| heartbeat.groups.get(&leader.group));
        applied_position(leader, received, own)
    }

    /// How much of the log a new replica has applied, in percent.
    pub(crate) fn caught_up_percent(&self, leader: &GroupReport, replica: &Replica) -> f64 {
        let last = leader.last_index.max(1);
        (self.applied_by(leader, replica).min(last).saturating_mul(100) / last) as f64
    }

    /// A new member registers under this name. Its silence counts from now, and the last heartbeat of an earlier member
    /// of that name is void.
    pub fn expect_newcomer(&mut self, node: NodeName, now: Duration) {
        self.newcomers.retain(|_, since| now.saturating_sub(*since) < Duration::from_millis(DOWN_AFTER_MS));
        self.forget(&node);
        self.newcomers.insert(node, now);
    }

    /// From now on this process is the node, and heartbeats of an earlier one no longer count.
    pub fn accept_process(&mut self, node: &NodeName, boot_id: u64) {
        if let Some(heartbeat) = self.nodes.get_mut(node).filter(|heartbeat| heartbeat.boot_id != boot_id) {
            heartbeat.boot_id = boot_id;
            self.backlogs.remove(node);
        }
    }

    /// Whether another process than `boot_id` has lately sent heartbeats under this name.
    #[must_use]
    pub fn has_other_process(&self, node: &NodeName, boot_id: u64, now: Duration) -> bool {
        self.get(node).is_some_and(|heartbeat| heartbeat.boot_id != boot_id)
            && self.silent_ms(node, now) < SUSPECT_AFTER_MS
    }

    #[must_use]
    pub fn get(&self, node: &NodeName) -> Option<&Heartbeat> {
        self.nodes.get(node)
    }

    /// Milliseconds since the last heartbeat of the node, or since this leader began to expect one.
    #[must_use]
    pub fn silent_ms(&self, node: &NodeName, now: Duration) -> u64 {
        let expected_since = self.newcomers.get(node).copied().unwrap_or(self.since);
        let last = self.nodes.get(node).map_or(expected_since, |heartbeat| heartbeat.at);
        u64::try_from(now.saturating_sub(last).as_millis()).unwrap_or(u64::MAX)
    }

    /// Milliseconds since the node was last known to make progress. One that only sends heartbeats is of no use.
    pub(crate) fn stalled_ms(&self, node: &NodeName, now: Duration) -> u64 {
        self.silent_ms(node, now).saturating_add(self.get(node).map_or(0, Heartbeat::stalled_ms))
    }

    /// The last heartbeat of a node that still sends them, even if it counts as down.
    pub(crate) fn current(&self, node: &NodeName, now: Duration) -> Option<&Heartbeat> {
        self.get(node).filter(|last| !last.is_last && !self.is_gone(node, now))
    }

    /// Whether a node is down, and not merely stalled. Only then may its disk be given up, or its data count as lost.
    pub(crate) fn is_gone(&self, node: &NodeName, now: Duration) -> bool {
        self.silent_ms(node, now) >= DOWN_AFTER_MS
    }

    #[must_use]
    pub fn health(&self, node: &NodeName, now: Duration) -> Health {
        match self.stalled_ms(node, now) {
            ms if ms >= DOWN_AFTER_MS => Health::Down,
            _ if !self.nodes.contains_key(node) => Health::Joining,
            ms if ms >= SUSPECT_AFTER_MS => Health::Suspect,
            _ if self.has_stopped(node) => Health::Suspect,
            _ => Health::Healthy,
        }
    }

    /// Why a node is suspect or down, in words.
    pub(crate) fn why_silent(&self, node: &NodeName, now: Duration) -> String {
        if self.has_stopped(node) && self.health(node, now) == Health::Suspect {
            return "it was stopped".to_owned();
        }
        if self.get(node).is_some_and(|last| last.stalled_ms() > 0) {
            return format!("no progress for {} s", self.stalled_ms(node, now) / 1_000);
        }
        format!("no heartbeat for {} s", self.silent_ms(node, now) / 1_000)
    }

    /// Whether the node has said that it stops, and has not started since.
    fn has_stopped(&self, node: &NodeName) -> bool {
        self.get(node).is_some_and(|heartbeat| heartbeat.is_last)
    }

    /// Whether the node is down for so long that others get its replicas and its vote.
    #[must_use]
    pub fn is_lost(&self, node: &NodeName, settings: &Settings, now: Duration) -> bool {
        self.health(node, now) == Health::Down && self.stalled_ms(node, now) >= settings.repair_after_ms
    }

    /// The leader of a group, and its report. If several nodes that are not gone claim to lead, the one with the
    /// highest term does. One that no majority follows any more does not lead.
    #[must_use]
    pub fn leader(&self, group: GroupId, now: Duration) -> Option<(&NodeName, &GroupReport)> {
        let has_quorum = |report: &&GroupReport| report.quorum_age_ms.is_none_or(|age_ms| age_ms < DOWN_AFTER_MS);
        let claims = self.claimants.get(&group.0)?.iter().filter_map(|name| {
            let report = self.nodes.get(name)?.groups.get(&group.0).filter(has_quorum)?;
            (!self.is_gone(name, now)).then_some((name, report))
        });
        claims.max_by_key(|(_, report)| report.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::ShardId;
    use phoenixmldb_types::shard_map::{HashRange, Shard};

    fn name(n: u32) -> NodeName {
        NodeName::parse(&format!("node{n}")).unwrap()
    }

    fn heartbeat(at_ms: u64, term: u64, role: &str) -> Heartbeat {
        let report = GroupReport { group: 16, term, role: role.to_owned(), ..GroupReport::default() };
        Heartbeat { at: Duration::from_millis(at_ms), groups: [(16, report)].into(), ..Heartbeat::default() }
    }

    #[test]
    fn a_leader_that_nobody_follows_does_not_lead() {
        let mut heartbeats = Heartbeats::default();
        for (quorum_age_ms, leads) in [(None, true), (Some(0), true), (Some(DOWN_AFTER_MS), false)] {
            let mut last = heartbeat(1_000, 1, "leader");
            last.groups.values_mut().for_each(|report| report.quorum_age_ms = quorum_age_ms);
            heartbeats.record(name(1), last);
            assert_eq!(heartbeats.leader(GroupId(16), Duration::from_secs(1)).is_some(), leads, "{quorum_age_ms:?}");
        }
    }

    #[test]
    fn silence_makes_a_node_suspect_and_then_down() {
        let mut heartbeats = Heartbeats::since(Duration::from_millis(1_000));
        let at = |ms| Duration::from_millis(ms);
        assert_eq!(heartbeats.health(&name(1), at(1_500)), Health::Joining);
        assert_eq!(heartbeats.health(&name(1), at(1_000 + DOWN_AFTER_MS)), Health::Down);
        heartbeats.record(name(1), heartbeat(2_000, 1, "leader"));
        assert_eq!(heartbeats.health(&name(1), at(2_000 + SUSPECT_AFTER_MS - 1)), Health::Healthy);
        assert_eq!(heartbeats.health(&name(1), at(2_000 + SUSPECT_AFTER_MS)), Health::Suspect);
        assert_eq!(heartbeats.health(&name(1), at(2_000 + DOWN_AFTER_MS)), Health::Down);
    }

    #[test]
    fn a_new_member_is_not_down_before_its_first_heartbeat_is_due() {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        let at = |ms| Duration::from_millis(ms);
        heartbeats.record(name(1), heartbeat(1_000, 1, "leader"));
        for node in [name(1), name(2)] {
            assert_eq!(heartbeats.health(&node, at(60_000)), Health::Down);
            heartbeats.expect_newcomer(node.clone(), at(60_000));
            assert_eq!(heartbeats.health(&node, at(60_000 + DOWN_AFTER_MS - 1)), Health::Joining);
            assert_eq!(heartbeats.health(&node, at(60_000 + DOWN_AFTER_MS)), Health::Down);
        }
        assert!(heartbeats.leader(GroupId(16), at(60_000)).is_none(), "the previous disk leads nothing");
    }

    #[test]
    fn a_node_that_stops_is_not_healthy_until_it_has_started_again() {
        let (mut heartbeats, now) = (Heartbeats::default(), Duration::from_millis(10));
        heartbeats.record(name(1), Heartbeat { is_last: true, ..heartbeat(0, 1, "follower") });
        heartbeats.accept_process(&name(1), 8);
        assert_eq!(heartbeats.health(&name(1), now), Health::Suspect);
        heartbeats.record(name(1), heartbeat(5, 1, "follower"));
        assert_eq!(heartbeats.health(&name(1), now), Health::Healthy);
    }

    #[test]
    fn a_node_is_one_process_until_another_one_registers() {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        let at = |ms| Duration::from_millis(ms);
        assert!(!heartbeats.has_other_process(&name(1), 7, at(0)));
        heartbeats.record(name(1), Heartbeat { boot_id: 7, ..heartbeat(0, 1, "follower") });
        assert!(!heartbeats.has_other_process(&name(1), 7, at(0)));
        assert!(heartbeats.has_other_process(&name(1), 8, at(SUSPECT_AFTER_MS - 1)));
        assert!(!heartbeats.has_other_process(&name(1), 8, at(SUSPECT_AFTER_MS)));
        heartbeats.accept_process(&name(1), 8);
        assert!(!heartbeats.has_other_process(&name(1), 8, at(0)) && heartbeats.has_other_process(&name(1), 7, at(0)));
    }

    #[test]
    fn a_certificate_counts_only_if_its_node_knows_the_newest_authority() {
        let mut heartbeats = Heartbeats::default();
        let told = |map_version| Heartbeat { map_version, certificate_ends_ms: Some(9), ..Heartbeat::default() };
        heartbeats.record(name(1), told(4));
        heartbeats.expect_new_certificates(5);
        heartbeats.record(name(2), told(4));
        heartbeats.record(name(3), told(5));
        assert_eq!([1, 2, 3].map(|n| heartbeats.get(&name(n)).unwrap().certificate_ends_ms), [None, None, Some(9)]);
    }

    #[test]
    fn heartbeats_are_bounded() {
        let mut state = ClusterState::default();
        let range = HashRange::even(1).into_iter().next().unwrap();
        state.shards.shards.push(Shard { id: ShardId(0), range, replicas: Vec::new(), epoch: Epoch(1) });
        let mut told = heartbeat(0, 1, &"leader ".repeat(1_000));
        told.groups.insert(17, GroupReport::default());
        told.notes = vec!["ä".repeat(1_000); 100];
        let kept = told.bounded(&state);
        assert_eq!(kept.groups.keys().collect::<Vec<_>>(), [&16], "there is one shard");
        assert_eq!(kept.groups[&16].role.len(), IDENTIFIER_BYTES_MAX);
        assert_eq!((kept.notes.len(), kept.notes[0].len()), (NOTES_MAX, NOTE_BYTES_MAX));
    }

    #[test]
    fn the_newest_term_of_a_live_node_decides_who_leads() {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        let shard = GroupId(16);
        heartbeats.record(name(1), heartbeat(0, 3, "leader"));
        heartbeats.record(name(2), heartbeat(0, 4, "leader"));
        heartbeats.record(name(3), heartbeat(0, 9, "follower"));
        assert_eq!(heartbeats.leader(shard, Duration::ZERO).unwrap().0, &name(2));
        heartbeats.record(name(1), heartbeat(DOWN_AFTER_MS, 3, "leader"));
        assert_eq!(heartbeats.leader(shard, Duration::from_millis(DOWN_AFTER_MS)).unwrap().0, &name(1));
    }
}
