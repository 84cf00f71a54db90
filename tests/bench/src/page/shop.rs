//! The sections on the benchmarks in `tests/bench/shop`: everyday requests, and their cost as a cluster grows.

use super::section::{Section, items, number, text};
use crate::markdown::{figure, paragraph, table, whole};
use crate::phoenixmldb::SHARDS;
use anyhow::{Context, Result};
use serde_json::Value;

/// The name of each system in the report and on the page.
const SYSTEMS: [(&str, &str); 3] =
    [("phoenixmldb", "PhoenixmlDb"), ("postgresql", "PostgreSQL"), ("mongodb", "MongoDB")];

/// The numbers of servers with which each system is measured.
const NODES: [u64; 2] = [1, 3];

/// The name of each request in the report and on the page.
const REQUESTS: [(&str, &str); 6] = [
    ("get", "Get"),
    ("lookup", "Lookup by an indexed value"),
    ("page", "Filtered and sorted page"),
    ("put", "Put"),
    ("patch", "Patch"),
    ("transaction", "Transaction"),
];

fn everyday_figure(report: &Value, system: &str, nodes: u64, request: &str, clients: u64, path: &str) -> Result<f64> {
    let is_wanted = |line: &&Value| {
        line["system"] == system && line["nodes"] == nodes && line["request"] == request && line["clients"] == clients
    };
    let line = items(report, "/results")?.iter().find(is_wanted);
    number(line.with_context(|| format!("{system} on {nodes} has no {request} with {clients} clients"))?, path)
}

fn everyday_table(report: &Value, title: &str, clients: u64, path: &str, format: fn(f64) -> String) -> Result<String> {
    let mut head = vec![title.to_owned()];
    let mut rows: Vec<Vec<String>> = REQUESTS.iter().map(|request| vec![request.1.to_owned()]).collect();
    for nodes in NODES {
        for (system, name) in SYSTEMS {
            head.push(format!("{name} ×{nodes}"));
            for (row, (request, _)) in rows.iter_mut().zip(REQUESTS) {
                row.push(format(everyday_figure(report, system, nodes, request, clients, path)?));
            }
        }
    }
    Ok(table(&head.iter().map(String::as_str).collect::<Vec<_>>(), 1, &rows))
}

pub(super) fn everyday(report: &Value) -> Result<Section> {
    let many = number(report, "/clients")? as u64;
    let method = format!(
        "Each system stores {} JSON orders of about {} bytes with the same indexes, on one server (×1) and on three \
         (×3), where a write is durable on two. PhoenixmlDb has {SHARDS} shards, and the peers are not sharded. A page \
         is the {} newest orders of a customer. The transaction reads and rewrites a customer, and adds an order. Each \
         client is a process with the system's Python driver, which for PhoenixmlDb uses HTTP. Every answer is checked, \
         and every write is read back. Each figure is one measurement of {} s. See the \
         [method](../../tests/bench/README.md#everyday-requests).",
        whole(number(report, "/orders")?),
        whole(number(report, "/order_bytes")?),
        number(report, "/page_orders")?,
        number(report, "/seconds")?
    );
    let client_ms = |system| everyday_figure(report, system, 1, "get", many, "/client_cpu_ms").map(figure);
    let drivers = format!(
        "The clients compete with the servers for the cores. For a get, they use {} ms of CPU time with PhoenixmlDb, {} \
         ms with PostgreSQL and {} ms with MongoDB. The next table leaves them out, and adds up all servers of a system.",
        client_ms("phoenixmldb")?,
        client_ms("postgresql")?,
        client_ms("mongodb")?
    );
    let cpu = format!("Server CPU per request (ms), {many} clients");
    Ok(Section::from(vec![
        paragraph(&method),
        everyday_table(report, "Median latency (ms), 1 client", 1, "/p50_ms", figure)?,
        everyday_table(report, &format!("Requests/s, {many} clients"), many, "/per_second", whole)?,
        paragraph(&drivers),
        everyday_table(report, &cpu, many, "/server_cpu_ms", figure)?,
    ]))
}

pub(super) fn scaleout(report: &Value) -> Result<Section> {
    let sizes = items(report, "/sizes")?;
    let mut head = vec!["Request".to_owned(), "Cost".to_owned()];
    for size in sizes {
        head.push(format!("{} nodes", number(size, "/nodes")?));
    }
    let row = |name: &str, cost: &str, path: &str, format: fn(f64) -> String| {
        let cells = sizes.iter().map(|size| number(size, path).map(format));
        [Ok(name.to_owned()), Ok(cost.to_owned())].into_iter().chain(cells).collect::<Result<Vec<_>>>()
    };
    let count = |value: f64| format!("{value:.1}");
    let mut rows = Vec::new();
    for (place, line) in items(report, "/sizes/0/requests")?.iter().enumerate() {
        let name = text(line, "/request")?;
        rows.push(row(name, "CPU (ms)", &format!("/requests/{place}/cpu_ms"), figure)?);
        rows.push(row("", "Shard requests", &format!("/requests/{place}/shard_requests"), count)?);
        // Reads send none, so their figures would show only the error of subtracting the heartbeats.
        if name == "put" {
            rows.push(row("", "Raft messages", &format!("/requests/{place}/raft_messages"), count)?);
        }
    }
    rows.push(row("none, per second", "CPU (ms)", "/idle_per_second/cpu_ms", figure)?);
    rows.push(row("", "Raft messages", "/idle_per_second/raft_messages", whole)?);
    let method = format!(
        "Each cluster has {} shards per node and holds the same {} orders in three containers, one for each kind of \
         lookup. One Python client sends requests for {} s. Figures are per request and for all nodes together, less \
         what the idle cluster uses in the same time. A shard request is a read, a write or a query fragment that one \
         shard handles; a call between nodes can carry several. So that all nodes fit on one machine, the heartbeat \
         interval is raised to {} ms, which lowers the idle cost. See the \
         [method](../../tests/bench/README.md#cost-by-cluster-size).",
        number(report, "/shards_per_node")?,
        whole(number(report, "/orders")?),
        number(report, "/seconds")?,
        number(report, "/heartbeat_ms")?
    );
    let head: Vec<&str> = head.iter().map(String::as_str).collect();
    Ok(Section::from(vec![paragraph(&method), table(&head, 2, &rows)]))
}
