//! What the benchmark needs from a system under test, so that both go through the same steps.

use super::orders::Orders;
use super::queries::{Index, Statement};
use anyhow::Result;
use std::path::PathBuf;
use std::time::Duration;

/// The longest wait for a server to start or become idle, and the deadline of requests to a node, which accepts no longer one.
pub(super) const TIMEOUT: Duration = Duration::from_secs(600);

pub(super) struct Directories {
    /// Everything that the server stores.
    pub(super) all: PathBuf,
    /// The part that holds the documents and indexes.
    pub(super) documents: PathBuf,
    /// The part that holds the Raft log or the write-ahead log.
    pub(super) log: PathBuf,
}

pub(super) struct StoredIndex {
    pub(super) name: String,
    pub(super) is_complete: bool,
}

pub(super) struct Answer {
    pub(super) items: Vec<String>,
    /// How the server found the documents, if it says so.
    pub(super) access_path: String,
}

/// Replaces the order with this number by this revision of it, durably.
pub(super) type Writer<'a> = Box<dyn FnMut(u32, u32) -> Result<()> + Send + 'a>;

pub(super) trait Database {
    fn version(&self) -> Result<String>;

    fn directories(&self) -> Directories;

    /// Creates the data directory, which must not exist.
    fn initialize(&mut self) -> Result<()>;

    /// Starts the server within its limits, and connects to it.
    fn start(&mut self) -> Result<()>;

    /// Shuts the server down cleanly, if it is running.
    fn stop(&mut self) -> Result<()>;

    /// The main process. Fails with the reason if the server is not running.
    fn pid(&mut self) -> Result<u32>;

    fn load(&mut self, orders: &Orders) -> Result<()>;

    /// Performs work that the server would otherwise defer beyond the end of a measurement.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }

    /// All indexes on the contents of the orders, including automatic ones.
    fn indexes(&mut self) -> Result<Vec<StoredIndex>>;

    /// Returns once queries can use the indexes.
    fn build_indexes(&mut self, indexes: &[Index], orders: &Orders) -> Result<()>;

    fn drop_index(&mut self, name: &str) -> Result<()>;

    fn query(&mut self, statement: &Statement) -> Result<Answer>;

    /// A writer that can run concurrently with queries.
    fn writer<'a>(&self, orders: &'a Orders) -> Result<Writer<'a>>;
}
