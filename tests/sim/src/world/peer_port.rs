//! Carries the gRPC calls between nodes over the simulated network, from the real clients to the real services.
//!
//! Requests are delayed, lost, repeated and delivered seconds late. A stream breaks when its server dies or
//! its keep-alive pings go unanswered.

use super::connection::{refused, reset, until_ended};
use super::peer_stream::{self, Requests};
use super::{Running, World};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use phoenixmldb_controller::limits::CALL_TIMEOUT_MS;
use phoenixmldb_controller::peers::{Dialer, PeerChannel};
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::dialer::DialError;
use phoenixmldb_raft::limits::CONNECT_WAIT_MS;
use phoenixmldb_raft::testing::{Purpose, SimNetwork};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;
use tower::ServiceExt;

const KEEP_ALIVE: Duration = Duration::from_millis(CALL_TIMEOUT_MS);

#[derive(Clone)]
pub(super) enum Caller {
    /// The network spares an operator's calls, so that a command never arrives after the one that cancels it.
    Operator,
    Process {
        id: u64,
        has_ended: watch::Receiver<bool>,
    },
}

#[derive(Clone)]
pub(super) struct SimDialer {
    pub(super) world: Weak<World>,
    pub(super) caller: Caller,
}

impl Dialer for SimDialer {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        Ok(self.connect(address, Purpose::Control))
    }

    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        self.channel(address)
    }

    fn round_trip(&self, address: &str) -> Duration {
        let round_trip = |route: Route| route.network.connections.round_trip(route.client, route.server);
        self.route(address).map(round_trip).unwrap_or_default()
    }

    fn failure(&self, address: &str) -> Option<DialError> {
        self.route(address).and_then(|route| route.network.connections.failure(route.client, route.server))
    }
}

fn is_stream(request: &Request<Body>) -> bool {
    request.uri().path().ends_with("ShardService/Multiplex")
}

/// The handler stops when its process dies, or when its caller stops waiting.
pub(super) async fn serve(
    server: &Running,
    services: Routes,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let is_stream = is_stream(&request);
    let served = async {
        let Ok(response) = services.oneshot(request).await;
        if !is_stream {
            return response;
        }
        // The head of a stream's response has arrived long before, so it is the first reply that makes the trip.
        let (head, mut body) = response.into_parts();
        let first = body.frame().await;
        Response::from_parts(head, Body::new(StreamBody::new(stream::iter(first).chain(BodyStream::new(body)))))
    };
    let has_ended = server.has_ended.subscribe();
    tokio::select! {
        biased;
        () = until_ended(has_ended) => Err(reset()),
        response = served => Ok(response),
    }
}

/// The way between two nodes. A call of a node to itself needs none.
#[derive(Clone)]
pub(super) struct Route {
    network: Arc<SimNetwork>,
    client: u64,
    server: u64,
}

impl Route {
    async fn until_unresponsive(&self) {
        let (network, client, server) = (&self.network, self.client, self.server);
        loop {
            sleep(KEEP_ALIVE).await;
            let ping = async {
                network.travel(client, server).await;
                network.travel(server, client).await;
            };
            if timeout(KEEP_ALIVE, ping).await.is_err() {
                return;
            }
        }
    }
}

/// The frames that are ready travel with the head of the response, and later ones each on their own.
pub(super) fn deliver(body: Body, route: Option<Route>, server_ended: watch::Receiver<bool>) -> Body {
    let mut frames = StreamExt::fuse(BodyStream::new(body));
    let ready: Vec<_> = std::iter::from_fn(|| frames.next().now_or_never().flatten()).collect();
    let later = stream::unfold(Some(frames), move |frames| {
        let route = route.clone();
        let server_ended = server_ended.clone();
        async move {
            let mut frames = frames?;
            let broken = async {
                match &route {
                    Some(route) => route.until_unresponsive().await,
                    None => std::future::pending().await,
                }
            };
            let frame = tokio::select! {
                biased;
                frame = frames.next() => frame?,
                () = until_ended(server_ended) => return Some((Err(reset()), None)),
                () = broken => return Some((Err(reset()), None)),
            };
            if let Some(route) = &route
                && timeout(2 * KEEP_ALIVE, route.network.travel(route.server, route.client)).await.is_err()
            {
                return Some((Err(reset()), None));
            }
            Some((frame, Some(frames)))
        }
    });
    Body::new(StreamBody::new(stream::iter(ready).chain(later)))
}

impl SimDialer {
    fn route(&self, address: &str) -> Option<Route> {
        let world = self.world.upgrade()?;
        let server = world.nodes[world.place_of_address(address)?].id;
        match self.caller {
            Caller::Process { id, .. } if id != server => {
                Some(Route { network: world.network.clone(), client: id, server })
            }
            Caller::Process { .. } | Caller::Operator => None,
        }
    }

    pub(super) fn connect(&self, address: &str, purpose: Purpose) -> PeerChannel {
        let dialer = self.clone();
        let address = address.to_owned();
        PeerChannel::new(move |request| {
            if let (Some(world), Caller::Process { .. }) = (dialer.world.upgrade(), &dialer.caller) {
                *world.opened_calls.lock().entry(request.uri().path().to_owned()).or_default() += 1;
            }
            if is_stream(&request) {
                return futures::future::ready(dialer.open_stream(&address, purpose, request)).boxed();
            }
            // This request stays open for as long as its response.
            let requests = if request.uri().path().ends_with("/Fragments") { Requests::Several } else { Requests::One };
            dialer.clone().call(address.clone(), purpose, request, requests).boxed()
        })
    }

    fn open_stream(&self, address: &str, purpose: Purpose, request: Request<Body>) -> Result<Response<Body>, Status> {
        let world = self.world.upgrade().ok_or_else(refused)?;
        let server = world.place_of_address(address).and_then(|at| world.running(at)).ok_or_else(refused)?;
        let (head, frames) = request.into_parts();
        let dialer = self.clone();
        let address = address.to_owned();
        let carrier = move |body, requests| {
            dialer.clone().call(address.clone(), purpose, Request::from_parts(head.clone(), body), requests).boxed()
        };
        Ok(peer_stream::split(frames, Box::new(carrier), server.has_ended.subscribe(), world.stream_messages.clone()))
    }

    async fn call(
        self,
        address: String,
        purpose: Purpose,
        request: Request<Body>,
        requests: Requests,
    ) -> Result<Response<Body>, Status> {
        let world = self.world.upgrade().ok_or_else(refused)?;
        let at = world.place_of_address(&address).ok_or_else(refused)?;
        let server = world.nodes[at].id;
        if matches!(&self.caller, Caller::Process { has_ended, .. } if *has_ended.borrow()) {
            return Err(refused());
        }
        let route = self.route(&address);
        let (head, body) = request.into_parts();
        world.shard_calls.fetch_add(u64::from(head.uri.path().contains("ShardService")), Ordering::Relaxed);
        // A duplicate stands for a retry, and forwarded calls are sent only once.
        let may_be_retried = !head.uri.path().contains("ForwardService");
        // Only a request that has ended can be recorded and repeated.
        let (request, recorded) = if requests == Requests::Several {
            (Request::from_parts(head, body), None)
        } else {
            let recorded = Request::from_parts(head, body.collect().await?.to_bytes());
            (replay(recorded.clone()), Some(recorded))
        };
        if let Some(Route { network, client, .. }) = &route {
            timeout(Duration::from_millis(CONNECT_WAIT_MS), network.connect(server)).await.map_err(|_| refused())?;
            let opened = network.connections.open(*client, server, purpose).await;
            opened.map_err(|error| Status::from_error(Box::new(tonic::ConnectError(Box::new(error)))))?;
            network.fit([*client, server], recorded.as_ref().map_or(0, |recorded| recorded.body().len())).await;
            let arrives = network.arrives(*client, server).await;
            let again = || network.again().filter(|_| may_be_retried);
            if let Some((recorded, delay)) = recorded.zip(if arrives { again() } else { network.late() }) {
                world.expect_late_request(delay);
                tokio::spawn(send_later(self.world.clone(), *client, at, delay, recorded));
            }
            if !arrives {
                return std::future::pending().await;
            }
        }
        let delay_ms = world.nodes[at].shard_call_delay_ms.load(Ordering::Relaxed);
        if delay_ms > 0 && request.uri().path().contains("ShardService") {
            sleep(Duration::from_millis(delay_ms)).await;
        }
        let running = world.running(at).ok_or_else(refused)?;
        let server_ended = running.has_ended.subscribe();
        let response = serve(&running, running.peer_services.clone(), request).await;
        let response = response.map(|response| response.map(|body| deliver(body, route.clone(), server_ended)));
        if let Some(Route { network, client, .. }) = &route {
            let mut travel = pin!(network.travel(server, *client));
            // The server gives up a connection that is silent, and with it whatever the response holds.
            if timeout(2 * KEEP_ALIVE, &mut travel).await.is_err() {
                drop(response);
                travel.await;
                return Err(reset());
            }
        }
        response
    }
}

impl World {
    /// How many gRPC calls with this text in their path the nodes have opened. A lasting stream counts once.
    #[must_use]
    pub fn opened_calls(&self, path: &str) -> u64 {
        self.opened_calls.lock().iter().filter(|(known, _)| known.contains(path)).map(|(_, calls)| calls).sum()
    }
}

fn replay(request: Request<Bytes>) -> Request<Body> {
    request.map(|bytes| Body::new(Full::new(bytes)))
}

/// Nobody receives the answer.
async fn send_later(world: Weak<World>, client: u64, at: usize, delay: Duration, request: Request<Bytes>) {
    sleep(delay).await;
    let Some(world) = world.upgrade() else { return };
    if world.network.arrives(client, world.nodes[at].id).await
        && let Some(running) = world.running(at)
    {
        drop(serve(&running, running.peer_services.clone(), replay(request)).await);
    }
}
