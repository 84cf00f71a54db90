//! What a data node runs on. A server gets RocksDB and TCP; the simulation supplies its own disk and network.

use crate::limits::{COLUMN_DOCUMENTS_MIN, RECENT_COMMITS_BYTES_MAX};
use crate::memory::block_cache_bytes;
use crate::timestamps::ClockSource;
use crate::transport::Peers;
use phoenixmldb_engine::{Engine, EngineLimits, RocksEngine};
use phoenixmldb_executor::scale::scaled_column_documents;
use phoenixmldb_raft::StateFault;
use phoenixmldb_raft::host::{DiskSpace, write_buffer_bytes};
use phoenixmldb_shard::limits::HISTORY_MS;
use phoenixmldb_store::Cf;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub type WrapOracle = Box<dyn FnOnce(Arc<dyn ClockSource>) -> Arc<dyn ClockSource> + Send>;

pub struct Environment {
    pub engine: Arc<dyn Engine>,
    pub peers: Peers,
    /// Lets the simulation check every timestamp that the node receives.
    pub wrap_oracle: WrapOracle,
    /// How far back reads at a timestamp may go.
    pub history_ms: u64,
    /// Documents of a container on a shard from which it gets columns.
    pub column_documents_min: usize,
    pub recent_commits_bytes_max: usize,
}

pub(crate) fn database_path(data: &Path) -> PathBuf {
    data.join("datadb")
}

impl Environment {
    /// Opens the database in a data directory. `has_found_corruption`: an earlier process has found corrupt data there.
    /// The error names the path.
    pub fn open(data: &Path, files_open_max: usize, has_found_corruption: bool) -> Result<Self, StateFault> {
        let path = database_path(data);
        let limits = EngineLimits {
            files_open_max,
            block_cache_bytes: block_cache_bytes(),
            write_buffer_bytes: write_buffer_bytes(DiskSpace::of(&path)),
        };
        // A compaction that reads a damaged file would stop the node again before the scrub can replace the file.
        let suspended: &[Cf] = if has_found_corruption { &Cf::ALL } else { &[] };
        let engine = RocksEngine::open_suspending(&path, limits, suspended)
            .map_err(|error| StateFault::new(format!("opening the database {}", path.display()), error))?;
        Ok(Self {
            engine: Arc::new(engine),
            peers: Peers::default(),
            wrap_oracle: Box::new(|oracle| oracle),
            history_ms: HISTORY_MS,
            column_documents_min: scaled_column_documents().unwrap_or(COLUMN_DOCUMENTS_MIN),
            recent_commits_bytes_max: RECENT_COMMITS_BYTES_MAX,
        })
    }
}
