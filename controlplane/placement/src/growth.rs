//! More replicas for shards that lack some, because nodes joined after the shards were placed.
//!
//! ```text
//!  shards as they are ─► one more replica for each shard that lacks one, then the next round … ─► preferred leaders balanced again
//! ```
//!
//! No replica moves, and as few preferred leaders as possible change. `repair.rs` replaces the replicas of lost nodes.

use crate::leaders::even_leaders;
use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;

/// The shards that change, by their index in `placed`, with all their replicas, the preferred leader first. Each shard
/// gets up to `replicas` replicas; at most `most` replicas are added in one call.
///
/// Empty if no shard gets a replica: preferred leaders are balanced only together with new replicas, and pinned ones stay.
#[must_use]
pub fn grow(
    copies: u32,
    leader_zone: &str,
    nodes: &[PlacementNode],
    placed: &[Vec<Replica>],
    most: usize,
    is_pinned: &dyn Fn(usize) -> bool,
) -> Vec<(usize, Vec<Replica>)> {
    let roster = Roster::new(nodes);
    let index = |replica: &Replica| roster.nodes.iter().position(|node| node.name == replica.node);
    let mut held: Vec<Vec<usize>> = placed.iter().map(|shard| shard.iter().filter_map(index).collect()).collect();
    let mut load = vec![0_usize; roster.nodes.len()];
    held.iter().flatten().for_each(|node| load[*node] += 1);
    let mut grown: Vec<Vec<Replica>> = placed.to_vec();
    let mut begun = 0;
    for wanted in 1..=copies as usize {
        for (held, grown) in held.iter_mut().zip(&mut grown) {
            if let Some(best) = roster.best(held, &load).filter(|_| grown.len() < wanted && begun < most) {
                held.push(best);
                grown.push(roster.replica(best));
                load[best] += 1;
                begun += 1;
            }
        }
    }
    if begun == 0 {
        return Vec::new();
    }
    let refs: Vec<&[Replica]> = grown.iter().map(|copies| &copies[..]).collect();
    for (shard, replicas) in even_leaders(leader_zone, nodes, &refs, is_pinned) {
        grown[shard] = replicas;
    }
    grown.into_iter().enumerate().filter(|(shard, grown)| *grown != placed[*shard]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place_test::in_zones;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// Calls [`grow`] until nothing changes, with at most `most` replicas in each step.
    fn grown(copies: u32, nodes: &[PlacementNode], mut placed: Vec<Vec<Replica>>, most: usize) -> Vec<Vec<Replica>> {
        loop {
            let step = grow(copies, "", nodes, &placed, most, &|_| false);
            if step.is_empty() {
                return placed;
            }
            for (shard, replicas) in step {
                placed[shard] = replicas;
            }
        }
    }

    fn leaders_of(placed: &[Vec<Replica>], nodes: &[PlacementNode]) -> Vec<usize> {
        nodes.iter().map(|node| placed.iter().filter(|shard| shard[0].node == node.name).count()).collect()
    }

    #[test]
    fn a_single_node_grows_to_three_replicas_of_each_shard() {
        let all = in_zones(["", "", ""]);
        let mut placed = crate::place(16, 3, &all[..1]).unwrap();
        for count in 2..=3 {
            placed = grown(3, &all[..count], placed, 8);
            assert!(placed.iter().all(|shard| shard.len() == count));
        }
        let mut leaders = leaders_of(&placed, &all);
        leaders.sort_unstable();
        assert_eq!(leaders, [5, 5, 6]);
        assert_eq!(grow(3, "", &all, &placed, 8, &|_| false), []);
        let clock = |nodes| crate::grow_oracle(3, nodes, &placed, &placed[0][..1]).len();
        assert_eq!((clock(&all[..2]), clock(&all)), (1, 3), "two would bear no loss");
    }

    #[test]
    fn new_replicas_take_no_leadership_out_of_the_leaders_zone() {
        let all = in_zones(["a", "b", "c"]);
        let placed = crate::place(6, 3, &all[..1]).unwrap();
        let grown =
            Vec::from_iter(grow(3, "a", &all, &placed, 100, &|_| false).into_iter().map(|(_, replicas)| replicas));
        assert_eq!(leaders_of(&grown, &all), [6, 0, 0]);
    }

    #[test]
    fn a_new_replica_goes_to_a_zone_that_has_none() {
        let all = in_zones(["a", "a", "a", "b"]);
        let placed = crate::place(4, 2, &all[..2]).unwrap();
        let placed = grown(3, &all, placed, 100);
        assert!(placed.iter().all(|shard| shard.iter().any(|replica| replica.node.as_str() == "node4")), "{placed:?}");
    }

    proptest! {
        #[test]
        fn growth_keeps_all_replicas_and_puts_none_twice(
            shards in 1_u32..40, replicas in 1_u32..6, before in 1_usize..6, after in 0_usize..6, most in 1_usize..9
        ) {
            let all = in_zones(vec![""; before + after]);
            let placed = crate::place(shards, replicas, &all[..before]).unwrap();
            let end = grown(replicas, &all, placed.clone(), most);
            for (old, new) in placed.iter().zip(&end) {
                let names: BTreeSet<_> = new.iter().map(|replica| &replica.node).collect();
                prop_assert_eq!((new.len(), names.len()), ((replicas as usize).min(all.len()), new.len()));
                prop_assert!(old.iter().all(|replica| new.contains(replica)));
            }
            let clock = crate::oracle_voters(replicas, &all[..before], &placed);
            let clock = crate::grow_oracle(replicas, &all, &end, &clock);
            let holders: BTreeSet<_> = end.iter().flatten().map(|replica| &replica.node).collect();
            prop_assert_eq!(clock.len(), crate::oracle_size(replicas, holders.len()));
            prop_assert!(clock.iter().all(|replica| holders.contains(&replica.node)));
        }
    }
}
