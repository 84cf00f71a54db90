//! What a node has of certificates now, and how its ports and its connections to other nodes use them.

use super::callers::Callers;
use super::member_hosts::MemberHosts;
use super::tls_folder::TlsFolder;
use crate::limits::JOIN_TOKEN_POLL_MS;
use crate::ports::encryption::Encryption;
use parking_lot::Mutex;
use phoenixmldb_raft::ClusterClock;
use phoenixmldb_raft::encryption::{self, Rule};
use phoenixmldb_tls::{
    Acceptor, CERTIFICATE_MS, Certificate, Chain, CheckTimes, Connector, JoinToken, Pair, TlsError, Trust,
    ValidityClock, authorities_from_text, check_private,
};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::exposition::Family;
use phoenixmldb_types::{ClusterMap, NodeName, RaftId, Security, SecurityLevel};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Default)]
struct Known {
    /// The certificate from `--tls-cert`, for the client port alone.
    given: Option<Pair>,
    /// The node's certificate of this cluster.
    own: Option<Pair>,
    security: Security,
    removed: Arc<BTreeSet<RaftId>>,
    /// The level and the authorities do not come from a cluster map, because none has named any yet.
    is_provisional: bool,
    /// When the oldest regular certificate that this process has had was issued, in milliseconds since 1970.
    first_issued_ms: Option<u64>,
}

impl Known {
    fn follow(&mut self, map: &ClusterMap) {
        self.security = map.security.clone();
        self.removed = Arc::new(map.removed.clone());
        self.is_provisional = false;
    }

    /// Until the cluster map says more, the node trusts these authorities and nobody else.
    fn trust_provisionally(&mut self, node_authorities: Vec<String>) {
        if !node_authorities.is_empty() && (self.is_provisional || self.security.node_authorities.is_empty()) {
            self.is_provisional = true;
            self.security = Security { level: SecurityLevel::Peers, node_authorities, ..Security::default() };
        }
    }

    /// Whether the node has a valid certificate, as opposed to none, an expired one or a join token.
    fn is_certified(&self, now_ms: u64) -> bool {
        self.own.as_ref().is_some_and(|own| own.certificate().ends_ms > now_ms) && !self.is_newcomer()
    }

    fn is_newcomer(&self) -> bool {
        let subject = self.own.as_ref().and_then(|own| own.certificate().subject.as_ref());
        subject.is_some_and(|subject| subject.identity.newcomer().is_some())
    }
}

pub struct NodeSecurity {
    known: Mutex<Known>,
    pub(super) folder: TlsFolder,
    clock: Arc<ClusterClock>,
    /// This node wants clients to encrypt, whatever the cluster wants.
    is_required_here: bool,
    pub(crate) members: Arc<MemberHosts>,
    /// The cluster has rejected this node, which has neither a certificate nor a join token.
    pub(super) needs_admission: watch::Sender<bool>,
    client_port: Arc<watch::Sender<Encryption>>,
    raft_port: Arc<watch::Sender<Encryption>>,
    pub(crate) callers: Callers,
    /// Whether the controllers have been asked for the access rules since the start. Until then the saved rules may
    /// admit callers whose credentials were revoked while the node was down.
    pub(crate) is_access_refreshed: watch::Sender<bool>,
}

impl NodeSecurity {
    /// Reads the certificate of the node, if it has one. The ports show it together with the rules of the `saved` map, since
    /// without them they would not ask callers for their certificates.
    pub fn open(
        data: &Path,
        saved: Option<&ClusterMap>,
        is_required_here: bool,
        client_port: Arc<watch::Sender<Encryption>>,
        raft_port: Arc<watch::Sender<Encryption>>,
        clock: Arc<ClusterClock>,
    ) -> Result<Arc<Self>, TlsError> {
        let folder = TlsFolder::of(data);
        folder.restrict_keys();
        let known = Mutex::new(Known { own: folder.own()?, ..Known::default() });
        let open = Self {
            known,
            folder,
            clock,
            is_required_here,
            members: Arc::default(),
            needs_admission: watch::Sender::new(false),
            client_port,
            raft_port,
            callers: Callers::default(),
            is_access_refreshed: watch::Sender::new(false),
        };
        saved.into_iter().for_each(|map| open.members.follow(map));
        open.change(|known| {
            saved.into_iter().for_each(|map| known.follow(map));
            // A node that has lost its map, or stopped before it received one, needs the CA to ask for it.
            if known.own.is_some() {
                known.trust_provisionally(Vec::from_iter(open.folder.certificates()));
            }
        })?;
        Ok(Arc::new(open))
    }

    /// Has the node join with a token: the one in the file `given`, or the one that `join` has left in the folder. A node whose
    /// certificate holds needs none. Errors: the token is for another node, or has ended.
    pub(crate) fn use_token(&self, given: Option<&Path>, own: &NodeName, now_ms: u64) -> Result<(), TlsError> {
        let left = Some(self.folder.token_path()).filter(|left| left.exists());
        let Some(path) = given.map(Path::to_owned).or(left) else { return Ok(()) };
        if self.known.lock().is_certified(now_ms) {
            return Ok(());
        }
        let wrong = |reason: String| TlsError::JoinToken { path: path.clone(), reason };
        check_private(&path)?;
        let text = fs_err::read_to_string(&path).map_err(|error| wrong(error.to_string()))?;
        let token = JoinToken::read(&text).map_err(|error| wrong(error.to_string()))?;
        if token.node != *own {
            return Err(wrong(format!("this token was issued for {}, not for {own}", token.node)));
        }
        if token.ends_ms <= now_ms {
            // A clock that is far ahead makes both the token and the certificate seem expired. The other nodes decide.
            if self.known.lock().first_issued_ms.is_some() && self.clock.confirmed_ms().is_none() {
                return Ok(());
            }
            return Err(wrong("this token has expired, or the clock of this machine is ahead".to_owned()));
        }
        if self.known.lock().own.as_ref().is_some_and(|own| own.same(&token.pair)) {
            return Ok(());
        }
        tracing::info!("joining with the token in {}", path.display());
        self.change(|known| {
            // The certificate may have arrived while the file was read.
            if known.is_certified(now_ms) {
                return;
            }
            known.own = Some(token.pair);
            known.trust_provisionally(token.authorities);
        })
    }

    /// Uses the token in `directory/NODE` whenever the node needs one. The file may appear or change at any time, so a
    /// missing or invalid one does not end the process. Checks once before it returns, and then in the returned future.
    pub(crate) fn follow_tokens(
        self: Arc<Self>,
        directory: &Path,
        own: NodeName,
        clock: Arc<dyn Clock>,
    ) -> impl Future<Output = ()> + use<> {
        let path = directory.join(own.as_str());
        let mut logged = None;
        let mut check = move || {
            let error = self.use_token(path.exists().then_some(path.as_path()), &own, clock.wall_ms()).err();
            if let Some(error) = error.as_ref().filter(|_| error != logged) {
                tracing::warn!("{error}; {}", error.help());
            }
            logged = error;
        };
        check();
        async move {
            loop {
                tokio::time::sleep(Duration::from_millis(JOIN_TOKEN_POLL_MS)).await;
                check();
            }
        }
    }

    /// Whether the node has a join token, and no certificate of its own yet.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.known.lock().is_newcomer()
    }

    /// The client port shows this certificate from now on, and not that of the cluster.
    pub(crate) fn show(&self, given: Pair) -> Result<(), TlsError> {
        self.change(|known| known.given = Some(given))
    }

    /// Has the node request admission, unless it has a certificate or a join token. Returns whether it will.
    pub(crate) fn request_admission(&self) -> bool {
        let has_nothing = self.known.lock().own.is_none();
        self.needs_admission.send_if_modified(|needs| std::mem::replace(needs, has_nothing) != has_nothing);
        has_nothing
    }

    /// The CA certificates that this node trusts for other nodes.
    pub(super) fn authorities(&self) -> Vec<String> {
        self.known.lock().security.node_authorities.clone()
    }

    /// Whether the node has a certificate or a join token that has expired.
    pub(super) fn has_expired(&self, now_ms: u64) -> bool {
        self.known.lock().own.as_ref().is_some_and(|own| own.certificate().ends_ms <= now_ms)
    }

    /// The node presents this certificate from now on. It trusts `authorities` if it knows of no others.
    pub(crate) fn use_own(&self, own: Pair, authorities: Vec<String>) -> Result<(), TlsError> {
        self.change(|known| {
            known.own = Some(own);
            known.trust_provisionally(authorities);
        })?;
        self.request_admission();
        Ok(())
    }

    /// Follows the security of the cluster.
    pub(crate) fn follow(&self, map: &ClusterMap) -> Result<(), TlsError> {
        self.members.follow(map);
        let is_known = {
            let known = self.known.lock();
            // The map may be older than the certificate, if the node was cut off while the cluster secured itself.
            let is_outdated = known.is_provisional && map.security.node_authorities.is_empty();
            is_outdated || known.security == map.security && *known.removed == map.removed
        };
        if is_known {
            return Ok(());
        }
        self.change(|known| known.follow(map))
    }

    /// When the node's certificate ends, in milliseconds since 1970. `None`: it has none of the newest authority in the map.
    #[must_use]
    pub fn certificate_ends_ms(&self, map: &ClusterMap) -> Option<u64> {
        self.certificate(map).map(|certificate| certificate.ends_ms)
    }

    /// The node's certificate, if the newest authority in the map has signed it.
    pub(super) fn certificate(&self, map: &ClusterMap) -> Option<Certificate> {
        let known = self.known.lock();
        let newest = map.security.node_authorities.first()?;
        known.own.as_ref().filter(|own| own.is_signed_by(newest)).map(|own| own.certificate().clone())
    }

    /// A node whose clock is far ahead would consider every certificate expired, and could never learn the right time.
    /// Until its clock is confirmed, it therefore accepts members whose certificates were valid when it got its own.
    fn validity_clock(&self, first_issued_ms: Option<u64>) -> ValidityClock {
        let clock = self.clock.clone();
        ValidityClock::new(move || match clock.confirmed_ms() {
            Some(now_ms) => CheckTimes { now_ms, member_ms: now_ms },
            None => {
                let now_ms = clock.wall_ms();
                CheckTimes { now_ms, member_ms: first_issued_ms.map_or(now_ms, |issued_ms| issued_ms.min(now_ms)) }
            }
        })
    }

    /// Whether the node's certificate is for exactly these hosts, which must be sorted.
    pub(super) fn has_hosts(&self, hosts: &[String]) -> bool {
        self.known.lock().own.as_ref().is_some_and(|own| own.certificate().hosts == hosts)
    }

    /// When the certificates of this node end.
    pub(crate) fn families(&self) -> Vec<Family> {
        let known = self.known.lock();
        let mut ends = Family::gauge(
            "phoenixmldb_certificate_end_timestamp_seconds",
            "Expiry time of a certificate of this node, in seconds since the Unix epoch; 0 if there is none.",
        );
        for (name, pair) in [("cluster", &known.own), ("given", &known.given)] {
            ends.add(&[("certificate", name)], pair.as_ref().map_or(0, |pair| pair.certificate().ends_ms / 1_000));
        }
        let authority = known.security.node_authorities.first().map_or("", String::as_str);
        for (name, text) in [("authority", authority), ("chain", known.security.chain.as_str())] {
            ends.add(&[("certificate", name)], Chain::ends_ms(text).unwrap_or(0) / 1_000);
        }
        vec![ends]
    }

    /// Changes what is known, and has ports and connections follow.
    fn change(&self, change: impl FnOnce(&mut Known)) -> Result<(), TlsError> {
        let mut known = self.known.lock();
        let before = (known.security.level, known.own.clone());
        change(&mut known);
        // Join tokens and the first certificates of newcomers name no hosts, and have other lifetimes.
        let regular = known.own.as_ref().map(Pair::certificate).filter(|own| !own.hosts.is_empty());
        let issued_ms = regular.map(|own| own.ends_ms.saturating_sub(CERTIFICATE_MS));
        known.first_issued_ms = known.first_issued_ms.into_iter().chain(issued_ms).min();
        let clock = self.validity_clock(known.first_issued_ms);
        let Known { given, own, security, removed, .. } = &*known;
        let nodes = authorities_from_text(&security.node_authorities)?;
        let users = authorities_from_text(&security.user_authorities)?;
        let chained = own.as_ref().map(|own| own.with_chain(&security.chain)).transpose()?;
        let shown = given.as_ref().or(chained.as_ref());
        let is_required = self.is_required_here || security.level >= SecurityLevel::Clients;
        self.client_port.send_replace(Encryption {
            acceptor: shown.map(|shown| Acceptor::with_clock(shown, &users, clock.clone())).transpose()?,
            is_required,
            removed: Arc::clone(removed),
            ..Encryption::default()
        });
        let is_closed = security.level >= SecurityLevel::Peers;
        self.raft_port.send_replace(Encryption {
            acceptor: own.as_ref().map(|own| Acceptor::with_clock(own, &nodes, clock.clone())).transpose()?,
            own: own.clone(),
            is_required: is_closed,
            // A controller greets a member without a certificate before it signs one, and this node's map may be outdated.
            admits_named_nodes: security.admits_named_nodes || own.is_none(),
            members: self.members.clone(),
            removed: Arc::clone(removed),
        });
        let encrypts = security.level >= SecurityLevel::Tls;
        let connector = match own {
            Some(own) if encrypts && !nodes.is_empty() => {
                Some(Connector::with_clock(Trust::Nodes(nodes), Some(own), clock)?)
            }
            _ => None,
        };
        let renews = before.0 != security.level
            || before.1.is_some() != own.is_some()
            || before.1.zip(own.as_ref()).is_some_and(|(before, own)| !before.same(own));
        let rule = Rule { connector, is_required: is_closed, removed: Arc::clone(removed) };
        encryption::set(rule, renews);
        Ok(())
    }
}
