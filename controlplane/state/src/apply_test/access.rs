//! Users, roles and keys.

use super::*;
use crate::{AccessChange, AccessRefusal};
use phoenixmldb_types::access::{Hidden, Key};

pub(super) fn change(change: AccessChange) -> Command {
    Command::ChangeAccess { change, by: "anna".into(), now_ms: 24 }
}

pub(super) fn add_user(name: &str, roles: &[&str]) -> Command {
    let roles = roles.iter().map(|role| (*role).to_owned()).collect();
    let (password, transaction_key) = (Some(Hidden("$argon2id$x".into())), Hidden("k".into()));
    change(AccessChange::AddUser { name: name.into(), password, roles, transaction_key })
}

pub(super) fn add_key(id: &str, user: &str) -> Command {
    let key = Key { user: user.into(), hash: Hidden("ab".into()), since_ms: 24, ends_ms: Some(99) };
    change(AccessChange::AddKey { id: id.into(), key })
}

pub(super) fn set_role(name: &str, grants: &[&str]) -> Command {
    let grants = grants.iter().map(|grant| (*grant).to_owned()).collect();
    change(AccessChange::SetRole { name: name.into(), grants })
}

fn refusal(state: &mut ClusterState, command: &Command) -> String {
    match apply(state, command) {
        Outcome::Refused(Refusal::Access(refusal)) => refusal.to_string(),
        other => panic!("{command:?}: {other:?}"),
    }
}

fn with_admin() -> ClusterState {
    let mut state = formed();
    assert_eq!(apply(&mut state, &add_user("anna", &["admin"])), Outcome::Done);
    state
}

#[test]
fn somebody_can_always_change_users() {
    let mut state = formed();
    let no_admin = AccessRefusal::NoAdmin.to_string();
    assert_eq!(refusal(&mut state, &add_user("bob", &["writer"])), no_admin, "the first user");
    let mut state = with_admin();
    assert_eq!(apply(&mut state, &add_user("bob", &["writer"])), Outcome::Done);
    let remove = |name: &str| change(AccessChange::RemoveUser { name: name.into() });
    assert_eq!(refusal(&mut state, &remove("anna")), no_admin);
    let demoted = AccessChange::SetUser { name: "anna".into(), password: None, roles: Some(["reader".into()].into()) };
    assert_eq!(refusal(&mut state, &change(demoted)), no_admin);
    assert_eq!(apply(&mut state, &remove("bob")), Outcome::Done);
    assert_eq!(apply(&mut state, &change(AccessChange::RequireLogin { required: true })), Outcome::Done);
    assert_eq!(refusal(&mut state, &remove("anna")), AccessRefusal::LastUser.to_string());
    assert_eq!(apply(&mut state, &change(AccessChange::RequireLogin { required: false })), Outcome::Done);
    assert_eq!(apply(&mut state, &remove("anna")), Outcome::Done);
    assert!(state.access.is_open());
}

#[test]
fn a_removed_user_takes_its_keys_along() {
    let mut state = with_admin();
    for command in [add_user("bob", &["reader"]), add_key("k1", "bob"), add_key("k2", "anna")] {
        assert_eq!(apply(&mut state, &command), Outcome::Done);
    }
    apply(&mut state, &change(AccessChange::RemoveUser { name: "bob".into() }));
    assert_eq!(state.access.keys.keys().collect::<Vec<_>>(), ["k2"]);
    assert_eq!(refusal(&mut state, &add_key("k3", "bob")), "user \"bob\" does not exist");
}

#[test]
fn roles_are_checked_when_they_are_set_and_removed() {
    let mut state = with_admin();
    assert_eq!(refusal(&mut state, &set_role("admin", &["get"])), "role \"admin\" is built in and cannot be changed");
    assert!(refusal(&mut state, &set_role("clerk", &["read:orders"])).contains("\"read\""));
    assert_eq!(refusal(&mut state, &add_user("bob", &["clerk"])), "role \"clerk\" does not exist");
    assert_eq!(apply(&mut state, &set_role("clerk", &["Query, put:orders*"])), Outcome::Done);
    assert_eq!(state.access.roles["clerk"], ["put,query:orders*"]);
    assert_eq!(apply(&mut state, &add_user("bob", &["clerk"])), Outcome::Done);
    let remove = |name: &str| change(AccessChange::RemoveRole { name: name.into() });
    assert_eq!(refusal(&mut state, &remove("clerk")), "role \"clerk\" is assigned to bob");
    assert_eq!(refusal(&mut state, &set_role("anonymous", &["*"])), AccessRefusal::AnonymousAdmin.to_string());
    assert_eq!(apply(&mut state, &set_role("anonymous", &[])), Outcome::Done, "it may be left with nothing");
}

#[test]
fn an_unchanged_cluster_has_a_map_without_users() {
    let map = serde_json::to_string(&formed().map().unwrap()).unwrap();
    assert!(!map.contains("access"), "{map}");
    let version = with_admin().version;
    assert!(version > formed().version, "every node has to hear of a user");
}

/// What the backup of another cluster has: an admin, and a clerk with a key.
pub(super) fn backup() -> phoenixmldb_types::Access {
    let changes = [
        add_user("zoe", &["admin"]),
        set_role("typist", &["put:orders"]),
        add_user("tom", &["typist"]),
        add_key("k7", "tom"),
        change(AccessChange::RequireLogin { required: true }),
    ];
    let mut state = formed();
    changes.iter().for_each(|command| assert_eq!(apply(&mut state, command), Outcome::Done));
    (*state.access).clone()
}

#[test]
fn users_of_a_backup_are_added_and_replace_nobody() {
    let import = change(AccessChange::Import { access: backup() });
    let mut state = formed();
    for _ in 0..2 {
        assert_eq!((apply(&mut state, &import), &*state.access), (Outcome::Done, &backup()));
    }

    let mut state = formed();
    apply(&mut state, &add_user("tom", &["admin"]));
    let tom = state.access.users["tom"].clone();
    assert_eq!(crate::access::left_out(&state.access, &backup()), ["tom"]);
    assert_eq!(apply(&mut state, &import), Outcome::Done);
    assert_eq!((&state.access.users["tom"], state.access.users.len()), (&tom, 2));
    assert!(state.access.keys.is_empty(), "the key of a typist must not become that of an admin");
    assert!(state.access.requires_login);

    let mut state = formed();
    apply(&mut state, &set_role("typist", &["delete"]));
    let before = state.clone();
    let refusal = Refusal::Access(AccessRefusal::RoleDiffers("typist".into()));
    assert_eq!((apply(&mut state, &import), &state), (Outcome::Refused(refusal), &before));
}
