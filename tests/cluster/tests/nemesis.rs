//! Transactions during faults: processes are killed, paused or lose power, and networks are slow, lossy or cut in one
//! direction. Clients may only see what is possible, and all replicas have to be equal in the end.
//!
//! Lasts 15 seconds, and seven minutes in a long run; `PHOENIXMLDB_DRILL_SECONDS` sets another time.
//! Needs network namespaces, `nft`, TUN and loop devices, `mkfs.ext4` and `perl`.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints figures

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, drill_size, is_long_run, left_to_ci, signal, skipped, turn_or_alone_if_long, until, within,
};
use rand::RngExt;
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;
use tokio::time::Instant;

/// Longest delay of a packet, without its variation. With more, elections never end.
const DELAY_MS_MAX: u64 = 200;

struct Size {
    /// Nodes with both roles. The clients have the next host, so that no fault hits them.
    nodes: u32,
    flags: Vec<&'static str>,
    clients: u32,
    /// How long a fault lasts, in milliseconds.
    fault_ms: Range<u64>,
    /// Time between two faults, for elections, catching up, and load without faults.
    breather: Duration,
    /// Longest time that a lock may stay after the last commit.
    locks_gone_within: Duration,
}

impl Size {
    /// Faults outlast the election timeout. No time limit is tested.
    fn short() -> Self {
        Self {
            nodes: 3,
            flags: [LONG_TIMEOUTS, &["--shards", "3"]].concat(),
            clients: 3,
            fault_ms: 900..1_500,
            breather: Duration::from_millis(800),
            locks_gone_within: Duration::from_secs(60),
        }
    }

    fn long() -> Self {
        Self {
            nodes: 5,
            flags: Vec::new(),
            clients: 10,
            fault_ms: 500..6_000,
            breather: Duration::from_secs(3),
            locks_gone_within: Duration::from_secs(10),
        }
    }

    fn server_command(&self, host: u32) -> String {
        server_command(host, self.nodes, &self.flags)
    }
}

fn seconds() -> u64 {
    if let Ok(given) = std::env::var("PHOENIXMLDB_DRILL_SECONDS") {
        return given.parse().unwrap();
    }
    drill_size(15, 420) as u64
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Fault {
    Kill,
    /// Loses what was not synced.
    PowerCut,
    Pause,
    DeafToOne,
    DeafToAll,
    Loss,
    /// Packets that the host sends arrive late and in another order.
    Far,
}

const FAULTS: [Fault; 7] =
    [Fault::Kill, Fault::PowerCut, Fault::Pause, Fault::DeafToOne, Fault::DeafToAll, Fault::Loss, Fault::Far];

async fn disturb(hosts: &mut Hosts, size: &Size, fault: Fault) {
    let (host, step, lasts_ms) = {
        let mut rng = rand::rng();
        (rng.random_range(1..=size.nodes), rng.random_range(1..size.nodes), rng.random_range(size.fault_ms.clone()))
    };
    let other = (host - 1 + step) % size.nodes + 1;
    let lasts = Duration::from_millis(lasts_ms);
    println!("{}: node{host} {fault:?} for {lasts_ms} ms (node{other})", jiff::Timestamp::now());
    match fault {
        Fault::Kill | Fault::PowerCut => {
            match fault {
                Fault::Kill => hosts.kill(host),
                _ => hosts.cut_power(host),
            }
            tokio::time::sleep(lasts).await;
            hosts.start(host, &size.server_command(host));
        }
        Fault::Pause => {
            signal("STOP", &[hosts.pid(host)]);
            tokio::time::sleep(lasts).await;
            signal("CONT", &[hosts.pid(host)]);
        }
        Fault::DeafToOne | Fault::DeafToAll | Fault::Loss => {
            let from = (fault == Fault::DeafToOne).then_some(other);
            hosts.drop_packets(host, from, if fault == Fault::Loss { 30 } else { 100 });
            tokio::time::sleep(lasts).await;
            hosts.heal(host);
        }
        Fault::Far => {
            let before = hosts.packets_delayed();
            hosts.delay_packets(host, Duration::from_millis(rand::rng().random_range(10..DELAY_MS_MAX)));
            tokio::time::sleep(lasts).await;
            until("a packet takes the long way", || std::future::ready(hosts.packets_delayed() > before)).await;
            hosts.heal(host);
        }
    }
    for host in 1..=size.nodes {
        assert!(!hosts.has_ended(host), "node{host} has ended: {}", std::fs::read_to_string(hosts.log(host)).unwrap());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_keep_their_isolation_under_faults() {
    if left_to_ci("root, for namespaces and loop devices") {
        return;
    }
    let _turn = turn_or_alone_if_long().await;
    let size = if is_long_run() { Size::long() } else { Size::short() };
    let hosts = Hosts::new(size.nodes + 1).filter(|hosts| (1..=size.nodes).all(|n| hosts.make_disk(n)));
    let Some(mut hosts) = hosts else {
        return skipped("network namespaces or loop devices cannot be made here (needs root, ip, mkfs.ext4)");
    };
    if hosts.run(1, "nft list tables").0 != 0 || !hosts.make_slow_link() {
        return skipped("links cannot be disturbed here (needs nft and /dev/net/tun)");
    }
    for host in 1..=size.nodes {
        hosts.start(host, &size.server_command(host));
    }
    hosts.healthy().await;
    let seconds = seconds();
    let nodes: Vec<String> = (1..=size.nodes).map(|n| format!("node{n}:5432")).collect();
    let drill = format!(
        "exec phoenixmldb-workloads --nodes {} --seconds {seconds} --segment-seconds {} --clients {}",
        nodes.join(","),
        seconds.div_ceil(2).min(60),
        size.clients
    );
    let mut drill = hosts.command(size.nodes + 1, &drill);
    let mut drill = drill.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let begun = Instant::now();
    let mut faults: BTreeMap<Fault, u32> = BTreeMap::new();
    // A short run has time for a few faults only, so each kind comes once before any comes again.
    let mut deck = Vec::new();
    while drill.try_wait().unwrap().is_none() {
        // No fault at the end: clients still ask for the outcome of their transactions then.
        if begun.elapsed() + Duration::from_millis(size.fault_ms.end) + size.breather < Duration::from_secs(seconds) {
            if deck.is_empty() {
                deck.extend(FAULTS);
            }
            let fault = deck.swap_remove(rand::rng().random_range(0..deck.len()));
            *faults.entry(fault).or_default() += 1;
            disturb(&mut hosts, &size, fault).await;
        }
        tokio::time::sleep(size.breather).await;
    }
    let output = drill.wait_with_output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    println!("{} faults {faults:?}: {}", faults.values().sum::<u32>(), text(&output.stdout));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(report["committed"].as_u64().unwrap() > 0 && report["audits"].as_u64().unwrap() > 0, "{report}");
    assert!(report["calls"].as_u64().unwrap() > 0, "{report}");
    hosts.recovered().await;
    hosts.until_replicas_are_equal().await;
    within(size.locks_gone_within, "every node says that no document is locked", || async {
        let (code, listed, error) = hosts.run(1, "phoenixmldb-cluster txn list --json");
        assert_eq!(code, 0, "{error}");
        let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
        let is_free = |txn: &serde_json::Value| txn["locks"] == 0 || txn["locks"] == "0";
        listed["missingNodes"] == serde_json::json!([]) && listed["items"].as_array().unwrap().iter().all(is_free)
    })
    .await;
}
