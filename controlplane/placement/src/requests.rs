//! Leaderships that move because some shards get more requests than others. The leader of a shard answers its reads and writes, so
//! no replica has to move for that.
//!
//! ```text
//!  a node gets many more requests than the mean ─► one of its leaderships goes to a node that leads one shard fewer,
//!                                                  or a busy one goes there and a quiet one comes back
//! ```
//!
//! The numbers of leaderships stay as even as `leaders.rs` has made them, so that neither undoes what the other does.

use crate::limits::REQUESTS_APART_MIN;
use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;

/// The shards with their requests, as the planner has to know them.
pub struct Requests<'a> {
    /// The replicas of each shard, the preferred leader first.
    pub placed: &'a [&'a [Replica]],
    /// Of each shard, over a time that is long against a move.
    pub per_s: &'a [f64],
    /// Part by which the requests of a node may be above the mean.
    pub threshold: f64,
    /// Whether a shard has to keep its leader.
    pub is_pinned: &'a dyn Fn(usize) -> bool,
}

/// Leaderships that relieve the busiest node.
#[derive(Clone, PartialEq, Debug)]
pub struct Relief {
    /// One or two shards with their replicas, the new leader first.
    pub shards: Vec<(usize, Vec<Replica>)>,
    /// Requests per second of the two nodes, before.
    pub from_per_s: f64,
    pub to_per_s: f64,
    /// By which part of the mean the busiest node is above it.
    pub above_mean: f64,
}

/// The change that relieves the busiest node most. `None`: it is not busy enough, or no change is worth it.
#[must_use]
pub fn relieve(nodes: &[PlacementNode], requests: &Requests<'_>) -> Option<Relief> {
    let Requests { placed, per_s, threshold, is_pinned } = requests;
    let roster = Roster::new(nodes);
    let held: Vec<Vec<usize>> = placed.iter().map(|copies| roster.indexes(copies)).collect();
    let (mut led, mut load) = (vec![Vec::new(); roster.nodes.len()], vec![0.0_f64; roster.nodes.len()]);
    for (shard, copies) in placed.iter().enumerate() {
        if let Some(leader) = copies.get(..1).and_then(|first| roster.indexes(first).pop()) {
            led[leader].push(shard);
            load[leader] += per_s[shard];
        }
    }
    let mean = load.iter().sum::<f64>() / load.len() as f64;
    let from = (0..load.len()).max_by(|one, other| load[*one].total_cmp(&load[*other]))?;
    if load[from] - mean <= REQUESTS_APART_MIN.max(mean * threshold) {
        return None;
    }
    // Rates are never quite equal: a smaller gain would be lost again by chance, and the leaderships would return.
    let mut gain_min = REQUESTS_APART_MIN.max(mean * threshold / 2.0);
    let mut best = None;
    for shard in led[from].iter().copied().filter(|shard| !is_pinned(*shard)) {
        for to in held[shard].iter().copied().filter(|to| *to != from) {
            let alone = (led[from].len() > led[to].len()).then_some(None);
            let returning = led[to].iter().copied().filter(|back| !is_pinned(*back) && held[*back].contains(&from));
            for back in alone.into_iter().chain(returning.map(Some)) {
                let moved = per_s[shard] - back.map_or(0.0, |back| per_s[back]);
                // By how much the busier of the two nodes is less busy afterwards.
                let gain = moved.min(load[from] - load[to] - moved);
                if gain > gain_min {
                    (gain_min, best) = (gain, Some((shard, to, back)));
                }
            }
        }
    }
    let (shard, to, back) = best?;
    let led_by = |shard: usize, leader: usize| {
        let mut replicas = placed[shard].to_vec();
        // Stable: the others keep their order.
        replicas.sort_by_key(|replica| replica.node != roster.nodes[leader].name);
        (shard, replicas)
    };
    let shards = [led_by(shard, to)].into_iter().chain(back.map(|back| led_by(back, from))).collect();
    Some(Relief { shards, from_per_s: load[from], to_per_s: load[to], above_mean: load[from] / mean - 1.0 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{even_leaders, place};
    use phoenixmldb_types::{NodeName, RaftId};
    use proptest::prelude::*;

    fn nodes(count: u64) -> Vec<PlacementNode> {
        let name = |n: u64| NodeName::parse(&format!("node{n}")).unwrap();
        (1..=count).map(|n| PlacementNode { name: name(n), raft_id: RaftId(n), zone: String::new() }).collect()
    }

    /// Carries out all changes. Returns how many there were, and the requests of each node in the end.
    fn settle(nodes: &[PlacementNode], placed: &mut [Vec<Replica>], per_s: &[f64], pinned: bool) -> (usize, Vec<f64>) {
        for changes in 0..1_000 {
            let refs: Vec<&[Replica]> = placed.iter().map(Vec::as_slice).collect();
            assert_eq!(even_leaders("", nodes, &refs, &|_| false), [], "the numbers of leaderships stay even");
            let Some(relief) =
                relieve(nodes, &Requests { placed: &refs, per_s, threshold: 0.1, is_pinned: &|_| pinned })
            else {
                let of = |node: &PlacementNode| {
                    placed
                        .iter()
                        .zip(per_s)
                        .filter(|(copies, _)| copies[0].node == node.name)
                        .map(|(_, per_s)| per_s)
                        .sum()
                };
                return (changes, nodes.iter().map(of).collect());
            };
            relief.shards.into_iter().for_each(|(shard, replicas)| placed[shard] = replicas);
        }
        panic!("it does not end");
    }

    /// The requests of each shard, where the first `count` shards of node1 get `per_s` each and the others none.
    fn busy(placed: &[Vec<Replica>], count: usize, per_s: f64) -> Vec<f64> {
        let first: Vec<usize> =
            (0..placed.len()).filter(|shard| placed[*shard][0].raft_id.0 == 1).take(count).collect();
        (0..placed.len()).map(|shard| if first.contains(&shard) { per_s } else { 0.0 }).collect()
    }

    #[test]
    fn busy_shards_get_leaders_on_different_nodes() {
        let nodes = nodes(3);
        let mut placed = place(16, 3, &nodes).unwrap();
        let per_s = busy(&placed, 3, 1_000.0);
        assert_eq!(settle(&nodes, &mut placed, &per_s, true), (0, vec![3_000.0, 0.0, 0.0]), "an operator wants it so");
        assert_eq!(settle(&nodes, &mut placed, &per_s, false), (2, vec![1_000.0; 3]));
    }

    #[test]
    fn nothing_moves_that_would_not_help() {
        let nodes = nodes(3);
        let mut placed = place(16, 3, &nodes).unwrap();
        let nearly_equal: Vec<f64> = (0..16).map(|shard| 1_000.0 + f64::from(shard * 7 % 16)).collect();
        for per_s in [busy(&placed, 1, 9_000.0), busy(&placed, 3, 20.0), vec![0.0; 16], nearly_equal] {
            assert_eq!(settle(&nodes, &mut placed, &per_s, false).0, 0, "{per_s:?}");
        }
    }

    proptest! {
        #[test]
        fn changes_end_and_no_node_gets_busier_than_the_busiest_was(
            count in 1_u64..8,
            per_s in prop::collection::vec(prop_oneof![0.0..10.0, 0.0..5_000.0], 1..40),
        ) {
            let nodes = nodes(count);
            let mut placed = place(per_s.len() as u32, 3, &nodes).unwrap();
            let most = |load: Vec<f64>| load.into_iter().fold(0.0, f64::max);
            let before = most(settle(&nodes, &mut placed, &per_s, true).1);
            let (changes, after) = settle(&nodes, &mut placed, &per_s, false);
            prop_assert!(most(after) <= before && changes <= 2 * per_s.len(), "{} changes", changes);
        }
    }
}
