//! A node's process: its folder, its ports, its Raft groups, and an orderly end. Both server programs begin with it.
//!
//! ```text
//!  Process::start ─► find_cluster ─► open_groups ─► [start_controller] ─► [data role] ─► serve ─► until a signal: resign, stop
//!  folder and ports   greetings       raftdb                                             all services on both ports
//! ```

use crate::catch_up;
use crate::corruption::Corruption;
use crate::data_dir::{DataDir, new_boot_id};
use crate::descriptors::Descriptors;
use crate::disk_monitor;
use crate::drills::follow_drills;
use crate::error::StartError;
use crate::forming::greeting::Hello;
use crate::forming::greeting_state::GreetingState;
use crate::gate::{self, Gate};
use crate::limits::{FINISH_MS_MAX, FINISH_PEERS_MS_MIN, HAND_OVER_MS_MAX, SHUTDOWN_RESERVE_MS_MAX};
use crate::metrics;
use crate::ports::advertise::{advertised, is_loopback};
use crate::ports::browsers::{BrowserGuard, host_of};
use crate::ports::dispatch::{Dispatcher, HttpServices, LocalServices, dispatch};
use crate::ports::health::{self, DataNodes};
use crate::ports::http::{MoreMetrics, Scrape, Scraped, forming_routes, greetings_only, routes, wrong_port};
use crate::ports::multiplex;
use crate::ports::port::{Port, Users};
use crate::ports::proxies::TrustedProxies;
use crate::readiness::{Milestone, Readiness};
use crate::reporter::{LastReport, LoadProbe, ProcessReporter, ReportSources};
use crate::resources::ResourceProbe;
use crate::rpc::access::AccessRpc;
use crate::rpc::admin::AdminRpc;
use crate::rpc::identities::{NodeIdentity, Rejections};
use crate::rpc::local_admin::LocalAdmin;
use crate::rpc::node_metrics::MetricsRpc;
use crate::saved_files::{SavedMap, check_complete};
use crate::security::certificate_files::CertificateFiles;
use crate::security::follow::Follower;
use crate::security::given_users;
use crate::security::node_security::NodeSecurity;
use crate::security::proposed_hosts::ProposedHosts;
use crate::security::provider_keys::ProviderKeys;
use crate::security::secure_with::SecureWith;
use crate::security::signer::Signer;
use crate::security::user_reset;
use crate::service_manager::ServiceManager;
use crate::shortages::Shortages;
use crate::view::View;
use axum::Router;
use futures::FutureExt;
use futures::future::OptionFuture;
use phoenixmldb_config::{Given, Origin, ProcessConfig, check_settings};
use phoenixmldb_controller::ControllerConfig;
use phoenixmldb_controller::link::{
    ClientConfig, ControlClient, Link, LinkConfig, OwnController, follow_settings, tuning, votes,
};
use phoenixmldb_controller::membership::{Member, Membership};
use phoenixmldb_controller::peers::{Dialer, PlainDialer, TcpDialer};
use phoenixmldb_controller::service::ControlRpc;
use phoenixmldb_controller::state_file::DiskFile;
use phoenixmldb_proto::admin::access_service_server::AccessServiceServer;
use phoenixmldb_proto::admin::cluster_service_server::ClusterServiceServer;
use phoenixmldb_proto::internal::NodeDescription;
use phoenixmldb_raft::limits::{LOG_BYTES_MAX, PURGE_MARGIN_ENTRIES};
use phoenixmldb_raft::{
    Addresses, ClusterClock, Fatal, Groups, GroupsConfig, LogEngine, Peer, Ticker, rpc, watch_links,
};
use phoenixmldb_tls::TlsError;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::drill::DRILL_FILE;
use phoenixmldb_types::{CallId, ClusterMap, GroupId, Settings, boxed, shell};
use rustix::fs::Mode;
use rustix::process::umask;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;
use tonic::service::RoutesBuilder;

/// Why a stopping node is not ready.
const STOPPING: &str = "shutting down";

/// What the data role adds to a process. These are trait objects because a generic function would be compiled again, with
/// every service, in each binary.
pub struct DataRole<'a> {
    pub metrics: MoreMetrics,
    pub add_client_services: &'a dyn Fn(&mut RoutesBuilder),
    pub add_peer_services: &'a dyn Fn(&mut RoutesBuilder),
    pub http_api: Option<&'a dyn Fn(LocalServices) -> HttpServices>,
}

impl DataRole<'_> {
    /// For a node that is only a controller.
    #[must_use]
    pub fn absent() -> Self {
        Self { metrics: Arc::new(Vec::new), add_client_services: &|_| {}, add_peer_services: &|_| {}, http_api: None }
    }
}

/// A node whose ports are open.
pub struct Process {
    pub(crate) config: ProcessConfig,
    pub(crate) dir: Arc<DataDir>,
    pub(crate) saved_map: SavedMap,
    /// Whether the node has a log of the control group. Set when the log is opened.
    has_control_log: OnceLock<bool>,
    corruption: Arc<Corruption>,
    /// This node, as others know it.
    pub(crate) own: Member,
    client_address: String,
    pub(crate) client_port: Port,
    peer_port: Port,
    pub(crate) greeting_state: GreetingState,
    rejections: Rejections,
    pub(crate) readiness: Readiness,
    pub(crate) addresses: Addresses,
    descriptors: Descriptors,
    /// The same clock as in `config`.
    clock: Arc<ClusterClock>,
    shutdown_deadline: OnceLock<Instant>,
    pub(crate) security: Arc<NodeSecurity>,
    proposed_hosts: Arc<ProposedHosts>,
    signer: Signer,
    secure_with: Option<SecureWith>,
    service_manager: ServiceManager,
    /// The node knows which cluster to join or to form, from its configuration or from `init` or `join`.
    pub(crate) prepared: bool,
}

impl Process {
    /// Locks the folder and opens both ports, which serve only health and greetings until [`serve`](Self::serve).
    #[boxed]
    pub async fn start(mut config: ProcessConfig) -> Result<Self, StartError> {
        // Other users must not read the files of this process.
        umask(Mode::RWXG | Mode::RWXO);
        let descriptors = Descriptors::raised();
        disk_monitor::make_room_to_start(&config.data);
        let dir = Arc::new(DataDir::open_when_released(&config.data).await?);
        check_complete(dir.path())?;
        let identity = dir.identity(&config.node_id)?;
        let clock = ClusterClock::new(config.clock.clone());
        config.clock = clock.clone();
        let readiness = Readiness::new("starting", config.clock.clone());
        readiness.set_pending(Milestone::CaughtUp, "catching up: waiting for the cluster map");
        let member = Member {
            name: config.node_id.clone(),
            raft_id: identity.raft_id,
            peer_address: String::new(),
            data: config.data_role,
        };
        let recorded = apply_intent(&mut config, &dir)?;
        let prepared = recorded || config.alone || !config.peers.is_empty() || !config.bootstrap.is_empty();
        let greeting_state = GreetingState::new(Hello {
            member,
            boot_id: new_boot_id(),
            controller: config.controller,
            cluster_id: config.cluster_id.clone(),
            incarnation: None,
            peers: config.peers.clone(),
            voters: Vec::new(),
            settings: Some(config.settings.clone()),
            running: false,
            moved: false,
            seen_at: Vec::new(),
        });
        let here = tokio::runtime::Handle::current();
        readiness.set_cluster_id(config.cluster_id.as_ref().map(ToString::to_string));
        let health = forming_routes(readiness.clone());
        let clients_max = descriptors.for_clients_up_to(config.callers.max_connections);
        let client_port = Port::open(Users::Clients, (&config.bind, config.port), health, clients_max, &here).await?;
        client_port.trust(TrustedProxies(config.callers.trusted_proxies.clone()));
        let rejections = Rejections::default();
        let mut greetings = RoutesBuilder::default();
        ControlRpc::forming(Arc::new(NodeIdentity::forming(greeting_state.clone(), rejections.clone())))
            .add_to(&mut greetings);
        let greetings = greetings_only(greetings.routes().prepare().into_axum_router(), readiness.clone());
        let (at, raft) = ((config.raft_bind.as_str(), config.raft_port), &config.raft_runtime);
        let peer_port = Port::open(Users::Nodes, at, greetings, descriptors.for_peers(0), raft).await?;
        let ports = (client_port.encryption(), peer_port.encryption());
        let saved_map = SavedMap::read(&dir, &identity)?;
        let saved = saved_map.get();
        let security = NodeSecurity::open(dir.path(), saved, config.tls.is_required, ports.0, ports.1, clock.clone())
            .map_err(own_tls_error)?;
        if !saved.is_some_and(|map| map.shards.is_formed()) {
            security.members.add(config.peers.iter().chain(&config.bootstrap));
        }
        tokio::spawn(security.members.clone().keep_fresh());
        let proposed_hosts =
            Arc::new(ProposedHosts::open(dir.clone(), &identity, config.callers.trusted_hosts.clone(), saved));
        let secure_with = match &config.callers.secure_with {
            Some(file) => SecureWith::prepare(file, dir.path(), saved)?,
            None => None,
        };
        let service_manager = ServiceManager::default();
        follow_credential_files(&config, &security, &service_manager).map_err(StartError::Tls)?;
        let found = advertised(&config, client_port.address().port(), peer_port.address().port())?;
        tracing::info!("listening on {} for clients, and on {} for other nodes", found.client, found.peer);
        if dir.is_open_to_all() {
            let word = shell::path(dir.path());
            tracing::warn!("{} is readable by every user of this machine; run: chmod 700 {word}", dir.path().display());
        }
        let ports = [&client_port, &peer_port];
        if ports.into_iter().any(|port| !is_loopback(&port.address().to_string())) {
            if config.callers.allow_plain_passwords {
                tracing::warn!(
                    "passwords are accepted without TLS and can be intercepted on the network: \
                     server.allowPlainPasswords"
                );
            }
            if !config.alone && is_loopback(&found.peer) {
                let peer = &found.peer;
                tracing::warn!("other nodes cannot reach this node at the loopback address {peer}: set --advertise");
            }
        } else if config.alone {
            tracing::info!("only clients on this host can connect; to listen on all interfaces, add: --bind ::");
        }
        // A list that has only this node stays as it is: unlike an empty list it does not form a cluster.
        if config.peers.iter().any(|peer| *peer != found.peer) {
            config.peers.retain(|peer| *peer != found.peer);
        }
        let own = {
            let mut own = greeting_state.lock();
            own.member.peer_address = found.peer;
            own.peers = config.peers.clone();
            own.member.clone()
        };
        let (client_address, addresses) = (found.client, Addresses::default());
        service_manager.started(readiness.clone());
        Ok(Self {
            config,
            corruption: Arc::new(Corruption::load(dir.clone())),
            signer: Signer::new(dir.path()),
            proposed_hosts,
            dir,
            saved_map,
            has_control_log: OnceLock::new(),
            own,
            client_address,
            client_port,
            peer_port,
            greeting_state,
            rejections,
            readiness,
            addresses,
            descriptors,
            clock,
            shutdown_deadline: OnceLock::new(),
            security,
            secure_with,
            service_manager,
            prepared,
        })
    }

    /// Whether the cluster had placed its shards before this process started.
    pub(crate) fn has_formed(&self) -> bool {
        self.saved_map.get().is_some_and(|map| map.shards.is_formed())
    }

    /// This node, as others know it.
    #[must_use]
    pub fn own(&self) -> &Member {
        &self.own
    }

    #[must_use]
    pub fn corruption(&self) -> Arc<Corruption> {
        self.corruption.clone()
    }

    #[must_use]
    pub fn descriptors(&self) -> Descriptors {
        self.descriptors
    }

    #[must_use]
    pub fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    /// The configuration, with the values that `init` or `join` recorded.
    #[must_use]
    pub fn config(&self) -> &ProcessConfig {
        &self.config
    }

    /// The settings of the cluster: from its map, or from the greeting of a member before there is a map. A node that
    /// forms the cluster uses its own.
    fn settings(&self, membership: &Membership) -> Result<Settings, StartError> {
        let known = self.saved_map.get().map(|map| map.settings.clone()).or_else(|| membership.settings.clone());
        if let Some(known) = &known {
            let typed = |given: &&Given| matches!(given.origin, Origin::Flag(_) | Origin::Env(_));
            let shards = self.config.given.iter().filter(typed).find(|given| given.key == "sharding.shardCount");
            if let Some(given) = shards.filter(|given| given.value != known.shard_count.to_string()) {
                let (known, origin) = (known.shard_count, given.origin.clone());
                return Err(StartError::ShardCount { known, given: given.value.clone(), origin });
            }
        }
        let settings = known.unwrap_or_else(|| self.config.settings.clone());
        check_settings(&settings).map_err(|error| StartError::Fault(error.to_string()))?;
        Ok(settings)
    }

    /// Opens the log of the Raft groups. `on_fatal` is called when a group has stopped for good.
    pub fn open_groups(
        &self,
        membership: &Membership,
        on_fatal: Arc<dyn Fn(Fatal) + Send + Sync>,
    ) -> Result<Arc<Groups>, StartError> {
        let settings = self.settings(membership)?;
        let log = crate::log_database::open(&self.dir, self.descriptors.for_logs());
        let log = log.map_err(|error| StartError::Storage(error.to_string()))?;
        let control = log.head(GroupId::CONTROL).map_err(|error| StartError::Storage(error.to_string()))?;
        self.has_control_log.get_or_init(|| control.vote.is_some());
        let config = GroupsConfig {
            own: Peer {
                raft_id: self.own.raft_id.0,
                name: self.own.name.to_string(),
                address: self.own.peer_address.clone(),
            },
            cluster_id: membership.cluster_id.to_string(),
            tuning: tuning(&settings),
            purge_margin_entries: PURGE_MARGIN_ENTRIES,
            log_bytes_max: LOG_BYTES_MAX,
            runtime: self.config.raft_runtime.clone(),
            on_fatal: Arc::new(move |group, fatal| {
                on_fatal(Fatal { reason: format!("Raft group {group} stopped: {fatal}"), ..fatal })
            }),
            allows_leases: self.config.uses_leases,
            lease_clock: Arc::new(phoenixmldb_raft::host::boot_time),
            ticker: Ticker::aligned(SystemClock.wall_ms()),
        };
        let (cluster_id, runtime) = (config.cluster_id.clone(), self.config.raft_runtime.clone());
        let transport = rpc::GrpcTransport::new(cluster_id, self.own.raft_id.0, self.addresses.clone(), runtime);
        let groups = Groups::new(config, Arc::new(log), transport);
        if let Some(map) = self.saved_map.get() {
            groups.shut_out(&map.shards.abandoned);
        }
        disk_monitor::start(self.dir.path(), &groups).map_err(|error| StartError::Fault(error.to_string()))?;
        Ok(groups)
    }

    /// Starts the controller, if this node is a voter of the control group or is to become one. Otherwise it starts when
    /// the node gets a vote.
    #[boxed]
    pub async fn start_controller(
        &self,
        groups: &Arc<Groups>,
        membership: &Membership,
    ) -> Result<OwnController, StartError> {
        let mut settings = self.settings(membership)?;
        // The number of data nodes to wait for can be corrected on the controllers, if the cluster waits for too many.
        if self.config.settings.expect_data_nodes > 0 {
            settings.expect_data_nodes = self.config.settings.expect_data_nodes;
        }
        let signer = self.signer.clone();
        let config = ControllerConfig {
            first_authorities: Some(Arc::new(move |cluster, now_ms| signer.first(cluster, now_ms))),
            own: self.own.name.clone(),
            disk: self.own.raft_id,
            file: Arc::new(DiskFile::in_directory(self.dir.path())),
            groups: groups.clone(),
            membership: membership.clone(),
            settings,
            clock: self.config.clock.clone(),
            dialer: Arc::new(TcpDialer::default()),
        };
        let is_voter = match &self.saved_map {
            SavedMap::Intact(map) => votes(map, self.own.raft_id),
            // A node that loses its vote deletes that log.
            SavedMap::Lost => self.has_control_log.get().copied(),
            SavedMap::Absent => None,
        };
        OwnController::open(config, is_voter).await.map_err(|fault| StartError::Storage(fault.to_string()))
    }

    pub(crate) fn control_client(&self, membership: &Membership, votes: bool) -> ControlClient {
        self.control_client_with(membership, votes, Arc::new(TcpDialer::default()))
    }

    fn control_client_with(&self, membership: &Membership, votes: bool, dialer: Arc<dyn Dialer>) -> ControlClient {
        let own = votes.then_some(&self.own.peer_address);
        ControlClient::new(ClientConfig {
            membership,
            own: self.own.raft_id,
            given: own.into_iter().chain(&self.config.bootstrap).chain(&self.config.peers).cloned().collect(),
            dialer,
            new_call_id: Box::new(|| CallId(uuid::Uuid::new_v4().as_u128())),
        })
    }

    /// The link to the control plane. `votes`: this node has a controller.
    #[must_use]
    pub fn link(&self, membership: &Membership, votes: bool) -> Link {
        let client = self.control_client(membership, votes);
        let node = NodeDescription {
            name: self.own.name.to_string(),
            raft_id: self.own.raft_id.0,
            client_address: self.client_address.clone(),
            peer_address: self.own.peer_address.clone(),
            controller: votes,
            data: self.config.data_role,
            zone: self.config.zone.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            boot_id: self.greeting_state.lock().boot_id,
            generation: phoenixmldb_types::GENERATION,
        };
        let dir = self.dir.clone();
        let store = move |map: Arc<ClusterMap>| {
            let dir = dir.clone();
            let write = move || {
                let stored = dir.mark_generation(map.generation).and_then(|()| dir.write("map.json", &*map));
                stored.map_err(|error| error.to_string())
            };
            tokio::task::spawn_blocking(write).map(|stored| stored.map_err(|error| error.to_string())?).boxed()
        };
        Link::new(LinkConfig {
            client,
            node,
            can_vote: self.config.controller,
            stored_map: self.saved_map.get().cloned(),
            has_lost_map: self.saved_map.is_lost(),
            store: Arc::new(store),
            addresses: self.addresses.clone(),
        })
    }

    /// Keeps this node in touch with the control plane. Never returns.
    #[boxed]
    pub async fn run_link(&self, link: &Link, groups: &Arc<Groups>, load: LoadProbe) {
        let reporter = ProcessReporter::new(ReportSources {
            groups: groups.clone(),
            load,
            resources: ResourceProbe::new(self.dir.path()),
            shortages: Shortages::new(self.descriptors, self.peer_port.connections_max()),
            readiness: self.readiness.clone(),
            security: self.security.clone(),
            proposed_hosts: self.proposed_hosts.clone(),
            corruption: self.corruption(),
            given: self.config.given.clone(),
            holds_generation: self.config.holds_generation,
            last: LastReport::default(),
        });
        link.clone().run(groups.clone(), Box::new(reporter)).await;
    }

    /// Serves everything on both ports.
    pub fn serve(
        &self,
        groups: &Arc<Groups>,
        membership: &Membership,
        controller: OwnController,
        link: &Link,
        data_role: DataRole<'_>,
    ) -> Result<View, StartError> {
        let mut peer = RoutesBuilder::default();
        peer.add_service(rpc::raft_service(groups.clone()));
        self.start_tasks(groups, &controller, link);
        if let Some(secure_with) = self.secure_with.clone() {
            secure_with.start(membership, link.clone(), self.readiness.clone());
        }
        let signer = self.signer.clone();
        let follower = Follower {
            own: (self.own.name.clone(), self.own.raft_id),
            names: self.config.tls.names.clone(),
            security: self.security.clone(),
            signer: signer.clone(),
            link: link.clone(),
            plain_client: Arc::new(self.control_client_with(membership, false, Arc::new(PlainDialer))),
            readiness: self.readiness.clone(),
            greeting: self.greeting_state.clone(),
            clock: self.clock.clone(),
        };
        let incidents = groups.incidents();
        tokio::spawn(incidents.supervise("certificates", link.map(), move |map| follower.clone().run(map)));
        let identity = NodeIdentity::forming(self.greeting_state.clone(), self.rejections.clone());
        let identity = identity.of_member(signer, self.security.members.clone(), link.map());
        ControlRpc::new(Arc::new(identity), controller, link.clone()).add_to(&mut peer);
        let relayed_metrics = MetricsRpc::new(self.own.raft_id, &self.config.shown);
        peer.add_service(relayed_metrics.service());
        (data_role.add_peer_services)(&mut peer);
        self.peer_port.serve(peer.routes().prepare().into_axum_router().fallback(wrong_port));

        let view = View::new(self.own.name.clone(), link.client().clone(), link.map(), self.config.clock.clone());
        let ticker = groups.ticker();
        tokio::spawn(incidents.supervise("cluster view", view.clone(), move |view| view.keep_fresh(ticker)));
        let provider_keys = Arc::new(ProviderKeys::new(link, self.config.clock.clone()));
        tokio::spawn(incidents.supervise("provider keys", provider_keys.clone(), move |keys| keys.follow(ticker)));
        let mut client = RoutesBuilder::default();
        let admin = LocalAdmin {
            cluster: Arc::new(AdminRpc::new(view.clone())),
            access: Arc::new(AccessRpc::new(view.clone(), self.config.clock.clone(), provider_keys.clone())),
        };
        client.add_service(ClusterServiceServer::from_arc(admin.cluster.clone()));
        client.add_service(AccessServiceServer::from_arc(admin.access.clone()));
        health::add(&mut client, self.config.data_role, &self.readiness)?;
        (data_role.add_client_services)(&mut client);
        let (security, given) = (self.security.clone(), self.config.access.clone());
        let gate = Gate::new(
            &self.config,
            link,
            self.dir.path(),
            security.clone(),
            self.proposed_hosts.clone(),
            provider_keys,
        );
        if let Some(given) = given {
            let follow = move |link: Link| given_users::follow(given.clone(), link.client().clone(), link.map());
            tokio::spawn(incidents.supervise("configured users", link.clone(), follow));
        }
        let folder = self.dir.path().to_owned();
        let follow = move |client| user_reset::follow(folder.clone(), client, ticker);
        tokio::spawn(incidents.supervise("user reset", link.client().clone(), follow));
        let (counted, control) = (gate.clone(), link.client().clone());
        let (own, readiness, scraped) = (self.own.name.clone(), self.readiness.clone(), groups.clone());
        let (rejections, descriptors) = (self.rejections.clone(), self.descriptors);
        let more = data_role.metrics;
        let process: Scrape = Arc::new(move || {
            let groups = scraped.all();
            let mut families = metrics::process::families(&metrics::process::ProcessView {
                node: own.as_str(),
                uptime_s: readiness.uptime_s(),
                descriptors_max: descriptors.all(),
                rejected_total: scraped.rejected_total() + rejections.total(),
                stalled_total: crate::ports::responses::abandoned_total(),
                groups: groups.iter().map(|group| (group.id(), group.status(), group.metrics())).collect(),
                log: scraped.log_metrics(),
                lateness: scraped.lateness(),
                traffic: scraped.traffic(),
                round_trips: scraped.round_trips(),
            });
            families.extend(counted.families(control.silent_ms()));
            families.extend(security.families());
            families.extend(more());
            async move { Scraped { families, control_applied: None } }.boxed()
        });
        relayed_metrics.provide(process.clone());
        let shown = view.clone();
        let cluster: Scrape = Arc::new(move || {
            let view = shown.clone();
            let scrape = async move {
                let snapshot = view.recent().await;
                Scraped {
                    families: metrics::cluster::families(&snapshot),
                    control_applied: Some(snapshot.control_applied),
                }
            };
            scrape.boxed()
        });
        let http: Router = routes(self.readiness.clone(), process, cluster).layer(axum::Extension(link.map()));
        let mut served = client.routes().prepare().into_axum_router();
        if !self.config.data_role {
            served = served.fallback(health::redirect_to_data_nodes(link.map()));
        }
        let mut all = http.merge(served);
        let local_gate = Arc::new(gate.clone());
        let gate = axum::middleware::from_fn_with_state(gate, gate::check);
        let calls = all.clone().layer(gate.clone());
        let local = LocalServices { calls: calls.clone(), admin: Arc::new(admin), gate: local_gate, map: link.map() };
        if self.config.data_role {
            all = all.route_service(phoenixmldb_proto::multiplex::PATH, multiplex::service(calls));
        }
        let mut api = None;
        if let Some(build) = data_role.http_api {
            let built = build(local);
            all = all.merge(built.grpc);
            api = Some(built.handler);
        }
        let guarded = all.layer(axum::middleware::map_response(crate::ports::oversized::explain)).layer(gate);
        let dispatcher =
            Dispatcher { guard: self.browser_guard(), map: link.map(), api, data_nodes: DataNodes::new(link.map()) };
        self.client_port.serve(guarded.layer(axum::middleware::from_fn_with_state(Arc::new(dispatcher), dispatch)));
        Ok(view)
    }

    /// Starts the permanent tasks that need no service.
    fn start_tasks(&self, groups: &Arc<Groups>, controller: &OwnController, link: &Link) {
        let incidents = groups.incidents();
        let weak = || Arc::downgrade(groups);
        let controller = controller.clone();
        tokio::spawn(incidents.supervise("controller", link.map(), move |map| controller.clone().run(map)));

        groups.serve_oracle(self.clock.clone());
        let clock = self.clock.clone();
        let map = link.map();
        let compare = move |groups: Weak<Groups>| {
            OptionFuture::from(groups.upgrade().map(|groups| groups.compare_clocks(clock.clone(), map.clone())))
                .map(drop)
        };
        self.config.raft_runtime.spawn(incidents.supervise("clock comparison", weak(), compare));

        let map = link.map();
        let probe = move |groups| watch_links(groups, map.clone());
        self.config.raft_runtime.spawn(incidents.supervise("link probes", weak(), probe));

        let map = link.map();
        tokio::spawn(incidents.supervise("settings", weak(), move |groups| follow_settings(groups, map.clone())));

        let file = self.dir.path().join(DRILL_FILE);
        let ticker = groups.ticker();
        let follow = move |clock| follow_drills(file.clone(), clock, ticker);
        tokio::spawn(incidents.supervise("drills", self.config.clock.clone(), follow));

        let own = self.own.raft_id;
        let link = link.clone();
        let readiness = self.readiness.clone();
        let follow = move |groups| catch_up::follow(groups, own, link.map(), link.incoming(), readiness.clone());
        tokio::spawn(incidents.supervise("catch-up", weak(), follow));
    }

    fn browser_guard(&self) -> BrowserGuard {
        let machine = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let names = [self.own.name.as_str(), &self.client_address, &self.config.bind, machine.trim()];
        let names = names.into_iter().map(host_of).filter(|name| !name.is_empty()).collect();
        BrowserGuard::new(self.config.callers.http.clone(), names, self.config.callers.require_auth)
    }

    /// The time at which a stopping node no longer waits for leadership transfers, transactions or calls. The first call
    /// starts the shutdown timeout.
    #[must_use]
    pub fn shutdown_deadline(&self) -> Instant {
        let timeout = self.config.shutdown_timeout;
        let reserve = (timeout / 4).min(Duration::from_millis(SHUTDOWN_RESERVE_MS_MAX));
        *self.shutdown_deadline.get_or_init(|| Instant::now() + timeout.saturating_sub(reserve))
    }

    /// Fails the readiness check and keeps serving for the drain delay, so that load balancers move away before any
    /// request is rejected. Whatever makes the node ready must have stopped.
    pub async fn drain(&self) {
        let delay = self.config.drain_delay;
        if delay.is_zero() {
            return;
        }
        self.readiness.set_waiting(STOPPING);
        self.service_manager.stopping();
        self.client_port.drain();
        tracing::info!("shutting down: serving for another {delay:?}; send a second signal to exit immediately");
        tokio::time::sleep(delay).await;
    }

    /// Transfers the leaderships of this node to others. Until then it serves as before, and afterwards it sends
    /// callers to the new leaders.
    #[boxed]
    pub async fn resign(&self, groups: &Groups) {
        self.readiness.set_waiting(STOPPING);
        self.service_manager.stopping();
        tracing::info!("shutting down: transferring leadership; send a second signal to exit immediately");
        let left = self.shutdown_deadline().saturating_duration_since(Instant::now());
        let kept = groups.resign(left.min(Duration::from_millis(HAND_OVER_MS_MAX))).await;
        if !kept.is_empty() {
            let kept: Vec<String> = kept.iter().map(ToString::to_string).collect();
            tracing::info!("no other node can lead {}", kept.join(", "));
        }
    }

    /// Closes both ports and stops the groups. The client port comes first, because its open calls may need the groups
    /// of this node.
    pub async fn stop(self, groups: Option<&Groups>) {
        self.readiness.set_waiting(STOPPING);
        self.service_manager.stopping();
        let deadline = self.shutdown_deadline().min(Instant::now() + Duration::from_millis(FINISH_MS_MAX));
        self.client_port.stop(deadline).await;
        self.peer_port.stop(deadline.max(Instant::now() + Duration::from_millis(FINISH_PEERS_MS_MIN))).await;
        if let Some(groups) = groups {
            groups.shutdown().await;
        }
    }
}

/// An error about the certificate that the node keeps in its data directory.
fn own_tls_error(error: TlsError) -> StartError {
    if matches!(error, TlsError::File { .. } | TlsError::OtherKey { .. }) {
        StartError::Storage(error.to_string())
    } else {
        StartError::Tls(error)
    }
}

/// Loads the join token and the certificate of the client port, and follows changes to their files.
fn follow_credential_files(
    config: &ProcessConfig,
    security: &Arc<NodeSecurity>,
    service_manager: &ServiceManager,
) -> Result<(), TlsError> {
    match config.tls.join_token.as_deref() {
        Some(directory) if directory.is_dir() => {
            tokio::spawn(security.clone().follow_tokens(directory, config.node_id.clone(), config.clock.clone()));
        }
        file => security.use_token(file, &config.node_id, config.clock.wall_ms())?,
    }
    let reloads = service_manager.reloads();
    match CertificateFiles::show(&config.tls, security)? {
        Some(files) => tokio::spawn(files.follow(security.clone(), config.clock.clone(), reloads)),
        None => tokio::spawn(reloads.acknowledge()),
    };
    Ok(())
}

/// Adds the values that `init` or `join` recorded where nothing else was given. Returns whether there is such a record.
pub(crate) fn apply_intent(config: &mut ProcessConfig, dir: &DataDir) -> Result<bool, StartError> {
    let Some(intent) = dir.intent()? else { return Ok(false) };
    if intent.node_id != config.node_id {
        let path = dir.path().to_owned();
        return Err(StartError::OtherNode { path, owner: intent.node_id, given: config.node_id.clone() });
    }
    config.cluster_id = config.cluster_id.take().or(intent.cluster_id);
    if config.peers.is_empty() {
        config.peers = intent.peers;
    }
    if config.bootstrap.is_empty() {
        config.bootstrap = intent.bootstrap_peer.into_iter().collect();
    }
    if config.zone.is_empty() {
        config.zone = intent.zone;
    }
    let given = |key: &str| config.given.iter().find(|given| given.key == key);
    let numbers = [
        ("sharding.shardCount", intent.shard_count, &mut config.settings.shard_count),
        ("sharding.replicationFactor", intent.replication_factor, &mut config.settings.replication_factor),
    ];
    for (key, recorded, holds) in numbers {
        let Some(recorded) = recorded.filter(|recorded| recorded != holds) else { continue };
        match given(key) {
            Some(given) => tracing::warn!("{key} {recorded} from init is ignored; {} specifies {holds}", given.origin),
            None => *holds = recorded,
        }
    }
    Ok(true)
}
