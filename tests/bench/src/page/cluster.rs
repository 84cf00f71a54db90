//! The sections on clusters: throughput, failover, transactions, scaling and idle cost.

use super::section::{Section, items, number, text};
use crate::chart::Chart;
use crate::comparison::Case;
use crate::markdown::{figure, paragraph, table, whole};
use crate::phoenixmldb::SHARDS;
use anyhow::{Context, Result};
use serde_json::Value;

/// The rounds of writes per second of a busy node whose commits take a millisecond.
const ROUNDS_PER_S: f64 = 1_000.0;

/// The throughput and the two latencies of a line, as table cells.
fn rate_and_latencies(line: &Value) -> Result<[String; 3]> {
    Ok([
        whole(number(line, "/median/per_second")?),
        figure(number(line, "/median/p50_us")? / 1e3),
        figure(number(line, "/median/p99_us")? / 1e3),
    ])
}

pub(super) fn throughput(report: &Value) -> Result<Section> {
    let lines = items(report, "/results")?;
    let mut rows = Vec::new();
    let mut cases = Vec::new();
    for own in lines.iter().filter(|line| line["system"] == "phoenixmldb") {
        let beside = |system: &str| {
            let same_load = |line: &Value| line["operation"] == own["operation"] && line["clients"] == own["clients"];
            let found = lines.iter().find(|line| line["system"] == system && same_load(line));
            found.with_context(|| format!("{system} was not measured"))
        };
        let etcd = beside("etcd")?;
        let name = with_clients(text(own, "/operation")?, own)?;
        cases.push(Case::of_rates(&name, number(own, "/median/per_second")?, number(etcd, "/median/per_second")?));
        let mut row = vec![name];
        for line in [own, beside("unary")?, beside("one-shard")?] {
            row.push(figure(number(line, "/ratio")?));
        }
        for line in [own, etcd] {
            row.push(figure(number(line, "/median/p99_us")? / 1e3));
        }
        rows.push(row);
    }
    let rounds = number(report, "/settings/rounds")?;
    let seconds = number(report, "/settings/seconds")?;
    let bytes = whole(number(report, "/settings/document_bytes")?);
    let method = format!(
        "Three nodes with {SHARDS} shards are compared with three members of etcd, both with default settings. A put \
         stores a new XML document of about {bytes} bytes and returns once it is durable on a majority. A get is a \
         linearizable read. Each client has one request in flight. The systems run alternately, each time from empty \
         data directories. Figures are medians of {rounds} rounds of {seconds} s."
    );
    let variants = "The Rust client [multiplexes](../develop/grpc.md#multiplexed-calls) its requests, whereas etcd is \
         driven with unary calls. More shards let a cluster grow beyond three nodes, but divide the same writes into \
         smaller batches; etcd has one Raft log. The table removes each difference in turn.";
    let head =
        ["Load", "Throughput relative to etcd", "With unary calls", "With one shard", "p99 (ms)", "etcd p99 (ms)"];
    Ok(Section {
        before: vec![paragraph(&method)],
        charts: vec![Chart { name: "throughput", title: "Puts and gets per second", peer: "etcd", cases }],
        after: vec![paragraph(variants), table(&head, 1, &rows)],
    })
}

fn with_clients(workload: &str, line: &Value) -> Result<String> {
    let clients = number(line, "/clients")?;
    Ok(format!("{workload}, {clients} {}", if clients > 1.0 { "clients" } else { "client" }))
}

fn gaps(report: &Value) -> Result<String> {
    let mut rows = Vec::new();
    for line in items(report, "/gaps")? {
        let shards = if line["led"].as_bool() == Some(true) { "Led by the stopped node" } else { "Led by other nodes" };
        let mut row = vec![text(line, "/signal")?.to_owned(), shards.to_owned()];
        for path in ["/samples", "/median_ms", "/p90_ms", "/max_ms"] {
            row.push(whole(number(line, path)?));
        }
        rows.push(row);
    }
    Ok(table(&["Signal", "Shards", "Samples", "Median (ms)", "p90 (ms)", "Maximum (ms)"], 2, &rows))
}

pub(super) fn failover_with_many_shards(report: &Value) -> Result<Section> {
    let (shards, rounds, errors) = (number(report, "/shards")?, number(report, "/rounds")?, number(report, "/errors")?);
    let text = format!(
        "The same measurement with {shards} shards, of which up to {} have a writer, in {rounds} rounds per signal. \
         Requests that failed despite retries: {errors}.",
        phoenixmldb_drills::limits::SHARDS_MAX
    );
    Ok(Section::from(vec![paragraph(&text), gaps(report)?]))
}

pub(super) fn failover(report: &Value) -> Result<Section> {
    let rounds = number(report, "/rounds")?;
    let (writes, errors) = (whole(number(report, "/writes")?), whole(number(report, "/errors")?));
    Ok(Section::from(vec![
        paragraph(&format!(
            "A three-node cluster with default timeouts serves one writer per shard and one reader. In each of \
             {rounds} rounds per signal, one node is killed (SIGKILL) or shut down gracefully (SIGTERM), then \
             restarted. A sample is the longest interval between acknowledged writes to one shard in one round, \
             including client retries. Shards led by other nodes also pause if the stopped node led the timestamp \
             oracle."
        )),
        gaps(report)?,
        paragraph(&format!(
            "Clients received acknowledgements for {writes} writes. After each round, the benchmark verified that \
             every document held its last acknowledged write. Requests that failed despite retries: {errors}."
        )),
    ]))
}

pub(super) fn transactions(report: &Value) -> Result<Section> {
    let lines = items(report, "/transactions")?;
    let mut rows = Vec::new();
    for line in lines {
        let mut row = vec![text(line, "/isolation")?.to_owned()];
        row.extend([whole(number(line, "/clients")?), whole(number(line, "/shards")?)]);
        row.extend(rate_and_latencies(line)?);
        rows.push(row);
    }
    let (rounds, seconds) = (items(report, "/transactions/0/rounds")?.len(), number(report, "/seconds")?);
    Ok(Section::from(vec![
        paragraph(&format!(
            "Each transaction begins near a small document, reads it, writes it and another one, and commits, on a \
             three-node cluster. Clients use \
             separate documents, so there are no conflicts. A single-shard commit is one Raft log entry, whereas a \
             cross-shard commit uses two-phase commit. Figures are medians of {rounds} rounds of {seconds} s."
        )),
        table(&["Isolation", "Clients", "Shards", "Transactions/s", "p50 (ms)", "p99 (ms)"], 1, &rows),
    ]))
}

pub(super) fn contention(report: &Value) -> Result<Section> {
    let mut cases = Vec::new();
    let mut failures = 0.0;
    let mut peer_failures = 0.0;
    for line in items(report, "/contention")? {
        let name = with_clients(text(line, "/workload")?, line)?;
        cases.push(Case::of_rates(name, number(line, "/per_second")?, number(line, "/postgresql/per_second")?));
        failures += number(line, "/failures")?;
        peer_failures += number(line, "/postgresql/failures")?;
    }
    let method = format!(
        "Clients write the same documents on three nodes, and the same rows in PostgreSQL with a synchronous standby. A \
         round trip between servers takes {} ms. Each figure is one measurement of {} s. Writes that failed despite \
         retries: {failures} in PhoenixmlDb and {peer_failures} in PostgreSQL. See the \
         [method](../../tests/bench/README.md#contention-and-distance).",
        number(report, "/round_trip_ms")?,
        number(report, "/seconds")?
    );
    let chart = Chart { name: "contention", title: "Commits per second under contention", peer: "PostgreSQL", cases };
    Ok(Section { before: vec![paragraph(&method)], charts: vec![chart], after: Vec::new() })
}

pub(super) fn distance(report: &Value) -> Result<Section> {
    Ok(serde_json::from_value::<crate::distance::Report>(report.clone())?.blocks().into())
}

pub(super) fn scaling(report: &Value) -> Result<Section> {
    let mut rows = Vec::new();
    for line in items(report, "/scaling")? {
        let mut row = vec![text(line, "/operation")?.to_owned()];
        for path in ["/nodes", "/median/per_second", "/median/server_cpu_us"] {
            row.push(whole(number(line, path)?));
        }
        row.push(figure(line["ratio"].as_f64().unwrap_or(1.0)));
        rows.push(row);
    }
    let (percent, shards) = (number(report, "/core_percent")?, number(report, "/shards")?);
    let (clients, seconds) = (number(report, "/clients_per_node")?, number(report, "/seconds")?);
    let rounds = items(report, "/scaling/0/rounds")?.len();
    let (callers, grants) = (number(report, "/oracle_callers")?, number(report, "/oracle/per_second")?);
    let head = ["Operation", "Nodes", "Requests/s", "CPU per request on the busiest node (µs)", "Ratio"];
    Ok(Section::from(vec![
        paragraph(&format!(
            "To stand in for separate machines, each node is limited to {percent}% of a core with a cgroup. The cluster \
             has {shards} shards and serves {clients} clients per node. Figures are medians of {rounds} rounds of \
             {seconds} s."
        )),
        table(&head, 1, &rows),
        paragraph(&format!(
            "The timestamp oracle is the only work that more nodes do not share. Without a quota, its leader served {} \
             requests per second to {callers} connections. A node sends one request per round of writes, however many \
             writes the round has, so at {} rounds per second per node the oracle saturates at about {} nodes. Beyond \
             that, rounds grow and write latency rises. Gets need no timestamp.",
            whole(grants),
            whole(ROUNDS_PER_S),
            whole(grants / ROUNDS_PER_S)
        )),
    ]))
}

pub(super) fn idle(report: &Value) -> Result<Section> {
    let row = |system: String, line: &Value| {
        let megabytes = whole(number(line, "/memory_bytes")? / 1e6);
        Ok::<_, anyhow::Error>(vec![system, figure(number(line, "/cpu_percent")?), megabytes])
    };
    let own = |line: &Value| row(format!("PhoenixmlDb, {} shards", whole(number(line, "/shards")?)), line);
    let mut rows = items(report, "/idle")?.iter().map(own).collect::<Result<Vec<_>>>()?;
    rows.push(row("etcd".to_owned(), &report["etcd"]).context("etcd was not measured")?);
    let (rounds, seconds) = (number(report, "/rounds")?, number(report, "/seconds")?);
    let figures = match rounds > 1.0 {
        true => format!("Figures are medians of {rounds} rounds of {seconds} s."),
        false => format!("Each figure is one measurement of {seconds} s."),
    };
    Ok(Section::from(vec![
        paragraph(&format!("Three nodes store some documents, and then receive no requests. {figures}")),
        table(&["System", "CPU of all nodes (% of one core)", "Peak memory of the largest node (MB)"], 1, &rows),
    ]))
}
