//! Runs random seeds of the simulation, and checks that a seed always gives the same history.
//!
//! `./check --sim SEED` repeats a seed that fails here. A long run takes `PHOENIXMLDB_LONG_SEEDS` seeds of each kind, from
//! `PHOENIXMLDB_SEED` on.

use phoenixmldb_scale::{is_ci_run, is_long_run};
use phoenixmldb_sim::{ClusterConfig, Report, RunConfig, cores, disasters, run, run_in_order};
use std::collections::BTreeSet;
use std::ops::Range;

/// Longest pause of a client, in milliseconds. The duration of a run depends on the number of operations.
const PAUSE_MS_MAX: u64 = 500;

/// Seeds of each kind in CI. Any change to the code changes their histories, so no fixed list would keep covering every event.
const CI_SEEDS_MIN: u64 = 4;
const CI_SEEDS_MAX: u64 = 16;

/// Seeds of each kind in a long run: as many as two slow cores finish in half an hour.
const LONG_SEEDS: u64 = 80;

pub(crate) fn setting(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |value| value.parse().unwrap())
}

fn long_run_seeds() -> Option<Range<u64>> {
    let first = setting("PHOENIXMLDB_SEED", 1);
    is_long_run().then(|| first..first + setting("PHOENIXMLDB_LONG_SEEDS", LONG_SEEDS))
}

/// How often each kind of event has happened in a run.
fn figures(report: &Report, cluster: ClusterConfig) -> Vec<(&'static str, u64)> {
    let mut figures = vec![
        ("faults", report.faults),
        ("transactions", report.transactions),
        ("updating queries", report.updates),
        ("feed events", report.feed_events),
    ];
    // The rarer events need more seeds.
    if is_ci_run() {
        figures.extend([
            ("changes of members", report.changes),
            ("installed snapshots", report.snapshots),
            ("lost logs", report.lost_logs),
            ("updates of columns", report.column_updates),
        ]);
    }
    if is_ci_run() && cluster.controllers {
        let splits = report.splits as u64;
        figures.extend([("lost disks", report.lost_disks), ("moved votes", report.moved_votes), ("splits", splits)]);
        figures.push(("unique violations", report.unique_violations as u64));
    }
    figures
}

fn missing_events(reports: &[Report], cluster: ClusterConfig) -> BTreeSet<&'static str> {
    let counted = Vec::from_iter(reports.iter().flat_map(|report| figures(report, cluster)));
    let has_happened = |event: &&str| counted.iter().any(|(other, count)| other == event && *count > 0);
    counted.iter().map(|(event, _)| *event).filter(|event| !has_happened(event)).collect()
}

/// Every seed has to keep every rule, and every kind of event has to happen in some seed. `./check` runs the first seed, and
/// CI as many as the rarer events need. Returns the first report.
#[track_caller]
fn check_every_rule(config: RunConfig) -> Report {
    let seeds = long_run_seeds().unwrap_or(if is_ci_run() { 1..CI_SEEDS_MIN + 1 } else { 1..2 });
    let mut reports = Vec::new();
    run_in_order(seeds.clone().collect(), cores(), |seed| run(seed, config), |report| reports.push(report));
    for further in Vec::from_iter(seeds.end..=CI_SEEDS_MAX).chunks(cores()) {
        if !is_ci_run() || missing_events(&reports, config.cluster).is_empty() {
            break;
        }
        run_in_order(further.to_vec(), cores(), |seed| run(seed, config), |report| reports.push(report));
    }
    let ClusterConfig { nodes, shards, controllers, .. } = config.cluster;
    let flags = format!(
        "--faults {} --pause-ms {PAUSE_MS_MAX} --nodes {nodes} --shards {shards}{}",
        config.faults,
        if controllers { " --controllers" } else { "" }
    );
    let broken = reports.iter().filter(|report| !report.violations.is_empty());
    let broken = broken.map(|report| format!("./check --sim {} {flags}: {:?}", report.seed, report.violations));
    assert_eq!(Vec::from_iter(broken), [""; 0]);
    assert_eq!(missing_events(&reports, config.cluster), BTreeSet::new(), "no seed has these events");
    reports.swap_remove(0)
}

fn config(faults: u64, cluster: ClusterConfig) -> RunConfig {
    RunConfig { faults, cluster, pause_ms_max: PAUSE_MS_MAX, ..RunConfig::default() }
}

#[test]
fn one_shard_keeps_every_rule_and_another_seed_has_another_history() {
    let config = config(5, ClusterConfig { shards: 1, ..ClusterConfig::default() });
    let first = check_every_rule(config);
    assert_eq!(run(first.seed, config), first);
    let other = run(first.seed + 1, config);
    assert_ne!(other.digest, first.digest);
    assert_eq!(other.violations, [""; 0]);
}

#[test]
fn five_nodes_keep_every_rule() {
    check_every_rule(config(8, ClusterConfig { nodes: 5, controllers: true, ..ClusterConfig::default() }));
}

#[test]
fn three_nodes_keep_every_rule_and_a_seed_replays_identically() {
    let config = config(8, ClusterConfig { shards: 2, controllers: true, ..ClusterConfig::default() });
    let first = check_every_rule(config);
    assert_eq!(run(first.seed, config), first);
}

#[test]
fn the_advice_leads_out_of_every_disaster() {
    // The later ones lose disks at the end of a split, and while votes or replicas leave a node.
    let sample = [1, 3, 30, 145, 178, 179, 183, 192];
    let seeds = BTreeSet::from_iter(long_run_seeds().into_iter().flatten().chain(sample));
    let mut reports = Vec::new();
    run_in_order(Vec::from_iter(seeds), cores(), |seed| disasters::run(seed, false), |report| reports.push(report));
    let broken: Vec<_> = reports.iter().filter(|report| !report.violations.is_empty()).collect();
    assert!(broken.is_empty(), "./check --sim SEED --disasters: {broken:#?}");
    assert!(reports.iter().any(|report| report.control_recoveries > 0 && report.lost_writes > 0));
    assert!(reports.iter().any(|report| report.oracle_restarts > report.control_recoveries));
    assert_eq!(disasters::run(1, false), reports[0], "a seed replays identically");
}
