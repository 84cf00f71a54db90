//! Calls a replica: in this process if the replica is on this node, else through gRPC on the peer port of its node.
//!
//! | file | what |
//! |---|---|
//! | `calls` | the calls that have one request and one response |
//! | `peers`, `stream` | connections to other nodes, and the lasting streams on them |
//! | `rounds` | joins the quick reads of several shards into one call |
//! | `forward` | forwards the calls of a transaction to its coordinator |
//! | `wire`, `fragment_wire`, `changes_wire`, `totals_wire` | turn requests, answers and errors into messages and back |
//! | `multiplex` | carries the fragments of several shards over one call |
//! | `clock_group` | asks a member of the clock group for timestamps |
//!
//! `rpc/shard.rs` is the other end. The coordinator decides which replica is called, and how often.

pub(crate) mod calls;
pub(crate) mod changes_wire;
mod clock_group;
mod forward;
pub(crate) mod fragment_wire;
pub(crate) mod multiplex;
mod peers;
pub(crate) mod rounds;
mod scrub;
mod stream;
#[cfg(test)]
mod stream_test;
pub(crate) mod totals_wire;
mod wire;

pub use clock_group::ClockGroup;
pub(crate) use forward::{ForwardFailure, Forwarder};
pub use peers::Peers;
use peers::{Peer, open_stream, with_limit};
use phoenixmldb_protocol::transport::{RefreshRequest, Validation};
pub(crate) use scrub::ScrubPeers;
pub(crate) use wire::{
    error_to_wire, failure_to_wire, open_to_wire, read_from_wire, running_query_to_wire, served_to_wire,
    stored_to_wire, unfinished_to_wire, wanted_from_wire,
};

use crate::error::failed;
use crate::limits::CUT_OFF_GRACE_MS;
use crate::replicas::{Reader, Replicas};
use crate::statistics::statistics_from_wire;
use crate::timestamps::Timestamps;
use futures::{FutureExt, StreamExt};
use phoenixmldb_coordinator::{Coordinator, OpenTransaction};
use phoenixmldb_proto::internal::{
    self, KillQueryRequest, QueriesRequest, ReadIndexesRequest, RequestContext, ScanRequest, ShardBlocksRequest,
    ShardCountRequest, ShardGetManyRequest, ShardGetRequest, ShardGetResponse, ShardIndexCountsRequest,
    ShardListRequest, ShardRefreshRequest, ShardResolvedRequest, ShardRevisionRequest, ShardTransactionRequest,
    ShardWriteRequest, TransactionsRequest,
};
use phoenixmldb_protocol::query_info::QueryInfo;
use phoenixmldb_protocol::query_totals::QueryTotals;
use phoenixmldb_protocol::transport::{
    BatchRead, BatchReadRequest, BlocksRequest, ContentWanted, DocumentStream, FragmentRequest, FragmentStart,
    FragmentStream, LostContact, PageRequest, Read, ReadRequest, Served, ShardChanges, ShardChangesRequest, ShardPage,
    ShardTransport, ShardVersions, ShardVersionsRequest, Stored, TransportError, Unfinished, VersionScope,
};
use phoenixmldb_shard::txn::{ReadSet, TxnStatus};
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_types::{ContainerId, Digest, DocumentName, IndexKey, MapNode, NodeName, ShardId, Timestamp, TxnId};
use phoenixmldb_xdm::Tree;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use wire::{
    WireRead, error_from_wire, open_from_wire, read_to_wire, running_query_from_wire, served_from_wire,
    stored_from_wire, unfinished_from_wire, wanted_to_wire,
};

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
        let remaining_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        let (cluster_id, incarnation) = (self.cluster_id.clone(), self.replicas.incarnation());
        Some(RequestContext { cluster_id, incarnation, from: self.own.to_string(), remaining_ms })
    }

    async fn count_remote(
        &self,
        node: &MapNode,
        request: ShardCountRequest,
        limit: Duration,
    ) -> Result<(u64, u64), TransportError> {
        let peer = self.peer(node)?;
        self.call_remote(ShardId(request.shard), limit, async move {
            let answer = peer.count(request).await?;
            Ok((answer.documents, answer.bytes))
        })
        .await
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

#[phoenixmldb_types::boxed]
impl ShardTransport for NodeTransport {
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
        with_limit(limit, async move {
            let answer = peer.write(request).await?;
            Outcome::from_bytes(&answer.outcome).map_err(|error| failed(&error))
        })
        .await
    }

    async fn get(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: ReadRequest<'_>,
        limit: Duration,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError> {
        let ReadRequest { container, name, read, content } = request;
        if node.name == self.own {
            return with_limit(limit, self.replicas.get(shard, container, name, read, content)).await;
        }
        let WireRead { read_timestamp, stale, is_snapshot } = read_to_wire(read);
        let with_content = content != ContentWanted::Nothing;
        let request = ShardGetRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            name: name.to_string(),
            read_timestamp,
            stale,
            is_snapshot,
            with_content,
            beginning_is_enough: content == ContentWanted::Beginning,
        };
        let peer = self.peer(node)?;
        self.read_remote(node, shard, read, limit, async move {
            let answer = peer.get(request).await?;
            let served = served_from_wire(answer.read);
            let Some(info) = answer.info else { return Ok((None, served)) };
            let content = if with_content {
                let content = EncodedDocument::from_bytes(&answer.encoded);
                Some(content.map_err(|error| failed(&error))?)
            } else {
                None
            };
            Ok((Some((stored_from_wire(info)?, content)), served))
        })
        .await
    }

    async fn get_many(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &BatchReadRequest,
        limit: Duration,
    ) -> Result<BatchRead, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.get_many(shard, request)).await;
        }
        let read = request.read;
        let WireRead { read_timestamp, stale, is_snapshot } = read_to_wire(request.read);
        let request = ShardGetManyRequest {
            context: self.context(limit),
            shard: shard.0,
            container: request.container.0,
            names: request.names.iter().map(ToString::to_string).collect(),
            read_timestamp,
            stale,
            is_snapshot,
            bytes_max: request.bytes_max,
        };
        let document = |found: ShardGetResponse| {
            let content = (!found.encoded.is_empty()).then(|| EncodedDocument::from_bytes(&found.encoded));
            let content = content.transpose().map_err(|error| failed(&error))?;
            Ok((stored_from_wire(found.info.unwrap_or_default())?, content))
        };
        let peer = self.peer(node)?;
        self.read_remote(node, shard, read, limit, async move {
            peer.get_many(request).await?.documents.into_iter().map(document).collect()
        })
        .await
    }

    async fn changes(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &ShardChangesRequest,
        limit: Duration,
    ) -> Result<ShardChanges, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.changes(shard, request)).await;
        }
        let request = internal::ShardChangesRequest {
            context: self.context(limit),
            shard: shard.0,
            container: request.container.0,
            prefix: request.prefix.clone(),
            after: Some(changes_wire::position_to_wire(&request.after)),
            until: request.until.0,
            limit: request.count,
        };
        let peer = self.peer(node)?;
        self.read_remote(node, shard, Read::Stale, limit, async move {
            let answer = peer.changes(request).await?;
            Ok(ShardChanges {
                versions: changes_wire::versions_from_wire(answer.versions)?,
                complete: changes_wire::position_from_wire(answer.complete)?,
                resolved: Timestamp(answer.resolved),
            })
        })
        .await
    }

    async fn versions(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &ShardVersionsRequest,
        limit: Duration,
    ) -> Result<ShardVersions, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.versions(shard, request)).await;
        }
        let (name, all_after) = match &request.scope {
            VersionScope::Document(name) => (name.to_string(), None),
            VersionScope::All { after: None } => (String::new(), Some(0)),
            VersionScope::All { after: Some((name, version)) } => (name.to_string(), Some(version.0)),
        };
        let request = internal::ShardVersionsRequest {
            context: self.context(limit),
            shard: shard.0,
            container: request.container.0,
            name,
            all_after,
            stale: request.is_stale,
            read_timestamp: request.at.0,
            limit: request.count,
        };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move {
            let answer = peer.versions(request).await?;
            Ok(ShardVersions {
                versions: changes_wire::versions_from_wire(answer.versions)?,
                floor: Timestamp(answer.floor),
            })
        })
        .await
    }

    async fn blocks(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &BlocksRequest,
        limit: Duration,
    ) -> Result<Vec<Vec<u8>>, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.blocks(shard, request)).await;
        }
        let request = ShardBlocksRequest {
            context: self.context(limit),
            shard: shard.0,
            container: request.container.0,
            name: request.name.to_string(),
            version: request.version.0,
            places: request.places.clone(),
            is_repair: request.is_repair,
            wanted: request.wanted.clone().map(wanted_to_wire),
        };
        let peer = self.peer(node)?;
        with_limit(limit, async move { Ok(peer.blocks(request).await?.blocks.into_iter().map(Vec::from).collect()) })
            .await
    }

    async fn list(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: PageRequest<'_>,
        limit: Duration,
    ) -> Result<ShardPage, TransportError> {
        let PageRequest { container, prefix, delimiter, after, count, read, schema_revision } = request;
        if node.name == self.own {
            return with_limit(limit, self.replicas.list(shard, request)).await;
        }
        let WireRead { read_timestamp, stale, is_snapshot } = read_to_wire(read);
        let request = ShardListRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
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
        self.read_remote(node, shard, read, limit, async move {
            let answer = peer.list(request).await?;
            let documents = answer.documents.into_iter().map(stored_from_wire).collect::<Result<_, _>>()?;
            Ok(ShardPage { documents, more: answer.more, served: served_from_wire(answer.read) })
        })
        .await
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
            async move { transport.read_remote(&node, shard, read, limit, start).await }.boxed()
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
        container: ContainerId,
        names: Option<&[DocumentName]>,
        read: Read,
        limit: Duration,
    ) -> Result<DocumentStream, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.scan(shard, container, names.map(<[_]>::to_vec), read)).await;
        }
        let WireRead { read_timestamp, stale, is_snapshot } = read_to_wire(read);
        let (context, names) = (self.context(limit), names.into_iter().flatten().map(ToString::to_string).collect());
        let request =
            ScanRequest { context, shard: shard.0, container: container.0, read_timestamp, stale, is_snapshot, names };
        let mut client = self.peer(node)?.bulk_client();
        self.read_remote(node, shard, read, limit, async move {
            let stream = open_stream(async move { client.scan(request).await })
                .await
                .map_err(|status| error_from_wire(&status))?
                .into_inner();
            let documents = stream.map(|document| {
                let document = document.map_err(|status| error_from_wire(&status))?;
                if document.end {
                    return Ok(None);
                }
                let content = EncodedDocument::from_bytes(&document.encoded);
                let content = content.map_err(|error| failed(&error))?;
                Ok(Some((stored_from_wire(document.info.unwrap_or_default())?, content)))
            });
            Ok(documents.boxed())
        })
        .await
    }

    async fn count(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<(u64, u64), TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.count(shard, container)).await;
        }
        let request = ShardCountRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            is_deleted: false,
        };
        self.count_remote(node, request, limit).await
    }

    async fn count_deleted(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<(u64, u64), TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.count_deleted(shard, container)).await;
        }
        let request = ShardCountRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            is_deleted: true,
        };
        self.count_remote(node, request, limit).await
    }

    async fn digest(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        at: Timestamp,
        limit: Duration,
    ) -> Result<Digest, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.digest(shard, container, at)).await;
        }
        let request = internal::ShardDigestRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            read_timestamp: at.0,
        };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move { Ok(Digest(peer.digest(request).await?.digest)) }).await
    }

    async fn statistics(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<ContainerStatistics, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.statistics(shard, container, limit)).await;
        }
        let request = ShardCountRequest {
            context: self.context(limit),
            shard: shard.0,
            container: container.0,
            is_deleted: false,
        };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move { peer.statistics(request).await.map(statistics_from_wire) }).await
    }

    async fn revision(
        &self,
        node: &MapNode,
        shard: ShardId,
        containers: &[ContainerId],
        limit: Duration,
    ) -> Result<u64, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.revision(shard, containers)).await;
        }
        let containers = containers.iter().map(|container| container.0).collect();
        let request = ShardRevisionRequest { context: self.context(limit), shard: shard.0, containers };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move { Ok(peer.revision(request).await?.revision) }).await
    }

    async fn index_counts(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        indexes: &[IndexKey],
        limit: Duration,
    ) -> Result<Vec<(u64, u64)>, TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.index_counts(shard, container, indexes)).await;
        }
        let (context, indexes) = (self.context(limit), indexes.iter().map(|index| index.0).collect());
        let request = ShardIndexCountsRequest { context, shard: shard.0, container: container.0, indexes };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move {
            let answer = peer.index_counts(request).await?;
            Ok(answer.counts.iter().map(|counts| (counts.unfit, counts.unspecific)).collect())
        })
        .await
    }

    async fn resolved(&self, node: &MapNode, shard: ShardId, limit: Duration) -> Result<Served, TransportError> {
        if node.name == self.own {
            return self.replicas.resolved(shard);
        }
        let request = ShardResolvedRequest { context: self.context(limit), shard: shard.0 };
        let peer = self.peer(node)?;
        self.read_remote(node, shard, Read::Stale, limit, async move {
            let answer = peer.resolved(request).await?;
            Ok(served_from_wire(answer.read))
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

    async fn transaction(
        &self,
        node: &MapNode,
        shard: ShardId,
        txn: TxnId,
        limit: Duration,
    ) -> Result<(TxnStatus, Vec<ShardId>), TransportError> {
        if node.name == self.own {
            return with_limit(limit, self.replicas.transaction(shard, txn)).await;
        }
        let request = ShardTransactionRequest {
            context: self.context(limit),
            shard: shard.0,
            anchor: txn.anchor.0,
            start_timestamp: txn.start_ts.0,
        };
        let peer = self.peer(node)?;
        self.call_remote(shard, limit, async move {
            let answer = peer.transaction(request).await?;
            match Outcome::from_bytes(&answer.outcome) {
                Ok(Outcome::Transaction(status)) => {
                    Ok((status, answer.participants.into_iter().map(ShardId).collect()))
                }
                other => Err(TransportError::Failed(format!(
                    "unexpected response to a transaction record request: {other:?}"
                ))),
            }
        })
        .await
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
        self.call_remote(shard, limit, async move {
            let answer = peer.refresh(request).await?;
            match Outcome::from_bytes(&answer.outcome) {
                Ok(Outcome::Done) => Ok(Validation::Passed(answer.validated.into_iter().map(ShardId).collect())),
                Ok(Outcome::Refused(refusal)) => Ok(Validation::Refused(refusal)),
                other => Err(TransportError::Failed(format!("unexpected response to read validation: {other:?}"))),
            }
        })
        .await
    }

    async fn transactions(
        &self,
        node: &MapNode,
        limit: Duration,
    ) -> Result<(Vec<OpenTransaction>, Vec<Unfinished>), TransportError> {
        if node.name == self.own {
            let open = self.replicas.coordinator().map(Coordinator::open_transactions).unwrap_or_default();
            return Ok((open, self.replicas.unfinished()?));
        }
        let request = TransactionsRequest { context: self.context(limit) };
        let peer = self.peers.at(&node.peer_address)?;
        with_limit(limit, async move {
            let answer = peer.transactions(request).await?;
            let open = answer.open.into_iter().map(open_from_wire).collect::<Result<_, _>>()?;
            Ok((open, answer.unfinished.into_iter().map(unfinished_from_wire).collect::<Result<_, _>>()?))
        })
        .await
    }

    async fn queries(&self, node: &MapNode, limit: Duration) -> Result<Vec<QueryInfo>, TransportError> {
        let request = QueriesRequest { context: self.context(limit) };
        let peer = self.peers.at(&node.peer_address)?;
        with_limit(limit, async move {
            let answer = peer.queries(request).await?;
            Ok(answer.queries.into_iter().map(|query| running_query_from_wire(query, &node.name)).collect())
        })
        .await
    }

    async fn query_totals(&self, node: &MapNode, limit: Duration) -> Result<QueryTotals, TransportError> {
        let request = QueriesRequest { context: self.context(limit) };
        let peer = self.peers.at(&node.peer_address)?;
        with_limit(limit, async move {
            let answer = peer.query_totals(request).await?;
            Ok(totals_wire::from_wire(answer))
        })
        .await
    }

    async fn kill_query(&self, node: &MapNode, number: u64, limit: Duration) -> Result<bool, TransportError> {
        let request = KillQueryRequest { context: self.context(limit), number };
        let peer = self.peers.at(&node.peer_address)?;
        with_limit(limit, async move {
            let answer = peer.kill_query(request).await?;
            Ok(answer.killed)
        })
        .await
    }

    async fn pin_snapshot(&self, node: &MapNode, at: Timestamp, limit: Duration) -> Result<(), TransportError> {
        let request = internal::PinRequest { context: self.context(limit), timestamp: at.0 };
        with_limit(limit, self.peer(node)?.pin(request)).await.map(drop)
    }

    fn hears(&self, node: &NodeName) -> bool {
        self.replicas.hears(node)
    }

    fn is_alive(&self, node: &NodeName) -> bool {
        self.replicas.is_alive(node)
    }

    fn lost_contact(&self, shard: ShardId) -> Option<LostContact> {
        self.replicas.lost_contact(shard)
    }

    async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
        self.replicas.ping(node, limit).await
    }

    async fn distorted_below(&self) -> Timestamp {
        self.replicas.distorted_below().await
    }

    fn spare_timestamp(&self, since: tokio::time::Instant) -> Option<Timestamp> {
        self.replicas.grant_at_once().or_else(|| self.timestamps.take_spare(since))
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
