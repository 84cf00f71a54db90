//! The client itself: what it holds, and how a call becomes attempts on one node after another.

use crate::attempt::{Answer, Hedging};
use crate::encryption::connector;
use crate::error::{self, ClientError};
use crate::leader_cache::{LeaderCache, topology};
use crate::options::ClusterClientOptions;
use crate::pool::Pool;
use crate::retry::{self, Backoff};
use crate::session::Session;
use crate::sign_in::Channel;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::Topology;
use phoenixmldb_proto::call_outcome::{leaves_open, may_have_happened};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_MAX;
use std::any::Any;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;
use tonic::Request;

/// A client for a cluster. Cloning is cheap: clones share connections and a session.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("nodes", &self.nodes()).finish()
    }
}

pub(crate) struct Inner {
    options: ClusterClientOptions,
    pub(crate) pool: Pool,
    pub(crate) session: Session,
    pub(crate) leaders: LeaderCache,
    /// Set when the first attempt to discover the other nodes has ended.
    first_discovery: OnceCell<()>,
}

type AnyAnswer = Box<dyn Any + Send>;
type AnyCall<'a> = dyn Fn(Channel) -> BoxFuture<'a, Result<AnyAnswer, tonic::Status>> + Sync + 'a;

/// Whether a call can be repeated after its answer was lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// The call changes nothing. It is repeated, and the last answer counts.
    None,
    /// A write with a number. It is repeated, and the cluster applies it once.
    Once,
    /// The same for a call that creates or deletes a container. Here `CONTAINER_NOT_FOUND` is an answer of the cluster,
    /// and not of a single node that has not heard of the container yet.
    OnceToContainer,
    /// The same for a write that comes as a stream. It may take minutes, and keeps its node too busy to be asked how it is.
    OnceAsStream,
    /// The cluster could not tell a repetition from a new call. It is not repeated.
    Unknown,
}

impl Client {
    /// Validates the options and reads the files they refer to. The client connects on the first request.
    ///
    /// Errors: [`ClientError::Options`], which identifies the invalid field.
    pub fn new(options: ClusterClientOptions) -> Result<Self, ClientError> {
        Self::with_multiplexing(options, true)
    }

    /// Like [`Client::new`], but every request is a gRPC call of its own instead of sharing a stream with others. This is
    /// slower, and lets a proxy see and balance each request.
    pub fn without_multiplexing(options: ClusterClientOptions) -> Result<Self, ClientError> {
        Self::with_multiplexing(options, false)
    }

    fn with_multiplexing(options: ClusterClientOptions, multiplexes: bool) -> Result<Self, ClientError> {
        options.check().map_err(ClientError::Options)?;
        let connector = options.tls.as_ref().map(connector).transpose().map_err(ClientError::Options)?;
        let (pool, session, leaders) =
            (Pool::new(&options, connector, multiplexes), Session::random(), LeaderCache::default());
        Ok(Self { inner: Arc::new(Inner { options, pool, session, leaders, first_discovery: OnceCell::new() }) })
    }

    /// Returns the options that the client was created with.
    #[must_use]
    pub fn options(&self) -> &ClusterClientOptions {
        &self.inner.options
    }

    /// Returns the client addresses (`host:port`) of all known nodes: the configured ones first, then the discovered
    /// ones.
    #[must_use]
    pub fn nodes(&self) -> Vec<String> {
        self.inner.pool.addresses()
    }

    /// Runs `call` on one node after another until it succeeds, until its refusal is final, or until the retry policy
    /// is used up.
    ///
    /// Sent twice, `call` must have the same effect as sent once. Dropping the future cancels the attempt in flight;
    /// the server notices and stops.
    pub(crate) async fn run<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(preferred, Effect::None, call).await?.0)
    }

    /// Like [`Client::run`]. Also returns the address of the node that has answered.
    pub(crate) async fn run_on<T, F, Fut>(&self, call: F) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        self.attempt_erased(None, Effect::None, call).await
    }

    /// Like [`Client::run`], for a write with a number.
    ///
    /// Refusal: `OUTCOME_UNKNOWN`, when an earlier attempt may have been applied, and the last answer does not tell.
    pub(crate) async fn run_write<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(preferred, Effect::Once, call).await?.0)
    }

    /// Like [`Client::run_write`], for a stream.
    pub(crate) async fn run_upload<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, tonic::Status>>,
    {
        Ok(self.attempt(preferred, Effect::OnceAsStream, call).await?.0)
    }

    /// The time for the whole stream of a document: the most that nodes allow.
    pub(crate) const fn stream_timeout() -> Duration {
        Duration::from_millis(REQUEST_DEADLINE_MS_MAX)
    }

    /// Like [`Client::run_write`], for a call that creates or deletes a container.
    pub(crate) async fn run_on_container<T, F, Fut>(&self, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(None, Effect::OnceToContainer, call).await?.0)
    }

    /// Like [`Client::run`], for a call that must not be applied twice. It is sent again only after a refusal which
    /// proves that nothing has happened.
    pub(crate) async fn run_once<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(preferred, Effect::Unknown, call).await?.0)
    }

    /// Like [`Client::attempt`], with the types of the call erased. Otherwise the retry loop would be compiled once per
    /// RPC, in every crate that awaits one. Uploads cannot use this, because their readers need not be `Send`.
    async fn attempt_erased<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        effect: Effect,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        let erased = |channel| call(channel).map_ok(|answer| Box::new(answer) as AnyAnswer).boxed();
        let (answer, node) = self.attempt_any(preferred, effect, &erased).await?;
        Ok((*answer.downcast().expect("the answer is the one that `call` returned"), node))
    }

    fn attempt_any<'a>(
        &'a self,
        preferred: Option<&'a str>,
        effect: Effect,
        call: &'a AnyCall<'_>,
    ) -> BoxFuture<'a, Result<(AnyAnswer, String), ClientError>> {
        self.attempt(preferred, effect, call).boxed()
    }

    async fn attempt<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        effect: Effect,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, tonic::Status>>,
    {
        let pool = &self.inner.pool;
        let begun = Instant::now();
        let timeout =
            if effect == Effect::OnceAsStream { Self::stream_timeout() } else { self.inner.options.request_timeout };
        let deadline = begun + timeout;
        let hedging = match effect {
            Effect::None => Hedging::Read,
            Effect::Once | Effect::OnceToContainer => Hedging::Write,
            Effect::Unknown | Effect::OnceAsStream => Hedging::Never,
        };
        let mut backoff = Backoff::new(&self.inner.options.retry_policy);
        let mut tried: Vec<(String, String)> = Vec::new();
        let mut hint = preferred.map(str::to_owned);
        let (mut open, mut mute) = (false, false);
        // What a node has said of the cluster. That tells more than a node after it that is down.
        let mut outage: Option<(PublicError, String)> = None;
        loop {
            let node = pool.pick(hint.take().as_deref(), &tried);
            let attempt = tokio::time::timeout_at(deadline, pool.ask(node, hedging, &call)).await;
            let Ok(Answer { node, result, is_mute, is_open_elsewhere }) = attempt else {
                return Err(ClientError::Timeout { after: timeout, tried });
            };
            let status = match result {
                Ok(value) => {
                    pool.succeeded(&node.address);
                    self.discover(node.channel).await;
                    return Ok((value, node.address));
                }
                Err(status) => status,
            };
            mute |= is_mute;
            open |= is_open_elsewhere || may_have_happened(&status);
            let error = PublicError::from(&status);
            let unreachable = error::is_transport(&status);
            if unreachable {
                pool.failed(&node.address);
            } else {
                pool.succeeded(&node.address);
            }
            let is_first = tried.iter().all(|(address, _)| *address != node.address);
            tried.push((node.address.clone(), if unreachable { error::root(&status) } else { error.message.clone() }));
            hint = error.get("leader_address").map(str::to_owned);
            if !unreachable && !status.details().is_empty() && retry::is_outage(error.code) {
                outage = Some((error.clone(), node.address.clone()));
            }
            // A node that names the leader has not failed: the leader is asked at once. Each node may do so once, or
            // two nodes that name each other would be asked without a pause.
            if error.code == Code::NotLeader && hint.is_some() && is_first {
                continue;
            }
            // A node that is shutting down has done nothing, and another node can serve the call without a delay.
            if error.code == Code::ShuttingDown
                && is_first
                && effect == Effect::None
                && self.inner.options.retry_policy.max_retries > 0
            {
                continue;
            }
            let again = match effect {
                Effect::None | Effect::Once | Effect::OnceAsStream | Effect::OnceToContainer => {
                    unreachable || retry::is_retryable(&error)
                }
                Effect::Unknown => error.code == Code::NotLeader,
            };
            // A status without details is not from a node, but from a proxy, or from a broken connection.
            let passes = !unreachable && !status.details().is_empty() && retry::passes(&error);
            if again && preferred == Some(node.address.as_str()) {
                self.inner.leaders.forget(&node.address);
                // A node that stops has handed over what it led before it closes its port, so another one can answer now.
                if unreachable && is_first && self.inner.options.retry_policy.max_retries > 0 {
                    continue;
                }
            }
            let wait = match (again, passes) {
                (true, true) => backoff.wait_out().filter(|wait| Instant::now() + *wait < deadline),
                (true, false) => backoff.next_wait(),
                (false, _) => None,
            };
            let Some(wait) = wait else {
                if unreachable && mute {
                    return Err(ClientError::Timeout { after: begun.elapsed(), tried });
                }
                if unreachable {
                    return Err(match outage.filter(|_| !open) {
                        Some((error, node)) => {
                            ClientError::Refused { error: Box::new(error), node, attempts: tried.len() }
                        }
                        None => ClientError::Unreachable { tried },
                    });
                }
                let settles = retry::settles(error.code) || leaves_open(error.code);
                let is_told = match effect {
                    Effect::None | Effect::Unknown => true,
                    Effect::Once | Effect::OnceAsStream => settles,
                    Effect::OnceToContainer => settles || error.code == Code::ContainerNotFound,
                };
                let error = if open && !is_told { error::unknown(&tried) } else { error };
                return Err(ClientError::Refused { error: Box::new(error), node: node.address, attempts: tried.len() });
            };
            let wait = wait.max(retry::server_wait(&error).min(wait * 4));
            if Instant::now() + wait >= deadline {
                // A timeout would hide both the reason and the fact that nothing was applied.
                return Err(match outage.filter(|_| !open) {
                    Some((error, node)) => ClientError::Refused { error: Box::new(error), node, attempts: tried.len() },
                    None => ClientError::Timeout { after: timeout, tried },
                });
            }
            tokio::time::sleep(wait).await;
        }
    }

    /// Learns the other nodes from one that answers: after the first answer, and after the loss of a node. If the node
    /// does not answer in time, the client asks again after the next loss.
    async fn discover(&self, channel: Channel) {
        if self.inner.options.no_discovery {
            return;
        }
        if self.inner.first_discovery.initialized() {
            if self.inner.pool.wants_discovery() {
                self.ask_for_nodes(channel).await;
            }
            return;
        }
        // Every call waits for the first discovery, whichever call or background refresh started it, and takes it over
        // if that one is cancelled. Otherwise a caller could have its answer and lose the only known node.
        let first = || {
            self.inner.pool.wants_discovery();
            self.ask_for_nodes(channel)
        };
        self.inner.first_discovery.get_or_init(first).await;
    }

    async fn ask_for_nodes(&self, channel: Channel) {
        let asked = tokio::time::timeout(self.inner.options.connect_timeout, topology(channel));
        if let Ok(Ok(topology)) = asked.await {
            self.learn(&topology);
        }
    }

    /// Adds the data nodes of a topology to the nodes that are called.
    pub(crate) fn learn(&self, topology: &Topology) {
        let data = topology.nodes.iter().filter(|node| node.data && !node.client_address.is_empty());
        self.inner.pool.learn(data.map(|node| node.client_address.clone()));
    }

    /// A request that tells the server how long the caller will wait.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.inner.options.request_timeout);
        request
    }
}
