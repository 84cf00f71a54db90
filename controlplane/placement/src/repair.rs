//! New replicas for those on nodes that are lost or being removed.

use crate::roster::{PlacementNode, Roster};
use phoenixmldb_types::shard_map::Replica;

/// A new replica of a group for an old one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Replacement {
    /// Index of the group in `placed`.
    pub group: usize,
    pub from: Replica,
    /// All replicas of the group: the preferred leader first, the old replica last.
    pub replicas: Vec<Replica>,
}

/// The new replicas, and the groups whose replica has no place to go to.
#[derive(Default)]
struct Plan {
    replacements: Vec<Replacement>,
    without_place: Vec<usize>,
}

/// Replaces replicas for which `is_to_go` is true: at most `most` of them, and one per group. `nodes` are those that can
/// take replicas. `clock` is the index of the oracle in `placed`, behind all shards; its replicas move to nodes that
/// hold shards, if possible.
///
/// A replica stays where it is as long as no node can take it. If it was the preferred leader, the replica whose node leads
/// the fewest groups takes its place.
#[must_use]
pub fn repair(
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    clock: Option<usize>,
    is_to_go: &dyn Fn(usize, &Replica) -> bool,
    most: usize,
) -> Vec<Replacement> {
    plan(nodes, placed, clock, is_to_go, most).replacements
}

/// The groups with a replica that is to go and that [`repair`] leaves where it is, by their index in `placed`: each of the nodes
/// has a replica of them already.
#[must_use]
pub fn without_place(
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    clock: Option<usize>,
    is_to_go: &dyn Fn(usize, &Replica) -> bool,
) -> Vec<usize> {
    plan(nodes, placed, clock, is_to_go, 0).without_place
}

fn plan(
    nodes: &[PlacementNode],
    placed: &[&[Replica]],
    clock: Option<usize>,
    is_to_go: &dyn Fn(usize, &Replica) -> bool,
    most: usize,
) -> Plan {
    let roster = Roster::new(nodes);
    let index = |replica: &Replica| roster.nodes.iter().position(|node| node.name == replica.node);
    let (mut load, mut leads) = (vec![0_usize; roster.nodes.len()], vec![0_usize; roster.nodes.len()]);
    for copies in placed {
        copies.iter().filter_map(index).for_each(|node| load[node] += 1);
        copies.first().and_then(index).into_iter().for_each(|node| leads[node] += 1);
    }
    let Plan { mut replacements, mut without_place } = Plan::default();
    let mut shards: Vec<Vec<usize>> =
        placed.iter().take(clock.unwrap_or(0)).map(|copies| roster.indexes(copies)).collect();
    for (group, copies) in placed.iter().enumerate() {
        let Some(from) = copies.iter().find(|copy| is_to_go(group, copy)) else { continue };
        let held: Vec<usize> = copies.iter().filter_map(index).collect();
        let beside_shards = (clock == Some(group)).then(|| roster.best_for_oracle(&held, &shards)).flatten();
        let Some(best) = beside_shards.or_else(|| roster.best(&held, &load)) else {
            without_place.push(group);
            continue;
        };
        if replacements.len() >= most {
            continue;
        }
        shards.get_mut(group).into_iter().for_each(|shard| shard.push(best));
        load[best] += 1;
        let mut replicas: Vec<Replica> = copies.iter().filter(|replica| *replica != from).cloned().collect();
        replicas.push(roster.replica(best));
        if copies.first() == Some(from) {
            let leader = held.iter().copied().chain([best]).min_by_key(|node| leads[*node]).unwrap_or(best);
            leads[leader] += 1;
            // Stable: the others keep their order.
            replicas.sort_by_key(|replica| index(replica) != Some(leader));
        }
        replicas.push(from.clone());
        replacements.push(Replacement { group, from: from.clone(), replicas });
    }
    Plan { replacements, without_place }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place_test::in_zones;
    use phoenixmldb_types::NodeName;
    use std::collections::BTreeSet;

    /// Calls [`repair`] until nothing changes, with at most `most` replicas in each step.
    fn repaired(placed: &[Vec<Replica>], all: &[PlacementNode], lost: &str, most: usize) -> Vec<Vec<Replica>> {
        let mut placed = placed.to_vec();
        let others: Vec<PlacementNode> = all.iter().filter(|node| node.name.as_str() != lost).cloned().collect();
        loop {
            let groups: Vec<&[Replica]> = placed.iter().map(|copies| &copies[..]).collect();
            let is_to_go = |_, copy: &Replica| copy.node.as_str() == lost;
            let step = repair(&others, &groups, None, &is_to_go, most);
            let left = without_place(&others, &groups, None, &is_to_go).len();
            assert!(step.len() <= most);
            if step.is_empty() {
                assert_eq!(left, placed.iter().flatten().filter(|copy| is_to_go(0, copy)).count());
                return placed;
            }
            for Replacement { group, from, mut replicas } in step {
                assert_eq!((replicas.pop(), from.node.as_str()), (Some(from.clone()), lost));
                let names: BTreeSet<&NodeName> = replicas.iter().map(|replica| &replica.node).collect();
                assert_eq!((names.len(), replicas.len()), (placed[group].len(), placed[group].len()));
                placed[group] = replicas;
            }
        }
    }

    #[test]
    fn the_other_nodes_share_the_replicas_of_a_lost_node() {
        let all = in_zones([""; 5]);
        let placed = crate::place(16, 3, &all).unwrap();
        let repaired = repaired(&placed, &all, "node3", 4);
        let count = |of: &dyn Fn(&Vec<Replica>, &NodeName) -> bool| {
            let held = all.iter().map(|node| repaired.iter().filter(|replicas| of(replicas, &node.name)).count());
            held.collect::<Vec<_>>()
        };
        assert_eq!(count(&|replicas, name| replicas.iter().any(|replica| replica.node == *name)), [12, 12, 0, 12, 12]);
        let leaders = count(&|replicas, name| replicas[0].node == *name);
        assert!(leaders[2] == 0 && leaders.iter().all(|led| *led <= 5), "{leaders:?}");
    }

    #[test]
    fn a_new_replica_goes_to_the_zone_that_lost_one() {
        let all = in_zones(["a", "a", "b", "b", "c", "c"]);
        let placed = crate::place(12, 3, &all).unwrap();
        for replicas in repaired(&placed, &all, "node5", 12) {
            let zones: BTreeSet<u64> = replicas.iter().map(|replica| (replica.raft_id.0 - 1) / 2).collect();
            assert_eq!(zones.len(), 3, "{replicas:?}");
        }
    }

    #[test]
    fn the_oracle_stays_on_nodes_with_shards() {
        let all = in_zones([""; 6]);
        // The first four nodes hold all shards. The replica of the oracle on the fourth is replaced.
        let placed = crate::place(8, 3, &all[..4]).unwrap();
        let clock: Vec<Replica> = [0, 1, 3].map(|node| Roster::new(&all).replica(node)).to_vec();
        let groups: Vec<&[Replica]> = placed.iter().map(|replicas| &replicas[..]).chain([&clock[..]]).collect();
        let step = repair(&all, &groups, Some(8), &|group, replica| group == 8 && replica.node.as_str() == "node4", 9);
        let names: Vec<&str> = step[0].replicas.iter().map(|replica| replica.node.as_str()).collect();
        assert_eq!(names, ["node1", "node2", "node3", "node4"]);
    }

    #[test]
    fn replicas_stay_while_no_node_can_take_them() {
        let all = in_zones([""; 3]);
        let placed = crate::place(4, 3, &all).unwrap();
        assert_eq!(repaired(&placed, &all, "node3", 12), placed);
    }
}
