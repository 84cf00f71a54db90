//! Counts the documents and bytes of the shards led here, in the background.
//!
//! A count is corrected by the documents that have changed since. Only the first one, and one after thousands of commits,
//! reads every version of the shard. The pause grows with the time that counting takes, so that it uses at most a
//! twentieth of one thread. Queries that count documents use the same counts.

use crate::limits::{
    COUNT_INTERVAL_MS_MIN, COUNT_PAUSE_MAX, SIZE_IDLE_INTERVAL_MS, SIZE_PAUSE_MAX, SIZE_WRITTEN_PART_MIN,
};
use crate::replicas::Replicas;
use parking_lot::Mutex;
use phoenixmldb_executor::{Caches, InstallGuard};
use phoenixmldb_runtime::blocking::spawn_scan;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_shard::meta;
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_store::statistics::RetainedSize;
use phoenixmldb_store::{Cf, KvError, Snapshot, mvcc};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Number of documents and bytes of their texts, by container.
pub type ContainerCounts = BTreeMap<ContainerId, (u64, u64)>;

/// The last count of each shard led here.
#[derive(Default)]
pub struct DocumentCounts {
    shards: Mutex<BTreeMap<ShardId, ShardCount>>,
    sizes: Mutex<BTreeMap<ShardId, MeasuredSize>>,
}

struct MeasuredSize {
    size: RetainedSize,
    /// What had been written to the replica when the scan began.
    written_bytes: u64,
    ended: Instant,
    took: Duration,
}

#[derive(Clone)]
struct ShardCount {
    containers: ContainerCounts,
    /// The shard's last commit when counting began; `None` if others could still commit below it.
    last_commit: Option<Timestamp>,
    counted_at: Instant,
    took: Duration,
}

/// The documents of a shard, in a view that was taken after the guard.
fn count(
    caches: &Caches,
    view: &dyn Snapshot,
    guard: &InstallGuard,
    shard: ShardId,
    resolved: Timestamp,
) -> Result<ContainerCounts, KvError> {
    let containers = mvcc::containers(view, shard, Cf::Write)?;
    // Directories map names to shards; their entries are no documents.
    let containers = containers.into_iter().filter(|id| id.base() == *id);
    containers.map(|id| Ok((id, caches.counts.count_newest(view, guard, (shard, id), resolved)?))).collect()
}

impl DocumentCounts {
    /// The last count of a shard; `None` if this node has not counted it.
    #[must_use]
    pub fn of(&self, shard: ShardId) -> Option<ContainerCounts> {
        self.shards.lock().get(&shard).map(|count| count.containers.clone())
    }

    /// The size of a shard with its history; `None` if this node has not measured it.
    #[must_use]
    pub fn retained_size(&self, shard: ShardId) -> Option<RetainedSize> {
        self.sizes.lock().get(&shard).map(|measured| measured.size)
    }

    /// Scans a shard if that is due. `led` is the number of shards that share the time for scans.
    async fn measure(&self, replicas: &Replicas, shard: ShardId, led: usize) {
        let written_bytes = replicas.state_changes(shard).written_bytes();
        let is_due = self.sizes.lock().get(&shard).is_none_or(|known| {
            // Garbage collection shrinks a shard without any commit.
            let has_grown =
                written_bytes.saturating_sub(known.written_bytes) > known.size.bytes / SIZE_WRITTEN_PART_MIN;
            let pause_ms = if has_grown { COUNT_INTERVAL_MS_MIN } else { SIZE_IDLE_INTERVAL_MS };
            let round = known.took.saturating_mul(u32::try_from(led).unwrap_or(u32::MAX));
            known.ended.elapsed() >= Duration::from_millis(pause_ms).max(round.saturating_mul(SIZE_PAUSE_MAX))
        });
        let kv = replicas.kv().clone();
        let scan = move || {
            let begun = Instant::now();
            let size = RetainedSize::scan(&*kv.snapshot(), shard)?;
            Ok::<_, KvError>(MeasuredSize { size, written_bytes, ended: Instant::now(), took: begun.elapsed() })
        };
        if is_due && let Ok(Ok(measured)) = spawn_scan(scan).await {
            self.sizes.lock().insert(shard, measured);
        }
    }

    /// Whether a shard should be counted again.
    fn is_due(&self, shard: ShardId, last_commit: Timestamp) -> bool {
        let shards = self.shards.lock();
        shards.get(&shard).is_none_or(|count| {
            let round = count.took.saturating_mul(u32::try_from(shards.len()).unwrap_or(u32::MAX));
            let pause = Duration::from_millis(COUNT_INTERVAL_MS_MIN).max(round.saturating_mul(COUNT_PAUSE_MAX));
            count.last_commit != Some(last_commit) && count.counted_at.elapsed() >= pause
        })
    }
}

pub(crate) struct Counting {
    pub(crate) counts: Arc<DocumentCounts>,
    pub(crate) replicas: Arc<Replicas>,
}

#[phoenixmldb_types::boxed]
impl Job for Counting {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { counts, replicas } = &*self;
        let mut outcome = Ok(Next::Later);
        let mut led = replicas.led();
        // The parent and the children of a split have the same documents.
        led.retain(|shard| replicas.is_listed(*shard));
        counts.shards.lock().retain(|shard, _| led.contains(shard));
        counts.sizes.lock().retain(|shard, _| led.contains(shard));
        for shard in &led {
            counts.measure(replicas, *shard, led.len()).await;
        }
        let is_current = |shard: &ShardId| {
            let last_commit = meta::timestamp(&*replicas.kv().latest(), *shard, MetaTag::LastCommit);
            last_commit.is_ok_and(|last_commit| !counts.is_due(*shard, last_commit))
        };
        for shard in led.into_iter().filter(|shard| !is_current(shard)) {
            let (this, replicas) = (counts.clone(), replicas.clone());
            let work = move || {
                let guard = replicas.state_changes(shard).guard();
                let view = replicas.kv().snapshot();
                let last_commit = meta::timestamp(&*view, shard, MetaTag::LastCommit)?;
                if !guard.is_intact() || !this.is_due(shard, last_commit) {
                    return Ok(());
                }
                let counted_at = Instant::now();
                // Commits do not arrive in the order of their timestamps. Up to the resolved one, all are here.
                let resolved = meta::timestamp(&*view, shard, MetaTag::Resolved)?;
                let is_settled = last_commit <= resolved;
                let containers = count(replicas.executor().caches(), &*view, &guard, shard, resolved)?;
                let last_commit = is_settled.then_some(last_commit);
                let count = ShardCount { containers, last_commit, counted_at, took: counted_at.elapsed() };
                this.shards.lock().insert(shard, count);
                Ok::<(), KvError>(())
            };
            let counted = spawn_scan(work).await.map_err(|panic| panic.to_string());
            if let Err(error) = counted.and_then(|counted| counted.map_err(|error| error.to_string())) {
                outcome = Err(format!("counting the documents of shard {shard}: {error}").into());
            }
        }
        outcome
    }
}
