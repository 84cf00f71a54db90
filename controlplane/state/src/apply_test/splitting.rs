//! Commands that split shards.

use super::*;
use crate::SplitGoal;

pub(super) fn begin(shard: u32, into: u32) -> Command {
    Command::BeginSplit {
        shard: ShardId(shard),
        into,
        cuts: Vec::new(),
        goal: None,
        reason: "it is large".into(),
        now_ms: 30,
    }
}

fn request(goal: SplitGoal) -> Command {
    Command::RequestSplit { goal, now_ms: 29 }
}

fn placed() -> ClusterState {
    let mut state = formed();
    for command in [register("node1", 1), register("node2", 2), place("node1", 1)] {
        assert_eq!(apply(&mut state, &command), Outcome::Done);
    }
    state
}

fn refusal(state: &mut ClusterState, command: &Command) -> String {
    let Outcome::Refused(refusal) = apply(state, command) else { panic!("{command:?} was accepted") };
    refusal.to_string()
}

#[test]
fn invalid_numbers_are_refused_with_their_rule() {
    let mut state = placed();
    apply(&mut state, &begin(3, 2));
    apply(&mut state, &Command::EndSplit { epoch: Epoch(2), is_complete: true, now_ms: 31 });
    let one = |shard, into| SplitGoal::Shard { shard: ShardId(shard), into };
    for (goal, rule) in [
        (one(0, 1), "a shard can be split into 2 to 16 shards, not 1"),
        (one(0, u32::MAX), "a shard can be split into 2 to 16 shards, not 4294967295"),
        (one(3, 2), "shard 3 has been split; its documents are in shards 4, 5"),
        (one(u32::MAX, 2), "shard 4294967295 does not exist; the shard count is 5"),
        (SplitGoal::Total(4), "the cluster already has 5 shards, and shards cannot be merged"),
        (SplitGoal::Total(u32::MAX), "4294967295 shards would exceed the limit of 4096"),
    ] {
        let said = refusal(&mut state, &request(goal));
        assert!(said.starts_with(rule), "{said}");
    }
}

#[test]
fn the_replicas_of_a_parent_stay_until_its_split_ends() {
    let mut state = placed();
    apply(&mut state, &begin(0, 2));
    assert_eq!(refusal(&mut state, &arrange(&[(0, &[1, 2])], &[])), "invalid placement plan: shard 0 is being split");
    assert_eq!(refusal(&mut state, &begin(1, 2)), "another split is running");
    assert_eq!(apply(&mut state, &accept_data_loss(&[(0, 2)])), Outcome::Done);
    assert_eq!(state.shards.splits, []);
}

#[test]
fn the_commands_of_a_split_keep_their_encoding() {
    let log = [
        r#"{"requestSplit":{"goal":{"total":6},"now_ms":29}}"#,
        r#"{"beginSplit":{"shard":0,"into":2,"goal":{"total":6},"reason":"asked","now_ms":30}}"#,
        r#"{"endSplit":{"epoch":2,"is_complete":true,"now_ms":31}}"#,
        r#"{"cancelSplit":{"by_operator":true,"reason":"asked","now_ms":32}}"#,
        r#"{"requestSplit":{"goal":{"shard":{"shard":5,"into":3}},"now_ms":33}}"#,
    ];
    let mut state = placed();
    for line in log {
        let command: Command = serde_json::from_str(line).unwrap();
        assert_eq!((serde_json::to_string(&command).unwrap().as_str(), command.generation()), (line, 12));
        assert_eq!(apply(&mut state, &command), Outcome::Done);
    }
    assert_eq!(ClusterState::from_bytes(&state.to_bytes()).unwrap(), state);
    assert_eq!(state.shards.successors(ShardId(0)), [ShardId(4), ShardId(5)]);
}

#[test]
fn settings_of_an_earlier_release_leave_automatic_splits_off() {
    assert_eq!(serde_json::from_str::<Settings>(r#"{"shard_count":8}"#).unwrap().max_shard_bytes, 0);
    assert!(Settings::default().max_shard_bytes > 0);
}
