//! The scenarios of `./check --mutations`, without their bugs.

use phoenixmldb_sim::scenarios;
use phoenixmldb_types::planted::Bug;

#[test]
fn the_scenario_of_every_planted_bug_passes_without_it() {
    let results: Vec<_> = Bug::ALL.iter().filter_map(|bug| Some((bug.name(), scenarios::run(*bug)?))).collect();
    assert!(!results.is_empty());
    let failed: Vec<_> = results.iter().filter(|(_, violations)| !violations.is_empty()).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}
