//! What a data node runs on. A server gets RocksDB and TCP; the simulation supplies its own disk and network.

use crate::limits::{BLOCK_CACHE_KEPT_BYTES_MIN, COLUMN_DOCUMENTS_MIN, RECENT_COMMITS_BYTES_MAX};
use crate::timestamps::ClockSource;
use crate::transport::Peers;
use phoenixmldb_engine::{Engine, EngineLimits, RocksEngine};
use phoenixmldb_executor::scale::{scaled_cache_bytes, scaled_column_documents};
use phoenixmldb_memory::holders::{self, Allowance, Holder};
use phoenixmldb_raft::StateFault;
use phoenixmldb_raft::host::{DiskSpace, write_buffer_bytes};
use phoenixmldb_runtime::sizing::Sizing;
use phoenixmldb_shard::limits::HISTORY_MS;
use phoenixmldb_store::Cf;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub type WrapOracle = Box<dyn FnOnce(Arc<dyn ClockSource>) -> Arc<dyn ClockSource> + Send>;

pub struct Environment {
    pub engine: Arc<dyn Engine>,
    /// It is registered for as long as it exists.
    pub block_cache: Option<Arc<BlockCache>>,
    pub peers: Peers,
    pub sizing: Sizing,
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

/// Lets the governor shrink a large block cache.
pub struct BlockCache {
    engine: Arc<RocksEngine>,
    full_bytes: u64,
}

impl Holder for BlockCache {
    fn bytes(&self) -> u64 {
        self.engine.block_cache_bytes()
    }

    fn resize(&self, allowance: Allowance) {
        let kept_bytes = self.full_bytes.min(BLOCK_CACHE_KEPT_BYTES_MIN);
        self.engine.resize_block_cache(kept_bytes.max(self.full_bytes / 100 * allowance.percent));
    }
}

impl Environment {
    /// Opens the database in a data directory. `has_found_corruption`: an earlier process has found corrupt data there.
    /// The error names the path.
    pub fn open(
        data: &Path,
        sizing: Sizing,
        files_open_max: usize,
        has_found_corruption: bool,
    ) -> Result<Self, StateFault> {
        let path = database_path(data);
        let limits = EngineLimits {
            files_open_max,
            block_cache_bytes: sizing.block_cache_bytes,
            background_jobs: sizing.compaction_jobs,
            write_buffer_bytes: write_buffer_bytes(DiskSpace::of(&path)),
        };
        // A compaction that reads a damaged file would stop the node again before the scrub can replace the file.
        let suspended: &[Cf] = if has_found_corruption { &Cf::ALL } else { &[] };
        let engine = RocksEngine::open_suspending(&path, limits, suspended)
            .map_err(|error| StateFault::new(format!("opening the database {}", path.display()), error))?;
        let engine = Arc::new(engine);
        let block_cache = Arc::new(BlockCache { engine: engine.clone(), full_bytes: sizing.block_cache_bytes });
        holders::register("blocks", &block_cache);
        Ok(Self {
            engine,
            block_cache: Some(block_cache),
            peers: Peers::default(),
            sizing: Sizing {
                document_cache_bytes: scaled_cache_bytes().unwrap_or(sizing.document_cache_bytes),
                ..sizing
            },
            wrap_oracle: Box::new(|oracle| oracle),
            history_ms: HISTORY_MS,
            column_documents_min: scaled_column_documents().unwrap_or(COLUMN_DOCUMENTS_MIN),
            recent_commits_bytes_max: RECENT_COMMITS_BYTES_MAX,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_runtime::sizing::{Machine, Overrides};
    use phoenixmldb_store::Batch;

    #[test]
    fn a_large_block_cache_shrinks_when_memory_is_short() {
        let data = tempfile::tempdir().unwrap();
        let sizing = Sizing::of(Machine { cores: 2, memory_bytes: 8 << 30 }, &Overrides::default());
        let Environment { engine, block_cache, .. } = Environment::open(data.path(), sizing, 64, false).unwrap();
        let keys = || (0..80_u32).map(|number| number.to_be_bytes().to_vec());
        let mut batch = Batch::default();
        keys().for_each(|key| batch.put(Cf::Write, key, vec![0; 1 << 20]));
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        keys().for_each(|key| assert!(engine.snapshot().get(Cf::Write, &key).unwrap().is_some()));
        let cache = block_cache.unwrap();
        assert!(cache.bytes() > BLOCK_CACHE_KEPT_BYTES_MIN);
        cache.resize(Allowance { percent: 6, limit_bytes: 512 << 20 });
        assert!(cache.bytes() <= BLOCK_CACHE_KEPT_BYTES_MIN);
    }
}
