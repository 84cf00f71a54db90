//! Runs seeds and prints one line of JSON for each. Fails if a rule was broken. `mutations.rs` is the other program.

use clap::Parser;
use phoenixmldb_sim::{ClusterConfig, RunConfig, disasters, run, run_and_print, sites};
use std::process::ExitCode;

/// Simulates a cluster under faults.
#[derive(Parser)]
#[command(version)]
struct Args {
    /// First seed
    seed: u64,
    /// How many seeds
    #[arg(long, default_value_t = 1)]
    count: u64,
    /// Faults per run
    #[arg(long, default_value_t = 40)]
    faults: u64,
    /// Data nodes
    #[arg(long, default_value_t = 3)]
    nodes: u64,
    /// Shards
    #[arg(long, default_value_t = 3)]
    shards: u32,
    /// Longest pause of a client between two operations, in milliseconds
    #[arg(long, default_value_t = 60)]
    pause_ms: u64,
    /// With the control plane, and an operator who removes, drains and rebuilds nodes
    #[arg(long)]
    controllers: bool,
    /// Run only the clients of hot counters, whose commits are chained
    #[arg(long)]
    tickets: bool,
    /// Destroy disks, including majorities, and follow the advice of `status`; the seed chooses the cluster
    #[arg(long, conflicts_with_all = ["faults", "nodes", "shards", "pause_ms", "controllers", "tickets"])]
    disasters: bool,
    /// Simulate a primary and its standby, with a switchover, a promotion and a failback
    #[arg(long, conflicts_with_all = ["faults", "nodes", "shards", "pause_ms", "controllers", "tickets", "disasters"])]
    sites: bool,
    /// Seeds at the same time [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Print every event on standard error, and what the nodes log, by the filter in RUST_LOG
    #[arg(long)]
    verbose: bool,
}

impl Args {
    fn config(&self) -> RunConfig {
        let Self { nodes, shards, controllers, .. } = *self;
        let cluster = ClusterConfig { nodes, shards, controllers, ..ClusterConfig::default() };
        RunConfig {
            faults: self.faults,
            cluster,
            pause_ms_max: self.pause_ms,
            only_tickets: self.tickets,
            verbose: self.verbose,
        }
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    if args.verbose {
        let log = tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env());
        log.with_writer(std::io::stderr).with_ansi(false).without_time().init();
    }
    let seeds = (args.seed..args.seed + args.count).collect();
    if args.sites {
        let run = |seed| sites::run(seed, sites::Trouble::Faults, args.verbose);
        return run_and_print(seeds, args.jobs, run, |report| report.violations.is_empty());
    }
    if args.disasters {
        return run_and_print(
            seeds,
            args.jobs,
            |seed| disasters::run(seed, args.verbose),
            |report| report.violations.is_empty(),
        );
    }
    run_and_print(seeds, args.jobs, |seed| run(seed, args.config()), |report| report.violations.is_empty())
}
