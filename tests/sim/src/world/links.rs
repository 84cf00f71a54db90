//! The network between the nodes: calls to replicas and to the clock group.
//!
//! Messages are delayed, lost and reordered. Some requests arrive twice, and some lost ones arrive seconds later, when
//! their effects may no longer be wanted. A request that has arrived is carried out, even if its sender no longer
//! waits. A sender that gets no answer waits until its limit.

use super::{Running, World};
use futures::StreamExt;
use phoenixmldb_coordinator::{OpenTransaction, Read, ShardTransport, TransportError};
use phoenixmldb_node::limits::{CLOCK_WAIT_MS, STALE_WAIT_MS};
use phoenixmldb_node::oracle_search::{OracleMembers, OracleSearch};
use phoenixmldb_node::replicas::{Reader, Replicas};
use phoenixmldb_node::timestamps::{ClockSource, Timestamps};
use phoenixmldb_protocol::query_info::QueryInfo;
use phoenixmldb_protocol::query_totals::QueryTotals;
use phoenixmldb_protocol::transport::{
    BatchRead, BatchReadRequest, BlocksRequest, DocumentStream, FragmentRequest, FragmentStream, PageRequest,
    ReadRequest, Served, ShardChanges, ShardChangesRequest, ShardPage, ShardVersions, ShardVersionsRequest, Stored,
    Unfinished,
};
use phoenixmldb_shard::txn::{ReadSet, TxnStatus};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, MapNode, NodeName, ShardId, Timestamp, TxnId};
use std::future::Future;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// Runs work on other threads to its end, while the simulation stands still. Otherwise the results of a run would
/// depend on how fast the threads are.
pub(crate) fn run_to_end<T>(work: impl Future<Output = T>) -> T {
    futures::executor::block_on(tokio::task::coop::unconstrained(work))
}

/// The links from one node to the others.
#[derive(Clone)]
pub struct Links {
    world: Weak<World>,
    own: NodeName,
    address: u64,
    local: Arc<Replicas>,
    timestamps: Arc<OnceLock<Timestamps>>,
    /// Tasks that the node has spawned, such as its commits, outlive a simulated crash. They must reach nobody.
    has_ended: watch::Receiver<bool>,
}

impl Links {
    /// Makes the links of a node. They need [`Links::start`] before the first call.
    #[must_use]
    pub fn new(
        world: Weak<World>,
        own: NodeName,
        address: u64,
        local: Arc<Replicas>,
        has_ended: watch::Receiver<bool>,
    ) -> Self {
        Self { world, own, address, local, timestamps: Arc::default(), has_ended }
    }

    /// Starts the node's source of timestamps, which uses these links.
    #[must_use]
    pub fn start(&self) -> Timestamps {
        let begin = || Timestamps::start(self.clock(), &tokio::runtime::Handle::current());
        self.timestamps.get_or_init(begin).clone()
    }

    fn clock(&self) -> Arc<dyn ClockSource> {
        let search = OracleSearch::new(self.own.clone(), self.local.clone(), Box::new(self.clone()));
        Arc::new(CheckedClock { world: self.world.clone(), search })
    }

    fn timestamps(&self) -> &Timestamps {
        self.timestamps.get().expect("nothing is sent before the node has its timestamps")
    }

    /// The other end, for questions of operators, which the network always carries.
    fn there(&self, node: &NodeName) -> Result<Arc<Running>, TransportError> {
        let there = self.world.upgrade().and_then(|world| world.running_named(node));
        there.ok_or_else(|| TransportError::Unreachable("connection refused".to_owned()))
    }

    /// Calls the replicas of a node, over the network if it is another node.
    async fn ask<T, F, Fut>(&self, node: &NodeName, limit: Duration, work: F) -> Result<T, TransportError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Replicas>, Timestamps) -> Fut + Clone + Send + 'static,
        Fut: Future<Output = Result<T, TransportError>> + Send + 'static,
    {
        let gone = |what: &str| TransportError::Unreachable(what.to_owned());
        let lost = |what: &str| TransportError::Lost(what.to_owned());
        let round_trip = async {
            if *node == self.own {
                return work(self.local.clone(), self.timestamps().clone()).await;
            }
            if *self.has_ended.borrow() {
                return Err(gone("the sender has crashed"));
            }
            let world = self.world.upgrade().ok_or_else(|| gone("the simulation is over"))?;
            let address = world.address(node);
            world.network.connect(address).await;
            if !world.network.arrives(self.address, address).await {
                if let Some(delay) = world.network.late() {
                    self.send_again(&world, node, delay, work);
                }
                // The request is lost, and the sender does not learn of that.
                return std::future::pending().await;
            }
            let there: Arc<Running> = world.running_named(node).ok_or_else(|| gone("connection refused"))?;
            if let Some(delay) = world.network.again() {
                self.send_again(&world, node, delay, work.clone());
            }
            let arrived = tokio::spawn(work(there.replicas.clone(), there.timestamps.clone()));
            drop(there);
            let answer = arrived.await.map_err(|error| lost(&error.to_string()))?;
            world.network.travel(address, self.address).await;
            answer
        };
        tokio::time::timeout(limit, round_trip).await.unwrap_or_else(|_| Err(lost("no answer in time")))
    }

    /// Sends a request once more after a while. Nobody receives its answer.
    fn send_again<T, F, Fut>(&self, world: &World, node: &NodeName, delay: Duration, work: F)
    where
        T: Send + 'static,
        F: FnOnce(Arc<Replicas>, Timestamps) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, TransportError>> + Send + 'static,
    {
        world.expect_late_request(delay);
        let (world, node, own) = (self.world.clone(), node.clone(), self.address);
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            let Some(world) = world.upgrade() else { return };
            if !world.network.arrives(own, world.address(&node)).await {
                return;
            }
            let there = world.running_named(&node).map(|there| (there.replicas.clone(), there.timestamps.clone()));
            drop(world);
            if let Some((replicas, timestamps)) = there {
                drop(work(replicas, timestamps).await);
            }
        });
    }
}

#[phoenixmldb_types::boxed]
impl ShardTransport for Links {
    async fn write(
        &self,
        node: &MapNode,
        shard: ShardId,
        command: &ShardCommand,
        limit: Duration,
    ) -> Result<Outcome, TransportError> {
        let command = command.clone();
        let write =
            move |replicas: Arc<Replicas>, timestamps| async move { replicas.write(shard, command, &timestamps).await };
        self.ask(&node.name, limit, write).await
    }

    async fn get(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: ReadRequest<'_>,
        limit: Duration,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError> {
        let ReadRequest { container, name, read, content } = request;
        let name = name.clone();
        let get =
            move |replicas: Arc<Replicas>, _| async move { replicas.get(shard, container, &name, read, content).await };
        self.ask(&node.name, limit, get).await
    }

    async fn get_many(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &BatchReadRequest,
        limit: Duration,
    ) -> Result<BatchRead, TransportError> {
        let request = request.clone();
        let read = move |replicas: Arc<Replicas>, _| async move { replicas.get_many(shard, &request).await };
        self.ask(&node.name, limit, read).await
    }

    async fn changes(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &ShardChangesRequest,
        limit: Duration,
    ) -> Result<ShardChanges, TransportError> {
        let limit = if request.count == 0 { limit.min(Duration::from_millis(STALE_WAIT_MS)) } else { limit };
        let request = request.clone();
        let read = move |replicas: Arc<Replicas>, _| async move { replicas.changes(shard, &request).await };
        self.ask(&node.name, limit, read).await
    }

    async fn versions(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &ShardVersionsRequest,
        limit: Duration,
    ) -> Result<ShardVersions, TransportError> {
        let request = request.clone();
        let read = move |replicas: Arc<Replicas>, _| async move { replicas.versions(shard, &request).await };
        self.ask(&node.name, limit, read).await
    }

    async fn blocks(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: &BlocksRequest,
        limit: Duration,
    ) -> Result<Vec<Vec<u8>>, TransportError> {
        let request = request.clone();
        let read = move |replicas: Arc<Replicas>, _| async move { replicas.blocks(shard, &request).await };
        self.ask(&node.name, limit, read).await
    }

    async fn list(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: PageRequest<'_>,
        limit: Duration,
    ) -> Result<ShardPage, TransportError> {
        let PageRequest { container, prefix, delimiter, after, count, read } = request;
        let delimiter = delimiter.to_owned();
        let (prefix, after) = (prefix.to_owned(), after.map(str::to_owned));
        let list = move |replicas: Arc<Replicas>, _| async move {
            let after = after.as_deref();
            replicas
                .list(shard, PageRequest { container, prefix: &prefix, delimiter: &delimiter, after, count, read })
                .await
        };
        self.ask(&node.name, limit, list).await
    }

    async fn count(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<(u64, u64), TransportError> {
        let count = move |replicas: Arc<Replicas>, _| async move { replicas.count(shard, container).await };
        self.ask(&node.name, limit, count).await
    }

    async fn statistics(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<Option<phoenixmldb_store::statistics::ContainerStatistics>, TransportError> {
        let scan = move |replicas: Arc<Replicas>, _| async move { replicas.statistics(shard, container, limit).await };
        self.ask(&node.name, limit, scan).await.map(Some)
    }

    async fn index_counts(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: ContainerId,
        indexes: &[IndexKey],
        limit: Duration,
    ) -> Result<Vec<(u64, u64)>, TransportError> {
        let indexes = indexes.to_vec();
        let count =
            move |replicas: Arc<Replicas>, _| async move { replicas.index_counts(shard, container, &indexes).await };
        self.ask(&node.name, limit, count).await
    }

    async fn fragment(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: Arc<FragmentRequest>,
        limit: Duration,
    ) -> Result<FragmentStream, TransportError> {
        let reader = if node.name == self.own { Reader::Local } else { Reader::Remote };
        let run = move |replicas: Arc<Replicas>, _| async move {
            let parts = replicas.fragments(&[shard], request, limit, reader).remove(0).await?;
            Ok(run_to_end(parts.collect::<Vec<_>>()))
        };
        Ok(futures::stream::iter(self.ask(&node.name, limit, run).await?).boxed())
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
        let names = names.map(<[_]>::to_vec);
        let scan = move |replicas: Arc<Replicas>, _| async move { replicas.scan(shard, container, names, read).await };
        Ok(self.ask(&node.name, limit, scan).await?.boxed())
    }

    async fn resolved(&self, node: &MapNode, shard: ShardId, limit: Duration) -> Result<Served, TransportError> {
        let resolved = move |replicas: Arc<Replicas>, _| async move { replicas.resolved(shard) };
        self.ask(&node.name, limit, resolved).await
    }

    async fn transaction(
        &self,
        node: &MapNode,
        shard: ShardId,
        txn: TxnId,
        limit: Duration,
    ) -> Result<(TxnStatus, Vec<ShardId>), TransportError> {
        let ask = move |replicas: Arc<Replicas>, _: Timestamps| async move { replicas.transaction(shard, txn).await };
        self.ask(&node.name, limit, ask).await
    }

    async fn refresh(
        &self,
        node: &MapNode,
        shard: ShardId,
        txn: TxnId,
        reads: &ReadSet,
        commit_ts: Timestamp,
        limit: Duration,
    ) -> Result<Option<Refusal>, TransportError> {
        let reads = reads.clone();
        let check = move |replicas: Arc<Replicas>, timestamps: Timestamps| async move {
            replicas.refresh(shard, txn, &reads, commit_ts, &timestamps).await
        };
        self.ask(&node.name, limit, check).await
    }

    async fn transactions(
        &self,
        node: &MapNode,
        _: Duration,
    ) -> Result<(Vec<OpenTransaction>, Vec<Unfinished>), TransportError> {
        let there = self.there(&node.name)?;
        Ok((there.coordinator.open_transactions(), there.replicas.unfinished()?))
    }

    async fn queries(&self, node: &MapNode, _: Duration) -> Result<Vec<QueryInfo>, TransportError> {
        Ok(self.there(&node.name)?.coordinator.own_queries())
    }

    async fn query_totals(&self, node: &MapNode, _: Duration) -> Result<QueryTotals, TransportError> {
        Ok(self.there(&node.name)?.coordinator.own_query_totals())
    }

    async fn kill_query(&self, node: &MapNode, number: u64, _: Duration) -> Result<bool, TransportError> {
        Ok(self.there(&node.name)?.coordinator.kill_own_query(number))
    }

    fn hears(&self, node: &NodeName) -> bool {
        self.local.hears(node)
    }

    fn lost_contact(&self, shard: ShardId) -> Option<phoenixmldb_protocol::transport::LostContact> {
        self.local.lost_contact(shard)
    }

    async fn ping(&self, node: &MapNode, limit: Duration) -> bool {
        self.local.ping(node, limit).await
    }

    async fn distorted_below(&self) -> Timestamp {
        self.local.distorted_below().await
    }

    async fn timestamp(&self, limit: Duration) -> Result<Timestamp, String> {
        let next = tokio::time::timeout(limit, self.timestamps().next()).await;
        next.unwrap_or_else(|_| Err("the clock group gave no timestamp in time".to_owned()))
    }
}

#[phoenixmldb_types::boxed]
impl OracleMembers for Links {
    async fn grant(&self, member: &MapNode, count: u32, _: bool) -> Result<Timestamp, TransportError> {
        let grant = move |replicas: Arc<Replicas>, _: Timestamps| async move { replicas.grant(count).await };
        self.ask(&member.name, Duration::from_millis(CLOCK_WAIT_MS), grant).await
    }
}

/// Checks every timestamp that a node receives against those of all nodes.
struct CheckedClock {
    world: Weak<World>,
    search: Arc<OracleSearch>,
}

#[phoenixmldb_types::boxed]
impl ClockSource for CheckedClock {
    async fn grant(&self, count: u32) -> Result<Timestamp, String> {
        let Some(world) = self.world.upgrade() else { return Err("the simulation is over".to_owned()) };
        let begun = world.grants.newest();
        let first = self.search.grant(count).await?;
        if let Err(how) = world.grants.record(begun, first.0, count) {
            world.history.violation("clock", how);
        }
        Ok(first)
    }

    fn wait_limit(&self) -> Duration {
        self.search.wait_limit()
    }
}
