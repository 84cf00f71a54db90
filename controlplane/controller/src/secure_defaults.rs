//! The control leader protects a cluster without an operator, before a new one places its shards, and when an upgrade
//! is finalized: it creates the list of trusted hosts, and takes the nodes to mutual TLS.

use crate::controller::Controller;
use crate::heartbeats::{Health, Heartbeats};
use crate::problems::problem;
use crate::security_view::{proposed_hosts, view};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::Problem;
use phoenixmldb_state::{AccessChange, ClusterState, Command, HostChange, NodeSecurityStep};
use phoenixmldb_types::{Feature, NodeName, SecurityLevel, TrustedHosts};
use std::time::Duration;

/// Whether mutual TLS can be required. A new cluster has no calls that could fail, and does not wait for a node that is
/// down, which obtains its certificate when it returns.
fn are_nodes_ready(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> bool {
    if state.shards.is_formed() {
        return view(state, heartbeats, now).nodes.iter().all(|node| node.obstacle.is_empty());
    }
    let has_certificate = |name: &NodeName| heartbeats.get(name).is_some_and(|last| last.certificate_ends_ms.is_some());
    state.nodes.keys().all(|name| has_certificate(name) || heartbeats.health(name, now) == Health::Down)
}

/// The problem of a cluster in which members that are down or cannot write hold up mutual TLS.
fn blocked_by_nodes(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> Option<Problem> {
    let is_blocking = |name: &&NodeName| {
        heartbeats.health(name, now) == Health::Down || heartbeats.get(name).is_some_and(|last| last.load.read_only)
    };
    let nodes = Vec::from_iter(state.nodes.keys().filter(is_blocking).map(NodeName::as_str)).join(", ");
    let text = "private hosts can still use the Raft ports without a certificate, until every member has one";
    (!nodes.is_empty())
        .then(|| problem("network", "warn", "security", text.to_owned(), format!("repair or remove {nodes}")))
}

impl Controller {
    /// Why an upgraded cluster does not require mutual TLS yet, if that needs an operator.
    pub(crate) fn tls_problem(&self, state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> Option<Problem> {
        (state.shards.is_formed() && self.awaits_mutual_tls(state)).then(|| blocked_by_nodes(state, heartbeats, now))?
    }

    fn protects(&self, state: &ClusterState) -> bool {
        self.first_authorities.is_some() && state.supports(Feature::SecureDefaults)
    }

    pub(crate) fn awaits_mutual_tls(&self, state: &ClusterState) -> bool {
        self.protects(state) && state.security.level < SecurityLevel::Peers
    }

    /// Creates the list of trusted hosts from what the nodes propose. Returns whether nothing is left to do.
    pub(crate) async fn list_trusted_hosts(&self) -> Result<bool, PublicError> {
        let state = self.state.borrow().clone();
        if !self.protects(&state) || state.access.hosts.is_some() {
            return Ok(true);
        }
        let networks = {
            let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
            if state.nodes.keys().any(|name| heartbeats.health(name, now) == Health::Joining) {
                return Ok(false);
            }
            proposed_hosts(&state, &heartbeats)
        };
        let is_adopting = networks.is_empty() && !state.shards.is_formed() && state.containers.is_empty();
        let change = AccessChange::Hosts(HostChange::Begin(TrustedHosts { networks, is_adopting }));
        self.propose(&Command::ChangeAccess { change, by: "control".to_owned(), now_ms: self.now_ms() }).await?;
        Ok(true)
    }

    /// Takes the next step towards mutual TLS, if it is due. Returns whether nothing is left to do.
    pub(crate) async fn secure_nodes(&self) -> Result<bool, PublicError> {
        let (state, now_ms) = (self.state.borrow().clone(), self.now_ms());
        let (Some(first_authorities), Some((cluster, _))) = (&self.first_authorities, &state.identity) else {
            return Ok(true);
        };
        let step = match state.security.level {
            _ if !self.awaits_mutual_tls(&state) => return Ok(true),
            SecurityLevel::Open => {
                let is_first = state.security.node_authorities.is_empty();
                let (node, user) = if is_first { first_authorities(cluster, now_ms)? } else { Default::default() };
                NodeSecurityStep::Encrypt { node, user }
            }
            _ if are_nodes_ready(&state, &self.heartbeats.lock(), self.clock.monotonic()) => {
                NodeSecurityStep::Authenticate
            }
            _ => return Ok(false),
        };
        self.propose(&Command::SecureNodes { step, now_ms }).await?;
        Ok(!self.awaits_mutual_tls(&self.state.borrow()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, name};
    use crate::heartbeats::Heartbeat;

    #[test]
    fn only_a_new_cluster_requires_mutual_tls_without_a_node_that_is_down() {
        let now = Duration::from_secs(100);
        let formed = cluster();
        let mut new = formed.clone();
        new.shards = Default::default();
        let ready = Heartbeat { at: now, certificate_ends_ms: Some(1), ..Heartbeat::default() };
        let mut silent = Heartbeats::since(Duration::ZERO);
        (1..=2).for_each(|n| silent.record(name(n), ready.clone()));
        assert_eq!(blocked_by_nodes(&formed, &silent, now).unwrap().next, "repair or remove node3");
        for (third, expected) in [
            (ready.clone(), [true, true]),
            (Heartbeat { certificate_ends_ms: None, ..ready.clone() }, [false, false]),
            (Heartbeat { plain_peers: 1, ..ready.clone() }, [false, true]),
            (Heartbeat::default(), [false, true]),
        ] {
            let mut heartbeats = Heartbeats::since(Duration::ZERO);
            for (n, heartbeat) in (1..).zip([ready.clone(), ready.clone(), third]) {
                heartbeats.record(name(n), heartbeat);
            }
            assert_eq!([&formed, &new].map(|state| are_nodes_ready(state, &heartbeats, now)), expected);
        }
    }
}
