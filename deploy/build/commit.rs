//! Build script of the programs. Sets the commit that `--version` prints.
//!
//! Takes the commit from `PHOENIXMLDB_COMMIT`, which builds from an archive set, then from git. Otherwise it is
//! `unknown`.

#![allow(clippy::print_stdout)] // how a build script talks to cargo

use std::process::Command;

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()).filter(|text| !text.is_empty())
}

fn main() {
    let given = std::env::var("PHOENIXMLDB_COMMIT").ok().filter(|commit| !commit.is_empty());
    println!(
        "cargo::rustc-env=PHOENIXMLDB_COMMIT={}",
        given.or_else(checked_out).unwrap_or_else(|| "unknown".to_owned())
    );
    println!("cargo::rerun-if-env-changed=PHOENIXMLDB_COMMIT");
    println!("cargo::rerun-if-changed=Cargo.toml");
}

/// Asks git for the commit, and tells cargo to ask again when it changes.
fn checked_out() -> Option<String> {
    let branch = git(&["symbolic-ref", "HEAD"]);
    for name in std::iter::once("HEAD").chain(branch.as_deref()) {
        // Cargo would run this script at every build if a path did not exist.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| std::path::Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=10", "HEAD"])
}
