//! Measures the XMark benchmark beside Saxon-HE and BaseX: the same document, the same twenty queries, one run.
//! `--ordinary` measures queries for what XMark leaves out: sorting, grouping, loops, strings, functions, maps, JSON.
//!
//! ```text
//!  auction (document) ─► file ─┬─► own (this engine)           ─┐
//!  queries/**.xq ──────────────┼─► peer (JVM, SaxonPeer.java)  ─┼─► report: medians, ratios, results compared
//!                              └─► peer (JVM, BasexPeer.java)  ─┘
//! ```
//!
//! A measurement covers compiling, running and serializing to memory; the document stays parsed. CPU time is that of
//! the thread that queries, so it does not include the collector and the compiler of a JVM. The first half of each
//! query's time warms the engine up. Figures of different runs cannot be compared; quote ratios within one run.

#![allow(clippy::print_stdout, reason = "a command line program")]

mod auction;
mod own;
mod peer;
mod report;
mod server;

use clap::Parser;
use phoenixmldb_types::units::duration_ms;
use std::path::PathBuf;
use std::process::ExitCode;

/// Measures the twenty XMark queries, or ordinary ones.
#[derive(Parser)]
#[command(version = phoenixmldb_usage::version())]
struct Arguments {
    /// Size of the document: 1 is 77.6 MB.
    #[arg(long, default_value_t = 0.1)]
    factor: f64,
    /// Writes JSON instead of a table.
    #[arg(long)]
    json: bool,
    /// Queries as people write them, instead of those of XMark.
    #[arg(long)]
    ordinary: bool,
    /// Only these queries, by number from 1 or by name.
    #[arg(long, value_delimiter = ',')]
    queries: Vec<String>,
    /// Leaves the other engines out.
    #[arg(long)]
    alone: bool,
    /// Compares with the same queries through this node, instead of with the other engines.
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "alone")]
    server: Option<String>,
    /// Time per query and engine, in milliseconds, half of it to warm up.
    #[arg(long, default_value_t = 2000, value_parser = duration_ms)]
    budget_ms: u64,
    /// Time after which one run of a peer's query is given up, in milliseconds.
    #[arg(long, default_value_t = 40_000, value_parser = duration_ms)]
    cap_ms: u64,
    /// Writes the document to a file and measures nothing.
    #[arg(long)]
    generate: Option<PathBuf>,
    /// Prints the optimised plan of each query and measures nothing.
    #[arg(long)]
    explain: bool,
    /// Folder of the peers' jars.
    #[arg(long, default_value = "/usr/share/java")]
    jars: PathBuf,
}

/// Name and text of a query.
struct Case {
    name: &'static str,
    text: &'static str,
}

macro_rules! cases {
    ($folder:literal; $($name:literal),*) => {
        &[$(Case { name: $name, text: include_str!(concat!("../queries/", $folder, $name, ".xq")) }),*]
    };
}

/// The twenty queries of Schmidt et al., written anew from their descriptions.
const XMARK: &[Case] = cases!(
    "";
    "q01", "q02", "q03", "q04", "q05", "q06", "q07", "q08", "q09", "q10", "q11", "q12", "q13", "q14", "q15", "q16",
    "q17", "q18", "q19", "q20"
);

/// Queries as people write them every day.
const ORDINARY: &[Case] = cases!(
    "ordinary/";
    "order-by", "group-by", "distinct", "strings", "recursion", "head-tail", "arithmetic", "decimals", "by-value", "positions", "siblings", "map-fold", "array-fold", "list-fold", "string-join", "json", "words", "copy", "whole", "as-text", "window", "join", "sets", "higher-order"
);

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    // The engine can recurse deeply by itself. A large stack keeps the costs of that out of the figures.
    let run = std::thread::Builder::new().stack_size(256 << 20).spawn(move || measure(&arguments));
    match run.map_err(|error| error.to_string()).and_then(|thread| thread.join().unwrap_or(Err("panicked".into()))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench-xquery: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure(arguments: &Arguments) -> Result<(), String> {
    let failed = |error: std::io::Error| error.to_string();
    let is_chosen = |index: usize, case: &Case| {
        let names = |wanted: &String| *wanted == case.name || wanted.parse() == Ok(index + 1);
        arguments.queries.is_empty() || arguments.queries.iter().any(names)
    };
    let all = if arguments.ordinary { ORDINARY } else { XMARK };
    let cases: Vec<&Case> =
        all.iter().enumerate().filter(|(index, case)| is_chosen(*index, case)).map(|(_, case)| case).collect();
    if arguments.explain {
        for case in cases {
            println!("{}\n{}", case.name, own::explain(case.text)?);
        }
        return Ok(());
    }
    let document = auction::generate(arguments.factor);
    if let Some(path) = &arguments.generate {
        return std::fs::write(path, document).map_err(failed);
    }
    let folder = tempfile::tempdir().map_err(failed)?;
    let path = folder.path().join("auction.xml");
    std::fs::write(&path, &document).map_err(failed)?;
    let bytes = document.len();
    drop(document);
    let mut engines = match &arguments.server {
        Some(address) => server::measure(address, &path, &cases, arguments.budget_ms)?,
        None => vec![own::measure(&path, &cases, arguments.budget_ms)?],
    };
    if arguments.server.is_none() && !arguments.alone {
        let place = peer::Place { folder: folder.path(), document: &path, jars: &arguments.jars };
        for engine in peer::PEERS {
            match engine.measure(&place, &cases, arguments.budget_ms, arguments.cap_ms)? {
                Some(found) => engines.push(found),
                None => eprintln!("bench-xquery: {} is not installed", engine.name),
            }
        }
    }
    let (budget_ms, cap_ms) = (arguments.budget_ms, arguments.cap_ms);
    let report = report::Report { factor: arguments.factor, bytes, budget_ms, cap_ms, engines };
    println!("{}", if arguments.json { report.json() } else { report.table() });
    report.differences().map_or(Ok(()), Err)
}
