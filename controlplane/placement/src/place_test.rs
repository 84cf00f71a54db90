//! Rules that every plan keeps: zones, numbers of replicas and leaders, and few changes with one more node.

#![allow(clippy::unwrap_used)]

use crate::{PlacementError, PlacementNode, oracle_voters, place};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{NodeName, RaftId};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// Nodes `node1`, `node2`, … with one zone each; an empty text is an unknown zone.
pub(crate) fn in_zones<T: AsRef<str>>(zones: impl IntoIterator<Item = T>) -> Vec<PlacementNode> {
    (1..)
        .zip(zones)
        .map(|(number, zone)| PlacementNode {
            name: NodeName::parse(&format!("node{number}")).unwrap(),
            raft_id: RaftId(number),
            zone: zone.as_ref().to_owned(),
        })
        .collect()
}

pub(crate) fn nodes(count: usize) -> Vec<PlacementNode> {
    in_zones(vec![""; count])
}

/// The zone of a replica. A node whose zone is unknown is a zone of its own.
pub(crate) fn zone(nodes: &[PlacementNode], replica: &Replica) -> String {
    let node = nodes.iter().find(|node| node.name == replica.node).unwrap();
    if node.zone.is_empty() { node.name.to_string() } else { node.zone.clone() }
}

pub(crate) fn zone_sizes(nodes: &[PlacementNode]) -> BTreeMap<String, usize> {
    count(nodes.iter().map(|node| if node.zone.is_empty() { node.name.to_string() } else { node.zone.clone() }))
}

pub(crate) fn count(keys: impl Iterator<Item = String>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}

/// Replicas, or leaders, on each node, in the order of `nodes`.
pub(crate) fn load(nodes: &[PlacementNode], placed: &[Vec<Replica>], first: usize) -> Vec<usize> {
    let held = count(placed.iter().flat_map(|shard| shard.iter().take(first)).map(|replica| replica.node.to_string()));
    nodes.iter().map(|node| held.get(node.name.as_str()).copied().unwrap_or(0)).collect()
}

pub(crate) fn differ_by(counts: &[usize]) -> usize {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

/// Whether the replicas fit on these nodes with at most `most` on each: each zone has room for its replicas, and so have
/// all together.
pub(crate) fn room(sizes: &BTreeMap<String, usize>, shards: usize, replicas: usize, most: usize) -> bool {
    // Spreads the replicas of one shard over the zones, one replica at a time.
    let mut level: BTreeMap<&String, usize> = sizes.keys().map(|zone| (zone, 0)).collect();
    let open = |level: &BTreeMap<&String, usize>| sizes.iter().filter(|(z, n)| level[z] < **n).count();
    let mut left = replicas;
    while open(&level) > 0 && left >= open(&level) {
        left -= open(&level);
        level.iter_mut().filter(|(zone, count)| **count < sizes[**zone]).for_each(|(_, count)| *count += 1);
    }
    let most_in = |zone: &String| (shards * (level[zone] + 1).min(sizes[zone])).min(sizes[zone] * most);
    sizes.iter().all(|(zone, nodes)| shards * level[zone] <= nodes * most)
        && sizes.keys().map(most_in).sum::<usize>() >= shards * replicas
}

pub(crate) fn any_zones() -> impl Strategy<Value = Vec<PlacementNode>> {
    prop::collection::vec(prop::sample::select(vec!["", "a", "b", "c", "d"]), 1..14).prop_map(in_zones)
}

proptest! {
    #[test]
    fn replicas_spread_over_zones_with_the_lowest_highest_load(
        shards in 1_u32..70, replicas in 1_u32..8, nodes in any_zones()
    ) {
        let placed = place(shards, replicas, &nodes).unwrap();
        let replicas = (replicas as usize).min(nodes.len());
        let sizes = zone_sizes(&nodes);
        prop_assert_eq!(placed.len(), shards as usize);
        for shard in &placed {
            let names: BTreeSet<&NodeName> = shard.iter().map(|replica| &replica.node).collect();
            prop_assert_eq!((shard.len(), names.len()), (replicas, replicas));
            let held = count(shard.iter().map(|replica| zone(&nodes, replica)));
            for (poor, size) in &sizes {
                let fewer = held.get(poor).copied().unwrap_or(0);
                prop_assert!(fewer == *size || held.values().all(|more| *more <= fewer + 1), "{:?}", shard);
            }
        }
        let highest = load(&nodes, &placed, replicas).into_iter().max().unwrap();
        prop_assert!(room(&sizes, shards as usize, replicas, highest));
        prop_assert!(!room(&sizes, shards as usize, replicas, highest - 1), "{} is not the lowest", highest);
    }

    #[test]
    fn equal_zones_get_equal_numbers_of_replicas_and_leaders(
        shards in 1_u32..70, replicas in 1_u32..8, zones in 1_usize..6, each in 1_usize..4
    ) {
        let nodes = in_zones((0..zones * each).map(|i| format!("z{}", i % zones)));
        let placed = place(shards, replicas, &nodes).unwrap();
        let all = load(&nodes, &placed, 7);
        prop_assert!(differ_by(&all) <= 1, "{:?}", all);
        prop_assert!(*all.iter().max().unwrap() == all.iter().sum::<usize>().div_ceil(nodes.len()));
        let leaders = load(&nodes, &placed, 1);
        prop_assert!(differ_by(&leaders) <= 1, "{:?}", leaders);
    }

    #[test]
    fn the_order_of_the_nodes_does_not_matter(
        nodes in any_zones().prop_flat_map(|nodes| (Just(nodes.clone()), Just(nodes).prop_shuffle()))
    ) {
        let placed = place(16, 3, &nodes.0).unwrap();
        prop_assert_eq!(&placed, &place(16, 3, &nodes.1).unwrap());
        prop_assert_eq!(oracle_voters(3, &nodes.0, &placed), oracle_voters(3, &nodes.1, &placed));
    }
}

/// How many replicas are on another node in the second plan.
fn moved(before: &[Vec<Replica>], after: &[Vec<Replica>]) -> usize {
    before.iter().zip(after).map(|(old, new)| new.iter().filter(|replica| !old.contains(replica)).count()).sum()
}

/// A new plan with one more node moves the share of that node, and on average less than a third of that besides.
#[test]
fn one_more_node_moves_little_more_than_its_share() {
    let (mut all_moved, mut all_shares) = (0, 0);
    for count in 3..20_usize {
        for shards in [16, 64, 256_u32] {
            let before = place(shards, 3, &nodes(count)).unwrap();
            let after = place(shards, 3, &nodes(count + 1)).unwrap();
            let (moved, share) = (moved(&before, &after), shards as usize * 3 / (count + 1));
            assert!(moved <= share * 3 / 2 + count, "{moved} copies of {shards} shards move for a share of {share}");
            all_moved += moved;
            all_shares += share;
        }
    }
    assert!(all_moved * 100 <= all_shares * 133, "{all_moved} copies move for shares of {all_shares}");
}

/// A difference here means that new clusters place their shards in another way.
#[test]
fn golden_plans_never_change() {
    let mut lines = String::new();
    for (shards, copies, zones) in [(16, 3, "---"), (16, 3, "-----"), (8, 3, "aabbcc"), (8, 5, "abbccc"), (4, 3, "-a")]
    {
        let zone = |zone: char| if zone == '-' { String::new() } else { zone.to_string() };
        let nodes = in_zones(zones.chars().map(zone));
        let names = |replicas: &[Replica]| replicas.iter().map(|r| r.node.as_str()).collect::<Vec<_>>().join(" ");
        lines += &format!("{shards} shards, {copies} copies, nodes in zones {zones}\n");
        let placed = place(shards, copies, &nodes).unwrap();
        for (shard, replicas) in placed.iter().enumerate() {
            lines += &format!("{shard}: {}\n", names(replicas));
        }
        lines += &format!("clock: {}\n\n", names(&oracle_voters(copies, &nodes, &placed)));
    }
    assert_eq!(lines, include_str!("../golden/plans.txt"), "now:\n{lines}");
}

/// The loss of any zone leaves a majority. So a zone with one node takes a replica of every shard, more than other nodes
/// hold.
#[test]
fn every_shard_survives_the_loss_of_any_zone() {
    for (zones, replicas) in [("abcccc", 3), ("aabbcc", 3), ("aabbcc", 5), ("abbbbcccc", 5), ("aaabbbccc", 7)] {
        let nodes = in_zones(zones.chars().map(String::from));
        for shard in place(16, replicas, &nodes).unwrap() {
            let held = count(shard.iter().map(|replica| zone(&nodes, replica)));
            let lost = *held.values().max().unwrap();
            assert!((shard.len() - lost) * 2 > shard.len(), "{replicas} copies in zones {zones}: {held:?}");
        }
    }
}

#[test]
fn three_nodes_lead_six_five_and_five_of_sixteen_shards() {
    let mut leaders = load(&nodes(3), &place(16, 3, &nodes(3)).unwrap(), 1);
    leaders.sort_unstable();
    assert_eq!(leaders, [5, 5, 6]);
}

#[test]
fn four_nodes_share_the_replicas_of_sixteen_shards_equally() {
    let placed = place(16, 3, &nodes(4)).unwrap();
    assert_eq!(load(&nodes(4), &placed, 3), [12; 4]);
    assert_eq!(load(&nodes(4), &placed, 1), [4; 4]);
}

#[test]
fn with_fewer_nodes_than_replicas_each_node_has_all_shards() {
    for count in 1..=2 {
        let placed = place(16, 3, &nodes(count)).unwrap();
        assert!(placed.iter().all(|shard| shard.len() == count));
    }
}

#[test]
fn placing_without_nodes_is_an_error() {
    assert_eq!(place(16, 3, &[]), Err(PlacementError::NoNodes));
    assert_eq!(oracle_voters(3, &[], &[]), []);
}

#[test]
fn a_large_cluster_is_placed_as_evenly_as_a_small_one() {
    for zones in [3, 200] {
        let nodes = in_zones((0..200).map(|i| format!("z{}", i % zones)));
        let placed = place(1_024, 7, &nodes).unwrap();
        assert!(differ_by(&load(&nodes, &placed, 7)) <= 1);
        assert!(differ_by(&load(&nodes, &placed, 1)) <= 1);
    }
}
