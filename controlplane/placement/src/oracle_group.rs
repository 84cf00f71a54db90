//! Which nodes have a replica of the oracle: those of one shard, and others that hold shards if the group needs more
//! replicas.
//!
//! Every write needs a timestamp, so the oracle must not fail before the shards do. On the nodes of one shard it
//! keeps its majority as long as that shard does. Nodes without shards are left out, because they may be removed at any
//! time.

use crate::limits::ORACLE_VOTES_DEFAULT;
use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;

/// How many replicas the oracle has on `nodes` nodes, when each shard has `replicas`. An odd number: four replicas bear
/// no more losses than three.
#[must_use]
pub fn oracle_size(replicas: u32, nodes: usize) -> usize {
    let most = (replicas as usize).max(ORACLE_VOTES_DEFAULT).min(nodes);
    if most.is_multiple_of(2) { most.saturating_sub(1) } else { most }
}

/// The replicas of the oracle in a new cluster with these shards. Empty without nodes. The order of `nodes` does not
/// matter.
#[must_use]
pub fn oracle_voters(replicas: u32, nodes: &[PlacementNode], placed: &[Vec<Replica>]) -> Vec<Replica> {
    grow_oracle(replicas, nodes, placed, &[])
}

/// The replicas of the oracle: those in `clock`, and more of them up to [`oracle_size`].
#[must_use]
pub fn grow_oracle(replicas: u32, nodes: &[PlacementNode], placed: &[Vec<Replica>], clock: &[Replica]) -> Vec<Replica> {
    let roster = Roster::new(nodes);
    let shards: Vec<Vec<usize>> = placed.iter().map(|shard| roster.indexes(shard)).collect();
    let holders = (0..roster.nodes.len()).filter(|node| shards.iter().any(|shard| shard.contains(node))).count();
    let (mut held, mut grown) = (roster.indexes(clock), clock.to_vec());
    let missing = oracle_size(replicas, holders).saturating_sub(clock.len());
    for _ in 0..missing {
        let Some(best) = roster.best_for_oracle(&held, &shards) else { return clock.to_vec() };
        held.push(best);
        grown.push(roster.replica(best));
    }
    grown
}

/// A replica of the oracle that shares its zone with others, and a node in another zone for it. `None`: the zones are
/// as even as they can be.
#[must_use]
pub fn spread_oracle(nodes: &[PlacementNode], placed: &[&[Replica]], clock: &[Replica]) -> Option<(Replica, Replica)> {
    let roster = Roster::new(nodes);
    let shards: Vec<Vec<usize>> = placed.iter().map(|shard| roster.indexes(shard)).collect();
    let held = roster.indexes(clock);
    let near = |node: usize| roster.near(node, &held);
    let from = held.iter().copied().max_by_key(|node| near(*node)).filter(|from| near(*from) > 1)?;
    let left: Vec<usize> = held.iter().copied().filter(|node| *node != from).collect();
    let to = roster.best_for_oracle(&left, &shards)?;
    (near(to) + 2 <= near(from)).then(|| (roster.replica(from), roster.replica(to)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place_test::{any_zones, in_zones};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn names(replicas: &[Replica]) -> BTreeSet<String> {
        replicas.iter().map(|replica| replica.node.to_string()).collect()
    }

    #[test]
    fn it_bears_as_many_losses_as_the_shards() {
        let sizes = |replicas| [1, 2, 3, 4, 5, 9].map(|nodes| oracle_size(replicas, nodes));
        assert_eq!(sizes(1), [1, 1, 3, 3, 3, 3]);
        assert_eq!(sizes(3), [1, 1, 3, 3, 3, 3]);
        assert_eq!(sizes(4), [1, 1, 3, 3, 3, 3]);
        assert_eq!(sizes(5), [1, 1, 3, 3, 5, 5]);
        assert_eq!(sizes(7), [1, 1, 3, 3, 5, 7]);
    }

    #[test]
    fn nodes_without_shards_have_no_replica_of_it() {
        let all = in_zones(["", "", "", "", ""]);
        for (replicas, holders) in [(3, 3), (1, 1), (5, 3)] {
            let placed = crate::place(16, replicas, &all[..holders]).unwrap();
            let clock = oracle_voters(replicas, &all[..holders], &placed);
            assert_eq!(clock.len(), holders);
            assert_eq!(grow_oracle(replicas, &all, &placed, &clock), clock, "{replicas} copies");
        }
    }

    #[test]
    fn it_follows_the_shards_into_another_zone() {
        let all = in_zones(["a", "a", "a", "b"]);
        let placed = crate::place(4, 3, &all).unwrap();
        let shards: Vec<&[Replica]> = placed.iter().map(|shard| &shard[..]).collect();
        let clock: Vec<Replica> = [0, 1, 2].map(|node| Roster::new(&all).replica(node)).to_vec();
        let (from, to) = spread_oracle(&all, &shards, &clock).unwrap();
        assert_eq!(to.node.as_str(), "node4");
        let spread: Vec<Replica> = clock.into_iter().filter(|replica| *replica != from).chain([to]).collect();
        assert_eq!(spread_oracle(&all, &shards, &spread), None);
    }

    proptest! {
        #[test]
        fn it_keeps_its_majority_as_long_as_all_shards(nodes in any_zones(), replicas in 3_u32..8, shards in 1_u32..40) {
            let placed = crate::place(shards, replicas, &nodes).unwrap();
            let clock = names(&oracle_voters(replicas, &nodes, &placed));
            prop_assert!(clock.len() % 2 == 1);
            let bears = |replicas: usize| replicas.saturating_sub(1) / 2;
            prop_assert_eq!(bears(clock.len()), bears(placed[0].len()));
            prop_assert!(placed.iter().any(|shard| clock.is_subset(&names(shard))), "{:?}", clock);
        }
    }
}
