//! Decides which groups need other replicas, until each has all of them on healthy nodes. Pure: replicated state and
//! heartbeats in, steps out. `mover.rs` carries them out.
//!
//! ```text
//!  a data node joins ─────────────────► Arrange: the map has new replicas ────┐   nodes open      the group's leader
//!  a node is lost or being removed ───► BeginMoves: the map has new replicas ─┴─► the replicas ─► lets the new replicas vote, and the
//!                                       for the old ones                                          old ones no longer ─► EndMove ─► Forget
//! ```
//!
//! Each call decides from scratch, so that it does not matter who led the control group before. A group loses an old
//! replica only after it has agreed on members without it. When every group has all replicas, `balancing.rs` may even out the
//! nodes.

use crate::balancing::Balancer;
use crate::capacity::{Capacity, LACKS_SPACE, Purpose, is_full};
use crate::failed_moves::{FailedMove, FailedMoves, MoveFailure};
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::move_slots::MoveSlots;
use phoenixmldb_placement::{
    PlacementNode, Replacement, grow, grow_oracle, oracle_size, repair, shrink, shrink_oracle, without_place,
};
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_state::{Arrangement, ClusterState, Command, Move, Relocation, other_leaders};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{GroupId, NodeName};
use std::time::Duration;

/// A group whose voters have to change, or may have to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Change {
    pub(crate) group: GroupId,
    pub(crate) leader: NodeName,
    /// All replicas that are to vote.
    pub(crate) voters: Vec<Replica>,
    /// The replica that can leave the map once the group's leader confirms these voters. `None` as long as heartbeats show
    /// other voters.
    pub(crate) old_replica: Option<Replica>,
}

/// What the control leader has to do next.
#[derive(PartialEq, Debug, Default)]
pub(crate) struct Steps {
    pub(crate) changes: Vec<Change>,
    pub(crate) command: Option<Command>,
    /// Moves that the command turns back because they have failed: the group, the node of the new replica, and why.
    pub(crate) failed: Vec<(GroupId, NodeName, MoveFailure)>,
}

pub(crate) fn steps(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    failed: &FailedMoves,
    now: Duration,
    now_ms: u64,
) -> Steps {
    let planner = Planner { state, heartbeats, now };
    let balancer = Balancer { state, heartbeats, failed, now, now_ms };
    let (placed, mut changes, mut arriving) = (planner.placed(), Vec::new(), Vec::new());
    for PlacedGroup { group, leader, report, .. } in &placed {
        if let (Some(leader), Some(report)) = (leader, report) {
            arriving.extend(
                state.voters(*group).filter(|replica| !has_vote(report, replica.raft_id)).map(|replica| &replica.node),
            );
            changes.extend(planner.change(*group, leader, report));
        }
    }
    let slots = MoveSlots::for_repairs(state, arriving.into_iter());
    if let Some(command) = planner.command(&placed, &slots, now_ms) {
        return Steps { changes, command: Some(command), failed: Vec::new() };
    }
    let (command, failed) = turn_back(balancer.failed_moves(), now_ms);
    Steps { changes, command: command.or_else(|| balancer.command()), failed }
}

/// Turns moves back that have failed for the same reason as the first of them.
fn turn_back(found: Vec<FailedMove>, now_ms: u64) -> (Option<Command>, Vec<(GroupId, NodeName, MoveFailure)>) {
    let Some(why) = found.first().map(|one| one.reason.describe(&one.to)) else { return (None, Vec::new()) };
    let alike = found.into_iter().filter(|one| one.reason.describe(&one.to) == why);
    let (moves, failed) = alike.map(|one| (one.back.clone(), (one.back.group, one.to, one.reason))).unzip();
    (Some(Command::BeginMoves { moves, reason: format!("the moves failed: {why}"), now_ms }), failed)
}

pub(crate) struct Planner<'a> {
    pub(crate) state: &'a ClusterState,
    pub(crate) heartbeats: &'a Heartbeats,
    pub(crate) now: Duration,
}

/// A group with the replicas that the map has.
pub(crate) struct PlacedGroup<'a> {
    pub(crate) group: GroupId,
    replicas: &'a [Replica],
    pub(crate) leader: Option<&'a NodeName>,
    /// The latest report of the group's leader, if there is one.
    pub(crate) report: Option<&'a GroupReport>,
}

impl PlacedGroup<'_> {
    /// The size of its documents; 0 while it has no leader.
    fn bytes(&self) -> u64 {
        self.report.map_or(0, |report| report.retained_bytes)
    }

    /// The nodes that have space for a replica, and those that hold one: their zones count when another is placed.
    fn candidates(&self, nodes: &[PlacementNode], capacity: &Capacity) -> Vec<PlacementNode> {
        let holds = |node: &PlacementNode| self.replicas.iter().any(|replica| replica.node == node.name);
        nodes.iter().filter(|node| holds(node) || capacity.fits(&node.name, self.bytes())).cloned().collect()
    }
}

impl<'a> Planner<'a> {
    pub(crate) fn placed(&self) -> Vec<PlacedGroup<'a>> {
        let placed = |(group, replicas)| {
            let (leader, report) = self.heartbeats.leader(group, self.now).unzip();
            PlacedGroup { group, replicas, leader, report }
        };
        self.state.shards.groups().map(placed).collect()
    }
}

impl Planner<'_> {
    /// A node in maintenance is expected back, however long that takes.
    pub(crate) fn is_lost(&self, name: &NodeName) -> bool {
        !self.state.is_in_maintenance(name) && self.heartbeats.is_lost(name, &self.state.settings, self.now)
    }

    /// Why a data node can take no new replicas.
    fn unfit(&self, name: &NodeName) -> Option<&'static str> {
        if self.is_draining(name) {
            Some("is being removed")
        } else if self.state.is_in_maintenance(name) {
            Some("is in maintenance")
        } else if self.heartbeats.health(name, self.now) != Health::Healthy {
            Some("is not responding")
        } else if self.heartbeats.get(name).is_some_and(|last| !self.state.admits_generation(last.command_generation)) {
            Some("runs an earlier version")
        } else {
            None
        }
    }

    /// The data nodes that can take new replicas.
    pub(crate) fn targets(&self) -> Vec<PlacementNode> {
        self.state.data_nodes().filter(|node| self.unfit(&node.name).is_none()).map(PlacementNode::from).collect()
    }

    /// Data nodes without a replica of a group.
    fn without_replica(&self, group: GroupId) -> impl Iterator<Item = &NodeName> {
        let has_replica =
            move |name: &NodeName| self.state.shards.replicas_of(group).iter().any(|replica| replica.node == *name);
        self.state.data_nodes().map(|node| &node.name).filter(move |name| !has_replica(name))
    }

    fn capacity(&self) -> Capacity {
        Capacity::new(self.state, self.heartbeats, self.now, Purpose::Redundancy)
    }

    /// Each data node without a replica of a group, and why it cannot take one.
    fn obstacles(&self, group: GroupId) -> Vec<(&NodeName, Option<&'static str>)> {
        let capacity = self.capacity();
        let bytes = self.heartbeats.leader(group, self.now).map_or(0, |(_, report)| report.retained_bytes);
        let obstacle = |name: &NodeName| self.unfit(name).or((!capacity.fits(name, bytes)).then_some(LACKS_SPACE));
        self.without_replica(group).map(|name| (name, obstacle(name))).collect()
    }

    /// Whether a node could take one more replica of a group.
    pub(crate) fn has_target(&self, group: GroupId) -> bool {
        self.obstacles(group).iter().any(|(_, obstacle)| obstacle.is_none())
    }

    /// Whether a node is about to get replicas that shards lack, or that leave other nodes.
    pub(crate) fn will_place_on(&self, placed: &[PlacedGroup<'_>], node: &NodeName, now_ms: u64) -> bool {
        let can_take = |one: &&PlacedGroup<'_>| self.obstacles(one.group).contains(&(node, None));
        let is_down = |replica: &Replica| self.heartbeats.health(&replica.node, self.now) == Health::Down;
        // A group whose nodes are all running lacks a leader only briefly.
        let is_stuck = |one: &PlacedGroup<'_>| one.report.is_none() && one.replicas.iter().any(is_down);
        let wanted = self.state.settings.replication_factor as usize;
        let mut short = placed.iter().filter(|one| one.group.as_shard().is_some() && one.replicas.len() < wanted);
        if short.any(|one| can_take(&one))
            && !placed.iter().any(is_stuck)
            && self
                .growth(placed, &self.targets(), &MoveSlots::for_repairs(self.state, std::iter::empty()), now_ms)
                .is_some()
        {
            return true;
        }
        // Any node may take over replicas from one that leaves. Only those below the mean wait for them, or all nodes could
        // be unready at once after a restart.
        let all: usize = placed.iter().map(|one| one.replicas.len()).sum();
        let is_below_mean = (self.state.replicas_on(node) + 1) * self.state.data_nodes().count() <= all;
        let is_leaving =
            |one: &&PlacedGroup<'_>| !is_stuck(one) && one.replicas.iter().any(|replica| self.is_to_go(replica));
        is_below_mean && placed.iter().filter(is_leaving).any(|one| can_take(&one))
    }

    /// Why no node can take one more replica of a group, in words.
    pub(crate) fn why_no_target(&self, group: GroupId) -> String {
        let mut rebuilt =
            self.state.shards.replicas_of(group).iter().filter_map(|replica| self.state.lost_disk_of(&replica.node));
        if let Some(node) = rebuilt.find(|node| self.state.announced.keys().any(|name| name.as_str() == *node)) {
            return format!("waiting for {node} to rejoin with an empty data directory");
        }
        let obstacles = self.obstacles(group).into_iter();
        let unfit: Vec<String> = obstacles.filter_map(|(name, why)| Some(format!("{name} {}", why?))).collect();
        match unfit.is_empty() {
            true => "every data node already holds a replica; add a data node".to_owned(),
            false => format!("no other node can accept a replica: {}", unfit.join(", ")),
        }
    }

    /// The groups whose replica on a node is to go and has no place to go to.
    pub(crate) fn without_place(&self, placed: &[PlacedGroup<'_>], node: &NodeName) -> Vec<GroupId> {
        let nodes = self.targets();
        let capacity = self.capacity();
        let has_no_place = |one: &&PlacedGroup<'_>| {
            let candidates = one.candidates(&nodes, &capacity);
            !without_place(&candidates, &[one.replicas], None, &|_, replica| replica.node == *node).is_empty()
        };
        placed.iter().filter(|one| self.is_free(one)).filter(has_no_place).map(|one| one.group).collect()
    }

    /// Why a new replica of a group does not get on. Empty if it does.
    pub(crate) fn why_replica_waits(&self, placed: &PlacedGroup<'_>, replica: &Replica) -> String {
        let Some(report) = placed.report else { return "no leader to replicate from".to_owned() };
        if self.heartbeats.health(&replica.node, self.now) != Health::Healthy {
            return format!("{} is not responding", replica.node);
        }
        if self.is_blocked_by_disk(report, replica) {
            return format!("{} {LACKS_SPACE}", replica.node);
        }
        let unaware = self.unaware(placed.group, report, self.state.voters(placed.group));
        unaware
            .map(|name| format!("{name} has not yet received the shard map with its new replica"))
            .unwrap_or_default()
    }

    /// Whether a replica has no vote yet, and must not get one because its disk is full.
    fn is_blocked_by_disk(&self, report: &GroupReport, replica: &Replica) -> bool {
        !report.joint && !has_vote(report, replica.raft_id) && is_full(self.heartbeats, &replica.node)
    }

    /// Whether nobody waits for the node: it is lost, or it is down and being removed.
    fn is_given_up(&self, name: &NodeName) -> bool {
        self.is_lost(name) || (self.is_draining(name) && self.heartbeats.health(name, self.now) == Health::Down)
    }

    pub(crate) fn is_draining(&self, name: &NodeName) -> bool {
        self.state.nodes.get(name).is_some_and(|record| record.draining)
    }

    /// The node of a new replica that does not know the map which places it. It may still have to delete an earlier replica, and
    /// would delete what the leader already counts on.
    fn unaware<'v>(
        &self,
        group: GroupId,
        report: &GroupReport,
        voters: impl IntoIterator<Item = &'v Replica>,
    ) -> Option<&'v NodeName> {
        let placed = self.state.shards.epoch_of(group);
        let knows =
            |replica: &Replica| self.heartbeats.get(&replica.node).is_some_and(|heartbeat| heartbeat.epoch >= placed);
        let mut new = voters.into_iter().filter(|replica| !has_vote(report, replica.raft_id));
        new.find(|replica| !knows(replica)).map(|replica| &replica.node)
    }

    /// The change of a group in which some replicas have no vote yet, or an old replica still has one. Waits until the nodes
    /// of new replicas know the map that places them.
    fn change(&self, group: GroupId, leader: &NodeName, report: &GroupReport) -> Option<Change> {
        let mut voters: Vec<Replica> = self.state.voters(group).cloned().collect();
        let moves = self.state.moves.get(&group);
        // Lost replicas are replaced only after the running move, so it must not wait for them, or for their part in a majority.
        if let Some(running) = moves {
            let is_lost = |replica: &Replica| self.is_given_up(&replica.node) && running.to.as_ref() != Some(replica);
            let lost = voters.iter().filter(|replica| is_lost(replica)).count();
            let lacks_majority = lost * 2 >= voters.len();
            if lost < voters.len() {
                voters.retain(|replica| !is_lost(replica) || has_vote(report, replica.raft_id) && !lacks_majority);
            }
        }
        if self.unaware(group, report, &voters).is_some()
            || voters.iter().any(|replica| self.is_blocked_by_disk(report, replica))
        {
            return None;
        }
        let all_vote = voters.iter().all(|replica| has_vote(report, replica.raft_id));
        // While a change is under way, the old voters are needed too.
        let is_as_wanted = all_vote && !report.joint && report.voters.len() <= voters.len();
        // The old replica leaves the map only after heartbeats show the new voters: `status` would miss a replica in between.
        // The move lasts until the new replica has applied its log, so that no further move or leadership goes to it.
        let is_applying = |to: &Replica| {
            self.heartbeats.health(&to.node, self.now) == Health::Healthy
                && self.heartbeats.has_backlog(group, &to.node, self.now)
        };
        let is_complete = |known: &&Move| is_as_wanted && !known.to.as_ref().is_some_and(is_applying);
        let old_replica = moves.filter(is_complete).map(|known| known.from.clone());
        (moves.is_some() || !is_as_wanted).then(|| Change { group, leader: leader.clone(), voters, old_replica })
    }

    /// The most urgent command.
    fn command(&self, placed: &[PlacedGroup<'_>], slots: &MoveSlots, now_ms: u64) -> Option<Command> {
        let room = slots.free;
        let mut draining = self.state.nodes.keys().filter(|name| self.is_draining(name));
        let is_out = |name: &&NodeName| {
            let votes = self.state.nodes.get(name).is_some_and(|record| record.node.controller);
            !votes && !self.state.holds_replicas(name)
        };
        if let Some(node) = draining.find(is_out).cloned() {
            return Some(Command::Forget { node, now_ms });
        }
        // A node in maintenance comes first where the replica before its own is gone.
        let leaders = other_leaders(self.state, |name| self.unfit(name).is_none());
        if !leaders.is_empty() {
            return Some(Command::Arrange { shards: leaders, clock: Vec::new(), now_ms });
        }
        let nodes = self.targets();
        let silence = format!("no heartbeat for {} s", self.state.settings.repair_after_ms / 1_000);
        // `balancing.rs` cancels its own moves, and counts them as failures.
        let lacks_space = |from: &Replica, to: &Replica| self.is_to_go(from) && is_full(self.heartbeats, &to.node);
        let moves = [
            (self.cancelled_moves(placed, &|_, to| self.is_given_up(&to.node)), "the new replicas are lost".to_owned()),
            (self.cancelled_moves(placed, &lacks_space), format!("the target node {LACKS_SPACE}")),
            (self.replacements(placed, &nodes, &|name| self.is_lost(name), slots.clone()), silence),
            (
                self.replacements(placed, &nodes, &|name| self.is_draining(name), slots.clone()),
                "the node is being removed".to_owned(),
            ),
            (
                self.surplus_oracle_replica(placed).into_iter().collect(),
                "the timestamp oracle needs fewer replicas".to_owned(),
            ),
            (self.surplus_replicas(placed, room), "the replication factor was lowered".to_owned()),
        ];
        if let Some((moves, reason)) = moves.into_iter().find(|(moves, _)| !moves.is_empty()) {
            return Some(Command::BeginMoves { moves, reason, now_ms });
        }
        // New copies need a leader to copy from, and repairs are more urgent than growth.
        let is_calm =
            !placed.is_empty() && placed.iter().all(|one| one.report.is_some()) && self.state.moves.is_empty();
        if is_calm && room > 0 && self.state.shards.splits.is_empty() {
            self.growth(placed, &nodes, slots, now_ms)
        } else {
            None
        }
    }

    /// Moves whose new replica has no vote yet, and for whose old and new replica `is_futile` is true: they are turned back, and
    /// the old replica stays.
    fn cancelled_moves(
        &self,
        placed: &[PlacedGroup<'_>],
        is_futile: &dyn Fn(&Replica, &Replica) -> bool,
    ) -> Vec<Relocation> {
        let back = |one: &PlacedGroup<'_>| {
            let (Move { from, to, .. }, report) = (self.state.moves.get(&one.group)?, one.report?);
            let is_learner = |to: &Replica| !report.joint && !has_vote(report, to.raft_id);
            let to = to.as_ref().filter(|to| is_futile(from, to) && is_learner(to))?;
            let others = one.replicas.iter().filter(|replica| *replica != from && *replica != to);
            let replicas = others.chain([from, to]).cloned().collect();
            Some(Relocation { group: one.group, from: to.clone(), replicas })
        };
        placed.iter().filter_map(back).collect()
    }

    /// New replicas for those on nodes for which `is_to_go` is true, in groups that can change their members.
    fn replacements(
        &self,
        placed: &[PlacedGroup<'_>],
        nodes: &[PlacementNode],
        is_to_go: &dyn Fn(&NodeName) -> bool,
        mut slots: MoveSlots,
    ) -> Vec<Relocation> {
        let clock = placed.iter().position(|one| one.group == GroupId::ORACLE);
        let mut capacity = self.capacity();
        let mut planned: Vec<Vec<Replica>> = placed.iter().map(|one| one.replicas.to_vec()).collect();
        let mut found = Vec::new();
        // Groups are planned one by one, because each has a different size and uses up space.
        for (at, one) in placed.iter().enumerate() {
            if slots.free == 0 || !self.is_free(one) || !one.replicas.iter().any(|replica| is_to_go(&replica.node)) {
                continue;
            }
            let copies: Vec<&[Replica]> = planned.iter().map(Vec::as_slice).collect();
            let goes = |group: usize, replica: &Replica| group == at && is_to_go(&replica.node);
            let next = repair(&one.candidates(nodes, &capacity), &copies, clock, &goes, 1).pop();
            let Some(Replacement { from, replicas, .. }) = next else { continue };
            for new in replicas.iter().filter(|replica| !one.replicas.contains(replica)) {
                // The other groups would choose the same node.
                if !slots.take(Some(&from.node), &new.node) {
                    return found;
                }
                capacity.take(&new.node, one.bytes());
            }
            planned[at].clone_from(&replicas);
            found.push(Relocation { group: one.group, from, replicas });
        }
        found
    }

    /// Adds replicas that shards and the oracle lack, as far as the nodes have space for them.
    fn growth(
        &self,
        groups: &[PlacedGroup<'_>],
        nodes: &[PlacementNode],
        slots: &MoveSlots,
        now_ms: u64,
    ) -> Option<Command> {
        let state = self.state;
        let copies = state.settings.replication_factor;
        let capacity = self.capacity();
        let shard_groups: Vec<&PlacedGroup<'_>> = groups.iter().filter(|one| one.group.as_shard().is_some()).collect();
        let lacking: Vec<&PlacedGroup<'_>> =
            shard_groups.iter().copied().filter(|one| one.replicas.len() < copies as usize).collect();
        let is_usable = |node: &&PlacementNode| {
            let holds = |one: &PlacedGroup<'_>| one.replicas.iter().any(|replica| replica.node == node.name);
            lacking.iter().all(|one| holds(one) || capacity.fits(&node.name, one.bytes()))
        };
        let usable: Vec<PlacementNode> = nodes.iter().filter(is_usable).cloned().collect();
        let mut placed: Vec<Vec<Replica>> = state.shards.shards.iter().map(|shard| shard.replicas.clone()).collect();
        let is_pinned = |shard: usize| state.is_pinned(state.shards.shards[shard].id, now_ms);
        let fit_together = |grown: &[(usize, Vec<Replica>)]| {
            let mut capacity = capacity.clone();
            let mut slots = slots.clone();
            grown.iter().all(|(index, replicas)| {
                let mut added = replicas.iter().filter(|replica| !placed[*index].contains(replica));
                added.all(|replica| {
                    capacity.take(&replica.node, shard_groups[*index].bytes()) && slots.take(None, &replica.node)
                })
            })
        };
        let mut plans = (1..=slots.free)
            .rev()
            .map(|most| grow(copies, &state.settings.leader_zone, &usable, &placed, most, &is_pinned));
        let grown = plans.find(|grown| fit_together(grown)).unwrap_or_default();
        grown.iter().for_each(|(index, replicas)| placed[*index].clone_from(replicas));
        let shards: Vec<Arrangement> = grown
            .into_iter()
            .map(|(index, replicas)| Arrangement { shard: state.shards.shards[index].id, replicas })
            .collect();
        let clock = Some(grow_oracle(copies, nodes, &placed, &state.shards.clock));
        let clock = clock.filter(|grown| *grown != state.shards.clock).unwrap_or_default();
        (!shards.is_empty() || !clock.is_empty()).then_some(Command::Arrange { shards, clock, now_ms })
    }

    fn is_free(&self, one: &PlacedGroup<'_>) -> bool {
        one.report.is_some() && !self.state.moves.contains_key(&one.group) && !self.state.is_splitting(one.group)
    }

    fn is_to_go(&self, replica: &Replica) -> bool {
        self.is_draining(&replica.node) || self.is_lost(&replica.node)
    }

    /// Takes one replica from each shard that has more than it is to have.
    fn surplus_replicas(&self, placed: &[PlacedGroup<'_>], room: usize) -> Vec<Relocation> {
        let nodes: Vec<PlacementNode> = self.state.data_nodes().map(PlacementNode::from).collect();
        let shards: Vec<&PlacedGroup<'_>> = placed.iter().filter(|one| one.group.as_shard().is_some()).collect();
        let replicas: Vec<&[Replica]> = shards.iter().map(|one| one.replicas).collect();
        let may_change = |shard: usize| self.is_free(shards[shard]);
        let wanted = self.state.settings.replication_factor;
        let found = shrink(wanted, &nodes, &replicas, &may_change, &|replica| self.is_to_go(replica), room);
        found.into_iter().map(|(shard, from)| leaves(shards[shard], from)).collect()
    }

    /// Takes one replica from the oracle if it has too many.
    fn surplus_oracle_replica(&self, placed: &[PlacedGroup<'_>]) -> Option<Relocation> {
        let clock = placed.iter().find(|one| one.group == GroupId::ORACLE && self.is_free(one))?;
        // A node that is awaited counts too: it may come with a new disk, and takes over the replica of the lost one.
        let count = self.state.staying().count() + self.state.announced.len();
        if clock.replicas.len() <= oracle_size(self.state.settings.replication_factor, count) {
            return None;
        }
        let nodes: Vec<PlacementNode> = self.state.data_nodes().map(PlacementNode::from).collect();
        let shards: Vec<&[Replica]> = self.state.shards.shards.iter().map(|shard| &shard.replicas[..]).collect();
        let from = shrink_oracle(&nodes, &shards, clock.replicas, &|replica| self.is_to_go(replica))?;
        Some(leaves(clock, from))
    }
}

/// The group loses this replica, and gets no other one.
fn leaves(one: &PlacedGroup<'_>, from: Replica) -> Relocation {
    let others = one.replicas.iter().filter(|replica| **replica != from).cloned();
    let replicas = others.chain([from.clone()]).collect();
    Relocation { group: one.group, from, replicas }
}

#[cfg(test)]
#[path = "replicas_test.rs"]
mod tests;
