//! Certificates for members, and how closed the cluster is: the part of `ControlService` that controllers answer about
//! security.

use super::identities::NodeIdentity;
use crate::forming::greeting::hello_to_wire;
use crate::greet::hello_with;
use crate::security::admission;
use crate::security::signer::host;
use phoenixmldb_config::tls_names;
use phoenixmldb_controller::Controller;
use phoenixmldb_controller::peers::{Dialer, PlainDialer, TcpDialer};
use phoenixmldb_controller::service::{CertificateAuthority, proven};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::SecurityView;
use phoenixmldb_proto::internal::{CertifyRequest, SecureRequest};
use phoenixmldb_state::{AWAIT_AUTHORITY, ClusterState, Command, Level};
use phoenixmldb_tls::{Certificate, Chain, fingerprint};
use phoenixmldb_types::{Code, Connection, Identity, MapNode, NEWCOMER, NodeName, RaftId, SecurityLevel};
use std::collections::BTreeSet;

fn refused(message: String) -> PublicError {
    PublicError::new(Code::Refused, message).help("phoenixmldb-cluster secure")
}

fn forming() -> PublicError {
    PublicError::new(Code::Forming, "the cluster is bootstrapping")
}

/// Checks what a node with a join token asks for: a certificate for the name in the token, and for a disk that no other member
/// has. The same node may ask again, because an answer can be lost.
fn check_newcomer(state: &ClusterState, name: &NodeName, request: &CertifyRequest) -> Result<(), PublicError> {
    let raft_id = RaftId(request.raft_id);
    let has_name = |node: &MapNode| node.name == *name;
    if name.as_str() != request.node
        || raft_id == NEWCOMER
        || state.by_raft_id(raft_id).is_some_and(|node| !has_name(node))
    {
        return Err(refused(format!("this join token is valid only for {name}")));
    }
    if state.removed.contains_key(&raft_id) {
        return Err(
            refused(format!("{name} was removed with this disk")).help("empty its data directory and join again")
        );
    }
    if state.is_member(name, raft_id).is_err() {
        let message = format!(
            "{name} is already a member with a different disk: the token has been used, or the disk was replaced"
        );
        return Err(refused(message).help(format!("if its disk is lost: phoenixmldb-cluster rebuild-node {name}")));
    }
    Ok(())
}

/// Checks that the name constraints of a chain permit the host at which clients call each node.
fn check_hosts(state: &ClusterState, chain: &str) -> Result<(), PublicError> {
    let nodes = state.map().map(|map| map.nodes).unwrap_or_default();
    let hosts: BTreeSet<String> = nodes.iter().map(|node| host(&node.client_address)).collect();
    let denied: Vec<String> =
        hosts.into_iter().filter(|host| !host.is_empty() && !Chain::permits(chain, host)).collect();
    if denied.is_empty() {
        return Ok(());
    }
    let message = format!("certificate chain: its name constraints do not permit {}", denied.join(", "));
    let help = "have your CA permit these hosts, or restart the nodes with a permitted --advertise address";
    Err(PublicError::new(Code::InvalidArgument, message).help(help))
}

#[phoenixmldb_types::boxed]
impl CertificateAuthority for NodeIdentity {
    async fn check_named(&self, controller: &Controller, by: &Connection, node: &str) -> Result<(), PublicError> {
        let state = controller.state().borrow().clone();
        admission::check(&state, &self.members, (node, by.remote.ip()), &self.raft_address()).await?;
        // Only the leader knows for certain that the cluster still has no users. No stranger gets this far.
        controller.confirm_leader().await?;
        admission::check_tokens_optional(&controller.state().borrow(), node, &self.raft_address())
    }

    async fn certify_member(
        &self,
        controller: &Controller,
        by: Option<&Connection>,
        request: &CertifyRequest,
    ) -> Result<String, PublicError> {
        let state = controller.state().borrow().clone();
        let raft_id = RaftId(request.raft_id);
        if let Some(name) = by.and_then(|by| by.identity.as_ref()).and_then(Identity::newcomer) {
            check_newcomer(&state, name, request)?;
            let Some((cluster, _)) = &state.identity else { return Err(forming()) };
            let (of, now_ms) = ((cluster, &state.security), controller.now_ms());
            return self.signer()?.sign_newcomer(of, (name, raft_id), &request.key, now_ms);
        }
        let is_mutual = state.security.level >= SecurityLevel::Peers;
        let stranger = by.filter(|_| is_mutual && proven(by).is_none());
        let member = state.by_raft_id(raft_id).filter(|node| node.name.as_str() == request.node).cloned();
        let Some(member) = member else {
            return match stranger {
                Some(by) => self.admit(controller, by, request).await,
                None => Err(refused(format!("{} is not a member with this disk", request.node))),
            };
        };
        if stranger.is_some() {
            // The leader is not asked, because there may be none until this member is back.
            admission::check_tokens_optional(&state, &request.node, &self.raft_address())?;
            self.check_asks(&PlainDialer, &member.peer_address, request).await?;
            tracing::info!("{} has no valid certificate, and gets a new one", member.name);
        } else if proven(by) != Some(raft_id) {
            if is_mutual {
                return Err(refused(format!("only {} can request its certificate", member.name)));
            }
            self.check_asks(&TcpDialer::default(), &member.peer_address, request).await?;
        }
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        let names = tls_names(&request.names).map_err(|rule| PublicError::new(Code::InvalidArgument, rule))?;
        self.signer()?.sign((cluster, &state.security), &member, &names, &request.key, controller.now_ms())
    }

    fn sign_user(
        &self,
        controller: &Controller,
        by: Option<&Connection>,
        user: &str,
        key: &[u8],
    ) -> Result<String, PublicError> {
        let state = controller.state().borrow().clone();
        if proven(by).is_none_or(|disk| state.by_raft_id(disk).is_none()) {
            let message = "client certificates require TLS between nodes";
            return Err(PublicError::new(Code::Refused, message).help(AWAIT_AUTHORITY));
        }
        let Some(since_ms) = state.access.users.get(user).map(|user| user.since_ms) else {
            let message = format!("user {user:?} does not exist");
            return Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster user ls"));
        };
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        self.signer()?.sign_user((cluster, &state.security), (user, since_ms), key, controller.now_ms())
    }

    fn invite_node(&self, controller: &Controller, by: Option<&Connection>, node: &str) -> Result<String, PublicError> {
        let name = NodeName::parse(node).map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))?;
        let state = controller.state().borrow().clone();
        if state.security.node_authorities.is_empty() {
            let message = "this cluster has no certificate authority yet, so nodes do not need a token to join";
            return Err(PublicError::new(Code::Refused, message)
                .help(format!("phoenixmldb-cluster join --node-id {name} --bootstrap-peer HOST:5433")));
        }
        if !by.is_some_and(Connection::is_private) {
            return Err(refused("a join token is sent only over an encrypted connection".to_owned()));
        }
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        self.signer()?.invite((cluster, &state.security), &name, controller.now_ms())
    }

    fn share(&self, controller: &Controller, by: Option<&Connection>) -> Result<Vec<u8>, PublicError> {
        let state = controller.state().borrow().clone();
        let caller = proven(by).and_then(|caller| state.by_raft_id(caller).cloned());
        if !caller.is_some_and(|caller| caller.controller) {
            return Err(refused(
                "the certificate authorities are shared only with controllers, over encrypted connections".to_owned(),
            ));
        }
        self.signer()?.share(&state.security)
    }

    async fn secure(&self, controller: &Controller, request: &SecureRequest) -> Result<SecurityView, PublicError> {
        match &request.chain {
            Some(chain) => self.set_chain(controller, chain).await,
            None if request.new_authority => self.replace_authorities(controller, request.force).await,
            None if request.level.is_empty() => self.security_view(controller).await,
            None => self.change_level(controller, request).await,
        }
    }
}

impl NodeIdentity {
    fn raft_address(&self) -> String {
        self.own_greeting().member.peer_address
    }

    /// Signs the first certificate of a node that has no join token.
    async fn admit(
        &self,
        controller: &Controller,
        by: &Connection,
        request: &CertifyRequest,
    ) -> Result<String, PublicError> {
        let name = NodeName::parse(&request.node)
            .map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))?;
        // The control group may need a first member that is late for its quorum.
        let voter =
            controller.group().status().voters.remove(&request.raft_id).filter(|voter| voter.name == request.node);
        if let Some(voter) = &voter {
            admission::check_tokens_optional(&controller.state().borrow(), &request.node, &self.raft_address())?;
            self.check_asks(&PlainDialer, &voter.address, request).await?;
        } else {
            self.check_named(controller, by, &request.node).await?;
        }
        let (state, now_ms) = (controller.state().borrow().clone(), controller.now_ms());
        check_newcomer(&state, &name, request)?;
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        let node = (&name, RaftId(request.raft_id));
        let certificate = self.signer()?.sign_newcomer((cluster, &state.security), node, &request.key, now_ms)?;
        if voter.is_none() {
            let (subject, text) = (name.to_string(), format!("admitted from {} without a join token", by.remote.ip()));
            let by = "control".to_owned();
            controller.propose(&Command::Record { level: Level::Info, subject, text, by, now_ms }).await?;
        }
        Ok(certificate)
    }

    /// Asks a member at its address whether it wants a certificate for this key. Otherwise anybody could get one in its name.
    async fn check_asks(
        &self,
        dialer: &dyn Dialer,
        address: &str,
        request: &CertifyRequest,
    ) -> Result<(), PublicError> {
        let CertifyRequest { node, raft_id, key, .. } = request;
        let answer = hello_with(dialer, address, hello_to_wire(&self.own_greeting())).await;
        let answer = answer.map_err(|unanswered| {
            let why = unanswered.error.message;
            PublicError::new(Code::ControlUnavailable, format!("{node} is not responding: {why}"))
        })?;
        let is_member = answer.sender.is_some_and(|sender| sender.raft_id == *raft_id);
        if is_member && !key.is_empty() && answer.wanted_key == key {
            return Ok(());
        }
        Err(refused(format!("{node} at {address} did not request this certificate")))
    }

    async fn change_level(
        &self,
        controller: &Controller,
        request: &SecureRequest,
    ) -> Result<SecurityView, PublicError> {
        let level: SecurityLevel =
            request.level.parse().map_err(|rule: String| PublicError::new(Code::InvalidArgument, rule))?;
        if request.lower {
            controller.lower_security_level(level).await?;
        } else {
            self.make_authorities(controller, level).await?;
            controller.raise_security_level(level, request.force).await?;
        }
        self.security_view(controller).await
    }

    /// The controller's view, with what the certificates of the authorities say.
    async fn security_view(&self, controller: &Controller) -> Result<SecurityView, PublicError> {
        let mut view = controller.security().await?;
        let state = controller.state().borrow().clone();
        if let (Some(newest), Some((cluster, _))) = (state.security.node_authorities.first(), &state.identity) {
            view.authority_ends_ms = Certificate::from_text(newest).map_or(0, |newest| newest.ends_ms);
            view.fingerprint = fingerprint(newest).unwrap_or_default();
            let chain = Chain::read(&state.security.chain, newest, controller.now_ms());
            view.signed_by = chain.map(|chain| chain.signed_by).unwrap_or_default();
            // A new control leader may not have the key yet.
            view.signing_request = self.signer()?.signing_request((cluster, &state.security)).unwrap_or_default();
        }
        Ok(view)
    }

    /// Has nodes show what another authority says of that of the cluster, or nothing if the text is empty.
    async fn set_chain(&self, controller: &Controller, text: &str) -> Result<SecurityView, PublicError> {
        controller.confirm_leader().await?;
        let (newest, now_ms) =
            (controller.state().borrow().security.node_authorities.first().cloned(), controller.now_ms());
        let no_authority = || refused("the cluster has no certificate authority yet".to_owned());
        let newest = newest.ok_or_else(|| no_authority().help(AWAIT_AUTHORITY))?;
        let chain = if text.is_empty() {
            Ok(String::new())
        } else {
            Chain::read(text, &newest, now_ms).map(|chain| chain.text)
        };
        let chain = chain.map_err(|error| {
            PublicError::new(Code::InvalidArgument, format!("certificate chain: {error}")).help(
                "have your CA sign this request as an intermediate CA: phoenixmldb-cluster secure --request \
                     cluster.csr",
            )
        })?;
        let state = controller.state().borrow().clone();
        check_hosts(&state, &chain)?;
        controller.propose(&Command::SetChain { chain, now_ms }).await?;
        self.security_view(controller).await
    }

    /// Makes new authorities, which take the place of those that the cluster has. Nodes get certificates from them by
    /// themselves.
    async fn replace_authorities(&self, controller: &Controller, force: bool) -> Result<SecurityView, PublicError> {
        controller.check_new_authorities().await?;
        let state = controller.state().borrow().clone();
        if state.security.node_authorities.is_empty() {
            return Err(refused("the cluster has no certificate authority to rotate".to_owned()));
        }
        if !force && !self.signer()?.is_ready(&state.security) {
            return Err(refused("the control leader does not have the key of the CA".to_owned()).help(
                "start all controllers and retry; if the key is lost, add --yes, and give every client the new CA certificate",
            ));
        }
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        controller.trust_authorities(self.signer()?.make((cluster, &state.security), controller.now_ms())?).await?;
        self.security_view(controller).await
    }

    /// Makes the authorities of the cluster when it is closed for the first time.
    async fn make_authorities(&self, controller: &Controller, level: SecurityLevel) -> Result<(), PublicError> {
        if level != SecurityLevel::Tls {
            return Ok(());
        }
        // Only then the state is complete: an authority that the cluster has must not be replaced.
        controller.confirm_leader().await?;
        let state = controller.state().borrow().clone();
        if !state.security.node_authorities.is_empty() {
            return Ok(());
        }
        let Some((cluster, _)) = &state.identity else { return Err(forming()) };
        controller.trust_authorities(self.signer()?.first(cluster, controller.now_ms())?).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_state::apply;
    use phoenixmldb_types::{ClusterId, Settings};

    #[test]
    fn a_token_lets_one_node_in_and_no_other() {
        let mut state = ClusterState::default();
        let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
        let name = |text: &str| NodeName::parse(text).unwrap();
        let node = |text: &str, disk| MapNode {
            name: name(text),
            raft_id: RaftId(disk),
            client_address: format!("{text}:5432"),
            peer_address: format!("{text}:5433"),
            controller: true,
            data: true,
            zone: String::new(),
        };
        apply(&mut state, &Command::Register { node: node("node1", 1), version: String::new(), now_ms: 1 });
        state.removed.insert(RaftId(9), name("node9"));
        let check = |state: &ClusterState, asked: &str, raft_id| {
            let request = CertifyRequest { node: asked.to_owned(), raft_id, ..CertifyRequest::default() };
            check_newcomer(state, &name("node4"), &request).map_err(|error| error.message)
        };
        assert_eq!(check(&state, "node4", 4), Ok(()));
        for (asked, disk, why) in [
            ("node5", 4, "this join token is valid only for node4"),
            ("node4", 1, "this join token is valid only for node4"),
            ("node4", 0, "this join token is valid only for node4"),
            ("node4", 9, "node4 was removed with this disk"),
        ] {
            assert_eq!(check(&state, asked, disk), Err(why.to_owned()));
        }
        apply(&mut state, &Command::Register { node: node("node4", 4), version: String::new(), now_ms: 1 });
        assert_eq!(check(&state, "node4", 4), Ok(()), "its first answer was lost");
        assert!(check(&state, "node4", 5).unwrap_err().contains("the token has been used"));
    }
}
