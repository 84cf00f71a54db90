//! How closed the cluster is, and what is in the way of closing it further.

use crate::controller::Controller;
use crate::limits::CERTIFICATE_WAIT_MS;
use crate::polling::poll_heartbeats;
use crate::security_view::view;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{NodeCertificate, SecurityView};
use phoenixmldb_state::{ClusterState, Command, NodeSecurityStep};
use phoenixmldb_types::{Code, Feature, SecurityLevel, boxed};
use std::collections::BTreeSet;

fn check_encryption_level(level: SecurityLevel) -> Result<(), PublicError> {
    if level == SecurityLevel::Login {
        let message = "client authentication is configured separately from the encryption level";
        return Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster secure login"));
    }
    Ok(())
}

impl Controller {
    fn certificates(&self, state: &ClusterState) -> Vec<NodeCertificate> {
        view(state, &self.heartbeats.lock(), self.clock.monotonic()).nodes
    }

    /// Error: some nodes may have no certificate of the newest authority.
    fn check_certificates(&self, state: &ClusterState) -> Result<(), PublicError> {
        let blocked = self.certificates(state).into_iter().filter(|node| !node.obstacle.is_empty());
        let blocked: Vec<String> = blocked.map(|node| format!("{}: {}", node.node, node.obstacle)).collect();
        if blocked.is_empty() {
            return Ok(());
        }
        let message = format!("these nodes would be locked out: {}", blocked.join("; "));
        let help = if state.security.level == SecurityLevel::Open { " tls" } else { "" };
        Err(PublicError::new(Code::Refused, message).help(format!("phoenixmldb-cluster secure{help}")))
    }

    /// As [`Self::check_certificates`]. A node that has just got its certificate may not have reported it yet.
    async fn wait_for_certificates(&self, state: &ClusterState) -> Result<(), PublicError> {
        poll_heartbeats(CERTIFICATE_WAIT_MS, || self.check_certificates(state), Result::is_ok).await
    }

    /// Error: a node may still need the older of two authorities, which counts no more after another change.
    #[boxed]
    pub async fn check_new_authorities(&self) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        let drops_one = state.security.node_authorities.len() > 1 && state.security.level >= SecurityLevel::Peers;
        if drops_one { self.check_certificates(&state) } else { Ok(()) }
    }

    /// From now on these authorities sign nodes and users, as their certificates in PEM form.
    #[boxed]
    pub async fn trust_authorities(&self, (node, user): (String, String)) -> Result<(), PublicError> {
        self.propose(&Command::TrustAuthorities { node, user, now_ms: self.clock.wall_ms() }).await?;
        let version = self.state.borrow().version;
        self.heartbeats.lock().expect_new_certificates(version);
        Ok(())
    }

    /// How closed the cluster is. What the certificates of the authorities say is left out, because only the process can read
    /// them. Error: this node does not lead the control group.
    #[boxed]
    pub async fn security(&self) -> Result<SecurityView, PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        let view = view(&state, &self.heartbeats.lock(), self.clock.monotonic());
        Ok(SecurityView { authorities: state.security.node_authorities.concat(), ..view })
    }

    /// Lowers the level. Nodes keep their mutual TLS, so a step below it only lets named nodes join without a token again.
    #[boxed]
    pub async fn lower_security_level(&self, level: SecurityLevel) -> Result<(), PublicError> {
        check_encryption_level(level)?;
        self.confirm_leader().await?;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let command = match level {
            _ if level >= state.security.level => return Ok(()),
            SecurityLevel::Tls if state.supports(Feature::SecureDefaults) => {
                Command::SecureNodes { step: NodeSecurityStep::AdmitNamedNodes, now_ms }
            }
            level => Command::SetSecurityLevel { level, now_ms },
        };
        self.propose_and_publish(&command).await.map(drop)
    }

    /// Raises the level, and never lowers it. Error: nodes would be locked out, or clients, and `force` is not set.
    #[boxed]
    pub async fn raise_security_level(&self, level: SecurityLevel, force: bool) -> Result<(), PublicError> {
        check_encryption_level(level)?;
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        if level < state.security.level {
            return Ok(());
        }
        if level >= SecurityLevel::Peers && state.security.level < SecurityLevel::Peers {
            self.wait_for_certificates(&state).await?;
        }
        if level >= SecurityLevel::Clients && state.security.level < SecurityLevel::Clients && !force {
            self.wait_for_heartbeats().await;
            let clients: BTreeSet<String> =
                self.certificates(&state).into_iter().flat_map(|node| node.plain_clients).collect();
            if !clients.is_empty() {
                let clients: Vec<String> = clients.into_iter().collect();
                let message = format!("these clients recently connected without TLS: {}", clients.join(", "));
                return Err(PublicError::new(Code::Refused, message).help(
                    "configure them with --tls-ca ca.crt, or lock them out: phoenixmldb-cluster secure clients --yes",
                ));
            }
        }
        self.propose_and_publish(&Command::SetSecurityLevel { level, now_ms: self.clock.wall_ms() }).await.map(drop)
    }
}
