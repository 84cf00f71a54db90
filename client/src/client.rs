//! The client itself: what it holds, and how a call becomes attempts on one node after another.

use crate::attempt::{Answer, Hedging};
use crate::connection::{Connection, Settings};
use crate::discovery::Discovery;
use crate::encryption::connector;
use crate::error::ClientError;
use crate::fallback::Fallback;
use crate::history::{Effect, Failure, History};
use crate::incarnation::{LocalCalls, is_wrong_cluster};
use crate::leader_cache::LeaderCache;
use crate::options::{ClusterClientOptions, RetryPolicy};
use crate::pool::Pool;
use crate::retry::{self, Backoff, Minority};
use crate::session::{Session, Ticket};
use crate::sign_in::{Channel, Login};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_MAX;
use std::any::Any;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Request;

/// A client for a cluster. Cloning is cheap: clones share connections and a session.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    options: Arc<ClusterClientOptions>,
    /// See [`Client::without_quorum_retries`].
    pub(crate) retries_without_quorum: bool,
    /// See [`Client::for_container_id`].
    container_id: Option<u64>,
    /// See [`Client::for_one_put`].
    put: Option<Arc<Ticket>>,
    /// See [`Client::with_token`].
    pub(crate) login: Option<Login>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("nodes", &self.nodes()).finish()
    }
}

pub(crate) struct Inner {
    pub(crate) pool: Arc<Pool>,
    pub(crate) session: Arc<Session>,
    pub(crate) leaders: LeaderCache,
    discovery: Discovery,
}

type AnyAnswer = Box<dyn Any + Send>;
type AnyCall<'a> = dyn Fn(Channel) -> BoxFuture<'a, Result<AnyAnswer, tonic::Status>> + Sync + 'a;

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
        let settings = Settings::new(&options, connector, multiplexes);
        Ok(Self::with_settings(options, settings))
    }

    /// A client for a job within a node. It opens no connection, whichever node a call is meant for.
    #[doc(hidden)]
    #[must_use]
    pub fn local(calls: LocalCalls, request_timeout: Duration) -> Self {
        let options = ClusterClientOptions { request_timeout, no_discovery: true, ..ClusterClientOptions::default() };
        let mut settings = Settings::new(&options, None, false);
        settings.local = Some(calls);
        Self::with_settings(options, settings)
    }

    fn with_settings(options: ClusterClientOptions, settings: Settings) -> Self {
        let inner = Inner {
            pool: Arc::new(Pool::new(&options, settings)),
            session: Session::random(),
            leaders: LeaderCache::default(),
            discovery: Discovery::default(),
        };
        let (inner, options) = (Arc::new(inner), Arc::new(options));
        Self { inner, options, retries_without_quorum: true, container_id: None, put: None, login: None }
    }

    /// Returns a client that shares the connections and discovered nodes of this one, and follows `retry_policy` after
    /// every failure.
    #[must_use]
    pub fn with_retry_policy(&self, retry_policy: RetryPolicy) -> Self {
        let options = Arc::new(ClusterClientOptions { retry_policy, ..self.options().clone() });
        Self { options, retries_without_quorum: true, ..self.clone() }
    }

    /// Returns a client that shares the connections of this one, and makes every request with the token of an identity provider. An
    /// application uses it to act for one of its users. Nodes are still discovered with the credentials in the options, which need no
    /// permission.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        Self { login: Some(Login::bearer(token)), ..self.clone() }
    }

    /// A client whose document requests fail with `CONTAINER_NOT_FOUND` unless the container that they name has this ID. A long
    /// job uses it to notice that its container was replaced.
    #[must_use]
    pub fn for_container_id(&self, id: u64) -> Self {
        Self { container_id: Some(id), ..self.clone() }
    }

    /// A client for a job that repeats the put of one document. All its puts have one write ID, so at most one is applied.
    #[doc(hidden)]
    #[must_use]
    pub fn for_one_put(&self) -> Self {
        Self { put: Some(self.put_ticket()), ..self.clone() }
    }

    /// The write ID for the put of a document.
    pub(crate) fn put_ticket(&self) -> Arc<Ticket> {
        self.put.clone().unwrap_or_else(|| Arc::new(self.inner.session.begin()))
    }

    /// A clone with a longer request timeout, for a call that a node holds on purpose.
    pub(crate) fn with_extra_time(&self, extra: Duration) -> Self {
        self.with_timeout(self.options.request_timeout.saturating_add(extra))
    }

    pub(crate) fn with_timeout(&self, request_timeout: Duration) -> Self {
        Self { options: Arc::new(ClusterClientOptions { request_timeout, ..self.options().clone() }), ..self.clone() }
    }

    /// Makes the client return `NO_QUORUM` without further retries once every node that it can reach has reported that
    /// it is cut off from the majority. This suits interactive programs.
    #[must_use]
    pub fn without_quorum_retries(self) -> Self {
        Self { retries_without_quorum: false, ..self }
    }

    /// Returns the options that the client was created with.
    #[must_use]
    pub fn options(&self) -> &ClusterClientOptions {
        &self.options
    }

    /// Returns the client addresses (`host:port`) of all known nodes: the configured ones first, then the discovered
    /// ones, except those that have turned out to lead to another cluster.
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
        Ok(self.attempt_erased(preferred, Effect::None, None, call).await?.0)
    }

    /// Like [`Client::run`], for a call that reports the state of a node.
    pub(crate) async fn run_report<T, F, Fut>(&self, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(None, Effect::Report, None, call).await?.0)
    }

    /// Like [`Client::run`]. Also returns the address of the node that has answered.
    pub(crate) async fn run_on<T, F, Fut>(&self, call: F) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        self.attempt_erased(None, Effect::None, None, call).await
    }

    /// Like [`Client::run_on`], beginning with the preferred node if it is healthy.
    pub(crate) async fn run_preferring<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        self.attempt_erased(preferred, Effect::None, None, call).await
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
        Ok(self.attempt_erased(preferred, Effect::Once, None, call).await?.0)
    }

    /// Like [`Client::run_write`], for a stream.
    pub(crate) async fn run_upload<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, tonic::Status>>,
    {
        Ok(self.attempt(preferred, Effect::OnceAsStream, None, call).await?.0)
    }

    /// The time for the whole stream of a document: the most that nodes allow.
    pub(crate) const fn stream_timeout() -> Duration {
        Duration::from_millis(REQUEST_DEADLINE_MS_MAX)
    }

    /// Like [`Client::run_write`], for a call that creates, changes or deletes a container.
    pub(crate) async fn run_on_container<T, F, Fut>(&self, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(None, Effect::OnceToContainer, None, call).await?.0)
    }

    /// Like [`Client::run`], for a call that must not be applied twice. It is sent again only after a refusal which
    /// proves that nothing has happened.
    pub(crate) async fn run_once<T, F, Fut>(&self, preferred: Option<&str>, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        Ok(self.attempt_erased(preferred, Effect::Unknown, None, call).await?.0)
    }

    /// Like [`Client::attempt`], with the types of the call erased. Otherwise the retry loop would be compiled once per
    /// RPC, in every crate that awaits one. Uploads cannot use this, because their readers need not be `Send`.
    pub(crate) async fn attempt_erased<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        effect: Effect,
        fallback: Option<&Fallback>,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        let erased = |channel| call(channel).map_ok(|answer| Box::new(answer) as AnyAnswer).boxed();
        let (answer, node) = self.attempt_any(preferred, effect, fallback, &erased).await?;
        Ok((*answer.downcast().expect("the answer is the one that `call` returned"), node))
    }

    fn attempt_any<'a>(
        &'a self,
        preferred: Option<&'a str>,
        effect: Effect,
        fallback: Option<&'a Fallback>,
        call: &'a AnyCall<'_>,
    ) -> BoxFuture<'a, Result<(AnyAnswer, String), ClientError>> {
        self.attempt(preferred, effect, fallback, call).boxed()
    }

    async fn attempt<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        effect: Effect,
        fallback: Option<&Fallback>,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<T, tonic::Status>>,
    {
        let pool = &self.inner.pool;
        let call = move |channel: Channel| call(channel.signed_in_as(self.login.as_ref()));
        let begun = Instant::now();
        let timeout =
            if effect == Effect::OnceAsStream { Self::stream_timeout() } else { self.options.request_timeout };
        let deadline = begun + timeout;
        let repeats = self.options.retry_policy.max_retries > 0;
        let mut backoff = Backoff::new(&self.options.retry_policy);
        let mut history = History::new(effect);
        let mut minority = Minority::default();
        let mut foreign: Vec<String> = Vec::new();
        let mut hint = preferred.map(str::to_owned);
        let mut last_pause = begun;
        let promoted_ms = pool.promoted_ms();
        loop {
            let node = pool.pick(hint.take().as_deref(), &history.tried);
            let attempt = tokio::time::timeout_at(deadline, pool.ask(node, effect.hedging(), &call)).await;
            let Ok(Answer { node, result, is_mute, is_open }) = attempt else {
                return Err(ClientError::Timeout { after: timeout, tried: history.tried });
            };
            let status = match result {
                Ok(value) => {
                    pool.succeeded(&node.address);
                    self.discover(&node).await;
                    return Ok((value, node.address.clone()));
                }
                Err(status) => status,
            };
            history.is_mute |= is_mute;
            history.is_open |= is_open;
            let is_standby = PublicError::from(&status).code == Code::Standby;
            let has_moved = is_standby && pool.find_primary(&node).await;
            // A promoted cluster may have the result of a write without the record that would keep it from being applied again.
            if history.is_open && effect.hedging() != Hedging::Read && pool.promoted_ms() != promoted_ms {
                let (error, node) = (Box::new(crate::error::unknown(&history.tried)), node.address.clone());
                return Err(ClientError::Refused { error, node, attempts: history.tried.len() });
            }
            if has_moved {
                hint = None;
                foreign.clear();
                continue;
            }
            // The pool has dropped the address or followed the seeds to their new cluster, and nothing was done.
            if is_wrong_cluster(&status) && !foreign.contains(&node.address) {
                foreign.push(node.address.clone());
                continue;
            }
            let failure = history.add(&node.address, &status);
            let Failure { ref error, is_unreachable, is_first, mut is_retryable, mut passes, .. } = failure;
            if is_unreachable {
                pool.failed(&node.address);
            } else {
                pool.succeeded(&node.address);
                // A second call with the same credentials would only count as another failed login.
                if error.code != Code::Unauthenticated {
                    self.discover(&node).await;
                }
            }
            hint = error.get("leader_address").map(str::to_owned);
            let fallback = fallback.filter(|fallback| !fallback.has_begun());
            if let Some(fallback) = fallback.filter(|_| is_standby && !passes) {
                fallback.begin(error);
                continue;
            }
            if fallback.is_some() && matches!(error.code, Code::NotLeader | Code::Forming) {
                minority.exclude(&node.address);
            }
            // A node that names the leader has not failed: the leader is asked at once. Each node may do so once, or
            // two nodes that name each other would be asked without a pause.
            if error.code == Code::NotLeader && hint.is_some() && is_first {
                continue;
            }
            // A node that is shutting down has done nothing, and another node can serve the call without a delay.
            if error.code == Code::ShuttingDown && is_first && effect.hedging() == Hedging::Read && repeats {
                continue;
            }
            if is_retryable && preferred == Some(node.address.as_str()) {
                self.inner.leaders.forget(&node.address);
                // A node that stops has handed over what it led before it closes its port, so another one can answer now.
                if is_unreachable && is_first && repeats {
                    continue;
                }
            }
            // The nodes that this one misses may be frozen, so the call goes only to a node that answers a check.
            let lacks_oracle = fallback.is_some() && error.code == Code::ClockUnavailable;
            if is_retryable && (repeats || fallback.is_some()) && (retry::is_from_minority(error) || lacks_oracle) {
                let is_new = minority.add(&node.address, error);
                hint = pool.responsive_node(&minority.excluded, last_pause).await;
                if hint.is_some() && is_new && Instant::now() < deadline {
                    continue;
                }
                if hint.is_none() {
                    is_retryable = self.retries_without_quorum || passes || minority.adds_up_to_majority();
                    hint = Some(minority.addresses[history.tried.len() % minority.addresses.len()].clone());
                    if let Some(fallback) = fallback {
                        if !repeats || begun.elapsed() >= minority.recovery_time(passes).min(timeout / 4) {
                            fallback.begin(error);
                            continue;
                        }
                        (is_retryable, passes) = (true, true);
                    }
                }
            }
            let wait = match (is_retryable, passes) {
                (true, true) => {
                    let wait = backoff.wait_out().map(|wait| wait.max(retry::overload_delay(error)));
                    wait.filter(|wait| Instant::now() + *wait < deadline)
                }
                (true, false) => backoff.next_wait().map(|wait| wait.max(retry::overload_delay(error))),
                (false, _) => None,
            };
            let Some(wait) = wait else { return Err(history.into_error(failure, begun.elapsed())) };
            let wait = wait.max(retry::server_wait(error).min(wait * 4));
            if Instant::now() + wait >= deadline {
                return Err(history.into_late_error(timeout));
            }
            tokio::time::sleep(wait).await;
            last_pause = Instant::now();
        }
    }

    async fn discover(&self, node: &Connection) {
        if !self.options.no_discovery {
            self.inner.discovery.after_response(&self.inner.pool, node).await;
        }
    }

    /// A request that tells the server how long the caller will wait.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(id) = self.container_id {
            request.metadata_mut().insert(phoenixmldb_proto::CONTAINER_ID, id.into());
        }
        request.set_timeout(self.options.request_timeout);
        request
    }
}
