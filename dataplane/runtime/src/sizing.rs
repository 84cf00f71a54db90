//! Derives the threads, builders and caches of a node from its cores and memory. Pure, apart from [`cores`].

use crate::limits::{
    BASE_MEMORY_BYTES, BUILDERS_MAX, COMPACTION_JOBS_MAX, COMPACTION_JOBS_MIN, CORES_PER_BUILDER_MIN,
    CORES_PER_COMPACTION_JOB_MIN, EXPIRED_PER_CORE_AND_S, EXPIRED_PER_S_MIN, MEMORY_PER_BLOCK_CACHE_BYTES,
    MEMORY_PER_BUILDER_BYTES, MEMORY_PER_COMPACTION_JOB_BYTES, RAFT_THREADS_MAX, SPARE_PER_DOCUMENT_CACHE_BYTES,
};
use std::sync::OnceLock;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Machine {
    pub cores: usize,
    pub memory_bytes: u64,
}

/// The values that an operator has set.
#[derive(Clone, Copy, Default, Debug)]
pub struct Overrides {
    pub cores: Option<usize>,
    pub raft_threads: Option<usize>,
    pub compaction_jobs: Option<usize>,
    pub builders: Option<usize>,
    pub block_cache_bytes: Option<u64>,
    pub document_cache_bytes: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sizing {
    /// The number of threads for requests, and of long queries that run at once.
    pub cores: usize,
    pub raft_threads: usize,
    /// Compactions and flushes of the document database that run at once.
    pub compaction_jobs: usize,
    /// Shards whose indexes are built at once, and as many again for columns.
    pub builders: usize,
    pub expired_per_s: u32,
    pub block_cache_bytes: u64,
    /// For decoded documents. The other caches of queries are sized from it.
    pub document_cache_bytes: u64,
}

/// The memory that is left for requests and their caches.
#[must_use]
pub fn spare_bytes(memory_bytes: u64) -> u64 {
    memory_bytes.saturating_sub(BASE_MEMORY_BYTES).max(memory_bytes / 4)
}

impl Sizing {
    #[must_use]
    pub fn of(machine: Machine, overrides: &Overrides) -> Self {
        let cores = overrides.cores.unwrap_or(machine.cores).max(1);
        let fitting = |bytes_each: u64| usize::try_from(machine.memory_bytes / bytes_each).unwrap_or(usize::MAX);
        let compaction_jobs = (cores / CORES_PER_COMPACTION_JOB_MIN).min(fitting(MEMORY_PER_COMPACTION_JOB_BYTES));
        let builders = (cores / CORES_PER_BUILDER_MIN).min(fitting(MEMORY_PER_BUILDER_BYTES));
        let expired_per_s = u32::try_from(cores).unwrap_or(u32::MAX).saturating_mul(EXPIRED_PER_CORE_AND_S);
        let document_cache_bytes = spare_bytes(machine.memory_bytes) / SPARE_PER_DOCUMENT_CACHE_BYTES;
        Self {
            cores,
            // Raft takes almost half of the CPU time of a write. With a thread for each of two cores, they spent a fifth of
            // that time on waking each other.
            raft_threads: overrides.raft_threads.unwrap_or((cores / 2).clamp(1, RAFT_THREADS_MAX)),
            compaction_jobs: (overrides.compaction_jobs)
                .unwrap_or(compaction_jobs.clamp(COMPACTION_JOBS_MIN, COMPACTION_JOBS_MAX)),
            builders: overrides.builders.unwrap_or(builders.clamp(1, BUILDERS_MAX)),
            expired_per_s: expired_per_s.max(EXPIRED_PER_S_MIN),
            block_cache_bytes: (overrides.block_cache_bytes)
                .unwrap_or(machine.memory_bytes / MEMORY_PER_BLOCK_CACHE_BYTES),
            document_cache_bytes: overrides.document_cache_bytes.unwrap_or(document_cache_bytes),
        }
    }

    /// Makes the pools of this process follow it. Call it before any of them is used.
    pub fn install(&self) {
        CORES.get_or_init(|| self.cores);
    }
}

static CORES: OnceLock<usize> = OnceLock::new();

/// The cores that the system lets this process use.
#[must_use]
pub fn available_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The cores of the installed sizing, or else those that are available.
#[must_use]
pub fn cores() -> usize {
    *CORES.get_or_init(available_cores)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizing(cores: usize, memory_mib: u64, overrides: &Overrides) -> [u64; 6] {
        let sizing = Sizing::of(Machine { cores, memory_bytes: memory_mib << 20 }, overrides);
        let counts = [sizing.raft_threads, sizing.compaction_jobs, sizing.builders].map(|count| count as u64);
        let [raft, compactions, builders] = counts;
        [
            raft,
            compactions,
            builders,
            sizing.expired_per_s.into(),
            sizing.block_cache_bytes >> 20,
            sizing.document_cache_bytes >> 20,
        ]
    }

    #[test]
    fn a_node_grows_with_its_cores_as_far_as_its_memory_allows() {
        for (cores, memory_mib, expected) in [
            (1, 128, [1, 2, 1, 1_000, 8, 4]),
            (2, 512, [1, 2, 1, 1_000, 32, 32]),
            (16, 65_536, [8, 4, 2, 8_000, 4_096, 8_160]),
            (64, 262_144, [32, 16, 8, 32_000, 16_384, 32_736]),
            (64, 512, [32, 2, 1, 32_000, 32, 32]),
            (512, 262_144, [32, 16, 8, 256_000, 16_384, 32_736]),
        ] {
            assert_eq!(sizing(cores, memory_mib, &Overrides::default()), expected, "{cores} cores, {memory_mib} MiB");
        }
    }

    #[test]
    fn other_values_follow_an_override_of_the_cores() {
        let overrides =
            Overrides { cores: Some(16), builders: Some(5), block_cache_bytes: Some(1 << 20), ..Overrides::default() };
        assert_eq!(sizing(2, 65_536, &overrides), [8, 4, 5, 8_000, 1, 8_160]);
    }
}
