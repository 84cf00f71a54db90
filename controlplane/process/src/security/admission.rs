//! Decides which nodes get their first certificate without a join token: those on a host that the operator has named.

use super::member_hosts::{MemberHosts, look_up};
use super::signer::host;
use crate::limits::{JOIN_LOOKUP_KEPT_MS, JOIN_LOOKUPS_MAX, MEMBER_LOOKUP_MS_MAX};
use futures::future::join_all;
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::intent::token_steps;
use phoenixmldb_types::{Code, MapNode, NodeName, is_near};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// A name with this many numbers is likely to spell an address, as `ip-10-0-0-7` does. Cloud providers give every host
/// such a name, so it says nothing about what the operator wants.
const ADDRESS_NUMBERS: usize = 4;

/// Whether the names differ only in the numbers before the first dot, as `node4` and `node1` do.
fn are_siblings(one: &str, other: &str) -> bool {
    let [(one, domain), (other, other_domain)] = [one, other].map(|name| name.split_once('.').unwrap_or((name, "")));
    let is_digit = |c: char| c.is_ascii_digit();
    let words = |name: &str| Vec::from_iter(name.split(is_digit).filter(|word| !word.is_empty()).map(str::to_owned));
    let numbers = |name: &str| name.split(|c| !is_digit(c)).filter(|number| !number.is_empty()).count();
    (1..ADDRESS_NUMBERS).contains(&numbers(one))
        && one.contains(|c: char| c.is_ascii_alphabetic())
        && (numbers(one), words(one), domain) == (numbers(other), words(other), other_domain)
}

/// The host names at which `node` is expected.
fn expected_hosts(state: &ClusterState, node: &str) -> BTreeSet<String> {
    let members = || state.nodes.values().map(|record| &record.node);
    let is_expected = state.announced.keys().any(|name| name.as_str() == node)
        || members().any(|member| are_siblings(node, member.name.as_str()));
    // A name such as 10.0.0.9 resolves without anybody having set it up.
    if !is_expected || node.parse::<IpAddr>().is_ok() {
        return BTreeSet::new();
    }
    // If node1 is at node1.db.example, node4 is expected at node4.db.example.
    let domain =
        |member: &MapNode| host(&member.peer_address).strip_prefix(&format!("{}.", member.name)).map(str::to_owned);
    members().filter_map(domain).map(|domain| format!("{node}.{domain}")).chain([node.to_owned()]).collect()
}

async fn resolves_to(hosts: BTreeSet<String>, address: IpAddr) -> bool {
    static LOOKUPS: Semaphore = Semaphore::const_new(JOIN_LOOKUPS_MAX);
    // A joining node gives up its call before a slow name server answers, and finds the match here when it calls again.
    static MATCHES: Mutex<BTreeMap<(IpAddr, BTreeSet<String>), Instant>> = Mutex::new(BTreeMap::new());
    MATCHES.lock().retain(|_, found| found.elapsed() < Duration::from_millis(JOIN_LOOKUP_KEPT_MS));
    if MATCHES.lock().contains_key(&(address, hosts.clone())) {
        return true;
    }
    let found = async {
        let Ok(permit) = LOOKUPS.acquire().await else { return false };
        // A lookup cannot be canceled, so a task holds the permit until it has ended.
        let lookups = tokio::spawn(async move {
            let _permit = permit;
            let is_match = join_all(hosts.iter().map(|host| look_up(host))).await.concat().contains(&address);
            if is_match {
                MATCHES.lock().insert((address, hosts), Instant::now());
            }
            is_match
        });
        lookups.await.unwrap_or(false)
    };
    tokio::time::timeout(Duration::from_millis(MEMBER_LOOKUP_MS_MAX), found).await.unwrap_or(false)
}

fn needs_token(node: &str, why: &str, peer: &str) -> PublicError {
    let name = NodeName::parse(node).map_or_else(|_| "NODE".to_owned(), |name| name.to_string());
    let message = format!("{name} needs a join token, because {why}");
    PublicError::new(Code::TlsRequired, message).help(format!("on a member, {}", token_steps(&name, peer)))
}

/// Fails if every node needs a token. `peer` is a Raft address for the advice.
pub(crate) fn check_tokens_optional(state: &ClusterState, node: &str, peer: &str) -> Result<(), PublicError> {
    let why = "this cluster requires one from every new node";
    if state.security.admits_named_nodes { Ok(()) } else { Err(needs_token(node, why, peer)) }
}

/// Fails unless a caller at `from` may become `node` without a token.
pub(crate) async fn check(
    state: &ClusterState,
    members: &MemberHosts,
    (node, from): (&str, IpAddr),
    peer: &str,
) -> Result<(), PublicError> {
    check_tokens_optional(state, node, peer)?;
    // Dedicated controllers cannot know their first data nodes.
    if from.is_loopback() || is_near(from) && !state.shards.is_formed() || members.contains_after_lookup(from).await {
        return Ok(());
    }
    let hosts = NodeName::parse(node).map(|name| expected_hosts(state, name.as_str())).unwrap_or_default();
    let why = if !is_near(from) {
        format!("{from} is not a private address")
    } else if hosts.is_empty() {
        "it is not named like the members".to_owned()
    } else if resolves_to(hosts, from).await {
        return Ok(());
    } else {
        format!("its name does not resolve to its address, {from}")
    };
    Err(needs_token(node, &why, peer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_state::{Command, apply};
    use phoenixmldb_types::{ClusterId, RaftId, Settings};

    #[test]
    fn siblings_differ_only_in_their_numbers() {
        for (one, other, expected) in [
            ("node4", "node1", true),
            ("db-12", "db-0", true),
            ("rack2-db3", "rack1-db1", true),
            ("db4.corp2.com", "db1.corp2.com", true),
            ("db1.corp3.com", "db1.corp2.com", false),
            ("node", "node1", false),
            ("node4x", "node1", false),
            ("4node", "node1x", false),
            ("visitor", "node1", false),
            ("10.0.0.9", "10.0.0.1", false),
            ("167772169", "1", false),
            ("ip-10-0-0-9", "ip-10-0-0-1", false),
        ] {
            assert_eq!(are_siblings(one, other), expected, "{one} {other}");
        }
    }

    #[test]
    fn a_sibling_is_expected_at_its_name_and_in_the_domain_of_the_members() {
        let mut state = ClusterState::default();
        let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
        let node = MapNode {
            name: NodeName::parse("node1").unwrap(),
            raft_id: RaftId(1),
            client_address: "10.0.0.1:5432".into(),
            peer_address: "node1.db.example:5433".into(),
            controller: true,
            data: true,
            zone: String::new(),
        };
        apply(&mut state, &Command::Register { node, version: String::new(), now_ms: 1 });
        apply(&mut state, &Command::Announce { node: NodeName::parse("alpha").unwrap(), now_ms: 1 });
        for (node, expected) in
            [("node4", "node4 node4.db.example"), ("alpha", "alpha alpha.db.example"), ("visitor", "")]
        {
            assert_eq!(Vec::from_iter(expected_hosts(&state, node)).join(" "), expected, "{node}");
        }
    }
}
