//! Runs many seeds of the simulation, and checks that a seed always gives the same history.
//!
//! `./check --sim SEED` repeats a seed that fails here. `PHOENIXMLDB_LONG=1` runs a thousand seeds of each kind,
//! or as many as `PHOENIXMLDB_LONG_SEEDS` says.

#![allow(clippy::print_stdout)] // long runs report their figures

use phoenixmldb_sim::{ClusterConfig, RunConfig, cores, disasters, run, run_in_order};
use std::collections::BTreeSet;

/// Longest pause of a client, in milliseconds. The duration of a run depends on the number of operations.
const PAUSE_MS_MAX: u64 = 500;

/// The number of seeds of each kind, if this is a long run.
fn long_run_seeds() -> Option<u64> {
    let count =
        std::env::var("PHOENIXMLDB_LONG_SEEDS").map_or(1_000, |count| count.parse().expect("a number of seeds"));
    phoenixmldb_scale::is_long_run().then_some(count)
}

/// Runs the first seeds on all cores: `seeds`, or a thousand in a long run. Every seed has to keep every rule, and
/// everything that is counted has to happen in some seed.
#[track_caller]
fn check_every_rule(seeds: u64, faults: u64, cluster: ClusterConfig, again: &str) {
    let seeds = long_run_seeds().unwrap_or(seeds);
    let (mut broken, mut total, mut lost_disks, mut moved_votes) = (Vec::new(), [0_u64; 9], 0, 0);
    let mut splits = 0;
    let work = |seed| run(seed, RunConfig { faults, cluster, pause_ms_max: PAUSE_MS_MAX, ..RunConfig::default() });
    run_in_order((1..=seeds).collect(), cores(), work, |report| {
        let figures = [
            report.faults,
            report.answered,
            report.transactions,
            report.changes,
            report.snapshots,
            report.lost_logs,
            report.feed_events,
            report.updates,
            report.column_updates,
        ];
        total.iter_mut().zip(figures).for_each(|(total, figure)| *total += figure);
        (lost_disks, moved_votes) = (lost_disks + report.lost_disks, moved_votes + report.moved_votes);
        splits += report.splits;
        if !report.violations.is_empty() {
            broken.push(format!(
                "./check --sim {} --faults {faults} --pause-ms {PAUSE_MS_MAX}{again}: {:?}",
                report.seed, report.violations
            ));
        }
    });
    let [faults, answers, transactions, changes, snapshots, lost_logs, feed_events, updates, column_updates] = total;
    println!(
        "{seeds} seeds, {faults} faults, {answers} answers, {transactions} transactions, {changes} changes of members, \
         {snapshots} snapshots installed, {lost_logs} lost logs, {lost_disks} lost disks, {moved_votes} moved votes, \
         {splits} splits, {feed_events} feed events, {updates} updating queries, {column_updates} updates of columns"
    );
    assert_eq!(broken, Vec::<String>::new());
    let has_happened =
        !total.contains(&0) && (!cluster.controllers || (lost_disks > 0 && moved_votes > 0 && splits > 0));
    assert!(has_happened, "something never happened");
}

#[test]
fn one_shard_keeps_every_rule_over_many_seeds() {
    check_every_rule(6, 5, ClusterConfig { shards: 1, ..ClusterConfig::default() }, " --shards 1");
}

#[test]
fn a_cluster_keeps_every_rule_over_many_seeds() {
    let cluster = ClusterConfig { nodes: 5, shards: 3, controllers: true, ..ClusterConfig::default() };
    check_every_rule(8, 8, cluster, " --nodes 5 --controllers");
}

#[test]
fn three_nodes_keep_every_rule_when_disks_are_lost() {
    let cluster = ClusterConfig { shards: 2, controllers: true, ..ClusterConfig::default() };
    check_every_rule(8, 8, cluster, " --shards 2 --controllers");
}

#[test]
fn a_seed_always_gives_the_same_history() {
    let cluster = ClusterConfig { nodes: 5, controllers: true, ..ClusterConfig::default() };
    let with_controllers = RunConfig { faults: 8, cluster, pause_ms_max: PAUSE_MS_MAX, ..RunConfig::default() };
    for config in [RunConfig { faults: 8, ..RunConfig::default() }, with_controllers] {
        let [first, again, other] = [7, 7, 8].map(|seed| run(seed, config));
        assert_eq!(again, first);
        assert_ne!(other.digest, first.digest);
        assert_eq!([first.violations, other.violations].concat(), Vec::<String>::new());
    }
}

#[test]
fn the_advice_leads_out_of_every_disaster() {
    // The later ones lose disks at the end of a split, and while votes or replicas leave a node.
    let sample = [1, 3, 30, 145, 178, 179, 183, 192];
    let seeds = BTreeSet::from_iter((1..=long_run_seeds().unwrap_or(0) / 2).chain(sample));
    let mut reports = Vec::new();
    run_in_order(Vec::from_iter(seeds), cores(), |seed| disasters::run(seed, false), |report| reports.push(report));
    let broken: Vec<_> = reports.iter().filter(|report| !report.violations.is_empty()).collect();
    assert!(broken.is_empty(), "./check --sim SEED --disasters: {broken:#?}");
    assert!(reports.iter().any(|report| report.control_recoveries > 0 && report.lost_writes > 0));
    assert!(reports.iter().any(|report| report.oracle_restarts > report.control_recoveries));
    assert_eq!(disasters::run(1, false), reports[0], "a seed replays identically");
}
