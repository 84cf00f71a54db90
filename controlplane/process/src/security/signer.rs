//! The authorities of the cluster on a controller: made by one, and given to the others over encrypted connections. Their keys
//! are in no log, no snapshot and no message to anybody else.

use super::tls_folder::{Authorities, TlsFolder, Written};
use crate::limits::NEWCOMER_CERTIFICATE_MS;
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_tls::{Authority, Chain, JoinToken, Signs, Subject};
use phoenixmldb_types::{ClusterId, Code, Identity, MapNode, NodeName, RaftId, Security};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

/// All clones share the authorities.
#[derive(Clone)]
pub struct Signer {
    folder: Arc<TlsFolder>,
    known: Arc<Mutex<Option<Arc<Authorities>>>>,
    /// Held while the first authorities are created.
    founding: Arc<Mutex<()>>,
}

fn fault(error: &dyn std::fmt::Display) -> PublicError {
    PublicError::new(Code::Internal, format!("certificate authorities: {error}"))
}

/// The host of a `host:port` address, spelled as it is read back from a certificate.
pub(crate) fn host(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    host.parse::<IpAddr>().map_or_else(|_| host.to_owned(), |address| address.to_string())
}

/// The names and addresses by which others reach a node, including the additional `names` that it requests. Its own
/// machine may also use the loopback address. Names that the chain of an external CA does not permit are omitted,
/// because clients would reject the whole certificate.
pub(super) fn hosts(node: &MapNode, names: &[String], chain: &str) -> Vec<String> {
    let mut hosts = vec![host(&node.client_address), host(&node.peer_address), node.name.to_string()];
    hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    hosts.extend_from_slice(names);
    hosts.retain(|host| !host.is_empty() && Chain::permits(chain, host));
    hosts.sort();
    hosts.dedup();
    hosts
}

impl Signer {
    #[must_use]
    pub fn new(data: &Path) -> Self {
        Self { folder: Arc::new(TlsFolder::of(data)), known: Arc::default(), founding: Arc::default() }
    }

    /// The authorities that the cluster trusts, if this node has their keys.
    fn authorities(&self, security: &Security) -> Result<Option<Arc<Authorities>>, PublicError> {
        let Some(newest) = security.node_authorities.first() else { return Ok(None) };
        let mut known = self.known.lock();
        if known.as_ref().is_none_or(|known| known.nodes.certificate() != newest) {
            let found = self.folder.authorities().map_err(|error| fault(&error))?;
            *known = found.into_iter().find(|found| found.nodes.certificate() == newest).map(Arc::new);
        }
        Ok(known.clone())
    }

    /// Whether this node can sign.
    pub(crate) fn is_ready(&self, security: &Security) -> bool {
        self.authorities(security).is_ok_and(|known| known.is_some())
    }

    /// The certificates of the first authorities of a cluster, for nodes and for users. A repeated call returns the same,
    /// because the cluster may yet agree on those of an earlier attempt.
    pub(crate) fn first(&self, cluster: &ClusterId, now_ms: u64) -> Result<(String, String), PublicError> {
        let _founding = self.founding.lock();
        match self.folder.authorities().map_err(|error| fault(&error))?.first() {
            Some(made) => Ok((made.nodes.certificate().to_owned(), made.users.certificate().to_owned())),
            None => self.make((cluster, &Security::default()), now_ms),
        }
    }

    /// Makes new authorities, and keeps their keys on this disk. Those before them vouch for them, if this node has their
    /// keys. Returns their certificates, for nodes and for users.
    pub(crate) fn make(
        &self,
        (cluster, security): (&ClusterId, &Security),
        now_ms: u64,
    ) -> Result<(String, String), PublicError> {
        let before = self.authorities(security)?;
        let make = |signs, before: Option<&Authority>| {
            let made = match before {
                Some(before) => before.successor(cluster, signs, now_ms),
                None => Authority::new(cluster, signs, now_ms),
            };
            made.map_err(|error| fault(&error))
        };
        let nodes = make(Signs::Nodes, before.as_ref().map(|before| &before.nodes))?;
        let users = make(Signs::Users, before.as_ref().map(|before| &before.users))?;
        let new = Authorities { nodes, users };
        // Until the cluster has agreed on them, those before go on signing.
        self.folder.write_authorities(&new, before.as_deref()).map_err(|error| fault(&error))?;
        Ok((new.nodes.certificate().to_owned(), new.users.certificate().to_owned()))
    }

    /// The authorities that the cluster trusts. Error: another controller has the keys.
    fn known(&self, security: &Security) -> Result<Arc<Authorities>, PublicError> {
        let missing = || PublicError::new(Code::ControlUnavailable, "this controller has no certificate authority");
        self.authorities(security)?.ok_or_else(missing)
    }

    /// Signs a certificate for a member. Error: another controller has the keys.
    pub(crate) fn sign(
        &self,
        (cluster, security): (&ClusterId, &Security),
        node: &MapNode,
        names: &[String],
        key: &[u8],
        now_ms: u64,
    ) -> Result<String, PublicError> {
        let identity = Identity::Node { name: node.name.clone(), raft_id: node.raft_id };
        let subject = Subject { cluster: cluster.clone(), identity };
        let signed = self.known(security)?.nodes.sign(&subject, &hosts(node, names, &security.chain), key, now_ms);
        signed.map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))
    }

    /// Signs the first certificate of a node that joins with a token. Once it is a member, it gets one with its addresses.
    pub(crate) fn sign_newcomer(
        &self,
        (cluster, security): (&ClusterId, &Security),
        (name, raft_id): (&NodeName, RaftId),
        key: &[u8],
        now_ms: u64,
    ) -> Result<String, PublicError> {
        let subject = Subject { cluster: cluster.clone(), identity: Identity::Node { name: name.clone(), raft_id } };
        let signed = self.known(security)?.nodes.sign_for(NEWCOMER_CERTIFICATE_MS, &subject, &[], key, now_ms);
        signed.map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))
    }

    /// Signs a certificate for the user who was added at `since_ms`.
    pub(crate) fn sign_user(
        &self,
        (cluster, security): (&ClusterId, &Security),
        (user, since_ms): (&str, u64),
        key: &[u8],
        now_ms: u64,
    ) -> Result<String, PublicError> {
        let subject = Subject { cluster: cluster.clone(), identity: Identity::User(user.to_owned()) };
        let signed = self.known(security)?.users.sign_user(&subject, since_ms, key, now_ms);
        signed.map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))
    }

    /// Makes a token with which a node of this name can join.
    pub(crate) fn invite(
        &self,
        (cluster, security): (&ClusterId, &Security),
        node: &NodeName,
        now_ms: u64,
    ) -> Result<String, PublicError> {
        let known = self.known(security)?;
        let made = JoinToken::make(&known.nodes, &security.node_authorities, (cluster, node), now_ms);
        made.map_err(|error| fault(&error))
    }

    /// Asks another authority to sign the one for nodes.
    pub(crate) fn signing_request(&self, (cluster, security): (&ClusterId, &Security)) -> Result<String, PublicError> {
        self.known(security)?.nodes.signing_request(cluster, Signs::Nodes).map_err(|error| fault(&error))
    }

    /// The authorities as another controller gets them.
    pub(crate) fn share(&self, security: &Security) -> Result<Vec<u8>, PublicError> {
        serde_json::to_vec(&Written::from(&*self.known(security)?)).map_err(|error| fault(&error))
    }

    /// Takes over the authorities that another controller has shared. Error: they are not those that the cluster trusts.
    pub(crate) fn take(&self, shared: &[u8], security: &Security) -> Result<(), PublicError> {
        let written: Written = serde_json::from_slice(shared).map_err(|error| fault(&error))?;
        let new = Authorities::try_from(written).map_err(|error| fault(&error))?;
        if security.node_authorities.first().is_none_or(|newest| newest != new.nodes.certificate()) {
            return Err(fault(&"another controller shared certificate authorities that the cluster does not trust"));
        }
        self.folder.write_authorities(&new, None).map_err(|error| fault(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_tls::{Pair, new_key};
    use phoenixmldb_types::SecurityLevel;

    #[test]
    fn controllers_share_the_authorities_that_the_cluster_trusts() {
        let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [one, other] = [&folders[0], &folders[1]].map(|folder| Signer::new(folder.path()));
        let cluster = ClusterId::parse("c").unwrap();
        let (node, user) = one.first(&cluster, 1_000_000_000).unwrap();
        assert_eq!(one.first(&cluster, 2_000_000_000).unwrap().0, node, "a retry must not replace the keys");
        let trusts = |node: &str| Security {
            level: SecurityLevel::Tls,
            node_authorities: vec![node.to_owned()],
            user_authorities: vec![user.clone()],
            ..Security::default()
        };
        let security = trusts(&node);
        assert!(one.is_ready(&security) && !other.is_ready(&security) && !one.is_ready(&trusts("other")));
        let shared = one.share(&security).unwrap();
        assert!(other.take(&shared, &trusts("other")).is_err() && !other.is_ready(&security));
        other.take(&shared, &security).unwrap();
        // As after a restart.
        let again = Signer::new(folders[1].path());
        let member = MapNode {
            name: NodeName::parse("node2").unwrap(),
            raft_id: RaftId(2),
            client_address: "[fd00::2]:5432".into(),
            peer_address: "host2.example:5433".into(),
            controller: true,
            data: true,
            zone: String::new(),
        };
        let (key, public) = new_key().unwrap();
        let names = ["lb.example", "node2"].map(str::to_owned);
        let certificate = again.sign((&cluster, &security), &member, &names, &public, 1_000_000_000).unwrap();
        let subject = Pair::from_text(&certificate, &key).unwrap().certificate().subject.clone().unwrap();
        assert_eq!(subject.to_string(), "phoenixmldb://c/node/node2/0000000000000002");
        assert_eq!(Pair::from_text(&certificate, &key).unwrap().certificate().hosts, hosts(&member, &names, ""));
        let expected = ["127.0.0.1", "::1", "fd00::2", "host2.example", "lb.example", "localhost", "node2"];
        assert_eq!(hosts(&member, &names, ""), expected);
        assert!(again.sign((&cluster, &security), &member, &[], b"no key", 0).is_err());

        // New authorities count once the cluster has agreed on them.
        let (next, _) = one.make((&cluster, &security), 1_000_000_000).unwrap();
        let agreed = Security { node_authorities: vec![next.clone(), node.clone()], ..security.clone() };
        for (trusts, newest) in [(&security, &node), (&agreed, &next), (&security, &node)] {
            let (key, public) = new_key().unwrap();
            let signed = one.sign((&cluster, trusts), &member, &[], &public, 1_000_000_000).unwrap();
            assert!(Pair::from_text(&signed, &key).unwrap().is_signed_by(newest));
        }
        assert!(!other.is_ready(&agreed));
        other.take(&one.share(&agreed).unwrap(), &agreed).unwrap();
        assert!(other.is_ready(&agreed));
    }
}
