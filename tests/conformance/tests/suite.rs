//! Runs all cases that apply to the engine. They have to pass, except for those in `known-failures.txt` and
//! `known-failures-xslt.txt`, which have to fail.
//!
//! The lists may only shrink. Without its suite a test is skipped, and says so loudly.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_conformance::locate::{suite, unpacked, xslt_suite};
use phoenixmldb_conformance::workers::{Plan, Settings, Suite, Totals, Verdict, run_all};
use phoenixmldb_conformance::{catalog, lists, xslt};
use phoenixmldb_scale::{left_to_ci, skipped};
use std::io::Write;
use std::path::{Path, PathBuf};

/// Time after which a case counts as hung, in seconds. The costliest need 20 seconds of a core, and may get a tenth of one.
const SECONDS: u64 = 480;
/// Time limit for a case that is known to fail, in seconds. Some of them fail because they take minutes.
const SECONDS_KNOWN: u64 = 5;

/// Writes directly to the terminal, because the test harness hides the output of tests that pass.
fn loud(text: &str) {
    std::io::stderr().write_all(text.as_bytes()).unwrap();
}

#[test]
fn cases_pass_unless_they_are_known_to_fail() {
    if left_to_ci("the W3C QT3 suite") {
        return;
    }
    let suite = suite(Path::new(env!("CARGO_TARGET_TMPDIR")));
    check::<catalog::Catalog>(suite, env!("CARGO_BIN_EXE_qt3"), include_str!("../known-failures.txt"));
}

#[test]
fn xslt_cases_pass_unless_they_are_known_to_fail() {
    if left_to_ci("the W3C XSLT suite") {
        return;
    }
    let suite = xslt_suite(Path::new(env!("CARGO_TARGET_TMPDIR")));
    check::<xslt::catalog::Catalog>(suite, env!("CARGO_BIN_EXE_xslt3"), include_str!("../known-failures-xslt.txt"));
}

fn check<S: Suite>(suite: Result<PathBuf, String>, program: &str, known: &str) {
    let title = S::RUNNER.to_uppercase();
    let suite = match suite {
        Ok(suite) => suite,
        Err(reason) => {
            let advice = format!("set PHOENIXMLDB_{title} to the folder of its catalog.xml");
            return skipped(&format!("needs the W3C {title} suite: {reason}; {advice}"));
        }
    };
    let known = lists::read_known(known);
    let plan = Plan::new::<S>(&suite, None, None, None).unwrap();
    let program = PathBuf::from(program);
    let (failing, passing): (Vec<_>, Vec<_>) = plan.run.iter().cloned().partition(|case| known.contains_key(case));
    let settings = Settings { program, suite, workers: 2, seconds: SECONDS };
    let mut verdicts = run_all(&settings, &passing).unwrap();
    verdicts.extend(run_all(&Settings { seconds: SECONDS_KNOWN, ..settings }, &failing).unwrap());
    let mut wrong = Vec::new();
    for (case, verdict) in &verdicts {
        let name = format!("{} {}", case.0, case.1);
        match (verdict, known.contains_key(case)) {
            (Verdict::Pass, true) => wrong.push(format!("{name} passes: take it off the list of known failures")),
            (Verdict::Fail(reason) | Verdict::Error(reason), false) => wrong.push(format!("{name}: {reason}")),
            (Verdict::Pass, false) | (Verdict::Fail(_) | Verdict::Error(_), true) => {}
        }
    }
    for (set, case) in known.keys().filter(|case| !verdicts.contains_key(*case)) {
        wrong.push(format!("{set} {case} is a known failure, but was not run"));
    }
    let totals = Totals::of(&plan, &verdicts);
    assert!(
        wrong.is_empty(),
        "{}\n{} of {} cases are not as expected:\n{}",
        totals.json(),
        wrong.len(),
        totals.run,
        wrong.join("\n")
    );
    loud(&format!("\n{title}: {}\n", totals.json()));
}

#[test]
fn an_unreadable_archive_skips_the_suite() {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("unreadable");
    std::fs::create_dir_all(&home).unwrap();
    assert!(unpacked(&home.join("absent.tar.xz"), &home).unwrap_err().contains("beside the checkout"));
    let archive = home.join("broken.tar.xz");
    std::fs::write(&archive, "no archive").unwrap();
    assert!(unpacked(&archive, &home).unwrap_err().starts_with("it is packed"));
    let left: Vec<_> = std::fs::read_dir(&home).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["broken.tar.xz"]);
}
