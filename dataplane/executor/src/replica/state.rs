//! Tells a reader whether its view of a replica is complete: no snapshot has replaced the state, and no version that it
//! may see has been removed.

use super::recent_commits::RecentCommits;
use crate::error::failed;
use parking_lot::{Mutex, MutexGuard};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_shard::split::DirtyKeys;
use phoenixmldb_shard::{containers, retention, safe_point};
use phoenixmldb_store::{Batch, Snapshot};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What changes the state of one replica: commits, and installations that replace all of it.
#[derive(Debug, Default)]
pub struct StateChanges {
    /// Counts the begins and ends of installations; odd while one runs.
    installs: AtomicU64,
    /// Counts the begins and ends of purges.
    purges: AtomicU64,
    /// For each container whose history has been purged, that count at the end of its last purge.
    purged: Mutex<BTreeMap<ContainerId, u64>>,
    commits: RecentCommits,
    /// Every guard has a clone.
    readers: Arc<()>,
    dirty_keys: Mutex<DirtyKeys>,
}

/// Proves to a reader that no installation has replaced the shard's state since the guard was taken.
#[derive(Clone, Debug)]
pub struct InstallGuard {
    changes: Arc<StateChanges>,
    seen: u64,
    purges_seen: u64,
    _reader: Arc<()>,
}

impl StateChanges {
    #[must_use]
    pub fn new(recent_commits_bytes_max: usize) -> Self {
        Self { commits: RecentCommits::new(recent_commits_bytes_max), ..Self::default() }
    }

    /// Take the guard before the first view of the database.
    #[must_use]
    pub fn guard(self: &Arc<Self>) -> InstallGuard {
        InstallGuard {
            changes: self.clone(),
            seen: self.installs.load(Ordering::Acquire),
            purges_seen: self.purges.load(Ordering::Acquire),
            _reader: self.readers.clone(),
        }
    }

    /// Whether somebody holds a guard, and would fail if the state were removed.
    #[must_use]
    pub fn has_readers(&self) -> bool {
        Arc::strong_count(&self.readers) > 1
    }

    /// What has been written since a split last asked.
    pub fn dirty_keys(&self) -> MutexGuard<'_, DirtyKeys> {
        self.dirty_keys.lock()
    }

    /// Records what a batch commits. Call it before the batch is written, because a reader may see it at once.
    pub fn record(&self, batch: &Batch) {
        self.commits.record(batch);
    }

    /// Declares that every commit above this one will be recorded. Call it when the state has been opened or replaced.
    pub fn start(&self, last_commit: Timestamp) {
        self.commits.start(last_commit);
    }

    /// Runs `write`, which removes versions of these containers above the safe point. Their running readers fail, and nothing
    /// that was cached before is used afterwards. Call [`Self::start`] next.
    pub fn while_purging<T>(&self, containers: &[ContainerId], write: impl FnOnce() -> T) -> T {
        let end = self.purges.load(Ordering::Acquire) + 2;
        self.purged.lock().extend(containers.iter().map(|container| (container.base(), end)));
        self.purges.fetch_add(1, Ordering::AcqRel);
        let written = write();
        self.commits.clear();
        self.purges.fetch_add(1, Ordering::AcqRel);
        written
    }

    fn step(&self) {
        self.installs.fetch_add(1, Ordering::AcqRel);
    }
}

impl InstallGuard {
    /// True if all views taken since the guard show one and the same complete state.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.seen.is_multiple_of(2) && self.changes.installs.load(Ordering::Acquire) == self.seen
    }

    /// The commits that the replica has applied lately.
    #[must_use]
    pub(crate) fn commits(&self) -> &RecentCommits {
        &self.changes.commits
    }

    /// The number of the state that an intact guard belongs to. A state that replaces it has another number.
    #[must_use]
    pub(crate) fn state(&self) -> u64 {
        self.seen + self.purges_seen
    }

    fn overlaps_purge(&self, container: ContainerId) -> bool {
        self.changes.purges.load(Ordering::Acquire) > 0
            && self.changes.purged.lock().get(&container.base()).is_some_and(|end| *end > self.purges_seen)
    }

    /// Error: a view taken since the guard may show a state that was half replaced.
    pub fn check(&self) -> Result<(), TransportError> {
        let refused = || TransportError::Unreachable("the replica is installing a snapshot".to_owned());
        if self.is_intact() { Ok(()) } else { Err(refused()) }
    }
}

/// Counts an installation's begin, and its end when dropped.
pub struct RunningInstall<'a>(&'a StateChanges);

impl<'a> RunningInstall<'a> {
    #[must_use]
    pub fn begin(changes: &'a StateChanges) -> Self {
        changes.step();
        Self(changes)
    }
}

impl Drop for RunningInstall<'_> {
    fn drop(&mut self) {
        self.0.commits.clear();
        self.0.step();
    }
}

/// Checks that a view still has every version of the container that a reader at `at` may see. Take the view after
/// `guard`. Errors: a snapshot has replaced the state, the container was deleted, or `at` precedes its history.
pub fn check_view(
    view: &dyn Snapshot,
    guard: &InstallGuard,
    (shard, container): (ShardId, ContainerId),
    at: Timestamp,
) -> Result<(), TransportError> {
    guard.check()?;
    if guard.overlaps_purge(container) {
        return Err(TransportError::Unreachable("documents of the container were purged during the read".to_owned()));
    }
    if containers::is_deleted(view, shard, container).map_err(failed)? {
        return Err(TransportError::ContainerDropped(container));
    }
    // The newest versions are never removed.
    if at == Timestamp::MAX {
        return Ok(());
    }
    if safe_point::is_readable(view, shard, at).map_err(failed)? {
        return Ok(());
    }
    let floor = retention::floor(view, shard, container).map_err(failed)?;
    if at < floor { Err(TransportError::TooOld { safe_point: floor }) } else { Ok(()) }
}
