//! Which connections to other nodes are encrypted. The whole process has one rule, which follows the security level of the
//! cluster:
//!
//! | level | a connection |
//! |---|---|
//! | open | is plain |
//! | tls | is encrypted if the other node can, and plain otherwise |
//! | peers and above | is encrypted, or does not open |
//!
//! [`generation`] grows when the rule changes, and when a node that was reached without encryption starts to accept TLS.
//! Whoever keeps connections opens new ones then, and lets the old ones finish what is under way.

use parking_lot::Mutex;
use phoenixmldb_tls::{ClientStream, Connector, TlsError};
use phoenixmldb_types::{Identity, RaftId};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

#[derive(Clone, Default)]
pub struct Rule {
    /// Shows the certificate of this node, and checks that of the other one. `None`: connections are plain.
    pub connector: Option<Connector>,
    /// Nodes without TLS are not talked to.
    pub is_required: bool,
    /// Disks of nodes that were removed: their certificates do not count any more.
    pub removed: Arc<BTreeSet<RaftId>>,
}

struct Current {
    rule: Mutex<Rule>,
    generation: watch::Sender<u64>,
    /// Addresses of nodes that were reached without encryption, although this node could.
    plain: Mutex<BTreeSet<String>>,
}

static CURRENT: LazyLock<Current> =
    LazyLock::new(|| Current { rule: Mutex::default(), generation: watch::Sender::new(0), plain: Mutex::default() });

/// From now on new connections follow this rule. If `renews`, those that are kept are opened anew.
pub fn set(rule: Rule, renews: bool) {
    *CURRENT.rule.lock() = rule;
    if renews {
        CURRENT.generation.send_modify(|generation| *generation += 1);
    }
}

/// Grows whenever connections that are kept should be opened anew.
#[must_use]
pub fn generation() -> watch::Receiver<u64> {
    CURRENT.generation.subscribe()
}

/// The number of nodes that were last reached without encryption, although this node could.
#[must_use]
pub fn plain_peers() -> usize {
    CURRENT.plain.lock().len()
}

/// Addresses among `members` that were last reached without encryption. All others are forgotten.
pub(crate) fn plain_among(members: &BTreeSet<String>) -> Vec<String> {
    let mut plain = CURRENT.plain.lock();
    plain.retain(|address| members.contains(address));
    plain.iter().cloned().collect()
}

/// Stops counting these addresses as plain. If any was, kept connections are reopened, because some of them are still plain.
pub(crate) fn forget(addresses: &[String]) {
    let mut plain = CURRENT.plain.lock();
    let before = plain.len();
    plain.retain(|address| !addresses.contains(address));
    // Under the lock, so that whoever sees the lower count also sees the new generation.
    if plain.len() < before {
        CURRENT.generation.send_modify(|generation| *generation += 1);
    }
}

/// What has become of a new connection.
pub(crate) enum Attempt<S> {
    Encrypted(Box<ClientStream<S>>),
    Plain(S),
    /// The other node cannot, and a new connection without encryption is allowed.
    Again,
}

/// Encrypts a new connection as the rule wants it. Error: it has to be encrypted, and cannot be.
pub(crate) async fn encrypt<S>(address: &str, stream: S) -> Result<Attempt<S>, TlsError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let rule = CURRENT.rule.lock().clone();
    let Some(connector) = rule.connector else { return Ok(Attempt::Plain(stream)) };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let encrypted = connector.connect(host, stream).await.and_then(|(stream, certificate)| {
        match certificate.subject.map(|subject| subject.identity) {
            Some(Identity::Node { name, raft_id }) if rule.removed.contains(&raft_id) => {
                Err(TlsError::Distrusted(format!("{name} was removed from the cluster")))
            }
            _ => Ok(stream),
        }
    });
    match encrypted {
        Ok(stream) => {
            forget(&[address.to_owned()]);
            Ok(Attempt::Encrypted(Box::new(stream)))
        }
        Err(error) if rule.is_required => Err(error),
        Err(error) => {
            tracing::debug!(%address, %error, "a connection to another node is not encrypted");
            CURRENT.plain.lock().insert(address.to_owned());
            Ok(Attempt::Again)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_tls::{Acceptor, Authority, Pair, Signs, Subject, Trust, authorities_from_text, new_key};
    use phoenixmldb_types::clock::{Clock, SystemClock};
    use phoenixmldb_types::{ClusterId, NodeName};
    use tokio::io::duplex;

    const ADDRESS: &str = "node2:5433";
    const BUFFER_BYTES: usize = 1 << 16;

    fn endpoints() -> (Connector, Acceptor) {
        let now_ms = SystemClock.wall_ms();
        let cluster = ClusterId::parse("c").unwrap();
        let authority = Authority::new(&cluster, Signs::Nodes, now_ms).unwrap();
        let identity = Identity::Node { name: NodeName::parse("node2").unwrap(), raft_id: RaftId(2) };
        let (key, public) = new_key().unwrap();
        let signed = authority.sign(&Subject { cluster, identity }, &["node2".to_owned()], &public, now_ms).unwrap();
        let pair = Pair::from_text(&signed, &key).unwrap();
        let trusted = authorities_from_text(&[authority.certificate().to_owned()]).unwrap();
        (Connector::new(Trust::Nodes(trusted), None).unwrap(), Acceptor::new(&pair, &[]).unwrap())
    }

    async fn connect_with_tls(acceptor: &Acceptor) {
        let (own, other) = duplex(BUFFER_BYTES);
        let (attempt, _accepted) = tokio::join!(encrypt(ADDRESS, own), acceptor.accept(other));
        assert!(matches!(attempt, Ok(Attempt::Encrypted(_))));
    }

    #[tokio::test]
    async fn plain_connections_are_reopened_once_the_peer_accepts_tls() {
        let (connector, acceptor) = endpoints();
        set(Rule { connector: Some(connector), ..Rule::default() }, true);
        let mut kept = generation();

        let (own, without_tls) = duplex(BUFFER_BYTES);
        drop(without_tls);
        assert!(matches!(encrypt(ADDRESS, own).await, Ok(Attempt::Again)));
        assert_eq!(plain_peers(), 1);

        connect_with_tls(&acceptor).await;
        assert_eq!(plain_peers(), 0);
        assert!(kept.has_changed().unwrap(), "the plain connection stays in use, but is no longer counted");

        kept.mark_unchanged();
        connect_with_tls(&acceptor).await;
        assert!(!kept.has_changed().unwrap(), "encrypted connections are reopened needlessly");
        set(Rule::default(), false);
    }
}
