//! Calls a replica: in this process if the replica is on this node, else through gRPC on the peer port of its node.
//!
//! `rpc/shard.rs` is the other end. The coordinator decides which replica is called, and how often.

pub(crate) mod calls;
mod forward;
pub(crate) mod fragment_wire;
pub(crate) mod messages;
pub(crate) mod multiplex;
mod oracle_group;
mod peers;
pub(crate) mod rounds;
mod scrub;
mod stream;
#[cfg(test)]
mod stream_test;
mod wire;

pub(crate) use forward::{ForwardFailure, Forwarder};
pub use oracle_group::OracleGroup;
pub use peers::Peers;
pub(crate) use scrub::ScrubPeers;
pub(crate) use wire::{error_to_wire, failure_to_wire};

use crate::limits::CUT_OFF_GRACE_MS;
use crate::replicas::{Reader, Replicas};
use crate::timestamps::Timestamps;
use calls::Handlers;
use futures::{FutureExt, StreamExt, TryStreamExt};
use messages::Wire;
use peers::{Peer, open_stream, with_limit};
use phoenixmldb_proto::internal::{
    self, ReadIndexesRequest, RequestContext, ScanRequest, ShardGetRequest, ShardListRequest, ShardRefreshRequest,
    ShardWriteRequest,
};
use phoenixmldb_protocol::calls::{Request, Response};
use phoenixmldb_protocol::shard_transport::{Prober, ShardTransport};
use phoenixmldb_protocol::transport::{
    ContentWanted, DocumentStream, FragmentRequest, FragmentStart, FragmentStream, LostContact, PageRequest, Proposed,
    Read, ReadRequest, RefreshRequest, Served, ShardPage, Stored, TransportError, Validation,
};
use phoenixmldb_shard::txn::ReadSet;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerId, DocumentName, MapNode, NodeName, ShardId, Timestamp, TxnId};
use phoenixmldb_xdm::Tree;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use wire::error_from_wire;

/// The shard of a call, and how it reads there. `None` if only the time limit ends the wait for its response.
fn awaited_read(request: &Request) -> Option<(ShardId, Read)> {
    match request {
        Request::GetMany((shard, request)) => Some((*shard, request.read)),
        Request::Changes((shard, _)) | Request::Resolved((shard, _)) => Some((*shard, Read::Stale)),
        Request::Versions((shard, _))
        | Request::Count((shard, _))
        | Request::Digest((shard, _))
        | Request::Statistics((shard, _))
        | Request::IndexCounts((shard, _))
        | Request::Revision((shard, _))
        | Request::Transaction((shard, _)) => Some((*shard, Read::Newest)),
        Request::Blocks(_)
        | Request::Transactions(_)
        | Request::Queries(_)
        | Request::QueryTotals(_)
        | Request::KillQuery(_)
        | Request::Pin(_) => None,
    }
}

pub struct NodeTransport {
    own: NodeName,
    cluster_id: String,
    replicas: Arc<Replicas>,
    timestamps: Timestamps,
    peers: Arc<Peers>,
}

impl NodeTransport {
    #[must_use]
    pub fn new(
        own: NodeName,
        cluster_id: String,
        replicas: Arc<Replicas>,
        timestamps: Timestamps,
        peers: Arc<Peers>,
    ) -> Arc<Self> {
        Arc::new(Self { own, cluster_id, replicas, timestamps, peers })
    }

    /// Fails at once behind a link that is known to be broken, so that the client can turn to another node with a definite
    /// outcome.
    fn peer(&self, node: &MapNode) -> Result<Arc<Peer>, TransportError> {
        if self.replicas.is_link_broken(node) {
            return Err(TransportError::Unreachable(format!(
                "the network between {} and {} is broken",
                self.own, node.name
            )));
        }
        self.peers.at(&node.peer_address)
    }

    fn context(&self, limit: Duration) -> Option<RequestContext> {
        let (cluster_id, incarnation) = (self.cluster_id.clone(), self.replicas.incarnation());
        Some(RequestContext { cluster_id, incarnation, from: self.own.to_string(), remaining_ms: limit.into_wire() })
    }

    /// Limits the time of a call to another node. The call is given up early if the replica here has lost touch with
    /// the shard's group: the same failure has most likely cut off that node as well.
    async fn call_remote<T>(
        &self,
        shard: ShardId,
        limit: Duration,
        attempt: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, TransportError> {
        let cut_off = async {
            tokio::time::sleep(Duration::from_millis(CUT_OFF_GRACE_MS)).await;
            self.replicas.wait_cut_off(shard).await;
        };
        tokio::select! {
            biased;
            answer = with_limit(limit, attempt) => answer,
            () = cut_off => {
                Err(TransportError::Lost("no response, and the local replica is cut off from its group".to_owned()))
            }
        }
    }

    /// As [`Self::call_remote`]. A stale read needs no group, and is given up only when the node is silent.
    async fn read_remote<T>(
        &self,
        node: &MapNode,
        shard: ShardId,
        read: Read,
        limit: Duration,
        attempt: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, TransportError> {
        if !read.is_stale() {
            return self.call_remote(shard, limit, attempt).await;
        }
        tokio::select! {
        biased;
        answer = with_limit(limit, attempt) => answer,
        () = self.replicas.wait_silent(node) => Err(TransportError::Lost("no response to the read or to a ping".to_owned())),
        }
    }
}

/// The error of a result that has begun. That of a broken connection describes the library, and not the cluster.
fn naming_node(error: TransportError, node: &NodeName) -> TransportError {
    let TransportError::Lost(reason) = error else { return error };
    tracing::debug!(%node, %reason, "a result was interrupted");
    TransportError::Lost(format!("the connection to {node} was closed"))
}

#[phoenixmldb_types::boxed]
impl Prober for NodeTransport {
    fn lost_contact(&self, shard: ShardId) -> Option<LostContact> {
        self.replicas.lost_contact(shard)
    }

    fn hears(&self, node: &NodeName) -> bool {
        self.replicas.hears(node)
    }

    fn is_alive(&self, node: &NodeName) -> bool {
        self.replicas.is_alive(node)
    }

    async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
        self.replicas.ping(node, limit).await
    }

    async fn leads(&self, node: &MapNode, shard: ShardId, limit: Duration) -> bool {
        // Only a leader answers questions about transactions. This transaction does not exist, so the answer costs almost
        // nothing.
        let no_transaction = TxnId { anchor: shard, start_ts: Timestamp::ZERO };
        let answer = self.call(node, (shard, no_transaction).into(), limit).await;
        matches!(answer, Ok(_) | Err(TransportError::Sealed { .. } | TransportError::Opening))
    }
}

#[phoenixmldb_types::boxed]
impl ShardTransport for NodeTransport {
    async fn call(&self, node: &MapNode, request: Request, limit: Duration) -> Result<Response, TransportError> {
        if node.name == self.own {
            let handlers = Handlers { replicas: &self.replicas, timestamps: &self.timestamps };
            return with_limit(limit, handlers.serve(request, limit)).await;
        }
        let (peer, awaited) = (self.peer(node)?, awaited_read(&request));
        let attempt = peer.request(self.context(limit), request);
        match awaited {
            Some((shard, read)) => self.read_remote(node, shard, read, limit, attempt).await,
            None => with_limit(limit, attempt).await,
        }
    }

    async fn write(
        &self,
        node: &MapNode,
        shard: ShardId,
        command: &ShardCommand,
        limit: Duration,
    ) -> Result<Outcome, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.write(shard, command.clone(), &self.timestamps)).await;
        }
        let request =
            ShardWriteRequest { context: self.context(limit), shard: shard.0, command: command.to_bytes().into() };
        let peer = self.peer(node)?;
        // The coordinator decides when to abandon a write. It first checks that the node is unreachable and not just slow.
        Outcome::from_wire(with_limit(limit, peer.write(request)).await?.outcome)
    }

    async fn get(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: ReadRequest<'_>,
        limit: Duration,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError> {
        let ReadRequest { container, visible, name, read, content } = request;
        if node.name == self.own {
            return with_limit(limit, self.replicas.get(shard, request)).await;
        }
        let (read_timestamp, stale, is_snapshot) = read.into_wire();
        let request = ShardGetRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            visible: visible.clone().into_wire(),
            name: name.to_string(),
            read_timestamp,
            stale,
            is_snapshot,
            with_content: content != ContentWanted::Nothing,
            beginning_is_enough: content == ContentWanted::Beginning,
        };
        let peer = self.peer(node)?;
        let mut answer = self.read_remote(node, shard, read, limit, peer.get(request)).await?;
        let served = Served::from_wire(answer.read.take())?;
        Ok((answer.info.is_some().then(|| Wire::from_wire(answer)).transpose()?, served))
    }

    async fn list(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: PageRequest<'_>,
        limit: Duration,
    ) -> Result<ShardPage, TransportError> {
        let PageRequest { container, visible, prefix, delimiter, after, count, read, schema_revision } = request;
        if node.name == self.own {
            return with_limit(limit, self.replicas.list(shard, request)).await;
        }
        let (read_timestamp, stale, is_snapshot) = read.into_wire();
        let request = ShardListRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            visible: visible.clone().into_wire(),
            prefix: prefix.to_owned(),
            delimiter: delimiter.to_owned(),
            after: after.unwrap_or_default().to_owned(),
            limit: count,
            schema_revision,
            read_timestamp,
            stale,
            is_snapshot,
        };
        let peer = self.peer(node)?;
        ShardPage::from_wire(self.read_remote(node, shard, read, limit, peer.list(request)).await?)
    }

    fn fragments(
        self: Arc<Self>,
        node: &MapNode,
        shards: &[ShardId],
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> Vec<FragmentStart> {
        if node.name == self.own {
            let starts = self.replicas.fragments(shards, request.clone(), limit, Reader::Local);
            return starts.into_iter().map(|start| with_limit(limit, start).boxed()).collect();
        }
        let peer = match self.peer(node) {
            Ok(peer) => peer,
            Err(error) => return shards.iter().map(|_| futures::future::err(error.clone()).boxed()).collect(),
        };
        let start = fragment_wire::start_to_wire(self.context(limit), shards, request);
        let read = request.read;
        let limited = |(start, &shard): (FragmentStart, &ShardId)| {
            let transport = self.clone();
            let node = node.clone();
            async move {
                let parts = transport.read_remote(&node, shard, read, limit, start).await?;
                Ok(parts.map_err(move |error| naming_node(error, &node.name)).boxed())
            }
            .boxed()
        };
        peer.fragments(start).into_iter().zip(shards).map(limited).collect()
    }

    fn fragment_over(
        &self,
        trees: Vec<(DocumentName, Arc<Tree>)>,
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> FragmentStream {
        self.replicas.fragment_over(trees, request.clone(), limit)
    }

    async fn scan(
        &self,
        node: &MapNode,
        shard: ShardId,
        (container, visible): (ContainerId, &phoenixmldb_types::Visibility),
        names: Option<&[DocumentName]>,
        read: Read,
        limit: Duration,
    ) -> Result<DocumentStream, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.scan(shard, container, visible, names.map(<[_]>::to_vec), read))
                .await;
        }
        let (read_timestamp, stale, is_snapshot) = read.into_wire();
        let (context, names) = (self.context(limit), names.into_iter().flatten().map(ToString::to_string).collect());
        let request = ScanRequest {
            context,
            shard: shard.0,
            container: container.0,
            visible: visible.clone().into_wire(),
            read_timestamp,
            stale,
            is_snapshot,
            names,
        };
        let mut client = self.peer(node)?.bulk_client();
        self.read_remote(node, shard, read, limit, async move {
            let stream = open_stream(async move { client.scan(request).await })
                .await
                .map_err(|status| error_from_wire(&status))?
                .into_inner();
            let name = node.name.clone();
            let documents = stream.map(move |document| {
                let document = document.map_err(|status| naming_node(error_from_wire(&status), &name))?;
                (!document.end).then(|| Wire::from_wire((document.info, document.encoded))).transpose()
            });
            Ok(documents.boxed())
        })
        .await
    }

    async fn prepare_local_reads(
        &self,
        node: &MapNode,
        shards: &[ShardId],
        at: Timestamp,
        limit: Duration,
    ) -> Result<(), TransportError> {
        let shards = shards.iter().map(|shard| shard.0).collect();
        let request = ReadIndexesRequest { context: self.context(limit), shards, read_timestamp: at.0 };
        let peer = self.peer(node)?;
        let answer = with_limit(limit, peer.read_indexes(request)).await?;
        futures::future::join_all(answer.indexes.into_iter().map(|read| self.replicas.catch_up_with(read, at))).await;
        Ok(())
    }

    fn may_read_locally(&self, shard: ShardId, at: Timestamp) -> bool {
        self.replicas.may_read_locally(shard, at)
    }

    fn local_bytes(&self, shard: ShardId, container: ContainerId) -> Option<u64> {
        let tally = phoenixmldb_store::tally::newest(&*self.replicas.kv().latest(), shard, container);
        Some(tally.ok()??.all.1)
    }

    fn distance(&self) -> Duration {
        self.replicas.distance()
    }

    async fn refresh(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: RefreshRequest<'_>,
        others: &[(ShardId, &ReadSet)],
        limit: Duration,
    ) -> Result<Validation, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.refresh_all(shard, request, others, &self.timestamps)).await;
        }
        let RefreshRequest { txn, reads, selections, since, commit_ts, is_held } = request;
        let other = |(shard, reads): &(ShardId, &ReadSet)| internal::ShardReads {
            shard: shard.0,
            reads: reads.to_bytes().into(),
        };
        let request = ShardRefreshRequest {
            context: self.context(limit),
            shard: shard.0,
            anchor: txn.anchor.0,
            start_timestamp: txn.start_ts.0,
            reads: reads.to_bytes().into(),
            selections: selections
                .iter()
                .map(|selection| fragment_wire::request_to_wire(None, shard, selection))
                .collect(),
            commit_timestamp: commit_ts.0,
            since_timestamp: since.0,
            is_held,
            others: others.iter().map(other).collect(),
        };
        let peer = self.peer(node)?;
        Validation::from_wire(self.call_remote(shard, limit, peer.refresh(request)).await?)
    }

    async fn distorted_below(&self) -> Timestamp {
        self.replicas.distorted_below().await
    }

    fn proposed(&self, shard: ShardId, container: ContainerId, name: &DocumentName) -> Option<Proposed> {
        self.replicas.proposed(shard, &(container, name.clone()))
    }

    async fn timestamp(&self, limit: Duration) -> Result<Timestamp, String> {
        if let Some(timestamp) = self.replicas.grant_at_once() {
            return Ok(timestamp);
        }
        match tokio::time::timeout(limit, self.timestamps.next()).await {
            Ok(answer) => answer,
            Err(_) => Err(format!("no response within {} ms", limit.as_millis())),
        }
    }
}
