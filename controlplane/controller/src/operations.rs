//! What operators have begun and has not ended: how far it is, and why it waits. Pure.
//!
//! Operations follow from the replicated state, so that nothing else has to be kept for them, and every control leader sees the
//! same ones. The reasons are those of the code that acts: `replicas.rs`, `balancing.rs`, `votes.rs`, and the answers of groups
//! that did not change (`stalls.rs`).

use crate::backups;
use crate::balancing::{Balance, Standstill};
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::index_builds;
use crate::limits::OPERATION_STEPS_MAX;
use crate::migrations::event_text::{self, EventKind};
use crate::migrations::rebuild;
use crate::problems::subject;
use crate::replicas::{PlacedGroup, Planner};
use crate::stalls::Stalls;
use crate::votes::vote_steps;
use phoenixmldb_proto::admin::{OperationStep, OperationView};
use phoenixmldb_proto::states::{OperationKind, OperationStatus};
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{Balancing, ClusterState, Event, Move, NodeRecord, node_of_lost_disk};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{GroupId, NodeName};
use std::time::Duration;

/// What operations are derived from.
pub(crate) struct Operations<'a> {
    pub(crate) state: &'a ClusterState,
    pub(crate) heartbeats: &'a Heartbeats,
    pub(crate) stalls: &'a Stalls,
    pub(crate) control: &'a GroupStatus,
    /// With the next steps, if balancing runs: [`OPERATION_STEPS_MAX`] at the most.
    pub(crate) balance: &'a Balance,
    pub(crate) now: Duration,
}

/// All operations, those about single nodes first.
pub(crate) fn operations(known: &Operations<'_>) -> Vec<OperationView> {
    let planner = Planner { state: known.state, heartbeats: known.heartbeats, now: known.now };
    let placed = planner.placed();
    let view = View { known, planner, placed };
    let nodes = || known.state.nodes.values();
    let removed = nodes().filter(|record| record.draining).map(|record| view.removal(record));
    let maintained = nodes().filter_map(|record| Some(view.maintenance(record, record.maintenance_since_ms?)));
    let indexes = index_builds::views(known.state, known.heartbeats, known.now);
    let indexes = indexes.into_iter().map(|(operation, steps)| match operation.waits_for.is_empty() {
        true => with_steps(operation, steps),
        false => OperationView { state: OperationStatus::Waiting.to_string(), ..operation },
    });
    removed
        .chain(maintained)
        .chain(view.rebalance())
        .chain(view.replicas())
        .chain(indexes)
        .chain(rebuild::view(known.state, known.heartbeats).map(|(operation, steps)| with_steps(operation, steps)))
        .chain(view.erasure())
        .chain(backups::views(known.state, known.heartbeats, known.now))
        .collect()
}

pub(crate) fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// `shard 7: it has no leader (and 3 more)`: the first step that waits.
fn summary(steps: &[OperationStep]) -> String {
    let mut waiting = steps.iter().filter(|step| !step.waits_for.is_empty());
    let Some(first) = waiting.next() else { return String::new() };
    let more = waiting.count();
    let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
    format!("{}: {}{more}", first.group, first.waits_for)
}

/// The state and the reason that follow from the steps. An operation waits when none of its steps gets on.
pub(crate) fn with_steps(operation: OperationView, mut steps: Vec<OperationStep>) -> OperationView {
    let waits_for = summary(&steps);
    let gets_on = waits_for.is_empty() || steps.iter().any(|step| step.waits_for.is_empty());
    // What waits is what an operator looks for.
    steps.sort_by_key(|step| step.waits_for.is_empty());
    steps.truncate(OPERATION_STEPS_MAX);
    OperationView {
        state: if gets_on { OperationStatus::Running } else { OperationStatus::Waiting }.to_string(),
        waits_for,
        steps,
        ..operation
    }
}

struct View<'a> {
    known: &'a Operations<'a>,
    planner: Planner<'a>,
    placed: Vec<PlacedGroup<'a>>,
}

impl View<'_> {
    /// The newest event of a kind about a subject.
    fn event(&self, about: &str, is_wanted: impl Fn(EventKind<'_>) -> bool) -> Option<&Event> {
        let mut newest_first = self.known.state.events.iter().rev();
        newest_first.find(|event| event.subject == about && is_wanted(event_text::kind(&event.text)))
    }

    /// A group with a new replica on its way. `from` is the node of the old one, if there is one.
    fn arriving(&self, one: &PlacedGroup<'_>, from: &str, to: &Replica) -> OperationStep {
        let mut waits_for = self.planner.why_replica_waits(one, to);
        if waits_for.is_empty() {
            self.known.stalls.lasting(one.group, self.known.now).unwrap_or_default().clone_into(&mut waits_for);
        }
        OperationStep {
            group: subject(one.group),
            from: from.to_owned(),
            to: to.node.to_string(),
            percent: one.report.map_or(0.0, |report| self.known.heartbeats.caught_up_percent(report, to)),
            waits_for,
        }
    }

    fn waiting(group: GroupId, from: &str, waits_for: String) -> OperationStep {
        OperationStep { group: subject(group), from: from.to_owned(), waits_for, ..OperationStep::default() }
    }

    /// Purged data is still in the files of some replicas. A replica whose node has not reported counts as one of them.
    fn erasure(&self) -> Option<OperationView> {
        let Operations { state, heartbeats, now, .. } = self.known;
        let mut operation = OperationView::default();
        let mut steps = Vec::new();
        for group in self.placed.iter().map(|one| one.group) {
            let replicas = state.shards.replicas_of(group);
            let report = |replica: &Replica| heartbeats.get(&replica.node)?.groups.get(&group.0);
            let requested = replicas.iter().filter_map(report).map(|report| report.erasure_requested).max();
            let Some(requested) = requested.filter(|requested| *requested > 0) else { continue };
            // The leader keeps its log for a replica that is down, so all replicas wait for it.
            let absent = replicas.iter().find(|replica| heartbeats.current(&replica.node, *now).is_none());
            let waits_for = absent.map(|replica| format!("{} is not running; start or remove it", replica.node));
            let pending =
                replicas.iter().filter(|replica| report(replica).is_none_or(|report| report.erased < requested));
            let before = steps.len();
            steps.extend(
                pending
                    .map(|replica| Self::waiting(group, replica.node.as_str(), waits_for.clone().unwrap_or_default())),
            );
            operation.all += count(replicas.len());
            operation.done += count(replicas.len() - (steps.len() - before));
            let range = group.as_shard().and_then(|shard| state.shards.range_of(shard));
            if let Some((hold, range)) = state.site.hold.as_ref().zip(range) {
                let is_erased = hold.erased_in(range).0 >= requested;
                let is_stuck = hold.lapse.is_some() || hold.takeover.is_some();
                let why = "the standby does not follow; have it follow, or run: phoenixmldb-cluster standby remove";
                let waits_for = if is_stuck { why } else { "the standby has not erased its copy yet" }.to_owned();
                steps.extend((!is_erased).then(|| Self::waiting(group, "standby", waits_for)));
                operation.all += 1;
                operation.done += u32::from(is_erased);
            }
        }
        let kind = OperationKind::Erase.to_string();
        (!steps.is_empty()).then(|| with_steps(OperationView { id: kind.clone(), kind, ..operation }, steps))
    }

    /// A node is being removed, or the replicas of its lost disk are made again.
    fn removal(&self, record: &NodeRecord) -> OperationView {
        let (state, name) = (self.known.state, &record.node.name);
        let begun = event_text::removal(state, record);
        let (kind, node) = match node_of_lost_disk(name).filter(|_| begun.is_some_and(|begun| begun.is_lost_disk)) {
            Some(node) => (OperationKind::Rebuild, node),
            None => (OperationKind::Remove, name.as_str()),
        };
        let left = state.replicas_on(name);
        let all = left.max(begun.map_or(0, |begun| begun.replicas));
        let without_place = self.planner.without_place(&self.placed, name);
        let step = |one: &PlacedGroup<'_>| {
            let from = name.as_str();
            match state.moves.get(&one.group) {
                Some(Move { from: old, to: Some(to), .. }) if old.node == *name => Some(self.arriving(one, from, to)),
                Some(Move { from: old, .. }) if old.node == *name => {
                    Some(Self::waiting(one.group, from, String::new()))
                }
                // Another replica of the group moves first.
                Some(_) => None,
                None if one.report.is_none() => {
                    Some(Self::waiting(one.group, from, "no leader to replicate from".to_owned()))
                }
                None if without_place.contains(&one.group) => {
                    Some(Self::waiting(one.group, from, self.planner.why_no_target(one.group)))
                }
                None => None,
            }
        };
        let here =
            |one: &&PlacedGroup<'_>| state.shards.replicas_of(one.group).iter().any(|replica| replica.node == *name);
        // The vote goes beside the replicas, and is worth a line when it is all that is left.
        let vote = self.vote(record).filter(|step| left == 0 || !step.waits_for.is_empty());
        let steps = self.placed.iter().filter(here).filter_map(step).chain(vote).collect();
        let operation = OperationView {
            id: format!("{kind}-{node}"),
            kind: kind.to_string(),
            node: node.to_owned(),
            since_ms: begun.map_or(0, |begun| begun.since_ms),
            done: count(all - left),
            all: count(all),
            ..OperationView::default()
        };
        with_steps(operation, steps)
    }

    /// The vote of a node that is to go.
    fn vote(&self, record: &NodeRecord) -> Option<OperationStep> {
        let Operations { state, heartbeats, control, now, .. } = *self.known;
        if !record.node.controller {
            return None;
        }
        let next = vote_steps(state, heartbeats, &control.voters, now);
        let gets_on = control.joint || !next.added.is_empty() || !next.voters.is_empty();
        let others = state.nodes.values().filter(|other| other.node.controller && !other.draining);
        let silent = others.filter(|other| heartbeats.health(&other.node.name, now) != Health::Healthy);
        let silent: Vec<&str> = silent.map(|other| other.node.name.as_str()).collect();
        let waits_for = match (gets_on, silent.is_empty()) {
            (true, _) => String::new(),
            (false, true) => "no other node can replace it as a voter".to_owned(),
            (false, false) => {
                format!("its vote is needed while other voters are not responding: {}", silent.join(", "))
            }
        };
        Some(Self::waiting(GroupId::CONTROL, record.node.name.as_str(), waits_for))
    }

    /// Whether a node that answers, and is in service, could lead a group.
    fn can_lead(&self, group: GroupId, name: &NodeName) -> bool {
        let Operations { state, heartbeats, now, .. } = *self.known;
        !state.is_in_maintenance(name)
            && heartbeats.health(name, now) == Health::Healthy
            && !heartbeats.has_backlog(group, name, now)
    }

    fn maintenance(&self, record: &NodeRecord, since_ms: u64) -> OperationView {
        let Operations { state, heartbeats, control, now, .. } = *self.known;
        let name = &record.node.name;
        // The voters of each group that votes here, and its leader.
        let shards = self.placed.iter().map(|one| {
            let voters: Vec<&NodeName> = state.voters(one.group).map(|replica| &replica.node).collect();
            (one.group, voters, one.leader.map(NodeName::as_str))
        });
        let members = state.nodes.values().map(|known| &known.node);
        let votes = members.filter(|node| control.voters.contains_key(&node.raft_id.0)).map(|node| &node.name);
        let leader = control.leader.as_ref().map(|peer| peer.name.as_str());
        let all = shards.chain([(GroupId::CONTROL, votes.collect(), leader)]);
        let here: Vec<_> = all.filter(|(_, voters, _)| voters.contains(&name)).collect();
        // Until a new control leader has heard from the node, the node may lead any group that no other one claims.
        let is_unheard = heartbeats.health(name, now) == Health::Joining;
        let led = here.iter().filter(|(.., leader)| leader.map_or(is_unheard, |leader| leader == name.as_str()));
        let steps: Vec<OperationStep> = led
            .map(|(group, voters, _)| {
                let can_go = voters.iter().any(|other| *other != name && self.can_lead(*group, other));
                let why = if can_go { "" } else { "no other replica can currently become leader" };
                Self::waiting(*group, name.as_str(), why.to_owned())
            })
            .collect();
        let is_down = heartbeats.health(name, now) == Health::Down;
        let is_there = |other: &&&NodeName| **other != name && heartbeats.health(other, now) == Health::Healthy;
        let needs_it = |voters: &[&NodeName]| voters.iter().filter(is_there).count() * 2 <= voters.len();
        let needing: Vec<GroupId> =
            here.iter().filter(|(_, voters, _)| needs_it(voters)).map(|(group, ..)| *group).collect();
        let more = if needing.len() > 1 { format!(" (and {} more)", needing.len() - 1) } else { String::new() };
        let warning = match needing.first() {
            Some(first) => format!("{}{more} cannot accept writes while {name} is stopped", subject(*first)),
            None if is_down => format!("the replicas on {name} will not be re-replicated until maintenance ends"),
            None => String::new(),
        };
        let is_ready = steps.is_empty();
        let operation = OperationView {
            id: format!("maintenance-{name}"),
            kind: OperationKind::Maintenance.to_string(),
            node: name.to_string(),
            since_ms,
            done: count(here.len() - steps.len()),
            all: count(here.len()),
            warning,
            ..OperationView::default()
        };
        let operation = with_steps(operation, steps);
        if is_ready { OperationView { state: OperationStatus::Ready.to_string(), ..operation } } else { operation }
    }

    /// The nodes are being evened out, or they stay uneven because of a pause or a lack of disk space.
    fn rebalance(&self) -> Option<OperationView> {
        let Operations { state, balance: Balance { view: balance, standstill }, .. } = *self.known;
        let begun = match state.balancing {
            Balancing::Automatic if *standstill == Some(Standstill::LacksSpace) => None,
            Balancing::Automatic => return None,
            Balancing::Paused if balance.waits_for.is_empty() => return None,
            Balancing::Paused => self.event("control", |kind| kind == EventKind::RebalancingPaused),
            Balancing::Running { .. } => self.event("control", |kind| kind == EventKind::RebalancingStarted),
        };
        let is_ours = |one: &Move| !self.planner.is_draining(&one.from.node) && !self.planner.is_lost(&one.from.node);
        let step = |one: &PlacedGroup<'_>| {
            let known = state.moves.get(&one.group).filter(|known| is_ours(known))?;
            Some(self.arriving(one, known.from.node.as_str(), known.to.as_ref()?))
        };
        let steps: Vec<OperationStep> = self.placed.iter().filter_map(step).collect();
        let since = begun.map_or(u64::MAX, |event| event.id);
        let is_moved = |event: &&Event| event.id > since && event_text::kind(&event.text) == EventKind::ReplicaMoved;
        let done = state.events.iter().filter(is_moved).count();
        let left = balance.steps.iter().filter(|step| step.kind == "copy").count();
        let operation = OperationView {
            id: "rebalance".to_owned(),
            kind: OperationKind::Rebalance.to_string(),
            since_ms: begun.map_or(0, |event| event.time_ms),
            done: count(done),
            all: count(done + steps.len() + left),
            ..OperationView::default()
        };
        let is_moving = !steps.is_empty();
        let operation = with_steps(operation, steps);
        if is_moving || balance.waits_for.is_empty() {
            return Some(operation);
        }
        Some(OperationView {
            state: OperationStatus::Waiting.to_string(),
            waits_for: balance.waits_for.clone(),
            ..operation
        })
    }

    /// Shards lack replicas, or have more than they are to have. A cluster of one node waits for others, and nobody has begun
    /// anything there.
    fn replicas(&self) -> Option<OperationView> {
        let Operations { state, .. } = *self.known;
        if state.data_nodes().count() + state.announced.len() < 2 {
            return None;
        }
        let wanted = state.settings.replication_factor as usize;
        let (mut done, mut all, mut steps) = (0, 0, Vec::new());
        for one in self.placed.iter().filter(|one| one.group.as_shard().is_some()) {
            let moving = state.moves.get(&one.group);
            let lost = moving.map(|known| &known.from).filter(|from| self.planner.is_lost(&from.node));
            if moving.is_some_and(|known| known.to.is_some()) && lost.is_none() {
                // The replica moves because of another operation.
                (done, all) = (done + wanted, all + wanted);
                continue;
            }
            let votes = |replica: &Replica| one.report.is_none_or(|report| has_vote(report, replica.raft_id));
            let is_there = |replica: &&Replica| votes(replica) && !self.planner.is_lost(&replica.node);
            let there = state.voters(one.group).filter(is_there).count();
            let held = if lost.is_some() { wanted } else { state.shards.replicas_of(one.group).len() };
            (done, all) = (done + there.min(wanted), all + held.max(wanted));
            if there >= wanted {
                continue;
            }
            let from = lost.map_or("", |from| from.node.as_str());
            let new: Vec<&Replica> = state.voters(one.group).filter(|replica| !votes(replica)).collect();
            steps.extend(new.iter().map(|replica| self.arriving(one, from, replica)));
            if new.is_empty() && one.report.is_none() {
                steps.push(Self::waiting(one.group, from, "no leader to replicate from".to_owned()));
            } else if new.is_empty() && !self.planner.has_target(one.group) {
                steps.push(Self::waiting(one.group, from, self.planner.why_no_target(one.group)));
            }
        }
        let operation = OperationView {
            id: "copies".to_owned(),
            kind: OperationKind::Copies.to_string(),
            since_ms: self.replicas_since_ms(),
            done: count(done),
            all: count(all),
            ..OperationView::default()
        };
        (done < all).then(|| with_steps(operation, steps))
    }

    /// The last change that can have left shards without replicas: of the setting, of the nodes that there are, or the loss of
    /// one.
    fn replicas_since_ms(&self) -> u64 {
        let state = self.known.state;
        let is_setting = |event: &&Event| event_text::kind(&event.text) == EventKind::ReplicationFactorChanged;
        let set = state.events.iter().rev().find(is_setting).map(|event| event.time_ms);
        let joined = state.nodes.values().filter(|record| record.node.data).map(|record| record.since_ms);
        let lost = state.nodes.values().filter(|record| self.planner.is_lost(&record.node.name));
        set.into_iter().chain(joined).chain(lost.map(|record| record.state_since_ms)).max().unwrap_or(0)
    }
}

#[cfg(test)]
#[path = "operations_test.rs"]
mod tests;
