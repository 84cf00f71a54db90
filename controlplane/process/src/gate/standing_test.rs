//! Which hosts are served without credentials, and that no security command adds to them.

use super::*;
use phoenixmldb_access::{Caller, Permissions, need};
use phoenixmldb_state::{AccessChange, ClusterState, Command, HostChange, NodeSecurityStep, Outcome, apply};
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::connection::Forwarded;
use phoenixmldb_types::{ClusterId, GENERATION, SecurityLevel, Settings, TrustedHosts};

fn from(address: &str) -> Connection {
    Connection::plain((address.parse::<IpAddr>().unwrap(), 7).into())
}

fn through(proxy: &str, client: &str) -> Connection {
    Connection { forwarded: Some(Forwarded { client: client.parse().ok(), is_tls: false }), ..from(proxy) }
}

fn unlisted(proxy: &str) -> Connection {
    Connection { has_unlisted_proxy: true, ..from(proxy) }
}

fn is_member(address: IpAddr) -> bool {
    address == IpAddr::from([10, 0, 0, 2])
}

fn trusting(is_adopting: bool) -> Access {
    let networks = ["10.1.0.0/24", "198.51.100.7"].map(|text| text.parse().unwrap()).into();
    Access { hosts: Some(TrustedHosts { networks, is_adopting }), ..Access::default() }
}

#[test]
fn only_loopback_members_and_listed_hosts_are_trusted() {
    use Standing::{Stranger, Trusted};
    let guest = Standing::Guest([10, 9, 9, 9].into());
    // While the cluster is empty, and afterwards.
    for (by, expected) in [
        (from("127.0.0.1"), [Trusted; 2]),
        (from("::1"), [Trusted; 2]),
        (from("10.0.0.2"), [Trusted; 2]),
        (from("::ffff:10.1.0.77"), [Trusted; 2]),
        (from("198.51.100.7"), [Trusted; 2]),
        (from("10.9.9.9"), [guest, Stranger]),
        (from("203.0.113.9"), [Stranger; 2]),
        (unlisted("127.0.0.1"), [Stranger; 2]),
        (unlisted("10.1.0.77"), [Stranger; 2]),
        (through("127.0.0.1", "127.0.0.1"), [Trusted; 2]),
        (through("10.5.0.1", "10.1.0.77"), [Trusted; 2]),
        (through("10.0.0.2", "10.9.9.9"), [guest, Stranger]),
        (through("10.9.9.9", "127.0.0.1"), [guest, Stranger]),
        (through("127.0.0.1", "203.0.113.9"), [Stranger; 2]),
        (through("127.0.0.1", "unknown"), [Stranger; 2]),
    ] {
        assert_eq!(
            [true, false].map(|is_adopting| standing(&trusting(is_adopting), &by, is_member)),
            expected,
            "{by:?}"
        );
    }
}

#[test]
fn a_refusal_names_what_admits_the_caller() {
    for (by, help) in [
        (from("10.9.9.9"), "on a node, run: phoenixmldb-cluster allow 10.9.9.9"),
        (through("10.5.0.1", "2001:db8::9"), "on a node, run: phoenixmldb-cluster allow 2001:db8::9"),
        (unlisted("127.0.0.1"), "start the nodes with --trusted-proxies 127.0.0.1"),
        (through("10.5.0.1", "unknown"), "configure the proxy to send X-Forwarded-For"),
    ] {
        let error = refusal(&trusting(false), &by);
        assert!(error.code == Code::PermissionDenied && error.help.starts_with(help), "{error:?}");
    }
}

#[test]
fn reading_an_empty_cluster_does_not_count_as_writing() {
    for (method, expected) in [
        ("admin.v1.ClusterService/GetCluster", Effect::None),
        ("v1.ContainerService/GetContainer", Effect::None),
        ("v1.DocumentService/GetDocument", Effect::Reads),
        ("v1.QueryService/Execute", Effect::Reads),
        ("v1.ContainerService/CreateContainer", Effect::Changes),
        ("admin.v1.AccessService/AddUser", Effect::Changes),
        ("v1.DocumentService/PutDocuments", Effect::Stores),
        ("v1.DocumentService/CreateDocuments", Effect::Stores),
        ("v1.DocumentService/RestoreDocuments", Effect::Stores),
        ("v1.RestoreService/RestoreVersions", Effect::Stores),
        ("v1.TransactionService/TransactionExecute", Effect::Stores),
    ] {
        let path = format!("/phoenixmldb.{method}");
        assert_eq!(effect(&path, need(&path)), expected, "{method}");
    }
}

fn change(change: AccessChange) -> Command {
    Command::ChangeAccess { change, by: "test".into(), now_ms: 1 }
}

/// A cluster as it is when its shards are placed, with one adopted host.
fn new_cluster() -> ClusterState {
    let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
    let secure = |step| Command::SecureNodes { step, now_ms: 1 };
    let mut state = ClusterState::default();
    for command in [
        Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 },
        Command::raise_generation(GENERATION, 1),
        secure(NodeSecurityStep::Encrypt { node: "nodes".into(), user: "users".into() }),
        secure(NodeSecurityStep::Authenticate),
        change(AccessChange::Hosts(HostChange::Begin(TrustedHosts { is_adopting: true, ..TrustedHosts::default() }))),
        change(AccessChange::Hosts(HostChange::Adopt { host: Some([10, 1, 0, 7].into()), is_last: false })),
    ] {
        assert_eq!(apply(&mut state, &command), Outcome::Done);
    }
    state
}

/// Everything that somebody without credentials can do: for each caller each permission, and then the ways to join.
fn anonymous_abilities(state: &ClusterState) -> Vec<bool> {
    let access = &state.access;
    let rights = if access.is_open() { Caller::unrestricted().rights.clone() } else { Caller::of(access, None).rights };
    let callers = ["127.0.0.1", "10.0.0.2", "10.1.0.7", "10.9.9.9", "203.0.113.9"].map(from);
    let mut abilities = Vec::new();
    for by in callers.into_iter().chain([unlisted("127.0.0.1"), through("10.0.0.2", "203.0.113.9")]) {
        let is_served = !access.requires_login && standing(access, &by, is_member) != Standing::Stranger;
        // Once the last user is gone, somebody must be able to add the first one again, and can then replicate anyway.
        let permissions =
            Permission::ALL.into_iter().filter(|it| ![Permission::Admin, Permission::Replicate].contains(it));
        abilities.extend(permissions.map(|permission| is_served && rights.has(Permissions::of(&[permission]))));
    }
    abilities.extend([!state.security.needs_join_token(), state.security.level < SecurityLevel::Peers]);
    abilities
}

/// Applies the commands in every order, and returns the number of orders.
fn check_every_order(state: &ClusterState, left: &[&Command], done: &mut Vec<String>) -> u64 {
    let before = anonymous_abilities(state);
    let mut orders = u64::from(left.is_empty());
    for (at, command) in left.iter().enumerate() {
        let mut next = state.clone();
        apply(&mut next, command);
        done.push(format!("{command:?}"));
        let is_wider = before.iter().zip(anonymous_abilities(&next)).any(|(before, after)| after && !before);
        assert!(!is_wider, "the last of these commands widens access: {done:#?}");
        orders += check_every_order(&next, &[&left[..at], &left[at + 1..]].concat(), done);
        done.pop();
    }
    orders
}

#[test]
fn no_order_of_security_commands_widens_access() {
    let level = |level| Command::SetSecurityLevel { level, now_ms: 1 };
    let (password, transaction_key) = (Some(Hidden("hash".into())), Hidden("key".into()));
    let commands = [
        level(SecurityLevel::Tls),
        level(SecurityLevel::Peers),
        Command::SecureNodes { step: NodeSecurityStep::Authenticate, now_ms: 1 },
        change(AccessChange::AddUser {
            name: "anna".into(),
            password,
            roles: ["admin".into()].into(),
            transaction_key,
        }),
        change(AccessChange::RemoveUser { name: "anna".into() }),
        change(AccessChange::SetRole { name: "anonymous".into(), grants: vec!["get".into()] }),
        change(AccessChange::RequireLogin { required: true }),
        change(AccessChange::Hosts(HostChange::Disallow(["10.1.0.7".parse().unwrap()].into()))),
    ];
    assert_eq!(check_every_order(&new_cluster(), &commands.each_ref(), &mut Vec::new()), 40_320);
}
