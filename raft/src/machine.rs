//! The trait of a replicated state, and its adapter to openraft.
//!
//! The adapter passes committed entries on in batches, each with a *position*: the log position and the members after
//! the batch. The state stores both in one atomic write, so that a crash cannot separate them.
//!
//! ```text
//!  log       purged ──────┤ kept ───────────────────────────────┤ last
//!  state            applied and on the disk ─┤ applied in memory ─┤
//! ```
//!
//! After a crash the log has to repeat what was applied in memory only. So a snapshot counts up to what is on the disk,
//! and the log is purged no further.
//!
//! A state is also flushed when its voters change. A replica that loses its log would otherwise return to voters that have
//! been replaced, and could lead without the others.

use crate::disk_health::DiskHealth;
use crate::error::StateFault;
use crate::format::{Format, Position};
use crate::limits::{APPLY_BATCH_BYTES_MAX, APPLY_BATCH_ENTRIES_MAX, APPLY_IN_PLACE_BYTES_MAX};
use crate::meter::{GroupMeter, count};
use crate::priority::gently;
use crate::snapshot::{SnapshotData, SnapshotReader};
use crate::type_config::{C, Command, LogId, Members, Membership, Snapshot, SnapshotMeta, command_bytes};
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use parking_lot::Mutex;
use phoenixmldb_types::panic_message::panic_message;
use phoenixmldb_types::planted::{self, Bug};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntry {
    /// Log index, from 1. Entries of Raft itself leave gaps.
    pub index: u64,
    pub term: u64,
    pub command: Bytes,
}

/// A state that Raft replicates. Only one task uses it at a time.
///
/// It has to be deterministic, because replicas that apply the same entries must be equal. An error stops the group for
/// good, see [`StateFault`].
pub trait ReplicatedState: Send + 'static {
    /// The position that was stored with the last batch; `None` for a new state.
    fn position(&mut self) -> Result<Option<Bytes>, StateFault>;

    /// Applies entries in order, and stores `position` in the same atomic write. `entries` may be empty. Returns one
    /// reply per entry.
    ///
    /// The write need not be durable, because the log repeats what a crash loses. Other groups need this thread as
    /// well, so work that may wait for a disk belongs into [`blocking`].
    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault>;

    /// Whether a command has to be the last of its batch, so that the state after it can be read.
    fn ends_batch(&self, _command: &[u8]) -> bool {
        false
    }

    /// Whether the batches since the last call have to be flushed at once, because they must outlast a loss of the log.
    fn take_flush_request(&mut self) -> bool {
        false
    }

    /// Makes everything durable that was applied so far. The log is purged only up to there. Also called when the
    /// process stops.
    fn flush(&mut self) -> Result<(), StateFault>;

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault>;

    /// Replaces state and position by those of a snapshot in one atomic step. Durable on return.
    fn install(&mut self, chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault>;
}

pub(crate) type Raft = openraft::Raft<C, Machine>;

/// The log index in a stored position. The error says why it cannot be read.
pub fn position_index(position: &[u8]) -> io::Result<u64> {
    Ok(position_log_id(Some(position))?.map_or(0, |applied| applied.index))
}

/// The last applied entry of a stored position; `None` for a new state.
pub(crate) fn position_log_id(position: Option<&[u8]>) -> io::Result<Option<LogId>> {
    Ok(position.map(|bytes| Position::decode("stored position", bytes)).transpose()?.and_then(|known| known.applied))
}

/// The position of a state whose last entry has set these members.
pub(crate) fn position_with_members(applied: LogId, members: Members) -> Bytes {
    Position { applied: Some(applied), membership: Membership::new(Some(applied), members) }.encode()
}

#[derive(Clone)]
pub(crate) struct Machine {
    inner: Arc<Mutex<Inner>>,
    meter: Arc<GroupMeter>,
    started: Arc<AtomicBool>,
    /// The simulated time that applying an entry takes.
    #[cfg(feature = "testing")]
    pub(crate) entry_delay: Arc<Mutex<std::time::Duration>>,
}

struct Inner {
    state: Box<dyn ReplicatedState>,
    position: Position,
    /// The position of the state on the disk.
    durable: Position,
    disk: Arc<DiskHealth>,
    is_flush_due: bool,
    closed: bool,
    /// Kept here because openraft reduces the error that stops a group to text.
    has_found_corruption: bool,
}

fn fault(fault: StateFault) -> io::Error {
    io::Error::other(fault)
}

/// Runs work that may wait for a disk, and lets the other tasks of this thread go on elsewhere. That costs a switch of
/// threads, so short work that seldom waits should not use it.
pub fn blocking<R>(work: impl FnOnce() -> R) -> R {
    match tokio::runtime::Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(tokio::runtime::RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // A simulation has one thread. Without a runtime there are no other tasks.
        _ => work(),
    }
}

impl Machine {
    pub(crate) fn open(
        mut state: Box<dyn ReplicatedState>,
        meter: Arc<GroupMeter>,
        disk: Arc<DiskHealth>,
    ) -> io::Result<Self> {
        let position = match state.position().map_err(fault)? {
            Some(bytes) => Position::decode("stored position", &bytes)?,
            None => Position::default(),
        };
        // All of the state that was just opened is on the disk.
        let durable = position.clone();
        let inner = Arc::new(Mutex::new(Inner {
            state,
            position,
            durable,
            disk,
            is_flush_due: false,
            closed: false,
            has_found_corruption: false,
        }));
        Ok(Self {
            inner,
            meter,
            started: Arc::default(),
            #[cfg(feature = "testing")]
            entry_delay: Arc::default(),
        })
    }

    /// Notes that the group is open. From now on openraft requests snapshots to send them.
    pub(crate) fn started(&self) {
        self.started.store(true, Ordering::Release);
    }

    /// Whether corrupt data has stopped the state machine.
    pub(crate) fn has_found_corruption(&self) -> bool {
        blocking(|| self.inner.lock().has_found_corruption)
    }

    /// Waits until no task uses the state, and keeps all tasks away from it. Tasks of openraft may outlive their group.
    pub(crate) fn close(&self) {
        blocking(|| self.inner.lock().closed = true);
    }

    /// Flushes the state before the process ends, so that the next start need not apply the log again. A failure loses
    /// nothing, because the log has everything.
    pub(crate) fn flush_before_exit(&self) {
        let flushed = self.with("flushing the state", |inner| match inner.durable.applied == inner.position.applied {
            true => Ok(()),
            false => inner.flush().map(drop),
        });
        if let Err(error) = flushed {
            tracing::info!(%error, "failed to flush the state; the log will be replayed at the next start");
        }
    }

    /// Runs work on the state that may wait for a disk.
    fn with<R>(&self, what: &str, work: impl FnOnce(&mut Inner) -> io::Result<R>) -> io::Result<R> {
        blocking(|| catch_panic(what, &mut self.inner.lock(), work))
    }

    /// Applies a batch of `bytes` bytes. A small batch is applied in place if no other task uses the state.
    fn apply_batch(&self, batch: Vec<EntryResponder<C>>, bytes: usize) -> io::Result<u64> {
        let work = |inner: &mut Inner| inner.apply_in_parts(batch);
        match self.inner.try_lock().filter(|_| bytes <= APPLY_IN_PLACE_BYTES_MAX) {
            Some(mut inner) => catch_panic("applying", &mut inner, work),
            None => self.with("applying", work),
        }
    }
}

/// Runs work on the state, and turns a panic into an error, which stops the whole group instead of one task. After an
/// error nothing uses the state any more: the work may be half done, and must not reach the disk.
fn catch_panic<R>(what: &str, inner: &mut Inner, work: impl FnOnce(&mut Inner) -> io::Result<R>) -> io::Result<R> {
    if inner.closed {
        return Err(io::Error::other(format!("{what}: the local state machine is closed")));
    }
    let done = catch_unwind(AssertUnwindSafe(|| work(inner)))
        .unwrap_or_else(|panic| Err(io::Error::other(format!("{what} panicked: {}", panic_message(&*panic)))));
    inner.closed = done.is_err();
    let fault = done.as_ref().err().and_then(|error| error.get_ref()?.downcast_ref::<StateFault>());
    inner.has_found_corruption = fault.is_some_and(|fault| fault.is_corruption);
    done
}

impl Position {
    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }
}

impl Inner {
    /// Makes the state durable, and returns its position.
    fn flush(&mut self) -> io::Result<SnapshotMeta> {
        self.state.flush().map_err(fault)?;
        self.durable = self.position.clone();
        self.is_flush_due = false;
        Ok(self.durable.meta())
    }

    /// As [`Inner::apply`], with a separate write after each command that ends a batch.
    fn apply_in_parts(&mut self, mut batch: Vec<EntryResponder<C>>) -> io::Result<u64> {
        let mut commands = 0;
        while !batch.is_empty() {
            let last = batch.iter().position(|(entry, _)| {
                matches!(&entry.payload, EntryPayload::Normal(Command(command)) if self.state.ends_batch(command))
            });
            let rest = last.map(|last| batch.split_off(last + 1)).unwrap_or_default();
            commands += self.apply(std::mem::replace(&mut batch, rest))?;
        }
        Ok(commands)
    }

    /// Applies a batch and answers the proposals that wait for it. Returns the number of commands.
    fn apply(&mut self, batch: Vec<EntryResponder<C>>) -> io::Result<u64> {
        let mut entries = Vec::with_capacity(batch.len());
        let mut responders: Vec<(Option<usize>, Option<ApplyResponder<C>>)> = Vec::with_capacity(batch.len());
        let mut position = self.position.clone();
        for (entry, responder) in batch {
            let log_id = entry.log_id;
            let expected = position.applied.map_or(0, |last| last.index + 1);
            assert_eq!(log_id.index, expected, "log entries are applied in order and once");
            position.applied = Some(log_id);
            let slot = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(Command(command)) => {
                    entries.push(CommittedEntry { index: log_id.index, term: log_id.leader_id.term, command });
                    Some(entries.len() - 1)
                }
                EntryPayload::Membership(membership) => {
                    position.membership = Membership::new(Some(log_id), membership);
                    None
                }
            };
            responders.push((slot, responder));
        }
        let replies = self.state.apply(&entries, position.encode()).map_err(fault)?;
        assert_eq!(replies.len(), entries.len(), "one reply per entry");
        // The first voters need no flush: a group without a state begins with them again.
        let has_new_voters = self.position.membership.voter_ids().next().is_some()
            && self.position.membership.get_joint_config() != position.membership.get_joint_config();
        self.position = position;
        self.is_flush_due |= self.state.take_flush_request() || has_new_voters && !planted::on(Bug::VotersOnlyInLog);
        // A flush that runs out of space would stop the node, whose replicas may be moving away to free it.
        if self.is_flush_due && !self.disk.takes_nothing() {
            blocking(|| self.flush())?;
        }
        for (slot, responder) in responders {
            if let Some(responder) = responder {
                responder.send(slot.map_or_else(Bytes::new, |slot| replies[slot].clone()));
            }
        }
        Ok(entries.len() as u64)
    }
}

impl RaftStateMachine<C> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        let inner = self.inner.lock();
        Ok((inner.position.applied, inner.position.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: futures::Stream<Item = Result<EntryResponder<C>, io::Error>> + Unpin + Send,
    {
        let mut entries = entries.fuse();
        while let Some(first) = entries.next().await {
            let first = first?;
            let mut bytes = command_bytes(&first.0);
            let mut batch = vec![first];
            while batch.len() < APPLY_BATCH_ENTRIES_MAX && bytes < APPLY_BATCH_BYTES_MAX {
                let Some(Some(next)) = entries.next().now_or_never() else { break };
                let next = next?;
                bytes += command_bytes(&next.0);
                batch.push(next);
            }
            let begun = tokio::time::Instant::now();
            #[cfg(feature = "testing")]
            for _ in 0..batch.len() {
                let delay = *self.entry_delay.lock();
                if delay.is_zero() {
                    break;
                }
                tokio::time::sleep(delay).await;
            }
            let applied = self.apply_batch(batch, bytes)?;
            self.meter.apply.record(begun.elapsed());
            self.meter.applied.fetch_add(applied, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let position = Position { applied: meta.last_log_id, membership: meta.last_membership.clone() };
        let reader = snapshot.take().ok_or_else(|| io::Error::other("a received snapshot has chunks"))?;
        self.with("installing a snapshot", |inner| {
            let state = &mut inner.state;
            gently(|| state.install(reader, position.encode())).map_err(fault)?;
            (inner.durable, inner.position) = (position.clone(), position);
            Ok(())
        })?;
        count(&self.meter.snapshots_installed);
        Ok(())
    }

    /// openraft calls this to send a snapshot, and while the group opens. To send, it gets the state as it is now.
    /// While opening, it gets the position on the disk, because it purges the log up to there although more is applied.
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let sending = self.started.load(Ordering::Acquire);
        self.with("reading the state", |inner| {
            if inner.position.applied.is_none() {
                return Ok(None);
            }
            let (position, snapshot) = match sending {
                true => (&inner.position, SnapshotData::new(inner.state.snapshot().map_err(fault)?)),
                // Nobody reads this snapshot.
                false if planted::on(Bug::PurgeBehindMemory) => (&inner.position, SnapshotData::default()),
                false => (&inner.durable, SnapshotData::default()),
            };
            Ok(position.applied.is_some().then(|| Snapshot { meta: position.meta(), snapshot }))
        })
    }
}

impl RaftSnapshotBuilder<C> for Machine {
    type SnapshotData = SnapshotData;

    /// Flushes the state. Its chunks are read only when a follower needs them.
    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let meta = self.with("flushing the state", Inner::flush)?;
        count(&self.meter.snapshots_built);
        Ok(Snapshot { meta, snapshot: SnapshotData::default() })
    }
}
