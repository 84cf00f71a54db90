//! Lets a new replica start from a state that was installed before its group was opened.
//!
//! Such a replica is in the position of one that has accepted the leader's snapshot, provided that it also has the
//! leader's vote. The leader does not know about it, so `network.rs` asks before it sends large entries.

use crate::error::StateFault;
use crate::format::Format;
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::log_store::LogStore;
use crate::type_config::Vote;
use bytes::Bytes;
use openraft::storage::RaftLogStorage;
use phoenixmldb_types::{GroupId, boxed};
use std::sync::Arc;

impl RaftGroup {
    /// The stored vote of this replica, for [`Groups::adopt_vote`].
    #[must_use]
    pub fn encoded_vote(&self) -> Bytes {
        self.log().vote().encode()
    }
}

impl Groups {
    /// Stores the leader's vote for a group that is not open, unless the stored vote is as new. Call it before the
    /// leader's state is installed, so that the state is never ahead of the vote.
    #[boxed]
    pub async fn adopt_vote(&self, id: GroupId, vote: &[u8]) -> Result<(), StateFault> {
        let fault = |error: std::io::Error| StateFault::new(format!("storing the vote of group {id}"), error);
        let vote = Vote::decode("leader's vote", vote).map_err(fault)?;
        let mut log = LogStore::open(self.shared_engine(), id, Arc::default()).map_err(fault)?;
        if log.vote().leader_id.term < vote.leader_id.term {
            log.save_vote(&vote).await.map_err(fault)?;
        }
        Ok(())
    }
}
