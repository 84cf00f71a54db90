//! How many replicas each node gets, and then which shards. The numbers are fixed first, so that the last shard finds
//! room too.
//!
//! ```text
//!  zones ─► replicas of each shard in each zone, as even as possible   (some zones take one replica more: an extra)
//!        ─► how many extras each zone takes in total                   (so that its nodes hold no more than other nodes)
//!        ─► how many replicas each node of a zone holds                (nodes of one zone differ by at most one)
//!  shard ─► its zones, then its nodes: the preferred ones whose number is not used up
//! ```
//!
//! Zones come first: with as many replicas as zones, a zone that is one small node takes a replica of every shard, because a
//! cluster has zones in order to survive the loss of one. Under this condition no plan has a lower highest load.
//!
//! The shards never run out of room. Each zone needs `base` or `base + 1` different nodes per shard, and such a table
//! can be completed as long as no node has more replicas left to take than there are shards left (Gale 1957, Ryser 1957).
//! [`pick`] keeps that true: it first takes the nodes that have exactly as many left.

use crate::roster::Roster;

/// How the replicas of one shard are spread over the zones.
struct Even {
    /// Replicas in each zone.
    base: Vec<usize>,
    /// Whether a zone has a node left for an extra.
    open: Vec<bool>,
    /// How many of the open zones take an extra.
    extras: usize,
}

/// Spreads `replicas` over zones of these sizes: no zone gets two replicas more than another one that has a free node.
fn even(sizes: &[usize], replicas: usize) -> Even {
    let (mut level, mut taken) = (0, 0);
    loop {
        let open = sizes.iter().filter(|size| **size > level).count();
        if open == 0 || taken + open > replicas {
            break;
        }
        (level, taken) = (level + 1, taken + open);
    }
    Even {
        base: sizes.iter().map(|size| level.min(*size)).collect(),
        open: sizes.iter().map(|size| *size > level).collect(),
        extras: replicas - taken,
    }
}

/// How many extras each zone takes in total, at most one per shard. Each extra goes to the zone whose nodes hold the
/// fewest replicas.
fn zone_shares(sizes: &[usize], even: &Even, shards: usize) -> Vec<usize> {
    let mut shares = vec![0; sizes.len()];
    let load = |zone: usize, share: usize| (shards * even.base[zone] + share + 1, sizes[zone]);
    for _ in 0..shards * even.extras {
        let free = (0..sizes.len()).filter(|zone| even.open[*zone] && shares[*zone] < shards);
        let least = free.min_by(|a, b| {
            let ((a_replicas, a_nodes), (b_replicas, b_nodes)) = (load(*a, shares[*a]), load(*b, shares[*b]));
            (a_replicas * b_nodes).cmp(&(b_replicas * a_nodes))
        });
        shares[least.expect("there are at least as many open zones as extras")] += 1;
    }
    shares
}

/// Picks `count` candidates that have replicas left to take (`left`). The candidates are sorted by preference.
///
/// `remaining` shards are still to be placed, this one included. A candidate with as many replicas left has to take one
/// of each.
fn pick(mut candidates: Vec<usize>, left: &mut [usize], remaining: usize, count: usize) -> Vec<usize> {
    candidates.sort_by_key(|candidate| left[*candidate] < remaining);
    let picked: Vec<usize> = candidates.into_iter().filter(|candidate| left[*candidate] > 0).take(count).collect();
    assert_eq!(picked.len(), count, "shares add up to what is left to place");
    for one in &picked {
        left[*one] -= 1;
    }
    picked
}

/// Chooses the nodes of each shard, the preferred ones first. `replicas` is at most the number of nodes.
pub(crate) fn choose(roster: &Roster<'_>, preferences: &[Vec<usize>], replicas: usize) -> Vec<Vec<usize>> {
    let shards = preferences.len();
    let sizes: Vec<usize> = roster.zones.iter().map(Vec::len).collect();
    let even = even(&sizes, replicas);
    let mut zones_left = zone_shares(&sizes, &even, shards);
    let mut nodes_left = vec![0; roster.nodes.len()];
    for (zone, members) in roster.zones.iter().enumerate() {
        let total = shards * even.base[zone] + zones_left[zone];
        for (rank, node) in members.iter().enumerate() {
            nodes_left[*node] = total / members.len() + usize::from(rank < total % members.len());
        }
    }
    let mut placed = Vec::with_capacity(shards);
    for (done, preference) in preferences.iter().enumerate() {
        let mut counts = even.base.clone();
        let mut open = Vec::new();
        let mut seen = vec![false; sizes.len()];
        for zone in preference.iter().map(|node| roster.zone_of[*node]) {
            if even.open[zone] && !std::mem::replace(&mut seen[zone], true) {
                open.push(zone);
            }
        }
        for zone in pick(open, &mut zones_left, shards - done, even.extras) {
            counts[zone] += 1;
        }
        let mut chosen = vec![false; roster.nodes.len()];
        for (zone, count) in counts.into_iter().enumerate().filter(|(_, count)| *count > 0) {
            let members = preference.iter().copied().filter(|node| roster.zone_of[*node] == zone).collect();
            for node in pick(members, &mut nodes_left, shards - done, count) {
                chosen[node] = true;
            }
        }
        placed.push(preference.iter().copied().filter(|node| chosen[*node]).collect());
    }
    placed
}
