//! Measures the CPU time and the memory of three nodes that serve no requests.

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

#[derive(Clone, Debug, Serialize)]
struct Line {
    shards: usize,
    /// Of one core, for all nodes together.
    cpu_percent: f64,
    /// The peak resident memory of the largest node.
    memory_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    seconds: f64,
    idle: Vec<Line>,
}

pub(crate) async fn measure(folder: &Path, shard_counts: &[usize], length: Duration) -> Result<Report> {
    let mut idle = Vec::new();
    for &shards in shard_counts {
        let folder = tempfile::tempdir_in(folder)?;
        let system = PhoenixmlDb::start_with(folder.path(), 3, shards).await?;
        run(&system, Operation::Put, 16, LOADING).await?;
        sleep(SETTLING).await;
        let pids = system.pids();
        let before_us = cpu_us(&pids)?;
        sleep(length).await;
        let cpu_percent = (cpu_us(&pids)? - before_us) as f64 / length.as_micros() as f64 * 100.0;
        idle.push(Line { shards, cpu_percent, memory_bytes: memory_bytes(pids.into_iter()) });
        system.stop()?;
    }
    Ok(Report { machine: machine::describe(folder)?, seconds: length.as_secs_f64(), idle })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let line = |Line { shards, cpu_percent, memory_bytes }: &Line| {
            format!("{shards:>6}{cpu_percent:>13.1}{:>13}\n", memory_bytes / 1_000_000)
        };
        format!(
            "{}\n\nshards  % of a core  MB per node\n{}",
            self.machine,
            self.idle.iter().map(line).collect::<String>()
        )
    }
}
