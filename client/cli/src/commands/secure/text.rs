//! How closed the cluster is, as `secure` prints it.

use crate::table::{day, table};
use phoenixmldb_client::admin_v1::{SecurityView, WhoAmIResponse};
use phoenixmldb_status::Finding;
use phoenixmldb_status::trusted_hosts;
use phoenixmldb_types::SecurityLevel;
use std::collections::BTreeSet;

/// What the level means, and the next step.
fn explained(level: &str) -> (&'static str, &'static str) {
    match level.parse() {
        Ok(SecurityLevel::Open) => {
            ("no TLS between nodes until the cluster has formed or its upgrade is finalized", "")
        }
        Ok(SecurityLevel::Tls) => ("mutual TLS follows when every node is up and any upgrade is finalized", ""),
        Ok(SecurityLevel::Peers) => {
            let meaning = "mutual TLS between nodes, TLS optional for clients";
            (meaning, "phoenixmldb-cluster secure clients")
        }
        Ok(SecurityLevel::Clients) => ("mutual TLS between nodes, TLS required for clients", ""),
        Ok(SecurityLevel::Login) | Err(_) => ("", ""),
    }
}

fn date(ms: u64) -> String {
    Some(ms).filter(|ms| *ms > 0).and_then(day).unwrap_or_else(|| "-".to_owned())
}

/// Whether clients must log in, and the next step towards that.
fn login(caller: &WhoAmIResponse) -> (&'static str, &'static str) {
    if caller.open {
        ("not required (the cluster has no users)", "phoenixmldb-cluster user add NAME --role admin")
    } else if caller.login_required {
        ("required", "")
    } else {
        ("not required (trusted hosts have the role anonymous)", "phoenixmldb-cluster secure login")
    }
}

/// `caller` is `None` if the node did not say whether clients must log in.
pub(super) fn shown(view: &SecurityView, caller: Option<&WhoAmIResponse>, expiring: &[Finding]) -> String {
    let (meaning, next) = explained(&view.level);
    let (login_state, login_next) = caller.map(login).unwrap_or_default();
    let mut text = format!("Level: {} ({meaning})\n", view.level);
    if !login_state.is_empty() {
        text += &format!("Login: {login_state}\n");
    }
    if !caller.is_some_and(|caller| caller.login_required) {
        text += &format!("Trusted hosts: {}\n", trusted_hosts(view));
    }
    if view.level.parse().is_ok_and(|level: SecurityLevel| level >= SecurityLevel::Peers) {
        let exception = if view.admits_named_nodes { ", unless they are named like the members" } else { "" };
        text += &format!("New nodes: need a join token{exception}\n");
    }
    if view.authority_ends_ms > 0 {
        let signed = if view.signed_by.is_empty() { String::new() } else { format!(", signed by {}", view.signed_by) };
        text += &format!("CA: valid until {}{signed}\n", date(view.authority_ends_ms));
        if !view.fingerprint.is_empty() {
            text += &format!("Fingerprint: {}\n", view.fingerprint);
        }
        let head = ["NODE", "CERTIFICATE", "PROBLEM"].map(str::to_owned).to_vec();
        let row = |node: &phoenixmldb_client::admin_v1::NodeCertificate| {
            let until = if node.ends_ms > 0 { format!("until {}", date(node.ends_ms)) } else { "-".to_owned() };
            let problem = if node.obstacle.is_empty() { "-" } else { &node.obstacle };
            vec![node.node.clone(), until, problem.to_owned()]
        };
        text += &table(&std::iter::once(head).chain(view.nodes.iter().map(row)).collect::<Vec<_>>());
    }
    let plain: BTreeSet<&str> = view.nodes.iter().flat_map(|node| &node.plain_clients).map(String::as_str).collect();
    let anonymous = view.nodes.iter().flat_map(|node| &node.anonymous_clients).map(String::as_str).collect();
    for (lacks, clients) in [("TLS", plain), ("credentials", anonymous)] {
        if !clients.is_empty() {
            text += &format!("Clients without {lacks} in the last hour: {}\n", Vec::from_iter(clients).join(", "));
        }
    }
    for found in expiring {
        text += &format!("Warning: {}; {}\n", found.what, found.next);
    }
    // Passwords can be sent from other machines only after TLS has been enabled.
    let login_next = if view.level == SecurityLevel::Open.name() { "" } else { login_next };
    for step in [next, login_next].into_iter().filter(|step| !step.is_empty()) {
        text += &format!("Next: {step}\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::NodeCertificate;

    #[test]
    fn an_encrypted_cluster_is_led_on_to_logins() {
        let view = SecurityView { level: "clients".into(), ..SecurityView::default() };
        for (open, login_required, end) in [
            (true, false, "\nNext: phoenixmldb-cluster user add NAME --role admin\n"),
            (false, false, "\nNext: phoenixmldb-cluster secure login\n"),
            (false, true, "\nLogin: required\nNew nodes: need a join token\n"),
        ] {
            let caller = WhoAmIResponse { open, login_required, ..WhoAmIResponse::default() };
            let text = shown(&view, Some(&caller), &[]);
            assert!(text.ends_with(end), "{text}");
        }
    }

    #[test]
    fn certificates_and_callers_are_listed() {
        let node = |node: &str, ends_ms, obstacle: &str| NodeCertificate {
            node: node.into(),
            ends_ms,
            obstacle: obstacle.into(),
            plain_clients: if ends_ms == 0 { vec!["10.0.0.7".into()] } else { Vec::new() },
            anonymous_clients: vec!["10.0.0.8".into()],
        };
        let nodes = vec![node("node1", 1_798_761_600_000, ""), node("node2", 0, "it has no certificate yet")];
        let view = SecurityView {
            level: "peers".into(),
            trusted_hosts: vec!["10.0.0.8".into()],
            hosts_enforced: true,
            admits_named_nodes: true,
            nodes,
            authority_ends_ms: 2_082_758_400_000,
            signed_by: "CN=Company".into(),
            fingerprint: "0f".into(),
            ..SecurityView::default()
        };
        assert_eq!(
            shown(&view, None, &[]),
            "Level: peers (mutual TLS between nodes, TLS optional for clients)\n\
             Trusted hosts: loopback, members, 10.0.0.8\n\
             New nodes: need a join token, unless they are named like the members\n\
             CA: valid until 2036-01-01, signed by CN=Company\n\
             Fingerprint: 0f\n\
             NODE   CERTIFICATE       PROBLEM\n\
             node1  until 2027-01-01  -\n\
             node2  -                 it has no certificate yet\n\
             Clients without TLS in the last hour: 10.0.0.7\n\
             Clients without credentials in the last hour: 10.0.0.8\n\
             Next: phoenixmldb-cluster secure clients\n"
        );
    }
}
