//! Overrides of what a data node derives from its cores and memory.

use crate::error::ConfigError;
use crate::limits::{CACHE_BYTES_MIN, CONFIGURED_THREADS_MAX};
use crate::section::Section;
use phoenixmldb_types::units;

/// `None`: the node derives the value.
#[derive(clap::Args, Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Resources {
    /// Number of cores for which the node sizes its threads and builders [default: those available]
    #[arg(long, env = "PHOENIXMLDB_CORES", hide_env_values = true, value_name = "NUMBER", value_parser = count)]
    pub cores: Option<usize>,
    /// Threads for replication [default: half of the cores]
    #[arg(long, env = "PHOENIXMLDB_RAFT_THREADS", hide_env_values = true, value_name = "NUMBER", value_parser = count)]
    pub raft_threads: Option<usize>,
    /// Concurrent compactions and flushes of the document database [default: a quarter of the cores, at least 2]
    #[arg(long, env = "PHOENIXMLDB_COMPACTION_JOBS", hide_env_values = true, value_name = "NUMBER", value_parser = count)]
    pub compaction_jobs: Option<usize>,
    /// Shards whose indexes are built concurrently, and as many for columns and for backups [default: an eighth of the cores, at least 1]
    #[arg(long, env = "PHOENIXMLDB_BUILDERS", hide_env_values = true, value_name = "NUMBER", value_parser = count)]
    pub builders: Option<usize>,
    /// Size of the cache for blocks of the document database [default: 1/16 of memory]
    #[arg(long, env = "PHOENIXMLDB_BLOCK_CACHE", hide_env_values = true, value_name = "BYTES", value_parser = cache_bytes)]
    pub block_cache: Option<u64>,
    /// Size of the cache for decoded documents [default: about 1/8 of memory]
    #[arg(long, env = "PHOENIXMLDB_DOCUMENT_CACHE", hide_env_values = true, value_name = "BYTES", value_parser = cache_bytes)]
    pub document_cache: Option<u64>,
}

fn count(text: &str) -> Result<usize, String> {
    let count = text.trim().parse().ok().filter(|count| (1..=CONFIGURED_THREADS_MAX).contains(count));
    count.ok_or_else(|| format!("{text:?} is not a number from 1 to {CONFIGURED_THREADS_MAX}"))
}

fn cache_bytes(text: &str) -> Result<u64, String> {
    let bytes = units::size_bytes(text).ok().filter(|bytes| *bytes >= CACHE_BYTES_MIN);
    bytes.ok_or_else(|| format!("{text:?} is not a size of at least {}MiB, such as 2GiB", CACHE_BYTES_MIN >> 20))
}

impl Resources {
    pub(crate) fn read(section: &mut Section<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            cores: section.text("cores", count)?,
            raft_threads: section.text("raftThreads", count)?,
            compaction_jobs: section.text("compactionJobs", count)?,
            builders: section.text("builders", count)?,
            block_cache: section.text("blockCache", cache_bytes)?,
            document_cache: section.text("documentCache", cache_bytes)?,
        })
    }

    /// These values, and those of the file for the rest.
    #[must_use]
    pub fn over(self, file: Self) -> Self {
        Self {
            cores: self.cores.or(file.cores),
            raft_threads: self.raft_threads.or(file.raft_threads),
            compaction_jobs: self.compaction_jobs.or(file.compaction_jobs),
            builders: self.builders.or(file.builders),
            block_cache: self.block_cache.or(file.block_cache),
            document_cache: self.document_cache.or(file.document_cache),
        }
    }

    /// The key, the flag and the value of each.
    #[must_use]
    pub fn shown(&self) -> [(&'static str, &'static str, String); 6] {
        fn text(value: Option<impl ToString>) -> String {
            value.map(|value| value.to_string()).unwrap_or_default()
        }
        [
            ("resources.cores", "cores", text(self.cores)),
            ("resources.raftThreads", "raft_threads", text(self.raft_threads)),
            ("resources.compactionJobs", "compaction_jobs", text(self.compaction_jobs)),
            ("resources.builders", "builders", text(self.builders)),
            ("resources.blockCache", "block_cache", text(self.block_cache)),
            ("resources.documentCache", "document_cache", text(self.document_cache)),
        ]
    }
}
