//! Starts and ends the processes of nodes.

use super::checked_clock::CheckedClock;
use super::config::cluster_id;
use super::control_plane::{ExpectsEqualReplicas, Linked, Scripted};
use super::controllers::{ControlRole, SimReporter};
use super::engine::SimEngine;
use super::peer_port::{Caller, SimDialer};
use super::{Running, World, client_port, site_link};
use phoenixmldb_controller::link::{follow_settings, tuning};
use phoenixmldb_node::data_node::Internals;
use phoenixmldb_node::transport::Peers;
use phoenixmldb_node::{ControlPlane, DataNode, DataNodeConfig, Environment};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_raft::testing::Purpose;
use phoenixmldb_raft::{ClusterClock, Groups, GroupsConfig, watch_links};
use phoenixmldb_runtime::sizing::{Machine, Sizing};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::limits::TRANSACTION_BYTES_MAX;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::service::RoutesBuilder;

/// Time between the fault of a group and the end of its process, in milliseconds.
const EXIT_MS: u64 = 50;

/// Longest time that a stopping node spends on transferring its leaderships.
const RESIGN_LIMIT: Duration = Duration::from_secs(3);

/// How fast the clocks of nodes run, in percent of simulated time: as far apart as leases allow.
const CLOCK_RATES_PERCENT: [u32; 3] = [90, 100, 110];

/// Small, so that caches often have to do without the list of recent commits.
const RECENT_COMMITS_BYTES_MAX: usize = 2_048;

fn installed(running: &Running) -> u64 {
    running.groups.all().iter().map(|group| group.metrics().snapshots_installed_total).sum()
}

/// As the disk monitor of a real process does, for a disk that always has room.
async fn trim_logs(groups: std::sync::Weak<phoenixmldb_raft::Groups>) {
    while let Some(open) = groups.upgrade() {
        open.trim_logs(phoenixmldb_raft::LogBudget { bytes: u64::MAX, can_flush: true }).await;
        drop(open);
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

impl World {
    /// Starts a node that is down, with the data on its disks.
    pub async fn boot(self: &Arc<Self>, at: usize) {
        let node = &self.nodes[at];
        let _lock = node.process_lock.lock().await;
        if self.is_up(at) || !node.is_used() {
            return;
        }
        node.log.power_on();
        let dying = Arc::new(AtomicBool::new(false));
        let (is_dying, world) = (dying.clone(), Arc::downgrade(self));
        let on_fault = move |what: String| {
            let Some(world) = world.upgrade().filter(|_| !is_dying.load(Ordering::SeqCst)) else { return };
            let node = &world.nodes[at];
            if !node.log.is_full() && node.log.broken_for().is_none() {
                return world.faults.lock().push(format!("{}: {what}", node.name));
            }
            // The process ends, as production's supervisor makes it do.
            is_dying.store(true, Ordering::SeqCst);
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(EXIT_MS)).await;
                // It may have been restarted in the meantime.
                if world.is_ending(at) {
                    world.history.note(&format!("{} exits, its disk is full", world.nodes[at].name));
                    world.crash(at).await;
                }
            });
        };
        let on_fatal = on_fault.clone();
        let settings = node.map.borrow().as_ref().map_or_else(|| self.settings(), |map| map.settings.clone());
        let rate_percent = CLOCK_RATES_PERCENT[(Dice::new(self.seed ^ node.id << 16).roll() % 3) as usize];
        let clock = node.clock.clone();
        let config = GroupsConfig {
            // In a fifth of the seeds, one node answers heartbeats without promises.
            allows_leases: !self.seed.is_multiple_of(5) || node.id != 2,
            lease_clock: Arc::new(move || clock.monotonic() * rate_percent / 100),
            ticker: phoenixmldb_raft::Ticker::start(),
            own: node.peer(),
            cluster_id: "sim".to_owned(),
            tuning: tuning(&settings),
            purge_margin_entries: self.config.purge_margin_entries,
            log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
            runtime: tokio::runtime::Handle::current(),
            on_fatal: Arc::new(move |group, reason| on_fatal(format!("group {group}: {reason}"))),
        };
        let groups = Groups::new(config, Arc::new(node.log.clone()), self.network.transport("sim", node.id));
        let cluster_clock = ClusterClock::new(node.clock.clone());
        let has_ended = watch::Sender::new(false);
        let mut control = None;
        if self.config.controllers {
            match ControlRole::start(self, at, &groups, cluster_clock.clone(), has_ended.subscribe()).await {
                Ok(started) => control = Some(started),
                Err(fault) => {
                    on_fault(fault.to_string());
                    dying.store(true, Ordering::SeqCst);
                    node.log.crash();
                    return groups.shutdown().await;
                }
            }
        }
        let map = control.as_ref().map_or_else(|| node.map.subscribe(), |control| control.link.map());
        groups.serve_oracle(cluster_clock.clone());
        let mut tasks = vec![
            tokio::spawn(follow_settings(Arc::downgrade(&groups), map.clone())),
            tokio::spawn(groups.compare_clocks(cluster_clock.clone(), map.clone())),
            tokio::spawn(watch_links(Arc::downgrade(&groups), map.clone())),
            tokio::spawn(trim_logs(Arc::downgrade(&groups))),
        ];
        self.network.attach(&groups);
        let control_plane: Arc<dyn ControlPlane> = match &control {
            Some(control) => Arc::new(Linked(control.link.clone())),
            None => Arc::new(Scripted { world: Arc::downgrade(self), at }),
        };
        let data = self.folder.path().join(node.id.to_string());
        std::fs::create_dir_all(&data).expect("the simulation may write to its temporary directory");
        let config = DataNodeConfig {
            name: node.name.clone(),
            cluster_id: cluster_id(),
            data,
            groups: groups.clone(),
            clock: cluster_clock,
            map: map.clone(),
            control: control_plane,
            comparisons: Arc::new(ExpectsEqualReplicas(self.history.clone())),
            transaction_bytes_max: TRANSACTION_BYTES_MAX,
            slow_query: None,
            auto_index: true,
            query_limits: Default::default(),
            media_type_of: phoenixmldb_http::media_type_of,
            on_fatal: Arc::new(move |fatal| on_fault(fatal.reason)),
        };
        let data_node = DataNode::start(config, self.environment(at, has_ended.subscribe()));
        let world = Arc::downgrade(self);
        data_node
            .set_site_dialer(Box::new(move |address, _| Ok(site_link::channel(world.clone(), address.to_owned()))));
        let mut peer_services = RoutesBuilder::default();
        data_node.add_peer_services(&mut peer_services);
        let link_task = control.as_ref().map(|control| {
            control.service(node.id).add_to(&mut peer_services);
            tasks.push(tokio::spawn(control.controller.clone().run(map.clone())));
            let metrics = data_node.metrics().clone();
            let reporter = SimReporter { world: Arc::downgrade(self), at, metrics, started: Instant::now() };
            tokio::spawn(control.link.clone().run(groups.clone(), Box::new(reporter)))
        });
        let Internals { coordinator, replicas, timestamps } = data_node.internals();
        let running = Running {
            groups,
            replicas,
            timestamps,
            coordinator,
            map,
            control,
            peer_services: peer_services.routes().prepare(),
            client_services: client_port::services(&data_node),
            local_services: data_node.local_services(),
            http: OnceLock::new(),
            node: data_node,
            tasks,
            link_task,
            dying,
            has_ended,
        };
        *node.running.lock() = Some(Arc::new(running));
    }

    /// The disk and the network of a process.
    fn environment(self: &Arc<Self>, at: usize, has_ended: watch::Receiver<bool>) -> Environment {
        let node = &self.nodes[at];
        let world = Arc::downgrade(self);
        let dialer = SimDialer { world: world.clone(), caller: Caller::Process { id: node.id, has_ended } };
        let engine = SimEngine {
            memory: node.datadb.lock().clone(),
            resident: Default::default(),
            disk: node.log.clone(),
            has_damaged_file: node.has_damaged_file.clone(),
            corruption: Default::default(),
        };
        Environment {
            engine: Arc::new(engine),
            block_cache: None,
            peers: Peers::over(move |address| dialer.connect(address, Purpose::Shards)),
            wrap_oracle: Box::new(move |search| Arc::new(CheckedClock { world, search })),
            sizing: Sizing::of(Machine { cores: 2, memory_bytes: 16 << 30 }, &Default::default()),
            history_ms: self.config.history_ms,
            column_documents_min: self.config.column_documents_min,
            recent_commits_bytes_max: RECENT_COMMITS_BYTES_MAX,
        }
    }

    /// Stops a node as a signal does: it transfers its leaderships, and tells the control leader.
    pub async fn stop(&self, at: usize) {
        let Some(running) = self.running(at) else { return };
        running.groups.resign(RESIGN_LIMIT).await;
        if let Some((control, link_task)) = running.control.as_ref().zip(running.link_task.as_ref()) {
            link_task.abort();
            control.link.send_last_heartbeat().await;
        }
        self.crash(at).await;
    }

    /// Snapshots that all groups have installed so far.
    #[must_use]
    pub fn snapshots_installed(&self) -> u64 {
        let running = self.nodes.iter().filter_map(|node| node.running.lock().clone());
        let now: u64 = running.map(|running| installed(&running)).sum();
        self.installed.load(Ordering::Relaxed) + now
    }

    /// Cuts a node's power. It loses everything that was not synced or flushed.
    pub async fn crash(&self, at: usize) {
        let node = &self.nodes[at];
        let _lock = node.process_lock.lock().await;
        let Some(running) = node.running.lock().take() else { return };
        self.installed.fetch_add(installed(&running), Ordering::Relaxed);
        running.dying.store(true, Ordering::SeqCst);
        self.network.detach(node.id);
        node.log.crash();
        running.has_ended.send_replace(true);
        running.node.stop_background_tasks();
        for task in running.tasks.iter().chain(&running.link_task) {
            task.abort();
        }
        running.groups.shutdown().await;
        // Tasks that still end may write to the old database, but no longer to the new one.
        let kept = node.datadb.lock().after_crash();
        *node.datadb.lock() = Arc::new(kept);
        if let Err(how) = node.check_disks() {
            self.history.violation("purge", how);
        }
    }
}
