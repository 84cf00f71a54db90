//! What the nodes tell of their certificates and their callers. Pure: `security.rs` acts on it.

use crate::heartbeats::{Heartbeat, Heartbeats};
use crate::limits::{REFUSALS_SHOWN_MAX, SUSPECT_AFTER_MS};
use phoenixmldb_proto::admin::{NodeCertificate, RefusedCall, SecurityView};
use phoenixmldb_state::ClusterState;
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
    SecurityView {
        level: state.security.level.to_string(),
        nodes: state.nodes.keys().map(certificate).collect(),
        refusals: refusals.into_iter().take(REFUSALS_SHOWN_MAX).cloned().collect(),
        ..SecurityView::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
