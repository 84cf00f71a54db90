//! Every reason why an operation waits, and how far operations are.

use super::*;
use crate::failed_moves::FailedMoves;
use crate::fixture::{WALL_MS, cluster, control, current_heartbeat, join, name};
use crate::heartbeats::Heartbeat;
use phoenixmldb_proto::admin::BalanceView;
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_state::limits::EVENTS_MAX;
use phoenixmldb_state::{Command, Level, Outcome, apply};
use phoenixmldb_types::{Epoch, GENERATION, MapNode, RaftId, Settings};

const NOW: Duration = Duration::from_secs(10);

/// Heartbeats of these nodes; the others are down. The first one leads all groups, in which these replicas vote. Node4 has 41
/// of 100 entries.
fn heard(state: &ClusterState, nodes: &[u64], voters: &[u64]) -> Heartbeats {
    let mut heartbeats = Heartbeats::since(Duration::ZERO);
    for n in nodes {
        let role = if *n == nodes[0] { "leader" } else { "follower" };
        let report = |(group, _): (GroupId, &[Replica])| {
            let (role, matched) = (role.to_owned(), [(4, 41)].into());
            let (group, voters) = (group.0, voters.to_vec());
            (group, GroupReport { group, term: 1, role, voters, last_index: 100, matched, ..GroupReport::default() })
        };
        let groups = state.shards.groups().map(report).collect();
        let beat = Heartbeat { at: NOW, groups, epoch: Epoch(u64::MAX), can_vote: true, ..current_heartbeat() };
        heartbeats.record(name(*n), beat);
    }
    heartbeats
}

fn seen(state: &ClusterState, heartbeats: &Heartbeats, stalls: &Stalls, balance: &BalanceView) -> Vec<OperationView> {
    let balance = &Balance { view: balance.clone(), standstill: None };
    operations(&Operations { state, heartbeats, stalls, control: &control(), balance, now: NOW })
}

/// `remove-node3 waiting 0/3 shard 0: …`, for each operation.
fn lines(state: &ClusterState, heartbeats: &Heartbeats) -> Vec<String> {
    let line = |one: &OperationView| format!("{} {} {}/{} {}", one.id, one.state, one.done, one.all, one.waits_for);
    seen(state, heartbeats, &Stalls::default(), &BalanceView::default()).iter().map(line).collect()
}

fn done(state: &mut ClusterState, command: &Command) {
    let outcome = apply(state, command);
    assert!(!matches!(outcome, Outcome::Refused(_)), "{command:?}: {outcome:?}");
}

/// Node4 could take the replicas of node3, which is being removed.
fn removing() -> ClusterState {
    let mut state = cluster();
    join(&mut state, 4, false);
    done(&mut state, &Command::Drain { node: name(3), now_ms: WALL_MS + 7 });
    state
}

#[test]
fn a_healthy_cluster_does_nothing() {
    let state = cluster();
    assert_eq!(lines(&state, &heard(&state, &[1, 2, 3], &[1, 2, 3])), [""; 0]);
}

#[test]
fn a_removal_says_which_node_or_rule_it_waits_for() {
    let mut state = removing();
    let [all, most] = [&[1, 2, 3, 4][..], &[1, 2, 3]].map(|nodes| heard(&state, nodes, &[1, 2, 3]));
    assert_eq!(lines(&state, &all), ["remove-node3 running 0/3 "]);
    let away =
        "remove-node3 waiting 0/3 shard 0: no other node can accept a replica: node4 is not responding (and 2 more)";
    assert_eq!(lines(&state, &most), [away]);
    let mut maintained = state.clone();
    done(&mut maintained, &Command::SetMaintenance { nodes: vec![name(4)], begins: true, now_ms: 8 });
    assert!(lines(&maintained, &all)[0].contains("node4 is in maintenance"), "{:?}", lines(&maintained, &all));

    // The planner begins the moves, and the reasons are about these from then on.
    let begun = crate::replicas::steps(&state, &all, &FailedMoves::default(), NOW, 9).command.unwrap();
    done(&mut state, &begun);
    let moving = seen(&state, &all, &Stalls::default(), &BalanceView::default()).remove(0);
    let step = &moving.steps[0];
    assert_eq!((step.group.as_str(), step.from.as_str(), step.to.as_str()), ("shard 0", "node3", "node4"));
    assert_eq!((step.percent, moving.steps.len(), moving.since_ms), (41.0, 3, WALL_MS + 7));
    assert_eq!(lines(&state, &most), ["remove-node3 waiting 0/3 shard 0: node4 is not responding (and 2 more)"]);
    let mut stalls = Stalls::default();
    stalls.record(GroupId(17), "the target lags", Duration::from_secs(1));
    let stalled = seen(&state, &all, &stalls, &BalanceView::default()).remove(0);
    assert_eq!((stalled.state.as_str(), stalled.waits_for.as_str()), ("running", "shard 1: the target lags"));
    assert_eq!(stalled.steps[0].group, "shard 1", "what waits comes first");
}

#[test]
fn a_removal_waits_for_groups_without_a_leader_and_for_votes() {
    let mut state = removing();
    let mut heartbeats = heard(&state, &[1, 2, 3, 4], &[1, 2, 3]);
    let mut first = heartbeats.get(&name(1)).unwrap().clone();
    first.groups.remove(&17);
    heartbeats.record(name(1), first);
    assert_eq!(lines(&state, &heartbeats), ["remove-node3 waiting 0/3 shard 1: no leader to replicate from"]);
    for (group, _) in cluster().shards.groups() {
        let replicas = [1, 2, 4, 3].map(|n| Replica { node: name(n), raft_id: phoenixmldb_types::RaftId(n) });
        let (from, replicas) = (replicas[3].clone(), replicas.to_vec());
        let moves = vec![phoenixmldb_state::Relocation { group, from: from.clone(), replicas }];
        done(&mut state, &Command::BeginMoves { moves, reason: String::new(), now_ms: 9 });
        done(&mut state, &Command::EndMove { group, from, now_ms: 9 });
    }
    assert_eq!(lines(&state, &heard(&state, &[1, 2, 3], &[1, 2, 4])), ["remove-node3 running 3/3 "]);
    let needed = "remove-node3 waiting 3/3 control: its vote is needed while other voters are not responding: node2";
    assert_eq!(lines(&state, &heard(&state, &[1, 3], &[1, 2, 4])), [needed]);
}

#[test]
fn a_lost_disk_is_rebuilt_under_the_name_of_its_node() {
    let mut state = cluster();
    join(&mut state, 4, false);
    let former = phoenixmldb_types::NodeName::parse("node3-old").unwrap();
    done(&mut state, &Command::ReplaceDisk { node: name(3), former, now_ms: 5 });
    let found = seen(&state, &heard(&state, &[1, 2, 4], &[1, 2, 3]), &Stalls::default(), &BalanceView::default());
    let one = &found[0];
    assert_eq!((one.id.as_str(), one.node.as_str(), one.all, one.since_ms), ("rebuild-node3", "node3", 3, 5));
}

#[test]
fn removals_and_lost_disks_outlast_their_events() {
    let mut state = cluster();
    done(&mut state, &Command::raise_generation(GENERATION, 1));
    (4..=5).for_each(|n| join(&mut state, n, false));
    let former = NodeName::parse("node3-old").unwrap();
    done(&mut state, &Command::ReplaceDisk { node: name(3), former: former.clone(), now_ms: 5 });
    done(&mut state, &Command::Drain { node: name(2), now_ms: 6 });
    for _ in 0..EVENTS_MAX {
        let (subject, text, by) = ("shard 0".to_owned(), "busy".to_owned(), "control".to_owned());
        done(&mut state, &Command::Record { level: Level::Info, subject, text, by, now_ms: 7 });
    }
    let mut state = ClusterState::from_bytes(&state.to_bytes()).unwrap();

    let found = seen(&state, &heard(&state, &[1, 2, 4, 5], &[1, 2, 3]), &Stalls::default(), &BalanceView::default());
    let found = Vec::from_iter(found.iter().map(|one| (one.id.as_str(), one.since_ms)));
    assert_eq!(found, [("remove-node2", 6), ("rebuild-node3", 5)]);
    assert_eq!(Vec::from_iter(state.awaited_nodes()), [&name(3)]);

    let node = MapNode { name: name(3), raft_id: RaftId(33), ..state.nodes[&former].node.clone() };
    done(&mut state, &Command::Register { node, version: String::new(), now_ms: 8 });
    assert_eq!((state.awaited_nodes().count(), state.lost_disk_of(&former)), (0, Some("node3")));
}

#[test]
fn maintenance_is_ready_when_the_node_leads_nothing() {
    let mut state = cluster();
    done(&mut state, &Command::SetMaintenance { nodes: vec![name(1)], begins: true, now_ms: 5 });
    let all = heard(&state, &[1, 2, 3], &[]);
    assert_eq!(lines(&state, &all), ["maintenance-node1 running 0/4 "]);
    let why = "maintenance-node1 waiting 0/4 shard 0: no other replica can currently become leader (and 3 more)";
    assert_eq!(lines(&state, &heard(&state, &[1], &[])), [why]);

    done(&mut state, &Command::SetMaintenance { nodes: vec![name(1)], begins: false, now_ms: 6 });
    done(&mut state, &Command::SetMaintenance { nodes: vec![name(2)], begins: true, now_ms: 7 });
    assert_eq!(lines(&state, &all), ["maintenance-node2 ready 4/4 "]);
    let warning =
        |heard: &Heartbeats| seen(&state, heard, &Stalls::default(), &BalanceView::default()).remove(0).warning;
    assert_eq!(warning(&all), "");
    let alone = "shard 0 (and 3 more) cannot accept writes while node2 is stopped";
    assert_eq!(warning(&heard(&state, &[1, 2], &[])), alone);
    let stopped = "the replicas on node2 will not be re-replicated until maintenance ends";
    assert_eq!(warning(&heard(&state, &[1, 3], &[])), stopped);
}

#[test]
fn maintenance_is_not_ready_before_the_node_has_reported() {
    let mut state = cluster();
    done(&mut state, &Command::SetMaintenance { nodes: vec![name(2)], begins: true, now_ms: 5 });
    let just_elected = lines(&state, &Heartbeats::since(NOW));
    assert!(just_elected[0].starts_with("maintenance-node2 waiting 1/4 "), "{just_elected:?}");
    let long_silent = lines(&state, &Heartbeats::since(Duration::ZERO));
    assert_eq!(long_silent[0], "maintenance-node2 ready 4/4 ");
}

#[test]
fn balancing_says_what_the_balancer_says() {
    let mut state = cluster();
    let heartbeats = heard(&state, &[1, 2, 3], &[]);
    let mut set = |balancing, text: &str| {
        let (text, by) = (text.to_owned(), "operator".to_owned());
        done(&mut state, &Command::SetBalancing { balancing, text, by, now_ms: 9 });
        state.clone()
    };
    let view = |state: &ClusterState, waits_for: &str| {
        let balance = BalanceView { waits_for: waits_for.to_owned(), ..BalanceView::default() };
        let found = seen(state, &heartbeats, &Stalls::default(), &balance).into_iter().next();
        found.map(|one| (one.id, one.state, one.waits_for, one.since_ms))
    };
    let running = set(Balancing::Running { moves_max: 4 }, "rebalancing begins: requested by an operator");
    let (id, word) = ("rebalance".to_owned(), "running".to_owned());
    assert_eq!(view(&running, ""), Some((id.clone(), word, String::new(), 9)));
    let paused = set(Balancing::Paused, "rebalancing is paused");
    assert_eq!(view(&paused, ""), None, "there is nothing to do");
    let why = "rebalancing was paused by an operator";
    assert_eq!(view(&paused, why), Some((id, "waiting".to_owned(), why.to_owned(), 9)));
}

#[test]
fn shards_with_too_few_or_too_many_replicas_are_an_operation() {
    let mut state = cluster();
    let all = heard(&state, &[1, 2, 3], &[1, 2, 3]);
    let set = |state: &mut ClusterState, replication_factor| {
        let settings = Settings { replication_factor, ..state.settings.clone() };
        done(state, &Command::SetSettings { settings, now_ms: WALL_MS + 9 });
    };
    set(&mut state, 4);
    let full = "copies waiting 6/8 shard 0: every data node already holds a replica; add a data node (and 1 more)";
    assert_eq!(lines(&state, &all), [full]);
    join(&mut state, 4, false);
    assert_eq!(lines(&state, &heard(&state, &[1, 2, 3, 4], &[1, 2, 3])), ["copies running 6/8 "]);
    set(&mut state, 2);
    assert_eq!(lines(&state, &all), ["copies running 4/6 "]);
    let since = seen(&state, &all, &Stalls::default(), &BalanceView::default())[0].since_ms;
    assert_eq!(since, WALL_MS + 9);
}
