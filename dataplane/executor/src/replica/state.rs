//! Tells a reader whether its view of a replica is complete: no snapshot has replaced the state, and no version that it
//! may see has been removed.

use super::erasures::{Erasures, Loss, NameScope};
use super::recent_commits::RecentCommits;
use super::revisions::{Revision, Revisions};
use crate::error::failed;
use parking_lot::{Mutex, MutexGuard};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_shard::purge::ErasedDocument;
use phoenixmldb_shard::split::DirtyKeys;
use phoenixmldb_shard::{containers, retention, safe_point};
use phoenixmldb_store::{Batch, Cf, Kv, Snapshot, Write, keyspace, version_gc};
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What changes the state of one replica: commits, and installations that replace all of it.
#[derive(Debug, Default)]
pub struct StateChanges {
    /// Counts the begins and ends of installations; odd while one runs.
    installs: AtomicU64,
    /// Counts the begins and ends of purges.
    purges: AtomicU64,
    /// A purge has the number that the count reaches at its end.
    erasures: Mutex<Erasures>,
    commits: RecentCommits,
    revisions: Revisions,
    written_bytes: AtomicU64,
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
    /// The documents that must not be purged while the reader runs.
    watched: Option<NameScope>,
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
            watched: None,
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
        self.revisions.record(batch);
        let bytes = batch.writes.iter().map(|write| match write {
            Write::Put(Cf::Write | Cf::Block, key, value) => key.len() + value.len(),
            _ => 0,
        });
        self.written_bytes.fetch_add(bytes.sum::<usize>() as u64, Ordering::Relaxed);
    }

    /// The revision of a container. It may already count a commit that is being written, which a later snapshot waits for.
    #[must_use]
    pub fn revision(&self, container: ContainerId, applied_index: u64) -> Revision {
        self.revisions.get(container, applied_index)
    }

    /// The keys of all versions above `after` and up to `until`, sorted. `None` if they are unknown, or one has been purged.
    #[must_use]
    pub fn keys_between(&self, after: Timestamp, until: Timestamp) -> Option<Vec<Vec<u8>>> {
        self.commits.keys_between(after, until)
    }

    /// The size of all versions that have been recorded.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Declares that every commit above this one will be recorded. Call it when the state has been opened or replaced.
    pub fn start(&self, last_commit: Timestamp) {
        self.commits.start(last_commit);
        self.erasures.lock().start(last_commit);
    }

    /// Whether it is certain that no purge has changed the state at this timestamp.
    #[must_use]
    pub fn is_unpurged_at(&self, at: Timestamp) -> bool {
        self.erasures.lock().is_intact_at(at)
    }

    /// Runs `write`, which erases the histories of these documents. Running readers that could see them fail, and nothing that
    /// was cached for their containers is used afterwards.
    pub fn while_purging<T>(&self, erased: &[ErasedDocument], write: impl FnOnce() -> T) -> T {
        let end = self.purges.load(Ordering::Acquire) + 2;
        self.erasures.lock().record(end, erased);
        erased.iter().for_each(|document| self.commits.forget_until(document.container, document.lifetime.end));
        self.purges.fetch_add(1, Ordering::AcqRel);
        let written = write();
        self.revisions.raise(erased.iter().map(|document| document.container));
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

    /// Identifies the state of a container that an intact guard belongs to. It changes with an installation, and with a purge
    /// of that container.
    #[must_use]
    pub(crate) fn state(&self, container: ContainerId) -> u64 {
        let last_purge = self.last_purge(container);
        // Purges have even numbers, so no later reader uses what is cached by one that has overlapped a purge.
        (self.seen << 32) + last_purge - u64::from(last_purge > self.purges_seen)
    }

    fn last_purge(&self, container: ContainerId) -> u64 {
        let has_purges = self.changes.purges.load(Ordering::Acquire) > 0;
        if has_purges { self.changes.erasures.lock().last_purge(container) } else { 0 }
    }

    /// Error: a document of the container has been purged since the guard was taken, so the read has to start again.
    pub(crate) fn check_no_purge(&self, container: ContainerId) -> Result<(), TransportError> {
        let refused =
            || TransportError::Unreachable("documents of the container were purged during the read".to_owned());
        if self.last_purge(container) > self.purges_seen { Err(refused()) } else { Ok(()) }
    }

    /// Makes [`check_view`] fail once a version in this scope, which the reader could see, is purged.
    #[must_use]
    pub fn watching(self, scope: NameScope) -> Self {
        Self { watched: Some(scope), ..self }
    }

    /// Error: an earlier purge has erased a watched version that a reader at `at` would see.
    pub fn check_unpurged(
        &self,
        kv: &dyn Kv,
        (shard, container): (ShardId, ContainerId),
        at: Timestamp,
    ) -> Result<(), TransportError> {
        let Some(scope) = &self.watched else { return Ok(()) };
        let loss = self.changes.erasures.lock().loss(container, scope, at, None);
        let search = || {
            let view = kv.snapshot();
            match scope {
                NameScope::Prefix(prefix) => {
                    version_gc::is_any_erased(&*view, keyspace::name_range(shard, container, prefix, None), at)
                }
                NameScope::Names(names) => names.iter().try_fold(false, |found, name| {
                    Ok(found || version_gc::is_erased(&*view, &keyspace::document(shard, container, name), at)?)
                }),
            }
        };
        let is_erased = match loss {
            Loss::None => false,
            Loss::Certain => true,
            Loss::Unknown => run_blocking(usize::MAX, search).map_err(failed)?,
        };
        if is_erased { Err(TransportError::Erased) } else { Ok(()) }
    }

    fn has_lost_watched(&self, container: ContainerId, at: Timestamp) -> bool {
        self.watched.as_ref().filter(|_| self.changes.purges.load(Ordering::Acquire) > 0).is_some_and(|scope| {
            self.changes.erasures.lock().loss(container, scope, at, Some(self.purges_seen)) != Loss::None
        })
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
        self.0.revisions.raise_all();
        self.0.step();
    }
}

/// Checks that a view still has every version of the container that a reader at `at` may see. Take the view after
/// `guard`. Errors: a snapshot has replaced the state, a watched version was purged, the container was deleted, or `at` precedes its history.
pub fn check_view(
    view: &dyn Snapshot,
    guard: &InstallGuard,
    (shard, container): (ShardId, ContainerId),
    at: Timestamp,
) -> Result<(), TransportError> {
    guard.check()?;
    if guard.has_lost_watched(container, at) {
        return Err(TransportError::Erased);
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
