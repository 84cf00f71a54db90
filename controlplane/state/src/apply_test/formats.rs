//! What is written to the log and to snapshots stays readable.

use super::access::{add_key, add_user, change, set_role};
use super::balancing::{balance, pin};
use super::*;
use crate::{AccessChange, HostChange, NodeSecurityStep};
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::{Network, TrustedHosts};
use std::collections::BTreeSet;

/// One command of each kind, in an order in which all are accepted.
fn one_of_each() -> Vec<Command> {
    vec![
        form(),
        register("node1", 1),
        register_node(MapNode { controller: false, zone: "b".into(), ..node("node2", u64::MAX) }),
        place("node1", 1),
        create("orders", true, false),
        create("old.orders", false, true),
        delete("old.orders", false),
        becomes("node1", NodeState::Healthy, 1_767_225_600_000),
        becomes("node2", NodeState::Down, 1_767_225_600_001),
        set(Settings { shard_count: 4, rebalance_threshold: 0.3, max_shard_bytes: 0, ..Settings::default() }),
        Command::Record {
            level: Level::Error,
            subject: "shard 7".into(),
            text: "lost its quorum".into(),
            by: "raft".into(),
            now_ms: 9,
        },
        announce("node3"),
        forget("node2"),
        leads(GroupId::CONTROL, "node1", 1, None),
        leads(GroupId::CONTROL, "node3", 2, Some(("node1", 212, 8))),
        checked(&[(1, "node3 differs from node1"), (2, "")], 11),
        register("node4", 4),
        arrange(&[(2, &[4, 1])], &[]),
        register("node5", 5),
        moves(&[(1, &[5, 1]), (2, &[4, 5, 1])]),
        Command::EndMove { group: GroupId::shard(ShardId(1)), from: replica("node1", 1), now_ms: 14 },
        data_node("node6", 6),
        Command::SetDraining { node: name("node6"), draining: true, now_ms: 15 },
        called(u128::MAX, create("new.orders", false, false)),
        called(16, delete("new.orders", false)),
    ]
}

/// One command of each kind that was added after release 0.1.0, behind those above: a list for each generation.
fn one_of_each_new() -> [Vec<Command>; 15] {
    let reason = "three votes bear the loss of one".to_owned();
    let votes =
        Command::SetControllers { added: vec![name("node6")], removed: vec![name("node4")], reason, now_ms: 18 };
    [
        vec![pin(&[0, 2], 60), balance(Balancing::Paused), balance(Balancing::Running { moves_max: 4 })],
        vec![
            votes,
            Command::Drain { node: name("node1"), now_ms: 19 },
            Command::ReplaceDisk { node: name("node5"), former: name("node5-old"), now_ms: 20 },
        ],
        vec![
            Command::SetMaintenance { nodes: vec![name("node4")], begins: true, now_ms: 21 },
            Command::RecordBackup { backup: Backup { at_ms: 20, documents: 3, bytes: 900 }, now_ms: 22 },
        ],
        vec![accept_data_loss(&[(1, 6), (2, 4)])],
        vec![
            change_indexes(
                "orders",
                IndexChange::Create {
                    definition: index("prices: total, @price"),
                    if_not_exists: true,
                    words_version: 0,
                },
            ),
            change_indexes(
                "orders",
                IndexChange::Create { definition: index("total"), if_not_exists: false, words_version: 0 },
            ),
            Command::CompleteIndexes {
                all: vec![CompleteIndexes { container: ContainerId(1), version: 2 }],
                known_by_all: 5,
                now_ms: 24,
            },
            change_indexes("orders", IndexChange::Drop { name: "total".into(), if_exists: false }),
            called(
                17,
                change_indexes(
                    "orders",
                    IndexChange::Rebuild { name: Some("prices".into()), words_version: 0, converts: None },
                ),
            ),
            change_indexes("orders", IndexChange::Cancel),
        ],
        vec![
            change_indexes(
                "orders",
                IndexChange::Create {
                    definition: index("dates: /order/date as dateTime"),
                    if_not_exists: false,
                    words_version: 0,
                },
            ),
            Command::CompleteIndexes { all: Vec::new(), known_by_all: 6, now_ms: 25 },
        ],
        vec![change_indexes(
            "orders",
            IndexChange::Create { definition: index("note as text in en"), if_not_exists: false, words_version: 1 },
        )],
        vec![
            Command::TrustAuthorities { node: "nodes".into(), user: "users".into(), now_ms: 24 },
            Command::SetSecurityLevel { level: SecurityLevel::Peers, now_ms: 25 },
        ],
        vec![
            add_user("anna", &["admin"]),
            set_role("clerk", &["query,put:orders*", "get:prices"]),
            add_user("bob", &["clerk"]),
            add_key("k1", "bob"),
            add_key("k2", "anna"),
            change(AccessChange::SetUser { name: "bob".into(), password: Some(Hidden("$2b$x".into())), roles: None }),
            change(AccessChange::RemoveKey { id: "k2".into() }),
            change(AccessChange::RequireLogin { required: true }),
            add_user("eve", &["reader"]),
            change(AccessChange::RemoveUser { name: "eve".into() }),
            set_role("guest", &["get"]),
            change(AccessChange::RemoveRole { name: "guest".into() }),
        ],
        vec![
            Command::SetChain { chain: "company".into(), now_ms: 26 },
            change(AccessChange::Import { access: super::access::backup() }),
        ],
        vec![super::restores::begin(&["archive", "prices"], "5e1f"), super::restores::end(&["prices"], "5e1f")],
        vec![Command::CompleteIndexes { all: Vec::new(), known_by_all: 12, now_ms: 27 }],
        vec![Command::CompleteIndexes { all: Vec::new(), known_by_all: 13, now_ms: 27 }],
        vec![Command::raise_generation(14, 27)],
        vec![
            Command::raise_generation(15, 27),
            secure_nodes(NodeSecurityStep::Encrypt { node: "nodes".into(), user: "users".into() }),
            secure_nodes(NodeSecurityStep::Authenticate),
            hosts(HostChange::Begin(TrustedHosts { networks: networks(&["10.0.0.7"]), is_adopting: true })),
            hosts(HostChange::Adopt { host: "10.0.0.7".parse().ok(), is_last: true }),
            hosts(HostChange::Allow(networks(&["10.0.1.0/24", "fd00::/64"]))),
            hosts(HostChange::Disallow(networks(&["10.0.0.7"]))),
        ],
    ]
}

fn secure_nodes(step: NodeSecurityStep) -> Command {
    Command::SecureNodes { step, now_ms: 28 }
}

fn hosts(hosts: HostChange) -> Command {
    change(AccessChange::Hosts(hosts))
}

fn networks(texts: &[&str]) -> BTreeSet<Network> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

/// Moves replicas of shards. Each list of nodes ends with that of the old replica.
fn moves(shards: &[(u32, &[u64])]) -> Command {
    let plan = |(shard, ids): &(u32, &[u64])| {
        let replicas: Vec<Replica> = ids.iter().map(|id| replica(&format!("node{id}"), *id)).collect();
        Relocation { group: GroupId::shard(ShardId(*shard)), from: replicas[replicas.len() - 1].clone(), replicas }
    };
    let reason = "node1 is lost".to_owned();
    Command::BeginMoves { moves: shards.iter().map(plan).collect(), reason, now_ms: 13 }
}

/// Logs and snapshots outlive releases: each release reads what the others wrote.
#[test]
fn golden_commands_and_the_snapshot_they_make_never_change() {
    let commands = one_of_each();
    let lines: String = commands.iter().map(|command| String::from_utf8(command.to_bytes()).unwrap() + "\n").collect();
    assert_eq!(lines, include_str!("../../golden/commands.jsonl"), "now:\n{lines}");
    let mut state = ClusterState::default();
    for line in lines.lines() {
        let outcome = apply(&mut state, &Command::from_bytes(line.as_bytes()).unwrap());
        assert!(!matches!(outcome, Outcome::Refused(_)), "{line}: {outcome:?}");
    }
    let snapshot = String::from_utf8(state.to_bytes()).unwrap() + "\n";
    assert_eq!(snapshot, include_str!("../../golden/snapshot.json"), "now:\n{snapshot}");
    assert_eq!(ClusterState::from_bytes(snapshot.as_bytes()).unwrap(), state);
}

/// As long as no command of a later release was applied, the snapshot is one that older releases write, too.
#[test]
fn golden_commands_of_later_releases_never_change() {
    let golden = [
        (include_str!("../../golden/commands-1.jsonl"), include_str!("../../golden/snapshot-1.json")),
        (include_str!("../../golden/commands-2.jsonl"), include_str!("../../golden/snapshot-2.json")),
        (include_str!("../../golden/commands-3.jsonl"), include_str!("../../golden/snapshot-3.json")),
        (include_str!("../../golden/commands-4.jsonl"), include_str!("../../golden/snapshot-4.json")),
        (include_str!("../../golden/commands-5.jsonl"), include_str!("../../golden/snapshot-5.json")),
        (include_str!("../../golden/commands-6.jsonl"), include_str!("../../golden/snapshot-6.json")),
        (include_str!("../../golden/commands-7.jsonl"), include_str!("../../golden/snapshot-7.json")),
        (include_str!("../../golden/commands-8.jsonl"), include_str!("../../golden/snapshot-8.json")),
        (include_str!("../../golden/commands-9.jsonl"), include_str!("../../golden/snapshot-9.json")),
        (include_str!("../../golden/commands-10.jsonl"), include_str!("../../golden/snapshot-10.json")),
        (include_str!("../../golden/commands-11.jsonl"), include_str!("../../golden/snapshot-11.json")),
        (include_str!("../../golden/commands-12.jsonl"), include_str!("../../golden/snapshot-12.json")),
        (include_str!("../../golden/commands-13.jsonl"), include_str!("../../golden/snapshot-13.json")),
        (include_str!("../../golden/commands-14.jsonl"), include_str!("../../golden/snapshot-14.json")),
        (include_str!("../../golden/commands-15.jsonl"), include_str!("../../golden/snapshot-15.json")),
    ];
    let mut state = ClusterState::default();
    for command in one_of_each() {
        assert_eq!((command.generation(), state.generation), (0, 0));
        apply(&mut state, &command);
    }
    for (generation, (commands, (golden_lines, golden_snapshot))) in (1..).zip(one_of_each_new().iter().zip(golden)) {
        let lines: String =
            commands.iter().map(|command| String::from_utf8(command.to_bytes()).unwrap() + "\n").collect();
        assert_eq!(lines, golden_lines, "now:\n{lines}");
        for line in lines.lines() {
            let command = Command::from_bytes(line.as_bytes()).unwrap();
            assert_eq!(command.generation(), generation);
            let outcome = apply(&mut state, &command);
            assert!(!matches!(outcome, Outcome::Refused(_)), "{line}: {outcome:?}");
        }
        let snapshot = String::from_utf8(state.to_bytes()).unwrap() + "\n";
        assert_eq!(snapshot, golden_snapshot, "now:\n{snapshot}");
        assert_eq!(ClusterState::from_bytes(snapshot.as_bytes()).unwrap(), state);
    }
    assert_eq!(state.generation, phoenixmldb_types::GENERATION);
}

#[test]
fn another_format_is_refused_by_its_number() {
    let message = Command::from_bytes(br#"{"v":9,"body":{}}"#).unwrap_err().to_string();
    assert!(message.contains("format 9"), "{message}");
}

#[test]
fn an_impossible_snapshot_is_refused() {
    let mut state = ClusterState::default();
    one_of_each().iter().for_each(|command| drop(apply(&mut state, command)));
    let wrong = |change: fn(&mut ClusterState), rule: &str| {
        let mut state = state.clone();
        change(&mut state);
        let message = ClusterState::from_bytes(&state.to_bytes()).unwrap_err().to_string();
        assert_eq!(message, format!("a control snapshot is inconsistent: {rule}"));
    };
    wrong(|s| s.identity = None, "the state has contents but no cluster identity");
    wrong(|s| s.next_container = 1, "container orders has an invalid or duplicate ID, 1");
    wrong(|s| s.shards.clock.clear(), "the shards and the timestamp oracle must be placed together");
    wrong(|s| s.nodes.clear(), "node1 is not a data node with identity 0000000000000001");
    wrong(|s| drop(s.shards.shards.pop()), "hash ranges do not reach the end of the hash space");
    wrong(
        |s| {
            let known = Inconsistency { difference: "x".into(), since_ms: 1 };
            s.inconsistent.insert(ShardId(99), known);
        },
        "shard 99 is marked inconsistent but does not exist",
    );
    wrong(|s| drop(s.events.remove(2)), "event IDs are not consecutive");
}
