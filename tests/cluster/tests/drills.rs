//! The recovery drills of operators: real processes are killed, stopped and started again.
//!
//! The verdicts of `partition` and `overload` depend on the speed of the machine, and so do the default timeouts of the demo.
//! These run only in a long run.

use phoenixmldb_cluster_tests::drills::StartedByDrills;
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, SMALL_CLUSTER, alone, cli, formed, left_to_long, ok, refused, signal, turn,
};
use phoenixmldb_local::{LocalCluster, sibling};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

fn script() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/drills/rebalance-and-failover")
}

/// A program as a user starts it, whose home and working directory is `home`.
fn command_in(home: &Path, program: &Path) -> Command {
    let programs = sibling("phoenixmldb-cluster").unwrap();
    let path = format!("{}:{}", programs.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(program);
    command.env_clear().envs([("HOME", home), ("TMPDIR", home)]).env("PATH", path).current_dir(home);
    command
}

/// A demo in a home of its own. It is stopped on drop.
struct Demo(tempfile::TempDir);

impl Demo {
    fn start() -> Self {
        let demo = Self(tempfile::tempdir().unwrap());
        ok(&demo.run(&["demo", "--documents", "20"])).clear();
        demo
    }

    /// Like the user, the command finds the cluster by itself.
    fn run(&self, args: &[&str]) -> std::process::Output {
        command_in(self.0.path(), "phoenixmldb-cluster".as_ref()).args(args).output().unwrap()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        drop(self.run(&["demo", "--stop"]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_drill_kills_a_node_and_loses_nothing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    formed(&mut cluster).await;
    let _started = StartedByDrills(folder.path());
    let endpoints = cluster.endpoints().join(",");
    let command = |program: &Path, args: &[&str]| {
        let mut command = command_in(folder.path(), program);
        command.args(args).env("PHOENIXMLDB_ENDPOINTS", &endpoints);
        command
    };
    let program = Path::new("phoenixmldb-cluster");
    let run = |args: &[&str]| ok(&command(program, args).output().unwrap());
    let data = folder.path().to_str().unwrap();

    let listed = run(&["drill", "ls", "--data", data]);
    for drill in ["leadership", "pause", "failover", "add-node"] {
        assert!(listed.contains(&format!("{drill:<16}  yes ")), "{listed}");
    }
    let text = ok(&command(&script(), &["reports", "--data", data]).output().unwrap());
    assert!(text.contains("Drill rebalance on my-cluster: passed\n"), "{text}");
    let report: serde_json::Value =
        serde_json::from_str(&run(&["drill", "report", "--json", "--reports", "reports"])).unwrap();
    for (field, expected) in
        [("lostWrites", 0), ("staleReads", 0), ("clientErrors", 0), ("fewestCopies", 2), ("copies", 3)]
    {
        assert_eq!(report[field], expected, "{field}: {report}");
    }
    assert_eq!((&report["drill"], &report["verdict"]), (&"failover".into(), &"passed".into()), "{report}");
    assert!(report["acknowledgedWrites"].as_u64().unwrap() > 0, "{report}");
    assert!(report["leaderChanges"].as_u64().unwrap() > 0, "{report}");
    assert_eq!(run(&["container", "ls", "-q"]).matches("drill").count(), 0);

    // Ctrl-C while a node stands still: it goes on.
    let mut drill = command(program, &["drill", "run", "pause", "--yes", "--data", data]);
    let mut drill = drill.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut steps = BufReader::new(drill.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(steps.any(|step| step == "pause: other nodes lead all shards"));
    signal("INT", &[drill.id()]);
    let rest: Vec<String> = steps.collect();
    assert_eq!(drill.wait().unwrap().code(), Some(130), "{rest:?}");
    run(&["status", "--wait", "healthy"]);

    let broken_link = run(&["drill", "run", "broken-link", "--yes", "--data", data]);
    assert!(broken_link.contains("Drill broken-link on my-cluster: passed\n"), "{broken_link}");
    assert!(run(&["drill", "run", "split", "--yes"]).contains("Drill split on my-cluster: passed\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crowd_of_queries_causes_no_restart_election_or_loss() {
    if left_to_long("system") {
        return;
    }
    let _alone = alone().await;
    // Not the demo: on two cores, the checked load alone saturates its seven unoptimized processes and starves the drill.
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_arg("--shards", "3"));
    formed(&mut cluster).await;
    let reports = folder.path().join("reports");
    let drill = |args: &[&str]| cli(&cluster.endpoints(), &[args, &["--reports", reports.to_str().unwrap()]].concat());
    let ended = drill(&["drill", "run", "overload", "--yes"]);
    let steps = String::from_utf8_lossy(&ended.stderr);
    println!("{steps}{}", String::from_utf8_lossy(&ended.stdout));
    assert!(ok(&ended).contains("Drill overload on my-cluster: passed\n"));
    assert!(steps.contains("overload: queries are served normally again"), "{steps}");
    let report: serde_json::Value = serde_json::from_str(&ok(&drill(&["drill", "report", "--json"]))).unwrap();
    assert_eq!((&report["lostWrites"], &report["clientErrors"]), (&0.into(), &0.into()), "{report}");
    assert!(report["acknowledgedWrites"].as_u64().unwrap() > 100, "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_drill_passes_on_the_demo() {
    if left_to_long("system") {
        return;
    }
    let _alone = alone().await;
    let demo = Demo::start();
    let ended = demo.run(&["drill", "run", "all", "--yes", "--reports", "reports"]);
    println!("{}", String::from_utf8_lossy(&ended.stderr));
    let text = ok(&ended);
    println!("{text}");
    for drill in [
        "leadership",
        "rebalance",
        "restore",
        "pause",
        "failover",
        "controllers-down",
        "add-node",
        "remove-node",
        "partition",
    ] {
        assert!(text.contains(&format!("Drill {drill} on demo: passed\n")), "{drill}");
    }
    assert!(!text.contains("Drill overload") && !text.contains("Drill split"), "they run only by name");
    assert!(String::from_utf8_lossy(&ended.stderr).contains("rejects writes with NO_QUORUM"));

    let stopped = demo.run(&["demo", "--stop"]);
    let told = String::from_utf8_lossy(&stopped.stderr).into_owned();
    assert!(told.contains("7 processes"), "also those that the drills have started: {told}");
}

/// A scheduler sees by the code what has happened, and nothing else begins.
#[test]
fn the_script_ends_with_the_code_of_the_first_drill_that_fails() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("phoenixmldb-cluster");
    let run = |code: &str, args: &[&str]| {
        let text = format!("#!/bin/sh\necho \"$@\"\n[ \"$3\" != {code} ] || exit 5\n");
        // Another process writes it: a file that this one has open for a moment could not be run.
        let write = "printf %s \"$1\" > \"$0\"; chmod 755 \"$0\"";
        assert!(Command::new("sh").args(["-c", write]).arg(&program).arg(text).status().unwrap().success());
        let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
        Command::new(script()).args(args).env("PATH", path).output().unwrap()
    };
    let both = ok(&run("none", &["r", "--data", "a b"]));
    let line = |drill: &str| format!("drill run {drill} --yes --reports r --data a b\n");
    assert_eq!(both, line("rebalance") + &line("failover"));
    let failed = run("rebalance", &["r", "--data", "a b"]);
    assert_eq!((failed.status.code(), failed.stdout), (Some(5), line("rebalance").into_bytes()));
    for wrong in [&[][..], &["--yes"]] {
        let (code, told) = refused(&run("none", wrong));
        assert_eq!((code, told.as_str()), (2, "usage: rebalance-and-failover REPORTS [OPTION…]\n"));
    }
}
