//! `phoenixmldb-server`: a node with the data role, and with `--cluster` also the controller role, in one process.
//!
//! [`args`] has its flags, `phoenixmldb_process::process` the order in which a node starts.

mod args;
mod backups;
mod control_plane;
mod http_api;
mod metrics_sampler;

use args::{Configured, Program, Verb};
use clap::{CommandFactory, FromArgMatches};
use metrics_sampler::MetricsSampler;
use phoenixmldb_allocator::{TrackingAllocator, release_freed_memory};
use phoenixmldb_http::MetricsHistory;
use phoenixmldb_node::{DataNode, DataNodeConfig, Environment, ScrubReport, raise_priority};
use phoenixmldb_process::ports::dispatch::HttpServices;
use phoenixmldb_process::process::DataRole;
use phoenixmldb_process::program::{check_processor, end_on_fatal, finish, parse_args, print_error, start_log};
use phoenixmldb_process::reporter::{DataReport, RepairReport};
use phoenixmldb_process::signals::Signals;
use phoenixmldb_process::{Process, StartError, standalone};
use phoenixmldb_runtime::sizing::Sizing;
use std::process::ExitCode;
use std::sync::Arc;

#[global_allocator]
static ALLOCATOR: TrackingAllocator = TrackingAllocator;

const PROGRAM: &str = "phoenixmldb-server";

fn main() -> ExitCode {
    let matches = parse_args(Program::command());
    let program = Program::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let Some(Verb::Completion(completion)) = &program.verb {
        return phoenixmldb_usage::print_completion(completion, Program::command());
    }
    if let Some(Verb::Config(verb)) = &program.verb {
        let shown = matches.subcommand_matches("config").and_then(|config| config.subcommand_matches("show"));
        return match phoenixmldb_config::run(verb, |flags| flags.rows(shown.unwrap_or(&matches))) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => refused(&error),
        };
    }
    check_processor(PROGRAM);
    let resolved = match program.flags.resolve() {
        Ok(resolved) => resolved,
        Err(error) => return refused(&error),
    };
    let sizing = resolved.sizing;
    sizing.install();
    // Client calls wait for these threads. Queries lower the priority of theirs while they run.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(sizing.cores)
        .on_thread_start(raise_priority)
        .enable_all()
        .build();
    let mut raft = tokio::runtime::Builder::new_multi_thread();
    // With the slot, the first group of a round would send its message before the others have run.
    #[cfg(tokio_unstable)]
    raft.disable_lifo_slot();
    let raft = raft
        .worker_threads(sizing.raft_threads)
        .thread_name("raft")
        .on_thread_start(raise_priority)
        .enable_all()
        .build();
    let (Ok(runtime), Ok(raft)) = (runtime, raft) else {
        print_error(PROGRAM, "cannot start the runtime threads", "raise the limits on threads and open files");
        return ExitCode::FAILURE;
    };
    let Ok(signals) = runtime.block_on(async { Signals::listen() }) else {
        print_error(PROGRAM, "cannot install signal handlers", "raise the limit on open files");
        return ExitCode::FAILURE;
    };
    let config = program.flags.configure(resolved, &matches, raft.handle());
    start_log(&config.log);
    config.notes.iter().for_each(|note| tracing::warn!("{note}"));
    let ended = if config.process.data_role {
        runtime.block_on(run(config, signals))
    } else {
        runtime.block_on(standalone::run(config.process, signals))
    };
    finish(PROGRAM, ended)
}

/// Prints the error of a wrong command line, environment or file.
fn refused(error: &phoenixmldb_config::ConfigError) -> ExitCode {
    print_error(PROGRAM, &error.to_string(), "");
    ExitCode::from(2)
}

/// Waits for the open transactions of a stopping node, for as long as the shutdown timeout allows.
async fn drain_transactions(node: &DataNode, process: &Process) {
    tracing::info!("waiting up to {:?} for open transactions to finish", process.config().shutdown_timeout);
    if tokio::time::timeout_at(process.shutdown_deadline(), node.transactions_finished()).await.is_err() {
        tracing::warn!("rolling back the transactions that are still open; to wait longer, raise --shutdown-timeout");
    }
}

fn log_sizing(sizing: &Sizing) {
    let Sizing { cores, raft_threads, compaction_jobs, builders, .. } = *sizing;
    tracing::info!(
        cores,
        raft_threads,
        compaction_jobs,
        builders,
        block_cache_mib = sizing.block_cache_bytes >> 20,
        document_cache_mib = sizing.document_cache_bytes >> 20,
        "sized for this machine"
    );
}

async fn run(config: Configured, mut signals: Signals) -> Result<(), StartError> {
    let mut process = Process::start(config.process).await?;
    log_sizing(&config.sizing);
    let membership = tokio::select! {
        found = process.find_cluster() => Some(found?),
        () = signals.came() => None,
    };
    let Some(membership) = membership else {
        process.stop(None).await;
        return Ok(());
    };
    let on_fatal = end_on_fatal(process.corruption());
    let groups = process.open_groups(&membership, on_fatal.clone())?;
    let controller = process.start_controller(&groups, &membership).await?;
    let link = process.link(&membership, controller.get().is_some());
    let storage_error = |fault: phoenixmldb_node::StateFault| StartError::Storage(fault.to_string());
    let has_found_corruption = process.corruption().reason().is_some();
    let environment = Environment::open(
        &process.config().data,
        config.sizing,
        process.descriptors().for_documents(),
        has_found_corruption,
    )
    .map_err(storage_error)?;
    let node_config = DataNodeConfig {
        name: process.own().name.clone(),
        cluster_id: membership.cluster_id.clone(),
        data: process.config().data.clone(),
        groups: groups.clone(),
        clock: process.config().clock.clone(),
        map: link.map(),
        control: Arc::new(control_plane::Control(link.clone())),
        comparisons: Arc::new(control_plane::Control(link.clone())),
        transaction_bytes_max: config.txn_max_bytes,
        slow_query: config.slow_query,
        auto_index: config.auto_index,
        query_limits: config.query_limits,
        media_type_of: phoenixmldb_http::media_type_of,
        on_fatal,
    };
    let node = DataNode::start(node_config, environment);
    node.set_site_dialer(Box::new(|address, authorities| {
        phoenixmldb_client::site_channel(address, authorities).map(Into::into)
    }));
    node.start_process_threads(release_freed_memory).map_err(storage_error)?;
    let (metrics, load) = (node.metrics().clone(), node.metrics().clone());
    let probe = Arc::new(move || {
        // Read first, so that a finding from before a replacement is never reported after it.
        let ScrubReport { finding, is_repairing, obstacle, repaired, replacements, acquittals } = load.scrub_report();
        let repair = RepairReport { finding, is_repairing, obstacle, repaired, replacements, acquittals };
        let corruption = load.corruption();
        let backups = load.backups();
        let (load, groups) = load.load();
        let failed_thread_starts = phoenixmldb_node::failed_thread_starts();
        DataReport { load, groups, corruption, repair, failed_thread_starts, backups }
    });
    let history = Arc::new(MetricsHistory::new(process.own().name.to_string()));
    let data_role = DataRole {
        metrics: Arc::new(move || metrics.families()),
        add_client_services: &|routes| node.add_client_services(routes),
        add_peer_services: &|routes| node.add_peer_services(routes),
        http_api: Some(&|services| {
            let backups = backups::service(config.backups.clone(), services.calls.clone());
            let api = http_api::handler(services, &node, history.clone());
            HttpServices { grpc: api.grpc.merge(backups), ..api }
        }),
    };
    let view = process.serve(&groups, &membership, controller, &link, data_role)?;
    let sampler =
        MetricsSampler { history, view, counters: node.counters().clone(), clock: process.config().clock.clone() };
    let ticker = groups.ticker();
    let sample = move |sampler: MetricsSampler| sampler.run(move |period_ms| ticker.tick(period_ms));
    tokio::spawn(groups.incidents().supervise("metrics history", sampler, sample));
    let (readiness, mut map) = (process.readiness().clone(), link.map());
    let serving = async {
        readiness.set_waiting("waiting for the control plane");
        // As long as there is no cluster map, the link gives the reason.
        drop(map.wait_for(Option::is_some).await);
        let waiting = |reason: &str| readiness.set_waiting(reason);
        loop {
            node.wait_serving(&waiting).await;
            readiness.ready_until_cut_off(&groups).await;
        }
    };
    let until_resigned = async {
        tokio::select! { () = serving => {}, () = signals.came() => {} }
        process.drain().await;
        // Open transactions depend on the background tasks, which for example release the locks of failed commits.
        let has_transactions = node.refuse_new_transactions();
        if !has_transactions {
            node.stop_background_tasks();
        }
        // Leadership moves first, because a supervisor may kill the process before the transactions finish.
        process.resign(&groups).await;
        if has_transactions {
            drain_transactions(&node, &process).await;
            node.stop_background_tasks();
        }
    };
    tokio::select! {
        () = process.run_link(&link, &groups, probe) => {}
        error = process.until_conflict(&membership) => return Err(error),
        () = until_resigned => {}
    }
    link.send_last_heartbeat().await;
    process.stop(Some(&groups)).await;
    Ok(())
}
