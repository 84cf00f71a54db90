//! `phoenixmldb-bench`: measures durable writes and strong reads of a three-node cluster, and of a three-member etcd
//! cluster.
//!
//! Both systems run as processes on this machine. The same load generator drives them: a fixed number of clients, each
//! with one call at a time, over one gRPC connection to each node, nodes in turn. The systems take turns, and each
//! starts in an empty folder every time. So only one system runs at a time, and noise of the machine affects both. The
//! result is the ratio of the medians.
//!
//! | file | what |
//! |---|---|
//! | [`load`] | the load generator, and what one measurement is |
//! | [`phoenixmldb`], [`encrypted`], [`etcd`] | start a system, put and get documents |
//! | [`machine`] | describes the machine, and measures CPU time |
//! | [`report`] | medians and ratios, as a table and as JSON |
//! | [`collection`] | `--collection`: queries over many documents, beside BaseX and [`postgresql`] |
//! | [`applications`], [`applications_data`] | `--applications`: queries as applications write them, beside BaseX |
//! | [`search`] | `--search`: full-text searches and folder queries, beside BaseX |
//! | [`parameterized`] | times the queries of `--applications` and `--search` |
//! | [`large`] | `--large`: a container that exceeds the caches, beside PostgreSQL |
//! | [`large_document`] | `--large-document`: one large document is put, got and updated |
//! | [`busy_machine`] | `--busy`: performance on a busy machine |
//! | [`growth`] | `--grow`: what more nodes, fewer nodes and a backup cost |
//! | [`logins`] | `--logins`: what a login costs |
//! | [`protocols`] | `--http`: the HTTP API beside unary gRPC |
//! | [`transactions`] | `--transactions`: transactions over one shard and over two |
//! | [`contention`] | `--contention`: clients that write the same documents, beside PostgreSQL |
//! | [`distance`] | `--distance`: the round trips of each operation, beside etcd |
//! | [`zones`] | a cluster whose nodes are far apart |
//! | [`http`], [`psql`] | clients for HTTP and SQL |
//! | [`failover`] | `--failover`: write unavailability when a node stops |
//! | [`idle`] | `--idle`: what nodes without requests cost |
//! | [`bulk`] | `--bulk`: import, export, backup and restore |
//! | [`scaling`], [`quota`] | `--quota`: three nodes against six, and the timestamp oracle |
//! | [`splits`] | `--split` and `--split-quota`: what a split costs, and what it gains |
//! | [`changes`] | `--changes`: the change feed, and what history costs current reads |
//! | [`page`], [`markdown`], [`chart`], [`comparison`] | `--render`: the benchmarks page, from the results of `tests/bench/run` |

mod applications;
mod applications_data;
mod basex;
mod bulk;
mod busy_machine;
mod changes;
mod chart;
mod collection;
mod comparison;
mod contention;
mod distance;
mod encrypted;
mod etcd;
mod failover;
mod growth;
mod http;
mod idle;
mod index_costs;
mod large;
mod large_document;
mod load;
mod logins;
mod machine;
mod markdown;
mod measured;
mod page;
mod parameterized;
mod phoenixmldb;
mod postgresql;
mod protocols;
mod psql;
mod quota;
mod report;
mod scaling;
mod search;
mod splits;
mod transactions;
mod zones;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use encrypted::Encrypted;
use etcd::Etcd;
use load::{Operation, System};
use phoenixmldb::PhoenixmlDb;
use phoenixmldb_types::units::{self, TimeUnit};
use report::{Report, Run, Settings};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

const EXAMPLES: &str = "Examples:
  phoenixmldb-bench --clients 16,64 --seconds 3 --rounds 5 --json
  phoenixmldb-bench --systems phoenixmldb,tls --clients 1,16,64
  phoenixmldb-bench --transactions --clients 1,16,64
  phoenixmldb-bench --contention
  phoenixmldb-bench --distance
  phoenixmldb-bench --failover 6 --shards 256
  phoenixmldb-bench --idle --shards 16,256 --seconds 20
  phoenixmldb-bench --bulk 20000
  phoenixmldb-bench --quota 25
  phoenixmldb-bench --split 2GB
  phoenixmldb-bench --split-quota 25
  phoenixmldb-bench --changes 1000000
  phoenixmldb-bench --logins --clients 16,64
  phoenixmldb-bench --http --clients 16,64
  phoenixmldb-bench --busy 8 --clients 16 --seconds 60
  phoenixmldb-bench --grow 1000 --nodes 3,5
  phoenixmldb-bench --collection 60000
  phoenixmldb-bench --applications 20000
  phoenixmldb-bench --search 50000
  phoenixmldb-bench --large 1000000
  phoenixmldb-bench --large 1000000 --work large --systems phoenixmldb --steps scans
  phoenixmldb-bench --large-document 1000
  phoenixmldb-bench --indexes 60000";

/// Measures a cluster, and etcd beside it when it is installed.
#[derive(Parser, Debug)]
#[command(version = phoenixmldb_usage::version(), after_help = EXAMPLES)]
struct Args {
    /// Numbers of clients to measure with
    #[arg(long, value_delimiter = ',', default_values_t = CLIENTS, default_value_if("contention", "true", "1,16"))]
    clients: Vec<usize>,
    /// Length of one measurement, in seconds or with a unit
    #[arg(long, default_value = "5", default_value_if("contention", "true", "3"), value_parser = seconds)]
    seconds: f64,
    /// Measurements of each kind; the median counts
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Which systems; etcd, BaseX, PostgreSQL and DuckDB are left out when they are not installed; tls is phoenixmldb with encrypted
    /// connections, unary is phoenixmldb without the multiplexed stream, and one-shard is phoenixmldb with one shard
    #[arg(long, value_delimiter = ',', default_value = "phoenixmldb,etcd,basex,postgresql,duckdb")]
    systems: Vec<String>,
    /// Folder for the data, on the disk to measure [default: a temporary one]
    #[arg(long)]
    data: Option<PathBuf>,
    /// Measure transactions over one shard and over two, on one cluster
    #[arg(long)]
    transactions: bool,
    /// Measure puts and gets without users, with a password and with a key, on one cluster
    #[arg(long, conflicts_with = "transactions")]
    logins: bool,
    /// Measure puts and gets over unary gRPC and over HTTP, through the same node of one cluster
    #[arg(long, conflicts_with_all = ["transactions", "logins", "busy", "grow", "collection", "indexes", "large_document", "failover"])]
    http: bool,
    /// Measure puts beside so many processes that only burn CPU, with the first number of clients
    #[arg(long, value_name = "PROCESSES", conflicts_with = "transactions")]
    busy: Option<usize>,
    /// Store so many megabytes, let the cluster grow and shrink, and back it up
    #[arg(long, value_name = "MEGABYTES", value_parser = megabytes, conflicts_with_all = ["transactions", "busy"])]
    grow: Option<u32>,
    /// Store so many orders on one node, and query them, beside BaseX and PostgreSQL
    #[arg(long, value_name = "DOCUMENTS", conflicts_with_all = ["transactions", "busy", "grow"])]
    collection: Option<u32>,
    /// Store so many orders on one node with and without indexes, and build indexes over them
    #[arg(long, value_name = "DOCUMENTS", conflicts_with_all = ["transactions", "busy", "grow", "collection"])]
    indexes: Option<u32>,
    /// Put, get and update one document of so many megabytes on one node, beside BaseX; above 200, the update and BaseX
    /// are skipped
    #[arg(long, value_name = "MEGABYTES", value_parser = megabytes)]
    #[arg(conflicts_with_all = ["transactions", "busy", "grow", "collection", "indexes"])]
    large_document: Option<u32>,
    /// Measure write unavailability over this many node kills and as many graceful shutdowns
    #[arg(long, value_name = "ROUNDS")]
    #[arg(conflicts_with_all = ["transactions", "logins", "busy", "grow", "collection", "indexes", "large_document"])]
    failover: Option<usize>,
    /// Store so many documents of a billing application on one node, and run its queries and updates, beside BaseX
    #[arg(long, value_name = "DOCUMENTS")]
    #[arg(conflicts_with_all = ["transactions", "logins", "busy", "grow", "collection", "indexes", "large_document", "failover"])]
    applications: Option<u32>,
    /// Measure the CPU time and memory of three nodes without requests, for each number of shards
    #[arg(long, group = "capacity")]
    idle: bool,
    /// Measure clients that write the same documents on nodes 2 ms apart, beside PostgreSQL with a synchronous standby;
    /// one round, by default with --clients 1,16 --seconds 3
    #[arg(long, group = "capacity", conflicts_with_all = UNGROUPED_MODES, conflicts_with_all = ["rounds", "shards"])]
    contention: bool,
    /// Count the round trips of operations on nodes 30 ms apart, from the leaders' zone and from another, beside etcd
    #[arg(long, group = "capacity", conflicts_with_all = UNGROUPED_MODES)]
    #[arg(conflicts_with_all = ["clients", "seconds", "rounds", "shards"])]
    distance: bool,
    /// Import, export, back up and restore so many small documents on one node
    #[arg(long, value_name = "DOCUMENTS", group = "capacity")]
    bulk: Option<u32>,
    /// Store so many articles on one node, and search them with a full-text index, beside BaseX
    #[arg(long, value_name = "DOCUMENTS", group = "capacity")]
    search: Option<u32>,
    /// Store so many orders on one node and in PostgreSQL under the same limits, and query them with and without indexes;
    /// 20,000 to 100,000,000 orders
    #[arg(long, value_name = "DOCUMENTS", group = "capacity")]
    #[arg(conflicts_with_all = UNGROUPED_MODES)]
    large: Option<u32>,
    /// Compare three nodes with six, each limited to this share of a core; needs root
    #[arg(long, value_name = "PERCENT", group = "capacity", value_parser = clap::value_parser!(u64).range(10..))]
    quota: Option<u64>,
    /// Split a shard of so many megabytes under a steady load of puts and transactions, and move its replicas
    #[arg(long, value_name = "MEGABYTES", value_parser = megabytes, group = "capacity")]
    split: Option<u32>,
    /// Split two shards and grow from three nodes to six, each limited to this share of a core; needs root
    #[arg(long, value_name = "PERCENT", group = "capacity", value_parser = clap::value_parser!(u64).range(10..))]
    split_quota: Option<u64>,
    /// Measure the delay and cost of change feeds, catching up on so many events, and reads of documents with history
    #[arg(long, value_name = "EVENTS", group = "capacity")]
    changes: Option<u32>,
    /// Number of shards for puts and gets and for --failover; several for --idle
    #[arg(long, value_delimiter = ',', default_values_t = [phoenixmldb::SHARDS])]
    shards: Vec<usize>,
    /// Print the benchmarks page for the results that tests/bench/run has stored, without measuring
    #[arg(long, value_name = "FILE")]
    render: Option<PathBuf>,
    /// For --render: the conclusions with which the sections begin
    #[arg(long, value_name = "FILE", requires = "render", default_value = "tests/bench/src/page/conclusions.md")]
    conclusions: PathBuf,
    /// For --render: write the charts to this directory
    #[arg(long, value_name = "DIRECTORY", requires = "render")]
    charts: Option<PathBuf>,
    /// For --grow: the number of nodes before and after
    #[arg(long, value_delimiter = ',', num_args = 1..=2, default_value = "3,5")]
    nodes: Vec<usize>,
    /// For --grow: sharding.copyRate, as 5MB/s
    #[arg(long, value_name = "RATE")]
    copy_rate: Option<String>,
    /// Print JSON instead of the table
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    large_options: large::Options,
}

fn seconds(text: &str) -> Result<f64, String> {
    units::duration_in(text, TimeUnit::Second).map(|time| time.as_secs_f64())
}

/// A plain number of megabytes, or a size with a unit, which is rounded up to whole megabytes.
fn megabytes(text: &str) -> Result<u32, String> {
    if let Ok(megabytes) = text.parse() {
        return Ok(megabytes);
    }
    u32::try_from(units::size_bytes(text)?.div_ceil(1_000_000)).map_err(|_| "the size is too large".to_owned())
}

/// The benchmarks that the group `capacity` does not make exclusive.
const UNGROUPED_MODES: [&str; 10] = [
    "transactions",
    "logins",
    "http",
    "busy",
    "grow",
    "collection",
    "indexes",
    "large_document",
    "failover",
    "applications",
];

/// Default numbers of clients.
const CLIENTS: [usize; 4] = [1, 16, 64, 256];

/// Longest measurement, in seconds. The latencies of all calls are kept in memory.
const SECONDS_MAX: f64 = 600.0;

#[allow(clippy::print_stderr)] // progress goes to stderr, so that stdout holds the result alone
fn say(text: &str) {
    eprintln!("{text}");
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    if let Some(file) = &args.render {
        let stored = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
        let results: serde_json::Value = serde_json::from_str(&stored).context("parsing the results")?;
        let reading = || format!("reading {}", args.conclusions.display());
        let written = std::fs::read_to_string(&args.conclusions).with_context(reading)?;
        let page = page::render(&results, &page::Conclusions::parse(&written).with_context(reading)?)?;
        if let Some(directory) = &args.charts {
            for (name, svg) in &page.charts {
                let file = directory.join(name);
                std::fs::write(&file, svg).with_context(|| format!("writing {}", file.display()))?;
            }
        }
        return std::io::stdout().write_all(page.markdown.as_bytes()).context("writing the page");
    }
    ensure!(args.seconds > 0.0 && args.seconds <= SECONDS_MAX, "--seconds is between 0 and {SECONDS_MAX}");
    ensure!(args.rounds > 0 && args.clients.iter().all(|&clients| clients > 0), "--rounds and --clients begin at 1");
    for system in &args.systems {
        ensure!(
            [
                phoenixmldb::PhoenixmlDb::NAME,
                phoenixmldb::UNARY,
                phoenixmldb::ONE_SHARD,
                encrypted::Encrypted::NAME,
                etcd::Etcd::NAME,
                large::DUCKDB,
                basex::NAME,
                postgresql::NAME
            ]
            .contains(&system.as_str()),
            "{system} is not a known system"
        );
    }
    let folder = match &args.data {
        Some(data) => tempfile::tempdir_in(data),
        None => tempfile::tempdir(),
    };
    let folder = folder.context("a folder for the data")?;
    let length = Duration::from_secs_f64(args.seconds);
    ensure!(args.idle || args.shards.len() == 1, "only --idle takes several numbers of shards");
    let shards = args.shards[0];
    if args.idle {
        let with_etcd = args.systems.iter().any(|system| system == Etcd::NAME);
        let report = Box::pin(idle::measure(folder.path(), &args.shards, args.rounds, length, with_etcd)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(documents) = args.bulk {
        let report = Box::pin(bulk::measure(folder.path(), documents, args.rounds)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(megabytes) = args.split {
        let report = Box::pin(splits::measure_cost(folder.path(), megabytes, say)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(core_percent) = args.split_quota {
        let report = Box::pin(splits::measure_gain(folder.path(), core_percent, length, say)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(events) = args.changes {
        let report = Box::pin(changes::measure(folder.path(), events, length, args.rounds, say)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(documents) = args.search {
        let report = Box::pin(search::measure(folder.path(), documents, &args.systems, say)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(documents) = args.large {
        let measure = || large::measure(folder.path(), documents, &args.systems, &args.large_options, say);
        let report = tokio::task::block_in_place(measure)?;
        print(&args, &report, &report.table())?;
        ensure!(report.failures.is_empty(), "some measurements failed:\n{}", report.failures.join("\n"));
        return Ok(());
    }
    if let Some(core_percent) = args.quota {
        let report = Box::pin(scaling::measure(folder.path(), core_percent, args.rounds, length)).await?;
        return print(&args, &report, &report.table());
    }
    if args.transactions {
        let report = transactions::measure(folder.path(), &args.clients, (args.rounds, length), say).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(rounds) = args.failover {
        ensure!(rounds > 0, "--failover needs at least one round");
        let report = Box::pin(failover::measure(folder.path(), rounds, shards, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if args.logins {
        let report = Box::pin(logins::measure(folder.path(), &args.clients, (args.rounds, length), say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if args.http {
        let runs = Box::pin(protocols::measure(folder.path(), &args.clients, args.rounds, length, say)).await?;
        let document_bytes = load::mean_bytes();
        let settings = Settings { nodes: 3, shards: phoenixmldb::SHARDS, document_bytes, ..Settings::of(&args) };
        let report = Report::new(machine::describe(folder.path())?, settings, runs);
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(megabytes) = args.grow {
        let (first, most) = (args.nodes[0], args.nodes.get(1).copied().unwrap_or_default());
        ensure!(first > 0 && most > first, "--nodes are two numbers, the smaller one first");
        let rate = args.copy_rate.as_deref();
        let report = Box::pin(growth::measure(folder.path(), megabytes, (first, most), rate, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(documents) = args.collection {
        let report = Box::pin(collection::measure(folder.path(), documents, &args.systems, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(documents) = args.applications {
        let report = Box::pin(applications::measure(folder.path(), documents, &args.systems, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(documents) = args.indexes {
        let report = Box::pin(index_costs::measure(folder.path(), documents, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    if let Some(megabytes) = args.large_document {
        let report = Box::pin(large_document::measure(folder.path(), megabytes, &args.systems, say)).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    let wanted = |name: &str| args.systems.iter().any(|system| system == name);
    if args.contention {
        let with_postgresql = wanted(postgresql::NAME);
        let report = Box::pin(contention::measure(folder.path(), &args.clients, length, with_postgresql, say)).await?;
        return print(&args, &report, &report.table());
    }
    let etcd = if wanted(etcd::Etcd::NAME) { etcd::version() } else { None };
    if wanted(etcd::Etcd::NAME) && etcd.is_none() {
        say("etcd is not installed (Debian: etcd-server); measuring without it");
    }
    if args.distance {
        let report = Box::pin(distance::measure(folder.path(), etcd.is_some(), say)).await?;
        return print(&args, &report, &report.table());
    }
    if let Some(processes) = args.busy {
        let clients = args.clients.first().copied().unwrap_or(1);
        let report = busy_machine::measure(folder.path(), (processes, clients, length), etcd.is_some()).await?;
        let text = if args.json { report.json()? } else { report.table() };
        return std::io::stdout().write_all(text.as_bytes()).context("writing the result");
    }
    let mut runs = Vec::new();
    for round in 0..args.rounds {
        for &clients in &args.clients {
            let turn = Turn { folder: folder.path(), round, clients, length };
            let start = async |folder: &Path| PhoenixmlDb::start_with(folder, 3, shards).await;
            if wanted(PhoenixmlDb::NAME) {
                runs.extend(turn.measure(PhoenixmlDb::NAME, start).await?);
            }
            if wanted(phoenixmldb::UNARY) {
                let start = async |folder: &Path| start(folder).await?.without_multiplexing();
                runs.extend(turn.measure(phoenixmldb::UNARY, start).await?);
            }
            if wanted(phoenixmldb::ONE_SHARD) {
                let start = async |folder: &Path| PhoenixmlDb::start_with(folder, 3, 1).await;
                runs.extend(turn.measure(phoenixmldb::ONE_SHARD, start).await?);
            }
            if wanted(Encrypted::NAME) {
                runs.extend(turn.measure(Encrypted::NAME, async |folder: &Path| Encrypted::start(folder).await).await?);
            }
            if etcd.is_some() {
                runs.extend(turn.measure(Etcd::NAME, async |folder: &Path| Etcd::start(folder).await).await?);
            }
        }
    }
    let settings = Settings { nodes: 3, shards, document_bytes: load::mean_bytes(), etcd, ..Settings::of(&args) };
    let report = Report::new(machine::describe(folder.path())?, settings, runs);
    let text = if args.json { report.json()? } else { report.table() };
    std::io::stdout().write_all(text.as_bytes()).context("writing the result")
}

impl Settings {
    fn of(args: &Args) -> Self {
        Self { clients: args.clients.clone(), seconds: args.seconds, rounds: args.rounds, ..Self::default() }
    }
}

fn print(args: &Args, report: &impl serde::Serialize, table: &str) -> Result<()> {
    let text = if args.json { serde_json::to_string_pretty(report)? + "\n" } else { table.to_owned() };
    std::io::stdout().write_all(text.as_bytes()).context("writing the result")
}

/// One round with one number of clients, in which the systems take turns.
struct Turn<'a> {
    folder: &'a Path,
    round: usize,
    clients: usize,
    length: Duration,
}

impl Turn<'_> {
    /// Starts a system, measures puts and then gets, and stops the system.
    async fn measure<S: System>(
        &self,
        name: &'static str,
        start: impl AsyncFn(&Path) -> Result<S>,
    ) -> Result<Vec<Run>> {
        let Self { folder, round, clients, length } = *self;
        let folder = tempfile::tempdir_in(folder).context("a folder for one run")?;
        let system = start(folder.path()).await.with_context(|| format!("starting {name}"))?;
        let mut runs = Vec::new();
        for operation in [Operation::Put, Operation::Get] {
            let sample = load::run(&system, operation, clients, length).await?;
            say(&format!(
                "round {} {name:>11} {operation} {clients:>3} clients: {:>6.0}/s, p50 {} us, p99 {} us, {:.0} us CPU each",
                round + 1,
                sample.per_second,
                sample.p50_us,
                sample.p99_us,
                sample.server_cpu_us
            ));
            runs.push(Run { system: name, operation, clients, sample });
        }
        system.stop()?;
        Ok(runs)
    }
}
