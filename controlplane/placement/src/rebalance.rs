//! Moves of replicas that even out the nodes, as few as possible. After each of them the cluster is better than before:
//! first in its zones, then in the number of replicas on each node, then in their bytes. So a plan ends, and no move is
//! ever undone by the next plan.
//!
//! ```text
//!  a shard has two replicas more in one zone than in another ─► one of them goes there
//!  a node has two replicas more than another one ─────────────► one goes there, if need be along a path over other nodes
//!  a node has much more bytes than another one ───────────────► a large replica goes there, and a small one comes back
//! ```
//!
//! A node that joins gets exactly its share, which is the least that has to move. `leaders.rs` evens out the preferred
//! leaders.

use crate::limits::{BYTES_APART_MIN, BYTES_MOVED_PER_GAIN_MAX};
use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::NodeName;
use phoenixmldb_types::shard_map::Replica;
use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

/// A shard, as the planner has to know it.
#[derive(Clone, Copy, Debug)]
pub struct PlacedShard<'a> {
    /// Its replicas, the preferred leader first. A replica that moves counts where it will be.
    pub replicas: &'a [Replica],
    pub bytes: u64,
    /// Another replica of it moves already.
    pub is_moving: bool,
}

/// Why a replica is to move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Its zone has more replicas of the shard than another one.
    Zones,
    /// Replicas on the two nodes.
    Copies { from: usize, to: usize },
    /// Bytes on the two nodes.
    Bytes { from: u64, to: u64 },
}

/// A replica that is to move to another node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaMove {
    /// Index of the shard.
    pub shard: usize,
    pub from: Replica,
    pub to: Replica,
    pub reason: Reason,
}

/// What limits a plan, beside the rules that always hold.
pub struct Rules<'a> {
    /// The replicas of the oracle. One shard keeps replicas on all of their nodes, so that the oracle has its
    /// majority as long as that shard.
    pub clock: &'a [Replica],
    /// Part by which the bytes of a node may be above the mean.
    pub bytes_threshold: f64,
    /// Whether a shard may get a replica on a node.
    pub may_take: &'a dyn Fn(usize, &NodeName) -> bool,
}

/// The next moves, `most` at the most. Empty: the nodes are as even as zones and rules allow.
#[must_use]
pub fn rebalance(
    nodes: &[PlacementNode],
    shards: &[PlacedShard<'_>],
    rules: &Rules<'_>,
    most: usize,
) -> Vec<ReplicaMove> {
    let roster = Roster::new(nodes);
    let mut planner = Planner::new(&roster, shards, rules);
    let mut moves = Vec::new();
    while moves.len() < most {
        let room = most - moves.len();
        let next = planner.for_zones().or_else(|| planner.for_replicas()).or_else(|| planner.for_bytes(room));
        let Some(steps) = next else { break };
        for step in steps.into_iter().take(room) {
            moves.push(planner.carry_out(step));
        }
    }
    moves
}

/// A move of a replica of a shard, by the indexes of the shard and of the nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Step {
    shard: usize,
    from: usize,
    to: usize,
    reason: Reason,
}

struct Planner<'a> {
    roster: &'a Roster<'a>,
    shards: &'a [PlacedShard<'a>],
    rules: &'a Rules<'a>,
    /// The nodes of the oracle.
    clock: Vec<usize>,
    /// The nodes of each shard, that of the preferred leader first.
    held: Vec<Vec<usize>>,
    /// The shards on each node.
    on: Vec<BTreeSet<usize>>,
    bytes: Vec<u64>,
}

impl<'a> Planner<'a> {
    fn new(roster: &'a Roster<'a>, shards: &'a [PlacedShard<'a>], rules: &'a Rules<'a>) -> Self {
        let held: Vec<Vec<usize>> = shards.iter().map(|shard| roster.indexes(shard.replicas)).collect();
        let (mut on, mut bytes) = (vec![BTreeSet::new(); roster.nodes.len()], vec![0; roster.nodes.len()]);
        for (shard, nodes) in held.iter().enumerate() {
            for node in nodes {
                on[*node].insert(shard);
                bytes[*node] += shards[shard].bytes;
            }
        }
        Self { roster, shards, rules, clock: roster.indexes(rules.clock), held, on, bytes }
    }

    fn carry_out(&mut self, step: Step) -> ReplicaMove {
        let Step { shard, from, to, reason } = step;
        self.held[shard].iter_mut().filter(|node| **node == from).for_each(|node| *node = to);
        self.on[from].remove(&shard);
        self.on[to].insert(shard);
        self.bytes[from] -= self.shards[shard].bytes;
        self.bytes[to] += self.shards[shard].bytes;
        ReplicaMove { shard, from: self.roster.replica(from), to: self.roster.replica(to), reason }
    }

    /// How many copies a shard has in the zone of a node.
    fn near(&self, shard: usize, node: usize) -> usize {
        self.held[shard].iter().filter(|other| self.roster.zone_of[**other] == self.roster.zone_of[node]).count()
    }

    /// Whether a replica can move without making the zones of its shard more uneven.
    fn can_move(&self, shard: usize, from: usize, to: usize) -> bool {
        !self.shards[shard].is_moving
            && !self.held[shard].contains(&to)
            && (self.roster.zone_of[from] == self.roster.zone_of[to] || self.near(shard, to) < self.near(shard, from))
            && (self.rules.may_take)(shard, &self.roster.nodes[to].name)
    }

    /// The only shard that has replicas on all nodes of the oracle.
    fn beside_oracle(&self) -> Option<usize> {
        let has_all = |shard: &usize| self.clock.iter().all(|node| self.held[*shard].contains(node));
        let mut found = (0..self.shards.len()).filter(has_all);
        found.next().filter(|_| found.next().is_none() && !self.clock.is_empty())
    }

    fn for_zones(&self) -> Option<Vec<Step>> {
        let load = |node: usize| self.on[node].len();
        (0..self.shards.len()).find_map(|shard| {
            let from = *self.held[shard].iter().max_by_key(|node| (self.near(shard, **node), load(**node)))?;
            let near = self.near(shard, from);
            // Without two replicas in one zone no other one can have two less.
            let free = (0..self.roster.nodes.len()).filter(|_| near > 1);
            let better = free.filter(|to| self.near(shard, *to) + 2 <= near && self.can_move(shard, from, *to));
            let to = better.min_by_key(|to| (self.near(shard, *to), load(*to)))?;
            Some(vec![Step { shard, from, to, reason: Reason::Zones }])
        })
    }

    /// Moves that take one replica from a node to another one that has at least two fewer.
    fn for_replicas(&self) -> Option<Vec<Step>> {
        let load = |node: usize| self.on[node].len();
        let fewest = (0..self.on.len()).map(load).min()?;
        let mut targets: Vec<usize> = (0..self.on.len()).collect();
        targets.sort_by_key(|node| load(*node));
        let mut sources: Vec<usize> = targets.iter().copied().filter(|node| load(*node) >= fewest + 2).collect();
        if sources.is_empty() {
            return None;
        }
        sources.sort_by_key(|node| (Reverse(load(*node)), *node));
        let kept = self.beside_oracle();
        let direct = |from: usize| {
            let fewer = targets.iter().take_while(move |to| load(**to) + 2 <= load(from));
            fewer.copied().find_map(|to| {
                let reason = Reason::Copies { from: load(from), to: load(to) };
                self.best_shard(from, to, kept).map(|shard| vec![Step { shard, from, to, reason }])
            })
        };
        let found = sources.iter().find_map(|from| direct(*from));
        found.or_else(|| self.path(&sources, kept))
    }

    /// The shard whose move evens out the bytes of two nodes best. One that the node does not lead, if there is one: no
    /// leader has to hand over for it.
    fn best_shard(&self, from: usize, to: usize, kept: Option<usize>) -> Option<usize> {
        let is_kept = |shard: usize| kept == Some(shard) && self.clock.contains(&from);
        let movable = self.on[from].iter().copied().filter(|shard| !is_kept(*shard) && self.can_move(*shard, from, to));
        let apart = self.bytes[from].saturating_sub(self.bytes[to]);
        let is_led = |shard: usize| self.held[shard].first() == Some(&from);
        movable.min_by_key(|shard| (is_led(*shard), apart.abs_diff(self.shards[*shard].bytes.saturating_mul(2))))
    }

    /// Zones can forbid every direct move. Then replicas of several shards move on by one node each, as in
    /// `n1 ─shard 4─► n2 ─shard 9─► n3`. The last one comes first: so no node ever has more replicas than before.
    ///
    /// `sources` begins with the fullest node. What one of them cannot reach is out of reach for the later ones, too, by
    /// way of the same nodes: each node is looked at once.
    fn path(&self, sources: &[usize], kept: Option<usize>) -> Option<Vec<Step>> {
        let load = |node: usize| self.on[node].len();
        let (mut came, mut seen) = (vec![None; self.on.len()], vec![false; self.on.len()]);
        for source in sources {
            let mut queue = VecDeque::from([*source]);
            seen[*source] = true;
            while let Some(node) = queue.pop_front() {
                if load(node) + 2 <= load(*source) {
                    let (mut path, mut to) = (Vec::new(), node);
                    while let Some((shard, from)) = came[to] {
                        let reason = Reason::Copies { from: load(*source), to: load(node) };
                        path.push(Step { shard, from, to, reason });
                        to = from;
                    }
                    let shards: BTreeSet<usize> = path.iter().map(|step| step.shard).collect();
                    if shards.len() == path.len() {
                        return Some(path);
                    }
                    continue;
                }
                for next in 0..self.on.len() {
                    if !seen[next]
                        && let Some(shard) = self.best_shard(node, next, kept)
                    {
                        (came[next], seen[next]) = (Some((shard, node)), true);
                        queue.push_back(next);
                    }
                }
            }
        }
        None
    }

    /// Takes bytes from the node that has the most, if that is worth the copying. No node gets more replicas than it would
    /// have in an even cluster: a replica goes to a node that has one fewer, or two nodes exchange replicas.
    fn for_bytes(&self, room: usize) -> Option<Vec<Step>> {
        let from = (0..self.bytes.len()).max_by_key(|node| (self.bytes[*node], Reverse(*node)))?;
        above_mean(&self.bytes).filter(|above| *above > self.rules.bytes_threshold)?;
        let mut others: Vec<usize> = (0..self.bytes.len()).filter(|to| self.bytes[*to] < self.bytes[from]).collect();
        others.sort_by_key(|to| self.bytes[*to]);
        others.into_iter().find_map(|to| self.exchange(from, to, room))
    }

    fn exchange(&self, from: usize, to: usize, room: usize) -> Option<Vec<Step>> {
        let kept = self.beside_oracle();
        let movable = |from: usize, to: usize| {
            let is_kept = move |shard: usize| kept == Some(shard) && self.clock.contains(&from);
            self.on[from].iter().copied().filter(move |shard| !is_kept(*shard) && self.can_move(*shard, from, to))
        };
        let apart = self.bytes[from] - self.bytes[to];
        // How much closer the nodes come when `there` bytes go and `back` bytes return, beyond what that costs.
        let worth = |there: u64, back: u64| {
            let moved = there.checked_sub(back).filter(|moved| *moved < apart)?;
            let gain = moved.min(apart - moved).saturating_mul(2);
            gain.checked_sub(there.saturating_add(back) / BYTES_MOVED_PER_GAIN_MAX).filter(|worth| *worth > 0)
        };
        let returning: Vec<usize> = movable(to, from).filter(|_| room >= 2).collect();
        let is_one_more = self.on[from].len() == self.on[to].len() + 1;
        let mut best: Option<(u64, usize, Option<usize>)> = None;
        for shard in movable(from, to) {
            let there = self.shards[shard].bytes;
            let alone = is_one_more.then_some(None);
            for back in alone.into_iter().chain(returning.iter().map(|back| Some(*back))) {
                let worth = worth(there, back.map_or(0, |back| self.shards[back].bytes));
                if let Some(worth) = worth.filter(|worth| best.is_none_or(|(most, ..)| *worth > most)) {
                    best = Some((worth, shard, back));
                }
            }
        }
        let (_, shard, back) = best?;
        let reason = Reason::Bytes { from: self.bytes[from], to: self.bytes[to] };
        let back = back.map(|back| Step { shard: back, from: to, to: from, reason });
        Some([Step { shard, from, to, reason }].into_iter().chain(back).collect())
    }
}

/// By which part of the mean the largest number is above it. `None`: the difference is too small to matter.
fn above_mean(bytes: &[u64]) -> Option<f64> {
    let mean = bytes.iter().sum::<u64>() / bytes.len().max(1) as u64;
    let above = bytes.iter().max()?.saturating_sub(mean);
    (above >= BYTES_APART_MIN).then(|| above as f64 / mean.max(1) as f64)
}

/// How uneven the nodes are. Each number is a part of the mean.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Imbalance {
    pub copies: f64,
    /// Of the shards for which each node is the preferred leader.
    pub leaders: f64,
    /// 0 while the difference is too small to matter.
    pub bytes: f64,
}

impl Imbalance {
    #[must_use]
    pub fn worst(&self) -> f64 {
        self.copies.max(self.leaders).max(self.bytes)
    }
}

/// How uneven the nodes are now.
#[must_use]
pub fn imbalance(nodes: &[PlacementNode], shards: &[PlacedShard<'_>]) -> Imbalance {
    let roster = Roster::new(nodes);
    let rules = Rules { clock: &[], bytes_threshold: 0.0, may_take: &|_, _| true };
    let planner = Planner::new(&roster, shards, &rules);
    let mut led = vec![0; roster.nodes.len()];
    planner.held.iter().filter_map(|held| held.first()).for_each(|leader| led[*leader] += 1);
    let copies: Vec<usize> = planner.on.iter().map(BTreeSet::len).collect();
    let bytes = above_mean(&planner.bytes).unwrap_or(0.0);
    Imbalance { copies: unevenness(&copies), leaders: unevenness(&led), bytes }
}

/// How far the fullest node is above the mean, or a quarter of how far the emptiest one is below it. A node that does too
/// little harms less than one that does too much. But in a large cluster it hardly shows in the others.
fn unevenness(counts: &[usize]) -> f64 {
    let mean = counts.iter().sum::<usize>() as f64 / counts.len().max(1) as f64;
    let (Some(least), Some(most)) = (counts.iter().min(), counts.iter().max()) else { return 0.0 };
    if mean > 0.0 { (*most as f64 / mean - 1.0).max((1.0 - *least as f64 / mean) / 4.0) } else { 0.0 }
}
