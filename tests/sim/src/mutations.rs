//! Puts known bugs back, one by one, and runs the bug's scenario, or seeds until a rule is broken. Fails if a
//! bug goes undetected.
//!
//! This is a separate program, so that nobody can mistake a simulation with bugs for the normal one.
//! Prints one line of JSON for each bug.

use clap::Parser;
use phoenixmldb_sim::{ClusterConfig, RunConfig, run, run_and_print, scenarios};
use phoenixmldb_types::planted::{Bug, plant};
use serde::Serialize;
use std::process::ExitCode;

/// Looks for bugs that are known to be there.
#[derive(Parser)]
#[command(version)]
struct Args {
    /// Bugs to put back [default: all of them]
    #[arg(value_name = "BUG", value_parser = known)]
    bugs: Vec<Bug>,
    /// Run up to this many random seeds instead of the bug's scenario
    #[arg(long)]
    seeds: Option<u64>,
    /// Faults per run
    #[arg(long, default_value_t = 40)]
    faults: u64,
    /// Bugs looked for at the same time [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
}

fn known(name: &str) -> Result<Bug, String> {
    let all = || Bug::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", ");
    Bug::parse(name).ok_or_else(|| format!("no such bug; known are {}", all()))
}

/// The result for one bug.
#[derive(Serialize)]
struct Hunt {
    planted: &'static str,
    seeds_run: u64,
    /// The rule that was broken first. `None`: the simulation did not find the bug.
    caught_by: Option<String>,
    /// The seed that broke the rule. `None` if the bug's scenario did.
    seed: Option<u64>,
    violation: Option<String>,
}

/// A cluster that has the part in which the bug is.
fn cluster(bug: Bug) -> ClusterConfig {
    let whole = ClusterConfig { nodes: 5, controllers: true, ..ClusterConfig::default() };
    let is_in_control_plane = matches!(
        bug,
        Bug::AdmitOtherDisk
            | Bug::VoteGoesFirst
            | Bug::EndMoveUnconfirmed
            | Bug::AcceptOlderMap
            | Bug::UseUnstoredMap
            | Bug::MissingWithoutMap
            | Bug::VersionsByName
    );
    // Only the control plane ends the build of a value directory.
    if is_in_control_plane || bug == Bug::UniqueMoveTakesEntry { whole } else { ClusterConfig::default() }
}

impl Hunt {
    /// Runs a history with the bug, and returns whether it broke a rule. If so, it has to break none without the bug.
    fn attempt(&mut self, bug: Bug, history: impl Fn() -> Vec<String>) -> bool {
        plant(Some(bug));
        let violations = history();
        plant(None);
        let Some((rule, how)) = violations.first().and_then(|first| first.split_once(": ")) else { return false };
        let without = history();
        let how = if without.is_empty() { how.to_owned() } else { format!("also without the bug: {without:?}") };
        self.caught_by = without.is_empty().then(|| rule.to_owned());
        self.violation = Some(how);
        true
    }
}

/// Runs the bug's scenario, or seeds until a rule is broken.
fn hunt(bug: Bug, seeds: Option<u64>, faults: u64) -> Hunt {
    let config = RunConfig { faults, cluster: cluster(bug), ..RunConfig::default() };
    let mut hunt = Hunt { planted: bug.name(), seeds_run: 0, caught_by: None, seed: None, violation: None };
    let Some(seeds) = seeds else {
        hunt.attempt(bug, || scenarios::run(bug));
        return hunt;
    };
    for seed in 1..=seeds {
        hunt.seeds_run += 1;
        // A bug can also break assumptions of the simulation itself.
        let history = || {
            std::panic::catch_unwind(|| run(seed, config).violations)
                .unwrap_or_else(|_| vec!["panic: the run ended with a panic".to_owned()])
        };
        if hunt.attempt(bug, history) {
            hunt.seed = Some(seed);
            break;
        }
    }
    hunt
}

fn main() -> ExitCode {
    let Args { bugs, seeds, faults, jobs } = Args::parse();
    let bugs = if bugs.is_empty() { Bug::ALL.to_vec() } else { bugs };
    run_and_print(bugs, jobs, |bug| hunt(bug, seeds, faults), |hunt| hunt.caught_by.is_some())
}
