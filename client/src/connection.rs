//! The connection to one address, and the check of who answers there.
//!
//! An address that a node advertises can lead to another cluster, for example from behind a tunnel. The check is a health
//! check without credentials, whose response names the node's incarnation. It also shows that the node is running: a
//! frozen process still accepts connections, and the outcome of a write that was sent to it stays unknown.

use crate::encryption;
use crate::error::is_transport;
use crate::incarnation::{CLUSTER_HEADER, ClusterChannel, Incarnation, LocalCalls, Transport, wrong_cluster};
use crate::multiplex::Multiplexed;
use crate::options::ClusterClientOptions;
use crate::probe::{SharedProbe, check_health};
use crate::sign_in::{Channel, Credentials, Login, is_local};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use phoenixmldb_tls::{Connector, Trust, authorities_from_text};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// How much of one answer a node may send before the caller reads it, in bytes: several messages of a result. A frame
/// may be as long, because each takes a system call.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// The same for all answers on a connection together, in bytes: 256 results that the caller does not read yet leave
/// room for the answer to the next call.
const CONNECTION_WINDOW_BYTES: u32 = 256 * STREAM_WINDOW_BYTES;

/// Longest time that a check may take: longer than the keepalive needs to notice a dead peer, and than a connection takes to open
/// while the first name server is down.
const CHECK_LIMIT: Duration = Duration::from_secs(8);

/// How much of a page the primary may send before its standby reads it, in bytes: all of it, so that a page takes one round trip.
const SITE_WINDOW_BYTES: u32 = 4 << 20;

/// Time for a ping between two sites that waits behind the pages on a slow link.
const SITE_PATIENCE: Duration = Duration::from_secs(10);

fn endpoint(address: &str) -> Option<Endpoint> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .ok()?
        .http2_keep_alive_interval(Duration::from_secs(2))
        .keep_alive_timeout(Duration::from_secs(2))
        .keep_alive_while_idle(true)
        .max_frame_size(STREAM_WINDOW_BYTES)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    Some(endpoint)
}

/// The encrypted connection of a node to another cluster. Without `authorities`, the system's are trusted.
pub fn site_channel(address: &str, authorities: &[String]) -> Result<tonic::transport::Channel, String> {
    let trust = match authorities {
        [] => Trust::System,
        texts => Trust::Authorities(authorities_from_text(texts).map_err(|error| error.to_string())?),
    };
    let connector = Connector::new(trust, None).map_err(|error| error.to_string())?;
    let endpoint = endpoint(address).ok_or_else(|| format!("{address:?} is not host:port"))?;
    let endpoint = endpoint.initial_stream_window_size(SITE_WINDOW_BYTES).keep_alive_timeout(SITE_PATIENCE);
    Ok(encryption::channel(&endpoint, Some(&connector), &encryption::StepLimit::new(Duration::from_secs(2))))
}

/// What all connections of a client have in common.
pub(crate) struct Settings {
    pub(crate) connect_timeout: Duration,
    /// Encrypts connections, if they are to be.
    connector: Option<Connector>,
    credentials: Option<Credentials>,
    allows_plain_passwords: bool,
    multiplexes: bool,
    /// Serves all calls instead of the network.
    pub(crate) local: Option<LocalCalls>,
}

impl Settings {
    pub(crate) fn new(options: &ClusterClientOptions, connector: Option<Connector>, multiplexes: bool) -> Self {
        Self {
            connect_timeout: options.connect_timeout,
            connector,
            credentials: options.credentials.clone(),
            allows_plain_passwords: options.allow_plain_passwords,
            multiplexes,
            local: None,
        }
    }
}

/// The result of a check.
#[derive(Clone)]
pub(crate) enum Verdict {
    /// A node of the client's cluster has answered, or any node while the client does not know its cluster.
    Member,
    /// A node of the cluster with this incarnation has answered.
    Foreign(String),
    /// The response names no cluster: the node is still starting, or something else has answered.
    Unidentified,
    /// The connection has failed.
    Unreachable(Status),
}

/// A check that is running or has ended. Concurrent calls share it.
#[derive(Clone)]
pub(crate) struct Check {
    pub(crate) begun: Instant,
    pub(crate) verdict: Shared<BoxFuture<'static, Verdict>>,
}

pub(crate) struct Connection {
    pub(crate) address: String,
    /// The address is in the options, as opposed to a discovered one.
    pub(crate) is_seed: bool,
    pub(crate) incarnation: Incarnation,
    pub(crate) channel: Channel,
    /// The same connection without credentials.
    anonymous: Multiplexed,
    /// A second connection, for health checks that must not queue behind uploads. It opens at its first use.
    probe_channel: Multiplexed,
    probe: SharedProbe,
    /// The node has passed a check, and nothing has put that in doubt since.
    is_confirmed: AtomicBool,
    last_check: Mutex<Option<Check>>,
}

impl Connection {
    /// Connects at the first use. `None`: the address is malformed, or it is a discovered one to which the client could
    /// not send its credentials. A seed reports that with each call instead.
    pub(crate) fn new(
        address: &str,
        is_seed: bool,
        incarnation: &Incarnation,
        settings: &Settings,
    ) -> Option<Arc<Self>> {
        // An address that was only heard of has proven nothing, and gets no plain password.
        let may_send = settings.connector.is_some() || (settings.allows_plain_passwords && is_seed);
        let is_private = may_send || is_local(address);
        if settings.credentials.is_some() && !is_private && !is_seed {
            return None;
        }
        let endpoint = endpoint(address)?;
        let limit = encryption::StepLimit::new(settings.connect_timeout);
        let connect = |multiplexes| {
            let network = || Transport::Network(encryption::channel(&endpoint, settings.connector.as_ref(), &limit));
            let transport = settings.local.clone().map_or_else(network, Transport::Local);
            Multiplexed::new(ClusterChannel { transport, incarnation: incarnation.clone(), is_seed }, multiplexes)
        };
        let anonymous = connect(settings.multiplexes);
        Some(Arc::new(Self {
            address: address.to_owned(),
            is_seed,
            incarnation: incarnation.clone(),
            channel: Channel::new(anonymous.clone(), Login::new(settings.credentials.as_ref()), is_private),
            anonymous,
            probe_channel: connect(false),
            probe: SharedProbe::default(),
            is_confirmed: AtomicBool::new(false),
            last_check: Mutex::new(None),
        }))
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_confirmed(&self, is_confirmed: bool) {
        self.is_confirmed.store(is_confirmed, Ordering::Relaxed);
    }

    /// Returns the check that is running or has begun after `since`, or else starts one. It runs to its end even if the
    /// caller turns to another node, so that a distant node is confirmed too.
    pub(crate) fn check(self: &Arc<Self>, since: Instant) -> Check {
        let mut last_check = self.last_check.lock();
        if let Some(check) = last_check.as_ref().filter(|check| check.begun > since || check.verdict.peek().is_none()) {
            return check.clone();
        }
        self.set_confirmed(false);
        let connection = self.clone();
        let verdict = async move {
            let late = |_| {
                let error = std::io::Error::new(std::io::ErrorKind::TimedOut, "no response to a health check");
                Verdict::Unreachable(Status::from_error(Box::new(error)))
            };
            let verdict = tokio::time::timeout(CHECK_LIMIT, connection.identify()).await.unwrap_or_else(late);
            connection.set_confirmed(connection.admit(verdict.clone()).is_ok());
            verdict
        };
        let check = Check { begun: Instant::now(), verdict: verdict.boxed().shared() };
        tokio::spawn(check.verdict.clone());
        last_check.insert(check).clone()
    }

    /// Whether the node answers a health check in time, or has done so after `since`.
    pub(crate) async fn answers_probe(&self, since: Instant) -> bool {
        self.probe.run(since, || check_health(self.anonymous.clone(), self.probe_channel.clone())).await
    }

    /// Returns when the node may be called. After an error, nothing has been sent to it.
    pub(crate) async fn confirm(self: &Arc<Self>) -> Result<(), Status> {
        if self.is_confirmed() { Ok(()) } else { self.admit(self.check(Instant::now()).verdict.await) }
    }

    /// Whether a node with this verdict may be called.
    pub(crate) fn admit(&self, verdict: Verdict) -> Result<(), Status> {
        match verdict {
            Verdict::Member => Ok(()),
            Verdict::Unidentified if self.is_seed => Ok(()),
            Verdict::Unidentified => {
                Err(Status::from_error(Box::new(tonic::ConnectError("not a member of the cluster".into()))))
            }
            Verdict::Foreign(incarnation) => Err(wrong_cluster(&incarnation)),
            Verdict::Unreachable(status) => Err(status),
        }
    }

    async fn identify(&self) -> Verdict {
        let health = HealthClient::new(self.anonymous.clone()).check(HealthCheckRequest::default()).await;
        let headers = match &health {
            Ok(response) => response.metadata(),
            Err(status) if is_transport(status) => return Verdict::Unreachable(status.clone()),
            Err(status) => status.metadata(),
        };
        match headers.get(CLUSTER_HEADER).and_then(|name| name.to_str().ok()) {
            Some(other) if self.incarnation.differs_from(other) => Verdict::Foreign(other.to_owned()),
            None if self.incarnation.is_known() => Verdict::Unidentified,
            Some(_) | None => Verdict::Member,
        }
    }
}
