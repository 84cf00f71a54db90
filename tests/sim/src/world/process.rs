//! Starts and ends the processes of nodes.

use super::control_plane::ControlPlaneLink;
use super::controllers;
use super::links::Links;
use super::{ClusterConfig, Running, World};
use parking_lot::Mutex;
use phoenixmldb_coordinator::{Coordinator, Router};
use phoenixmldb_node::replicas::{Replicas, ReplicasConfig};
use phoenixmldb_raft::testing::{Dice, SimLog};
use phoenixmldb_raft::{ClusterClock, Groups, GroupsConfig, Tuning};
use phoenixmldb_store::{Batch, Kv, KvError, MemoryKv, Snapshot};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{ClusterMap, Feature};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Time between the fault of a group and the end of its process, in milliseconds.
const EXIT_MS: u64 = 50;

/// Log entries that are kept behind a snapshot in half of the seeds.
const LOG_MARGIN_MIN: u64 = 5;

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

async fn use_leases_when_supported(groups: Arc<Groups>, mut map: watch::Receiver<Option<Arc<ClusterMap>>>) {
    if map.wait_for(|map| map.as_ref().is_some_and(|map| map.supports(Feature::Leases))).await.is_ok() {
        groups.use_lease_heartbeats();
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
        // Half of the seeds have the shortest possible logs, which shows sooner if entries are purged too early.
        let ClusterConfig { snapshot_threshold, max_log_entries, purge_margin_entries, .. } = self.config;
        let (max_log_entries, purge_margin_entries) = match self.seed.is_multiple_of(2) {
            true => (snapshot_threshold + LOG_MARGIN_MIN, LOG_MARGIN_MIN),
            false => (max_log_entries, purge_margin_entries),
        };
        let rate_percent = CLOCK_RATES_PERCENT[(Dice::new(self.seed ^ node.id << 16).roll() % 3) as usize];
        let clock = node.clock.clone();
        let config = GroupsConfig {
            // In a fifth of the seeds, one node answers heartbeats without promises.
            allows_leases: !self.seed.is_multiple_of(5) || node.id != 2,
            lease_clock: Arc::new(move || clock.monotonic() * rate_percent / 100),
            own: node.peer(),
            cluster_id: "sim".to_owned(),
            tuning: Tuning { snapshot_threshold, max_log_entries, ..Tuning::default() },
            purge_margin_entries,
            log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
            runtime: tokio::runtime::Handle::current(),
            on_fatal: Arc::new(move |group, reason| on_fatal(format!("group {group}: {reason}"))),
        };
        let groups = Groups::new(config, Arc::new(node.log.clone()), self.network.transport("sim", node.id));
        let leases = tokio::spawn(use_leases_when_supported(groups.clone(), node.map.subscribe()));
        let cluster_clock = ClusterClock::new(node.clock.clone());
        let comparing = tokio::spawn(groups.compare_clocks(cluster_clock.clone(), node.map.subscribe()));
        self.network.attach(&groups);
        let kv: Arc<dyn Kv> = Arc::new(SimKv { memory: node.datadb.lock().clone(), disk: node.log.clone() });
        let (counters, spool) = (Arc::default(), self.folder.path().join(node.name.as_str()));
        let (clock, map, own) = (cluster_clock, node.map.subscribe(), node.name.clone());
        let (groups_here, history_ms) = (groups.clone(), self.config.history_ms);
        let config = ReplicasConfig {
            own,
            groups: groups_here,
            kv,
            clock,
            map,
            counters,
            spool,
            history_ms,
            auto_index: true,
            // Small, so that caches often have to do without the list.
            recent_commits_bytes_max: 2_048,
        };
        let replicas = Replicas::new(config);
        let links = Links::new(Arc::downgrade(self), node.name.clone(), node.id, replicas.clone());
        let timestamps = links.start();
        let router = Arc::new(Router::new(node.name.clone(), node.map.subscribe()));
        let coordinator =
            Coordinator::new(router, Arc::new(links), Arc::new(ControlPlaneLink::new(self, at))).pausing_for_engine();
        replicas.set_coordinator(coordinator.clone());
        let (tended, asked, fail) = (replicas.clone(), timestamps.clone(), on_fault.clone());
        let tending = tokio::spawn(async move {
            if let Err(fault) = tended.run(asked).await {
                fail(fault.to_string());
            }
        });
        let (controller, tasks) = (Mutex::default(), Mutex::new(vec![tending, comparing, leases]));
        let running = Arc::new(Running { groups, replicas, timestamps, coordinator, controller, tasks, dying });
        *node.running.lock() = Some(running.clone());
        if !self.config.controllers {
            return;
        }
        let world = Arc::downgrade(self);
        let following = tokio::spawn(async move {
            if let Err(fault) = controllers::follow(world, at).await {
                on_fault(fault.to_string());
            }
        });
        running.tasks.lock().push(following);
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
        for task in running.tasks.lock().drain(..) {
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
