//! What the nodes tell of their certificates and their callers. Pure: `security.rs` acts on it.

use crate::heartbeats::{Heartbeat, Heartbeats};
use crate::limits::{REFUSALS_SHOWN_MAX, SUSPECT_AFTER_MS};
use phoenixmldb_proto::admin::{NodeCertificate, RefusedCall, SecurityView};
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::Network;
use phoenixmldb_types::trusted_hosts::TRUSTED_HOSTS_MAX;
use std::collections::BTreeSet;
use std::time::Duration;

/// Why a node is not ready for a cluster that takes nodes with certificates only. Empty: it is.
fn obstacle(last: Option<&Heartbeat>, now: Duration) -> String {
    match last {
        None => "no heartbeat has been received from it".to_owned(),
        Some(last) if now.saturating_sub(last.at) >= Duration::from_millis(SUSPECT_AFTER_MS) => {
            "it is not responding".to_owned()
        }
        Some(Heartbeat { certificate_ends_ms: None, .. }) => "it has no certificate yet".to_owned(),
        Some(Heartbeat { plain_peers: 0, .. }) => String::new(),
        Some(Heartbeat { plain_peers: 1, .. }) => "it connects to 1 node without TLS".to_owned(),
        Some(Heartbeat { plain_peers, .. }) => format!("it connects to {plain_peers} nodes without TLS"),
    }
}

/// The hosts and networks that the nodes propose for the first list of trusted hosts.
pub(crate) fn proposed_hosts(state: &ClusterState, heartbeats: &Heartbeats) -> BTreeSet<Network> {
    let heard = state.nodes.keys().filter_map(|name| heartbeats.get(name));
    let all: BTreeSet<Network> = heard.flat_map(|last| &last.proposed_hosts).copied().collect();
    // A network sorts before the addresses that it covers.
    let mut networks: Vec<Network> = all.into_iter().collect();
    networks.dedup_by(|later, earlier| earlier.covers(later));
    networks.into_iter().take(TRUSTED_HOSTS_MAX).collect()
}

/// Certificates and callers, as the nodes have told them. What only those know who can read certificates is left out.
pub(crate) fn view(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> SecurityView {
    let certificate = |name| {
        let last = heartbeats.get(name);
        NodeCertificate {
            node: name.to_string(),
            ends_ms: last.and_then(|last| last.certificate_ends_ms).unwrap_or(0),
            obstacle: obstacle(last, now),
            plain_clients: last.map(|last| last.plain_clients.clone()).unwrap_or_default(),
            anonymous_clients: last.map(|last| last.anonymous_clients.clone()).unwrap_or_default(),
        }
    };
    let heard = state.nodes.keys().filter_map(|name| heartbeats.get(name));
    let mut refusals: Vec<&RefusedCall> = heard.flat_map(|last| &last.refusals).collect();
    refusals.sort_by_key(|refused| std::cmp::Reverse(refused.time_ms));
    let (hosts, security) = (state.access.hosts.as_ref(), &state.security);
    let networks = hosts.map_or_else(|| proposed_hosts(state, heartbeats), |hosts| hosts.networks.clone());
    SecurityView {
        trusted_hosts: networks.iter().map(ToString::to_string).collect(),
        adopting_hosts: hosts.is_some_and(|hosts| hosts.is_adopting),
        hosts_enforced: hosts.is_some(),
        admits_named_nodes: security.admits_named_nodes,
        level: security.level.to_string(),
        nodes: state.nodes.keys().map(certificate).collect(),
        refusals: refusals.into_iter().take(REFUSALS_SHOWN_MAX).cloned().collect(),
        ..SecurityView::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, name};

    #[test]
    fn the_first_list_has_what_any_node_proposes() {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        for (n, proposed) in [(1, ["10.0.1.7", "10.0.2.7"]), (2, ["10.0.1.0/24", "10.0.2.7"]), (9, ["10.9.9.9"; 2])] {
            let proposed_hosts = proposed.map(|text| text.parse().unwrap()).into();
            heartbeats.record(name(n), Heartbeat { proposed_hosts, ..Heartbeat::default() });
        }
        let view = view(&cluster(), &heartbeats, Duration::ZERO);
        assert_eq!((view.trusted_hosts.join(" ").as_str(), view.hosts_enforced), ("10.0.1.0/24 10.0.2.7", false));
    }

    #[test]
    fn a_node_is_ready_once_everything_it_sends_is_encrypted() {
        let now = Duration::from_secs(100);
        let ready = Heartbeat { at: now, certificate_ends_ms: Some(1), ..Heartbeat::default() };
        for (last, why) in [
            (None, "no heartbeat has been received from it"),
            (Some(Heartbeat { at: Duration::ZERO, ..ready.clone() }), "it is not responding"),
            (Some(Heartbeat { certificate_ends_ms: None, ..ready.clone() }), "it has no certificate yet"),
            (Some(Heartbeat { plain_peers: 2, ..ready.clone() }), "it connects to 2 nodes without TLS"),
            (Some(ready), ""),
        ] {
            assert_eq!(obstacle(last.as_ref(), now), why);
        }
    }
}
