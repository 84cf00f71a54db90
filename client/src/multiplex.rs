//! Sends small calls over one shared stream per node, below the generated gRPC clients, which notice no difference.
//!
//! A call uses the stream only if it is already open. Otherwise it is a unary call, so errors of connections and
//! credentials are always those of unary calls. The stream is opened in the background once a client has made several
//! calls, and closed when it is idle.

use crate::incarnation::ClusterChannel;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use http_body_util::{BodyExt, Full};
use parking_lot::Mutex;
use phoenixmldb_proto::multiplex::{MESSAGE_BYTES_MAX, with_prefix, without_prefix};
use phoenixmldb_proto::v1::multiplex_response::Result as Outcome;
use phoenixmldb_proto::v1::multiplex_service_client::MultiplexServiceClient;
use phoenixmldb_proto::v1::{MultiplexRequest, MultiplexResponse, MultiplexedMethod};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response, header};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status, Streaming};
use tower::{BoxError, Service, ServiceExt};

/// Successful unary calls after which a stream is opened. A short command is over before it would pay off.
const CALLS_BEFORE_STREAM: u32 = 8;

/// Time after which a node that has refused the stream is asked again.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// Time after which a stream without calls is closed, before a proxy would cut it.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

/// Reads that are sent as unary calls after a response was too large for the stream: it was read for nothing, and its
/// neighbours are probably large too.
const UNARY_READS_AFTER_LARGE: u32 = 64;

/// Calls that may wait for a stream. Further ones are unary calls, so a node that hangs does not make the queue grow.
const CALLS_WAITING_MAX: usize = 4_096;

/// The connection to a node.
#[derive(Clone)]
pub(crate) struct Multiplexed {
    channel: ClusterChannel,
    /// `None`: all calls are unary.
    state: Option<Arc<Mutex<State>>>,
}

#[derive(Default)]
struct State {
    stream: Option<OpenStream>,
    is_opening: bool,
    unary_calls: u32,
    refused_at: Option<Instant>,
    unary_reads_left: u32,
    last_id: u64,
}

/// Dropping it closes the stream once the calls in progress are answered.
struct OpenStream {
    /// Every call on the stream is made with it.
    authorization: Option<HeaderValue>,
    requests: mpsc::UnboundedSender<MultiplexRequest>,
    waiting: Waiting,
}

/// The calls that have no response yet. Dropping a sender fails its call.
type Waiting = Arc<Mutex<HashMap<u64, oneshot::Sender<Outcome>>>>;

impl Multiplexed {
    pub(crate) fn new(channel: ClusterChannel, is_enabled: bool) -> Self {
        Self { channel, state: is_enabled.then(Arc::default) }
    }
}

impl State {
    /// Sends a call if the stream can take it.
    fn send(
        &mut self,
        mut call: MultiplexRequest,
        authorization: Option<&HeaderValue>,
    ) -> Option<oneshot::Receiver<Outcome>> {
        if call.method().returns_document() && self.unary_reads_left > 0 {
            self.unary_reads_left -= 1;
            return None;
        }
        let stream = self.stream.as_ref().filter(|stream| stream.authorization.as_ref() == authorization)?;
        let mut waiting = stream.waiting.lock();
        if waiting.len() >= CALLS_WAITING_MAX {
            return None;
        }
        self.last_id += 1;
        call.id = self.last_id;
        stream.requests.unbounded_send(call).ok()?;
        let (sender, receiver) = oneshot::channel();
        waiting.insert(self.last_id, sender);
        Some(receiver)
    }

    /// Counts a successful unary call. Returns whether the caller has to open the stream.
    fn wants_stream(&mut self) -> bool {
        let is_refused = self.refused_at.is_some_and(|at| at.elapsed() < REFUSED_PAUSE);
        if self.stream.is_some() || self.is_opening || is_refused {
            return false;
        }
        self.unary_calls += 1;
        self.is_opening = self.unary_calls >= CALLS_BEFORE_STREAM;
        self.is_opening
    }

    /// Sends no further calls over the stream that `waiting` belongs to.
    fn close(&mut self, waiting: &Waiting) {
        self.stream.take_if(|stream| Arc::ptr_eq(&stream.waiting, waiting));
    }
}

/// Opens a stream and passes its responses on until it ends. Holds no client, which can therefore be dropped.
async fn run_stream(channel: ClusterChannel, authorization: Option<HeaderValue>, state: Weak<Mutex<State>>) {
    let (requests, calls) = mpsc::unbounded();
    let headers: HeaderMap = authorization.clone().map(|value| (header::AUTHORIZATION, value)).into_iter().collect();
    let request = tonic::Request::from_parts(MetadataMap::from_headers(headers), Extensions::new(), calls);
    let opened = tokio::time::timeout(IDLE_LIMIT, MultiplexServiceClient::new(channel).multiplex(request)).await;
    let waiting = Waiting::default();
    let responses = {
        let Some(state) = state.upgrade() else { return };
        let mut state = state.lock();
        state.is_opening = false;
        state.unary_calls = 0;
        let Ok(Ok(responses)) = opened else {
            // A status that a node has sent has no source.
            let is_lost = matches!(&opened, Ok(Err(status)) if std::error::Error::source(status).is_some());
            state.refused_at = (!is_lost).then(Instant::now);
            return;
        };
        state.stream = Some(OpenStream { authorization, requests, waiting: waiting.clone() });
        responses.into_inner()
    };
    let close = || {
        if let Some(state) = state.upgrade() {
            state.lock().close(&waiting);
        }
    };
    deliver(responses, &waiting, close).await;
    close();
    waiting.lock().clear();
}

async fn deliver(mut responses: Streaming<MultiplexResponse>, waiting: &Waiting, close: impl Fn()) {
    let mut idle_checks = tokio::time::interval_at(Instant::now() + IDLE_LIMIT, IDLE_LIMIT);
    let mut is_idle = true;
    loop {
        tokio::select! {
            biased;
            response = responses.next() => match response {
                Some(Ok(MultiplexResponse { result: Some(Outcome::Closing(_)), .. })) => close(),
                Some(Ok(MultiplexResponse { id, result })) => {
                    is_idle = false;
                    let call = waiting.lock().remove(&id);
                    // Sending fails if the caller has given up.
                    drop(call.zip(result).map(|(call, outcome)| call.send(outcome)));
                }
                Some(Err(_)) | None => return,
            },
            _ = idle_checks.tick() => {
                if std::mem::replace(&mut is_idle, true) {
                    close();
                }
            }
        }
    }
}

pub(crate) fn response_with(message: &[u8]) -> Response<Body> {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    Response::new(Body::new(Full::new(with_prefix(message)).with_trailers(std::future::ready(Some(Ok(trailers))))))
}

async fn call(
    channel: ClusterChannel,
    state: Arc<Mutex<State>>,
    method: MultiplexedMethod,
    request: Request<Body>,
) -> Result<Response<Body>, BoxError> {
    let (head, body) = request.into_parts();
    // A generated client has encoded the request in memory.
    let data = body.collect().await?.to_bytes();
    let timeout = head.headers.get("grpc-timeout").and_then(|value| value.to_str().ok()).unwrap_or_default();
    let authorization = head.headers.get(header::AUTHORIZATION).cloned();
    let sent = without_prefix(&data).filter(|message| message.len() <= MESSAGE_BYTES_MAX).and_then(|message| {
        state.lock().send(
            MultiplexRequest { id: 0, method: method.into(), message, timeout: timeout.to_owned() },
            authorization.as_ref(),
        )
    });
    if let Some(outcome) = sent {
        // An error with a source tells the retry logic that the connection has failed, and that the call may have been
        // carried out.
        let broken = |_| std::io::Error::new(std::io::ErrorKind::ConnectionAborted, "the connection was closed");
        match outcome.await.map_err(broken)? {
            Outcome::Message(message) => return Ok(response_with(&message)),
            Outcome::Failure(status) => {
                return Ok(Status::with_details(status.code.into(), status.message, status.details).into_http());
            }
            Outcome::TooLarge(_) | Outcome::Closing(_) => state.lock().unary_reads_left = UNARY_READS_AFTER_LARGE,
        }
    }
    let response = channel.clone().oneshot(Request::from_parts(head, Body::new(Full::new(data)))).await?;
    // A failed call has its status in the headers.
    if !response.headers().contains_key("grpc-status") && state.lock().wants_stream() {
        tokio::spawn(run_stream(channel, authorization, Arc::downgrade(&state)));
    }
    Ok(response)
}

impl Service<Request<Body>> for Multiplexed {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let channel = self.channel.clone();
        match self.state.clone().zip(MultiplexedMethod::of_path(request.uri().path())) {
            // A call on the stream has no metadata of its own.
            Some((state, method)) if !request.headers().contains_key(phoenixmldb_proto::CONTAINER_ID) => {
                call(channel, state, method, request).boxed()
            }
            Some(_) | None => channel.oneshot(request).boxed(),
        }
    }
}
