//! A commit over two shards survives the crash of any node at any step: both documents change or neither, and no lock
//! stays.
//!
//! ```text
//!  a commit waits at a crash point ─► the coordinator, a leader or a follower dies ─► the commit goes on
//!                                      by SIGKILL, or by a power cut, which loses what was not synced
//! ```
//!
//! Runs all 340 cases with `PHOENIXMLDB_LONG=1`, otherwise a sample. Needs root, `ip`, `mkfs.ext4`, loop devices and
//! `perl`. A power cut shuts down the node's own file system, which loses what was not synced.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints figures

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{drill_size, skipped, turn, until};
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

/// Longest time that a lock may stay after the crash.
const LOCKS_GONE_WITHIN: Duration = Duration::from_secs(10);

/// Cases in a run that is not long.
const SAMPLE: usize = 12;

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
    /// Has a copy of the other shard, and does not lead it.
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
    format!("env {}={} {}", crash_point::VARIABLE, point_files.display(), server_command(host, NODES))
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

    fn place(&self, name: &str) -> Place {
        let begun = Instant::now();
        let found = loop {
            let text = self.ok(&format!("locate crash {name} --json"));
            let found: serde_json::Value = serde_json::from_str(&text).unwrap();
            if found["leader"].as_str().is_some_and(|leader| !leader.is_empty()) {
                break found;
            }
            assert!(begun.elapsed() < LOCKS_GONE_WITHIN, "{name} has no leader: {text}");
        };
        Place {
            shard: found["shard"].as_u64().unwrap(),
            leader: number(found["leader"].as_str().unwrap()),
            copies: found["replicas"].as_array().unwrap().iter().map(|copy| number(copy.as_str().unwrap())).collect(),
        }
    }

    fn control_leader(&self) -> u32 {
        let begun = Instant::now();
        loop {
            let status: serde_json::Value = serde_json::from_str(&self.ok("status --json")).unwrap();
            if let Some(leader) = status["leader"].as_str().filter(|leader| !leader.is_empty()) {
                return number(leader);
            }
            assert!(begun.elapsed() < LOCKS_GONE_WITHIN, "nobody leads the control plane: {status}");
        }
    }

    /// Reads the newest version. This fails while a shard elects a leader, so it is repeated.
    fn value(&self, name: &str) -> String {
        let begun = Instant::now();
        loop {
            let (code, out, error) = self.cli(&format!("get crash {name} --consistency strong"));
            if code == 0 {
                return out.trim().to_owned();
            }
            assert!(begun.elapsed() < LOCKS_GONE_WITHIN, "{name}: {out}{error}");
        }
    }

    /// Two documents on different shards, and a node that can coordinate without a copy of the second.
    fn parties(&self) -> (String, String, u32, Place) {
        let anchor = self.place("a.xml");
        for candidate in 0.. {
            let name = format!("b{candidate}.xml");
            let other = self.place(&name);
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
        for left in std::fs::read_dir(&self.point_files).unwrap() {
            std::fs::remove_file(left.unwrap().path()).unwrap();
        }
        let (first, second, coordinator, other) = self.parties();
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
            Role::Anchor => self.place(&first).leader,
            Role::Control => self.control_leader(),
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
        let case = format!("{point}, anchor last: {is_anchor_last}, {role:?}, {crash:?}");
        let id = txn.split('@').next().unwrap();
        let gone = loop {
            // Locks are listed by the leaders of shards, so both shards need a new leader first.
            let is_led = [&first, &second].iter().all(|name| self.place(name).leader != victim);
            let (code, list, error) = self.cli("txn list");
            if is_led && code == 0 && !list.contains(id) {
                break died.elapsed();
            }
            assert!(died.elapsed() < LOCKS_GONE_WITHIN, "{case}: {list}{error}");
        };
        let seen = (self.value(&first), self.value(&second));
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
        assert_eq!((self.value(&first), self.value(&second)), seen, "{case}: after its return");
        gone
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_survives_a_crash_at_any_step() {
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
    cases.truncate(drill_size(SAMPLE, cases.len()));
    let (mut longest, mut by_role): (Duration, BTreeMap<Role, usize>) = Default::default();
    for (number, (point, role, crash)) in cases.iter().enumerate() {
        longest = longest.max(drill.case(number, *point, *role, *crash).await);
        *by_role.entry(*role).or_default() += 1;
    }
    println!("{} deaths {by_role:?}: both documents or neither, locks gone after {longest:?} at most", cases.len());
    // The replicas of the last victim may still be starting.
    until("every shard has three equal copies", || async {
        let (code, checked, _) = drill.cli("check --shards");
        assert!(!checked.contains("DIFFERENT"), "{checked}");
        code == 0 && checked.matches("3 equal").count() == 16
    })
    .await;
}
