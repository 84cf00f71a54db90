//! Decides when replicas and preferred leaders move to even out the nodes, and says why. Pure: `replicas.rs` asks for the next
//! command, after everything that is more urgent.
//!
//! ```text
//!  too uneven, or asked for ─► running ─► replicas move, a few at a time ─► preferred leaders change ─► automatic
//!                                            └─► a move that fails is turned back; after three times others go on without it
//! ```
//!
//! Nothing begins while a group lacks a leader or a replica, or a node is being removed. `status`, `rebalance --dry-run` and
//! `--explain` show what this file decides.

use crate::capacity::{Capacity, LACKS_SPACE, Purpose, is_full};
use crate::failed_moves::{FailedMove, FailedMoves, MoveFailure};
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::limits::{MOVE_BYTES_PER_MS_MIN, MOVE_MS_MIN, MOVE_SILENT_MS_MAX, OPERATION_STEPS_MAX};
use crate::move_slots::MoveSlots;
use crate::problems::{size, subject};
use phoenixmldb_placement::{
    Imbalance, PlacedShard, PlacementNode, Reason, Relief, ReplicaMove, Requests, Rules, even_leaders, imbalance,
    rebalance, relieve, spread_oracle,
};
use phoenixmldb_proto::admin::{BalanceStep, BalanceView};
use phoenixmldb_proto::states::BalanceStatus;
use phoenixmldb_state::{Arrangement, Balancing, ClusterState, Command, Move, Relocation};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{GroupId, NodeName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Why the nodes stay uneven although balancing is free to run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standstill {
    LacksSpace,
    FailedMove,
    PinnedLeaders,
    LeadersReturning,
}

/// How even the nodes are.
#[derive(Default)]
pub(crate) struct Balance {
    pub(crate) view: BalanceView,
    /// What `view.waits_for` describes, if it is one of these.
    pub(crate) standstill: Option<Standstill>,
}

pub(crate) struct Balancer<'a> {
    pub(crate) state: &'a ClusterState,
    pub(crate) heartbeats: &'a Heartbeats,
    pub(crate) failed: &'a FailedMoves,
    /// On the monotonic clock, and in milliseconds since 1970.
    pub(crate) now: Duration,
    pub(crate) now_ms: u64,
}

/// What the planner has to know of all shards. Replicas that move count where they will be.
#[derive(Clone)]
struct Shards {
    replicas: Vec<Vec<Replica>>,
    bytes: Vec<u64>,
    is_moving: Vec<bool>,
    capacity: Capacity,
}

impl Shards {
    fn placed(&self) -> Vec<PlacedShard<'_>> {
        let all = self.replicas.iter().zip(&self.bytes).zip(&self.is_moving);
        all.map(|((replicas, bytes), is_moving)| PlacedShard { replicas, bytes: *bytes, is_moving: *is_moving })
            .collect()
    }

    fn refs(&self) -> Vec<&[Replica]> {
        self.replicas.iter().map(|replicas| &replicas[..]).collect()
    }

    fn carry_out(&mut self, ReplicaMove { shard, from, to, .. }: &ReplicaMove) {
        self.replicas[*shard].iter_mut().filter(|copy| *copy == from).for_each(|copy| *copy = to.clone());
        self.capacity.take(&to.node, self.bytes[*shard]);
    }
}

impl Balancer<'_> {
    fn health(&self, node: &NodeName) -> Health {
        self.heartbeats.health(node, self.now)
    }

    /// Nodes that can take replicas and leaders.
    fn nodes(&self) -> Vec<PlacementNode> {
        let in_service = self.state.staying().filter(|node| !self.state.is_in_maintenance(&node.name));
        let healthy = in_service.filter(|node| self.health(&node.name) == Health::Healthy);
        healthy.map(PlacementNode::from).collect()
    }

    fn shards(&self) -> Shards {
        let groups = || self.state.shards.shards.iter().map(|shard| GroupId::shard(shard.id));
        let bytes =
            |group: GroupId| self.heartbeats.leader(group, self.now).map_or(0, |(_, report)| report.retained_bytes);
        Shards {
            replicas: groups().map(|group| self.state.voters(group).cloned().collect()).collect(),
            bytes: groups().map(bytes).collect(),
            is_moving: groups().map(|group| self.state.moves.contains_key(&group)).collect(),
            capacity: Capacity::new(self.state, self.heartbeats, self.now, Purpose::Balance),
        }
    }

    /// Why no move may begin now, in words.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let state = self.state;
        if !state.shards.is_formed() {
            return Some("shards are not placed yet".to_owned());
        }
        if let Some((name, _)) = state.nodes.iter().find(|(_, record)| record.draining) {
            return Some(format!("{name} is being removed"));
        }
        if let Some(name) = state.nodes.keys().find(|name| state.is_in_maintenance(name)) {
            return Some(format!("{name} is in maintenance"));
        }
        if let Some(split) = state.shards.splits.first() {
            return Some(format!("shard {} is being split", split.parent));
        }
        let wanted = (state.settings.replication_factor as usize).min(state.staying().count());
        state.shards.groups().find_map(|(group, _)| {
            let name = subject(group);
            if let Some(replica) = state.voters(group).find(|replica| self.health(&replica.node) != Health::Healthy) {
                return Some(format!("{} is not responding", replica.node));
            }
            let Some((_, report)) = self.heartbeats.leader(group, self.now) else {
                return Some(format!("{name} has no leader"));
            };
            let replicas = state.voters(group).count();
            if group.as_shard().is_some() && replicas < wanted {
                return Some(format!("{name} has {replicas} of {wanted} replicas"));
            }
            let lacks_votes = report.joint || state.voters(group).any(|replica| !has_vote(report, replica.raft_id));
            (lacks_votes && !state.moves.contains_key(&group))
                .then(|| format!("a new replica of {name} is catching up"))
        })
    }

    /// The next moves. Those that are stuck or lack disk space are left out, unless `all` are wanted.
    fn moves(&self, shards: &Shards, all: bool, most: usize) -> Vec<ReplicaMove> {
        let group = |shard: usize| GroupId::shard(self.state.shards.shards[shard].id);
        let rules = Rules {
            clock: &self.state.shards.clock,
            bytes_threshold: self.state.settings.rebalance_threshold,
            may_take: &|shard, node| {
                all || (shards.capacity.fits(node, shards.bytes[shard]) && !self.failed.is_stuck(group(shard), node))
            },
        };
        rebalance(&self.nodes(), &shards.placed(), &rules, most)
    }

    /// The moves that can begin together: one for each shard, because a group moves one replica at a time.
    fn moves_to_begin(&self, shards: &Shards, mut slots: MoveSlots) -> Vec<ReplicaMove> {
        let (mut ahead, mut found) = (shards.clone(), Vec::new());
        loop {
            let mut moving = BTreeSet::new();
            let next = self.moves(&ahead, false, slots.free).into_iter();
            let mut capacity = ahead.capacity.clone();
            let can_begin = |one: &ReplicaMove| {
                moving.insert(one.shard)
                    && capacity.take(&one.to.node, shards.bytes[one.shard])
                    && slots.take(Some(&one.from.node), &one.to.node)
            };
            let next: Vec<ReplicaMove> = next.take_while(can_begin).collect();
            if next.is_empty() {
                return found;
            }
            for one in &next {
                ahead.carry_out(one);
                ahead.is_moving[one.shard] = true;
            }
            found.extend(next);
        }
    }

    fn even_leaders(&self, placed: &[&[Replica]], is_pinned: &dyn Fn(usize) -> bool) -> Vec<(usize, Vec<Replica>)> {
        even_leaders(&self.state.settings.leader_zone, &self.nodes(), placed, is_pinned)
    }

    /// The nodes of the leaders' zone, or all if it has none.
    fn leading_nodes(&self) -> Vec<PlacementNode> {
        let zone = &self.state.settings.leader_zone;
        let (inside, outside): (Vec<_>, Vec<_>) =
            self.nodes().into_iter().partition(|node| !zone.is_empty() && node.zone == *zone);
        if inside.is_empty() { outside } else { inside }
    }

    /// The reason for changes of leaders, if one of them moves a leader into its zone.
    fn why_zone(&self, shards: &Shards, changes: &[(usize, Vec<Replica>)]) -> Option<String> {
        let nodes = self.leading_nodes();
        let is_inside = |replicas: &[Replica]| {
            replicas.first().is_some_and(|first| nodes.iter().any(|node| node.name == first.node))
        };
        let enters = changes.iter().any(|(shard, after)| is_inside(after) && !is_inside(&shards.replicas[*shard]));
        enters.then(|| format!("leaders belong in zone {}", self.state.settings.leader_zone))
    }

    fn is_pinned(&self, shard: usize) -> bool {
        self.state.is_pinned(self.state.shards.shards[shard].id, self.now_ms)
    }

    /// The leaderships that would relieve a node which gets many more requests than the others.
    fn relief(&self, shards: &Shards) -> Option<Relief> {
        let groups = self.state.shards.shards.iter().map(|shard| GroupId::shard(shard.id));
        let per_s: Vec<f64> = groups.map(|group| self.heartbeats.requests.per_s(group)).collect();
        let (threshold, is_pinned) = (self.state.settings.rebalance_threshold, &|shard| self.is_pinned(shard));
        relieve(&self.leading_nodes(), &Requests { placed: &shards.refs(), per_s: &per_s, threshold, is_pinned })
    }

    /// The shards that are to get another preferred leader, and why. Their numbers come before their requests.
    fn leaders_and_why(&self, shards: &Shards) -> (Vec<(usize, Vec<Replica>)>, String) {
        let by_number = self.even_leaders(&shards.refs(), &|shard| self.is_pinned(shard));
        match by_number.is_empty().then(|| self.relief(shards)).flatten() {
            Some(relief) => (relief.shards.clone(), why_relief(&relief)),
            None => {
                let why = self
                    .why_zone(shards, &by_number)
                    .unwrap_or_else(|| "the target node leads fewer shards".to_owned());
                (by_number, why)
            }
        }
    }

    fn leaders(&self, shards: &Shards) -> Vec<(usize, Vec<Replica>)> {
        self.leaders_and_why(shards).0
    }

    /// How uneven the nodes are; 0 for what no move would make more even.
    fn unevenness(&self, shards: &Shards) -> Imbalance {
        let Imbalance { copies, leaders, bytes } = imbalance(&self.nodes(), &shards.placed());
        let next = self.moves(shards, true, 1).into_iter().next().map(|next| next.reason);
        let (can_replicas, can_bytes) = match next {
            Some(Reason::Zones | Reason::Copies { .. }) => (true, true),
            Some(Reason::Bytes { .. }) => (false, true),
            None => (false, false),
        };
        let can_leaders = !self.even_leaders(&shards.refs(), &|_| false).is_empty();
        let only_if = |can: bool, part: f64| if can { part } else { 0.0 };
        Imbalance {
            copies: only_if(can_replicas, copies),
            leaders: only_if(can_leaders, leaders),
            bytes: only_if(can_bytes, bytes),
        }
    }

    /// Why balancing should begin by itself. `None`: there is nothing to do, or not enough.
    fn cause(&self, shards: &Shards) -> Option<String> {
        let (uneven, threshold) = (self.unevenness(shards), self.state.settings.rebalance_threshold);
        let next = self.moves(shards, false, 1).into_iter().next();
        let is_due = |next: &ReplicaMove| next.reason == Reason::Zones || uneven.copies.max(uneven.bytes) > threshold;
        if let Some(next) = next.filter(is_due) {
            return Some(why(next.reason));
        }
        let changes = self.leaders(shards);
        let can_lead = uneven.leaders > threshold && !changes.is_empty();
        let by_number = can_lead.then(|| "shard leaders are unevenly distributed".to_owned());
        self.why_zone(shards, &changes).or(by_number).or_else(|| self.relief(shards).as_ref().map(why_relief))
    }

    /// Whether balancing is about to move a replica to a node. Elections and moves in progress only delay that.
    pub(crate) fn will_move_to(&self, node: &NodeName) -> bool {
        let state = self.state;
        let is_out = |name: &NodeName| state.nodes[name].draining || state.is_in_maintenance(name);
        let mut replicas = state.shards.groups().flat_map(|(_, replicas)| replicas);
        if state.nodes.keys().any(is_out) || replicas.any(|replica| self.health(&replica.node) == Health::Down) {
            return false;
        }
        let shards = self.shards();
        let is_active = match state.balancing {
            Balancing::Paused => false,
            Balancing::Automatic => self.cause(&shards).is_some(),
            Balancing::Running { .. } => true,
        };
        is_active && self.moves(&shards, false, OPERATION_STEPS_MAX).iter().any(|one| one.to.node == *node)
    }

    /// The next command that evens out the nodes.
    pub(crate) fn command(&self) -> Option<Command> {
        if self.obstacle().is_some() {
            return None;
        }
        let (shards, now_ms) = (self.shards(), self.now_ms);
        let set = |balancing: Balancing, text: String| {
            Some(Command::SetBalancing { balancing, text, by: "control".to_owned(), now_ms })
        };
        let moves_max = match self.state.balancing {
            Balancing::Paused => return None,
            Balancing::Automatic => {
                return set(
                    Balancing::Running { moves_max: 0 },
                    format!("rebalancing begins: {}", self.cause(&shards)?),
                );
            }
            Balancing::Running { moves_max } => moves_max,
        };
        let slots = MoveSlots::for_balancing(self.state, moves_max);
        let reason = "to balance the nodes".to_owned();
        let moves = self.relocations(&shards, &self.moves_to_begin(&shards, slots));
        if !moves.is_empty() {
            return Some(Command::BeginMoves { moves, reason, now_ms });
        }
        if !self.state.moves.is_empty() {
            return None;
        }
        let arranged = |(shard, replicas): (usize, Vec<Replica>)| Arrangement {
            shard: self.state.shards.shards[shard].id,
            replicas,
        };
        let leaders: Vec<Arrangement> = self.leaders(&shards).into_iter().map(arranged).collect();
        if !leaders.is_empty() {
            let can_lead = |one: &Arrangement| {
                let group = GroupId::shard(one.shard);
                one.replicas.first().is_none_or(|first| !self.heartbeats.has_backlog(group, &first.node, self.now))
            };
            let is_ready = leaders.iter().all(can_lead);
            return is_ready.then_some(Command::Arrange { shards: leaders, clock: Vec::new(), now_ms });
        }
        if let Some((from, to)) = spread_oracle(&self.nodes(), &shards.refs(), &self.state.shards.clock)
            && !is_full(self.heartbeats, &to.node)
        {
            let others = self.state.shards.clock.iter().filter(|replica| **replica != from).cloned();
            let replicas = others.chain([to, from.clone()]).collect();
            let moves = vec![Relocation { group: GroupId::ORACLE, from, replicas }];
            return Some(Command::BeginMoves { moves, reason, now_ms });
        }
        // It has ended only when each leadership is where it should be.
        if self.leading(&shards).iter().zip(&shards.replicas).any(|(led, placed)| led.first() != placed.first()) {
            return None;
        }
        set(Balancing::Automatic, "rebalancing ends".to_owned())
    }

    /// The plan for each move, as the control group takes it. If the preferred leader goes, the replica takes its place whose
    /// node leads the fewest shards.
    fn relocations(&self, shards: &Shards, moves: &[ReplicaMove]) -> Vec<Relocation> {
        let mut leads: BTreeMap<NodeName, usize> = BTreeMap::new();
        for leader in shards.replicas.iter().filter_map(|replicas| replicas.first()) {
            *leads.entry(leader.node.clone()).or_default() += 1;
        }
        let mut relocation = |ReplicaMove { shard, from, to, .. }: &ReplicaMove| {
            let before = &shards.replicas[*shard];
            let mut replicas: Vec<Replica> = before.iter().filter(|replica| *replica != from).cloned().collect();
            replicas.push(to.clone());
            if before.first() == Some(from) {
                let led = |replica: &Replica| leads.get(&replica.node).copied().unwrap_or(0);
                // Stable: the others keep their order.
                replicas.sort_by_key(led);
                *leads.entry(replicas[0].node.clone()).or_default() += 1;
            }
            replicas.push(from.clone());
            Relocation { group: GroupId::shard(self.state.shards.shards[*shard].id), from: from.clone(), replicas }
        };
        moves.iter().map(&mut relocation).collect()
    }

    /// Moves that only even out nodes, and whose new replica will not have a vote soon. The old replica is still there.
    pub(crate) fn failed_moves(&self) -> Vec<FailedMove> {
        let failed = |(group, Move { from, to, since_ms }): (&GroupId, &Move)| {
            let (to, (_, report)) = (to.as_ref()?, self.heartbeats.leader(*group, self.now)?);
            let stays = self.state.nodes.get(&from.node).is_some_and(|record| !record.draining);
            if has_vote(report, to.raft_id) || report.joint || !stays || self.health(&from.node) != Health::Healthy {
                return None;
            }
            let limit_ms = MOVE_MS_MIN.saturating_add(report.retained_bytes / MOVE_BYTES_PER_MS_MIN);
            let is_advancing = self.heartbeats.backlog(*group, &to.node).is_some_and(|one| one.is_advancing(self.now));
            let leaves = self.state.nodes.get(&to.node).is_none_or(|record| record.draining);
            let reason = if leaves {
                MoveFailure::TargetLeaves
            } else if self.heartbeats.silent_ms(&to.node, self.now) >= MOVE_SILENT_MS_MAX {
                MoveFailure::TargetDown
            } else if is_full(self.heartbeats, &to.node) {
                MoveFailure::TargetFull
            } else if self.now_ms.saturating_sub(*since_ms) > limit_ms && !is_advancing {
                MoveFailure::NotCatchingUp
            } else {
                return None;
            };
            let others =
                self.state.shards.replicas_of(*group).iter().filter(|replica| *replica != from && *replica != to);
            let replicas = others.chain([from, to]).cloned().collect();
            Some(FailedMove {
                to: to.node.clone(),
                reason,
                back: Relocation { group: *group, from: to.clone(), replicas },
            })
        };
        self.state.moves.iter().filter_map(failed).collect()
    }

    /// How even the nodes are, what is left to do, and why it does not begin. `most` steps are listed.
    pub(crate) fn assess(&self, most: usize) -> Balance {
        let (mut shards, threshold) = (self.shards(), self.state.settings.rebalance_threshold);
        let (state, is_running) = match self.state.balancing {
            Balancing::Automatic => (BalanceStatus::Automatic, false),
            Balancing::Running { .. } => (BalanceStatus::Running, true),
            Balancing::Paused => (BalanceStatus::Paused, false),
        };
        let requests = self.relief(&shards).map(|relief| relief.above_mean);
        let is_even = self.moves(&shards, true, 1).is_empty() && self.leads_evenly(&shards) && requests.is_none();
        let moves = self.moves(&shards, false, most.max(1));
        let is_idle = moves.is_empty() && self.leaders(&shards).is_empty();
        let uneven = self.unevenness(&shards);
        let begins = is_running || self.cause(&shards).is_some();
        let mut standstill = None;
        let waits_for = if is_even {
            String::new()
        } else if let Some(obstacle) = self.obstacle() {
            obstacle
        } else if self.state.balancing == Balancing::Paused {
            "rebalancing was paused by an operator".to_owned()
        } else if is_idle {
            let (cause, text) = self.what_stays(&shards);
            standstill = Some(cause);
            text
        } else if begins {
            String::new()
        } else {
            format!(
                "the imbalance of {} does not exceed the threshold of {}",
                percent(uneven.worst()),
                percent(threshold)
            )
        };
        let mut steps: Vec<BalanceStep> = moves.iter().take(most).map(|one| self.copy_step(one, &shards)).collect();
        if moves.len() < most {
            moves.iter().for_each(|one| shards.carry_out(one));
            let (leaders, why) = self.leaders_and_why(&shards);
            let step = |(shard, after): &(usize, Vec<Replica>)| {
                self.leader_step(*shard, &shards.replicas[*shard], after, &why)
            };
            steps.extend(leaders.iter().take(most - moves.len()).map(step));
        }
        let Imbalance { copies, leaders, bytes } = uneven;
        let view = BalanceView {
            balanced: is_even && !is_running && self.state.moves.is_empty(),
            state: state.to_string(),
            waits_for,
            copies_percent: rounded(copies),
            leaders_percent: rounded(leaders),
            bytes_percent: rounded(bytes),
            requests_percent: rounded(requests.unwrap_or(0.0)),
            threshold_percent: rounded(threshold),
            steps,
        };
        Balance { view, standstill }
    }

    /// The replicas of each shard, that of its present leader first. After a failure or a move that can be another one than the
    /// preferred leader for a while.
    fn leading(&self, shards: &Shards) -> Vec<Vec<Replica>> {
        let leads = |(at, replicas): (usize, &Vec<Replica>)| {
            let group = GroupId::shard(self.state.shards.shards[at].id);
            let leader = self.heartbeats.leader(group, self.now).map(|(leader, _)| leader);
            let mut replicas = replicas.clone();
            replicas.sort_by_key(|replica| Some(&replica.node) != leader);
            replicas
        };
        shards.replicas.iter().enumerate().map(leads).collect()
    }

    /// Whether the nodes lead equally many shards at this moment, as far as the replicas allow.
    fn leads_evenly(&self, shards: &Shards) -> bool {
        let led = self.leading(shards);
        let refs: Vec<&[Replica]> = led.iter().map(|replicas| &replicas[..]).collect();
        self.even_leaders(&refs, &|_| false).is_empty()
    }

    /// What keeps the nodes uneven although nothing can move.
    fn what_stays(&self, shards: &Shards) -> (Standstill, String) {
        let wanted = self.moves(shards, true, 1).into_iter().next();
        if let Some(one) = wanted.filter(|one| !shards.capacity.fits(&one.to.node, shards.bytes[one.shard])) {
            let text = format!("{} {LACKS_SPACE} for more replicas; enlarge its disk or remove the node", one.to.node);
            return (Standstill::LacksSpace, text);
        }
        if let Some((to, group, reason)) = self.failed.stuck().next() {
            let cause = if reason == MoveFailure::TargetFull { Standstill::LacksSpace } else { Standstill::FailedMove };
            return (cause, format!("{} cannot move to {to}: {}", subject(group), reason.describe(to)));
        }
        if !self.even_leaders(&shards.refs(), &|_| false).is_empty() {
            return (Standstill::PinnedLeaders, crate::pins::describe(self.state, self.now_ms));
        }
        (Standstill::LeadersReturning, crate::pins::LEADERS_RETURNING.to_owned())
    }

    fn copy_step(&self, one: &ReplicaMove, shards: &Shards) -> BalanceStep {
        BalanceStep {
            shard: self.state.shards.shards[one.shard].id.0,
            kind: "copy".to_owned(),
            from: one.from.node.to_string(),
            to: one.to.node.to_string(),
            bytes: shards.bytes[one.shard],
            reason: why(one.reason),
        }
    }

    fn leader_step(&self, shard: usize, before: &[Replica], after: &[Replica], why: &str) -> BalanceStep {
        let name = |replicas: &[Replica]| replicas.first().map(|replica| replica.node.to_string()).unwrap_or_default();
        BalanceStep {
            shard: self.state.shards.shards[shard].id.0,
            kind: "leader".to_owned(),
            from: name(before),
            to: name(after),
            bytes: 0,
            reason: why.to_owned(),
        }
    }
}

fn why(reason: Reason) -> String {
    match reason {
        Reason::Zones => "another zone has fewer replicas".to_owned(),
        Reason::Copies { from, to } => format!("one node has {from} replicas, another {to}"),
        Reason::Bytes { from, to } => format!("one node has {}, another {}", size(from), size(to)),
    }
}

fn why_relief(Relief { from_per_s, to_per_s, .. }: &Relief) -> String {
    format!("one node serves {from_per_s:.0} requests per second, another {to_per_s:.0}")
}

/// In percent, with one digit behind the point.
fn rounded(part: f64) -> f64 {
    (part * 1_000.0).round() / 10.0
}

fn percent(part: f64) -> String {
    format!("{}%", rounded(part))
}

#[cfg(test)]
#[path = "balancing_test.rs"]
mod tests;
