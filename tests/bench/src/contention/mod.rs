//! `--contention`: clients that write the same documents, beside PostgreSQL with a synchronous standby.

mod clients;
mod cluster;
mod postgres;
mod workload;

use crate::machine::{self, Machine};
use crate::markdown::{figure, table};
use anyhow::{Context, Result};
use clients::{Clients, Sample};
use cluster::Cluster;
use phoenixmldb_local::Relay;
use postgres::Postgres;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;
use workload::{Database, WORKLOADS};

const ROUND_TRIP_MS: u64 = 2;
const LAYOUTS: [(&str, u32); 2] = [("one shard", 1), ("16 shards", 16)];

#[derive(Debug, Serialize)]
struct Line {
    workload: String,
    clients: usize,
    #[serde(flatten)]
    sample: Sample,
    postgresql: Option<Sample>,
    ratio: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    round_trip_ms: u64,
    seconds: f64,
    contention: Vec<Line>,
}

/// Measures all workloads, verifies the totals, and stops the system.
async fn lines(database: impl Database, counts: &[usize], length: Duration, say: fn(&str)) -> Result<Vec<Line>> {
    let (load, mut lines) = (Clients::default(), Vec::new());
    for (name, workload) in WORKLOADS {
        for &clients in counts {
            let sample = load.run(&database, workload, clients, length, say).await.context(name)?;
            say(&format!("{name}, {clients} clients: {:.0}/s, p99 {:.1} ms", sample.per_second, sample.p99_ms));
            lines.push(Line { workload: name.to_owned(), clients, sample, postgresql: None, ratio: None });
        }
    }
    load.verify(database.totals().await?)?;
    Ok(lines)
}

pub(crate) async fn measure(
    folder: &Path,
    clients: &[usize],
    length: Duration,
    with_postgresql: bool,
    say: fn(&str),
) -> Result<Report> {
    let relay = Relay::default();
    relay.set_round_trip_ms(ROUND_TRIP_MS);
    let mut contention = Vec::new();
    for (layout, shards) in LAYOUTS {
        say(&format!("{layout}:"));
        let cluster = Cluster::start(folder, &relay, shards).await.context("starting the cluster")?;
        let in_layout = |line: Line| Line { workload: format!("{layout}, {}", line.workload), ..line };
        contention.extend(lines(cluster, clients, length, say).await?.into_iter().map(in_layout));
    }
    let sessions = clients.iter().copied().max().unwrap_or(1);
    let postgres = if with_postgresql { Postgres::start(folder, &relay, sessions)? } else { None };
    if let Some(postgres) = postgres {
        say("PostgreSQL:");
        let peers = lines(postgres, clients, length, say).await.context("measuring PostgreSQL")?;
        for (line, peer) in contention.iter_mut().zip(peers.iter().cycle()) {
            line.ratio = Some(line.sample.per_second / peer.sample.per_second);
            line.postgresql = Some(peer.sample.clone());
        }
    }
    let machine = machine::describe(folder)?;
    Ok(Report { machine, round_trip_ms: ROUND_TRIP_MS, seconds: length.as_secs_f64(), contention })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let head = [
            "Workload",
            "Clients",
            "PhoenixmlDb commits/s",
            "p99 (ms)",
            "Failures",
            "PostgreSQL commits/s",
            "PostgreSQL p99 (ms)",
            "PostgreSQL failures",
            "Ratio",
        ];
        let cells = |sample: &Sample| [figure(sample.per_second), figure(sample.p99_ms), sample.failures.to_string()];
        let row = |line: &Line| {
            let mut row = vec![line.workload.clone(), line.clients.to_string()];
            row.extend(cells(&line.sample));
            row.extend(line.postgresql.iter().flat_map(cells));
            row.extend(line.ratio.map(figure));
            row.resize(head.len(), "n/a".to_owned());
            row
        };
        let table = table(&head, 1, &self.contention.iter().map(row).collect::<Vec<_>>());
        format!(
            "{}\nround trips of {} ms, measurements of {} s\n\n{table}\n",
            self.machine, self.round_trip_ms, self.seconds
        )
    }
}
