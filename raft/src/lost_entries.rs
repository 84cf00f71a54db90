//! Finds replicas that lack entries which they once had, and lets them catch up from the others.
//!
//! **A gap between state and log.** The log has been purged beyond the last entry that the stored state contains.
//!
//! ```text
//!  state ───────────┤        lost        ├── log ───────┤
//!                   │                                   └─ no part in elections before the replica gets here again
//!                   └─ the leader sends everything from here on
//! ```
//!
//! Such a replica keeps its state, discards its log, and catches up like a replica that was away for long. If there are no
//! other replicas, nothing is changed: to go on from the old state would silently lose confirmed writes.
//!
//! **A disk that went back in time.** Such a replica has no gap. Its leader tells it what it has confirmed.

use crate::error::StateFault;
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::log_loss::Recovery;
use crate::log_store::LogStore;
use crate::machine::{ReplicatedState, position_log_id};
use crate::type_config::LogId;
use openraft::async_runtime::WatchReceiver;
use phoenixmldb_types::{GroupId, boxed};
use std::io;
use std::sync::Arc;

impl RaftGroup {
    /// Takes what the leader says that this replica has confirmed, and warns if the log does not have it.
    pub(crate) async fn note_acked(&self, acked: Option<LogId>) -> io::Result<()> {
        let Some(acked) = acked else { return Ok(()) };
        // While a snapshot is installed, the commit index is already beyond the end of the log.
        if self.raft().metrics().borrow_watched().local_committed >= Some(acked) {
            return Ok(());
        }
        if let Some(last) = self.log().require_catch_up(acked).await? {
            let index = acked.index;
            tracing::warn!(
                group = %self.id(),
                "this node's disk was rolled back: the log contained entry {index}, but now ends at {last}; the \
                 replica will not vote until it has caught up"
            );
        }
        Ok(())
    }
}

impl Groups {
    /// Opens a group as [`Groups::open`] does. If the replica has a gap and there are other replicas, it catches up from
    /// them.
    ///
    /// A gap or a lost write-ahead log in the only replica is an error, and nothing is changed.
    #[boxed]
    pub async fn open_replica(
        &self,
        id: GroupId,
        mut state: Box<dyn ReplicatedState>,
        has_others: bool,
    ) -> Result<RaftGroup, StateFault> {
        if self.get(id).is_none() {
            self.check_log_gap(id, &mut *state, has_others).await?;
        }
        self.open(id, state).await
    }

    async fn check_log_gap(
        &self,
        id: GroupId,
        state: &mut dyn ReplicatedState,
        has_others: bool,
    ) -> Result<(), StateFault> {
        let fault = |error: &dyn std::fmt::Display| StateFault::new(format!("opening group {id}"), error);
        let applied = position_log_id(state.position()?.as_deref()).map_err(|error| fault(&error))?;
        let recovery = if has_others { Recovery::FromOthers } else { Recovery::Impossible };
        self.repair_lost_log(id, applied, recovery).await.map_err(|error| fault(&error))?;
        let log = LogStore::open(self.shared_engine(), id, Arc::default()).map_err(|error| fault(&error))?;
        let Some(first) = log.first_after_gap(applied) else { return Ok(()) };
        let found = match applied {
            Some(applied) => {
                format!("the state on this disk ends at entry {}, but the log begins at {first}", applied.index)
            }
            None => format!("this disk has no state, but the log begins at entry {first}"),
        };
        if !has_others {
            let text = format!(
                "{found}: the missing entries were in the memory of a process that was killed, and no other \
                 replica is known. Nothing was changed. Restore an earlier copy of this data directory, or start \
                 with an empty one and import an export"
            );
            return Err(fault(&text));
        }
        tracing::warn!(
            group = %id,
            "{found}: this replica will be rebuilt from the others and will not vote until it has caught up"
        );
        log.discard().await.map_err(|error| fault(&error))
    }
}
