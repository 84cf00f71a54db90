//! The figures of a work directory. They are saved as they are measured, and each records the run that it came from.

use crate::machine::Machine;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Step {
    Load,
    Scans,
    Indexes,
    Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum System {
    PhoenixmlDb,
    PostgreSql,
    DuckDb,
}

pub(crate) const DUCKDB: &str = "duckdb";

impl System {
    /// The name in `--systems`, which is also that of its directory.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::PhoenixmlDb => "phoenixmldb",
            Self::PostgreSql => crate::postgresql::NAME,
            Self::DuckDb => DUCKDB,
        }
    }
}

/// Which measurement of a row a figure is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    /// The only measurement of a load or a build.
    Once,
    First,
    Second,
    Writes,
    /// A size in bytes instead of a time.
    Size,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) step: Step,
    pub(super) name: String,
    pub(super) phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Time {
    pub(super) cpu_s: f64,
    pub(super) wall_s: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    Time(Time),
    Bytes(u64),
    Failed(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Figure {
    pub(super) system: System,
    /// The version of the server, which can change between runs.
    pub(super) version: String,
    pub(super) run: u32,
    pub(super) row: Row,
    pub(super) outcome: Outcome,
}

/// What figures must have in common to be comparable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Conditions {
    pub(super) documents: u32,
    /// `None`: no limit could be set.
    pub(super) memory_bytes: Option<u64>,
    pub(super) cores: usize,
}

impl Conditions {
    /// Each set of conditions has its own file, so that their figures never share a table.
    fn file(&self, work: &Path) -> PathBuf {
        let memory = self.memory_bytes.map_or("unlimited".to_owned(), |bytes| format!("{}MiB", bytes >> 20));
        work.join(format!("results-{}-{memory}-{}cores.json", self.documents, self.cores))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    #[serde(default)]
    pub(super) machine: Machine,
    pub(super) conditions: Conditions,
    /// The number of the latest run in the work directory, from 1.
    pub(super) run: u32,
    pub(super) figures: Vec<Figure>,
    /// What went wrong in the latest run.
    #[serde(default)]
    pub(crate) failures: Vec<String>,
}

impl Report {
    /// Begins a run, with the figures that earlier runs measured under the same conditions.
    pub(super) fn resume(work: &Path, conditions: Conditions, machine: Machine) -> Result<Self> {
        let mut report = Self { machine, conditions, run: 1, figures: Vec::new(), failures: Vec::new() };
        let file = conditions.file(work);
        if file.exists() {
            let earlier: Self = serde_json::from_slice(&std::fs::read(&file)?)
                .with_context(|| format!("reading {}; delete it to start again", file.display()))?;
            report.run = earlier.run + 1;
            report.figures = earlier.figures;
        }
        Ok(report)
    }

    pub(super) fn save(&self, work: &Path) -> Result<()> {
        // An interrupted write must not lose figures that took hours to measure.
        let file = self.conditions.file(work);
        let draft = file.with_extension("new");
        std::fs::write(&draft, serde_json::to_vec_pretty(self)?)?;
        std::fs::rename(&draft, &file).with_context(|| format!("writing {}", file.display()))
    }

    pub(super) fn get(&self, system: System, row: &Row) -> Option<&Figure> {
        self.figures.iter().find(|figure| figure.system == system && figure.row == *row)
    }

    pub(super) fn set(&mut self, figure: Figure) {
        match self.figures.iter_mut().find(|old| old.system == figure.system && old.row == figure.row) {
            Some(old) => *old = figure,
            None => self.figures.push(figure),
        }
    }
}
