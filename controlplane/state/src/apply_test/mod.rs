//! What commands do. Here are those about settings, events and leaders, and the helpers that all these tests share.

#![allow(clippy::unwrap_used)]

mod access;
mod any_commands;
mod balancing;
mod containers;
mod disasters;
mod formats;
mod nodes;
mod placing;
mod renames;
mod restores;
mod splitting;

use crate::limits::{CALLS_MAX, CONTAINERS_MAX, EVENT_TEXT_BYTES_MAX, EVENTS_MAX, NODES_MAX};
use crate::{
    Arrangement, Backup, Balancing, ClusterState, Command, CompleteIndexes, Finding, Inconsistency, LeaderChange,
    Level, NodeState, Outcome, Refusal, Relocation, apply,
};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{
    CallId, ClusterId, ClusterMap, Code, ContainerId, ContainerName, Epoch, GroupId, Index, IndexChange,
    IndexDefinition, MapContainer, MapNode, NodeName, RaftId, SecurityLevel, Settings, ShardId, ShardKeyPath,
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

fn name(text: &str) -> NodeName {
    NodeName::parse(text).unwrap()
}

fn form() -> Command {
    let settings = Settings { shard_count: 4, max_shard_bytes: 0, ..Settings::default() };
    let cluster_id = ClusterId::parse("my-cluster").unwrap();
    Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 }
}

fn node(text: &str, raft_id: u64) -> MapNode {
    MapNode {
        name: name(text),
        raft_id: RaftId(raft_id),
        client_address: format!("{text}:5432"),
        peer_address: format!("{text}:5433"),
        controller: true,
        data: true,
        zone: String::new(),
    }
}

fn register_node(node: MapNode) -> Command {
    Command::Register { node, version: "0.1.0".into(), now_ms: 2 }
}

fn register(text: &str, raft_id: u64) -> Command {
    register_node(node(text, raft_id))
}

fn create(text: &str, strip_whitespace: bool, if_not_exists: bool) -> Command {
    let name = ContainerName::parse(text).unwrap();
    Command::CreateContainer {
        name,
        strip_whitespace,
        shard_key_path: None,
        indexes: BTreeSet::new(),
        placement: Default::default(),
        if_not_exists,
        call_id: None,
        now_ms: 3,
    }
}

fn delete(text: &str, if_exists: bool) -> Command {
    Command::DeleteContainer {
        name: ContainerName::parse(text).unwrap(),
        if_exists,
        at: None,
        call_id: None,
        now_ms: 5,
    }
}

fn index(definition: &str) -> IndexDefinition {
    IndexDefinition::parse(definition).unwrap()
}

fn change_indexes(container: &str, change: IndexChange) -> Command {
    Command::ChangeIndexes { container: ContainerName::parse(container).unwrap(), change, call_id: None, now_ms: 24 }
}

/// Gives a command the id of its call.
fn called(id: u128, mut command: Command) -> Command {
    match &mut command {
        Command::CreateContainer { call_id, .. }
        | Command::DeleteContainer { call_id, .. }
        | Command::RenameContainer { call_id, .. }
        | Command::ChangeIndexes { call_id, .. } => {
            *call_id = Some(CallId(id));
        }
        other => panic!("{other:?} is never repeated"),
    }
    command
}

fn replica(text: &str, raft_id: u64) -> Replica {
    Replica { node: name(text), raft_id: RaftId(raft_id) }
}

/// All shards and the oracle on one node.
fn place(text: &str, raft_id: u64) -> Command {
    let copy = replica(text, raft_id);
    Command::Place { shards: vec![vec![copy.clone()]; 4], clock: vec![copy], now_ms: 6 }
}

fn forget(text: &str) -> Command {
    Command::Forget { node: name(text), now_ms: 7 }
}

fn announce(text: &str) -> Command {
    Command::Announce { node: name(text), now_ms: 7 }
}

/// A node that holds data and has no vote.
fn data_node(text: &str, raft_id: u64) -> Command {
    register_node(MapNode { controller: false, ..node(text, raft_id) })
}

fn becomes(text: &str, state: NodeState, now_ms: u64) -> Command {
    let reason = if state == NodeState::Healthy { String::new() } else { "no heartbeat for 4 s".to_owned() };
    Command::NodeStateChanged { node: name(text), state, reason, now_ms }
}

fn set(settings: Settings) -> Command {
    Command::SetSettings { settings, now_ms: 8 }
}

fn formed() -> ClusterState {
    let mut state = ClusterState::default();
    assert_eq!(apply(&mut state, &form()), Outcome::Done);
    state
}

/// Applies a command that has to be refused without a change.
fn refusal(state: &mut ClusterState, command: &Command) -> Refusal {
    let before = state.clone();
    let Outcome::Refused(refusal) = apply(state, command) else { panic!("{command:?} was not refused") };
    assert_eq!(*state, before);
    refusal
}

fn last_event(state: &ClusterState) -> (Level, &str, &str) {
    let event = state.events.back().unwrap();
    (event.level, &event.subject, &event.text)
}

#[test]
fn a_cluster_is_formed_first_and_once() {
    let mut state = ClusterState::default();
    assert_eq!(refusal(&mut state, &create("orders", false, false)), Refusal::NotFormed);
    assert_eq!(state.map(), None);
    assert_eq!(apply(&mut state, &form()), Outcome::Done);
    let version = state.version;
    assert_eq!(apply(&mut state, &form()), Outcome::Done);
    assert_eq!(state.version, version, "a new leader may form it again");
    let Command::Form { cluster_id, settings, .. } = form() else { panic!() };
    let other = Command::Form { cluster_id, incarnation: "another".into(), settings, now_ms: 1 };
    assert_eq!(refusal(&mut state, &other), Refusal::Formed("my-cluster".into()));
}

#[test]
fn forming_refuses_invalid_settings() {
    let settings = Settings { shard_count: 0, ..Settings::default() };
    let cluster_id = ClusterId::parse("c").unwrap();
    let form = Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 };
    let refusal = refusal(&mut ClusterState::default(), &form);
    assert_eq!(
        (refusal.code(), refusal.to_string().as_str()),
        (Code::InvalidArgument, "sharding.shardCount: 0 is not between 1 and 4096")
    );
}

/// Replicas of shards on `node1`, `node2`, … by number, and of the oracle.
fn arrange(shards: &[(u32, &[u64])], clock: &[u64]) -> Command {
    let copies = |ids: &[u64]| ids.iter().map(|id| replica(&format!("node{id}"), *id)).collect::<Vec<_>>();
    let shards = shards.iter().map(|(shard, ids)| Arrangement { shard: ShardId(*shard), replicas: copies(ids) });
    Command::Arrange { shards: shards.collect(), clock: copies(clock), now_ms: 12 }
}

/// Leaves shards with one replica each, on the node of this number.
fn accept_data_loss(shards: &[(u32, u64)]) -> Command {
    let alone = |(shard, id): &(u32, u64)| Arrangement {
        shard: ShardId(*shard),
        replicas: vec![replica(&format!("node{id}"), *id)],
    };
    Command::AcceptDataLoss { shards: shards.iter().map(alone).collect(), now_ms: 23 }
}

#[test]
fn settings_keep_their_rules_and_the_number_of_shards() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    let settings = Settings { heartbeat_ms: 60, shard_count: 8, ..state.settings.clone() };
    assert_eq!(apply(&mut state, &set(settings.clone())), Outcome::Done);
    assert_eq!(last_event(&state).2, "settings changed: shard_count 4 -> 8, heartbeat_ms 50 -> 60");
    assert_eq!(state.map().unwrap().settings, settings);
    let before = state.clone();
    assert_eq!(apply(&mut state, &set(settings.clone())), Outcome::Done);
    assert_eq!(state, before);
    let wrong = refusal(&mut state, &set(Settings { heartbeat_ms: 0, ..settings.clone() }));
    assert_eq!(wrong.to_string(), "raft.heartbeatInterval: must be greater than 0");
    assert_eq!(apply(&mut state, &set(Settings { shard_count: 4, ..settings.clone() })), Outcome::Done);
    assert_eq!(apply(&mut state, &place("node1", 1)), Outcome::Done);
    let fixed = refusal(&mut state, &set(settings));
    assert_eq!(fixed.to_string(), "shard_count 8: it is 4, and fixed once shards are placed");
}

#[test]
fn events_have_no_gaps_and_the_oldest_are_dropped() {
    let mut state = formed();
    let record = |now_ms: u64, text: String| Command::Record {
        level: Level::Error,
        subject: "shard 7".into(),
        text,
        by: "raft".into(),
        now_ms,
    };
    for n in 0..2 * EVENTS_MAX as u64 {
        apply(&mut state, &record(n, n.to_string()));
    }
    assert_eq!(state.events.len(), EVENTS_MAX);
    assert_eq!(state.events.front().unwrap().id, EVENTS_MAX as u64 + 2);
    assert_eq!(state.events.back().unwrap().id, 2 * EVENTS_MAX as u64 + 1);
    apply(&mut state, &record(0, "ü".repeat(EVENT_TEXT_BYTES_MAX)));
    let (_, _, text) = last_event(&state);
    assert!(text.len() <= EVENT_TEXT_BYTES_MAX && text.ends_with("ü…"), "{text}");
    assert_eq!(state.check(), Ok(()));
}

#[test]
fn nodes_and_containers_are_bounded() {
    let mut state = formed();
    for n in 0..NODES_MAX as u64 {
        assert_eq!(apply(&mut state, &register(&format!("node{n}"), n)), Outcome::Done);
    }
    let refused = refusal(&mut state, &register("more", u64::MAX));
    assert_eq!(
        (refused.code(), refused.to_string().as_str()),
        (Code::TooLarge, "the limit of 1000 nodes has been reached")
    );
    let mut state = formed();
    for n in 0..CONTAINERS_MAX {
        assert!(matches!(apply(&mut state, &create(&format!("c{n}"), false, false)), Outcome::Container(_, true)));
    }
    assert_eq!(refusal(&mut state, &create("more", false, false)).code(), Code::TooLarge);
    assert!(matches!(apply(&mut state, &create("c0", false, true)), Outcome::Container(_, false)));
}

fn checked(found: &[(u32, &str)], now_ms: u64) -> Command {
    let finding = |(shard, text): &(u32, &str)| Finding { shard: ShardId(*shard), difference: (*text).to_owned() };
    Command::ShardsChecked { findings: found.iter().map(finding).collect(), now_ms }
}

#[test]
fn differing_replicas_are_remembered_until_equal() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    apply(&mut state, &place("node1", 1));
    let (version, before) = (state.version, state.next_event);
    assert_eq!(apply(&mut state, &checked(&[(0, ""), (1, "node3 differs")], 20)), Outcome::Done);
    assert_eq!(last_event(&state), (Level::Error, "shard 1", "copies differ: node3 differs"));
    apply(&mut state, &checked(&[(1, "node2 and node3 differ")], 30));
    let known = Inconsistency { difference: "node2 and node3 differ".into(), since_ms: 20 };
    assert_eq!(state.inconsistent, BTreeMap::from([(ShardId(1), known)]));
    apply(&mut state, &checked(&[(99, "nobody has this shard")], 35));
    apply(&mut state, &checked(&[(0, "")], 40));
    assert_eq!(state.inconsistent.len(), 1, "only a comparison of the same shard clears it");
    assert_eq!(state.next_event, before + 1, "found once");
    apply(&mut state, &checked(&[(1, "")], 50));
    assert_eq!(last_event(&state), (Level::Info, "shard 1", "all copies are equal again"));
    assert!(state.inconsistent.is_empty() && state.check().is_ok());
    assert_eq!(state.version, version, "nodes do not have to know");
}

fn leads(group: GroupId, leader: &str, term: u64, after: Option<(&str, u64, u64)>) -> Command {
    let change = LeaderChange {
        group,
        leader: NodeName::parse(leader).unwrap(),
        term,
        before: after.map(|(before, ..)| NodeName::parse(before).unwrap()),
        silent_ms: after.map(|(_, silent_ms, _)| silent_ms),
        election_ms: after.map(|(.., election_ms)| election_ms),
    };
    Command::LeadersChanged { changes: vec![change], now_ms: 10 }
}

#[test]
fn a_change_of_leader_is_one_event() {
    let mut state = ClusterState::default();
    apply(&mut state, &form());
    let mut told = |command: &Command| {
        let before = state.next_event;
        assert_eq!(apply(&mut state, command), Outcome::Done);
        let new = state.events.iter().filter(|event| event.id >= before);
        new.map(|event| format!("{}: {}", event.subject, event.text)).collect::<Vec<_>>()
    };
    let shard = GroupId::shard(ShardId(7));
    assert_eq!(told(&leads(shard, "node1", 1, None)), [""; 0]);
    let lost = leads(shard, "node2", 2, Some(("node1", 230, 9)));
    assert_eq!(told(&lost), ["shard 7: leader node1→node2 in term 2: heartbeats lost for 230 ms, elected in 9 ms"]);
    assert_eq!(told(&lost), [""; 0], "another control leader has recorded it");
    let given = leads(shard, "node1", 3, Some(("node2", 20, 4)));
    assert_eq!(told(&given), ["shard 7: leader node2→node1 in term 3: handed over"]);
    assert_eq!(told(&leads(shard, "node3", 4, None)), ["shard 7: leader node1→node3 in term 4"]);
    assert_eq!(told(&leads(GroupId::CONTROL, "node1", 5, None)), [""; 0]);
    assert_eq!(
        told(&leads(GroupId::CONTROL, "node2", 6, Some(("node1", 251, 12)))),
        [
            "control: heartbeat lost node1→node2",
            "control: election timeout on node2 after 251 ms without a leader",
            "control: new leader node2 in term 6, after node1, elected in 12 ms",
        ]
    );
}
