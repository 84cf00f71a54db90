//! Wires the data role together: database, replicas, timestamps, coordinator, and the services of both ports.
//!
//! The program listens on the two ports, because the controller role has services there as well.

use crate::automatic_indexes::AutomaticIndexes;
use crate::environment::{BlockCache, Environment};
use crate::jobs::{JOBS, JobContext};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::memory::{buffered_bytes_max, request_bytes_max, write_bytes_max};
use crate::metrics::counters::NodeCounters;
use crate::metrics::document_counts::DocumentCounts;
use crate::metrics::export::NodeMetrics;
use crate::oracle_search::OracleSearch;
use crate::replicas::{Replicas, ReplicasConfig};
use crate::rpc::{
    Admission, ChangeRpc, ContainerRpc, DeletionRpc, DocumentRpc, ForwardedRpc, ForwardingRpc, IndexRpc, QueryRpc,
    RestoreRpc, RuleRpc, SeedRpc, ShardRpc, StandbyRpc, TransactionRpc,
};
use crate::scrub::comparison::{Comparer, ComparisonLog};
use crate::scrub::driver::Scrubber;
use crate::scrub::restore::ReplicaRestorer;
use crate::timestamps::Timestamps;
use crate::transport::{Forwarder, NodeTransport, OracleGroup, Peers, ScrubPeers};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use phoenixmldb_coordinator::{ControlPlane, Coordinator, Router, start_validator_threads};
use phoenixmldb_proto::internal::forward_service_server::ForwardServiceServer;
use phoenixmldb_proto::internal::seed_service_server::SeedServiceServer;
use phoenixmldb_proto::local::DataServices;
use phoenixmldb_proto::v1::change_service_server::ChangeServiceServer;
use phoenixmldb_proto::v1::container_service_server::ContainerServiceServer;
use phoenixmldb_proto::v1::deletion_service_server::DeletionServiceServer;
use phoenixmldb_proto::v1::document_service_server::DocumentServiceServer;
use phoenixmldb_proto::v1::index_service_server::IndexServiceServer;
use phoenixmldb_proto::v1::query_service_server::QueryServiceServer;
use phoenixmldb_proto::v1::restore_service_server::RestoreServiceServer;
use phoenixmldb_proto::v1::rule_service_server::RuleServiceServer;
use phoenixmldb_proto::v1::standby_service_server::StandbyServiceServer;
use phoenixmldb_proto::v1::transaction_service_server::TransactionServiceServer;
use phoenixmldb_query::{QueryCoordinator, SpillSpace};
use phoenixmldb_raft::host::{anonymous_bytes, memory_bytes, refresh_memory_bytes};
use phoenixmldb_raft::{Fatal, Groups, StateFault, raise_priority};
use phoenixmldb_runtime::governor::{self, Host};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{ClusterId, ClusterMap, NodeName, boxed};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tonic::service::RoutesBuilder;

pub struct DataNodeConfig {
    pub name: NodeName,
    pub cluster_id: ClusterId,
    /// The data directory, for the scrub's record and for temporary files.
    pub data: PathBuf,
    /// Raft groups of this process; may hold the control group as well.
    pub groups: Arc<Groups>,
    /// Wall clock for timestamps.
    pub clock: Arc<dyn Clock>,
    /// The cluster map as this node knows it.
    pub map: watch::Receiver<Option<Arc<ClusterMap>>>,
    /// Creates and deletes containers.
    pub control: Arc<dyn ControlPlane>,
    /// Learns whether the replicas of a shard are equal.
    pub comparisons: Arc<dyn ComparisonLog>,
    /// Bytes that one transaction may change.
    pub transaction_bytes_max: u64,
    /// Time from which a query is logged as slow. `None`: none is.
    pub slow_query: Option<Duration>,
    /// Whether queries cache values, parts and paths of documents, and get automatic indexes.
    pub auto_index: bool,
    /// The query timeout and result limit of the configuration file.
    pub query_limits: crate::rpc::QueryLimits,
    /// For the endpoints that other nodes forward here.
    pub media_type_of: crate::rpc::MediaTypeOf,
    /// Called once, when a replica has failed for good. The process has to end.
    pub on_fatal: Arc<dyn Fn(Fatal) + Send + Sync>,
}

/// Starts a permanent task, and starts it again after a panic.
type TaskStart = Box<dyn Fn(Arc<Replicas>) -> BoxFuture<'static, ()> + Send>;

/// A running data role.
pub struct DataNode {
    groups: Arc<Groups>,
    restorer: Arc<ReplicaRestorer>,
    coordinator: QueryCoordinator,
    replicas: Arc<Replicas>,
    timestamps: Timestamps,
    peers: Arc<Peers>,
    cluster_id: ClusterId,
    clock: Arc<dyn Clock>,
    counters: Arc<NodeCounters>,
    metrics: Arc<NodeMetrics>,
    query_limits: crate::rpc::QueryLimits,
    media_type_of: crate::rpc::MediaTypeOf,
    client_services: OnceLock<ClientServices>,
    background_tasks: Vec<tokio::task::JoinHandle<()>>,
    _block_cache: Option<Arc<BlockCache>>,
}

/// The gRPC routes and the HTTP API share them, and with them their limits.
#[derive(Clone)]
struct ClientServices {
    changes: Arc<ChangeRpc>,
    containers: Arc<ContainerRpc>,
    deletions: Arc<DeletionRpc>,
    documents: Arc<DocumentRpc>,
    indexes: Arc<IndexRpc>,
    queries: Arc<QueryRpc>,
    rules: Arc<RuleRpc>,
    transactions: Arc<ForwardingRpc>,
}

/// The parts of a node beneath its services.
pub struct Internals {
    pub coordinator: QueryCoordinator,
    pub replicas: Arc<Replicas>,
    pub timestamps: Timestamps,
}

impl DataNode {
    /// Starts the background tasks, which open replicas as the map says. Must be called within the runtime.
    #[must_use]
    pub fn start(config: DataNodeConfig, environment: Environment) -> Self {
        let engine = environment.engine;
        let spool = config.data.join("installing");
        let DataNodeConfig { name, cluster_id, groups, clock, map, control, transaction_bytes_max, on_fatal, .. } =
            config;
        let counters = Arc::new(NodeCounters::default());
        let replicas = Replicas::new(ReplicasConfig {
            own: name.clone(),
            groups: groups.clone(),
            kv: engine.clone(),
            clock: clock.clone(),
            map: map.clone(),
            counters: counters.clone(),
            sizing: environment.sizing,
            spool,
            history_ms: environment.history_ms,
            auto_index: config.auto_index,
            column_documents_min: environment.column_documents_min,
            recent_commits_bytes_max: environment.recent_commits_bytes_max,
        });
        let document_counts = Arc::new(DocumentCounts::default());
        let job_context = JobContext {
            replicas: replicas.clone(),
            groups: groups.clone(),
            engine: engine.clone(),
            control: control.clone(),
            data: config.data.clone(),
            counts: document_counts.clone(),
            automatic: AutomaticIndexes::new(),
        };
        let mut background_tasks = Vec::new();
        let mut supervise = |task: &'static str, start: TaskStart| {
            background_tasks.push(tokio::spawn(groups.incidents().supervise(task, replicas.clone(), start)));
        };
        let peers = Arc::new(environment.peers);
        let comparer = {
            let peers = peers.clone();
            let log = config.comparisons.clone();
            move |replicas: &Arc<Replicas>| Comparer::new(ScrubPeers::new(replicas.clone(), peers.clone()), log.clone())
        };
        let restorer = Arc::new(ReplicaRestorer::new(replicas.clone(), comparer(&replicas), on_fatal.clone()));
        supervise("scrub", {
            let engine = engine.clone();
            let clock = clock.clone();
            let data = config.data.clone();
            let on_fatal = on_fatal.clone();
            Box::new(move |replicas| {
                let comparer = comparer(&replicas);
                Scrubber::new(replicas, engine.clone(), comparer, clock.clone(), &data).run(on_fatal.clone()).boxed()
            })
        });
        let members = OracleGroup::new(name.clone(), cluster_id.to_string(), replicas.clone(), peers.clone());
        let source = OracleSearch::new(name.clone(), replicas.clone(), Box::new(members));
        let timestamps = Timestamps::start((environment.wrap_oracle)(source), &groups.config().runtime);
        let transport = NodeTransport::new(
            name.clone(),
            cluster_id.to_string(),
            replicas.clone(),
            timestamps.clone(),
            peers.clone(),
        );
        let coordinator = Coordinator::new(Arc::new(Router::new(name, map)), transport, control)
            .with_clock(clock.clone())
            .with_transaction_bytes_max(transaction_bytes_max.min(write_bytes_max()))
            .with_buffered_bytes_max(buffered_bytes_max());
        let coordinator = QueryCoordinator::new(coordinator)
            .with_spill_directory(config.data.clone())
            .with_slow_queries_from(config.slow_query)
            .with_kept_trees(replicas.kept_trees());
        replicas.set_coordinator(coordinator.clone());
        let admission = coordinator.admission().clone();
        let metrics =
            NodeMetrics::new(counters.clone(), document_counts, replicas.clone(), engine, clock.clone(), admission);
        let metrics = Arc::new(metrics);
        supervise("replica placement", {
            let timestamps = timestamps.clone();
            Box::new(move |replicas| {
                let on_fatal = on_fatal.clone();
                replicas.run(timestamps.clone()).unwrap_or_else(move |fault| on_fatal(fault.into())).boxed()
            })
        });
        supervise("schema preloading", {
            let coordinator = coordinator.clone();
            Box::new(move |_| {
                let coordinator = coordinator.clone();
                async move { coordinator.preload_schemas().await }.boxed()
            })
        });
        if config.auto_index {
            replicas.executor().set_observer(job_context.automatic.clone());
        }
        for job in &JOBS {
            let context = job_context.clone();
            supervise(job.schedule.name, Box::new(move |_| job.run(context.clone()).boxed()));
        }
        Self {
            groups,
            restorer,
            coordinator,
            replicas,
            timestamps,
            peers,
            cluster_id,
            clock,
            counters,
            metrics,
            query_limits: config.query_limits,
            media_type_of: config.media_type_of,
            client_services: OnceLock::new(),
            background_tasks,
            _block_cache: environment.block_cache,
        }
    }

    /// Starts the threads of which a process has one set: the memory governor and the validators. `release_freed_memory`
    /// makes the allocator return freed memory to the system.
    pub fn start_process_threads(&self, release_freed_memory: fn()) -> Result<(), StateFault> {
        let admission = self.coordinator.admission().clone();
        let memory_limit_bytes = || {
            refresh_memory_bytes();
            memory_bytes()
        };
        let host = Host {
            memory_limit_bytes,
            used_bytes: anonymous_bytes,
            request_bytes_max,
            release_freed_memory,
            raise_priority,
        };
        governor::start(admission, self.groups.config().runtime.clone(), host)
            .map_err(|error| StateFault::new("starting the memory governor", error))?;
        start_validator_threads();
        Ok(())
    }

    /// Sets how the node reaches another cluster. Call it once, before the node serves requests.
    pub fn set_site_dialer(&self, dial: crate::standby::remote::SiteDialer) {
        // A second call would set the same dialer.
        drop(self.replicas.sites.dial.set(dial));
    }

    /// For the simulation, whose scenarios script single steps of a protocol, and whose invariants read the replicas.
    #[must_use]
    pub fn internals(&self) -> Internals {
        Internals {
            coordinator: self.coordinator.clone(),
            replicas: self.replicas.clone(),
            timestamps: self.timestamps.clone(),
        }
    }

    #[must_use]
    pub fn metrics(&self) -> &Arc<NodeMetrics> {
        &self.metrics
    }

    #[must_use]
    pub fn counters(&self) -> &Arc<NodeCounters> {
        &self.counters
    }

    /// Where this node keeps temporary files.
    #[must_use]
    pub fn spill_space(&self) -> Arc<SpillSpace> {
        self.coordinator.spill_space().expect("a data node has a spill directory").clone()
    }

    /// Waits until every shard placed here has a replica that knows its leader. Tells `waiting` again and again what is
    /// missing.
    #[boxed]
    pub async fn wait_serving(&self, waiting: &(dyn Fn(&str) + Sync)) {
        loop {
            match self.replicas.not_ready_reason() {
                None => return,
                Some(reason) => waiting(&reason),
            }
            tokio::time::sleep(Duration::from_millis(crate::limits::RECONCILE_MS / 4)).await;
        }
    }

    /// Adds the services of the client port.
    pub fn add_client_services(&self, routes: &mut RoutesBuilder) {
        let ClientServices { changes, containers, deletions, documents, indexes, queries, rules, transactions } =
            self.client_services().clone();
        routes.add_service(Admission::new(
            self.counters.clone(),
            DocumentServiceServer::from_arc(documents)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX),
        ));
        routes.add_service(ContainerServiceServer::from_arc(containers));
        routes.add_service(ChangeServiceServer::from_arc(changes));
        routes.add_service(DeletionServiceServer::from_arc(deletions));
        routes.add_service(RuleServiceServer::from_arc(rules).max_decoding_message_size(MESSAGE_BYTES_MAX));
        let restore = RestoreRpc::new(
            Coordinator::clone(&self.coordinator),
            self.replicas.clone(),
            self.restorer.clone(),
            self.counters.clone(),
        );
        routes.add_service(RestoreServiceServer::new(restore).max_decoding_message_size(MESSAGE_BYTES_MAX));
        let standby =
            StandbyRpc { coordinator: Coordinator::clone(&self.coordinator), replicas: self.replicas.clone() };
        routes.add_service(StandbyServiceServer::new(standby));
        routes.add_service(IndexServiceServer::from_arc(indexes));
        routes.add_service(
            QueryServiceServer::from_arc(queries)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX),
        );
        routes.add_service(Admission::new(
            self.counters.clone(),
            TransactionServiceServer::from_arc(transactions)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX),
        ));
    }

    /// The same services, for the HTTP API.
    #[must_use]
    pub fn local_services(&self) -> DataServices {
        let ClientServices { changes, containers, deletions, documents, indexes, queries, rules, transactions } =
            self.client_services().clone();
        DataServices { changes, containers, deletions, documents, indexes, queries, rules, transactions }
    }

    fn client_services(&self) -> &ClientServices {
        let coordinator = || Coordinator::clone(&self.coordinator);
        let counters = || self.counters.clone();
        let clock = || self.clock.clone();
        let forwarder = || Forwarder {
            own: self.coordinator.router().own().clone(),
            cluster_id: self.cluster_id.to_string(),
            replicas: self.replicas.clone(),
            peers: self.peers.clone(),
        };
        self.client_services.get_or_init(|| ClientServices {
            changes: Arc::new(ChangeRpc { coordinator: coordinator(), clock: clock(), counters: counters() }),
            containers: Arc::new(ContainerRpc::new(coordinator(), counters())),
            deletions: Arc::new(DeletionRpc { coordinator: coordinator(), history_ms: self.replicas.history_ms() }),
            documents: Arc::new(DocumentRpc::new(coordinator(), clock(), counters())),
            indexes: Arc::new(IndexRpc::new(coordinator(), counters())),
            queries: Arc::new(QueryRpc::new(self.coordinator.clone(), self.query_limits, clock(), counters())),
            rules: Arc::new(RuleRpc { coordinator: coordinator(), counters: counters() }),
            transactions: Arc::new(ForwardingRpc::new(self.transaction_rpc(), forwarder())),
        })
    }

    fn transaction_rpc(&self) -> TransactionRpc {
        TransactionRpc::new(self.coordinator.clone(), self.query_limits, self.clock.clone(), self.counters.clone())
    }

    /// Adds the services of the peer port, except Raft's.
    pub fn add_peer_services(&self, routes: &mut RoutesBuilder) {
        routes.add_service(
            ForwardServiceServer::new(ForwardedRpc::new(
                self.cluster_id.to_string(),
                self.transaction_rpc(),
                self.media_type_of,
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX),
        );
        routes.add_service(SeedServiceServer::new(SeedRpc::new(self.cluster_id.to_string(), self.replicas.clone())));
        ShardRpc::new(
            self.cluster_id.to_string(),
            self.replicas.clone(),
            self.timestamps.clone(),
            self.counters.clone(),
        )
        .add_to(routes);
    }

    /// Sends new transactions to other nodes from now on. Returns whether this node has unfinished ones.
    #[must_use]
    pub fn refuse_new_transactions(&self) -> bool {
        self.coordinator.refuse_new_transactions()
    }

    /// Waits until this node has no open transaction and no commit in progress.
    pub async fn transactions_finished(&self) {
        self.coordinator.transactions_finished().await;
    }

    /// Stops opening, maintaining and counting replicas. The replicas keep serving until the program stops their groups
    /// and the ports.
    pub fn stop_background_tasks(&self) {
        self.background_tasks.iter().for_each(tokio::task::JoinHandle::abort);
    }
}
