//! Times the commands that move many small documents into and out of one node.

use crate::machine::{self, Machine};
use crate::phoenixmldb::{CONTAINER, formed};
use anyhow::{Result, ensure};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::{orders, sibling};
use serde::Serialize;
use std::path::Path;
use std::process::Command;
use tokio::time::Instant;

const COMMANDS: [&str; 4] = ["import", "export", "backup", "restore"];

#[derive(Clone, Debug, Serialize)]
struct Line {
    command: &'static str,
    /// The median of the rounds.
    seconds: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    documents: u32,
    rounds: usize,
    commands: Vec<Line>,
}

/// Runs each of [`COMMANDS`] on a new node, and returns their durations in seconds.
async fn round(folder: &Path, files: &Path, documents: u32) -> Result<[f64; 4]> {
    let (cluster, client) = formed(folder, 1).await?;
    let timed = |arguments: &[&str]| {
        let mut command = Command::new(sibling("phoenixmldb-cluster")?);
        command.args(arguments).current_dir(folder).env("PHOENIXMLDB_CONTEXTS", folder.join("contexts"));
        let begun = Instant::now();
        let output = command.env("PHOENIXMLDB_ENDPOINTS", cluster.endpoints().join(",")).output()?;
        ensure!(output.status.success(), "{arguments:?} failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(begun.elapsed().as_secs_f64())
    };
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    let import = timed(&["import", CONTAINER, &files.to_string_lossy()])?;
    let export = timed(&["export", CONTAINER, "exported"])?;
    let backup = timed(&["backup", "--to", "backup.tar.zst"])?;
    client.delete_container(CONTAINER, false).await?;
    let restore = timed(&["restore", "--from", "backup.tar.zst"])?;
    let restored = client.get_container(CONTAINER).await?.documents;
    ensure!(restored == u64::from(documents), "{restored} of {documents} documents were restored");
    Ok([import, export, backup, restore])
}

pub(crate) async fn measure(folder: &Path, documents: u32, rounds: usize) -> Result<Report> {
    let files = folder.join("files");
    std::fs::create_dir(&files)?;
    for number in 0..documents {
        std::fs::write(files.join(format!("{number}.xml")), orders::order(number).0)?;
    }
    let mut times = Vec::new();
    for number in 0..rounds {
        // Deleting the files of a round would slow down the next one.
        let folder = folder.join(format!("round{number}"));
        std::fs::create_dir(&folder)?;
        times.push(round(&folder, &files, documents).await?);
    }
    let line = |(place, command)| {
        let mut seconds: Vec<f64> = times.iter().map(|round: &[f64; 4]| round[place]).collect();
        seconds.sort_unstable_by(f64::total_cmp);
        Line { command, seconds: seconds[rounds / 2] }
    };
    let commands = COMMANDS.into_iter().enumerate().map(line).collect();
    Ok(Report { machine: machine::describe(folder)?, documents, rounds, commands })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let line = |Line { command, seconds }: &Line| format!("{command:<8}{seconds:>6.2} s\n");
        let lines: String = self.commands.iter().map(line).collect();
        format!("{}\n{} documents, medians of {} rounds\n\n{lines}", self.machine, self.documents, self.rounds)
    }
}
