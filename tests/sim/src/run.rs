//! Runs one seed: starts a cluster, clients and faults, ends the faults, and checks the final state.

use crate::clients::keyed::Keyed;
use crate::clients::lists::Lists;
use crate::clients::transactions::Transactions;
use crate::clients::{COUNTERS, Clients, value_of};
use crate::history::History;
use crate::invariants::Broken;
use crate::invariants::counter::Counters;
use crate::invariants::register::Registers;
use crate::invariants::{collected, replicas};
use crate::lockstep::Lockstep;
use crate::members::{self, Members};
use crate::monitor::monitor;
use crate::nemesis;
use crate::operator::Operator;
use crate::panics;
use crate::splitter;
use crate::world::{CONTAINER, ClusterConfig, World};
use phoenixmldb_checker::Recorder;
use phoenixmldb_types::GENERATION;
use serde::Serialize;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Longest run, in simulated seconds. A cluster that does not recover breaks a rule too.
const RUN_S_MAX: u64 = 3_600;

/// Longest time until a repaired cluster has to serve every document, in simulated milliseconds.
const RECOVERY_MS_MAX: u64 = 30_000;

/// Longest time until all replicas and votes have moved, in simulated milliseconds: a rebuild, and then a rebalance.
const SETTLING_MS_MAX: u64 = 90_000;

/// Most events about nodes and shards in the report of a cluster that does not settle, in events: its last operations.
const EVENTS_SHOWN_MAX: usize = 40;

/// How many clients of each kind there are.
const WRITERS: u64 = 3;
const COUNTING: u64 = 2;
const READERS: u64 = 3;
const APPENDERS: u64 = 3;
const TELLERS: u64 = 2;
const MOVERS: u64 = 2;
const RIVALS: u64 = 2;

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Report {
    pub seed: u64,
    pub events: u64,
    /// Without the repairs between them.
    pub faults: u64,
    /// Client operations with a definite answer.
    pub answered: u64,
    pub transactions: u64,
    /// Leaderships, over all groups.
    pub leaderships: usize,
    /// Replicas that have left a node.
    pub changes: u64,
    /// Snapshots that replicas have installed.
    pub snapshots: u64,
    /// Disks that were lost for good. Their replicas were made again from the others.
    pub lost_disks: u64,
    /// Votes of the control group that have moved to another node.
    pub moved_votes: u64,
    /// Write-ahead logs that were deleted or cut short.
    pub lost_logs: u64,
    /// Shards that were split.
    pub splits: usize,
    /// Events of change feeds that were checked.
    pub feed_events: u64,
    /// Updating queries that have committed.
    pub updates: u64,
    /// Writes that a unique index has rejected.
    pub unique_violations: usize,
    /// Updates of columns on the shards that exist at the end.
    pub column_updates: u64,
    /// The cluster generation at the end.
    pub generation: u32,
    pub violations: Vec<String>,
    /// Digest of the history.
    pub digest: String,
}

#[derive(Clone, Copy, Debug)]
pub struct RunConfig {
    /// Steps of the nemesis: faults, and some repairs in between.
    pub faults: u64,
    pub cluster: ClusterConfig,
    /// Longest pause of a client between two operations, in milliseconds. The duration of a run depends on the number
    /// of operations.
    pub pause_ms_max: u64,
    /// Runs only the clients of hot counters, which makes a seed several times cheaper.
    pub only_tickets: bool,
    /// Whether to print every event on standard error.
    pub verbose: bool,
}

impl Default for RunConfig {
    fn default() -> Self {
        Self { faults: 40, cluster: ClusterConfig::default(), pause_ms_max: 60, only_tickets: false, verbose: false }
    }
}

/// Runs a seed. The same seed always gives the same report.
#[must_use]
pub fn run(seed: u64, config: RunConfig) -> Report {
    in_simulated_time(seed, history_of(seed, config))
}

/// Runs on a new runtime whose time jumps ahead whenever all tasks wait, and whose random numbers come from the seed.
pub fn in_simulated_time<T>(seed: u64, work: impl Future<Output = T>) -> T {
    phoenixmldb_raft::testing::seed_elections(seed);
    let collect_panics = panics::collect();
    let inherit_bug = phoenixmldb_types::planted::inherit();
    let on_thread_start = move || {
        collect_panics();
        inherit_bug();
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_be_bytes()))
        .build()
        .expect("a runtime of one thread can be made");
    let _executor = Lockstep::install(runtime.handle().clone(), Arc::new(on_thread_start));
    runtime.block_on(work)
}

async fn history_of(seed: u64, config: RunConfig) -> Report {
    let RunConfig { faults, cluster, pause_ms_max, only_tickets, verbose } = config;
    let history = Arc::new(History::new(verbose));
    // Columns displace the caches, which need testing too.
    let cluster = if seed % 3 == 1 { ClusterConfig { column_documents_min: 1, ..cluster } } else { cluster };
    let world = World::start(seed, cluster, history.clone()).await;
    let watched = Arc::new(AtomicBool::new(false));
    let watching = tokio::spawn(monitor(world.clone(), watched.clone()));
    let clients = Arc::new(Clients {
        world: world.clone(),
        history: history.clone(),
        registers: Registers::default(),
        counters: Counters::default(),
        calls: Recorder::default(),
        calm_since: OnceLock::new(),
        keyed: Keyed::default(),
        lists: Lists::default(),
        transactions: Transactions::new(seed),
        answered: AtomicU64::new(0),
        feed_events: AtomicU64::new(0),
        updates: AtomicU64::new(0),
        settings_calls: AtomicU64::new(0),
        rejected_serials: Default::default(),
        pause_ms_max,
        stop: AtomicBool::new(false),
    });
    let all = async {
        let disturbed = run_under_faults(&clients, faults, only_tickets).await;
        if let Err((rule, how)) = check_final_state(&clients, only_tickets).await {
            history.violation(rule, how);
        }
        disturbed
    };
    let faults = match tokio::time::timeout(Duration::from_secs(RUN_S_MAX), all).await {
        Ok(disturbed) => disturbed,
        Err(_) => {
            history.violation("recovery", format!("the run did not end within {RUN_S_MAX} s"));
            0
        }
    };
    watched.store(true, Ordering::Relaxed);
    // If this task has panicked, the panic is reported below.
    let leaderships = watching.await.unwrap_or_default();
    for fault in world.faults.lock().iter() {
        history.violation("fault", format!("gave up by itself: {fault}"));
    }
    let generation = world.map().generation;
    if generation != GENERATION {
        history.violation("generation", format!("the cluster ends at generation {generation}, not {GENERATION}"));
    }
    let answered = clients.answered.load(Ordering::Relaxed);
    if answered == 0 {
        history.violation("activity", "no operation was answered: nothing was tested");
    }
    let column_updates = crate::monitor::column_updates(&world);
    for at in 0..world.nodes.len() {
        world.crash(at).await;
    }
    for panic in panics::take() {
        history.violation("panic", panic);
    }
    let (events, digest, violations) = history.summary();
    Report {
        seed,
        events,
        faults,
        answered,
        transactions: clients.transactions.committed(),
        leaderships,
        changes: world.moved_replicas.load(Ordering::Relaxed),
        snapshots: world.snapshots_installed(),
        lost_disks: world.lost_disks.load(Ordering::Relaxed),
        moved_votes: world.moved_votes.load(Ordering::Relaxed),
        lost_logs: world.lost_logs.load(Ordering::Relaxed),
        splits: world.map().shards.retired.len(),
        feed_events: clients.feed_events.load(Ordering::Relaxed),
        updates: clients.updates.load(Ordering::Relaxed),
        unique_violations: clients.rejected_serials.lock().len(),
        column_updates,
        generation,
        violations,
        digest: format!("{digest:016x}"),
    }
}

/// Starts all clients except those of the tickets.
fn start_clients(clients: &Arc<Clients>) -> Vec<tokio::task::JoinHandle<()>> {
    let mut running = Vec::new();
    for writer in 0..WRITERS {
        running.push(tokio::spawn(clients.clone().writer(writer)));
    }
    for client in 0..COUNTING {
        running.push(tokio::spawn(clients.clone().counter(client + 1)));
    }
    for reader in 0..READERS {
        running.push(tokio::spawn(clients.clone().reader(reader + 1, WRITERS)));
    }
    for client in 0..APPENDERS {
        running.push(tokio::spawn(clients.clone().appender(client + 1)));
    }
    running.push(tokio::spawn(clients.clone().list_reader()));
    for client in 0..TELLERS {
        running.push(tokio::spawn(clients.clone().teller(client + 1)));
    }
    running.push(tokio::spawn(clients.clone().auditor(1)));
    for client in 0..MOVERS {
        running.push(tokio::spawn(clients.clone().mover(client + 1)));
    }
    for client in 0..RIVALS {
        running.push(tokio::spawn(clients.clone().rival(client + 1)));
    }
    running.push(tokio::spawn(clients.clone().watcher(1)));
    running.push(tokio::spawn(clients.clone().renewer(1)));
    running.push(tokio::spawn(clients.clone().indexer()));
    running.push(tokio::spawn(clients.clone().totaller()));
    running.push(tokio::spawn(clients.clone().consumer()));
    running.push(tokio::spawn(clients.clone().expirer()));
    running.push(tokio::spawn(clients.clone().custodian()));
    running.push(tokio::spawn(clients.clone().contenders()));
    running.push(tokio::spawn(clients.clone().updaters()));
    running.push(tokio::spawn(clients.clone().patchers()));
    if clients.world.config.controllers {
        running.push(tokio::spawn(clients.clone().users()));
        running.push(tokio::spawn(clients.clone().twins()));
    }
    running
}

/// Runs the clients while faults happen and replicas move. Returns the number of faults.
async fn run_under_faults(clients: &Arc<Clients>, faults: u64, only_tickets: bool) -> u64 {
    let mut running = if only_tickets { Vec::new() } else { start_clients(clients) };
    running.push(tokio::spawn(clients.clone().ticket_drawers()));
    let stop_changing = Arc::new(AtomicBool::new(false));
    let changing = if clients.world.config.controllers {
        let splitting = splitter::run(clients.world.clone(), stop_changing.clone());
        let operator = Operator::new(clients.world.clone(), stop_changing.clone());
        tokio::spawn(operator.run(tokio::spawn(splitting)))
    } else {
        tokio::spawn(Members::new(clients.world.clone(), stop_changing.clone()).run())
    };
    let faults = nemesis::disturb(&clients.world, &clients.history, faults).await;
    let calm = tokio::spawn(clients.clone().record_calm());
    stop_changing.store(true, Ordering::Relaxed);
    // Clients go on for a while in the repaired cluster, and the current move of a replica ends.
    tokio::time::sleep(Duration::from_secs(3)).await;
    match tokio::time::timeout(Duration::from_millis(SETTLING_MS_MAX), changing).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => clients.history.violation("members", error),
        Err(_) => {
            let view = clients.world.operator.snapshot(Duration::from_secs(1)).await;
            let operations = view.map(|view| view.operations).unwrap_or_default();
            let state = clients.world.control_state();
            let events = state.iter().flat_map(|state| state.events.iter().rev());
            let events = events.filter(|event| event.subject != "control").take(EVENTS_SHOWN_MAX);
            let events: Vec<String> = events.map(|event| format!("{} {}", event.subject, event.text)).collect();
            let work = state.as_ref().map(|state| (&state.moves, &state.balancing, &state.splitting.request));
            let what =
                format!("not settled after {SETTLING_MS_MAX} ms: {operations:?}, {work:?}; newest events: {events:?}");
            clients.history.violation("members", what);
        }
    }
    clients.stop.store(true, Ordering::Relaxed);
    for client in running {
        if let Err(error) = client.await {
            clients.history.violation("client", error);
        }
    }
    drop(calm.await);
    faults
}

/// Checks the final state, when no faults are left: every acknowledged write is there, on all replicas.
async fn check_final_state(clients: &Clients, only_tickets: bool) -> Result<(), Broken> {
    let limit = Duration::from_millis(RECOVERY_MS_MAX);
    clients.world.late_requests_arrived().await;
    if let Err(what) = clients.check_erasures().await {
        clients.history.violation("custody", what);
    }
    // This check comes before all reads, which would resolve locks that the recovery has to find.
    clients.check_locks(tokio::time::Instant::now() + limit).await?;
    clients.check_unfinished(tokio::time::Instant::now() + limit).await?;
    let read = |name: String| async move {
        let api = clients.first_node().ok_or("every node is down")?.within(limit);
        let deadline = tokio::time::Instant::now() + limit;
        loop {
            match api.get(CONTAINER, &name, None).await {
                Ok(found) => return Ok::<_, String>(found.and_then(|found| value_of(&found.text)).unwrap_or(0)),
                Err(error) if tokio::time::Instant::now() > deadline => {
                    return Err(format!("{name} is not served {RECOVERY_MS_MAX} ms after the last fault: {error}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    for (name, acknowledged) in clients.registers.all() {
        let value = read(name.clone()).await.map_err(|how| ("recovery", how))?;
        clients.history.note(&format!("in the end {name} = {value}"));
        clients.registers.check_read(&name, acknowledged, value).map_err(|how| ("register", how))?;
    }
    for number in 0..COUNTERS {
        let value = read(format!("counter/{number}.xml")).await.map_err(|how| ("recovery", how))?;
        clients.history.note(&format!("in the end counter {number} = {value}"));
        clients.counters.check(number, value).map_err(|how| ("counter", how))?;
    }
    let _calls = clients.calls.check().map_err(|how| ("linear", how))?;
    if !only_tickets {
        clients.check_transactions(limit).await?;
    }
    members::check_voters(&clients.world, limit).await.map_err(|how| ("members", how))?;
    collected::check(&clients.world).await.map_err(|how| ("collected", how))?;
    replicas::check(&clients.world).await.map_err(|how| ("copies", how))?;
    clients.check_keyed().await.map_err(|how| ("keyed", how))
}
