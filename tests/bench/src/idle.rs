//! Measures the CPU time and the memory of three nodes that serve no requests, beside three members of etcd.

use crate::etcd::{self, Etcd};
use crate::load::{Operation, System, run};
use crate::machine::{self, Machine, cpu_us, memory_bytes};
use crate::phoenixmldb::PhoenixmlDb;
use anyhow::Result;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

/// How long documents are stored first, so that every shard has some.
const LOADING: Duration = Duration::from_millis(500);

/// How long the work that follows those writes may take.
const SETTLING: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, Serialize)]
struct Usage {
    /// Of one core, for all nodes together. The median of the rounds.
    cpu_percent: f64,
    /// The peak resident memory of the largest node.
    memory_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
struct Line {
    shards: usize,
    #[serde(flatten)]
    usage: Usage,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    seconds: f64,
    rounds: usize,
    idle: Vec<Line>,
    /// `None` if etcd was not measured.
    etcd: Option<Usage>,
}

async fn usage(system: impl System, rounds: usize, length: Duration) -> Result<Usage> {
    run(&system, Operation::Put, 16, LOADING).await?;
    sleep(SETTLING).await;
    let pids = system.pids();
    let mut percents = Vec::new();
    for _ in 0..rounds {
        let before_us = cpu_us(&pids)?;
        sleep(length).await;
        percents.push((cpu_us(&pids)? - before_us) as f64 / length.as_micros() as f64 * 100.0);
    }
    percents.sort_unstable_by(f64::total_cmp);
    let usage = Usage { cpu_percent: percents[rounds / 2], memory_bytes: memory_bytes(pids.into_iter()) };
    system.stop()?;
    Ok(usage)
}

pub(crate) async fn measure(
    folder: &Path,
    shard_counts: &[usize],
    rounds: usize,
    length: Duration,
    with_etcd: bool,
) -> Result<Report> {
    let mut idle = Vec::new();
    for &shards in shard_counts {
        let folder = tempfile::tempdir_in(folder)?;
        let system = PhoenixmlDb::start_with(folder.path(), 3, shards).await?;
        idle.push(Line { shards, usage: usage(system, rounds, length).await? });
    }
    let mut etcd = None;
    if with_etcd && etcd::version().is_some() {
        let folder = tempfile::tempdir_in(folder)?;
        etcd = Some(usage(Etcd::start(folder.path()).await?, rounds, length).await?);
    }
    Ok(Report { machine: machine::describe(folder)?, seconds: length.as_secs_f64(), rounds, idle, etcd })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let line = |name: &str, Usage { cpu_percent, memory_bytes }: Usage| {
            format!("{name:>6}{cpu_percent:>13.1}{:>13}\n", memory_bytes / 1_000_000)
        };
        let own = self.idle.iter().map(|own| line(&own.shards.to_string(), own.usage));
        let lines: String = own.chain(self.etcd.map(|usage| line(Etcd::NAME, usage))).collect();
        format!("{}\n\nshards  % of a core  MB per node\n{lines}", self.machine)
    }
}
