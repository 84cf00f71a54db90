//! Rules that every plan for evening out the nodes keeps: it ends, nothing gets worse on the way, and nothing moves for
//! little.

#![allow(clippy::unwrap_used)]

use crate::place_test::{any_zones, count, differ_by, in_zones, load, nodes, room, zone, zone_sizes};
use crate::{
    PlacedShard, PlacementNode, Reason, ReplicaMove, Rules, even_leaders, imbalance, oracle_voters, place, rebalance,
};
use phoenixmldb_types::NodeName;
use phoenixmldb_types::shard_map::Replica;
use proptest::prelude::*;

/// More moves than any plan of these tests needs.
const MOVES_MAX: usize = 2_000;

const GIB: u64 = 1 << 30;

struct Cluster {
    nodes: Vec<PlacementNode>,
    shards: Vec<Vec<Replica>>,
    bytes: Vec<u64>,
    clock: Vec<Replica>,
}

impl Cluster {
    fn new(nodes: Vec<PlacementNode>, shards: Vec<Vec<Replica>>) -> Self {
        let bytes = vec![0; shards.len()];
        Self { nodes, shards, bytes, clock: Vec::new() }
    }

    fn placed(&self) -> Vec<PlacedShard<'_>> {
        let shards = self.shards.iter().zip(&self.bytes);
        shards.map(|(replicas, bytes)| PlacedShard { replicas, bytes: *bytes, is_moving: false }).collect()
    }

    fn plan(&self, most: usize) -> Vec<ReplicaMove> {
        self.plan_with(most, &|_, _| true)
    }

    fn plan_with(&self, most: usize, may_take: &dyn Fn(usize, &NodeName) -> bool) -> Vec<ReplicaMove> {
        rebalance(&self.nodes, &self.placed(), &Rules { clock: &self.clock, bytes_threshold: 0.1, may_take }, most)
    }

    fn carry_out(&mut self, ReplicaMove { shard, from, to, .. }: &ReplicaMove) {
        let copies = &mut self.shards[*shard];
        assert!(!copies.contains(to), "two copies on {}", to.node);
        *copies.iter_mut().find(|copy| *copy == from).unwrap() = to.clone();
    }

    /// Carries plans out, with at most `most` moves in each, until nothing is left to do. Returns all moves.
    fn balance(&mut self, most: usize) -> Vec<ReplicaMove> {
        let mut moves = Vec::new();
        loop {
            let next = self.plan(most);
            if next.is_empty() {
                return moves;
            }
            assert!(next.len() <= most);
            next.iter().for_each(|one| self.carry_out(one));
            moves.extend(next);
            assert!(moves.len() < MOVES_MAX, "it does not end: {:?}", moves.last());
        }
    }

    fn even_out_leaders(&mut self) -> usize {
        let refs: Vec<&[Replica]> = self.shards.iter().map(|replicas| &replicas[..]).collect();
        let changed = even_leaders("", &self.nodes, &refs, &|_| false);
        let changes = changed.len();
        changed.into_iter().for_each(|(shard, replicas)| self.shards[shard] = replicas);
        changes
    }

    /// How unevenly the replicas of each shard are spread over the zones.
    fn crowding(&self) -> Vec<usize> {
        let squares = |replicas: &Vec<Replica>| {
            count(replicas.iter().map(|replica| zone(&self.nodes, replica)))
                .values()
                .map(|replicas| replicas * replicas)
                .sum()
        };
        self.shards.iter().map(squares).collect()
    }
}

/// Shards with replicas on any nodes, which no planner has chosen.
fn any_shards(nodes: &[PlacementNode], replicas: usize, seeds: &[u64]) -> Vec<Vec<Replica>> {
    let all: Vec<Replica> =
        nodes.iter().map(|node| Replica { node: node.name.clone(), raft_id: node.raft_id }).collect();
    let chosen = |seed: &u64| {
        let mut shard = all.clone();
        shard
            .sort_by_key(|replica| seed.wrapping_mul(replica.raft_id.0 * 2 + 1).rotate_left(17).wrapping_mul(seed | 1));
        shard.truncate(replicas);
        shard
    };
    seeds.iter().map(chosen).collect()
}

proptest! {
    #[test]
    fn plans_end_as_even_as_zones_allow_and_make_no_zone_worse(
        nodes in any_zones(), replicas in 1_usize..6, seeds in prop::collection::vec(any::<u64>(), 1..40), most in 1_usize..9
    ) {
        let replicas = replicas.min(nodes.len());
        let mut cluster = Cluster::new(nodes.clone(), any_shards(&nodes, replicas, &seeds));
        let mut crowding = cluster.crowding();
        loop {
            let next = cluster.plan(most);
            if next.is_empty() {
                break;
            }
            for one in &next {
                cluster.carry_out(one);
                let now = cluster.crowding();
                prop_assert!(now.iter().zip(&crowding).all(|(now, before)| now <= before), "{:?}", one);
                crowding = now;
            }
        }
        let sizes = zone_sizes(&nodes);
        for shard in &cluster.shards {
            let held = count(shard.iter().map(|replica| zone(&nodes, replica)));
            for (poor, size) in &sizes {
                let fewer = held.get(poor).copied().unwrap_or(0);
                prop_assert!(fewer == *size || held.values().all(|more| *more <= fewer + 1), "{:?}", shard);
            }
        }
        let highest = load(&nodes, &cluster.shards, replicas).into_iter().max().unwrap();
        prop_assert!(!room(&sizes, seeds.len(), replicas, highest - 1), "{} is not the lowest", highest);
    }

    #[test]
    fn equal_zones_end_with_equal_numbers_of_replicas_and_leaders(
        zones in 1_usize..6, each in 1_usize..4, replicas in 1_usize..6, seeds in prop::collection::vec(any::<u64>(), 1..40)
    ) {
        let nodes = in_zones((0..zones * each).map(|i| format!("z{}", i % zones)));
        let replicas = replicas.min(nodes.len());
        let mut cluster = Cluster::new(nodes.clone(), any_shards(&nodes, replicas, &seeds));
        cluster.balance(4);
        cluster.even_out_leaders();
        prop_assert!(differ_by(&load(&nodes, &cluster.shards, replicas)) <= 1);
        prop_assert!(differ_by(&load(&nodes, &cluster.shards, 1)) <= 1);
    }

    #[test]
    fn a_new_cluster_has_nothing_to_move(nodes in any_zones(), replicas in 1_u32..6, shards in 1_u32..40) {
        let placed = place(shards, replicas, &nodes).unwrap();
        let clock = oracle_voters(replicas, &nodes, &placed);
        let mut cluster = Cluster { clock, ..Cluster::new(nodes, placed) };
        prop_assert_eq!(cluster.plan(9), []);
        prop_assert_eq!(cluster.even_out_leaders(), 0);
    }

    /// Every other plan that ends as even has at least as many moves.
    #[test]
    fn a_node_that_joins_gets_its_share_and_nothing_else_moves(
        before in 1_usize..9, replicas in 1_u32..6, shards in 1_u32..60, most in 1_usize..9
    ) {
        let all = nodes(before + 1);
        let placed = place(shards, replicas, &all[..before]).unwrap();
        let clock = oracle_voters(replicas, &all[..before], &placed);
        let total: usize = placed.iter().map(Vec::len).sum();
        let mut cluster = Cluster { clock, ..Cluster::new(all.clone(), placed) };
        let moves = cluster.balance(most);
        prop_assert_eq!(moves.len(), total / all.len());
        prop_assert!(moves.iter().all(|one| one.to.node == all[before].name));
        prop_assert!(differ_by(&load(&all, &cluster.shards, 9)) <= 1);
        cluster.even_out_leaders();
        prop_assert!(differ_by(&load(&all, &cluster.shards, 1)) <= 1);
        let clock = &cluster.clock;
        let has_all = |shard: &&Vec<Replica>| clock.iter().all(|replica| shard.contains(replica));
        // With one replica of each shard the oracle has more replicas than any shard.
        prop_assert!(replicas < 3 || cluster.shards.iter().any(|shard| has_all(&shard)), "{:?}", clock);
    }

    #[test]
    fn bytes_even_out_until_more_would_have_to_move_than_it_is_worth(
        count in 2_usize..7, copies in 1_usize..4, sizes in prop::collection::vec((any::<u64>(), 0_u64..40), 2..24)
    ) {
        let nodes = nodes(count);
        let copies = copies.min(count);
        let (seeds, sizes): (Vec<u64>, Vec<u64>) = sizes.into_iter().unzip();
        let bytes = sizes.iter().map(|gib| gib * GIB).collect();
        let mut cluster = Cluster { bytes, ..Cluster::new(nodes.clone(), any_shards(&nodes, copies, &seeds)) };
        cluster.balance(2);
        prop_assert!(differ_by(&load(&nodes, &cluster.shards, copies)) <= 1);
        prop_assert_eq!(cluster.plan(9), [], "a plan that has ended begins again");
    }
}

#[test]
fn four_nodes_end_with_twelve_replicas_and_four_leaders_each() {
    let all = nodes(4);
    let mut cluster = Cluster::new(all.clone(), place(16, 3, &all[..3]).unwrap());
    let before = imbalance(&all, &cluster.placed());
    assert_eq!((before.copies * 100.0).round(), 33.0);
    assert_eq!(cluster.plan(1)[0].reason, Reason::Copies { from: 16, to: 0 });
    assert_eq!(cluster.balance(4).len(), 12);
    assert_eq!(cluster.even_out_leaders(), 4);
    assert_eq!(load(&all, &cluster.shards, 3), [12; 4]);
    assert_eq!(load(&all, &cluster.shards, 1), [4; 4]);
    assert_eq!(imbalance(&all, &cluster.placed()).worst(), 0.0);
}

#[test]
fn an_empty_node_shows_in_a_large_cluster() {
    let all = nodes(40);
    let cluster = Cluster::new(all.clone(), place(390, 3, &all[..39]).unwrap());
    assert_eq!(imbalance(&all, &cluster.placed()).copies, 0.25);
}

#[test]
fn a_node_in_a_new_zone_gets_a_replica_of_every_shard() {
    let all = in_zones(["a", "a", "a", "b"]);
    let mut cluster = Cluster::new(all.clone(), place(8, 3, &all[..3]).unwrap());
    let moves = cluster.balance(4);
    assert_eq!(moves.len(), 8);
    assert!(moves.iter().all(|one| one.reason == Reason::Zones && one.to.node.as_str() == "node4"));
}

/// One shard has most of the data, and its nodes are full. Small shards leave them, and the large one stays.
#[test]
fn large_shards_move_only_if_that_is_worth_it() {
    let all = nodes(2);
    let replica = |node: usize| vec![Replica { node: all[node].name.clone(), raft_id: all[node].raft_id }];
    let mut cluster = Cluster::new(all.clone(), [0, 0, 1, 1].map(replica).to_vec());
    cluster.bytes = [30, 20, 1, 1].map(|gib| gib * GIB).to_vec();
    let moves = cluster.balance(2);
    assert_eq!(moves.iter().map(|one| one.shard).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(moves[0].reason, Reason::Bytes { from: 50 * GIB, to: 2 * GIB });
    cluster.bytes = [300, 200, 10, 10].map(|kib| kib << 10).to_vec();
    cluster.shards = [0, 0, 1, 1].map(replica).to_vec();
    assert_eq!(cluster.plan(2), [], "small shards differ by chance");
}

#[test]
fn a_shard_that_cannot_move_holds_up_no_other() {
    let all = nodes(4);
    let cluster = Cluster::new(all.clone(), place(16, 3, &all[..3]).unwrap());
    let first = cluster.plan(12);
    let stuck = first[0].shard;
    let others = cluster.plan_with(12, &|shard, _| shard != stuck);
    assert_eq!(others.len(), 12);
    assert!(others.iter().all(|one| one.shard != stuck));
    assert_eq!(cluster.plan_with(12, &|_, node| node.as_str() != "node4"), []);
}
