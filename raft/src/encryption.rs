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
use phoenixmldb_tls::{ClientStream, Connector, Presented, TlsError};
use phoenixmldb_types::{Identity, RaftId};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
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

/// Grows whenever open connections have to verify the certificates of their peers again.
static REVIEWS: AtomicU64 = AtomicU64::new(0);

/// Has each open connection verify its peer before it is next used. Call it regularly, because certificates expire.
pub fn review() {
    REVIEWS.fetch_add(1, Ordering::Release);
}

/// The node at the other end of an encrypted connection.
pub(crate) struct VerifiedPeer {
    host: String,
    presented: Presented,
    review: u64,
}

impl VerifiedPeer {
    fn check_member(&self, rule: &Rule) -> Result<(), TlsError> {
        match self.presented.identity() {
            Some(Identity::Node { name, raft_id }) if rule.removed.contains(raft_id) => {
                Err(TlsError::Distrusted(format!("{name} was removed from the cluster")))
            }
            _ => Ok(()),
        }
    }

    /// Fails once a new connection to this peer would.
    pub(crate) fn check(&mut self) -> Result<(), TlsError> {
        let review = REVIEWS.load(Ordering::Acquire);
        if review == self.review {
            return Ok(());
        }
        let rule = CURRENT.rule.lock().clone();
        if rule.connector.as_ref().is_some_and(|connector| !connector.trusts(&self.host, &self.presented)) {
            return Err(TlsError::Distrusted("its certificate has expired, or its CA is no longer trusted".to_owned()));
        }
        self.check_member(&rule)?;
        self.review = review;
        Ok(())
    }
}

/// From now on new connections follow this rule. If `renews`, those that are kept are opened anew.
pub fn set(rule: Rule, renews: bool) {
    *CURRENT.rule.lock() = rule;
    review();
    if renews {
        CURRENT.generation.send_modify(|generation| *generation += 1);
    }
}

/// Grows whenever connections that are kept should be opened anew.
#[must_use]
pub fn generation() -> watch::Receiver<u64> {
    CURRENT.generation.subscribe()
}

/// Whether every connection that is opened now is encrypted.
pub(crate) fn is_required() -> bool {
    CURRENT.rule.lock().is_required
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
    Encrypted(Box<ClientStream<S>>, Box<VerifiedPeer>),
    Plain(S),
    /// The other node cannot, and a new connection without encryption is allowed.
    Again,
}

/// Encrypts a new connection as the rule wants it. Error: it has to be encrypted, and cannot be.
pub(crate) async fn encrypt<S>(address: &str, stream: S) -> Result<Attempt<S>, TlsError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    // Read before the rule, so that a change during the handshake is not missed.
    let review = REVIEWS.load(Ordering::Acquire);
    let rule = CURRENT.rule.lock().clone();
    let Some(connector) = &rule.connector else { return Ok(Attempt::Plain(stream)) };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let encrypted = connector.connect(host, stream).await.and_then(|(stream, presented)| {
        let peer = VerifiedPeer { host: host.to_owned(), presented, review };
        peer.check_member(&rule).map(|()| Attempt::Encrypted(Box::new(stream), Box::new(peer)))
    });
    match encrypted {
        Ok(encrypted) => {
            forget(&[address.to_owned()]);
            Ok(encrypted)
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
pub(crate) mod tests {
    use super::*;
    use phoenixmldb_tls::{Acceptor, Authority, Pair, Signs, Subject, Trust, authorities_from_text, new_key};
    use phoenixmldb_types::clock::{Clock, SystemClock};
    use phoenixmldb_types::{ClusterId, NodeName};
    use tokio::io::duplex;

    const ADDRESS: &str = "node2:5433";
    const BUFFER_BYTES: usize = 1 << 16;

    pub(crate) fn endpoints() -> (Connector, Acceptor) {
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

    async fn connect_with_tls(acceptor: &Acceptor) -> Box<VerifiedPeer> {
        let (own, other) = duplex(BUFFER_BYTES);
        let (attempt, _accepted) = tokio::join!(encrypt(ADDRESS, own), acceptor.accept(other));
        let Ok(Attempt::Encrypted(_, peer)) = attempt else { panic!("the connection is not encrypted") };
        peer
    }

    #[tokio::test]
    async fn open_connections_follow_changes_of_the_peer_and_the_rule() {
        let (connector, acceptor) = endpoints();
        let trusting = Rule { connector: Some(connector), ..Rule::default() };
        set(trusting.clone(), true);
        let mut kept = generation();

        let (own, without_tls) = duplex(BUFFER_BYTES);
        drop(without_tls);
        assert!(matches!(encrypt(ADDRESS, own).await, Ok(Attempt::Again)));
        assert_eq!(plain_peers(), 1);

        connect_with_tls(&acceptor).await;
        assert_eq!(plain_peers(), 0);
        assert!(kept.has_changed().unwrap(), "the plain connection stays in use, but is no longer counted");

        kept.mark_unchanged();
        let mut peer = connect_with_tls(&acceptor).await;
        assert!(!kept.has_changed().unwrap(), "encrypted connections are reopened needlessly");

        let removed = Rule { removed: Arc::new([RaftId(2)].into()), ..trusting.clone() };
        let rotated = Rule { connector: Some(endpoints().0), ..Rule::default() };
        for (rule, is_kept) in [(trusting, true), (removed, false), (rotated, false)] {
            set(rule, false);
            assert_eq!(peer.check().is_ok(), is_kept);
        }
        set(Rule::default(), false);
    }
}
