//! Connections to the peer ports of other nodes. Each [`Lane`] has a lasting stream on a connection of its own.
//!
//! A connection takes a limited number of calls at the same time, and it breaks, with all its calls, if too many are
//! canceled at once. Scans and forwarded calls stay open as long as their readers want, and are canceled with them. On
//! connections of their own they can disturb only each other.

use super::multiplex;
use super::rounds::{Rounds, is_quick_read};
use super::stream::{CallStream, StreamedCall};
use crate::limits::{
    BULK_CONNECTIONS_MAX, CONNECTION_WINDOW_BYTES, KEEP_ALIVE_MS, KEEP_ALIVE_TIMEOUT_MS, LANE_WINDOW_BYTES,
    MESSAGE_BYTES_MAX, STREAM_PIECE_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use futures::{StreamExt, TryFutureExt};
use parking_lot::Mutex;
use phoenixmldb_proto::internal::call_frame::Kind;
use phoenixmldb_proto::internal::forward_service_client::ForwardServiceClient;
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::shard_response::Answer;
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{FragmentsStart, ShardRequest};
use phoenixmldb_protocol::transport::{FragmentStart, TransportError};
use phoenixmldb_raft::dialer::{Security, Stamp};
use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_raft::peer_connection::{REQUESTS_AGENT, connect_lazily, dialer};
use prost::Message;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tonic::transport::Endpoint;
use tonic::{Response, Status};

type Dial = Arc<dyn Fn(&str) -> PeerChannel + Send + Sync>;

/// Calls that may queue behind each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Writes, and reads of single documents.
    Documents,
    /// Small calls with short time limits: timestamps, transaction records and pings.
    Urgent,
    /// Fragments, and other reads that may return megabytes.
    Queries,
}

const LANES: usize = Lane::Queries as usize + 1;

/// Opens a connection when it is first used, and again after it has broken.
#[derive(Default)]
pub struct Peers {
    by_address: Mutex<BTreeMap<String, Arc<Peer>>>,
    /// Takes the place of TCP.
    dial: Option<Dial>,
}

/// The connections to one node.
pub(super) struct Peer {
    /// `None` on a network other than TCP.
    stamp: Option<Stamp>,
    address: String,
    endpoint: Endpoint,
    dial: Option<Dial>,
    /// Each is made by its first caller, on whose runtime its tasks then run.
    lanes: [OnceLock<PeerChannel>; LANES],
    bulk: [OnceLock<PeerChannel>; BULK_CONNECTIONS_MAX],
    streams: [CallStream; LANES],
    rounds: [Rounds; LANES],
    next_bulk: AtomicUsize,
}

impl Peers {
    /// Reaches addresses over another network than TCP, such as that of the simulation.
    #[must_use]
    pub fn over(dial: impl Fn(&str) -> PeerChannel + Send + Sync + 'static) -> Self {
        Self { dial: Some(Arc::new(dial)), ..Self::default() }
    }

    pub(super) fn at(&self, address: &str) -> Result<Arc<Peer>, TransportError> {
        let mut peers = self.by_address.lock();
        // Older connections end with the calls that are under way on them.
        let is_current = |peer: &&Arc<Peer>| peer.stamp.as_ref().is_none_or(|stamp| dialer().is_current(stamp));
        if let Some(peer) = peers.get(address).filter(is_current) {
            return Ok(peer.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| TransportError::Unreachable(format!("{address}: {error}")))?
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let peer = Arc::new(Peer {
            stamp: self.dial.is_none().then(|| dialer().stamp(address)),
            address: address.to_owned(),
            endpoint,
            dial: self.dial.clone(),
            lanes: Default::default(),
            bulk: Default::default(),
            streams: Default::default(),
            rounds: Default::default(),
            next_bulk: AtomicUsize::new(0),
        });
        peers.insert(address.to_owned(), peer.clone());
        Ok(peer)
    }
}

fn client(channel: &PeerChannel) -> ShardServiceClient<PeerChannel> {
    ShardServiceClient::new(channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

impl Peer {
    fn connect(&self, lane: Lane, endpoint: Endpoint) -> PeerChannel {
        let endpoint = match (&self.dial, lane) {
            (Some(dial), _) => return dial(&self.address),
            (None, Lane::Urgent) => endpoint,
            (None, _) => endpoint.user_agent(REQUESTS_AGENT).expect("a valid header value"),
        };
        connect_lazily(&endpoint, Security::ByRule).into()
    }

    /// For calls of their own. The connection is pinged while it has any.
    fn pinged_endpoint(&self, window_bytes: u32) -> Endpoint {
        (self.endpoint.clone())
            .initial_stream_window_size(window_bytes)
            .http2_keep_alive_interval(Duration::from_millis(KEEP_ALIVE_MS))
            .keep_alive_timeout(Duration::from_millis(KEEP_ALIVE_TIMEOUT_MS))
    }

    fn lane_channel(&self, lane: Lane) -> &PeerChannel {
        self.lanes[lane as usize].get_or_init(|| self.connect(lane, self.pinged_endpoint(LANE_WINDOW_BYTES)))
    }

    /// They are used in turn.
    fn bulk_channel(&self) -> &PeerChannel {
        let next = self.next_bulk.fetch_add(1, Ordering::Relaxed) % BULK_CONNECTIONS_MAX;
        self.bulk[next].get_or_init(|| self.connect(Lane::Queries, self.pinged_endpoint(STREAM_WINDOW_BYTES)))
    }

    /// For a call that does not use the stream of its lane.
    fn channel_for(&self, lane: Lane) -> &PeerChannel {
        if lane == Lane::Queries { self.bulk_channel() } else { self.lane_channel(lane) }
    }

    /// `None` if the request has to be a call of its own.
    fn streamed_call(&self, lane: Lane, request: &impl Message) -> Option<StreamedCall> {
        (request.encoded_len() <= STREAM_PIECE_BYTES_MAX).then(|| self.streams[lane as usize].call())?
    }

    /// Call it when the node has answered. Connecting to a silent node would delay the calls behind it.
    fn open_stream_of(&self, lane: Lane) {
        self.streams[lane as usize].open(self.stamp.as_ref(), |frames| {
            // The connection ends with the stream.
            let mut client =
                client(&self.connect(lane, self.endpoint.clone().initial_stream_window_size(LANE_WINDOW_BYTES)));
            async move { client.multiplex(frames).await.map(Response::into_inner) }
        });
    }

    pub(super) async fn call(&self, lane: Lane, call: Call) -> Result<Option<Answer>, Status> {
        if is_quick_read(&call)
            && let Some(answer) = Box::pin(self.rounds[lane as usize].join(&call, |round| self.send(lane, round))).await
        {
            return Ok(Some(answer));
        }
        self.send(lane, call).await
    }

    async fn send(&self, lane: Lane, call: Call) -> Result<Option<Answer>, Status> {
        let request = ShardRequest { call: Some(call) };
        if let Some(mut call) = self.streamed_call(lane, &request) {
            call.send(Kind::Request(request));
            return Ok(call.reply().await?.and_then(|reply| reply.response?.answer));
        }
        let response = Box::pin(client(self.channel_for(lane)).call(request)).await?;
        self.open_stream_of(lane);
        Ok(response.into_inner().answer)
    }

    /// Returns one future for each shard of `start`.
    pub(super) fn fragments(self: Arc<Self>, start: FragmentsStart) -> Vec<FragmentStart> {
        if let Some(call) = self.streamed_call(Lane::Queries, &start) {
            return multiplex::request(start, |requests| futures::future::ok(call.fragments(requests).boxed()));
        }
        multiplex::request(start, |requests| {
            let mut client = self.bulk_client();
            async move { client.fragments(requests).await.map(Response::into_inner) }
                .inspect_ok(move |_| self.open_stream_of(Lane::Queries))
        })
    }

    pub(super) fn bulk_client(&self) -> ShardServiceClient<PeerChannel> {
        client(self.bulk_channel())
    }

    /// For forwarded calls of clients.
    pub(super) fn forward_client(&self) -> ForwardServiceClient<PeerChannel> {
        ForwardServiceClient::new(self.bulk_channel().clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// For pings, which must not queue behind the calls that they watch.
    pub(super) fn ping_client(&self) -> ForwardServiceClient<PeerChannel> {
        ForwardServiceClient::new(self.channel_for(Lane::Urgent).clone())
    }
}

/// Limits the time of one call.
pub(super) async fn with_limit<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, TransportError>>,
) -> Result<T, TransportError> {
    match tokio::time::timeout(limit, call).await {
        Ok(answer) => answer,
        Err(_) => Err(TransportError::Lost(format!("no response within {} ms", limit.as_millis()))),
    }
}

/// Opens a stream of answers in a task of its own. A caller that gives up before the stream is open does not cancel the
/// call: the other node would count the cancellation against the connection, which has calls of others. The stream ends
/// as soon as it has begun.
pub(super) async fn open_stream<T: Send + 'static>(
    call: impl Future<Output = Result<T, Status>> + Send + 'static,
) -> Result<T, Status> {
    tokio::spawn(call).await.unwrap_or_else(|error| Err(Status::internal(error.to_string())))
}
