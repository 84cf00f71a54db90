//! Build script of the programs. Sets the commit that `--version` prints.
//!
//! The commit comes from `PHOENIXMLDB_COMMIT`, for builds from a source archive, or else from git; without either it
//! is `unknown`. The dev profile reports `dev`, so that a commit does not invalidate a developer's build.

#![allow(clippy::print_stdout)] // how a build script talks to cargo

use std::process::Command;

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()).filter(|text| !text.is_empty())
}

fn main() {
    let given = std::env::var("PHOENIXMLDB_COMMIT").ok().filter(|commit| !commit.is_empty());
    let is_dev = std::env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let commit = given.or_else(|| if is_dev { Some("dev".to_owned()) } else { checked_out() });
    println!("cargo::rustc-env=PHOENIXMLDB_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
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
