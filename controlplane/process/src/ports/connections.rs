//! Serves the connections of a port, gRPC and HTTP/1.1, within the bounds of `limits.rs`. The first byte tells encrypted
//! connections from plain ones.
//!
//! A port that stops accepts no new connections, waits for calls that end by themselves, and then closes all
//! connections. A port that drains keeps serving, but asks its clients to give up their connections.

use super::cluster_header::{self, CLUSTER_HEADER};
use super::encryption::{Encryption, Users};
use super::http::is_api_path;
use super::proxies::TrustedProxies;
use super::relocation::Relocation;
use super::responses::{Patience, ResponseBody};
use crate::limits::{
    ACCEPT_PAUSE_MS, CERTIFICATE_LOOK_MS, CERTIFICATE_RETRY_MS, CONNECTION_WINDOW_BYTES, CUT_AFTER_MS,
    FIRST_BYTES_MS_MAX, HEADERS_BYTES_MAX, IDLE_MS_MAX, LOGGED_AGAIN_AFTER_MS, MULTIPLEXED_STREAMS_MAX,
    PING_ANSWER_MS_MAX, PING_INTERVAL_MS, RESETS_PENDING_MAX, STREAM_WINDOW_BYTES, STREAMS_MAX, UNWANTED_MS_MAX,
};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, Request, Response, Version, header};
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use phoenixmldb_memory::Account;
use phoenixmldb_raft::drill_faults::Direction;
use phoenixmldb_raft::peer_connection::{Closing, PeerStream, REQUESTS_AGENT};
use phoenixmldb_tls::Presented;
use phoenixmldb_types::Connection;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::either::Either;
use tower::ServiceExt;

/// The first bytes of every HTTP/2 client.
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The first byte of every TLS client. No HTTP request begins with it.
const TLS: u8 = 0x16;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Counts calls whose answers are not complete.
#[derive(Default)]
struct Calls {
    under_way: AtomicUsize,
    none: Notify,
}

impl Calls {
    /// Waits until there are no such calls.
    async fn finished(&self) {
        loop {
            let none = self.none.notified();
            if self.under_way.load(Ordering::Acquire) == 0 {
                return;
            }
            none.await;
        }
    }
}

/// Counts one call until it is dropped.
struct Call(Arc<Calls>);

impl Call {
    fn begin(calls: &Arc<Calls>) -> Self {
        calls.under_way.fetch_add(1, Ordering::AcqRel);
        Self(calls.clone())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.0.under_way.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.none.notify_waiters();
        }
    }
}

/// Whether a call ends by itself. Watches, and the streams between Raft groups, last as long as both sides run, and another node
/// takes over the task of a backup: a stopping port does not wait for them.
fn ends_by_itself(path: &str) -> bool {
    // The last segment of an HTTP resource is a name that a user chose.
    let method = path.rsplit('/').next().filter(|_| !is_api_path(path)).unwrap_or_default();
    !(method.starts_with("Watch") || ["Exchange", "ServerReflectionInfo", "RunVolumeTask"].contains(&method))
}

/// The body of an answer. Its call counts as open until all of it is sent.
struct Answer {
    body: Body,
    _call: Option<Call>,
}

impl hyper::body::Body for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// What all connections of a port share.
struct Server {
    users: Users,
    requests: Handle,
    router: watch::Receiver<Router>,
    encryption: watch::Receiver<Encryption>,
    incarnation: watch::Receiver<Option<HeaderValue>>,
    proxies: watch::Receiver<TrustedProxies>,
    calls: Arc<Calls>,
    draining: watch::Receiver<bool>,
    stopping: watch::Receiver<bool>,
}

/// What all connections of a port follow.
pub(crate) struct Follows {
    /// The runtime for connections on which other nodes pass on the requests of their clients.
    pub(crate) requests: Handle,
    pub(crate) router: watch::Receiver<Router>,
    pub(crate) encryption: watch::Receiver<Encryption>,
    pub(crate) incarnation: watch::Receiver<Option<HeaderValue>>,
    pub(crate) proxies: watch::Receiver<TrustedProxies>,
    pub(crate) draining: watch::Receiver<bool>,
    pub(crate) stopping: watch::Receiver<bool>,
}

/// What the multiplexed streams of a connection share. It is in the extensions of the requests that open them.
#[derive(Clone)]
pub(crate) struct Multiplexing {
    /// Becomes true when the connection begins to close.
    pub(crate) closing: watch::Receiver<bool>,
    /// Each open stream holds one permit.
    pub(crate) streams: Arc<Semaphore>,
}

/// How a client begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Begins {
    Plain,
    Encrypted,
}

async fn until_set(mut flag: watch::Receiver<bool>) {
    // The sender lives as long as the port.
    drop(flag.wait_for(|is_set| *is_set).await);
}

/// How a client begins. `None`: it sends nothing in time. The timeouts of the protocols begin only after the first bytes.
async fn begins(stream: &TcpStream) -> Option<Begins> {
    let begins = async {
        let mut seen = [0; HTTP2.len()];
        loop {
            match stream.peek(&mut seen).await {
                Ok(0) | Err(_) => return None,
                Ok(_) if seen[0] == TLS => return Some(Begins::Encrypted),
                Ok(length) if length < HTTP2.len() && HTTP2.starts_with(&seen[..length]) => {
                    // The rest arrives soon. Without the pause this loop would spin.
                    tokio::time::sleep(ms(ACCEPT_PAUSE_MS)).await;
                }
                Ok(_) => return Some(Begins::Plain),
            }
        }
    };
    tokio::time::timeout(ms(FIRST_BYTES_MS_MAX), begins).await.unwrap_or(None)
}

/// Encrypts the connection if the client begins to. `None`: it does not go on.
async fn encrypt(
    stream: PeerStream,
    begins: Begins,
    peer: SocketAddr,
    rules: &Encryption,
) -> Option<(impl AsyncRead + AsyncWrite + Send + Unpin + use<>, Connection, Option<Presented>)> {
    if begins == Begins::Plain {
        return Some((Either::Left(stream), Connection::plain(peer), None));
    }
    // Without a certificate the connection is closed, by which clients know that there is no TLS here.
    let acceptor = rules.acceptor.as_ref()?;
    let opened = async {
        let accepted = acceptor.accept(stream).await;
        let (stream, presented) =
            accepted.inspect_err(|error| tracing::debug!(%error, %peer, "TLS handshake failed")).ok()?;
        // As without encryption, the timeouts of the protocols begin only after the first bytes.
        let mut stream = BufReader::with_capacity(HTTP2.len(), stream);
        stream.fill_buf().await.ok()?;
        let mut connection = Connection::tls(peer, presented.as_ref().and_then(Presented::identity).cloned());
        if let Some(presented) = &presented {
            connection.user_since_ms = presented.user_since_ms();
        }
        Some((Either::Right(stream), connection, presented))
    };
    tokio::time::timeout(ms(FIRST_BYTES_MS_MAX), opened).await.unwrap_or(None)
}

fn protocols(executor: Relocation) -> auto::Builder<Relocation> {
    let mut http = auto::Builder::new(executor);
    http.http1().timer(TokioTimer::new()).header_read_timeout(ms(IDLE_MS_MAX)).max_buf_size(HEADERS_BYTES_MAX as usize);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_pending_accept_reset_streams(RESETS_PENDING_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .keep_alive_interval(ms(PING_INTERVAL_MS))
        .keep_alive_timeout(ms(PING_ANSWER_MS_MAX));
    http
}

impl Server {
    fn new(users: Users, follows: Follows) -> Self {
        let Follows { requests, router, encryption, incarnation, proxies, draining, stopping } = follows;
        Self { users, requests, router, encryption, incarnation, proxies, calls: Arc::default(), draining, stopping }
    }

    fn answer(
        &self,
        mut request: Request<Incoming>,
        connection: &Connection,
        hang_up: &Arc<Notify>,
    ) -> impl Future<Output = Result<Response<Answer>, !>> + use<> {
        let connection = &self.proxies.borrow().resolve(connection, request.headers_mut());
        request.extensions_mut().insert(connection.clone());
        let incarnation = self.incarnation.borrow().clone();
        let refused = incarnation.as_ref().and_then(|own| cluster_header::refuse(own, &request));
        let refused = refused.or_else(|| self.encryption.borrow().refuse(self.users, connection, &request));
        let call = ends_by_itself(request.uri().path()).then(|| Call::begin(&self.calls));
        let router = self.router.borrow().clone();
        let draining = (request.version() < Version::HTTP_2).then(|| self.draining.clone());
        // What other nodes send is replication, or part of a request that has been admitted.
        let patience = (self.users != Users::Nodes).then(|| Patience::of(&request, hang_up));
        async move {
            let mut answer = match (refused, patience) {
                (Some(refused), _) => refused,
                (None, None) => router.oneshot(request).await?,
                (None, Some(patience)) => {
                    let account = Account::default();
                    let answer = account.clone().scope(router.oneshot(request)).await?;
                    answer.map(|body| Body::new(ResponseBody::new(body, account, patience)))
                }
            };
            if let Some(incarnation) = incarnation {
                answer.headers_mut().insert(CLUSTER_HEADER, incarnation);
            }
            // Closing an idle HTTP/1 connection instead would race with the client's next request.
            if draining.is_some_and(|draining| *draining.borrow()) {
                answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            Ok(answer.map(|body| Answer { body, _call: call }))
        }
    }

    /// Waits until the rules of the port are such that `holds`.
    async fn until_rules(&self, holds: impl FnMut(&Encryption) -> bool) {
        // The sender lives as long as the port.
        drop(self.encryption.clone().wait_for(holds).await);
    }

    /// Waits until the certificate of a caller has expired, or its CA is no longer trusted.
    async fn until_distrusted(&self, presented: Option<&Presented>) {
        let Some(presented) = presented else { return std::future::pending().await };
        let mut rules = self.encryption.clone();
        while rules.borrow_and_update().trusts(presented) {
            let left_ms = presented.certificate.ends_ms.saturating_sub(SystemClock.wall_ms());
            // The clock may jump, or differ from that of the cluster, by which the certificate is judged.
            let pause = ms(left_ms.clamp(CERTIFICATE_RETRY_MS, CERTIFICATE_LOOK_MS));
            if let Ok(Err(_)) = tokio::time::timeout(pause, rules.changed()).await {
                return;
            }
        }
    }

    /// Waits until a connection has to close gracefully: any when the port stops, and one with HTTP/2 when it begins to
    /// drain. A connection that is opened during the drain stays, or its client would reconnect for every call.
    async fn until_closing(&self, is_http2: &AtomicBool) {
        if !*self.draining.borrow() {
            tokio::select! {
                () = until_set(self.stopping.clone()) => return,
                () = until_set(self.draining.clone()) => {}
            }
            if is_http2.load(Ordering::Relaxed) {
                return;
            }
        }
        until_set(self.stopping.clone()).await;
    }

    /// Serves a connection until the client closes it, or until the port stops and the calls have ended.
    async fn connection(self: Arc<Self>, stream: TcpStream, peer: SocketAddr, relocation: Relocation) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "cannot disable Nagle's algorithm on a connection");
        }
        let Some(begins) = begins(&stream).await else { return };
        // A drill can cut a node off from others, and not from clients.
        let direction = (self.users == Users::Nodes).then_some(Direction::Incoming);
        // The rules may change during the handshake, and the connection has to notice that too.
        let rules = self.encryption.borrow().clone();
        let encrypted =
            encrypt(PeerStream::new(stream, direction).movable(relocation.has_moved()), begins, peer, &rules);
        let Some((stream, came_by, presented)) = encrypted.await else { return };
        let (server, kept) = (self.clone(), came_by.clone());
        let (close, closing) = watch::channel(false);
        let multiplexing = Multiplexing { closing, streams: Arc::new(Semaphore::new(MULTIPLEXED_STREAMS_MAX)) };
        let is_http2 = Arc::new(AtomicBool::new(false));
        let has_seen_http2 = is_http2.clone();
        let hang_up = Arc::new(Notify::new());
        let is_stalled = hang_up.clone();
        let http = protocols(relocation.clone());
        let service = service_fn(move |mut request: Request<Incoming>| {
            has_seen_http2.store(request.version() == Version::HTTP_2, Ordering::Relaxed);
            if request.uri().path() == phoenixmldb_proto::multiplex::PATH {
                request.extensions_mut().insert(multiplexing.clone());
            } else if server.users == Users::Nodes {
                request.extensions_mut().insert(Closing(multiplexing.closing.clone()));
                let agent = request.headers().get(header::USER_AGENT);
                if agent.is_some_and(|agent| agent.as_bytes().starts_with(REQUESTS_AGENT.as_bytes())) {
                    relocation.begin();
                }
            }
            server.answer(request, &came_by, &hang_up)
        });
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
        let served = async {
            tokio::select! {
                ended = connection.as_mut() => ended,
                () = is_stalled.notified() => Ok(()),
                () = self.until_closing(&is_http2) => {
                    close.send_replace(true);
                    connection.as_mut().graceful_shutdown();
                    connection.as_mut().await
                }
                () = self.until_rules(|now| now.outdates(&rules, self.users, &kept)) => {
                    close.send_replace(true);
                    connection.as_mut().graceful_shutdown();
                    // Streams that never end are cut: their caller opens new ones in the way that is wanted now.
                    let cut = async {
                        self.until_rules(|now| !now.keeps(self.users, &kept)).await;
                        tokio::time::sleep(ms(UNWANTED_MS_MAX)).await;
                    };
                    tokio::select! { ended = connection.as_mut() => ended, () = cut => Ok(()) }
                }
            }
        };
        let ended = tokio::select! {
            ended = served => ended,
            () = self.until_distrusted(presented.as_ref()) => {
                tracing::info!(%peer, "closing a connection whose certificate has expired or is no longer trusted");
                Ok(())
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection failed");
        }
    }
}

/// Serves up to `limit` connections at a time, until `stopping` is true and all calls have ended. Dropping the
/// future closes all connections.
pub(crate) async fn serve(listener: TcpListener, users: Users, limit: Arc<AtomicUsize>, follows: Follows) {
    let stopping = follows.stopping.clone();
    let server = Arc::new(Server::new(users, follows));
    let mut open = JoinSet::new();
    let mut logged: Option<Instant> = None;
    loop {
        let accepted = tokio::select! {
            () = until_set(stopping.clone()) => break,
            accepted = listener.accept() => accepted,
            Some(_) = open.join_next() => continue,
        };
        let connections_max = limit.load(Ordering::Relaxed);
        let problem = match accepted {
            Ok((stream, peer)) if open.len() < connections_max => {
                let relocation = Relocation::to(server.requests.clone());
                let connection = server.clone().connection(stream, peer, relocation.clone());
                open.spawn(async move { relocation.drive(connection).await });
                continue;
            }
            Ok(_) => {
                format!("the limit of {connections_max} connections has been reached; new connections are rejected")
            }
            Err(error) => {
                // Either the client is gone again, or file descriptors are missing, and then a pause helps.
                tokio::time::sleep(ms(ACCEPT_PAUSE_MS)).await;
                format!("cannot accept a connection: {error}")
            }
        };
        if logged.is_none_or(|logged| logged.elapsed() >= ms(LOGGED_AGAIN_AFTER_MS)) {
            logged = Some(Instant::now());
            tracing::warn!("{problem}");
        }
    }
    drop(listener);
    let closed = async { while open.join_next().await.is_some() {} };
    let finished = async {
        server.calls.finished().await;
        tokio::time::sleep(ms(CUT_AFTER_MS)).await;
    };
    tokio::select! { () = closed => {}, () = finished => {} }
}

#[cfg(test)]
#[path = "connections_test.rs"]
mod tests;
