//! Decides which shards have lost their majority, whether the timestamp oracle has, and from which replicas they can restart.
//! Pure: `data_loss.rs` carries it out.

use crate::heartbeats::{Health, has_vote};
use crate::limits::{DOWN_AFTER_MS, LEADERLESS_ELECTIONS_MAX};
use crate::problems::{Observations, lost_logs, problem, subject};
use crate::replicas::Planner;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::Problem;
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_state::{Arrangement, Loss};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{Code, GroupId, NodeName, ShardId, Timestamp};
use std::collections::BTreeSet;

/// Field of a refusal because a group has no leader, although a majority of its replicas is up.
pub const ELECTING: &str = "electing";

/// What an operator gives up.
#[derive(Clone, Debug, Default)]
pub struct Acceptance {
    pub shards: BTreeSet<ShardId>,
    pub oracle: bool,
    /// The nodes that are removed next.
    pub removed: Vec<NodeName>,
    /// The nodes that are rebuilt next.
    pub rebuilt: Vec<NodeName>,
}

impl Acceptance {
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.removed.iter().chain(&self.rebuilt)
    }
}

fn refused(message: String, help: &str) -> PublicError {
    PublicError::new(Code::Refused, message).help(help)
}

fn described(group: GroupId) -> String {
    if group == GroupId::ORACLE { "the timestamp oracle".to_owned() } else { subject(group) }
}

/// `shard 3 (and 2 more)`
fn listed(groups: &[GroupId]) -> String {
    let more = if groups.len() > 1 { format!(" (and {} more)", groups.len() - 1) } else { String::new() };
    groups.first().map(|first| described(*first) + &more).unwrap_or_default()
}

/// The flag that gives up these groups. The oracle needs no mention beside shards of the same node.
fn flag(groups: &[GroupId]) -> String {
    let shards: Vec<String> =
        groups.iter().filter_map(|group| group.as_shard()).map(|shard| shard.to_string()).collect();
    let value = if shards.is_empty() { "clock".to_owned() } else { format!("shard={}", shards.join(",")) };
    format!("--accept-data-loss {value}")
}

impl Observations<'_> {
    fn is_down(&self, node: &NodeName) -> bool {
        self.heartbeats.is_gone(node, self.now)
    }

    fn report(&self, group: GroupId, replica: &Replica) -> Option<&GroupReport> {
        self.heartbeats.get(&replica.node)?.groups.get(&group.0)
    }

    /// A leader notices the loss of its majority with a delay, and never if that majority has not responded to it before.
    fn has_leader(&self, group: GroupId) -> bool {
        let Some((_, report)) = self.heartbeats.leader(group, self.now) else { return false };
        let has_majority_without = |left_out: Option<&Replica>| {
            let voters = self
                .state
                .shards
                .replicas_of(group)
                .iter()
                .filter(|replica| has_vote(report, replica.raft_id) && Some(*replica) != left_out);
            voters.clone().filter(|replica| self.is_down(&replica.node)).count() * 2 < voters.count().max(1)
        };
        let is_confirmed = report.quorum_age_ms.is_some_and(|age_ms| age_ms < DOWN_AFTER_MS / 4);
        let moving = self.state.moves.get(&group).filter(|_| report.joint);
        is_confirmed
            || [moving.and_then(|one| one.to.as_ref()), moving.map(|one| &one.from)]
                .into_iter()
                .all(has_majority_without)
    }

    /// The children of a running split are left out: they share the fate of their parent.
    fn leaderless(&self) -> impl Iterator<Item = GroupId> {
        let shards = self.state.shards.shards.iter().map(|shard| GroupId::shard(shard.id));
        shards.chain([GroupId::ORACLE]).filter(|group| !self.has_leader(*group))
    }

    fn leaderless_on(&self, node: &NodeName) -> Vec<GroupId> {
        self.leaderless()
            .filter(|group| self.state.shards.replicas_of(*group).iter().any(|replica| replica.node == *node))
            .collect()
    }

    /// Whether a group cannot elect a leader without its replicas that are down. While a replica moves, nobody knows whether the
    /// old one or the new one votes, so the group may need either.
    fn lacks_majority(&self, group: GroupId) -> bool {
        let replicas = self.state.shards.replicas_of(group);
        if self.has_leader(group) || !replicas.iter().any(|replica| self.is_down(&replica.node)) {
            return false;
        }
        let is_lost_without = |left_out: Option<&Replica>| {
            let voters = replicas.iter().filter(|replica| Some(*replica) != left_out);
            voters.clone().filter(|replica| self.is_down(&replica.node)).count() * 2 >= voters.count()
        };
        let moving = self.state.moves.get(&group);
        let observed_ms = u64::try_from(self.heartbeats.age(self.now).as_millis()).unwrap_or(u64::MAX);
        let patience_ms = DOWN_AFTER_MS + LEADERLESS_ELECTIONS_MAX * self.state.settings.election_timeout_max_ms;
        // A replica that has just started may still bring the majority back.
        let has_tried = |replica: &Replica| {
            let uptime_s = self.heartbeats.get(&replica.node).map_or(0, |last| last.uptime_s);
            self.is_down(&replica.node) || uptime_s * 1_000 >= patience_ms
        };
        [moving.and_then(|one| one.to.as_ref()), moving.map(|one| &one.from)].into_iter().any(is_lost_without)
            || self.trends.leaderless_ms(group, self.now).unwrap_or(observed_ms) >= patience_ms
                && replicas.iter().all(has_tried)
    }

    /// Whether an earlier call has already restarted the group, on a node that is still there.
    fn is_restarted(&self, group: GroupId) -> bool {
        let is_there = |replica: &Replica| !self.is_down(&replica.node);
        self.state.shards.alone_since(group).is_some() && self.state.shards.replicas_of(group).iter().all(is_there)
    }

    /// The replica from which a group restarts: the one that has most of its log, or a new one on the node with the fewest.
    /// Errors: most replicas respond or are expected back; no node can take the group.
    fn last_replica(&self, group: GroupId) -> Result<Replica, PublicError> {
        let Self { state, heartbeats, now, .. } = *self;
        let name = described(group);
        let (lost, there): (Vec<&Replica>, Vec<&Replica>) =
            state.shards.replicas_of(group).iter().partition(|replica| self.is_down(&replica.node));
        if !self.lacks_majority(group) {
            let there = there.iter().map(|replica| replica.node.as_str()).collect::<Vec<_>>().join(", ");
            let message = format!("{name} still has a quorum on {there}, so there is no data loss to accept");
            return Err(refused(message, "phoenixmldb-cluster shards"));
        }
        if let Some(away) = lost.iter().map(|replica| &replica.node).find(|name| state.is_in_maintenance(name)) {
            let message = format!("{name} has a replica on {away}, which is in maintenance and is expected to return");
            return Err(refused(
                message,
                &format!("start {away}; if it is lost: phoenixmldb-cluster node resume {away}"),
            ));
        }
        if let Some(replica) = there.iter().find(|replica| heartbeats.health(&replica.node, now) != Health::Healthy) {
            let message = format!("{name} has a replica on {}, which is starting or not responding", replica.node);
            return Err(refused(message, "retry when the node responds or is marked down"));
        }
        let log = |replica: &&Replica| self.report(group, replica).map(|report| (report.committed, report.last_index));
        if let Some(best) = there.into_iter().max_by_key(log) {
            return Ok(best.clone());
        }
        let targets = Planner { state, heartbeats, now }.targets();
        let target = targets
            .into_iter()
            .min_by_key(|node| state.replicas_on(&node.name))
            .map(|node| Replica { node: node.name, raft_id: node.raft_id });
        // A node that is being removed, or is in maintenance, is better than none.
        let any = state.data_nodes().find(|node| heartbeats.health(&node.name, now) == Health::Healthy);
        target.or(any.map(|node| Replica { node: node.name.clone(), raft_id: node.raft_id })).ok_or_else(|| {
            refused(
                format!("no data node can host {name}"),
                "add a data node under a new name first: phoenixmldb-cluster join",
            )
        })
    }

    /// Everything but [`Loss::resumed_at`]. It has no groups if an earlier call has done the work.
    pub(crate) fn plan_loss(&self, accepted: &Acceptance) -> Result<Loss, PublicError> {
        let map = &self.state.shards;
        let mut loss = Loss { intact_until: Timestamp::MAX, ..Loss::default() };
        let mut given_up: BTreeSet<&NodeName> = accepted.nodes().collect();
        for &shard in &accepted.shards {
            let group = GroupId::shard(shard);
            if map.shard(shard).is_none() {
                return Err(
                    PublicError::new(Code::InvalidArgument, map.why_missing(shard)).help("phoenixmldb-cluster shards")
                );
            }
            if self.is_restarted(group) {
                continue;
            }
            let replica = self.last_replica(group)?;
            let survivor = self.report(group, &replica).filter(|_| map.replicas_of(group).contains(&replica));
            loss.intact_until =
                loss.intact_until.min(Timestamp(survivor.map_or(0, |report| report.resolved_timestamp)));
            given_up.extend(map.replicas_of(group).iter().map(|replica| &replica.node));
            loss.shards.push(shard);
            loss.restarts.push(Arrangement { shard, replicas: vec![replica] });
        }
        let loses_voter =
            map.clock.iter().any(|replica| self.is_down(&replica.node) && given_up.contains(&replica.node));
        let is_wanted = accepted.oracle || loses_voter && self.lacks_majority(GroupId::ORACLE);
        if is_wanted && !self.is_restarted(GroupId::ORACLE) && !planted::on(Bug::LossWithoutOracle) {
            loss.oracle = Some(self.last_replica(GroupId::ORACLE)?);
            // Together, the lost replicas could issue timestamps again.
            let lost = accepted.nodes().filter(|node| self.is_down(node)).filter_map(|node| self.state.nodes.get(node));
            loss.abandoned = lost.map(|record| record.node.raft_id).collect();
        }
        Ok(loss)
    }

    /// Error: the node is down, and a group with a replica on it has no leader and is not restarted by `loss`. That replica is
    /// needed to make another.
    pub(crate) fn check_quorums_without(&self, node: &NodeName, loss: &Loss) -> Result<(), PublicError> {
        let all = if self.is_down(node) { self.leaderless_on(node) } else { Vec::new() };
        let is_restarted =
            |group: &GroupId| group.as_shard().map_or(loss.oracle.is_some(), |shard| loss.shards.contains(&shard));
        let left: Vec<GroupId> = all.iter().copied().filter(|group| !is_restarted(group)).collect();
        if left.is_empty() {
            return Ok(());
        }
        let message =
            format!("{} has no quorum without {node}, whose replica is needed for re-replication", listed(&left));
        let refusal =
            |otherwise: &str| refused(message, &format!("restart {node}; if that is impossible, {otherwise}"));
        Err(match all.iter().all(|group| self.lacks_majority(*group)) {
            true => refusal(&format!("abandon the data that only it holds: {}", flag(&all))),
            false => refusal("retry in a few seconds, when the elections have ended").with(ELECTING, true),
        })
    }

    /// The one command with which an operator continues while groups lack their majority. `is_gone` says whether the disk of a
    /// node is known to be lost.
    pub(crate) fn quorum_advice(&self, is_gone: impl Fn(&NodeName) -> bool) -> Option<Problem> {
        let lost_on = |node: &NodeName| -> Vec<GroupId> {
            self.leaderless_on(node).into_iter().filter(|group| self.lacks_majority(*group)).collect()
        };
        let needed = self.state.nodes.iter().filter(|(node, _)| self.is_down(node) && !lost_on(node).is_empty());
        // A node that may still return comes first, because that would lose nothing.
        let Some((node, record)) = needed.min_by_key(|(node, record)| (is_gone(node), record.draining)) else {
            return self.log_advice();
        };
        let mut groups = lost_on(node);
        // Repairs and refills need every shard, so all that cannot return are given up together.
        let is_beyond_hope = |group: &GroupId| {
            self.lacks_majority(*group)
                && self
                    .state
                    .shards
                    .replicas_of(*group)
                    .iter()
                    .all(|replica| !self.is_down(&replica.node) || is_gone(&replica.node))
        };
        let text = format!("{} has no quorum without it", listed(&groups));
        groups = self.leaderless().filter(|group| groups.contains(group) || is_beyond_hope(group)).collect();
        let has_no_replica = |group: &GroupId| {
            group.as_shard().is_some()
                && self.state.shards.replicas_of(*group).iter().all(|replica| self.is_down(&replica.node))
        };
        let emptied: Vec<GroupId> = groups.iter().copied().filter(has_no_replica).collect();
        let text = match emptied.is_empty() {
            true => text,
            false => format!(
                "{text}; {} would restart empty, unless restore-node refills it from a backup",
                listed(&emptied)
            ),
        };
        let verb = if record.draining { "remove-node" } else { "rebuild-node" };
        let command = match groups.iter().try_for_each(|group| self.last_replica(*group).map(drop)) {
            Ok(()) => format!("phoenixmldb-cluster {verb} {node} --no-wait {}", flag(&groups)),
            Err(obstacle) => obstacle.help,
        };
        let next = match is_gone(node) || command.starts_with("start") {
            true => command,
            false => format!("start {node}; if its disk is lost: {command}"),
        };
        Some(problem("quorum", "error", node, text, next))
    }

    fn log_advice(&self) -> Option<Problem> {
        self.leaderless().find_map(|group| {
            let replicas = self.state.shards.replicas_of(group);
            let lost =
                replicas.iter().filter(|replica| self.report(group, replica).is_some_and(|report| report.has_lost_log));
            lost_logs(replicas.len(), &lost.map(|replica| replica.node.as_str()).collect::<Vec<_>>())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, cluster, join, name};
    use crate::heartbeats::Heartbeats;
    use crate::trends::Trends;
    use phoenixmldb_state::{ClusterState, Command, Relocation, apply};
    use std::time::Duration;

    const NOW: Duration = Duration::from_secs(60);
    const SHARD: ShardId = ShardId(1);

    /// The nodes have just sent a heartbeat, in which their replicas of the shard end at these entries.
    fn heard(nodes: &[(u64, u64)]) -> Heartbeats {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        for (n, last_index) in nodes {
            Beat::default().send(*n, NOW, &mut heartbeats);
            let mut last = heartbeats.get(&name(*n)).unwrap().clone();
            let report = GroupReport { committed: *last_index, last_index: *last_index, ..GroupReport::default() };
            last.groups.insert(GroupId::shard(SHARD).0, report);
            heartbeats.record(name(*n), last);
        }
        heartbeats
    }

    fn chosen(state: &ClusterState, heartbeats: &Heartbeats) -> Result<String, String> {
        let known = Observations { state, heartbeats, trends: &Trends::default(), now: NOW };
        known.last_replica(GroupId::shard(SHARD)).map(|replica| replica.node.to_string()).map_err(|error| error.message)
    }

    #[test]
    fn a_shard_goes_on_with_the_replica_that_has_most() {
        let mut state = cluster();
        join(&mut state, 4, false);
        join(&mut state, 5, false);
        assert_eq!(chosen(&state, &heard(&[(3, 7), (4, 0)])), Ok("node3".into()));
        assert_eq!(chosen(&state, &heard(&[(4, 0), (5, 0)])), Ok("node4".into()), "no copy is left");
        let refused = chosen(&state, &heard(&[(1, 7), (3, 7)])).unwrap_err();
        assert!(refused.contains("still has a quorum on node1, node3"), "{refused}");
        assert!(chosen(&state, &heard(&[])).unwrap_err().contains("no data node"));
        // While the replica of node3 moves to node4, a majority may need either of them.
        let mut moving = state.clone();
        let replica = |n: u64| Replica { node: name(n), raft_id: phoenixmldb_types::RaftId(n) };
        let replicas = [1, 2, 4, 3].map(replica).to_vec();
        let moves = vec![Relocation { group: GroupId::shard(SHARD), from: replica(3), replicas }];
        apply(&mut moving, &Command::BeginMoves { moves, reason: String::new(), now_ms: 5 });
        assert_eq!(chosen(&moving, &heard(&[(1, 7), (4, 2)])), Ok("node1".into()));
        let away = Command::SetMaintenance { nodes: vec![name(2)], begins: true, now_ms: 5 };
        apply(&mut state, &away);
        assert!(chosen(&state, &heard(&[(3, 7)])).unwrap_err().contains("in maintenance"));
    }
}
