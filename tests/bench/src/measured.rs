//! The figures of one system that has stored and queried a collection.

use anyhow::Result;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// How long a query runs before it is measured.
pub(crate) const WARM: Duration = Duration::from_secs(1);

/// Runs of which the median counts.
pub(crate) const RUNS: usize = 9;

/// What one system needed.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Measured {
    pub(crate) load_ms: f64,
    /// Files of the database, logs included, in bytes.
    pub(crate) disk_bytes: u64,
    /// The most memory that the system's process has used, in bytes; 0 if it is not measured.
    pub(crate) memory_bytes: u64,
    /// The first run of each query, and the median of later ones.
    pub(crate) first_ms: Vec<f64>,
    pub(crate) query_ms: Vec<f64>,
    #[serde(skip)]
    pub(crate) results: Vec<String>,
}

pub(crate) fn size_of_files(folder: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let about = entry.metadata()?;
        bytes += if about.is_dir() { size_of_files(&entry.path())? } else { about.len() };
    }
    Ok(bytes)
}
