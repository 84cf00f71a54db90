//! Rules that hold after any sequence of commands.

use super::access::{add_key, add_user, change, set_role};
use super::balancing::{balance, pin};
use super::*;
use crate::AccessChange;

/// Any command, with so few names that commands often concern the same one.
fn any_command() -> impl Strategy<Value = Command> {
    let any_state =
        prop::sample::select(vec![NodeState::Joining, NodeState::Healthy, NodeState::Suspect, NodeState::Down]);
    let any_node = (1_u64..5, 1_u64..6, any::<bool>(), 0_u8..3).prop_map(|(n, id, data, zone)| MapNode {
        data,
        zone: format!("z{zone}"),
        ..node(&format!("node{n}"), if n == id { id } else { n })
    });
    prop_oneof![
        1 => Just(form()),
        6 => any_node.prop_map(register_node),
        2 => (1_u64..5, 1_u64..6).prop_map(|(n, id)| register(&format!("node{n}"), id)),
        1 => (1_u64..5).prop_map(|n| place(&format!("node{n}"), n)),
        6 => (0_u8..4, any::<bool>(), any::<bool>()).prop_map(|(n, strip, if_not)| create(&format!("c{n}"), strip, if_not)),
        4 => (0_u8..4, any::<bool>()).prop_map(|(n, if_exists)| delete(&format!("c{n}"), if_exists)),
        3 => (1_u64..5, any_state, any::<u64>()).prop_map(|(n, state, at)| becomes(&format!("node{n}"), state, at)),
        2 => (1_u32..6, 0.0..1.1_f64, 20_u64..90).prop_map(|(shard_count, rebalance_threshold, heartbeat_ms)| {
            set(Settings { shard_count, rebalance_threshold, heartbeat_ms, ..Settings::default() })
        }),
        2 => (1_u64..5).prop_map(|n| forget(&format!("node{n}"))),
        2 => (0_u32..6, prop::collection::vec(1_u64..5, 1..4), prop::collection::vec(1_u64..5, 0..4))
            .prop_map(|(shard, replicas, clock)| arrange(&[(shard, &replicas)], &clock)),
        2 => (prop::collection::vec(0_u32..6, 1..3), 1_u64..40).prop_map(|(shards, until_ms)| pin(&shards, until_ms)),
        1 => any::<bool>().prop_map(|is_paused| {
            balance(if is_paused { Balancing::Paused } else { Balancing::Running { moves_max: 2 } })
        }),
        1 => (prop::collection::vec(1_u64..5, 0..3), prop::collection::vec(1_u64..5, 0..3)).prop_map(|(added, removed)| {
            let names = |ids: Vec<u64>| ids.into_iter().map(|n| name(&format!("node{n}"))).collect();
            Command::SetControllers { added: names(added), removed: names(removed), reason: "any".into(), now_ms: 9 }
        }),
        1 => (1_u64..5).prop_map(|n| Command::Drain { node: name(&format!("node{n}")), now_ms: 9 }),
        1 => (1_u64..5, 1_u64..5).prop_map(|(n, former)| {
            let (node, former) = (name(&format!("node{n}")), name(&format!("node{former}-old")));
            Command::ReplaceDisk { node, former, now_ms: 9 }
        }),
        1 => (prop::collection::vec(1_u64..5, 0..3), any::<bool>()).prop_map(|(nodes, begins)| {
            let nodes = nodes.into_iter().map(|n| name(&format!("node{n}"))).collect();
            Command::SetMaintenance { nodes, begins, now_ms: 9 }
        }),
        1 => any::<[u8; 3]>().prop_map(|[at, documents, bytes]| {
            let backup = Backup { at_ms: at.into(), documents: documents.into(), bytes: bytes.into() };
            Command::RecordBackup { backup, now_ms: 9 }
        }),
        1 => prop::collection::vec((0_u32..6, 1_u64..5), 0..3).prop_map(|lost| accept_data_loss(&lost)),
        3 => (0_u8..4, 0_u8..3, 0_u8..5).prop_map(|(container, name, what)| {
            let (name, if_not_exists) = (format!("i{name}"), what % 2 == 0);
            let change = match what {
                0 | 1 => IndexChange::Create { definition: index(&format!("{name}: a{what}")), if_not_exists, words_version: 1 },
                2 => IndexChange::Drop { name, if_exists: true },
                3 => IndexChange::Rebuild { name: Some(name), words_version: 0, converts: None },
                _ => IndexChange::Cancel,
            };
            change_indexes(&format!("c{container}"), change)
        }),
        2 => (1_u64..5, 0_u64..5).prop_map(|(container, version)| {
            let all = vec![CompleteIndexes { container: ContainerId(container), version }];
            Command::CompleteIndexes { all, known_by_all: version as u32, now_ms: 9 }
        }),
        3 => (0_u8..3, 0_usize..4).prop_map(|(n, role)| {
            add_user(&format!("u{n}"), &[["admin", "reader", "clerk", "nobody"][role]])
        }),
        1 => (0_u8..3).prop_map(|n| change(AccessChange::RemoveUser { name: format!("u{n}") })),
        1 => (0_u8..3).prop_map(|n| add_key(&format!("k{n}"), &format!("u{n}"))),
        1 => any::<bool>().prop_map(|required| change(AccessChange::RequireLogin { required })),
        1 => any::<bool>().prop_map(|is_all| set_role("clerk", &[if is_all { "*" } else { "get:c1" }])),
        3 => (0_u32..9, 1_u32..4).prop_map(|(shard, into)| super::splitting::begin(shard, into)),
        1 => any::<bool>().prop_map(|by_operator| Command::CancelSplit { shard: None, by_operator, reason: "any".into(), now_ms: 9 }),
        3 => (1_u64..8, any::<bool>())
            .prop_map(|(epoch, is_complete)| Command::EndSplit { epoch: Epoch(epoch), is_complete, now_ms: 9 }),
        1 => (1_u64..5).prop_map(|n| announce(&format!("node{n}"))),
        2 => (1_u64..5).prop_map(|n| data_node(&format!("node{n}"), n)),
        1 => ".{0,9}".prop_map(|text| Command::Record {
            level: Level::Info, subject: "control".into(), text, by: "operator".into(), now_ms: 9,
        }),
    ]
}

/// The containers as the documentation describes them: by name, each with an id that is never used again.
#[derive(Default)]
struct Model {
    containers: BTreeMap<String, (u64, bool)>,
    created: u64,
}

impl Model {
    /// The expected answer; `None` for commands that are not about containers.
    fn expect(&mut self, command: &Command) -> Option<Result<Option<u64>, Code>> {
        if let Command::CreateContainer { name, strip_whitespace, if_not_exists, .. } = command {
            return Some(match self.containers.get(name.as_str()) {
                Some((id, strip)) if *if_not_exists && strip == strip_whitespace => Ok(Some(*id)),
                Some(_) => Err(Code::ContainerExists),
                None => {
                    self.created += 1;
                    self.containers.insert(name.to_string(), (self.created, *strip_whitespace));
                    Ok(Some(self.created))
                }
            });
        }
        let Command::DeleteContainer { name, if_exists, .. } = command else { return None };
        let is_missing = self.containers.remove(name.as_str()).is_none();
        Some(if is_missing && !if_exists { Err(Code::ContainerNotFound) } else { Ok(None) })
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: phoenixmldb_scale::cases(100, 2_000), ..ProptestConfig::default() })]

    #[test]
    fn any_commands_keep_the_rules_of_the_state(commands in prop::collection::vec(any_command(), 0..80), restart in 0_usize..80) {
        let (mut state, mut follower) = (formed(), formed());
        let (mut model, mut ids) = (Model::default(), BTreeSet::<ContainerId>::new());
        for (step, command) in commands.iter().enumerate() {
            let before = state.clone();
            let outcome = apply(&mut state, command);

            // The follower reads the log, and begins from a snapshot in the middle of it.
            if step == restart {
                follower = ClusterState::from_bytes(&follower.to_bytes()).unwrap();
            }
            let read = Command::from_bytes(&command.to_bytes()).unwrap();
            prop_assert_eq!(&read, command);
            prop_assert_eq!(&apply(&mut follower, &read), &outcome);
            prop_assert_eq!(follower.to_bytes(), state.to_bytes());

            prop_assert_eq!(state.check(), Ok(()));
            prop_assert_eq!(crate::settings::check(&state.settings), Ok(()));
            prop_assert_eq!(Outcome::from_bytes(&outcome.to_bytes()).unwrap(), outcome.clone());
            prop_assert!(state.shards.epoch >= before.shards.epoch && state.version >= before.version);
            prop_assert!(state.version > before.version || state.map() == before.map());
            prop_assert!(state.next_event >= before.next_event && state.next_container >= before.next_container);
            if let Outcome::Refused(refusal) = &outcome {
                prop_assert_eq!(&state, &before, "{} changed something", refusal);
            }
            if let (Command::CreateContainer { .. }, Outcome::Container(MapContainer { id, .. }, true)) = (command, &outcome) {
                let id = *id;
                prop_assert!(ids.insert(id), "{:?} was used before", id);
            }
            if let Some(expected) = model.expect(command) {
                let answer = match &outcome {
                    Outcome::Container(container, _) => Ok(Some(container.id.0)),
                    Outcome::Refused(refusal) => Err(refusal.code()),
                    Outcome::Done | Outcome::ContainerDeleted(_) | Outcome::Deleted(_) => Ok(None),
                };
                prop_assert_eq!(answer, expected);
            }
        }
    }
}
