//! The preferred leader of each shard, so that every node leads about as many shards as the others.
//!
//! First each shard takes the replica whose node leads the fewest shards so far, which can leave a node with too many.
//! Then leaderships move along paths such as `n1 ─shard 4─► n2 ─shard 9─► n3`, from a node to another one that leads at
//! least two shards fewer. Without such a path the numbers are as even as the replicas allow: these are augmenting paths
//! in a flow network (Ahuja, Magnanti, Orlin: Network Flows, 1993).

use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;
use std::collections::VecDeque;

/// The shards that get another preferred leader, with their replicas, that one first: as few as possible, until every node
/// leads about as many as the others.
///
/// A shard keeps its leader if that one is pinned, or is on no known node.
/// A shard with a replica in `zone` is led from there; an empty zone restricts nothing.
#[must_use]
pub fn even_leaders(
    zone: &str,
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    is_pinned: &dyn Fn(usize) -> bool,
) -> Vec<(usize, Vec<Replica>)> {
    let roster = Roster::new(nodes);
    let known = |shard: usize| Some((shard, *roster.indexes(placed[shard].get(..1)?).first()?));
    let (shards, before): (Vec<usize>, Vec<usize>) = (0..placed.len()).filter_map(known).unzip();
    let choices = shards.iter().zip(&before).map(|(shard, leader)| match is_pinned(*shard) {
        true => vec![*leader],
        false => {
            let is_inside = |node: &usize| !zone.is_empty() && roster.nodes[*node].zone == zone;
            let (inside, outside): (Vec<_>, Vec<_>) = roster.indexes(placed[*shard]).into_iter().partition(is_inside);
            if inside.is_empty() { outside } else { inside }
        }
    });
    let choices: Vec<Vec<usize>> = choices.collect();
    // The present leader is the first choice if it is one at all.
    let leaders = even_out(&choices, choices.iter().map(|nodes| nodes[0]).collect(), roster.nodes.len());
    let changed = shards.into_iter().zip(before).zip(leaders).filter(|((_, before), leader)| before != leader);
    let first = |((shard, _), leader): ((usize, usize), usize)| {
        let mut replicas = placed[shard].to_vec();
        // Stable: the others keep their order.
        replicas.sort_by_key(|replica| replica.node != roster.nodes[leader].name);
        (shard, replicas)
    };
    changed.map(first).collect()
}

/// Chooses the leader of each shard among its replicas. Every shard has at least one replica; `nodes` is the number of
/// nodes.
pub(crate) fn spread(placed: &[Vec<usize>], nodes: usize) -> Vec<usize> {
    let mut led = vec![0_usize; nodes];
    let mut leaders = Vec::with_capacity(placed.len());
    for replicas in placed {
        let least = replicas.iter().copied().min_by_key(|node| led[*node]).expect("every shard has a copy");
        led[least] += 1;
        leaders.push(least);
    }
    even_out(placed, leaders, nodes)
}

/// Changes as few leaders as possible, until their numbers are as even as the replicas allow.
fn even_out(placed: &[Vec<usize>], mut leaders: Vec<usize>, nodes: usize) -> Vec<usize> {
    let mut led = vec![0_usize; nodes];
    leaders.iter().for_each(|leader| led[*leader] += 1);
    // This ends, because every path makes the sum of the squared numbers smaller.
    while let Some(path) = improving_path(placed, &leaders, &led) {
        for (shard, to) in path {
            led[leaders[shard]] -= 1;
            led[to] += 1;
            leaders[shard] = to;
        }
    }
    leaders
}

/// A path, as shards with their new leaders, that takes one leadership to a node which leads at least two shards fewer.
fn improving_path(placed: &[Vec<usize>], leaders: &[usize], led: &[usize]) -> Option<Vec<(usize, usize)>> {
    let fewest = placed.iter().flatten().map(|node| led[*node]).min()?;
    let mut led_by: Vec<Vec<usize>> = vec![Vec::new(); led.len()];
    for (shard, leader) in leaders.iter().enumerate() {
        led_by[*leader].push(shard);
    }
    let mut sources: Vec<usize> = (0..led.len()).filter(|node| led[*node] >= fewest + 2).collect();
    sources.sort_by_key(|node| std::cmp::Reverse(led[*node]));
    for source in sources {
        let mut came: Vec<Option<(usize, usize)>> = vec![None; led.len()];
        let mut queue = VecDeque::from([source]);
        while let Some(node) = queue.pop_front() {
            if led[node] + 2 <= led[source] {
                let (mut path, mut at) = (Vec::new(), node);
                while let Some((shard, from)) = came[at] {
                    path.push((shard, at));
                    at = from;
                }
                return Some(path);
            }
            for shard in &led_by[node] {
                for next in &placed[*shard] {
                    if *next != source && came[*next].is_none() {
                        came[*next] = Some((*shard, node));
                        queue.push_back(*next);
                    }
                }
            }
        }
    }
    None
}
