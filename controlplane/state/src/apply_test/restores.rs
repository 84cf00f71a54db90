//! A restore marks its containers until it has finished.

use super::*;
use phoenixmldb_types::{Timestamp, UnfinishedRestore};

fn mark(backup: &str) -> UnfinishedRestore {
    UnfinishedRestore { backup: backup.to_owned(), backup_time: "2026-01-31T12:00:00Z".to_owned(), is_atomic: false }
}

fn names(containers: &[&str]) -> Vec<ContainerName> {
    containers.iter().map(|name| ContainerName::parse(name).unwrap()).collect()
}

pub(super) fn begin(containers: &[&str], backup: &str) -> Command {
    Command::BeginRestore { containers: names(containers), restore: mark(backup), now_ms: 27 }
}

pub(super) fn end(containers: &[&str], backup: &str) -> Command {
    Command::EndRestore { containers: names(containers), restore: mark(backup), restored_at: None, now_ms: 28 }
}

fn marked(state: &ClusterState) -> Vec<ContainerName> {
    state.map().unwrap().restores.into_keys().collect()
}

#[test]
fn only_a_container_marked_by_the_same_backup_is_resumed() {
    let mut state = formed();
    let exists = |name: &str| Refusal::ContainerExists(name.to_owned());
    apply(&mut state, &create("live", false, false));
    assert_eq!(refusal(&mut state, &begin(&["a", "live"], "monday")), exists("live"));

    let version = state.version;
    assert_eq!(apply(&mut state, &begin(&["a", "b"], "monday")), Outcome::Done);
    assert!(state.version > version, "nodes have to learn of the marks");
    apply(&mut state, &create("a", false, false));
    apply(&mut state, &create("b", false, false));
    assert_eq!(apply(&mut state, &begin(&["a", "b"], "monday")), Outcome::Done);
    assert_eq!(refusal(&mut state, &begin(&["a"], "sunday")), exists("a"));
    apply(&mut state, &end(&["a"], "sunday"));
    assert_eq!(marked(&state), names(&["a", "b"]));

    apply(&mut state, &delete("b", false));
    assert_eq!(marked(&state), names(&["a"]));
    apply(&mut state, &end(&["a", "b"], "monday"));
    assert_eq!(marked(&state), names(&[]));
    assert_eq!(refusal(&mut state, &begin(&["a"], "monday")), exists("a"));
}

#[test]
fn an_atomic_restore_hides_its_containers_until_it_has_ended() {
    let mut state = formed();
    let restore = UnfinishedRestore { is_atomic: true, ..mark("monday") };
    let containers = names(&["a", "b"]);
    apply(&mut state, &begin(&["b"], "monday"));
    apply(&mut state, &create("b", false, false));
    let resumed = Command::BeginRestore { containers: containers.clone(), restore: restore.clone(), now_ms: 27 };
    assert_eq!((resumed.generation(), apply(&mut state, &resumed)), (12, Outcome::Done));
    apply(&mut state, &create("a", false, false));
    let map = state.map().unwrap();
    assert!(map.atomic_restore(&containers[0]).is_some());
    assert!(map.atomic_restore(&containers[1]).is_none(), "others may have written to a container that was visible");

    let restored_at = Some(Timestamp(7));
    apply(&mut state, &Command::EndRestore { containers: containers.clone(), restore, restored_at, now_ms: 28 });
    assert_eq!(marked(&state), names(&[]));
    assert_eq!([0, 1].map(|place| state.containers[&containers[place]].restored_at), [restored_at, None]);
}
