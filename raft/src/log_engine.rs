//! The trait that stores the logs and votes of all groups of a process.
//!
//! A log engine knows groups, indexes and bytes, but not what the bytes mean. `raft/rocks` implements it on RocksDB,
//! and `memory_log.rs` for tests.
//!
//! Operations of one group are carried out in the order in which they were submitted. A write that has failed is never
//! repeated: nobody knows what a failed fsync left on the disk, so the group stops.

use crate::meter::Latencies;
use bytes::Bytes;
use phoenixmldb_types::GroupId;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Clone, Debug)]
pub enum LogOp {
    /// Adds entries at consecutive indexes. Durable before the callback.
    Append(Vec<(u64, Bytes)>),
    /// Replaces the vote. Durable before the callback.
    Vote(Bytes),
    /// Replaces the commit index. A crash may undo that.
    Committed(Bytes),
    /// Removes all entries from this index on. Durable before the callback.
    TruncateFrom(u64),
    /// Removes all entries up to and including this index, and stores the marker. A crash may undo that.
    Purge(u64, Bytes),
    /// Removes everything but the vote, and stores the last position of the log as the one to catch up to. Durable
    /// before the callback.
    Discard(Bytes),
    /// Stores a position to catch up to, which the log had before its disk went back in time. Durable before the
    /// callback.
    CatchUpTo(Bytes),
    /// Ends the group's [`LogLoss`], removes its commit index, and stores a position to catch up to if there is one.
    /// Durable before the callback.
    Recovered(Option<Bytes>),
    /// Exempts this group and all with larger numbers from the current [`LogLoss`], because none of them was ever opened.
    /// Durable before the callback.
    ExemptFromLoss,
}

/// The engine has lost writes that it had reported as durable, and cannot tell which ones. A group may lack entries and
/// votes, and its stored positions may contradict its entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogLoss {
    Unresolved,
    /// An operator has decided to continue with what is left.
    Accepted,
}

impl LogOp {
    /// Whether the operation has to be durable before the callback.
    #[must_use]
    pub fn must_sync(&self) -> bool {
        match self {
            Self::Append(_) | Self::Vote(_) | Self::TruncateFrom(_) | Self::Discard(_) => true,
            Self::CatchUpTo(_) | Self::Recovered(_) | Self::ExemptFromLoss => true,
            Self::Committed(_) | Self::Purge(..) => false,
        }
    }
}

/// Called once, when the operation is durable or has failed.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

pub struct Submission {
    pub group: GroupId,
    pub op: LogOp,
    pub done: Done,
}

/// What is stored for a group besides its entries.
#[derive(Clone, Debug, Default)]
pub struct LogHead {
    pub vote: Option<Bytes>,
    pub committed: Option<Bytes>,
    /// The marker that the last purge stored.
    pub purged: Option<Bytes>,
    pub last: Option<(u64, Bytes)>,
    /// The replica takes no part in elections until its log reaches this position again: see `log_store.rs`.
    pub catch_up_to: Option<Bytes>,
    /// Set for every group after a loss, also for those of which nothing is left, until [`LogOp::Recovered`] or
    /// [`LogOp::ExemptFromLoss`].
    pub loss: Option<LogLoss>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogMetrics {
    /// Durations of synced writes. One write serves all groups that wait for it.
    pub sync: Latencies,
    pub ops_total: u64,
    /// Bytes written, without the overhead of the engine.
    pub bytes_total: u64,
    pub queued: u64,
    /// How often the write-ahead log was written again, because another program had deleted or emptied it.
    pub rewrites_total: u64,
}

/// Stores the logs of all groups of a process.
pub trait LogEngine: Send + Sync + 'static {
    /// For a new group everything is empty.
    fn head(&self, group: GroupId) -> io::Result<LogHead>;
    /// Reads entries `from..to`. Entries that are missing at either end are left out.
    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>>;
    /// Reads entries as [`LogEngine::read`] does, but stops after the entry that brings their total to `bytes`. Engines
    /// that can stop early should not read the rest.
    fn read_limited(&self, group: GroupId, from: u64, to: u64, bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let mut entries = self.read(group, from, to)?;
        let mut total = 0;
        let within = entries.iter().take_while(|(_, entry)| {
            let before = total;
            total += entry.len();
            before < bytes
        });
        let within = within.count();
        entries.truncate(within);
        Ok(entries)
    }
    /// Estimates the bytes of the entries `from..to`. Entries that cannot be read count as empty.
    fn estimate_bytes(&self, group: GroupId, from: u64, to: u64) -> u64 {
        self.read(group, from, to).unwrap_or_default().iter().map(|(_, entry)| entry.len() as u64).sum()
    }
    /// Returns the space of purged entries to the file system in the background, if that is worthwhile. `live_bytes` is
    /// the size of the entries that remain in all logs.
    fn reclaim(&self, _live_bytes: u64) {}
    /// Removes all purged entries from the files, however little space they take, and blocks until that is done.
    fn erase_purged(&self) -> io::Result<()> {
        Ok(())
    }
    /// Queues an operation; those of one group happen in order.
    fn submit(&self, group: GroupId, op: LogOp, done: Done);
    /// Queues operations in their order. Engines that can should write them together.
    fn submit_all(&self, all: Vec<Submission>) {
        all.into_iter().for_each(|Submission { group, op, done }| self.submit(group, op, done));
    }
    /// A folder for files with received snapshots; `None` for the system's folder of temporary files.
    fn spool_folder(&self) -> Option<PathBuf> {
        None
    }
    /// For how long the oldest unfinished call into the disk has lasted; zero if there is none. Engines need not time the
    /// operations that are submitted to them, because `log_queue.rs` does.
    fn blocked_for(&self) -> Duration {
        Duration::ZERO
    }
    /// Zeros for engines that do not count.
    fn metrics(&self) -> LogMetrics {
        LogMetrics::default()
    }
}
