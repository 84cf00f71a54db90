//! Opens every connection to another node: for Raft, for shard calls and for the control plane.
//!
//! ```text
//!  caller ──► attempt: lookup ──► connect ──► handshake ──► connection
//!    │           ▲
//!    └ gives up ─┴─ the attempt continues, and the next caller takes it over
//! ```
//!
//! A caller waits only briefly, because it can often use another node, and a dead host must not delay it. A slow name server or
//! a long round trip therefore delays a connection, but never prevents it.
//!
//! Names are resolved in the background. Until a lookup succeeds, connections use the last addresses that were found.
//!
//! The [`Network`] does the I/O, so that the simulation runs this code too. `peer_connection.rs` has the dialer of the process.

use crate::limits::{
    ABANDONED_ATTEMPTS_MAX, CONNECT_WAIT_MS, DIAL_STEP_MS_MAX, DIAL_TARGET_IDLE_MS_MAX, FAILED_LOOKUP_INTERVAL_MS,
    HANDSHAKE_WAIT_MS, LOOKUP_HEAD_START_MS, LOOKUP_INTERVAL_MS, LOOKUP_INTERVAL_MS_MIN, LOOKUP_MS_MAX,
    NEXT_ADDRESS_MS, PLAIN_ADDRESS_AGE_MS_MAX, ROUND_TRIP_MS_MAX, ROUND_TRIPS_KEPT_MAX, SLOW_STEP_MS,
    SPARE_CONNECTION_MS_MAX,
};
use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The steps of an attempt, in their order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Lookup,
    Connect,
    Handshake,
}

/// Why there is no connection. Nothing has been sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DialError {
    pub step: Step,
    pub reason: String,
    /// The peer's certificate is not one of a member of this cluster.
    pub is_distrusted: bool,
}

impl DialError {
    pub fn new(step: Step, reason: impl ToString) -> Self {
        Self { step, reason: reason.to_string(), is_distrusted: false }
    }

    fn timed_out(step: Step, waited: Duration) -> Self {
        let missing = match step {
            Step::Lookup | Step::Handshake => "response",
            Step::Connect => "connection",
        };
        Self::new(step, format!("no {missing} within {} ms", waited.as_millis()))
    }
}

impl fmt::Display for DialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            Step::Lookup => write!(f, "name lookup failed: {}", self.reason),
            // Such as "Connection refused", which names the step already.
            Step::Connect => f.write_str(&self.reason),
            Step::Handshake => write!(f, "TLS handshake failed: {}", self.reason),
        }
    }
}

impl std::error::Error for DialError {}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Security {
    /// Plain or encrypted, whichever the security level of the cluster requires for this peer.
    ByRule,
    /// For nodes that have no valid certificate.
    Plain,
}

/// The steps of a connection to an `address`, which is `host:port`. None of them needs a time limit.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    type Socket: Send + 'static;
    type Connection: Send + 'static;

    async fn look_up(&self, address: &str) -> io::Result<Vec<SocketAddr>>;

    async fn connect(&self, address: &str, to: SocketAddr) -> io::Result<Self::Socket>;

    async fn handshake(
        &self,
        address: &str,
        socket: Self::Socket,
        security: Security,
    ) -> Result<Self::Connection, DialError>;

    /// Whether [`Security::ByRule`] never falls back to a connection without TLS.
    fn requires_tls(&self) -> bool {
        true
    }

    /// Changes when handshakes would have another result.
    fn generation(&self) -> u64 {
        0
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Changes {
    /// How often the name has lost one of its addresses.
    moves: u64,
    /// How many connections have died.
    losses: u64,
}

/// Taken before a connection is opened, and kept with it, to tell when it should be replaced.
#[derive(Clone)]
pub struct Stamp {
    generation: u64,
    seen: Changes,
    changes: Arc<watch::Sender<Changes>>,
}

impl Stamp {
    /// Reports that the connection has died. Idle ones to the same peer have probably died too, and would fail their next calls.
    pub fn report_loss(&self) {
        self.changes.send_modify(|changes| changes.losses += 1);
    }

    /// Waits until the connection may lead to an address that the peer no longer has.
    pub async fn moved(&self) {
        drop(self.changes.subscribe().wait_for(|changes| changes.moves != self.seen.moves).await);
    }
}

#[derive(Clone)]
struct Lookup {
    begun: Instant,
    /// Closes when the lookup has ended.
    running: watch::Receiver<()>,
}

impl Lookup {
    async fn wait_until(mut self, deadline: Instant) {
        drop(timeout_at(deadline, self.running.changed()).await);
    }
}

#[derive(Clone, Copy)]
struct Progress {
    /// `None`: the attempt has its outcome.
    step: Option<Step>,
    since: Instant,
}

/// The handle of a task that opens one connection. The task ends when this is dropped.
struct Attempt<C> {
    security: Security,
    stamp: Stamp,
    progress: watch::Receiver<Progress>,
    outcome: Arc<Mutex<Option<Result<C, DialError>>>>,
}

impl<C> Attempt<C> {
    fn may_succeed(&self) -> bool {
        self.progress.has_changed().is_ok() && self.outcome.lock().as_ref().is_none_or(Result::is_ok)
    }
}

/// What is known about one `host:port`.
struct Target<C> {
    address: String,
    /// Set if the host is an IP address.
    literal: Option<SocketAddr>,
    changes: Arc<watch::Sender<Changes>>,
    state: Mutex<State<C>>,
}

struct State<C> {
    used: Instant,
    /// The result of the last successful lookup, and when it ended.
    found: Option<(Vec<SocketAddr>, Instant)>,
    lookup: Option<Lookup>,
    /// Set if the last lookup that has ended has failed.
    lookup_error: Option<String>,
    round_trips: VecDeque<Duration>,
    failure: Option<DialError>,
    abandoned: Vec<Attempt<C>>,
}

impl<C> Target<C> {
    fn new(address: &str) -> Self {
        let state = State {
            used: Instant::now(),
            found: None,
            lookup: None,
            lookup_error: None,
            round_trips: VecDeque::new(),
            failure: None,
            abandoned: Vec::new(),
        };
        let changes = Arc::new(watch::Sender::new(Changes::default()));
        Self { address: address.to_owned(), literal: address.parse().ok(), changes, state: Mutex::new(state) }
    }

    /// Without TLS, only the address identifies the peer, and another host may have taken over an old one.
    fn addresses(&self, network: &impl Network, security: Security) -> Vec<SocketAddr> {
        let is_verified = security == Security::ByRule && network.requires_tls();
        let is_usable = |at: &Instant| is_verified || at.elapsed() < ms(PLAIN_ADDRESS_AGE_MS_MAX);
        match &self.state.lock().found {
            Some((addresses, at)) if is_usable(at) => addresses.clone(),
            Some(_) | None => Vec::from_iter(self.literal),
        }
    }

    fn record_lookup(&self, found: io::Result<Vec<SocketAddr>>) {
        let mut state = self.state.lock();
        match found {
            Ok(addresses) if !addresses.is_empty() => {
                if state.found.iter().flat_map(|(known, _)| known).any(|known| !addresses.contains(known)) {
                    self.changes.send_modify(|changes| changes.moves += 1);
                }
                state.found = Some((addresses, Instant::now()));
                state.lookup_error = None;
            }
            Ok(_) => state.lookup_error = Some("the name has no address".to_owned()),
            Err(error) => state.lookup_error = Some(error.to_string()),
        }
    }

    fn round_trip(&self) -> Duration {
        self.state.lock().round_trips.iter().min().copied().unwrap_or_default()
    }

    fn record_round_trip(&self, took: Duration) {
        if took < ms(ROUND_TRIP_MS_MAX) {
            let round_trips = &mut self.state.lock().round_trips;
            round_trips.push_front(took);
            round_trips.truncate(ROUND_TRIPS_KEPT_MAX);
        }
    }

    /// How long a live host may take to accept a connection.
    fn connect_wait(&self) -> Duration {
        ms(CONNECT_WAIT_MS) + 2 * self.round_trip()
    }

    /// A plain connection says nothing about those that the node depends on.
    fn record_failure(&self, security: Security, failure: Option<&DialError>) {
        if security == Security::ByRule {
            self.state.lock().failure = failure.cloned();
        }
    }
}

/// Leaves the attempt to the next caller if this one gives up or is canceled.
struct Claim<'a, C> {
    target: &'a Target<C>,
    attempt: Option<Attempt<C>>,
}

impl<C> Drop for Claim<'_, C> {
    fn drop(&mut self) {
        let abandoned = &mut self.target.state.lock().abandoned;
        abandoned.extend(self.attempt.take().filter(Attempt::may_succeed));
        abandoned.truncate(ABANDONED_ATTEMPTS_MAX);
    }
}

type SharedTarget<N> = Arc<Target<<N as Network>::Connection>>;

pub struct Dialer<N: Network> {
    network: Arc<N>,
    targets: Mutex<BTreeMap<String, SharedTarget<N>>>,
}

impl<N: Network> Dialer<N> {
    pub fn new(network: N) -> Self {
        Self { network: Arc::new(network), targets: Mutex::default() }
    }

    /// Opens a connection to `host:port`. Cancel safe. After a timeout, the attempt continues for the next caller.
    pub async fn dial(&self, address: &str, security: Security) -> Result<N::Connection, DialError> {
        let target = self.target(address);
        loop {
            let attempt = self.take_over(&target, security).unwrap_or_else(|| self.begin(&target, security));
            let (mut progress, outcome) = (attempt.progress.clone(), attempt.outcome.clone());
            let mut claim = Claim { target: &*target, attempt: Some(attempt) };
            let begun = Instant::now();
            // Once the host has accepted the connection, it is alive, and worth waiting for.
            let is_connected = |progress: &Progress| progress.step.is_none_or(|step| step == Step::Handshake);
            if timeout(target.connect_wait(), progress.wait_for(is_connected)).await.is_ok() {
                drop(timeout(ms(HANDSHAKE_WAIT_MS), progress.wait_for(|progress| progress.step.is_none())).await);
            }
            let Progress { step, since } = *progress.borrow();
            if let Some(step) = step {
                if since.elapsed() >= ms(SLOW_STEP_MS) {
                    target.record_failure(security, Some(&DialError::timed_out(step, since.elapsed())));
                }
                let waited = if step == Step::Handshake { ms(HANDSHAKE_WAIT_MS) } else { target.connect_wait() };
                return Err(DialError::timed_out(step, waited.min(begun.elapsed())));
            }
            // There is none if this future was not polled until the connection had been closed as unused.
            let outcome = outcome.lock().take();
            claim.attempt = None;
            if let Some(outcome) = outcome {
                return outcome;
            }
        }
    }

    /// Waits for a new lookup. If it fails, the result is that of the last successful one, or empty.
    pub async fn resolve(&self, address: &str) -> Vec<SocketAddr> {
        let target = self.target(address);
        if let Some(lookup) = look_up(&self.network, &target, ms(LOOKUP_INTERVAL_MS_MIN)) {
            lookup.wait_until(Instant::now() + ms(LOOKUP_MS_MAX)).await;
        }
        target.addresses(&*self.network, Security::ByRule)
    }

    /// Call it regularly for each member. Otherwise, a connection to an address that has gone to another host would stay.
    pub fn refresh(&self, address: &str) {
        let target = self.target(address);
        let has_failed = target.state.lock().lookup_error.is_some();
        look_up(&self.network, &target, ms(if has_failed { FAILED_LOOKUP_INTERVAL_MS } else { LOOKUP_INTERVAL_MS }));
    }

    pub fn stamp(&self, address: &str) -> Stamp {
        self.stamp_of(&self.target(address))
    }

    /// Whether a kept connection should still be used for new calls.
    pub fn is_current(&self, stamp: &Stamp) -> bool {
        stamp.generation == self.network.generation() && stamp.seen == *stamp.changes.borrow()
    }

    /// The time that recent connections took to be accepted; zero before the first.
    pub fn round_trip(&self, address: &str) -> Duration {
        self.known(address).map_or(Duration::ZERO, |target| target.round_trip())
    }

    /// Why the last attempt has failed or is stuck. `None` once one has succeeded.
    pub fn failure(&self, address: &str) -> Option<DialError> {
        self.known(address).and_then(|target| target.state.lock().failure.clone())
    }

    /// Whether a caller has given up on an attempt, although nothing has failed yet.
    pub fn is_opening(&self, address: &str) -> bool {
        self.known(address).is_some_and(|target| {
            let state = target.state.lock();
            state.failure.is_none() && state.abandoned.iter().any(Attempt::may_succeed)
        })
    }

    /// Whether the first lookup of the name is still running, and is not yet reported as a failure.
    pub fn is_resolving(&self, address: &str) -> bool {
        self.known(address).is_some_and(|target| {
            let state = target.state.lock();
            state.lookup.is_some() && state.found.is_none() && state.lookup_error.is_none() && state.failure.is_none()
        })
    }

    fn known(&self, address: &str) -> Option<SharedTarget<N>> {
        self.targets.lock().get(address).cloned()
    }

    fn target(&self, address: &str) -> SharedTarget<N> {
        let mut targets = self.targets.lock();
        if let Some(target) = targets.get(address) {
            target.state.lock().used = Instant::now();
            return target.clone();
        }
        // Other processes name addresses too, so those that nobody uses must not accumulate.
        targets.retain(|_, target| {
            let mut state = target.state.lock();
            state.abandoned.retain(Attempt::may_succeed);
            Arc::strong_count(&target.changes) > 1 || state.used.elapsed() < ms(DIAL_TARGET_IDLE_MS_MAX)
        });
        targets.entry(address.to_owned()).or_insert_with(|| Arc::new(Target::new(address))).clone()
    }

    fn stamp_of(&self, target: &Target<N::Connection>) -> Stamp {
        Stamp { generation: self.network.generation(), seen: *target.changes.borrow(), changes: target.changes.clone() }
    }

    /// The abandoned attempt that has come furthest.
    fn take_over(&self, target: &Target<N::Connection>, security: Security) -> Option<Attempt<N::Connection>> {
        let abandoned = &mut target.state.lock().abandoned;
        abandoned.retain(|attempt| attempt.may_succeed() && self.is_current(&attempt.stamp));
        let suitable = abandoned.iter().enumerate().filter(|(_, attempt)| attempt.security == security);
        let (at, _) = suitable.min_by_key(|(_, attempt)| attempt.progress.borrow().step.is_some())?;
        Some(abandoned.remove(at))
    }

    fn begin(&self, target: &SharedTarget<N>, security: Security) -> Attempt<N::Connection> {
        let step = Some(if target.literal.is_some() { Step::Connect } else { Step::Lookup });
        let (progress, watched) = watch::channel(Progress { step, since: Instant::now() });
        let attempt = Attempt { security, stamp: self.stamp_of(target), progress: watched, outcome: Arc::default() };
        let (network, target, outcome) = (self.network.clone(), target.clone(), attempt.outcome.clone());
        tokio::spawn(async move {
            let enter = |step| progress.send_modify(|progress| *progress = Progress { step, since: Instant::now() });
            let ended = tokio::select! {
                biased;
                () = progress.closed() => return,
                ended = open(&network, &target, security, &enter) => ended,
            };
            target.record_failure(security, ended.as_ref().err());
            *outcome.lock() = Some(ended);
            enter(None);
            drop(timeout(ms(SPARE_CONNECTION_MS_MAX), progress.closed()).await);
            outcome.lock().take();
        });
        attempt
    }
}

/// Returns the lookup that is running or began within `age_max`, or else starts one. `None`: the host is an IP address.
fn look_up<N: Network>(network: &Arc<N>, target: &SharedTarget<N>, age_max: Duration) -> Option<Lookup> {
    if target.literal.is_some() {
        return None;
    }
    let mut state = target.state.lock();
    let is_current = |lookup: &Lookup| lookup.running.has_changed().is_ok() || lookup.begun.elapsed() < age_max;
    if !state.lookup.as_ref().is_some_and(is_current) {
        let (is_running, running) = watch::channel(());
        state.lookup = Some(Lookup { begun: Instant::now(), running });
        let (network, target) = (network.clone(), target.clone());
        // It has no time limit: the resolver cannot be canceled, and a late answer still serves later attempts.
        tokio::spawn(async move {
            target.record_lookup(network.look_up(&target.address).await);
            drop(is_running);
        });
    }
    state.lookup.clone()
}

async fn open<N: Network>(
    network: &Arc<N>,
    target: &SharedTarget<N>,
    security: Security,
    enter: &(impl Fn(Option<Step>) + Sync),
) -> Result<N::Connection, DialError> {
    if let Some(lookup) = look_up(network, target, ms(LOOKUP_INTERVAL_MS_MIN)) {
        let deadline = if target.addresses(&**network, security).is_empty() {
            Instant::now() + ms(LOOKUP_MS_MAX)
        } else {
            lookup.begun + ms(LOOKUP_HEAD_START_MS)
        };
        lookup.wait_until(deadline).await;
    }
    if target.addresses(&**network, security).is_empty() {
        let error = target.state.lock().lookup_error.clone().map(|reason| DialError::new(Step::Lookup, reason));
        return Err(error.unwrap_or_else(|| DialError::timed_out(Step::Lookup, ms(LOOKUP_MS_MAX))));
    }

    let limit = ms(DIAL_STEP_MS_MAX);
    enter(Some(Step::Connect));
    let socket = timeout(limit, connect(network, target, security)).await;
    let socket = socket.map_err(|_| DialError::timed_out(Step::Connect, limit))?;
    let socket = socket.map_err(|error| DialError::new(Step::Connect, error))?;

    enter(Some(Step::Handshake));
    let connection = timeout(limit, network.handshake(&target.address, socket, security)).await;
    connection.map_err(|_| DialError::timed_out(Step::Handshake, limit))?
}

/// TCP repeats an unanswered request only after seconds. Short tries beside the lasting one reach a host as soon as it returns,
/// also at another address.
async fn connect<N: Network>(network: &Arc<N>, target: &SharedTarget<N>, security: Security) -> io::Result<N::Socket> {
    let try_once = || connect_to_any(&**network, target, security);
    let repeated = async {
        sleep(target.connect_wait()).await;
        loop {
            look_up(network, target, ms(FAILED_LOOKUP_INTERVAL_MS));
            if let Ok(ended) = timeout(target.connect_wait(), try_once()).await {
                return ended;
            }
        }
    };
    tokio::select! {
        biased;
        ended = try_once() => ended,
        ended = repeated => ended,
    }
}

/// Tries the addresses in the resolver's order, without waiting long for a silent one (RFC 8305).
async fn connect_to_any<N: Network>(
    network: &N,
    target: &Target<N::Connection>,
    security: Security,
) -> io::Result<N::Socket> {
    let mut untried = VecDeque::from(target.addresses(network, security));
    let mut running = FuturesUnordered::new();
    let mut last_error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        if let Some(to) = untried.pop_front() {
            let begun = Instant::now();
            running.push(async move { (network.connect(&target.address, to).await, begun.elapsed()) });
        }
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some((Ok(socket), took)) => {
                    target.record_round_trip(took);
                    return Ok(socket);
                }
                Some((Err(error), _)) => last_error = error,
                None => return Err(last_error),
            },
            () = sleep(ms(NEXT_ADDRESS_MS)), if !untried.is_empty() => {}
        }
    }
}

#[cfg(test)]
#[path = "dialer_test.rs"]
mod tests;
