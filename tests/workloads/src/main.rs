//! `phoenixmldb-workloads`: runs transactions against a cluster while faults happen, and checks what they saw.
//!
//! ```text
//!  appenders ─┐                      ┌─ ask for unknown outcomes
//!  tellers   ─┼─► cluster ─► end of ─┼─ read all lists
//!  auditors  ─┘   segment    segment └─ check: can this history have happened?
//! ```
//!
//! Serializable segments and snapshot segments alternate. All clients stop between two segments, so that each segment
//! can be checked by itself. Only the accounts stay over all segments. Prints one line of JSON. Exits with 1 if the
//! checks found an anomaly.
//!
//! | file | what |
//! |---|---|
//! | [`transaction`] | the steps of one transaction, and its outcome |
//! | [`lists`] | transactions that append to lists and read them |
//! | [`registers`] | documents that clients read and replace without transactions |
//! | [`accounts`] | money that moves between accounts, and audits of the total |

mod accounts;
mod lists;
mod registers;
mod transaction;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use parking_lot::Mutex;
use phoenixmldb_client::v1::{ContainerOptions, Isolation};
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_types::units::{self, TimeUnit};
use serde::Serialize;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

const EXAMPLES: &str = "Examples:
  phoenixmldb-workloads --nodes node1:5432,node2:5432 --seconds 60
  phoenixmldb-workloads --nodes node1:5432 --seconds 1800 --segment-seconds 60 --clients 8";

/// Runs transactions and checks what they have seen.
#[derive(Parser, Debug)]
#[command(version, after_help = EXAMPLES)]
struct Args {
    /// Some nodes of the cluster
    #[arg(long, value_delimiter = ',', required = true)]
    nodes: Vec<String>,
    /// How long, in seconds or with a unit
    #[arg(long, default_value = "60", value_parser = seconds)]
    seconds: Duration,
    /// Length of a segment, in seconds or with a unit
    #[arg(long, default_value = "60", value_parser = seconds)]
    segment_seconds: Duration,
    /// Clients of each kind; auditors, and those of registers, are a quarter as many
    #[arg(long, default_value_t = 4)]
    clients: u64,
}

/// Totals over all segments.
#[derive(Default, Debug)]
pub(crate) struct Counts {
    /// Commits that were acknowledged.
    pub(crate) committed: AtomicU64,
    /// Transactions that were rolled back, by the client or the cluster.
    pub(crate) aborted: AtomicU64,
    /// Commits whose outcome had to be asked for.
    pub(crate) asked: AtomicU64,
    /// Sums over all accounts.
    pub(crate) audits: AtomicU64,
    /// Transactions over lists, and transfers, whose results were checked.
    pub(crate) checked: AtomicU64,
    /// Calls to registers that were checked.
    pub(crate) calls: AtomicU64,
}

/// What all clients share.
pub(crate) struct Drill {
    pub(crate) client: Client,
    pub(crate) counts: Counts,
    pub(crate) anomalies: Mutex<Vec<String>>,
    /// Tells all clients to stop.
    pub(crate) stop: AtomicBool,
}

impl Drill {
    pub(crate) fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    pub(crate) fn anomaly(&self, what: String) {
        self.anomalies.lock().push(what);
    }
}

#[derive(Serialize)]
struct Report {
    seconds: f64,
    segments: u64,
    committed: u64,
    aborted: u64,
    asked: u64,
    audits: u64,
    checked: u64,
    calls: u64,
    longest_gap_ms: u64,
    anomalies: Vec<String>,
}

fn seconds(text: &str) -> Result<Duration, String> {
    units::duration_in(text, TimeUnit::Second)
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    ensure!(
        args.clients > 0 && !args.segment_seconds.is_zero(),
        "--clients and --segment-seconds must be greater than 0"
    );
    let client = Client::new(ClusterClientOptions { nodes: args.nodes.clone(), ..ClusterClientOptions::default() })?;
    for container in [accounts::BANK, registers::REGISTERS] {
        let made = client.create_container(container, ContainerOptions::default(), true).await;
        made.with_context(|| format!("making the container {container}"))?;
    }
    let (counts, anomalies, stop) = Default::default();
    let drill = Arc::new(Drill { client, counts, anomalies, stop });
    accounts::open(&drill).await?;
    let begun = Instant::now();
    let end = begun + args.seconds;
    let (mut segments, mut longest_gap) = (0, Duration::ZERO);
    while Instant::now() < end && drill.anomalies.lock().is_empty() {
        let until = end.min(Instant::now() + args.segment_seconds);
        longest_gap = longest_gap.max(segment(&drill, segments, args.clients, until).await?);
        segments += 1;
    }
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let counts = &drill.counts;
    let report = Report {
        seconds: begun.elapsed().as_secs_f64(),
        segments,
        committed: count(&counts.committed),
        aborted: count(&counts.aborted),
        asked: count(&counts.asked),
        audits: count(&counts.audits),
        checked: count(&counts.checked),
        calls: count(&counts.calls),
        longest_gap_ms: u64::try_from(longest_gap.as_millis()).unwrap_or(u64::MAX),
        anomalies: drill.anomalies.lock().clone(),
    };
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&report)?)?;
    ensure!(report.anomalies.is_empty(), "{} anomalies", report.anomalies.len());
    Ok(())
}

/// Runs all clients until `until`, and checks what they saw. Returns the longest time without a commit.
async fn segment(drill: &Arc<Drill>, number: u64, clients: u64, until: Instant) -> Result<Duration> {
    let isolation = if number.is_multiple_of(2) { Isolation::Serializable } else { Isolation::Snapshot };
    let lists = Arc::new(lists::Lists::new(number, isolation));
    lists.open(drill).await?;
    let registers = Arc::new(registers::Registers::new(number));
    drill.stop.store(false, Ordering::Relaxed);
    let mut tasks = Vec::new();
    for _ in 0..clients {
        tasks.push(tokio::spawn(lists::appender(drill.clone(), lists.clone())));
        tasks.push(tokio::spawn(accounts::teller(drill.clone(), isolation)));
    }
    let few = clients.div_ceil(4);
    for client in 0..few {
        tasks.push(tokio::spawn(accounts::auditor(drill.clone())));
        tasks.push(tokio::spawn(registers::changer(drill.clone(), registers.clone(), client, few)));
    }
    let (mut longest, mut last) = (Duration::ZERO, (0, Instant::now()));
    while Instant::now() < until && drill.anomalies.lock().is_empty() {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let committed = drill.counts.committed.load(Ordering::Relaxed);
        longest = longest.max(last.1.elapsed());
        if committed != last.0 {
            last = (committed, Instant::now());
        }
    }
    drill.stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await?;
    }
    registers.check(drill);
    lists.check(drill).await?;
    Ok(longest)
}
