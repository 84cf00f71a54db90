//! Groups get the replicas that they lack, and lose those that they do not need.

use super::*;
use crate::fixture::{current_heartbeat, join, name};
use crate::heartbeats::Heartbeat;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_state::{Balancing, apply};
use phoenixmldb_types::{ClusterId, Epoch, MapNode, RaftId, Settings};

const NOW: Duration = Duration::from_secs(1);

/// No move has failed before.
fn steps(state: &ClusterState, heartbeats: &Heartbeats, now: Duration, now_ms: u64) -> Steps {
    super::steps(state, heartbeats, &FailedMoves::default(), now, now_ms)
}

/// Four shards on the first node. Balancing is paused.
fn cluster() -> ClusterState {
    let mut state = ClusterState { balancing: Balancing::Paused, ..ClusterState::default() };
    let settings = Settings { shard_count: 4, ..Settings::default() };
    let cluster_id = ClusterId::parse("c").unwrap();
    apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
    join(&mut state, 1, true);
    let replica = Replica { node: name(1), raft_id: RaftId(1) };
    let placed = Command::Place { shards: vec![vec![replica.clone()]; 4], clock: vec![replica], now_ms: 1 };
    apply(&mut state, &placed);
    state
}

/// Heartbeats of `nodes` nodes. The first node leads every group, with these voters.
fn sent(nodes: u64, voters: &[u64]) -> Heartbeats {
    let mut heartbeats = Heartbeats::since(Duration::ZERO);
    let report = |group: u32| {
        let role = "leader".to_owned();
        (group, GroupReport { group, term: 1, role, voters: voters.to_vec(), ..GroupReport::default() })
    };
    let groups = (16..20).chain([GroupId::ORACLE.0]).map(report).collect();
    let epoch = Epoch(u64::MAX);
    heartbeats.record(name(1), Heartbeat { at: NOW, groups, epoch, ..current_heartbeat() });
    (2..=nodes).for_each(|n| heartbeats.record(name(n), Heartbeat { at: NOW, epoch, ..current_heartbeat() }));
    heartbeats
}

/// Five nodes, and three replicas of each group on the first three.
fn grown() -> ClusterState {
    let mut state = cluster();
    (2..=3).for_each(|n| join(&mut state, n, false));
    let begun = steps(&state, &sent(3, &[1]), NOW, 5).command.unwrap();
    apply(&mut state, &begun);
    (4..=5).for_each(|n| join(&mut state, n, false));
    state
}

/// Heartbeats as in [`sent`], but the nodes `lost` have been silent since then, and long enough to count as lost.
fn without(lost: &[u64], voters: &[u64]) -> (Heartbeats, Duration) {
    let later = NOW + Duration::from_secs(300);
    let mut heartbeats = sent(5, voters);
    for n in (1..=5).filter(|n| !lost.contains(n)) {
        let last = heartbeats.get(&name(n)).unwrap().clone();
        heartbeats.record(name(n), Heartbeat { at: later, ..last });
    }
    (heartbeats, later)
}

#[test]
fn a_new_node_gets_replicas_until_all_of_them_vote() {
    let mut state = cluster();
    assert_eq!(steps(&state, &sent(1, &[1]), NOW, 5), Steps::default(), "there is no other node");
    join(&mut state, 2, false);
    join(&mut state, 3, false);
    let unknown = steps(&state, &sent(1, &[1]), NOW, 5);
    assert_eq!(unknown, Steps::default(), "they have sent no heartbeat");
    let begun = steps(&state, &sent(3, &[1]), NOW, 5).command.unwrap();
    apply(&mut state, &begun);
    assert!(state.shards.shards.iter().all(|shard| shard.replicas.len() == 3), "{:?}", state.shards);
    assert_eq!(state.shards.clock.len(), 3);

    let mut unaware = sent(3, &[1]);
    unaware.record(name(3), Heartbeat { at: NOW, ..current_heartbeat() });
    assert_eq!(steps(&state, &unaware, NOW, 5), Steps::default(), "the third has an old map");
    let next = steps(&state, &sent(3, &[1]), NOW, 5);
    assert_eq!((next.changes.len(), next.command), (5, None), "four shards and the clock");
    assert_eq!((next.changes[0].voters.len(), &next.changes[0].old_replica), (3, &None));
    assert_eq!(steps(&state, &sent(3, &[1, 2, 3]), NOW, 5), Steps::default(), "all of them vote");
}

/// Until it ends, the group needs a majority of the old and of the new voters.
#[test]
fn an_unfinished_change_of_members_is_requested_again() {
    let state = grown();
    let mut heartbeats = sent(5, &[1, 2, 3]);
    assert_eq!(steps(&state, &heartbeats, NOW, 5).changes, []);
    let mut leader = heartbeats.get(&name(1)).unwrap().clone();
    leader.groups.entry(17).and_modify(|report| report.joint = true);
    heartbeats.record(name(1), leader);
    let left = steps(&state, &heartbeats, NOW, 5).changes;
    assert_eq!(
        left.iter().map(|change| (change.group.0, change.old_replica.is_some())).collect::<Vec<_>>(),
        [(17, false)]
    );
}

/// The leader of each group reports the voters that it is to have.
fn agree(heartbeats: &mut Heartbeats, state: &ClusterState) {
    let mut leader = heartbeats.get(&name(1)).unwrap().clone();
    for (group, _) in state.shards.groups() {
        let voters = state.voters(group).map(|replica| replica.raft_id.0).collect();
        leader.groups.entry(group.0).and_modify(|report| report.voters = voters);
    }
    heartbeats.record(name(1), leader);
}

#[test]
fn nothing_is_begun_while_a_group_has_no_leader() {
    let mut state = cluster();
    join(&mut state, 2, false);
    let mut heartbeats = sent(2, &[1]);
    let mut first = heartbeats.get(&name(1)).unwrap().clone();
    first.groups.remove(&17);
    heartbeats.record(name(1), first);
    assert_eq!(steps(&state, &heartbeats, NOW, 5), Steps::default());
}

#[test]
fn the_replicas_of_a_lost_node_are_replaced() {
    let mut state = grown();
    let (mut heartbeats, later) = without(&[3], &[1, 2, 3]);
    let just_before = later - Duration::from_secs(1);
    assert_eq!(steps(&state, &heartbeats, just_before, 5), Steps::default(), "the node may come back");
    let Steps { changes, command: Some(begun), .. } = steps(&state, &heartbeats, later, 5) else { panic!() };
    assert_eq!(changes, []);
    apply(&mut state, &begun);
    assert_eq!(state.moves.len(), 5, "four shards and the clock");
    assert_eq!(state.events.back().unwrap().text, "5 copies leave node3: no heartbeat for 300 s");

    let next = steps(&state, &heartbeats, later, 5);
    assert_eq!((next.changes.len(), next.command), (5, None));
    assert!(next.changes.iter().all(|change| change.old_replica.is_none()), "the old copy still votes");
    agree(&mut heartbeats, &state);
    for change in steps(&state, &heartbeats, later, 5).changes {
        assert_eq!((change.voters.len(), change.old_replica.clone().unwrap().node), (3, name(3)));
        assert!(change.voters.iter().all(|replica| replica.node != name(3)));
        apply(&mut state, &Command::EndMove { group: change.group, from: change.old_replica.unwrap(), now_ms: 6 });
    }
    assert!(!state.holds_replicas(&name(3)) && state.replicas_on(&name(4)) + state.replicas_on(&name(5)) == 5);

    assert_eq!(steps(&state, &heartbeats, later, 7), Steps::default());
}

#[test]
fn a_node_is_removed_once_its_replicas_have_moved() {
    let mut state = grown();
    apply(&mut state, &Command::SetDraining { node: name(3), draining: true, now_ms: 5 });
    let heartbeats = sent(5, &[1, 2, 3]);
    let begun = steps(&state, &heartbeats, NOW, 5).command.unwrap();
    apply(&mut state, &begun);
    assert_eq!(state.events.back().unwrap().text, "5 copies leave node3: the node is being removed");
    for (group, one) in state.moves.clone() {
        apply(&mut state, &Command::EndMove { group, from: one.from, now_ms: 6 });
    }
    let last = steps(&state, &heartbeats, NOW, 7).command;
    assert_eq!(last, Some(Command::Forget { node: name(3), now_ms: 7 }));
}

#[test]
fn nodes_without_shards_have_no_replica_of_the_oracle() {
    let mut state = grown();
    assert_eq!(steps(&state, &sent(5, &[1, 2, 3]), NOW, 5), Steps::default());
    let five: Vec<Replica> = [4, 1, 5, 2, 3].map(|n| Replica { node: name(n), raft_id: RaftId(n) }).to_vec();
    apply(&mut state, &Command::Arrange { shards: Vec::new(), clock: five, now_ms: 5 });
    let mut left = Vec::new();
    while let Some(command) = steps(&state, &sent(5, &[1, 2, 3, 4, 5]), NOW, 5).command {
        apply(&mut state, &command);
        for (group, one) in state.moves.clone() {
            assert_eq!((group, one.to), (GroupId::ORACLE, None));
            apply(&mut state, &Command::EndMove { group, from: one.from, now_ms: 6 });
            left.push(state.shards.clock.len());
        }
    }
    assert_eq!(left, [4, 3], "four votes bear no more than three");
    assert!(
        (1..=3).all(|n| state.shards.clock.iter().any(|replica| replica.node == name(n))),
        "{:?}",
        state.shards.clock
    );
}

#[test]
fn a_new_disk_takes_over_every_replica_of_the_lost_one() {
    let mut state = cluster();
    (2..=3).for_each(|n| join(&mut state, n, false));
    let begun = steps(&state, &sent(3, &[1]), NOW, 5).command.unwrap();
    apply(&mut state, &begun);
    let former = NodeName::parse("node3-old").unwrap();
    apply(&mut state, &Command::ReplaceDisk { node: name(3), former: former.clone(), now_ms: 6 });
    let waits = steps(&state, &sent(2, &[1, 2, 3]), NOW, 7);
    assert_eq!(waits.command, None, "the timestamp oracle would have two copies, and bear no loss");
    let node = MapNode { raft_id: RaftId(9), ..state.nodes[&former].node.clone() };
    let node = MapNode { name: name(3), ..node };
    apply(&mut state, &Command::Register { node, version: String::new(), now_ms: 8 });
    let begun = steps(&state, &sent(3, &[1, 2, 3]), NOW, 9).command.unwrap();
    apply(&mut state, &begun);
    let is_replaced = |one: &Move| one.from.node == former && one.to.as_ref().is_some_and(|to| to.raft_id == RaftId(9));
    assert_eq!((state.moves.len(), state.moves.values().all(is_replaced)), (5, true), "four shards and the clock");
}

#[test]
fn shards_lose_replicas_when_they_are_to_have_fewer() {
    let mut state = grown();
    let settings = Settings { replication_factor: 2, ..state.settings.clone() };
    apply(&mut state, &Command::SetSettings { settings, now_ms: 5 });
    let begun = steps(&state, &sent(5, &[1, 2, 3]), NOW, 5).command.unwrap();
    apply(&mut state, &begun);
    let gone: Vec<&Move> = state.moves.values().collect();
    assert_eq!((gone.len(), gone.iter().all(|one| one.to.is_none())), (4, true), "one of each shard");
    for (group, one) in state.moves.clone() {
        apply(&mut state, &Command::EndMove { group, from: one.from, now_ms: 6 });
    }
    assert!(state.shards.shards.iter().all(|shard| shard.replicas.len() == 2));
    let counts = [1, 2, 3].map(|n| {
        state.shards.shards.iter().filter(|shard| shard.replicas.iter().any(|replica| replica.node == name(n))).count()
    });
    assert!(counts.iter().all(|count| (2..=3).contains(count)), "as even as before: {counts:?}");
}

#[test]
fn a_move_is_turned_back_when_the_new_replica_is_lost() {
    let mut state = grown();
    let (heartbeats, later) = without(&[3], &[1, 2, 3]);
    let begun = steps(&state, &heartbeats, later, 5).command.unwrap();
    apply(&mut state, &begun);
    let (heartbeats, later) = without(&[3, 4, 5], &[1, 2, 4, 5]);
    assert_eq!(steps(&state, &heartbeats, later, 5).command, None, "the new copies vote");
    let (heartbeats, later) = without(&[3, 4, 5], &[1, 2, 3]);
    let back = steps(&state, &heartbeats, later, 5).command.unwrap();
    apply(&mut state, &back);
    assert!(state.moves.values().all(|one| one.from.node > name(3) && one.to.as_ref().unwrap().node == name(3)));
    let next = steps(&state, &heartbeats, later, 5);
    assert_eq!((next.changes.len(), next.command), (5, None), "the moves are turned back once");
}

#[test]
fn a_node_in_maintenance_does_not_come_to_lead_when_replicas_go() {
    let mut state = grown();
    apply(&mut state, &Command::SetMaintenance { nodes: vec![name(2)], begins: true, now_ms: 6 });
    // Two replicas are enough from now on, and the one that led has just gone: that of node2 is the next one.
    let settings = Settings { replication_factor: 2, ..state.settings.clone() };
    apply(&mut state, &Command::SetSettings { settings, now_ms: 7 });
    let replica = |n: u64| Replica { node: name(n), raft_id: RaftId(n) };
    let placed = &mut state.shards.shards;
    placed.iter_mut().for_each(|shard| shard.replicas = vec![replica(1), replica(3)]);
    placed[2].replicas = vec![replica(2), replica(3)];
    let shard = placed[2].id;
    let next = steps(&state, &sent(5, &[1, 2, 3]), NOW, 8).command;
    let shards = vec![Arrangement { shard, replicas: vec![replica(3), replica(2)] }];
    assert_eq!(next, Some(Command::Arrange { shards, clock: Vec::new(), now_ms: 8 }));
}

#[test]
fn repair_avoids_nodes_without_disk_space() {
    let fill_disk = |heartbeats: &mut Heartbeats, n: u64| {
        let load =
            NodeLoad { disk_total_bytes: 1 << 30, disk_used_bytes: 1 << 30, read_only: true, ..NodeLoad::default() };
        let last = heartbeats.get(&name(n)).unwrap().clone();
        heartbeats.record(name(n), Heartbeat { load, ..last });
    };
    let mut state = grown();
    let (mut heartbeats, now) = without(&[3], &[1, 2, 3]);
    fill_disk(&mut heartbeats, 4);
    let begun = steps(&state, &heartbeats, now, 5).command.unwrap();
    apply(&mut state, &begun);
    assert_eq!(state.replicas_on(&name(4)), 0);
    assert!(state.replicas_on(&name(5)) >= 4);

    fill_disk(&mut heartbeats, 5);
    let cancelled = steps(&state, &heartbeats, now, 5);
    assert!(cancelled.changes.is_empty(), "no replica on a full disk gets a vote");
    assert!(matches!(cancelled.command, Some(Command::BeginMoves { reason, .. }) if reason.contains(LACKS_SPACE)));
    let planner = Planner { state: &grown(), heartbeats: &heartbeats, now };
    assert!(planner.why_no_target(GroupId(16)).ends_with("node5 does not have enough free disk space"));
}
