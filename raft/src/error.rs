//! Errors of a group, and the fault that stops a replica.
//!
//! A [`StateFault`] means that this replica can no longer follow the others. Its group stops, and the process hears of
//! it through `on_fatal`. If the fault were a result of the command, replicas would disagree.

use crate::peer::Peer;
use phoenixmldb_types::GroupId;
use std::sync::Arc;

/// Called once when a group cannot go on. The process should end with an error.
pub type OnFatal = Arc<dyn Fn(GroupId, Fatal) + Send + Sync>;

/// Why a replica or a node cannot go on.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Fatal {
    pub reason: String,
    /// Our own checks have found corrupt data, which operators have to hear of before the process ends.
    pub is_corruption: bool,
}

impl Fatal {
    /// A failure that is not known to come from corrupt data.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self { reason: reason.to_string(), is_corruption: false }
    }
}

impl From<StateFault> for Fatal {
    fn from(fault: StateFault) -> Self {
        Self { reason: fault.to_string(), is_corruption: fault.is_corruption }
    }
}

/// A disk failure or damaged data while applying entries. It stops the replica.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{what}: {reason}")]
pub struct StateFault {
    pub what: String,
    pub reason: String,
    /// Stored data has failed one of our checksums or decoders. RocksDB reports its own findings only in `reason`.
    pub is_corruption: bool,
}

impl StateFault {
    pub fn new(what: impl Into<String>, reason: impl std::fmt::Display) -> Self {
        Self { what: what.into(), reason: reason.to_string(), is_corruption: false }
    }

    /// Records whether corrupt data has caused the fault.
    #[must_use]
    pub fn with_corruption(self, is_corruption: bool) -> Self {
        Self { is_corruption, ..self }
    }
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum GroupError {
    /// This replica does not lead. Ask the leader, or wait until there is one.
    #[error("not the leader{}", leader.as_ref().map_or(String::new(), |peer| format!("; the leader is {}", peer.name)))]
    NotLeader { leader: Option<Peer> },
    /// Leadership changed after the entry was appended. The new leader may or may not commit it.
    #[error("leadership changed while the proposal was in flight")]
    Ambiguous,
    /// Leadership changed since the token was taken; nothing was appended.
    #[error("leadership changed since the command was evaluated")]
    LeadershipChanged,
    /// No quorum answered within the election timeout.
    #[error("no quorum is reachable")]
    NoQuorum,
    /// Too many proposals wait already.
    #[error("{in_flight} proposals are already pending")]
    Overloaded { in_flight: usize },
    #[error("{what} did not complete within {ms} ms")]
    Timeout { what: &'static str, ms: u64 },
    /// A request that breaks a rule; nothing was appended.
    #[error("refused: {reason}")]
    Refused { reason: String },
    #[error("the group has stopped: {reason}")]
    Stopped { reason: String },
}
