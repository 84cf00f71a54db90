//! The gRPC transport between nodes. All groups that two nodes share use the same streams, one per direction and lane.
//!
//! ```text
//!  group 17 ─┐                                    ┌─► group 17
//!  group 18 ─┼─► queue ─► one message of frames ──┼─► group 18      answers come back on the same stream,
//!  group 19 ─┘   (waiting frames share it)        └─► group 19      matched by frame id
//! ```
//!
//! A single frame is sent at once. Frames that arrive while a message is being written share the next one. When a
//! stream breaks, all requests on it fail, and the next frame opens a new stream.

use crate::addresses::Addresses;
use crate::dialer::Stamp;
use crate::encryption;
use crate::groups::Groups;
use crate::limits::{
    BATCH_BYTES_MAX, CONNECT_WAIT_MS, FRAME_BYTES_MAX, FRAMES_QUEUED_MAX, HANDSHAKE_WAIT_MS, KEEP_ALIVE_MS,
    KEEP_ALIVE_TIMEOUT_MS, REPLACED_CONNECTION_MS_MAX, SNAPSHOT_IDLE_MS_MAX, SNAPSHOT_INSTALL_MS_MAX,
};
use crate::machine::blocking;
use crate::meter::PeerTraffic;
use crate::peer::Peer;
use crate::peer_connection::{connect, dialer};
use crate::rejection::Rejection;
use crate::round_trips::RoundTrips;
use crate::snapshot::{SnapshotReader, SpoolError};
use crate::transport::{Kind, Lane, Transport, TransportError};
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use phoenixmldb_proto::internal::raft_service_client::RaftServiceClient;
use phoenixmldb_proto::internal::raft_service_server::{RaftService, RaftServiceServer};
use phoenixmldb_proto::internal::snapshot_part::Part;
use phoenixmldb_proto::internal::{
    Frame, FrameBatch, SnapshotChunk, SnapshotEnd, SnapshotHeader, SnapshotPart, SnapshotReply,
};
use phoenixmldb_types::{Connection as CameBy, GroupId};
use std::collections::{BTreeMap, HashMap};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

const ANSWERED: u32 = 0;
const REFUSED: u32 = 100;

type Reply = oneshot::Sender<Result<Bytes, TransportError>>;
type Queue = mpsc::Sender<(Frame, Reply)>;

pub struct GrpcTransport {
    cluster_id: String,
    own_id: u64,
    addresses: Addresses,
    runtime: tokio::runtime::Handle,
    lanes: Mutex<BTreeMap<(u64, Lane), Queue>>,
    sent: Mutex<BTreeMap<(u64, Lane), Arc<Sent>>>,
    round_trips: Mutex<RoundTrips>,
}

/// What was sent over one lane, by all of its connections.
#[derive(Default)]
struct Sent {
    peer: String,
    messages: AtomicU64,
    frames: AtomicU64,
    bytes: AtomicU64,
    snapshot_bytes: AtomicU64,
}

impl GrpcTransport {
    /// Its tasks run on `runtime`, which should be the Raft runtime.
    #[must_use]
    pub fn new(cluster_id: String, own_id: u64, addresses: Addresses, runtime: tokio::runtime::Handle) -> Arc<Self> {
        Arc::new(Self {
            cluster_id,
            own_id,
            addresses,
            runtime,
            lanes: Mutex::default(),
            sent: Mutex::default(),
            round_trips: Mutex::default(),
        })
    }

    fn sent(&self, peer: &Peer, lane: Lane) -> Arc<Sent> {
        let named = || Arc::new(Sent { peer: peer.name.clone(), ..Sent::default() });
        self.sent.lock().entry((peer.raft_id, lane)).or_insert_with(named).clone()
    }

    /// The queue towards a peer. The first frame starts its task.
    fn lane(&self, peer: &Peer, lane: Lane) -> Queue {
        let mut lanes = self.lanes.lock();
        let key = (peer.raft_id, lane);
        match lanes.get(&key) {
            Some(sender) if !sender.is_closed() => sender.clone(),
            _ => {
                let (sender, receiver) = mpsc::channel(FRAMES_QUEUED_MAX);
                let (cluster_id, sent) = (self.cluster_id.clone(), self.sent(peer, lane));
                let (peer, addresses) = (peer.clone(), self.addresses.clone());
                let pump = Pump { cluster_id, own_id: self.own_id, peer, addresses, sent };
                match key.1 {
                    Lane::Heartbeat => drop(tokio::spawn(pump.run(receiver))),
                    Lane::Urgent | Lane::Bulk | Lane::System | Lane::Probe => {
                        drop(self.runtime.spawn(pump.run(receiver)))
                    }
                }
                lanes.insert(key, sender.clone());
                sender
            }
        }
    }
}

fn endpoint(peer: &Peer) -> Result<Endpoint, TransportError> {
    let endpoint = Endpoint::from_shared(format!("http://{}", peer.address)).map_err(|error| {
        TransportError::Unreachable { peer: peer.to_string(), reason: format!("invalid address: {error}") }
    })?;
    Ok(endpoint
        .http2_keep_alive_interval(Duration::from_millis(KEEP_ALIVE_MS))
        .keep_alive_timeout(Duration::from_millis(KEEP_ALIVE_TIMEOUT_MS))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20))
}

fn client(channel: Channel) -> RaftServiceClient<Channel> {
    RaftServiceClient::new(channel)
        .max_decoding_message_size(FRAME_BYTES_MAX)
        .max_encoding_message_size(FRAME_BYTES_MAX)
}

/// One lane to one peer. It connects, sends the queued frames, and passes the answers on.
struct Pump {
    cluster_id: String,
    own_id: u64,
    peer: Peer,
    addresses: Addresses,
    sent: Arc<Sent>,
}

/// A stream in each direction, and the peer at its other end.
struct Connection {
    to: Peer,
    outgoing: mpsc::Sender<FrameBatch>,
    incoming: Streaming<FrameBatch>,
    /// Changes when the connection should be opened anew.
    encryption: watch::Receiver<u64>,
    may_be_plain: bool,
    stamp: Stamp,
}

/// The requests that one connection has not answered yet, by frame id.
type Waiting = HashMap<u64, Reply>;

fn pass_on(peer: &Peer, answers: FrameBatch, waiting: &mut Waiting) {
    for frame in answers.frames {
        let Some(reply) = waiting.remove(&frame.id) else { continue };
        drop(reply.send(if frame.kind == ANSWERED {
            Ok(frame.body)
        } else {
            let reason = Rejection::from(String::from_utf8_lossy(&frame.body).into_owned());
            Err(TransportError::Refused { peer: peer.to_string(), reason })
        }));
    }
}

impl Pump {
    async fn run(self, mut queue: mpsc::Receiver<(Frame, Reply)>) {
        while let Some(first) = queue.recv().await {
            let mut ready = Some(first);
            let mut connection = self.connect().await;
            let reason = loop {
                match connection {
                    Ok(open) => connection = self.pump(&mut ready, &mut queue, open).await,
                    Err(reason) => break reason,
                }
            };
            // These requests would fail too. Their callers learn it at once instead of waiting for a timeout.
            while let Some((_, reply)) = ready.take().or_else(|| queue.try_recv().ok()) {
                drop(reply.send(Err(self.unreachable(&reason))));
            }
        }
    }

    fn unreachable(&self, reason: &str) -> TransportError {
        TransportError::Unreachable { peer: self.peer.to_string(), reason: reason.to_owned() }
    }

    async fn connect(&self) -> Result<Connection, String> {
        let (to, encryption) = (self.addresses.now(&self.peer), encryption::generation());
        let endpoint = endpoint(&to).map_err(|error| error.to_string())?;
        let (may_be_plain, stamp) = (!encryption::is_required(), dialer().stamp(&to.address));
        let mut client = client(connect(&endpoint).await?);
        let (outgoing, receiver) = mpsc::channel(1);
        let stream = client.exchange(ReceiverStream::new(receiver));
        let stream = tokio::time::timeout(Duration::from_millis(HANDSHAKE_WAIT_MS), stream).await;
        let stream = stream.map_err(|_| "connection timed out".to_owned())?;
        let incoming = stream.map_err(|status| status.message().to_owned())?.into_inner();
        Ok(Connection { to, outgoing, incoming, encryption, may_be_plain, stamp })
    }

    /// Uses a connection until it is outdated, and returns its successor, or until it breaks, and returns the reason.
    async fn pump(
        &self,
        ready: &mut Option<(Frame, Reply)>,
        queue: &mut mpsc::Receiver<(Frame, Reply)>,
        connection: Connection,
    ) -> Result<Connection, String> {
        let Connection { to, outgoing, mut incoming, mut encryption, may_be_plain, stamp } = connection;
        let mut waiting = Waiting::new();
        let mut next_id = 0u64;
        // The old connection serves until the new one is open. Between distant nodes, that can take an election timeout.
        let mut renewal = encryption.clone();
        let mut successor = pin!(async {
            tokio::select! { _ = renewal.changed() => {}, () = stamp.moved() => {} }
            loop {
                match Box::pin(self.connect()).await {
                    Err(_) if !may_be_plain => tokio::time::sleep(Duration::from_millis(CONNECT_WAIT_MS)).await,
                    opened => return opened,
                }
            }
        });
        let lost = |reason: &str| {
            stamp.report_loss();
            reason.to_owned()
        };
        let reason = loop {
            tokio::select! {
                permit = outgoing.reserve(), if ready.is_some() => {
                    let Ok(permit) = permit else { break lost("the connection was closed") };
                    if !self.addresses.hold(&to) {
                        break "the peer's address has changed".to_owned();
                    }
                    let mut frames = Vec::new();
                    let mut bytes = 0;
                    while let Some((mut frame, reply)) = ready.take().or_else(|| queue.try_recv().ok()) {
                        next_id += 1;
                        frame.id = next_id;
                        bytes += frame.body.len();
                        waiting.insert(next_id, reply);
                        frames.push(frame);
                        if bytes >= BATCH_BYTES_MAX {
                            break;
                        }
                    }
                    self.sent.messages.fetch_add(1, Ordering::Relaxed);
                    self.sent.frames.fetch_add(frames.len() as u64, Ordering::Relaxed);
                    self.sent.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
                    let (cluster_id, from) = (self.cluster_id.clone(), self.own_id);
                    permit.send(FrameBatch { cluster_id, from, to: to.raft_id, frames });
                    // Callers that gave up leave their entries behind.
                    if waiting.len() > FRAMES_QUEUED_MAX {
                        waiting.retain(|_, reply| !reply.is_closed());
                    }
                }
                queued = queue.recv(), if ready.is_none() => match queued {
                    Some(queued) => *ready = Some(queued),
                    None => return Err("shutting down".to_owned()),
                },
                // Nothing more should travel in plaintext. This waits for a pause between requests, so that none of them fails.
                Ok(()) = encryption.changed(), if may_be_plain && ready.is_none() && waiting.is_empty() => {
                    return Err("the TLS configuration has changed".to_owned());
                }
                successor = &mut successor => {
                    let (peer, open) = (self.peer.clone(), outgoing.clone());
                    let last_answers = async move {
                        while !waiting.is_empty() && let Ok(Some(batch)) = incoming.message().await {
                            pass_on(&peer, batch, &mut waiting);
                        }
                        drop(open);
                    };
                    tokio::spawn(tokio::time::timeout(Duration::from_millis(REPLACED_CONNECTION_MS_MAX), last_answers));
                    return successor;
                }
                batch = incoming.message() => match batch {
                    Ok(Some(batch)) => pass_on(&self.peer, batch, &mut waiting),
                    Ok(None) => break lost("the peer closed the connection"),
                    Err(status) => break lost(status.message()),
                },
            }
        };
        for reply in waiting.into_values() {
            drop(reply.send(Err(self.unreachable(&reason))));
        }
        Err(reason)
    }
}

#[phoenixmldb_types::boxed]
impl Transport for GrpcTransport {
    async fn call(
        &self,
        peer: &Peer,
        lane: Lane,
        group: GroupId,
        kind: Kind,
        body: Bytes,
    ) -> Result<Bytes, TransportError> {
        let (reply, answer) = oneshot::channel();
        let frame = Frame { id: 0, group: group.0, kind: kind as u32, body };
        let unreachable =
            |reason: &str| TransportError::Unreachable { peer: peer.to_string(), reason: reason.to_owned() };
        // Every member is probed, even if it shares no group with this node.
        if kind == Kind::Probe {
            dialer().refresh(&self.addresses.now(peer).address);
        }
        let sent = Instant::now();
        self.lane(peer, lane).try_send((frame, reply)).map_err(|_| unreachable("the send queue is full"))?;
        let answer = answer.await.map_err(|_| unreachable("the connection was dropped"))?;
        if matches!(kind, Kind::Heartbeat | Kind::LeaseHeartbeat | Kind::RepeatedHeartbeat) && answer.is_ok() {
            self.round_trips.lock().record(&peer.name, sent, Instant::now());
        }
        answer
    }

    fn round_trips(&self) -> BTreeMap<String, Duration> {
        self.round_trips.lock().medians(Instant::now())
    }

    fn distance(&self) -> Duration {
        self.round_trips.lock().distance(Instant::now())
    }

    fn is_resolving(&self, peer: &Peer) -> bool {
        dialer().is_resolving(&self.addresses.now(peer).address)
    }

    fn traffic(&self) -> Vec<PeerTraffic> {
        let number = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let sent = self.sent.lock();
        let traffic = sent.iter().map(|((_, lane), sent)| PeerTraffic {
            peer: sent.peer.clone(),
            lane: match lane {
                // Dashboards and alerts select this label.
                Lane::Heartbeat => "pulse",
                Lane::Urgent => "urgent",
                Lane::Bulk => "bulk",
                Lane::System => "system",
                Lane::Probe => "probe",
            },
            messages_total: number(&sent.messages),
            frames_total: number(&sent.frames),
            bytes_total: number(&sent.bytes),
            snapshot_bytes_total: number(&sent.snapshot_bytes),
        });
        traffic.collect()
    }

    async fn send_snapshot(
        &self,
        peer: &Peer,
        group: GroupId,
        vote: Bytes,
        meta: Bytes,
        mut chunks: Box<dyn SnapshotReader>,
    ) -> Result<Bytes, TransportError> {
        let unreachable = |reason: String| TransportError::Unreachable { peer: peer.to_string(), reason };
        let peer = &self.addresses.now(peer);
        let channel = connect(&endpoint(peer)?).await.map_err(unreachable)?;
        let (sender, receiver) = mpsc::channel(2);
        let (cluster_id, from, to) = (self.cluster_id.clone(), self.own_id, peer.raft_id);
        let header = SnapshotHeader { cluster_id, from, to, group: group.0, vote, meta };
        let sent = self.sent(peer, Lane::Bulk);
        let (progress, mut seen) = tokio::sync::watch::channel(0u64);
        // Reading a state waits for the disk, so it has a thread of its own. The connection sets its pace.
        let reader = self.runtime.spawn_blocking(move || -> Result<(), String> {
            let gone = |_| "the receiver disconnected".to_owned();
            let part = |part| SnapshotPart { part: Some(part) };
            sender.blocking_send(part(Part::Header(header))).map_err(gone)?;
            let (mut total, mut count) = (Xxh3::new(), 0);
            while let Some(data) = chunks.next_chunk().map_err(|fault| fault.to_string())? {
                total.update(&data);
                count += 1;
                sent.snapshot_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
                let digest = xxh3_64(&data);
                sender.blocking_send(part(Part::Chunk(SnapshotChunk { data, digest }))).map_err(gone)?;
                progress.send_replace(count);
            }
            let end = SnapshotEnd { chunks: count, digest: total.digest() };
            sender.blocking_send(part(Part::End(end))).map_err(gone)
        });
        let stalled = async {
            let pause = Duration::from_millis(SNAPSHOT_IDLE_MS_MAX);
            loop {
                match tokio::time::timeout(pause, seen.changed()).await {
                    Ok(Ok(())) => {}
                    // Everything is sent, and the receiver installs it.
                    Ok(Err(_)) => return tokio::time::sleep(Duration::from_millis(SNAPSHOT_INSTALL_MS_MAX)).await,
                    Err(_) => return,
                }
            }
        };
        let mut client = client(channel);
        let reply = tokio::select! {
            reply = client.snapshot(ReceiverStream::new(receiver)) => reply,
            () = stalled => return Err(unreachable("the receiver is no longer accepting chunks".to_owned())),
        };
        let reply = reply.map_err(|status| unreachable(status.message().to_owned()))?;
        reader.await.map_err(|error| unreachable(error.to_string()))?.map_err(unreachable)?;
        Ok(reply.into_inner().vote)
    }
}

/// Answers the requests of other nodes.
pub struct RaftRpc {
    groups: Arc<Groups>,
}

/// The service for the Raft port.
#[must_use]
pub fn raft_service(groups: Arc<Groups>) -> RaftServiceServer<RaftRpc> {
    RaftServiceServer::new(RaftRpc { groups })
        .max_decoding_message_size(FRAME_BYTES_MAX)
        .max_encoding_message_size(FRAME_BYTES_MAX)
}

/// The node that the certificate of a caller names. `None`: it has shown none.
fn certified<T>(request: &Request<T>) -> Option<u64> {
    request.extensions().get::<CameBy>()?.identity.as_ref()?.disk().map(|disk| disk.0)
}

async fn answer(groups: Arc<Groups>, cluster_id: Arc<str>, to: u64, frame: Frame) -> Frame {
    let result = match Kind::from_wire(frame.kind) {
        Some(kind) => groups.receive(&cluster_id, to, GroupId(frame.group), kind, &frame.body).await,
        None => Err(format!("unknown frame kind {}", frame.kind)),
    };
    let (kind, body) = match result {
        Ok(body) => (ANSWERED, body),
        Err(reason) => (REFUSED, Bytes::from(reason)),
    };
    Frame { id: frame.id, group: frame.group, kind, body }
}

fn spool_status(error: SpoolError) -> Status {
    match error {
        SpoolError::Damaged { .. } | SpoolError::Incomplete { .. } => Status::data_loss(error.to_string()),
        SpoolError::TooLarge { .. } | SpoolError::Disk(_) => Status::resource_exhausted(error.to_string()),
    }
}

async fn next_part(parts: &mut Streaming<SnapshotPart>) -> Result<Part, Status> {
    let pause = Duration::from_millis(SNAPSHOT_IDLE_MS_MAX);
    let part = tokio::time::timeout(pause, parts.message()).await;
    let part = part.map_err(|_| Status::deadline_exceeded("timed out waiting for the sender"))??;
    part.and_then(|part| part.part).ok_or_else(|| Status::data_loss("the snapshot transfer was interrupted"))
}

#[phoenixmldb_types::boxed]
impl RaftService for RaftRpc {
    type ExchangeStream = Pin<Box<dyn Stream<Item = Result<FrameBatch, Status>> + Send>>;

    async fn exchange(
        &self,
        request: Request<Streaming<FrameBatch>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let caller = certified(&request);
        let mut incoming = request.into_inner();
        let (replies, answered) = mpsc::channel::<Frame>(FRAMES_QUEUED_MAX);
        let groups = self.groups.clone();
        let runtime = groups.config().runtime.clone();
        runtime.spawn(async move {
            let mut waiting = FuturesUnordered::new();
            let mut closed = pin!(groups.closed());
            loop {
                let batch = tokio::select! {
                    biased;
                    () = &mut closed => break,
                    Some(()) = waiting.next() => continue,
                    batch = incoming.message() => batch,
                };
                let Ok(Some(batch)) = batch else { break };
                if caller.is_some_and(|caller| caller != batch.from) {
                    tracing::warn!("{:016x} is sending messages as {:016x}", caller.unwrap_or_default(), batch.from);
                    break;
                }
                let cluster_id: Arc<str> = batch.cluster_id.into();
                for frame in batch.frames {
                    let mut answer = Box::pin(answer(groups.clone(), cluster_id.clone(), batch.to, frame));
                    let replies = replies.clone();
                    // The first poll passes the request on to its group, so that requests of one group stay in order.
                    // After that each answer may wait for the disk on its own.
                    match futures::poll!(&mut answer) {
                        Poll::Ready(frame) => drop(replies.send(frame).await),
                        Poll::Pending => waiting.push(async move { drop(replies.send(answer.await).await) }),
                    }
                }
            }
            // Requests are not cancel safe.
            while waiting.next().await.is_some() {}
        });
        let own = self.groups.config().own.raft_id;
        let batches = ReceiverStream::new(answered)
            .ready_chunks(256)
            .map(move |frames| Ok(FrameBatch { cluster_id: String::new(), from: own, to: 0, frames }));
        Ok(Response::new(Box::pin(batches)))
    }

    async fn snapshot(&self, request: Request<Streaming<SnapshotPart>>) -> Result<Response<SnapshotReply>, Status> {
        let caller = certified(&request);
        let mut parts = request.into_inner();
        let Part::Header(header) = next_part(&mut parts).await? else {
            return Err(Status::invalid_argument("a snapshot must begin with its header"));
        };
        self.groups.check_recipient(&header.cluster_id, header.to).map_err(Status::permission_denied)?;
        if caller.is_some_and(|caller| caller != header.from) {
            return Err(Status::permission_denied("the certificate belongs to another node"));
        }
        let group = GroupId(header.group);
        // These checks are repeated after the transfer. Here they keep a snapshot that would be rejected off the disk.
        self.groups.open_group(group).map_err(Status::not_found)?;
        self.groups.admit_snapshot(group, &header.vote).map_err(Status::aborted)?;
        let full = |_| Status::resource_exhausted("other snapshots are being received; retry later");
        let _place = self.groups.incoming_snapshots.clone().try_acquire_owned().map_err(full)?;
        let mut spool = blocking(|| self.groups.spool()).map_err(spool_status)?;
        loop {
            match next_part(&mut parts).await? {
                Part::Chunk(chunk) => blocking(|| spool.push(&chunk.data, chunk.digest)).map_err(spool_status)?,
                Part::End(end) => {
                    let chunks = blocking(|| spool.finish(end.chunks, end.digest)).map_err(spool_status)?;
                    let SnapshotHeader { cluster_id, to, vote, meta, .. } = &header;
                    let vote = self.groups.receive_snapshot(cluster_id, *to, group, vote, meta, chunks).await;
                    return Ok(Response::new(SnapshotReply { vote: vote.map_err(Status::aborted)? }));
                }
                Part::Header(_) => return Err(Status::invalid_argument("a snapshot must have only one header")),
            }
        }
    }
}
