//! Summarises all rounds: medians, and ratios between the systems, as a table and as JSON.

use crate::encrypted::Encrypted;
use crate::etcd::Etcd;
use crate::load::{Operation, Sample, System};
use crate::machine::Machine;
use crate::phoenixmldb::{ONE_SHARD, PhoenixmlDb, UNARY};
use anyhow::Result;
use serde::Serialize;
use std::fmt::Write;

/// The protocols that `--http` compares, in place of systems.
pub(crate) const GRPC: &str = "grpc";
pub(crate) const HTTP: &str = "http";

/// The settings of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Settings {
    /// Processes of each system.
    pub(crate) nodes: usize,
    /// Shards of our system.
    pub(crate) shards: usize,
    /// Mean size of a document, in bytes.
    pub(crate) document_bytes: usize,
    /// Numbers of clients that were measured.
    pub(crate) clients: Vec<usize>,
    /// Length of one measurement, in seconds.
    pub(crate) seconds: f64,
    /// Measurements of each kind.
    pub(crate) rounds: usize,
    /// Version of etcd, if it was measured.
    pub(crate) etcd: Option<String>,
}

/// One measurement, and what was measured.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) system: &'static str,
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    pub(crate) sample: Sample,
}

/// All measurements of one kind.
#[derive(Clone, Debug, Serialize)]
struct Line {
    operation: Operation,
    clients: usize,
    system: &'static str,
    /// On the lines of our system, compared with etcd; with encrypted connections, compared with plain ones.
    #[serde(flatten)]
    compared: Compared,
}

/// The rounds of one kind, compared with another kind.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Compared {
    pub(crate) median: Sample,
    /// Our median rate divided by that of the other kind. `None`: there is nothing to compare with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ratio: Option<f64>,
    rounds: Vec<Sample>,
}

impl Compared {
    pub(crate) fn new(rounds: Vec<Sample>, other: Option<&Self>) -> Self {
        let median = median(&rounds);
        let ratio = other.map(|other| median.per_second / other.median.per_second);
        Self { median, ratio, rounds }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    settings: Settings,
    results: Vec<Line>,
}

/// The median of each figure, computed separately.
fn median(samples: &[Sample]) -> Sample {
    let middle = |of: &dyn Fn(&Sample) -> f64| {
        let mut numbers: Vec<f64> = samples.iter().map(of).collect();
        numbers.sort_unstable_by(f64::total_cmp);
        let half = numbers.len() / 2;
        if numbers.len() % 2 == 1 { numbers[half] } else { (numbers[half - 1] + numbers[half]) / 2.0 }
    };
    Sample {
        calls: middle(&|sample| sample.calls as f64) as usize,
        per_second: middle(&|sample| sample.per_second),
        p50_us: middle(&|sample| f64::from(sample.p50_us)) as u32,
        p99_us: middle(&|sample| f64::from(sample.p99_us)) as u32,
        server_cpu_us: middle(&|sample| sample.server_cpu_us),
        client_cpu_us: middle(&|sample| sample.client_cpu_us),
    }
}

impl Report {
    pub(crate) fn new(machine: Machine, settings: Settings, runs: Vec<Run>) -> Self {
        let mut kinds: Vec<(Operation, usize)> = runs.iter().map(|run| (run.operation, run.clients)).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let mut results = Vec::new();
        for (operation, clients) in kinds {
            let rounds = |system: &str| -> Vec<Sample> {
                let of = |run: &&Run| (run.system, run.operation, run.clients) == (system, operation, clients);
                runs.iter().filter(of).map(|run| run.sample.clone()).collect()
            };
            // Each is compared with the one before it, except that all variants of our cluster are compared with etcd.
            let mut other = None;
            for system in [Etcd::NAME, UNARY, ONE_SHARD, PhoenixmlDb::NAME, Encrypted::NAME, GRPC, HTTP] {
                let rounds = rounds(system);
                if rounds.is_empty() {
                    continue;
                }
                let compared = Compared::new(rounds, other.as_ref());
                if system != UNARY && system != ONE_SHARD {
                    other = Some(compared.clone());
                }
                results.push(Line { operation, clients, system, compared });
            }
        }
        Self { machine, settings, results }
    }

    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let (machine, settings) = (&self.machine, &self.settings);
        let mut text = format!(
            "{machine}\n{} nodes, {} shards, documents of {} bytes, medians of {} rounds of {} s{}\n\n",
            settings.nodes,
            settings.shards,
            settings.document_bytes,
            settings.rounds,
            settings.seconds,
            settings.etcd.as_ref().map(|version| format!(", etcd {version}")).unwrap_or_default(),
        );
        let mut row = |cells: [&str; 9]| {
            let [operation, clients, system, rate, p50, p99, cpu, client, ratio] = cells;
            writeln!(
                text,
                "{operation:<5}{clients:>8}  {system:<11}{rate:>10}{p50:>10}{p99:>10}{cpu:>12}{client:>12}{ratio:>8}"
            )
            .expect("a string takes everything");
        };
        row(["", "clients", "system", "per s", "p50 ms", "p99 ms", "server us", "client us", "ratio"]);
        for Line { operation, clients, system, compared: Compared { median, ratio, .. } } in &self.results {
            row([
                &operation.to_string(),
                &clients.to_string(),
                system,
                &format!("{:.0}", median.per_second),
                &format!("{:.2}", f64::from(median.p50_us) / 1e3),
                &format!("{:.2}", f64::from(median.p99_us) / 1e3),
                &format!("{:.0}", median.server_cpu_us),
                &format!("{:.0}", median.client_cpu_us),
                &ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default(),
            ]);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(system: &'static str, per_second: f64) -> Run {
        let sample = Sample { calls: 1, per_second, ..Sample::default() };
        Run { system, operation: Operation::Put, clients: 16, sample }
    }

    #[test]
    fn the_ratio_compares_medians() {
        let rates = [("etcd", 100.0), ("phoenixmldb", 90.0), ("etcd", 1.0), ("phoenixmldb", 150.0), ("etcd", 110.0)];
        let runs = rates.into_iter().chain([("phoenixmldb", 900.0)]).map(|(system, rate)| run(system, rate)).collect();
        let report = Report::new(Machine::default(), Settings::default(), runs);
        let ratios: Vec<_> = report.results.iter().map(|line| (line.system, line.compared.ratio)).collect();
        assert_eq!(ratios, [("etcd", None), ("phoenixmldb", Some(1.5))]);
        assert!(report.table().contains("put        16  phoenixmldb       150"), "{}", report.table());
    }

    #[test]
    fn a_single_system_has_no_ratio() {
        let report = Report::new(Machine::default(), Settings::default(), vec![run("phoenixmldb", 5.0)]);
        assert_eq!(report.results.len(), 1);
        assert_eq!(report.results[0].compared.ratio, None);
    }
}
