//! Runs openraft's storage test suite against the log store, a log engine and the adapter for replicated states.

use crate::error::StateFault;
use crate::log_engine::LogEngine;
use crate::log_store::LogStore;
use crate::machine::{CommittedEntry, Machine, ReplicatedState};
use crate::snapshot::{SnapshotData, SnapshotReader};
use crate::type_config::{C, Entry, LogId, Membership, Snapshot, SnapshotMeta};
use bytes::Bytes;
use futures::{StreamExt, stream};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, StorageError};
use phoenixmldb_types::GroupId;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// The suite proposes no commands, so a state has only its position.
#[derive(Default)]
struct PositionOnly(Option<Bytes>);

impl ReplicatedState for PositionOnly {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        Ok(self.0.clone())
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        self.0 = Some(position);
        Ok(vec![Bytes::new(); entries.len()])
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        Ok(())
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(Vec::<Bytes>::new().into_iter()))
    }

    fn install(&mut self, _: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        self.0 = Some(position);
        Ok(())
    }
}

/// The suite skips indexes when it prepares a state, which [`Machine`] rejects. This applies blank entries in their place.
struct WithoutGaps(Machine);

impl RaftStateMachine<C> for WithoutGaps {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: futures::Stream<Item = Result<EntryResponder<C>, io::Error>> + Unpin + Send,
    {
        let mut next = self.0.applied_state().await?.0.map_or(0, |applied| applied.index + 1);
        let mut all = Vec::new();
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            for index in next..entry.log_id.index {
                let log_id = LogId::new_term_index(entry.log_id.leader_id.term, index);
                all.push(Ok((Entry { log_id, payload: EntryPayload::Blank }, None)));
            }
            next = entry.log_id.index + 1;
            all.push(Ok((entry, responder)));
        }
        self.0.apply(stream::iter(all)).await
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        self.0.install_snapshot(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.0.get_current_snapshot().await
    }
}

/// Gives every case a new group of one engine.
struct Stores<E> {
    engine: Arc<E>,
    next_group: Arc<AtomicU32>,
    open_groups: u64,
}

impl<E: LogEngine> StoreBuilder<C, LogStore, WithoutGaps> for Stores<E> {
    async fn build(&self) -> Result<((), LogStore, WithoutGaps), StorageError<C>> {
        let group = GroupId(self.next_group.fetch_add(1, Ordering::Relaxed));
        let log = LogStore::open(self.engine.clone(), group, Arc::default()).expect("a new log can be opened");
        log.share_tail_memory(Arc::new(AtomicU64::new(self.open_groups)));
        let machine = Machine::open(Box::<PositionOnly>::default(), Arc::default(), Arc::default());
        let machine = machine.expect("a new state can be opened");
        machine.started();
        Ok(((), log, WithoutGaps(machine)))
    }
}

/// Runs the suite on an empty engine: once with the newest entries in memory, and once with every read served by the engine.
/// The suite sleeps after purges, so run it with paused time. The error says which storage call has failed.
pub async fn run_storage_suite<E: LogEngine>(engine: Arc<E>) -> Result<(), String> {
    let next_group = Arc::<AtomicU32>::default();
    for open_groups in [1, u64::MAX] {
        let stores = Stores { engine: engine.clone(), next_group: next_group.clone(), open_groups };
        Suite::test_all(stores).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}
