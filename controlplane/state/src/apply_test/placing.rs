//! Shards are placed, and get more replicas.

use super::*;

#[test]
fn shards_are_placed_once_by_a_valid_plan() {
    let mut state = formed();
    for id in 1..=5 {
        apply(&mut state, &register(&format!("node{id}"), id));
    }
    apply(&mut state, &register_node(MapNode { data: false, ..node("control1", 9) }));
    let replicas = |ids: std::ops::RangeInclusive<u64>| ids.map(|id| replica(&format!("node{id}"), id)).collect();
    let plan = |shards: Vec<Vec<Replica>>, clock: Vec<Replica>| Command::Place { shards, clock, now_ms: 6 };
    let mut wrong = |command: &Command, rule: &str| {
        assert_eq!(refusal(&mut state, command), Refusal::BadPlan(rule.into()));
    };
    wrong(&place("node1", 7), "node1 is not a data node with identity 0000000000000007");
    wrong(&place("control1", 9), "control1 is not a data node with identity 0000000000000009");
    wrong(&place("node9", 9), "node9 is not a data node with identity 0000000000000009");
    wrong(&plan(vec![replicas(1..=3); 3], replicas(1..=3)), "its shard count is 3; expected 4");
    wrong(&plan(vec![replicas(1..=4); 4], replicas(1..=3)), "shard 0 has 4 replicas; expected 1 to 3");
    wrong(&plan(vec![vec![]; 4], replicas(1..=3)), "shard 0 has 0 replicas; expected 1 to 3");
    wrong(
        &plan(vec![replicas(1..=3); 4], replicas(1..=2)),
        "the timestamp oracle needs an odd number of replicas on distinct nodes (replicas: 2, nodes: 2)",
    );
    let twice = vec![replica("node1", 1); 3];
    wrong(
        &plan(vec![replicas(1..=3); 4], twice.clone()),
        "the timestamp oracle needs an odd number of replicas on distinct nodes (replicas: 3, nodes: 1)",
    );
    wrong(&plan(vec![twice; 4], replicas(1..=3)), "shard 0 has two replicas on one node");
    assert_eq!(apply(&mut state, &plan(vec![replicas(1..=3); 4], replicas(1..=5))), Outcome::Done);
    let map = state.map().unwrap();
    assert_eq!(map.shards.epoch, Epoch(1));
    assert!(map.shards.locate(0).is_some() && map.shards.locate(u64::MAX).is_some());
    assert_eq!(last_event(&state).2, "4 shards placed with 3 copies each");
    assert_eq!(refusal(&mut state, &place("node1", 1)), Refusal::Placed);
}

#[test]
fn arranging_replicas_takes_none_away() {
    let mut state = formed();
    for id in 1..=4 {
        apply(&mut state, &register(&format!("node{id}"), id));
    }
    assert_eq!(refusal(&mut state, &arrange(&[(0, &[1])], &[])), Refusal::BadPlan("shard 0 does not exist".into()));
    apply(&mut state, &place("node1", 1));
    let version = state.version;
    assert_eq!(apply(&mut state, &arrange(&[(0, &[1, 2, 3]), (1, &[2, 1])], &[1, 2, 3])), Outcome::Done);
    assert_eq!(last_event(&state).2, "5 more copies begun");
    let epochs = |state: &ClusterState| state.shards.shards.iter().map(|shard| shard.epoch.0).collect::<Vec<_>>();
    assert_eq!((state.shards.epoch, state.shards.clock_epoch, epochs(&state)), (Epoch(2), Epoch(2), vec![2, 2, 1, 1]));
    assert_eq!(state.version, version + 1);

    // Another preferred leader needs no new epoch: every replica stays on its node.
    assert_eq!(apply(&mut state, &arrange(&[(0, &[3, 1, 2])], &[])), Outcome::Done);
    assert_eq!((last_event(&state).2, epochs(&state)), ("1 leaders chosen anew", vec![2, 2, 1, 1]));
    let before = state.clone();
    assert_eq!(apply(&mut state, &arrange(&[(0, &[3, 1, 2])], &[1, 2, 3])), Outcome::Done);
    assert_eq!(state, before, "nothing is left to change");

    for (wrong, rule) in [
        (arrange(&[(0, &[1, 2])], &[]), "shard 0 would lose a replica or have two on one node"),
        (arrange(&[(0, &[1, 2, 3, 3])], &[]), "shard 0 would lose a replica or have two on one node"),
        (arrange(&[(0, &[1, 2, 3, 4])], &[]), "shard 0 would have 4 replicas; the limit is 3"),
        (arrange(&[(0, &[1, 2, 3, 9])], &[]), "node9 is not a data node with identity 0000000000000009"),
        (arrange(&[], &[1, 2, 3, 4]), "the timestamp oracle must keep its replicas and have an odd number of them"),
        (arrange(&[], &[1]), "the timestamp oracle must keep its replicas and have an odd number of them"),
    ] {
        assert_eq!(refusal(&mut state, &wrong), Refusal::BadPlan(rule.into()));
    }
}

#[test]
fn a_shard_without_a_majority_goes_on_with_what_is_left() {
    let mut state = formed();
    for id in 1..=4 {
        apply(&mut state, &register(&format!("node{id}"), id));
    }
    apply(&mut state, &place("node1", 1));
    apply(&mut state, &arrange(&[(0, &[1, 2, 3])], &[]));
    let group = |id| GroupId::shard(ShardId(id));
    assert_eq!(apply(&mut state, &accept_data_loss(&[(0, 2)])), Outcome::Done);
    assert_eq!(
        (state.shards.replicas_of(group(0)), state.shards.replicas_of(group(1)).len()),
        (&[replica("node2", 2)][..], 1)
    );
    assert_eq!(state.shards.alone_since(group(0)), Some(state.shards.epoch));
    let event = (Level::Warn, "shard 0", "goes on with the copy on node2 alone: what only node1, node3 had is lost");
    assert_eq!(last_event(&state), event);
    assert_eq!(apply(&mut state, &accept_data_loss(&[(1, 4)])), Outcome::Done);
    assert_eq!(last_event(&state).2, "begins again on node4 without documents: no copy is left");
    apply(&mut state, &arrange(&[(0, &[2, 4])], &[]));
    assert_eq!(state.shards.alone_since(group(0)), None, "it has grown again");
    let wrong = refusal(&mut state, &accept_data_loss(&[(1, 1), (9, 1)]));
    assert_eq!(wrong, Refusal::BadPlan("shard 9 does not exist or would not have exactly one replica".into()));
}
