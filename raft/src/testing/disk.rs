//! A simulated disk for logs: readable at once, durable after a delay, and cut back by a crash.

use super::Dice;
use crate::format::Format;
use crate::log_engine::{Done, LogEngine, LogHead, LogOp};
use crate::memory_log::MemoryLog;
use crate::type_config::{Entry, LogId};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

pub struct SimImage(MemoryLog);

/// A log engine on a simulated disk. As with RocksDB, no write succeeds after one has failed, until the process starts
/// again.
#[derive(Clone)]
pub struct SimLog {
    disk: Arc<Mutex<Disk>>,
    work: Arc<Notify>,
}

struct Disk {
    volatile: MemoryLog,
    durable: MemoryLog,
    /// Operations that are in `volatile` and not yet in `durable`, in order.
    unsynced: VecDeque<(GroupId, LogOp, Done)>,
    powered: bool,
    full: bool,
    /// A write has failed. None succeeds until the next start, because nobody knows what the failed one left on the
    /// disk.
    failed: bool,
    /// When a write failed for the first time that had to be durable.
    broke_at: Option<Instant>,
    sync_ms: (u64, u64),
    /// While this is set, no sync ends.
    is_hanging: bool,
    /// The disk begins to hang with the next write that needs no sync and has no other before it.
    hangs_in_unsynced_write: bool,
    dice: Dice,
    /// What was written since the last call of [`SimLog::journal`]. `None` before the first call.
    journal: Option<Vec<SimWrite>>,
}

impl SimLog {
    /// Creates an empty log whose syncs take from `sync_ms.0` to `sync_ms.1` milliseconds. Needs a runtime.
    #[must_use]
    pub fn new(seed: u64, sync_ms: (u64, u64)) -> Self {
        let (volatile, durable, unsynced, full, failed, broke_at) = Default::default();
        let (powered, dice, journal) = (true, Dice::new(seed), None);
        let disk = Disk {
            volatile,
            durable,
            unsynced,
            powered,
            full,
            failed,
            broke_at,
            sync_ms,
            is_hanging: false,
            hangs_in_unsynced_write: false,
            dice,
            journal,
        };
        let log = Self { disk: Arc::new(Mutex::new(disk)), work: Arc::default() };
        tokio::spawn(sync_for_ever(Arc::downgrade(&log.disk), log.work.clone()));
        log
    }

    /// Cuts the power. Of the writes that are not durable, a random number of the first ones survive, and no callback
    /// runs. Everything submitted later fails until [`SimLog::power_on`].
    pub fn crash(&self) {
        let mut disk = self.disk.lock();
        disk.powered = false;
        let unsynced = std::mem::take(&mut disk.unsynced);
        let survive = disk.dice.between(0, unsynced.len() as u64) as usize;
        let mut forgotten = Vec::new();
        for (nth, (group, op, done)) in unsynced.into_iter().enumerate() {
            if nth < survive {
                disk.keep(group, op);
            }
            forgotten.push(done);
        }
        disk.volatile = disk.durable.copy();
        disk.note_crash();
        drop(disk);
        // Dropping a callback may wake a task that needs the lock.
        drop(forgotten);
    }

    /// Stops or resumes all syncs, as with a network volume that has lost its server.
    pub fn set_hanging(&self, hangs: bool) {
        let mut disk = self.disk.lock();
        (disk.is_hanging, disk.hangs_in_unsynced_write) = (hangs, false);
        self.work.notify_one();
    }

    /// As [`SimLog::set_hanging`], but the first write that blocks is one that needs no sync, as on a frozen file system.
    pub fn hang_in_unsynced_write(&self) {
        self.disk.lock().hangs_in_unsynced_write = true;
    }

    #[must_use]
    pub fn is_hanging(&self) -> bool {
        self.disk.lock().is_hanging
    }

    /// The index up to which each log is purged on the disk. Logs that are not purged are left out.
    #[must_use]
    pub fn purged(&self) -> Vec<(GroupId, u64)> {
        let disk = self.disk.lock();
        let purged = |group: GroupId| {
            let marker = disk.durable.head(group).ok()?.purged?;
            Some((group, LogId::decode("purge marker", &marker).ok()?.index))
        };
        disk.durable.groups().into_iter().filter_map(purged).collect()
    }

    /// A copy of everything that is durable.
    #[must_use]
    pub fn image(&self) -> SimImage {
        SimImage(self.disk.lock().durable.copy())
    }

    /// Replaces the disk by an older copy, while the power is off.
    pub fn put_back(&self, image: &SimImage) {
        let mut disk = self.disk.lock();
        assert!(!disk.powered, "nobody changes the disk under a process that runs");
        let groups: BTreeSet<GroupId> = disk.durable.groups().into_iter().chain(image.0.groups()).collect();
        (disk.volatile, disk.durable) = (image.0.copy(), image.0.copy());
        for group in groups {
            disk.note_return(group);
        }
    }

    /// Shortens the write-ahead log by `entries` entries of every group, or deletes it, while the power is off.
    pub fn lose_writes(&self, entries: Option<u64>) {
        let mut disk = self.disk.lock();
        assert!(!disk.powered, "nobody changes the disk under a process that runs");
        let groups = disk.durable.groups();
        disk.durable.lose_writes(entries);
        disk.volatile = disk.durable.copy();
        for group in groups {
            disk.note_return(group);
        }
    }

    pub fn set_sync_ms(&self, sync_ms: (u64, u64)) {
        self.disk.lock().sync_ms = sync_ms;
    }

    /// Starts the disk again, for a new process.
    pub fn power_on(&self) {
        let mut disk = self.disk.lock();
        (disk.powered, disk.failed, disk.broke_at) = (true, false, None);
    }

    /// A full disk fails every write.
    pub fn set_full(&self, full: bool) {
        self.disk.lock().full = full;
    }

    #[must_use]
    pub fn is_full(&self) -> bool {
        self.disk.lock().full
    }

    #[must_use]
    pub fn is_writable(&self) -> bool {
        let disk = self.disk.lock();
        disk.powered && !disk.full
    }

    /// For how long writes have failed that had to be durable; `None` if none has failed since the last start.
    #[must_use]
    pub fn broken_for(&self) -> Option<Duration> {
        self.disk.lock().broke_at.map(|at| at.elapsed())
    }

    /// What all groups have written since the last call, in order. Recording starts with the first call.
    pub fn journal(&self) -> Vec<SimWrite> {
        self.disk.lock().journal.replace(Vec::new()).unwrap_or_default()
    }
}

/// A change of a group's log, for tests that compare logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SimWrite {
    Entry {
        group: GroupId,
        index: u64,
        term: u64,
        /// Hash of the whole entry.
        content: u64,
        /// The term of the entry before it, if that one is still there.
        before: Option<u64>,
    },
    /// All entries from this index on are gone. They were replaced, or lost in a crash.
    Cut { group: GroupId, from: u64 },
    /// The log was discarded.
    Removed(GroupId),
    /// The leader said that the replica has confirmed more than it has.
    Recalled(GroupId),
    /// The disk went back in time, with its vote. The entries that it has now follow.
    WentBack(GroupId),
}

impl Disk {
    /// Makes an operation durable. A discarded log is recorded only here, because a crash before this brings it back.
    fn keep(&mut self, group: GroupId, op: LogOp) {
        if let (LogOp::Discard(_), Some(journal)) = (&op, &mut self.journal) {
            journal.push(SimWrite::Removed(group));
        }
        self.durable.carry_out(group, op);
    }

    /// Records what is left of all logs.
    fn note_crash(&mut self) {
        let Some(journal) = &mut self.journal else { return };
        for group in self.durable.groups() {
            let last = self.durable.head(group).ok().and_then(|head| head.last);
            journal.push(SimWrite::Cut { group, from: last.map_or(0, |(index, _)| index + 1) });
        }
    }

    /// Records what a group has on an older copy of the disk.
    fn note_return(&mut self, group: GroupId) {
        let Some(journal) = &mut self.journal else { return };
        journal.push(SimWrite::WentBack(group));
        if let Ok(entries) = self.durable.read(group, 0, u64::MAX) {
            self.note(group, &LogOp::Append(entries));
        }
    }

    /// Records an operation before it is carried out.
    fn note(&mut self, group: GroupId, op: &LogOp) {
        let Some(journal) = &mut self.journal else { return };
        let entries = match op {
            LogOp::Append(entries) => entries,
            LogOp::TruncateFrom(from) => return journal.push(SimWrite::Cut { group, from: *from }),
            LogOp::CatchUpTo(_) => return journal.push(SimWrite::Recalled(group)),
            LogOp::Vote(_) | LogOp::Committed(_) | LogOp::Purge(..) | LogOp::Discard(_) | LogOp::Recovered(_) => return,
            LogOp::ExemptFromLoss => return,
        };
        let term = |bytes: &Bytes| Entry::decode("log entry", bytes).map(|entry| entry.log_id.leader_id.term).ok();
        let previous =
            entries.first().and_then(|(first, _)| self.volatile.read(group, first.checked_sub(1)?, *first).ok());
        let mut before = previous.and_then(|previous| term(&previous.first()?.1));
        for (index, bytes) in entries {
            let Some(term) = term(bytes) else { continue };
            journal.push(SimWrite::Entry { group, index: *index, term, content: xxh3_64(bytes), before });
            before = Some(term);
        }
    }
}

async fn sync_for_ever(disk: Weak<Mutex<Disk>>, work: Arc<Notify>) {
    loop {
        work.notified().await;
        let Some((delay, waiting)) = disk.upgrade().map(|disk| {
            let mut disk = disk.lock();
            let (from, to) = disk.sync_ms;
            (disk.dice.between(from, to), disk.unsynced.len())
        }) else {
            return;
        };
        tokio::time::sleep(Duration::from_millis(delay)).await;
        let Some(disk) = disk.upgrade() else { return };
        if disk.lock().is_hanging {
            continue;
        }
        let mut synced = Vec::new();
        {
            let mut disk = disk.lock();
            for _ in 0..waiting.min(disk.unsynced.len()) {
                let Some((group, op, done)) = disk.unsynced.pop_front() else { break };
                disk.keep(group, op);
                synced.push(done);
            }
            if !disk.unsynced.is_empty() {
                work.notify_one();
            }
        }
        synced.into_iter().for_each(|done| done(Ok(())));
    }
}

impl LogEngine for SimLog {
    fn head(&self, group: GroupId) -> io::Result<LogHead> {
        self.disk.lock().volatile.head(group)
    }

    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>> {
        self.disk.lock().volatile.read(group, from, to)
    }

    fn submit(&self, group: GroupId, op: LogOp, done: Done) {
        let mut disk = self.disk.lock();
        let refused = match disk.powered {
            false => Some(io::Error::other("the power is off")),
            true if disk.full || disk.failed => Some(io::Error::from(io::ErrorKind::StorageFull)),
            true => None,
        };
        if let Some(error) = refused {
            disk.failed = true;
            if op.must_sync() {
                disk.broke_at.get_or_insert_with(Instant::now);
            }
            drop(disk);
            return done(Err(error));
        }
        if disk.hangs_in_unsynced_write && !op.must_sync() && disk.unsynced.is_empty() {
            disk.is_hanging = true;
        }
        disk.note(group, &op);
        disk.volatile.carry_out(group, op.clone());
        let too_early = planted::on(Bug::AckBeforeSync) && matches!(op, LogOp::Append(_));
        let (now, synced): (Option<Done>, Done) = if too_early { (Some(done), Box::new(|_| ())) } else { (None, done) };
        disk.unsynced.push_back((group, op, synced));
        self.work.notify_one();
        drop(disk);
        if let Some(done) = now {
            done(Ok(()));
        }
    }
}
