//! The state machines of Raft: a shard, and the clock.
//!
//! A batch of entries is applied in one atomic write, together with the log position after it, so that a crash never
//! separates the two. Damaged data is a fault and stops the replica.

use crate::error::storage_fault;
use crate::scrub::views::HeldViews;
use crate::snapshot::{OutgoingSnapshot, SnapshotInstaller};
use bytes::Bytes;
use phoenixmldb_executor::{RunningInstall, StateChanges};
use phoenixmldb_raft::{CommittedEntry, ReplicatedState, SnapshotReader, StateFault, blocking};
use phoenixmldb_runtime::blocking::run_at_process_priority;
use phoenixmldb_shard::age::Gaps;
use phoenixmldb_shard::oracle::OracleState;
use phoenixmldb_shard::split::{Item, SplitCommand};
use phoenixmldb_shard::standby::StandbyCommand;
use phoenixmldb_shard::txn::{TxnCommand, participant};
use phoenixmldb_shard::{ShardCommand, apply, meta};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Batch, Cf, Kv, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp, crash_point};
use std::path::Path;
use std::sync::Arc;

/// The oracle keeps its state beside the shards, under a number that no shard can have.
pub const ORACLE_PARTITION: ShardId = ShardId(u32::MAX - 1);

/// One replica of a shard.
pub(crate) struct ShardMachine {
    shard: ShardId,
    kv: Arc<dyn Kv>,
    installer: SnapshotInstaller,
    views: Arc<HeldViews>,
    /// It has opened as the child of a split, and has not asked for a flush yet.
    has_opened: bool,
}

impl ShardMachine {
    /// Opens the replica's state, which may be new, and completes an installation that a crash has interrupted.
    /// Snapshots wait in `folder`. Error: the folder or the database cannot be written.
    pub(crate) fn open(
        shard: ShardId,
        kv: Arc<dyn Kv>,
        changes: Arc<StateChanges>,
        folder: &Path,
    ) -> Result<Self, StateFault> {
        let installer = SnapshotInstaller::new(shard, kv.clone(), changes, folder);
        installer.resume()?;
        let machine = Self { shard, kv, installer, views: Arc::default(), has_opened: false };
        machine.start_recording()?;
        Ok(machine)
    }

    /// Sets where the views for comparisons are held.
    #[must_use]
    pub(crate) fn with_views(self, views: Arc<HeldViews>) -> Self {
        Self { views, ..self }
    }

    fn start_recording(&self) -> Result<(), StateFault> {
        let last_commit = meta::timestamp(&*self.kv.snapshot(), self.shard, MetaTag::LastCommit);
        self.installer.changes.start(last_commit.map_err(storage_fault("reading a shard's last commit"))?);
        Ok(())
    }

    fn position_key(&self) -> Vec<u8> {
        keyspace::meta(self.shard, MetaTag::Position)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.installer.changes.record(&batch);
        let written = self.installer.changes.dirty_keys().select(&batch);
        if !self.kv.write_now(&batch)? {
            blocking(|| self.kv.write(batch))?;
        }
        // Only now, because a split that takes these keys has to find their values.
        if !written.is_empty() {
            self.installer.changes.dirty_keys().add(written);
        }
        Ok(())
    }
}

/// How long a command takes to apply, which decides where it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cost {
    Fast,
    /// Reads whole containers or removes many entries. The thread's other tasks, including heartbeats, are moved away first.
    Slow,
    /// Both applying it and writing its batch run [`aside`].
    Large,
}

#[deny(clippy::wildcard_enum_match_arm)]
fn cost(view: &dyn Snapshot, shard: ShardId, command: &ShardCommand) -> Result<Cost, KvError> {
    Ok(match command {
        ShardCommand::Standby(_, StandbyCommand::Maintain(command)) => cost(view, shard, command)?,
        ShardCommand::Standby(_, StandbyCommand::Import(import)) if import.1.items() == 0 => Cost::Fast,
        ShardCommand::Standby(..) => Cost::Large,
        ShardCommand::Transaction(step) if participant::is_large(view, shard, step)? => Cost::Large,
        ShardCommand::Split(SplitCommand::Import(import)) if !import.is_urgent => Cost::Large,
        ShardCommand::IndexDocuments(_) | ShardCommand::UpdateSegments(_) | ShardCommand::Columns(_) => Cost::Large,
        ShardCommand::RemoveDirectory { .. } => Cost::Large,
        ShardCommand::Write { container, ops, .. }
            if container.holds_values() && ops.len() >= phoenixmldb_shard::limits::LARGE_STEP_DOCUMENTS_MIN =>
        {
            Cost::Large
        }
        ShardCommand::Transaction(step) => match step {
            TxnCommand::CommitOnePhase { reads, .. } if reads.has_ranges() => Cost::Slow,
            TxnCommand::Forget { .. } => Cost::Slow,
            TxnCommand::CommitOnePhase { .. }
            | TxnCommand::Prepare { .. }
            | TxnCommand::CommitLast { .. }
            | TxnCommand::Finish { .. }
            | TxnCommand::Decide { .. }
            | TxnCommand::DecideOnce { .. }
            | TxnCommand::Abort { .. }
            | TxnCommand::Push { .. }
            | TxnCommand::Resolve { .. } => Cost::Fast,
        },
        ShardCommand::CollectGarbage { .. }
        | ShardCommand::RetainContainers { .. }
        | ShardCommand::SetContainers(_)
        | ShardCommand::Purge(_)
        | ShardCommand::Erasure(_)
        | ShardCommand::DefineIndexes(_)
        | ShardCommand::StartTallies
        | ShardCommand::FenceSchemas { .. }
        | ShardCommand::Split(_)
        | ShardCommand::Upload(_)
        | ShardCommand::ForgetSessions { .. } => Cost::Slow,
        ShardCommand::Write { .. }
        | ShardCommand::AdvanceResolved { .. }
        | ShardCommand::Configure { .. }
        | ShardCommand::Recall(_)
        | ShardCommand::Delegate(..)
        | ShardCommand::Reservation(_)
        | ShardCommand::Compare
        | ShardCommand::SetRetention(_)
        | ShardCommand::OpenHistory { .. }
        | ShardCommand::GiveUp { .. } => Cost::Fast,
    })
}

/// Runs a part of a large commit. The threads of Raft have a raised priority, with which the shards of one commit would
/// take the cores from the heartbeats.
fn aside<T>(work: impl FnOnce() -> T) -> T {
    blocking(|| run_at_process_priority(work))
}

impl ReplicatedState for ShardMachine {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        self.kv
            .snapshot()
            .get(Cf::Meta, &self.position_key())
            .map_err(storage_fault("reading a shard's applied position"))
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        let broken = storage_fault("applying log entries to a shard");
        let view = self.kv.snapshot();
        let mut overlay = Overlay::new(&*view);
        let mut replies = Vec::with_capacity(entries.len());
        let mut has_large_step = false;
        let mut purged = Vec::new();
        let mut is_reverted = false;
        for entry in entries {
            let command = ShardCommand::from_bytes(&entry.command).map_err(&broken)?;
            if matches!(command, ShardCommand::Compare) {
                // The proposer needs the index to ask the replicas for their views.
                replies.push(Bytes::copy_from_slice(&entry.index.to_be_bytes()));
                continue;
            }
            if let ShardCommand::Transaction(step) = &command
                && crash_point::are_watched()
            {
                blocking(|| crash_point::reach(&format!("applying-{}", step.verb())));
            }
            is_reverted |=
                matches!(command, ShardCommand::Standby(_, StandbyCommand::Follow(_) | StandbyCommand::Revert));
            if let ShardCommand::Purge(purge) = command.unwrapped() {
                purged.extend(blocking(|| purge.erased(&overlay, self.shard)).map_err(&broken)?);
            }
            if let ShardCommand::Split(SplitCommand::Import(import)) = &command {
                self.has_opened |= matches!(import.items.last(), Some(Item::Open { .. }));
            }
            let cost = cost(&overlay, self.shard, &command).map_err(&broken)?;
            has_large_step |= cost == Cost::Large;
            let outcome = match cost {
                Cost::Large => aside(|| apply(&mut overlay, self.shard, &command)),
                Cost::Slow => blocking(|| apply(&mut overlay, self.shard, &command)),
                Cost::Fast => apply(&mut overlay, self.shard, &command),
            };
            let outcome = outcome.map_err(&broken)?;
            replies.push(Bytes::from(outcome.to_bytes()));
        }
        if planted::on(Bug::ApplyByBatch) && entries.len() > 1 {
            overlay.delete(Cf::Meta, keyspace::meta(self.shard, MetaTag::LastCommit));
        }
        overlay.put(Cf::Meta, self.position_key(), position.to_vec());
        let batch = overlay.into_batch();
        drop(view);
        if is_reverted {
            // To readers and caches, a state that has lost versions is another state.
            let running = RunningInstall::begin(&self.installer.changes);
            aside(|| self.write(batch)).map_err(&broken)?;
            drop(running);
            self.start_recording()?;
        } else if purged.is_empty() {
            let written = if has_large_step { aside(|| self.write(batch)) } else { self.write(batch) };
            written.map_err(&broken)?;
        } else {
            self.installer.changes.while_purging(&purged, || self.write(batch)).map_err(&broken)?;
        }
        if let Some(last) = entries.last().filter(|last| self.ends_batch(&last.command)) {
            blocking(|| self.views.hold(self.kv.clone(), self.shard, last.index));
        }
        Ok(replies)
    }

    /// The parent is deleted next. Documents that have long been safe in its files must not depend on the log again.
    fn take_flush_request(&mut self) -> bool {
        std::mem::take(&mut self.has_opened) && !planted::on(Bug::ChildOnlyInLog)
    }

    fn ends_batch(&self, command: &[u8]) -> bool {
        ShardCommand::is_compare(command)
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        self.kv.flush().map_err(storage_fault("flushing a shard"))
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(OutgoingSnapshot::begin(self.kv.clone(), self.shard)?))
    }

    fn install(&mut self, chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        self.installer.install(chunks, &position)?;
        self.start_recording()
    }
}

/// One replica of the oracle.
pub(crate) struct OracleMachine {
    kv: Arc<dyn Kv>,
}

impl OracleMachine {
    #[must_use]
    pub(crate) fn new(kv: Arc<dyn Kv>) -> Self {
        Self { kv }
    }

    fn write(&self, state: OracleState, position: &Bytes) -> Result<(), KvError> {
        let mut batch = Batch::default();
        for (tag, value) in [(MetaTag::LastCommit, state.bound), (MetaTag::SafePoint, state.distorted_below)] {
            batch.put(Cf::Meta, keyspace::meta(ORACLE_PARTITION, tag), value.0.to_be_bytes().to_vec());
        }
        batch.put(Cf::Meta, keyspace::meta(ORACLE_PARTITION, MetaTag::Retention), state.gaps.to_bytes());
        batch.put(Cf::Meta, keyspace::meta(ORACLE_PARTITION, MetaTag::Position), position.to_vec());
        self.kv.write(batch)
    }
}

/// The oracle's state, as far as this replica has applied the log.
pub(crate) fn oracle_state(kv: &dyn Kv) -> Result<OracleState, KvError> {
    let view = kv.snapshot();
    let read = |tag| -> Result<Timestamp, KvError> {
        let Some(bytes) = view.get(Cf::Meta, &keyspace::meta(ORACLE_PARTITION, tag))? else {
            return Ok(Timestamp::ZERO);
        };
        let value = bytes.as_ref().try_into().map(u64::from_be_bytes);
        value.map(Timestamp).map_err(|_| KvError::damaged("clock bound", "the value is not 8 bytes long"))
    };
    let gaps = view.get(Cf::Meta, &keyspace::meta(ORACLE_PARTITION, MetaTag::Retention))?.unwrap_or_default();
    Ok(OracleState {
        bound: read(MetaTag::LastCommit)?,
        distorted_below: read(MetaTag::SafePoint)?,
        gaps: Gaps::from_bytes(&gaps)?,
    })
}

impl ReplicatedState for OracleMachine {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        let key = keyspace::meta(ORACLE_PARTITION, MetaTag::Position);
        self.kv.snapshot().get(Cf::Meta, &key).map_err(storage_fault("reading the timestamp oracle's applied position"))
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        let broken = storage_fault("applying log entries to the timestamp oracle");
        let mut state = oracle_state(&*self.kv).map_err(&broken)?;
        for entry in entries {
            state.apply(&entry.command).map_err(&broken)?;
        }
        blocking(|| self.write(state, &position)).map_err(&broken)?;
        Ok(vec![Bytes::new(); entries.len()])
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        self.kv.flush().map_err(storage_fault("flushing the timestamp oracle"))
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        let state = oracle_state(&*self.kv).map_err(storage_fault("reading the timestamp oracle's snapshot"))?;
        Ok(Box::new(vec![Bytes::from(state.to_command())].into_iter()))
    }

    fn install(&mut self, mut chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        let broken = storage_fault("installing the timestamp oracle's snapshot");
        let mut state = OracleState::default();
        while let Some(chunk) = chunks.next_chunk()? {
            state.apply(&chunk).map_err(&broken)?;
        }
        self.write(state, &position).map_err(&broken)?;
        self.kv.flush().map_err(&broken)
    }
}
