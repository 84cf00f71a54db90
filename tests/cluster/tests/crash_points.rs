//! A commit over two shards survives the crash of any node at any step: both documents change or neither, and no lock
//! stays.
//!
//! ```text
//!  a commit waits at a crash point ─► the coordinator, a leader or a follower dies ─► the commit goes on
//!                                      by SIGKILL, or by a power cut, which loses what was not synced
//! ```
//!
//! Each run draws a sample of the 340 cases; a long run with `PHOENIXMLDB_DRILL_PERCENT=680` has them all. Needs root,
//! `ip`, `mkfs.ext4`, loop devices and `perl`. A power cut shuts down the node's own file system.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints figures

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, drill_size, is_long_run, left_to_ci, skipped, turn, until};
use phoenixmldb_types::crash_point;
use rand::seq::SliceRandom;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::time::Instant;

/// Nodes with both roles. With five, coordinator, leaders and followers can be different nodes.
const NODES: u32 = 5;

/// The host of the clients.
const CLIENT: u32 = NODES + 1;

/// Longest time that a lock may stay after the crash, in a long run.
const LOCKS_GONE_WITHIN: Duration = Duration::from_secs(10);

/// Cases in CI, and in a long run.
const SHORT_SAMPLE: usize = 3;
const LONG_SAMPLE: usize = 50;

/// The crash points of a commit: in its coordinator, in the leader of a shard that it changes, and in any copy of one.
const CRASH_POINTS: [&str; 24] = [
    "before-prepare-anchor",
    "after-prepare-anchor",
    "before-prepare-other",
    "after-prepare-other",
    "before-timestamp",
    "after-timestamp",
    "before-refresh",
    "after-refresh",
    "before-decide",
    "after-decide",
    "before-answer",
    "before-resolve-other",
    "after-resolve-other",
    "before-resolve-anchor",
    "after-resolve-anchor",
    "proposing-prepare",
    "applied-prepare",
    "proposing-decide",
    "applied-decide",
    "proposing-resolve",
    "applied-resolve",
    "applying-prepare",
    "applying-decide",
    "applying-resolve",
];

/// The crash points of a commit without reads to validate, in which the anchor commits last.
const ANCHOR_LAST_CRASH_POINTS: [&str; 10] = [
    "before-prepare-other",
    "after-prepare-other",
    "before-commit",
    "after-commit",
    "proposing-commit",
    "applied-commit",
    "applying-commit",
    "before-answer",
    "before-resolve-other",
    "before-resolve-anchor",
];

#[derive(Clone, Copy, Debug)]
struct CrashPoint {
    name: &'static str,
    is_anchor_last: bool,
}

/// The node that crashes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Role {
    Coordinator,
    /// Leads the shard with the transaction's record.
    Anchor,
    /// Leads the other shard.
    Leader,
    /// Has a replica of the other shard, and does not lead it.
    Follower,
    /// Leads the control plane.
    Control,
}

impl Role {
    const ALL: [Self; 5] = [Self::Coordinator, Self::Anchor, Self::Leader, Self::Follower, Self::Control];
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Crash {
    Kill,
    PowerCut,
}

/// The command that starts a server which can be held at crash points.
fn server_with_crash_points(host: u32, point_files: &Path) -> String {
    let timeouts = if is_long_run() { &[] } else { LONG_TIMEOUTS };
    let server = server_command(host, NODES, &[timeouts, &["--shards", "5"]].concat());
    format!("env {}={} {server}", crash_point::VARIABLE, point_files.display())
}

/// The command line of a client that knows all nodes.
fn client() -> String {
    let nodes: Vec<String> = (1..=NODES).map(|n| format!("node{n}:5432")).collect();
    format!("env PHOENIXMLDB_ENDPOINTS={} phoenixmldb-cluster", nodes.join(","))
}

/// Where a document is.
struct Place {
    shard: u64,
    leader: u32,
    copies: Vec<u32>,
}

fn number(node: &str) -> u32 {
    node.strip_prefix("node").unwrap().parse().unwrap()
}

struct Drill {
    hosts: Hosts,
    point_files: PathBuf,
}

impl Drill {
    fn cli(&self, line: &str) -> (i32, String, String) {
        self.hosts.run(CLIENT, &format!("{} {line}", client()))
    }

    fn ok(&self, line: &str) -> String {
        let (code, out, error) = self.cli(line);
        assert_eq!(code, 0, "{line}: {out}{error}");
        out
    }

    /// Repeats a command until it succeeds with an output that `accepts` likes, because elections may be under way.
    async fn until_answer(&self, line: &str, accepts: impl Fn(&str) -> bool) -> String {
        let mut answer = String::new();
        until(&format!("an answer to {line}"), || {
            let (code, out, _) = self.cli(line);
            answer = out;
            std::future::ready(code == 0 && accepts(&answer))
        })
        .await;
        answer
    }

    /// The JSON output of a command, once it names a leader that is `wanted`.
    async fn until_led(&self, line: &str, wanted: impl Fn(u32) -> bool) -> serde_json::Value {
        let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        let is_led = |text: &str| parse(text)["leader"].as_str().is_some_and(|it| !it.is_empty() && wanted(number(it)));
        parse(&self.until_answer(&format!("{line} --json"), is_led).await)
    }

    async fn place(&self, name: &str) -> Place {
        let found = self.until_led(&format!("locate crash {name}"), |_| true).await;
        Place {
            shard: found["shard"].as_u64().unwrap(),
            leader: number(found["leader"].as_str().unwrap()),
            copies: found["replicas"].as_array().unwrap().iter().map(|copy| number(copy.as_str().unwrap())).collect(),
        }
    }

    async fn control_leader(&self) -> u32 {
        number(self.until_led("status", |_| true).await["leader"].as_str().unwrap())
    }

    /// The newest version of a document.
    async fn value(&self, name: &str) -> String {
        self.until_answer(&format!("get crash {name} --consistency strong"), |_| true).await.trim().to_owned()
    }

    /// Two documents on different shards, and a node that can coordinate without a replica of the second.
    async fn parties(&self) -> (String, String, u32, Place) {
        let anchor = self.place("a.xml").await;
        for candidate in 0.. {
            let name = format!("b{candidate}.xml");
            let other = self.place(&name).await;
            let coordinator = (1..=NODES).find(|n| !other.copies.contains(n) && *n != anchor.leader);
            if other.shard != anchor.shard
                && other.leader != anchor.leader
                && let Some(coordinator) = coordinator
            {
                return ("a.xml".to_owned(), name, coordinator, other);
            }
        }
        unreachable!("names do not end");
    }

    async fn case(&mut self, number: usize, point: CrashPoint, role: Role, crash: Crash) -> Duration {
        let CrashPoint { name: point, is_anchor_last } = point;
        let case = format!("{point}, anchor last: {is_anchor_last}, {role:?}, {crash:?}");
        println!("{case}");
        for left in std::fs::read_dir(&self.point_files).unwrap() {
            std::fs::remove_file(left.unwrap().path()).unwrap();
        }
        let (first, second, coordinator, other) = self.parties().await;
        let old = format!("<v>{number}</v>");
        for name in [&first, &second] {
            self.ok(&format!("put crash {name} <<E\n{old}\nE"));
        }
        let endpoint = format!("--endpoint node{coordinator}:5432");
        let txn = loop {
            let txn = self.ok(&format!("{endpoint} -q txn begin --isolation serializable")).trim().to_owned();
            if txn.ends_with(&format!("@node{coordinator}")) {
                break txn;
            }
            self.ok(&format!("txn abort {txn}"));
        };
        // Only a read of a document that the transaction does not write has to be validated.
        let read = if is_anchor_last { &second } else { "read.xml" };
        self.ok(&format!("txn get {txn} crash {read}"));
        let new = format!("<v>{number}-new</v>");
        for name in [&first, &second] {
            self.ok(&format!("txn put {txn} crash {name} <<E\n{new}\nE"));
        }
        std::fs::File::create(self.point_files.join(point)).unwrap();
        let commit = format!("{} txn commit {txn}", client());
        let commit = self.hosts.command(CLIENT, &commit).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let commit = commit.unwrap();
        until(&format!("{point} is reached"), || async { self.point_files.join(format!("{point}.reached")).exists() })
            .await;
        let victim = match role {
            Role::Coordinator => coordinator,
            Role::Anchor => self.place(&first).await.leader,
            Role::Control => self.control_leader().await,
            Role::Leader => other.leader,
            Role::Follower => *other.copies.iter().find(|n| **n != other.leader).unwrap(),
        };
        match crash {
            Crash::Kill => self.hosts.kill(victim),
            Crash::PowerCut => self.hosts.cut_power(victim),
        }
        let died = Instant::now();
        std::fs::File::create(self.point_files.join(format!("{point}.go"))).unwrap();
        let told = commit.wait_with_output().unwrap();
        let id = txn.split('@').next().unwrap();
        // Locks are listed by the leaders of shards, so both shards need a new leader first.
        for name in [&first, &second] {
            self.until_led(&format!("locate crash {name}"), |leader| leader != victim).await;
        }
        self.until_answer("txn list", |list| !list.contains(id)).await;
        let gone = died.elapsed();
        assert!(!is_long_run() || gone < LOCKS_GONE_WITHIN, "{case}: the locks have stayed for {gone:?}");
        let seen = (self.value(&first).await, self.value(&second).await);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let told_of = format!("{case}: told {:?} {}{}", told.status.code(), text(&told.stdout), text(&told.stderr));
        assert_eq!(seen.0, seen.1, "{told_of}");
        // A client that was told that the outcome is unknown may find either. The other two answers are promises.
        if told.status.success() {
            assert_eq!(seen.0, new, "{told_of}");
        } else if text(&told.stderr).contains("was rolled back") {
            assert_eq!(seen.0, old, "{told_of}");
        }
        self.hosts.start(victim, &server_with_crash_points(victim, &self.point_files));
        // A node that was away only briefly still counts as healthy by the last heartbeat before its crash.
        let ready = format!("--endpoint node{victim}:5432 ready");
        until(&format!("{case}: node{victim} is ready"), || async { self.cli(&ready).0 == 0 }).await;
        self.hosts.recovered().await;
        // A leader notes a finished commit in memory first. If the leadership returns before that is logged, the record
        // is listed again until recovery has repeated the last step.
        let is_finished = || async { !self.ok("txn list").contains(id) };
        until(&format!("{case}: nothing is left after its return"), is_finished).await;
        assert_eq!((self.value(&first).await, self.value(&second).await), seen, "{case}: after its return");
        gone
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_survives_a_crash_at_any_step() {
    if left_to_ci("root, for namespaces and loop devices") {
        return;
    }
    let _turn = turn().await;
    let hosts = Hosts::new(CLIENT).filter(|hosts| (1..=NODES).all(|n| hosts.make_disk(n)));
    let Some(hosts) = hosts else {
        return skipped("network namespaces or loop devices cannot be made here (needs root, ip, mkfs.ext4)");
    };
    let point_files = hosts.folder().join("points");
    std::fs::create_dir(&point_files).unwrap();
    let mut drill = Drill { hosts, point_files };
    for n in 1..=NODES {
        let line = server_with_crash_points(n, &drill.point_files);
        drill.hosts.start(n, &line);
    }
    drill.hosts.healthy().await;
    drill.ok("container create crash");
    drill.ok("put crash read.xml <<E\n<v/>\nE");
    let mut cases = Vec::new();
    let points = CRASH_POINTS.map(|name| CrashPoint { name, is_anchor_last: false }).into_iter();
    for point in points.chain(ANCHOR_LAST_CRASH_POINTS.map(|name| CrashPoint { name, is_anchor_last: true })) {
        for role in Role::ALL {
            cases.extend([(point, role, Crash::Kill), (point, role, Crash::PowerCut)]);
        }
    }
    cases.shuffle(&mut rand::rng());
    cases.truncate(drill_size(SHORT_SAMPLE, LONG_SAMPLE));
    let (mut longest, mut by_role): (Duration, BTreeMap<Role, usize>) = Default::default();
    for (number, (point, role, crash)) in cases.iter().enumerate() {
        longest = longest.max(drill.case(number, *point, *role, *crash).await);
        *by_role.entry(*role).or_default() += 1;
    }
    println!("{} deaths {by_role:?}: both documents or neither, locks gone after {longest:?} at most", cases.len());
    // The replicas of the last victim may still be starting.
    drill.hosts.until_replicas_are_equal().await;
}
