//! Which replica goes where a group has more replicas than it is to have. One replica of a group goes at a time.
//!
//! Replicas on nodes that are lost or being removed go first. The others stay in as many zones as possible.

use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;

/// The replicas that shards can do without: at most `most` of them, and one per shard, with the shard's index in `placed`.
///
/// `nodes` are all that have replicas. A shard keeps `replicas` replicas, and changes only if `may_change` is true. Of replicas that are
/// equally good the one on the fullest node goes, and the preferred leader stays.
#[must_use]
pub fn shrink(
    copies: u32,
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    may_change: &dyn Fn(usize) -> bool,
    is_to_go: &dyn Fn(&Replica) -> bool,
    most: usize,
) -> Vec<(usize, Replica)> {
    let roster = Roster::new(nodes);
    let index = |replica: &Replica| roster.nodes.iter().position(|node| node.name == replica.node);
    let mut load = vec![0_usize; roster.nodes.len()];
    placed.iter().copied().flatten().filter_map(index).for_each(|node| load[node] += 1);
    let mut found = Vec::new();
    for (shard, held) in placed.iter().enumerate() {
        if held.len() <= copies as usize || found.len() >= most || !may_change(shard) {
            continue;
        }
        let order = |(at, replica): &(usize, &Replica)| {
            let node = index(replica);
            (
                is_to_go(replica),
                node.map(|node| roster.near(node, &roster.indexes(held))),
                node.map(|node| load[node]),
                *at,
            )
        };
        let Some((_, goes)) = held.iter().enumerate().max_by_key(order) else { continue };
        index(goes).into_iter().for_each(|node| load[node] -= 1);
        found.push((shard, goes.clone()));
    }
    found
}

/// The replica that the oracle can do without when it has too many: on a node without shards, if there is one.
#[must_use]
pub fn shrink_oracle(
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    clock: &[Replica],
    is_to_go: &dyn Fn(&Replica) -> bool,
) -> Option<Replica> {
    let roster = Roster::new(nodes);
    let held = roster.indexes(clock);
    let has_shards = |replica: &Replica| placed.iter().copied().flatten().any(|other| other.node == replica.node);
    let near =
        |replica: &Replica| roster.indexes(std::slice::from_ref(replica)).first().map(|node| roster.near(*node, &held));
    clock.iter().max_by_key(|replica| (is_to_go(replica), !has_shards(replica), near(replica))).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place_test::in_zones;
    use std::collections::BTreeSet;

    #[test]
    fn the_replicas_that_stay_are_in_different_zones() {
        let all = in_zones(["a", "a", "b", "b", "c", "c"]);
        let mut placed = crate::place(12, 5, &all).unwrap();
        for replicas in [4, 3, 2] {
            let shards: Vec<&[Replica]> = placed.iter().map(|shard| &shard[..]).collect();
            let gone = shrink(replicas, &all, &shards, &|_| true, &|_| false, 12);
            assert_eq!(gone.len(), 12);
            for (shard, replica) in gone {
                placed[shard].retain(|other| *other != replica);
            }
            for shard in &placed {
                let zones: BTreeSet<u64> = shard.iter().map(|replica| (replica.raft_id.0 - 1) / 2).collect();
                assert_eq!((shard.len(), zones.len()), (replicas as usize, (replicas as usize).min(3)), "{shard:?}");
            }
        }
        let held = |node: &PlacementNode| placed.iter().flatten().filter(|replica| replica.node == node.name).count();
        assert!(all.iter().map(held).all(|count| (3..=5).contains(&count)), "{placed:?}");
    }

    #[test]
    fn replicas_of_nodes_that_go_are_the_first() {
        let all = in_zones(["a", "b", "b"]);
        let placed = crate::place(4, 3, &all).unwrap();
        let shards: Vec<&[Replica]> = placed.iter().map(|shard| &shard[..]).collect();
        let is_first = |replica: &Replica| replica.node == all[0].name;
        let gone = shrink(2, &all, &shards, &|shard| shard != 2, &is_first, 2);
        assert_eq!(
            gone.iter().map(|(shard, replica)| (*shard, is_first(replica))).collect::<Vec<_>>(),
            [(0, true), (1, true)]
        );
        assert_eq!(shrink_oracle(&all, &shards, &placed[0], &is_first).unwrap().node, all[0].name);
        let second = [&placed[0][..1], &placed[1][..1]];
        let without = shrink_oracle(&all, &second, &placed[0], &|_| false).unwrap();
        assert!(second.iter().all(|shard| shard[0].node != without.node), "{without:?}");
    }
}
