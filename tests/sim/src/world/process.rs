//! Starts and ends the processes of nodes.

use super::checked_clock::CheckedClock;
use super::control_plane::{Linked, Scripted};
use super::controllers::{ControlRole, SimReporter};
use super::peer_port::{Caller, SimDialer};
use super::{Running, World};
use phoenixmldb_controller::link::{follow_settings, tuning};
use phoenixmldb_coordinator::{ControlPlane, Coordinator, Router};
use phoenixmldb_node::limits::CONNECT_TIMEOUT_MS;
use phoenixmldb_node::oracle_search::OracleSearch;
use phoenixmldb_node::replicas::{Replicas, ReplicasConfig};
use phoenixmldb_node::rpc::ShardRpc;
use phoenixmldb_node::timestamps::Timestamps;
use phoenixmldb_node::transport::{ClockGroup, NodeTransport, Peers};
use phoenixmldb_raft::testing::{Dice, SimLog};
use phoenixmldb_raft::{ClusterClock, Groups, GroupsConfig};
use phoenixmldb_store::{Batch, Kv, KvError, MemoryKv, Snapshot};
use phoenixmldb_types::clock::Clock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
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

/// A datadb on the same disk as the log. It can only flush if the disk has room and power.
struct SimKv {
    memory: Arc<MemoryKv>,
    disk: SimLog,
}

impl Kv for SimKv {
    fn snapshot(&self) -> Box<dyn Snapshot + '_> {
        self.memory.snapshot()
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.memory.write(batch)
    }

    fn flush(&self) -> Result<(), KvError> {
        if !self.disk.is_writable() {
            return Err(KvError::Database { what: "flushing", reason: "the disk has no room or no power".to_owned() });
        }
        self.memory.flush()
    }
}

fn installed(running: &Running) -> u64 {
    running.groups.all().iter().map(|group| group.metrics().snapshots_installed_total).sum()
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
        let mut tasks = vec![
            tokio::spawn(follow_settings(Arc::downgrade(&groups), map.clone())),
            tokio::spawn(groups.compare_clocks(cluster_clock.clone(), map.clone())),
        ];
        self.network.attach(&groups);
        let kv: Arc<dyn Kv> = Arc::new(SimKv { memory: node.datadb.lock().clone(), disk: node.log.clone() });
        let (counters, spool) = (Arc::default(), self.folder.path().join(node.name.as_str()));
        let (clock, own) = (cluster_clock, node.name.clone());
        let (groups_here, history_ms) = (groups.clone(), self.config.history_ms);
        let config = ReplicasConfig {
            own,
            groups: groups_here,
            kv,
            clock,
            map: map.clone(),
            counters,
            spool,
            history_ms,
            auto_index: true,
            column_documents_min: self.config.column_documents_min,
            // Small, so that caches often have to do without the list.
            recent_commits_bytes_max: 2_048,
        };
        let replicas = Replicas::new(config);
        let dialer = SimDialer {
            world: Arc::downgrade(self),
            caller: Caller::Process { id: node.id, has_ended: has_ended.subscribe() },
        };
        let peers = Arc::new(Peers::over(move |address| dialer.connect(address, CONNECT_TIMEOUT_MS)));
        let members = ClockGroup::new(node.name.clone(), "sim".to_owned(), replicas.clone(), peers.clone());
        let search = OracleSearch::new(node.name.clone(), replicas.clone(), Box::new(members));
        let source = Arc::new(CheckedClock { world: Arc::downgrade(self), search });
        let timestamps = Timestamps::start(source, &tokio::runtime::Handle::current());
        let transport =
            NodeTransport::new(node.name.clone(), "sim".to_owned(), replicas.clone(), timestamps.clone(), peers);
        let router = Arc::new(Router::new(node.name.clone(), map.clone()));
        let control_plane: Arc<dyn ControlPlane> = match &control {
            Some(control) => Arc::new(Linked(control.link.clone())),
            None => Arc::new(Scripted { world: Arc::downgrade(self), at }),
        };
        let coordinator = Coordinator::new(router, transport, control_plane).pausing_for_engine();
        replicas.set_coordinator(coordinator.clone());
        let (tended, asked) = (replicas.clone(), timestamps.clone());
        tasks.push(tokio::spawn(async move {
            if let Err(fault) = tended.run(asked).await {
                on_fault(fault.to_string());
            }
        }));
        let mut services = RoutesBuilder::default();
        ShardRpc::new("sim".to_owned(), replicas.clone(), timestamps.clone(), Arc::default(), coordinator.clone())
            .add_to(&mut services);
        let link_task = control.as_ref().map(|control| {
            control.service(node.id).add_to(&mut services);
            tasks.push(tokio::spawn(control.controller.clone().run(map.clone())));
            let reporter =
                SimReporter { world: Arc::downgrade(self), at, replicas: replicas.clone(), started: Instant::now() };
            tokio::spawn(control.link.clone().run(groups.clone(), Box::new(reporter)))
        });
        let services = services.routes().prepare();
        let running = Running {
            groups,
            replicas,
            timestamps,
            coordinator,
            map,
            control,
            services,
            tasks,
            link_task,
            dying,
            has_ended,
        };
        *node.running.lock() = Some(Arc::new(running));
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
