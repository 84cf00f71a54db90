//! Containers are created and deleted, and their calls are repeated.

use super::*;

fn create_keyed(text: &str, path: Option<&str>, if_not_exists: bool) -> Command {
    let shard_key_path = path.map(|path| ShardKeyPath::parse(path).unwrap());
    let name = ContainerName::parse(text).unwrap();
    let indexes = path.map(|_| Index::parse("total").unwrap()).into_iter().collect();
    Command::CreateContainer {
        name,
        strip_whitespace: false,
        shard_key_path,
        indexes,
        placement: Default::default(),
        if_not_exists,
        call_id: None,
        now_ms: 3,
    }
}

#[test]
fn container_ids_are_never_reused() {
    let mut state = formed();
    let Outcome::Container(first, true) = apply(&mut state, &create("orders", false, false)) else { panic!() };
    assert_eq!(refusal(&mut state, &create("orders", false, false)), Refusal::ContainerExists("orders".into()));
    assert_eq!(apply(&mut state, &create("orders", false, true)), Outcome::Container(first.clone(), false));
    assert_eq!(refusal(&mut state, &create("orders", true, true)), Refusal::ContainerExists("orders".into()));
    assert_eq!(apply(&mut state, &delete("orders", false)), Outcome::ContainerDeleted(Some(first.id)));
    assert_eq!(apply(&mut state, &delete("orders", true)), Outcome::ContainerDeleted(None));
    assert_eq!(refusal(&mut state, &delete("orders", false)), Refusal::ContainerNotFound("orders".into()));
    let Outcome::Container(second, true) = apply(&mut state, &create("orders", true, true)) else { panic!() };
    assert!(second.id > first.id);
}

#[test]
fn a_repeated_deletion_spares_a_newer_container() {
    let mut state = formed();
    apply(&mut state, &create("orders", false, false));
    let deletion = called(1, delete("orders", false));
    let deleted = Outcome::ContainerDeleted(Some(ContainerId(1)));
    assert_eq!(apply(&mut state, &deletion), deleted);
    // The answer is lost, and another client creates a container of the same name.
    apply(&mut state, &called(2, create("orders", false, false)));
    let mut state = ClusterState::from_bytes(&state.to_bytes()).unwrap();
    let before = state.clone();
    assert_eq!(apply(&mut state, &deletion), deleted, "also by a replica that began with a snapshot");
    assert_eq!(state, before);
    assert_eq!(apply(&mut state, &called(3, delete("orders", false))), Outcome::ContainerDeleted(Some(ContainerId(2))));
}

#[test]
fn a_repeated_creation_gets_its_first_answer() {
    let mut state = formed();
    let creation = called(1, create("orders", false, false));
    let created = apply(&mut state, &creation);
    assert!(matches!(created, Outcome::Container(_, true)), "{created:?}");
    let other = called(2, create("orders", false, false));
    for _ in 0..2 {
        assert_eq!(apply(&mut state, &creation), created);
        assert_eq!(refusal(&mut state, &other), Refusal::ContainerExists("orders".into()));
    }
    apply(&mut state, &delete("orders", false));
    assert_eq!(apply(&mut state, &creation), created, "the call took effect before");
    assert!(state.containers.is_empty());
}

#[test]
fn only_the_latest_calls_are_remembered() {
    let mut state = formed();
    let call = |id: u128| called(id, if id.is_multiple_of(2) { create("c", false, false) } else { delete("c", false) });
    // Calls with even numbers create the container, the others delete it.
    let last = CALLS_MAX as u128;
    for id in 0..=last {
        assert!(!matches!(apply(&mut state, &call(id)), Outcome::Refused(_)), "{id}");
    }
    assert_eq!(state.calls.len(), CALLS_MAX);
    assert_eq!(apply(&mut state, &call(1)), Outcome::ContainerDeleted(Some(ContainerId(1))));
    assert_eq!(refusal(&mut state, &call(0)), Refusal::ContainerExists("c".into()), "the oldest call is forgotten");
}

#[test]
fn only_paths_with_wildcards_wait_for_an_upgrade() {
    let needed = Some(phoenixmldb_types::Feature::WildcardSteps);
    for (path, feature) in [("/*/id", needed), ("/a/@*:id", needed), ("/Q{urn:a}a/@xml:id", None)] {
        assert_eq!(create_keyed("orders", Some(path), false).feature(), feature, "{path}");
    }
    let change = IndexChange::create(IndexDefinition::parse("(/*/a, b) unique").unwrap(), false);
    let container = ContainerName::parse("orders").unwrap();
    assert_eq!(Command::ChangeIndexes { container, change, call_id: None, now_ms: 0 }.feature(), needed);
}

#[test]
fn a_container_keeps_its_shard_key_path() {
    let mut state = formed();
    let path = "/order/customerId";
    let created = apply(&mut state, &create_keyed("orders", Some(path), false));
    let Outcome::Container(first, true) = created else { panic!("{created:?}") };
    assert_eq!(first.shard_key_path.as_ref().unwrap().to_string(), path);
    let again = create_keyed("orders", Some("/Q{}order/customerId"), true);
    assert_eq!(apply(&mut state, &again), Outcome::Container(first.clone(), false), "the same path");
    for other in [Some("/order/@customerId"), None] {
        let refused = refusal(&mut state, &create_keyed("orders", other, true));
        assert_eq!(refused, Refusal::ContainerExists("orders".into()), "{other:?}");
    }
    let command = Command::from_bytes(&create_keyed("orders", Some(path), false).to_bytes()).unwrap();
    assert_eq!(command, create_keyed("orders", Some(path), false));
    let map = serde_json::to_string(&state.map().unwrap()).unwrap();
    assert_eq!(serde_json::from_str::<ClusterMap>(&map).unwrap().containers, vec![first]);
    assert!(!serde_json::to_string(&create("plain", false, false)).unwrap().contains("shard"), "as it always was");
}

#[test]
fn settings_keep_their_encoding_and_get_a_revision_only_when_they_change() {
    let mut state = formed();
    let create = r#"{"createContainer":{"name":"c","strip_whitespace":false,"if_not_exists":false,"now_ms":1}}"#;
    let line = r#"{"updateContainer":{"name":"c","change":{"history_ms":5000,"expire_after_ms":null},"now_ms":29}}"#;
    let update: Command = serde_json::from_str(line).unwrap();
    assert_eq!((serde_json::to_string(&update).unwrap().as_str(), update.generation()), (line, 12));
    assert!(matches!(apply(&mut state, &update), Outcome::Refused(_)));
    for command in [serde_json::from_str(create).unwrap(), update.clone(), update] {
        apply(&mut state, &command);
    }
    let stored = serde_json::to_string(&state.containers).unwrap();
    assert!(stored.contains(r#""retention":{"revision":1,"history_ms":5000,"expire_after_ms":0}"#), "{stored}");
}

#[test]
fn rules_keep_their_encoding_and_replace_only_the_preceding_revision() {
    let mut state = formed();
    apply(&mut state, &create("c", false, false));
    assert!(!serde_json::to_string(&state.containers).unwrap().contains("rules"));
    let line = concat!(
        r#"{"setRules":{"name":"c","update":{"container":1,"rules":{"revision":1,"schema_revision":7,"schemas":"#,
        r#"{"xml_schema":"x","json_schema":null,"schematron":null,"phase":null,"mode":"warn","digest":"d","#,
        r#""stored_as":7},"namespaces":{"t":"urn:t"}}},"now_ms":29}}"#,
    );
    let set: Command = serde_json::from_str(line).unwrap();
    assert_eq!((serde_json::to_string(&set).unwrap().as_str(), set.generation()), (line, 12));
    let of_namesake = serde_json::from_str(&line.replace(r#""container":1"#, r#""container":2"#)).unwrap();
    let applied = [&of_namesake, &set, &set].map(|set| matches!(apply(&mut state, set), Outcome::Container(_, true)));
    assert_eq!(applied, [false, true, false]);
}

#[test]
fn only_indexes_begun_after_the_upgrade_are_exhaustive() {
    let raise = |known_by_all| Command::CompleteIndexes { all: Vec::new(), known_by_all, now_ms: 1 };
    let rebuild = |name| change_indexes(name, IndexChange::Rebuild { name: None, words_version: 0, converts: None });
    let create = |name| create_keyed(name, Some("/o/@key"), false);
    let mut state = formed();
    for command in [raise(12), create("held"), rebuild("held"), create("old"), create("repaired")] {
        apply(&mut state, &command);
    }
    let stored = serde_json::to_string(&state.containers).unwrap();
    assert!(!stored.contains("exhaustive") && !stored.contains("replaced"), "0.4.0 would diverge: {stored}");
    for command in [raise(13), create("new"), rebuild("repaired")] {
        apply(&mut state, &command);
    }
    for (name, expected) in [("held", &[false][..]), ("old", &[false]), ("new", &[true]), ("repaired", &[true, false])]
    {
        let indexes = state.containers[&ContainerName::parse(name).unwrap()].stored_indexes();
        assert_eq!(Vec::from_iter(indexes.iter().map(|index| index.format.is_exhaustive)), expected, "{name}");
    }
}

#[test]
fn only_value_indexes_begun_after_finalization_are_current() {
    let create = |name, text| change_indexes(name, IndexChange::create(index(text), false));
    let fill = |state: &mut ClusterState, name| {
        apply(state, &create_keyed(name, Some("/o/@key"), false));
        for text in ["id unique", "note as text", "metadata(m)"] {
            apply(state, &create(name, text));
        }
    };
    let current = |state: &ClusterState, name| {
        let indexes = state.containers[&ContainerName::parse(name).unwrap()].stored_indexes();
        Vec::from_iter(indexes.iter().map(phoenixmldb_types::DeclaredIndex::is_current))
    };
    let mut state = formed();
    apply(&mut state, &Command::raise_generation(14, 1));
    fill(&mut state, "held");
    apply(&mut state, &change_indexes("held", IndexChange::rebuild(Some("id".to_owned()))));
    let stored = serde_json::to_string(&state.containers).unwrap();
    let is_new = |field: &str| stored.contains(field);
    assert!(!["generation", "converted", "enforced"].into_iter().any(is_new), "0.6.0 would diverge: {stored}");
    apply(&mut state, &Command::raise_generation(15, 2));
    fill(&mut state, "new");
    assert_eq!((current(&state, "held"), current(&state, "new")), (vec![false, false, false, true], vec![true; 4]));
    apply(&mut state, &change_indexes("held", IndexChange::rebuild(None)));
    assert_eq!(current(&state, "held"), [true; 4]);
    assert_eq!(ClusterState::from_bytes(&state.to_bytes()).unwrap(), state);
}

#[test]
fn a_rebuilt_index_keeps_its_place_in_the_list() {
    let mut state = formed();
    apply(&mut state, &Command::CompleteIndexes { all: Vec::new(), known_by_all: 13, now_ms: 1 });
    apply(&mut state, &create_keyed("c", Some("/o/@key"), false));
    for definition in ["b", "a"].map(index) {
        apply(
            &mut state,
            &change_indexes("c", IndexChange::Create { definition, if_not_exists: false, words_version: 0 }),
        );
    }
    for name in ["b", "total"] {
        let rebuild = IndexChange::Rebuild { name: Some(name.to_owned()), words_version: 0, converts: None };
        let Outcome::Container(container, true) = apply(&mut state, &change_indexes("c", rebuild)) else {
            panic!("{name} was not rebuilt")
        };
        let indexes = container.all_indexes();
        assert_eq!(Vec::from_iter(indexes.iter().map(|index| index.definition.name())), ["total", "b", "a"]);
    }
}
