//! The three tiers of tests: `./check`, `./check --ci` and `./check --long PART`. Each includes the tests of the one before.
//!
//! A test asks here whether it runs in this tier, and at which size. Tests that are left to CI only because of their cost are
//! listed in `ci-only.txt`.

use std::io::Write;

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "1")
}

/// Whether `PHOENIXMLDB_LONG=1` asks for the long drills.
#[must_use]
pub fn is_long_run() -> bool {
    is_set("PHOENIXMLDB_LONG")
}

/// Whether `PHOENIXMLDB_CI=1`, or a long run, asks for the tests that need root, Docker or the programs of other projects.
#[must_use]
pub fn is_ci_run() -> bool {
    is_set("PHOENIXMLDB_CI") || is_long_run()
}

/// The size of a drill, such as its rounds: `short`, or in a long run `PHOENIXMLDB_DRILL_PERCENT` of `long` if that is more.
#[must_use]
pub fn drill_size(short: usize, long: usize) -> usize {
    if !is_long_run() {
        return short;
    }
    let percent: usize = std::env::var("PHOENIXMLDB_DRILL_PERCENT")
        .map_or(100, |given| given.parse().expect("PHOENIXMLDB_DRILL_PERCENT is a whole number"));
    short.max(long * percent / 100)
}

/// [`drill_size`] for the cases of a property test.
#[must_use]
pub fn cases(short: u32, long: u32) -> u32 {
    u32::try_from(drill_size(short as usize, long as usize)).unwrap_or(u32::MAX)
}

/// Reports that the current test does not run, so that `./check` counts it as skipped.
///
/// # Panics
///
/// In a long run, which skips nothing.
pub fn skipped(why: &str) {
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    assert!(!is_long_run(), "{test} is skipped in a long run: {why}");
    // Not `eprintln!`, because the test harness hides the output of tests that pass.
    std::io::stderr().write_all(format!("\nSKIPPED {test}: {why}\n").as_bytes()).expect("standard error is open");
}

/// Skips a test that `needs` root, Docker or another project's program, unless this is a CI run. Returns whether it did.
#[must_use]
pub fn left_to_ci(needs: &str) -> bool {
    let is_left = !is_ci_run();
    if is_left {
        skipped(&format!("needs {needs}; run ./check --ci"));
    }
    is_left
}

/// Skips a test that belongs to a part of the long check, unless this is a long run. Returns whether it did.
#[must_use]
pub fn left_to_long(part: &str) -> bool {
    let is_left = !is_long_run();
    if is_left {
        skipped(&format!("run ./check --long {part}"));
    }
    is_left
}
