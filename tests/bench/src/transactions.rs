//! Measures the cost of transactions that write two documents, on one shard and on two shards.
//!
//! Each transaction begins near a document, reads it, puts it and another one, and commits. Every client has its own documents,
//! so there are no conflicts. A commit on one shard is one log entry, a commit on two shards is a two-phase commit. The
//! ratio is the price of the second phase.

use crate::load::{Sample, System, drive};
use crate::machine::{self, Machine};
use crate::phoenixmldb::{CONTAINER, PhoenixmlDb, SHARDS};
use crate::report::Compared;
use anyhow::{Context, Result};
use phoenixmldb_client::v1::Isolation;
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::shard_map::{HashRange, key_hash};
use serde::Serialize;
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The isolations, with their names in the report.
const ISOLATIONS: [(Isolation, &str); 2] =
    [(Isolation::Snapshot, "snapshot"), (Isolation::Serializable, "serializable")];

/// The names of two documents of a client, on one shard or on two.
fn pair(client: usize, shards: usize) -> Result<[String; 2]> {
    let container = ContainerName::parse(CONTAINER)?;
    let ranges = HashRange::even(SHARDS as u32);
    let name = |number: usize| format!("txn/{client}-{number}.xml");
    let place = |number: usize| ranges.iter().position(|range| range.contains(key_hash(&container, &name(number))));
    let other = (1..).find(|number| (place(*number) == place(0)) == (shards == 1)).unwrap_or(0);
    Ok([name(0), name(other)])
}

async fn once(client: &Client, options: TransactionOptions, [first, second]: &[String; 2]) -> Result<()> {
    let txn = client.begin_near(CONTAINER, first, options).await.context("a begin")?;
    match txn.get(CONTAINER, first).await {
        Ok(_) => {}
        Err(error) if error.code() == Some(Code::DocumentNotFound) => {}
        Err(error) => return Err(error).context("a get"),
    }
    for name in [first, second] {
        txn.put(CONTAINER, name, format!("<order><name>{name}</name></order>")).await.context("a put")?;
    }
    txn.commit().await.map(drop).context("a commit")
}

/// One measurement, and what was measured.
#[derive(Clone, Debug)]
struct Run {
    isolation: &'static str,
    clients: usize,
    shards: usize,
    sample: Sample,
}

/// All measurements of one kind.
#[derive(Clone, Debug, Serialize)]
struct Line {
    isolation: &'static str,
    clients: usize,
    shards: usize,
    /// On lines with two shards, compared with one shard.
    #[serde(flatten)]
    compared: Compared,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    seconds: f64,
    transactions: Vec<Line>,
}

/// Measures all kinds in turn, `rounds` times, on one cluster.
pub(crate) async fn measure(
    folder: &Path,
    clients: &[usize],
    (rounds, length): (usize, Duration),
    say: impl Fn(&str),
) -> Result<Report> {
    let system = PhoenixmlDb::start(folder).await.context("starting the cluster")?;
    let mut runs = Vec::new();
    for round in 0..rounds {
        for &clients in clients {
            for (isolation, name) in ISOLATIONS {
                for shards in [1, 2] {
                    let pairs = (0..clients).map(|client| pair(client, shards)).collect::<Result<Vec<_>>>()?;
                    let (client, pairs) = (system.client().clone(), Arc::new(pairs));
                    let options = TransactionOptions { isolation, ..TransactionOptions::default() };
                    let sample = drive(&system.pids(), clients, length, move |number| {
                        let (client, pairs, options) = (client.clone(), pairs.clone(), options.clone());
                        async move { once(&client, options, &pairs[number]).await }
                    })
                    .await?;
                    say(&format!(
                        "round {} {name:>12} {clients:>3} clients {shards} shards: {:>5.0}/s, p50 {} us, p99 {} us",
                        round + 1,
                        sample.per_second,
                        sample.p50_us,
                        sample.p99_us
                    ));
                    runs.push(Run { isolation: name, clients, shards, sample });
                }
            }
        }
    }
    system.stop()?;
    Ok(Report { machine: machine::describe(folder)?, seconds: length.as_secs_f64(), transactions: lines(&runs) })
}

fn lines(runs: &[Run]) -> Vec<Line> {
    let mut kinds: Vec<_> = runs.iter().map(|run| (run.isolation, run.clients, run.shards)).collect();
    kinds.sort_unstable_by(|a, b| b.0.cmp(a.0).then(a.cmp(b)));
    kinds.dedup();
    let mut lines: Vec<Line> = Vec::new();
    for (isolation, clients, shards) in kinds {
        let of = |run: &&Run| (run.isolation, run.clients, run.shards) == (isolation, clients, shards);
        let rounds: Vec<Sample> = runs.iter().filter(of).map(|run| run.sample.clone()).collect();
        let one = lines.last().filter(|line| shards == 2 && (line.isolation, line.clients) == (isolation, clients));
        let compared = Compared::new(rounds, one.map(|line| &line.compared));
        lines.push(Line { isolation, clients, shards, compared });
    }
    lines
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let mut text = format!("{}\n\n", self.machine);
        let mut row = |cells: [&str; 7]| {
            let [isolation, clients, shards, rate, p50, p99, ratio] = cells;
            writeln!(text, "{isolation:<12}{clients:>8}{shards:>8}{rate:>10}{p50:>10}{p99:>10}{ratio:>8}")
                .expect("a string takes everything");
        };
        row(["", "clients", "shards", "per s", "p50 ms", "p99 ms", "ratio"]);
        for Line { isolation, clients, shards, compared: Compared { median, ratio, .. } } in &self.transactions {
            row([
                isolation,
                &clients.to_string(),
                &shards.to_string(),
                &format!("{:.0}", median.per_second),
                &format!("{:.2}", f64::from(median.p50_us) / 1e3),
                &format!("{:.2}", f64::from(median.p99_us) / 1e3),
                &ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default(),
            ]);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_lie_on_the_wanted_number_of_shards() {
        let container = ContainerName::parse(CONTAINER).unwrap();
        let ranges = HashRange::even(SHARDS as u32);
        let place = |name: &String| ranges.iter().position(|range| range.contains(key_hash(&container, name)));
        for client in 0..40 {
            let [a, b] = pair(client, 1).unwrap();
            assert!(a != b && place(&a) == place(&b));
            let [a, b] = pair(client, 2).unwrap();
            assert!(place(&a) != place(&b));
        }
    }

    #[test]
    fn the_ratio_compares_two_shards_to_one() {
        let run = |isolation, shards, per_second| Run {
            isolation,
            clients: 16,
            shards,
            sample: Sample { per_second, ..Sample::default() },
        };
        let runs =
            [("snapshot", 1, 100.0), ("snapshot", 2, 40.0), ("serializable", 2, 30.0), ("serializable", 1, 60.0)];
        let lines = lines(&runs.map(|(isolation, shards, rate)| run(isolation, shards, rate)));
        let ratios: Vec<_> = lines.iter().map(|line| (line.isolation, line.shards, line.compared.ratio)).collect();
        assert_eq!(
            ratios,
            [
                ("snapshot", 1, None),
                ("snapshot", 2, Some(0.4)),
                ("serializable", 1, None),
                ("serializable", 2, Some(0.5))
            ]
        );
    }
}
