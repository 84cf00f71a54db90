//! A primary and its standby during faults. A long run takes 300 seeds, or `PHOENIXMLDB_LONG_SEEDS` from `PHOENIXMLDB_SEED` on.

use super::seeds::setting;
use phoenixmldb_scale::{is_ci_run, is_long_run};
use phoenixmldb_sim::sites::{self, Trouble};
use phoenixmldb_sim::{cores, run_in_order};

#[test]
fn a_standby_stays_consistent_through_switchover_promotion_and_failback() {
    let count = if is_long_run() {
        setting("PHOENIXMLDB_LONG_SEEDS", 300)
    } else if is_ci_run() {
        8
    } else {
        2
    };
    let first = setting("PHOENIXMLDB_SEED", 1);
    let mut reports = Vec::new();
    let run = |seed| sites::run(seed, Trouble::Faults, count == 1);
    run_in_order(Vec::from_iter(first..first + count), cores(), run, |report| {
        println!("{}", serde_json::to_string(&report).unwrap());
        reports.push(report);
    });
    let failed = Vec::from_iter(reports.iter().filter(|report| !report.violations.is_empty()));
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(
        reports.iter().any(|it| it.transfers > 0 && it.standby_reads > 0 && it.faults > 0 && it.kept_containers == 3)
    );
}
