//! Lets a replica go on without the others, when these are lost for good and an operator accepts what that costs.
//!
//! ```text
//!  log of the replica ─────────────┤ only this replica is a member, in a new term ─► it elects itself, and commits all that it has
//!  logs of the others ──────────────────────┤ lost
//! ```
//!
//! Entries that only the others had are gone, and those that only this replica had count as committed. The others must never come
//! back: as a majority they would go on as well.

use crate::error::StateFault;
use crate::groups::Groups;
use crate::log_loss::Recovery;
use crate::log_store::LogStore;
use crate::machine::{ReplicatedState, position_log_id, position_with_members};
use crate::snapshot::SnapshotReader;
use phoenixmldb_types::{GroupId, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Groups {
    /// Makes this process the only member of a group that is not open. `state` is the replica's state; a new one begins empty.
    /// The next [`Groups::open`] elects this process.
    ///
    /// An error means that the log or the state cannot be read or written. The process should stop.
    #[boxed]
    pub async fn make_only_member(&self, id: GroupId, state: &mut dyn ReplicatedState) -> Result<(), StateFault> {
        let fault =
            |error: &dyn std::fmt::Display| StateFault::new(format!("reducing group {id} to one replica"), error);
        // This process may have had the group open, and opening it again takes all of its state for durable.
        state.flush()?;
        let applied = position_log_id(state.position()?.as_deref()).map_err(|error| fault(&error))?;
        self.repair_lost_log(id, applied, Recovery::Forced).await.map_err(|error| fault(&error))?;
        let log = LogStore::open(self.shared_engine(), id, Arc::default()).map_err(|error| fault(&error))?;
        log.append_only_member(self.config().own.clone(), applied).await.map_err(|error| fault(&error))?;
        tracing::warn!(
            group = %id,
            "continuing with this node's replica only: writes that reached only the other replicas are lost"
        );
        Ok(())
    }

    /// As [`Self::make_only_member`], but the group continues from `snapshot`, and entries that were not applied are
    /// dropped. The new content and the new members take effect together, when `state` has stored the snapshot.
    #[boxed]
    pub async fn restart_alone(
        &self,
        id: GroupId,
        state: &mut dyn ReplicatedState,
        snapshot: Box<dyn SnapshotReader>,
    ) -> Result<(), StateFault> {
        let fault = |error: &dyn std::fmt::Display| StateFault::new(format!("restarting group {id} alone"), error);
        let own = self.config().own.clone();
        let applied = position_log_id(state.position()?.as_deref()).map_err(|error| fault(&error))?;
        self.repair_lost_log(id, applied, Recovery::Forced).await.map_err(|error| fault(&error))?;
        let log = LogStore::open(self.shared_engine(), id, Arc::default()).map_err(|error| fault(&error))?;
        let start = log.leap_ahead(own.raft_id, applied).await.map_err(|error| fault(&error))?;
        let voters = vec![BTreeSet::from([own.raft_id])];
        let members = openraft::Membership::new(voters, BTreeMap::from([(own.raft_id, own)]));
        state.install(snapshot, position_with_members(start, members.map_err(|error| fault(&error))?))?;
        // After a crash at this point, openraft does the same when it finds the state ahead of the log.
        log.begin_after(start).await.map_err(|error| fault(&error))
    }
}
