//! `MultiplexService`: serves many small calls on one stream.
//!
//! Each call is passed to the same router as a unary call, so the gate authenticates, authorizes and audits it on its own.
//! A revoked permission therefore applies to the next call, without the stream having to end.

use super::connections::Multiplexing;
use crate::limits::{
    MULTIPLEX_CLOSE_MS_MAX, MULTIPLEXED_CALLS_MAX, MULTIPLEXED_CALLS_PER_TASK_MAX, MULTIPLEXED_STREAMS_MAX,
};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, Method, Uri, header};
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use http_body_util::BodyExt;
use phoenixmldb_memory::Account;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::multiplex::{MESSAGE_BYTES_MAX, PREFIX_BYTES, with_prefix, without_prefix};
use phoenixmldb_proto::v1::multiplex_response::Result as Outcome;
use phoenixmldb_proto::v1::multiplex_service_server::{MultiplexService, MultiplexServiceServer};
use phoenixmldb_proto::v1::{MultiplexRequest, MultiplexResponse, MultiplexedStatus};
use phoenixmldb_types::{Code, Connection};
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use tower::ServiceExt;

/// What a request may have beyond its message, in bytes.
const ENVELOPE_BYTES: usize = 256;

pub(crate) struct MultiplexRpc {
    router: Router,
}

/// The service for the client port. `router` serves unary calls, behind the gate.
pub(crate) fn service(router: Router) -> MultiplexServiceServer<MultiplexRpc> {
    MultiplexServiceServer::new(MultiplexRpc { router }).max_decoding_message_size(MESSAGE_BYTES_MAX + ENVELOPE_BYTES)
}

/// What the calls of a stream inherit from it.
struct Caller {
    router: Router,
    authorization: Option<HeaderValue>,
    connection: Option<Connection>,
}

type Responses = mpsc::Sender<Result<MultiplexResponse, Status>>;

/// A call, and its place among those that a stream may have in progress.
struct AdmittedCall {
    call: MultiplexRequest,
    place: OwnedSemaphorePermit,
}

/// Reads the next call whenever there is room for it.
fn admit(requests: Streaming<MultiplexRequest>) -> impl Stream<Item = Result<AdmittedCall, Status>> {
    let places = Arc::new(Semaphore::new(MULTIPLEXED_CALLS_MAX));
    futures::stream::try_unfold((requests, places), |(mut requests, places)| async move {
        let place = places.clone().acquire_owned().await.expect("the semaphore is never closed");
        Ok(requests.message().await?.map(|call| (AdmittedCall { call, place }, (requests, places))))
    })
}

fn failure(status: &Status) -> Outcome {
    let details = Bytes::copy_from_slice(status.details());
    Outcome::Failure(MultiplexedStatus { code: status.code().into(), message: status.message().to_owned(), details })
}

/// The error in the headers or trailers of a response.
fn check_status(headers: &HeaderMap) -> Result<(), Status> {
    let has_failed = headers.get("grpc-status").is_some_and(|code| code != "0");
    has_failed.then(|| Status::from_header_map(headers)).flatten().map_or(Ok(()), Err)
}

fn invalid(message: &str, help: &str) -> Status {
    PublicError::new(Code::InvalidArgument, message).help(help).into()
}

fn too_many_streams() -> Status {
    let message = format!("the connection already has {MULTIPLEXED_STREAMS_MAX} multiplexed streams");
    PublicError::new(Code::Overloaded, message).help("use one of the open streams, or send unary calls").into()
}

impl Caller {
    fn unary_request(&self, call: &MultiplexRequest) -> Result<axum::extract::Request, Status> {
        let unknown = || invalid("a multiplexed stream cannot carry this method", "send it as a unary call");
        let mut request = axum::extract::Request::new(Body::from(with_prefix(&call.message)));
        *request.uri_mut() = Uri::from_static(call.method().path().ok_or_else(unknown)?);
        *request.method_mut() = Method::POST;
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        if !call.timeout.is_empty() {
            let malformed = |_| invalid("the timeout is malformed", "use the format of grpc-timeout, such as 500m");
            headers.insert("grpc-timeout", HeaderValue::from_str(&call.timeout).map_err(malformed)?);
        }
        if let Some(connection) = &self.connection {
            request.extensions_mut().insert(connection.clone());
        }
        Ok(request)
    }

    async fn call(&self, call: &MultiplexRequest) -> Result<Outcome, Status> {
        let Ok(response) = self.router.clone().oneshot(self.unary_request(call)?).await;
        check_status(response.headers())?;
        let body = response.into_body().collect().await.map_err(|error| Status::from_error(error.into_inner()))?;
        body.trailers().map_or(Ok(()), check_status)?;
        let data = body.to_bytes();
        if call.method().returns_document() && data.len() > PREFIX_BYTES + MESSAGE_BYTES_MAX {
            return Ok(Outcome::TooLarge(true));
        }
        without_prefix(&data).map(Outcome::Message).ok_or_else(|| Status::internal("the call has no single response"))
    }

    /// Starts calls that have arrived together, one after the other. Most reads finish at once, and then reuse the memory
    /// of the one before, which is still in the processor's cache. Only a call that has to wait gets a task of its own.
    async fn respond_all(self: Arc<Self>, mut calls: Vec<AdmittedCall>, responses: Responses) {
        let Some(last) = calls.pop() else { return };
        let mut waiting = JoinSet::new();
        for call in calls {
            let mut response = Box::pin(self.clone().respond(call, responses.clone()));
            if futures::poll!(&mut response).is_pending() {
                waiting.spawn(response);
            }
        }
        Box::pin(self.respond(last, responses)).await;
        while waiting.join_next().await.is_some() {}
    }

    async fn respond(self: Arc<Self>, AdmittedCall { call, place: _place }: AdmittedCall, responses: Responses) {
        let outcome = AssertUnwindSafe(Account::default().scope(self.call(&call))).catch_unwind().await;
        let outcome = outcome.unwrap_or_else(|_| Err(Status::internal("the call failed; see the log of the node")));
        // Behind a load balancer, a busy stream would otherwise stay with the former primary.
        if outcome.as_ref().is_err_and(|status| PublicError::from(status).code == Code::Standby) {
            drop(responses.send(Ok(MultiplexResponse { id: 0, result: Some(Outcome::Closing(true)) })).await);
        }
        let result = Some(outcome.unwrap_or_else(|status| failure(&status)));
        // Fails if the client has gone.
        drop(responses.send(Ok(MultiplexResponse { id: call.id, result })).await);
    }
}

/// Serves calls until the client has sent its last one. If the client goes away, its calls are cancelled.
async fn serve(
    caller: Arc<Caller>,
    requests: Streaming<MultiplexRequest>,
    responses: Responses,
    closing: Option<watch::Receiver<bool>>,
) {
    let mut calls = JoinSet::new();
    let mut is_overdue = pin!(async {
        let Some(mut closing) = closing else { return std::future::pending().await };
        drop(closing.wait_for(|is_closing| *is_closing).await);
        let notice = MultiplexResponse { id: 0, result: Some(Outcome::Closing(true)) };
        drop(responses.send(Ok(notice)).await);
        tokio::time::sleep(Duration::from_millis(MULTIPLEX_CLOSE_MS_MAX)).await;
    });
    let mut is_gone = pin!(responses.closed());
    let mut arrivals = pin!(admit(requests).ready_chunks(MULTIPLEXED_CALLS_PER_TASK_MAX));
    let mut error = None;
    while error.is_none() {
        while calls.try_join_next().is_some() {}
        let arrived = tokio::select! {
            biased;
            () = &mut is_gone => return,
            () = &mut is_overdue => break,
            arrived = arrivals.next() => arrived,
        };
        let Some(arrived) = arrived else { break };
        let admitted = arrived.into_iter().filter_map(|call| call.map_err(|status| error = Some(status)).ok());
        calls.spawn(caller.clone().respond_all(admitted.collect(), responses.clone()));
    }
    tokio::select! {
        () = is_gone => return,
        () = async { while calls.join_next().await.is_some() {} } => {}
    }
    if let Some(status) = error {
        let message = format!("cannot read the next call of the stream: {}", status.message());
        let help = format!("send requests of more than {MESSAGE_BYTES_MAX} bytes as unary calls");
        drop(responses.send(Err(invalid(&message, &help))).await);
    }
}

#[phoenixmldb_types::boxed]
impl MultiplexService for MultiplexRpc {
    type MultiplexStream = BoxStream<'static, Result<MultiplexResponse, Status>>;

    async fn multiplex(
        &self,
        request: Request<Streaming<MultiplexRequest>>,
    ) -> Result<Response<Self::MultiplexStream>, Status> {
        let (metadata, mut extensions, requests) = request.into_parts();
        let (closing, streams) = extensions.remove::<Multiplexing>().map(|all| (all.closing, all.streams)).unzip();
        let permit = streams.map(|streams| streams.try_acquire_owned()).transpose().map_err(|_| too_many_streams())?;
        let authorization = metadata.into_headers().remove(header::AUTHORIZATION);
        let caller = Caller { router: self.router.clone(), authorization, connection: extensions.remove() };
        let (responses, stream) = mpsc::channel(MULTIPLEXED_CALLS_MAX);
        tokio::spawn(serve(Arc::new(caller), requests, responses, closing));
        // Responses take memory until they are sent, so the permit lasts as long as their stream.
        let stream = ReceiverStream::new(stream).map(move |response| {
            let _held = &permit;
            response
        });
        Ok(Response::new(stream.boxed()))
    }
}
