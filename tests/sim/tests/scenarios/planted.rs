//! The scenarios of the planted bugs. CI runs `./check --mutations`, because a change to the product can leave a scenario
//! passing with its bug.

use phoenixmldb_sim::{cores, run_in_order, scenarios};
use phoenixmldb_types::planted::Bug;
use std::process::Command;

#[test]
fn the_scenario_of_every_planted_bug_passes_without_it() {
    let bugs = Bug::ALL.to_vec();
    run_in_order(bugs, cores(), |bug| (bug, scenarios::run(bug)), |(bug, found)| assert_eq!(found, [""; 0], "{bug:?}"));
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only builds with debug assertions contain the planted bugs")]
fn the_scenario_of_every_planted_bug_fails_with_it() {
    let output = Command::new(env!("CARGO_BIN_EXE_phoenixmldb-mutations")).env("RUST_BACKTRACE", "0").output().unwrap();
    let results = String::from_utf8(output.stdout).unwrap();
    let missed: Vec<_> = results.lines().filter(|result| result.contains(r#""caught_by":null"#)).collect();
    assert!(output.status.success(), "{}: {missed:#?}", output.status);
    assert_eq!(results.lines().count(), Bug::ALL.len());
}
