//! A rename changes only the name, and reserves the previous one.

use super::*;

fn rename(name: &str, new_name: &str) -> Command {
    let [name, new_name] = [name, new_name].map(|text| ContainerName::parse(text).unwrap());
    Command::RenameContainer { name, new_name, at: None, call_id: None, now_ms: 29 }
}

fn container(state: &ClusterState, name: &str) -> MapContainer {
    state.containers[&ContainerName::parse(name).unwrap()].clone()
}

fn with(containers: &[&str]) -> ClusterState {
    let mut state = formed();
    for name in containers {
        apply(&mut state, &create(name, false, false));
    }
    state
}

#[test]
fn a_container_keeps_its_number_and_placement_under_any_name() {
    let mut state = with(&["a"]);
    let first = container(&state, "a");
    for (from, to) in [("a", "b"), ("b", "c"), ("c", "a")] {
        let version = state.version;
        let outcome = apply(&mut state, &rename(from, to));
        let renamed = container(&state, to);
        assert_eq!((renamed.id, renamed.placement_name().as_str()), (first.id, "a"));
        assert_eq!(outcome, Outcome::Container(renamed, true));
        assert!(state.version > version && state.containers.len() == 1);
        assert_eq!(ClusterState::from_bytes(&state.to_bytes()).unwrap(), state);
    }
    assert_eq!(container(&state, "a"), first);
}

#[test]
fn a_rename_needs_an_existing_container_and_a_free_name() {
    let mut state = with(&["a", "b"]);
    apply(&mut state, &super::restores::begin(&["restored", "planned"], "monday"));
    apply(&mut state, &create("restored", false, false));
    for (from, to, expected) in [
        ("none", "c", Refusal::ContainerNotFound("none".into())),
        ("a", "b", Refusal::ContainerExists("b".into())),
        ("a", "a", Refusal::ContainerExists("a".into())),
        ("restored", "c", Refusal::RestoreUnfinished("restored".into())),
        ("a", "planned", Refusal::RestoreUnfinished("planned".into())),
    ] {
        assert_eq!(refusal(&mut state, &rename(from, to)), expected);
    }
}

#[test]
fn a_name_is_reused_only_after_all_nodes_know_of_the_rename() {
    let mut state = with(&["a", "other"]);
    let call = called(7, rename("a", "b"));
    let outcome = apply(&mut state, &call);
    let map_version = state.version;
    apply(&mut state, &Command::ReleaseNames { map_version: map_version - 1 });
    for reuse in [create("a", false, false), rename("other", "a")] {
        assert_eq!(refusal(&mut state, &reuse), Refusal::NameReserved("a".into()));
    }
    apply(&mut state, &Command::ReleaseNames { map_version });
    apply(&mut state, &rename("other", "a"));
    assert_eq!(container(&state, "a").placement_name().as_str(), "other");

    apply(&mut state, &delete("b", false));
    let before = state.clone();
    assert_eq!(apply(&mut state, &call), outcome);
    assert_eq!(state, before, "a late retry does not rename the container that has the name now");
}
