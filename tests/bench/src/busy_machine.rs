//! Measures a system on a busy machine: the rate of puts compared with the idle machine, refused calls, and elections.

use crate::etcd::Etcd;
use crate::load::{Caller, Sample, System, drive, texts};
use crate::machine::{self, Machine};
use crate::phoenixmldb::PhoenixmlDb;
use anyhow::{Context, Result};
use phoenixmldb_local::orders;
use serde::Serialize;
use std::fmt::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Processes that keep the CPU busy until they are dropped.
struct Burners(Vec<Child>);

impl Burners {
    fn start(count: usize) -> Result<Self> {
        let mut burners = Self(Vec::new());
        for _ in 0..count {
            let mut burner = Command::new("sh");
            burner.args(["-c", "while :; do :; done"]).stdin(Stdio::null());
            burners.0.push(burner.spawn().context("starting a process that burns CPU")?);
        }
        Ok(burners)
    }
}

impl Drop for Burners {
    fn drop(&mut self) {
        for burner in &mut self.0 {
            // There is nobody to report an error to.
            drop(burner.kill().and_then(|()| burner.wait()));
        }
    }
}

/// The results of one system.
#[derive(Clone, Debug, Serialize)]
struct Line {
    system: &'static str,
    quiet: Sample,
    busy: Sample,
    /// Busy rate divided by quiet rate.
    kept: f64,
    /// Calls that failed on the busy machine.
    refused: u32,
    /// Terms that began on the busy machine, over all groups.
    elections: u64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    processes: usize,
    clients: usize,
    seconds: f64,
    systems: Vec<Line>,
}

/// Measures puts. Also returns how many were refused.
async fn puts<S: System>(system: &S, clients: usize, length: Duration, first: u32) -> Result<(Sample, u32)> {
    let (caller, texts) = (system.caller(), texts());
    let (turn, refused) = (Arc::new(AtomicU32::new(first)), Arc::new(AtomicU32::new(0)));
    let counted = refused.clone();
    let call = move |_| {
        let (caller, texts, turn, refused) = (caller.clone(), texts.clone(), turn.clone(), refused.clone());
        async move {
            let number = turn.fetch_add(1, Ordering::Relaxed);
            let text = texts[number as usize % texts.len()].clone();
            if caller.put(orders::name(number), text).await.is_err() {
                refused.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        }
    };
    let mut sample = drive(&system.pids(), clients, length, call).await?;
    let refused = counted.load(Ordering::Relaxed);
    sample.calls = sample.calls.saturating_sub(refused as usize);
    sample.per_second = sample.calls as f64 / length.as_secs_f64();
    Ok((sample, refused))
}

async fn measure_one<S: System>(folder: &Path, (processes, clients, length): (usize, usize, Duration)) -> Result<Line> {
    let folder = tempfile::tempdir_in(folder).context("a folder for one run")?;
    let system = S::start(folder.path()).await.with_context(|| format!("starting {}", S::NAME))?;
    let (quiet, _) = puts(&system, clients, length / 4, 0).await?;
    let before = system.elections().await?;
    let burners = Burners::start(processes)?;
    let (busy, refused) = puts(&system, clients, length, u32::MAX / 2).await?;
    drop(burners);
    let elections = system.elections().await?.saturating_sub(before);
    system.stop()?;
    let kept = busy.per_second / quiet.per_second;
    Ok(Line { system: S::NAME, quiet, busy, kept, refused, elections })
}

/// Measures our system, and then etcd if it is installed.
pub(crate) async fn measure(folder: &Path, how: (usize, usize, Duration), with_etcd: bool) -> Result<Report> {
    let mut systems = vec![measure_one::<PhoenixmlDb>(folder, how).await?];
    if with_etcd {
        systems.push(measure_one::<Etcd>(folder, how).await?);
    }
    let (processes, clients, length) = how;
    Ok(Report { machine: machine::describe(folder)?, processes, clients, seconds: length.as_secs_f64(), systems })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let (machine, clients, processes, seconds) = (&self.machine, self.clients, self.processes, self.seconds);
        let mut text =
            format!("{machine}\nputs of {clients} clients beside {processes} processes that burn CPU, {seconds} s\n\n");
        let mut row = |cells: [&str; 7]| {
            let [system, quiet, busy, kept, p99, refused, elections] = cells;
            writeln!(text, "{system:<12}{quiet:>12}{busy:>12}{kept:>8}{p99:>10}{refused:>9}{elections:>11}")
                .expect("a string takes everything");
        };
        row(["", "quiet per s", "busy per s", "kept", "p99 ms", "refused", "elections"]);
        for Line { system, quiet, busy, kept, refused, elections } in &self.systems {
            row([
                system,
                &format!("{:.0}", quiet.per_second),
                &format!("{:.0}", busy.per_second),
                &format!("{kept:.2}"),
                &format!("{:.0}", f64::from(busy.p99_us) / 1e3),
                &refused.to_string(),
                &elections.to_string(),
            ]);
        }
        text
    }
}
