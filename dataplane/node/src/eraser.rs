//! Removes purged data from the files of this node, once the leader of a shard has settled it; see
//! [`phoenixmldb_shard::erasure`].
//!
//! A file records what is done. If it is lost, the work is only repeated.

use crate::limits::{ERASED_AT_ONCE_BYTES_MAX, ERASURE_GATHERING_MS};
use crate::reclaim::{deleted_containers, key_ranges};
use crate::replicas::Replicas;
use crate::replicas::erasures::next_turn;
use phoenixmldb_engine::Engine;
use phoenixmldb_raft::host::DiskSpace;
use phoenixmldb_raft::{Groups, blocking};
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_shard::erasure::{DROPPED_CONTAINERS, Erasure, Extent};
use phoenixmldb_store::{Cf, KvError, keyspace};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const PROGRESS_FILE: &str = "erased";

/// The requests of one shard that are being erased.
struct Pending {
    settled: Timestamp,
    extent: Extent,
    since: Instant,
    /// Snapshots of the database from before this write can see the data.
    write: u64,
    /// The log has the data up to this index. Raft reports its progress a little after the state shows it, so this is
    /// taken a round later.
    log_index: Option<u64>,
}

pub(crate) struct Eraser {
    replicas: Arc<Replicas>,
    groups: Arc<Groups>,
    engine: Arc<dyn Engine>,
    /// Has the progress file, and is on the disk of the database.
    folder: PathBuf,
    /// The shards with a request that has not been erased, whether or not it is settled.
    unfinished: BTreeSet<ShardId>,
    pending: BTreeMap<ShardId, Pending>,
}

impl Eraser {
    pub(crate) fn new(replicas: Arc<Replicas>, groups: Arc<Groups>, engine: Arc<dyn Engine>, folder: PathBuf) -> Self {
        let recorded = std::fs::read_to_string(folder.join(PROGRESS_FILE)).unwrap_or_default();
        // A line without its end may have been cut off.
        let entry = |line: &str| {
            let (shard, erased) = line.strip_suffix('\n')?.split_once(' ')?;
            Some((ShardId(shard.parse().ok()?), Timestamp(erased.parse().ok()?)))
        };
        replicas.erasures.erased.lock().extend(recorded.split_inclusive('\n').filter_map(entry));
        Self { replicas, groups, engine, folder, unfinished: BTreeSet::new(), pending: BTreeMap::new() }
    }

    /// Notes new requests, and has the logs trimmed. Returns the shards whose data only compactions can still reach.
    fn advance(&mut self) -> Vec<ShardId> {
        let hosted = self.replicas.hosted();
        let mut ready = Vec::new();
        // A replica that has moved away or was split leaves the data in the files.
        for shard in self.unfinished.iter().filter(|shard| !hosted.contains(shard)) {
            let pending = self.pending.entry(*shard).or_insert_with(|| Pending {
                settled: Timestamp::ZERO,
                extent: Extent::Everywhere,
                since: Instant::now(),
                write: self.engine.last_write(),
                log_index: None,
            });
            ready.extend((!self.engine.is_pinned_before(pending.write)).then_some(*shard));
        }
        let map = self.replicas.map();
        let is_retired = |shard: &ShardId| map.as_ref().is_some_and(|map| map.shards.placed(*shard).is_none());
        let keeps_retired_data = hosted.iter().any(|shard| self.unfinished.contains(shard) && is_retired(shard));
        for shard in hosted {
            let Ok(group) = self.replicas.group(shard) else { continue };
            if let Some(pending) = self.pending.get_mut(&shard) {
                let log_index = *pending.log_index.get_or_insert_with(|| group.release_committed());
                if group.status().purged < log_index {
                    // A replica that was reopened has forgotten the request.
                    group.release_committed();
                } else if !self.engine.is_pinned_before(pending.write) {
                    ready.push(shard);
                }
                continue;
            }
            let erased = self.replicas.erasures.erased(shard);
            // The replica reports an unreadable record as a pending erasure.
            let Ok(erasure) = Erasure::load(&*self.engine.snapshot(), shard) else { continue };
            self.unfinished.extend((erasure.requested > erased).then_some(shard));
            if erasure.settled > erased {
                let pending = Pending {
                    settled: erasure.settled,
                    extent: erasure.extent_after(erased),
                    since: Instant::now(),
                    write: self.engine.last_write(),
                    log_index: None,
                };
                self.pending.insert(shard, pending);
            }
        }
        // The children of a split report for their parent, whose data must therefore go first.
        if keeps_retired_data {
            ready.clear();
        }
        ready
    }

    fn ranges_of(&self, shard: ShardId, extent: &Extent) -> Result<Vec<Range<Vec<u8>>>, KvError> {
        let Extent::Containers(containers) = extent else { return Ok(vec![keyspace::shard_range(shard)]) };
        let mut runs = Vec::new();
        for container in containers {
            match *container {
                DROPPED_CONTAINERS => runs.extend(deleted_containers(&*self.engine, shard)?),
                id => runs.push(id..ContainerId(id.0 + 1)),
            }
        }
        Ok(key_ranges(shard, &runs))
    }

    async fn erase(&self, ready: &[ShardId]) -> io::Result<()> {
        blocking(|| self.groups.erase_purged_entries())?;
        let shards = self.replicas.map().map_or(0, |map| map.shards.numbers_used());
        let hosted = self.replicas.hosted();
        // Replicas that have moved away or were split may have left the data behind.
        let former = (0..shards).map(ShardId).filter(|shard| !hosted.contains(shard));
        let mut ranges = Vec::from_iter(former.map(keyspace::shard_range));
        for shard in ready {
            ranges.extend(self.ranges_of(*shard, &self.pending[shard].extent).map_err(io::Error::other)?);
        }
        let everything = [keyspace::shard_range(ShardId(0)).start..keyspace::shard_range(ShardId(shards)).end];
        // The manifest of the database forgets the keys of deleted files two changes later.
        for cf in keyspace::BY_CONTAINER.into_iter().chain([Cf::Session, Cf::Meta, Cf::Meta]) {
            let is_small = !keyspace::BY_CONTAINER.contains(&cf)
                || self.engine.stored_bytes(cf, &everything[0]) <= ERASED_AT_ONCE_BYTES_MAX;
            for keys in if is_small { &everything[..] } else { &ranges[..] } {
                if DiskSpace::of(&self.folder)
                    .is_some_and(|disk| disk.free_bytes <= self.engine.compaction_bytes(cf, 0))
                {
                    return Err(io::ErrorKind::StorageFull.into());
                }
                blocking(|| self.engine.compact(cf, keys)).map_err(io::Error::other)?;
                // A node that is shutting down cancels this task here.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    fn record(&mut self, done: &[ShardId]) {
        self.unfinished.retain(|shard| !done.contains(shard));
        let mut erased = self.replicas.erasures.erased.lock();
        erased.extend(done.iter().filter_map(|shard| Some((*shard, self.pending.remove(shard)?.settled))));
        let lines = String::from_iter(erased.iter().map(|(shard, at)| format!("{} {}\n", shard.0, at.0)));
        drop(erased);
        if let Err(error) = blocking(|| std::fs::write(self.folder.join(PROGRESS_FILE), lines)) {
            tracing::debug!(%error, "failed to record an erasure, which a restart will therefore repeat");
        }
    }
}

#[phoenixmldb_types::boxed]
impl Job for Eraser {
    async fn step(&mut self) -> Result<Next, Failure> {
        let ready = self.advance();
        let gathering = Duration::from_millis(ERASURE_GATHERING_MS);
        let has_waited = ready.iter().any(|shard| self.pending[shard].since.elapsed() >= gathering);
        // A compaction that reads a corrupt file fails all later writes, which stops the node.
        let is_safe = || self.engine.corruption().is_none() && !self.engine.has_suspended_compactions();
        if ready.is_empty() || ready.len() < self.pending.len() && !has_waited || !is_safe() {
            return Ok(Next::Later);
        }
        let begun = Instant::now();
        let erased = self.erase(&ready).await.map(|()| self.record(&ready));
        sleep_until(next_turn(begun)).await;
        Ok(erased.map(|()| Next::Later)?)
    }
}
