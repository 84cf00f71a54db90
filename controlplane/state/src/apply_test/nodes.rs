//! Nodes register, go down, come back and are removed.

use super::*;

#[test]
fn a_name_stays_with_its_disk_and_a_disk_with_its_name() {
    let mut state = formed();
    assert_eq!(apply(&mut state, &register("node1", 1)), Outcome::Done);
    let before = state.clone();
    assert_eq!(apply(&mut state, &register("node1", 1)), Outcome::Done);
    assert_eq!(state, before, "registering again changes nothing");
    let other_disk = refusal(&mut state, &register("node1", 2));
    assert_eq!(other_disk.code(), Code::IdentityMismatch);
    assert!(other_disk.to_string().contains("already a member at node1:5433"), "{other_disk}");
    let other_name = refusal(&mut state, &register("node2", 1));
    assert!(other_name.to_string().contains("belongs to node \"node1\""), "{other_name}");
    let is_member = |text: &str, disk: u64| state.is_member(&name(text), RaftId(disk));
    assert_eq!((is_member("node1", 1), is_member("node2", 1)), (Ok(true), Ok(false)));
    assert_eq!(is_member("node1", 2), Err(other_disk));
}

#[test]
fn a_node_keeps_its_identity_at_a_new_address() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    apply(&mut state, &becomes("node1", NodeState::Healthy, 20));
    let (version, since_ms) = (state.version, state.nodes[&name("node1")].since_ms);
    let moved = MapNode { peer_address: "10.0.0.9:5433".into(), ..node("node1", 1) };
    assert_eq!(apply(&mut state, &register_node(moved)), Outcome::Done);
    assert_eq!(last_event(&state), (Level::Info, "node1", "moved from node1:5433 to 10.0.0.9:5433"));
    assert_eq!(state.version, version + 1);
    let record = &state.nodes[&name("node1")];
    assert_eq!((record.since_ms, record.state, record.state_since_ms), (since_ms, NodeState::Healthy, 20));
}

#[test]
fn invalid_node_descriptions_are_refused() {
    let mut state = formed();
    let mut check = |change: fn(&mut MapNode), message: &str| {
        let mut node = node("node1", 1);
        change(&mut node);
        let refusal = refusal(&mut state, &register_node(node));
        assert_eq!(refusal.code(), Code::InvalidArgument);
        assert_eq!(refusal.to_string(), message);
    };
    check(|n| n.peer_address = String::new(), "node \"node1\": its peer address has 0 bytes, not 1 to 260");
    check(|n| n.client_address = "x".repeat(261), "node \"node1\": its client address has 261 bytes, not 1 to 260");
    check(|n| n.zone = "z".repeat(64), "node \"node1\": its zone has 64 bytes, more than 63");
    check(
        |n| (n.data, n.controller) = (false, false),
        "node \"node1\": it has neither the data nor the controller role",
    );
}

#[test]
fn a_node_with_replicas_keeps_its_data_role() {
    let mut state = formed();
    for (text, id) in [("node1", 1), ("node2", 2)] {
        apply(&mut state, &register(text, id));
    }
    assert_eq!(apply(&mut state, &place("node1", 1)), Outcome::Done);
    let without = |text, id| register_node(MapNode { data: false, ..node(text, id) });
    // Four shards and the oracle.
    let in_use = Refusal::NodeInUse { name: "node1".into(), copies: 5 };
    assert_eq!(refusal(&mut state, &without("node1", 1)), in_use);
    assert_eq!(refusal(&mut state, &forget("node1")), in_use);
    assert_eq!((in_use.code(), in_use.help().is_empty()), (Code::Refused, false));
    assert_eq!(apply(&mut state, &without("node2", 2)), Outcome::Done);
    assert_eq!(refusal(&mut state, &forget("node2")), Refusal::NodeVotes("node2".into()));
}

#[test]
fn a_removed_disk_stays_out_and_its_name_is_free() {
    let mut state = formed();
    apply(&mut state, &data_node("node4", 4));
    assert_eq!(apply(&mut state, &forget("node4")), Outcome::Deleted(true));
    assert_eq!(apply(&mut state, &forget("node4")), Outcome::Deleted(false), "it is gone already");
    assert_eq!(refusal(&mut state, &data_node("node4", 4)), Refusal::NodeRemoved("node4".into()));
    assert_eq!(refusal(&mut state, &data_node("node5", 4)), Refusal::NodeRemoved("node4".into()));
    assert_eq!(apply(&mut state, &data_node("node4", 9)), Outcome::Done, "the name is free for another disk");
    let unknown = refusal(&mut state, &forget("node7"));
    assert_eq!(
        (unknown.code(), unknown.to_string().as_str()),
        (Code::NodeNotFound, "node \"node7\" does not exist; known nodes: node4")
    );
}

#[test]
fn a_lost_disk_keeps_its_replicas_in_the_map_under_another_name() {
    let mut state = formed();
    for (text, id) in [("node1", 1), ("node2", 2)] {
        apply(&mut state, &register(text, id));
    }
    apply(&mut state, &place("node1", 1));
    let replace = |node: &str| Command::ReplaceDisk { node: name(node), former: name("node1-old"), now_ms: 9 };
    assert_eq!(refusal(&mut state, &replace("node7")).code(), Code::NodeNotFound);
    assert_eq!(apply(&mut state, &replace("node1")), Outcome::Done);
    let old = &state.nodes[&name("node1-old")];
    assert_eq!((old.draining, old.node.raft_id, state.replicas_on(&name("node1-old"))), (true, RaftId(1), 5));
    assert!(state.announced.contains_key(&name("node1")) && !state.holds_replicas(&name("node1")));
    assert_eq!(refusal(&mut state, &replace("node2")), Refusal::FormerNameTaken("node1-old".into()));
    let map = state.map().unwrap();
    assert!(map.is_replaced(&name("node1"), RaftId(1)) && !map.is_replaced(&name("node2"), RaftId(2)));
    assert!(matches!(refusal(&mut state, &register("node1", 1)), Refusal::NameMismatch { .. }), "the lost disk");
    assert_eq!(apply(&mut state, &register("node1", 9)), Outcome::Done, "an empty folder");
    assert_eq!(ClusterState::from_bytes(&state.to_bytes()).unwrap(), state);
}

#[test]
fn the_name_of_a_lost_disk_tells_its_node() {
    let names = ["a-old", "a-old2", "a-old-old", "a-older", "a"].map(name);
    let nodes: Vec<Option<&str>> = names.iter().map(crate::node_of_lost_disk).collect();
    assert_eq!(nodes, [Some("a"), Some("a"), Some("a-old"), None, None]);
}

#[test]
fn one_node_always_votes_in_the_control_group() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    apply(&mut state, &data_node("node4", 4));
    let votes = |added: &[&str], removed: &[&str]| {
        let names = |texts: &[&str]| texts.iter().map(|text| name(text)).collect();
        Command::SetControllers { added: names(added), removed: names(removed), reason: "x".into(), now_ms: 9 }
    };
    let drain = |node: &str| Command::Drain { node: name(node), now_ms: 9 };
    assert_eq!(refusal(&mut state, &votes(&[], &["node1"])), Refusal::LastController("node1".into()));
    assert_eq!(refusal(&mut state, &drain("node1")), Refusal::LastController("node1".into()));
    let version = state.version;
    assert_eq!(apply(&mut state, &votes(&["node4", "node9"], &[])), Outcome::Done, "node9 is gone by now");
    assert_eq!(last_event(&state), (Level::Info, "node4", "gets a vote in the control group: x"));
    assert_eq!(state.version, version + 1);
    assert_eq!(apply(&mut state, &drain("node1")), Outcome::Done);
    assert_eq!(refusal(&mut state, &drain("node4")), Refusal::LastController("node4".into()), "node1 goes");
    assert_eq!(refusal(&mut state, &forget("node1")), Refusal::NodeVotes("node1".into()), "it still votes");
    apply(&mut state, &votes(&[], &["node1"]));
    assert_eq!(apply(&mut state, &forget("node1")), Outcome::Deleted(true));
}

#[test]
fn a_reserved_name_lasts_until_registration_or_removal() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    let version = state.version;
    assert_eq!(apply(&mut state, &announce("node4")), Outcome::Done);
    assert_eq!(apply(&mut state, &announce("node4")), Outcome::Done, "announced again");
    assert_eq!(state.announced[&name("node4")], 7);
    assert_eq!(state.version, version, "the map has members only");
    let taken = refusal(&mut state, &announce("node1"));
    assert_eq!(taken.to_string(), "node id \"node1\" is already a member at node1:5433");
    assert_eq!(taken.code(), Code::IdentityMismatch);
    assert_eq!(apply(&mut state, &forget("node4")), Outcome::Deleted(true));
    assert!(state.announced.is_empty());
    apply(&mut state, &announce("node4"));
    assert_eq!(apply(&mut state, &data_node("node4", 4)), Outcome::Done);
    assert!(state.announced.is_empty() && state.nodes.contains_key(&name("node4")));
}

#[test]
fn an_outage_of_a_node_is_two_events() {
    let mut state = formed();
    apply(&mut state, &register("node1", 1));
    let (version, before) = (state.version, state.events.len());
    for (state_now, at) in [(NodeState::Healthy, 10), (NodeState::Suspect, 20), (NodeState::Healthy, 30)] {
        apply(&mut state, &becomes("node1", state_now, at));
    }
    assert_eq!(state.events.len(), before, "a short silence is no event");
    apply(&mut state, &becomes("node1", NodeState::Down, 40));
    assert_eq!(last_event(&state), (Level::Warn, "node1", "is down: no heartbeat for 4 s"));
    // The next control leader has no heartbeats at first, and then sees the same as its predecessor.
    apply(&mut state, &becomes("node1", NodeState::Joining, 50));
    apply(&mut state, &becomes("node1", NodeState::Down, 60));
    let record = &state.nodes[&name("node1")];
    assert_eq!(
        (record.state, record.state_since_ms, record.reason.as_str()),
        (NodeState::Down, 40, "no heartbeat for 4 s")
    );
    assert_eq!(state.events.len(), before + 1);
    apply(&mut state, &becomes("node1", NodeState::Healthy, 70));
    assert_eq!(last_event(&state), (Level::Info, "node1", "is back"));
    assert_eq!(state.version, version, "the map does not say who is up");
    assert_eq!(
        refusal(&mut state, &becomes("node7", NodeState::Down, 80)),
        Refusal::NodeNotFound { name: "node7".into(), known: vec![] }
    );
}

#[test]
fn a_late_registration_does_not_undo_a_change_of_the_voters() {
    for (generation, votes_again) in [(11, true), (12, false)] {
        let mut state = formed();
        state.generation = generation;
        state.index_generation = generation;
        let voter = |text, raft_id| register_node(MapNode { controller: true, ..node(text, raft_id) });
        apply(&mut state, &voter("node8", 8));
        apply(&mut state, &voter("node9", 9));
        let removed = vec![name("node9")];
        apply(&mut state, &Command::SetControllers { added: Vec::new(), removed, reason: String::new(), now_ms: 5 });
        apply(&mut state, &voter("node9", 9));
        assert_eq!(state.nodes[&name("node9")].node.controller, votes_again, "generation {generation}");
    }
}
