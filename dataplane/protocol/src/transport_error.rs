//! The ways in which a call to a replica fails.

use crate::error::CoordinatorError;
use phoenixmldb_memory::Shortage;
use phoenixmldb_types::{ContainerId, Epoch, NodeName, ShardId, Timestamp};
use phoenixmldb_xdm::Limit;
use phoenixmldb_xdm::error::Cause;

/// Why a replica did not answer a request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransportError {
    /// The node could not be reached, or could not serve the request. Nothing has happened.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The request was sent, and its answer was lost. A write may have happened, or may still happen.
    #[error("the response was lost: {0}")]
    Lost(String),
    #[error("not the leader")]
    NotLeader {
        /// The leader, if the replica knows it.
        leader: Option<NodeName>,
    },
    /// The replica is out of touch with its group: it leads without a quorum, or its leader has fallen silent.
    #[error("no quorum")]
    NoQuorum {
        /// In milliseconds since 1970.
        since_ms: u64,
    },
    /// The node holds no replica of the shard.
    #[error("no replica on this node")]
    NoReplica,
    /// The shard has handed its hashes over to the children of the split that began in this epoch. Nothing has happened.
    #[error("the shard has been split")]
    Sealed { epoch: Epoch },
    /// The shard is a child of a split, and is about to be opened. Nothing has happened.
    #[error("the shard is not open yet")]
    Opening,
    /// The node could not get a timestamp of the oracle.
    #[error("no timestamp: {0}")]
    Clock(String),
    #[error("{0} was dropped")]
    ContainerDropped(ContainerId),
    /// The versions that were visible at the timestamp have been removed.
    #[error("the oldest timestamp retained by the shard is {safe_point}")]
    TooOld {
        /// The oldest timestamp that can still be read at.
        safe_point: Timestamp,
    },
    /// A purge has erased a version that the reader would see.
    #[error("a document in the snapshot has been purged")]
    Erased,
    #[error("overloaded: {0}")]
    Overloaded(String),
    /// The disk of the shard's leader is full and nobody else can lead, or full disks leave it without a majority. Nothing has
    /// happened.
    #[error("read-only: {0}")]
    ReadOnly(String),
    #[error("failed: {0}")]
    Failed(String),
    /// The fragment of a query failed.
    #[error("{message}")]
    Query {
        /// The error code of the W3C specifications.
        code: String,
        message: String,
        /// Where in the text of the fragment, in bytes.
        offset: Option<u32>,
        cause: Option<Cause>,
    },
}

impl From<Shortage> for TransportError {
    fn from(shortage: Shortage) -> Self {
        let message = shortage.to_string();
        match shortage {
            Shortage::TooLarge { .. } => {
                Self::Query { code: Limit::Memory.code().to_owned(), message, offset: None, cause: None }
            }
            Shortage::Crowded { .. } => Self::Overloaded(message),
        }
    }
}

impl TransportError {
    /// The error of a query that failed on a shard, without a position in the query's text.
    pub fn for_query(self, shard: ShardId) -> CoordinatorError {
        match self {
            Self::Query { code, message, cause, .. } => {
                CoordinatorError::Query { code, message, place: None, module: None, cause }
            }
            Self::TooOld { safe_point } => CoordinatorError::TooOld { safe_point: safe_point.0 },
            Self::Erased => CoordinatorError::erased(),
            Self::ContainerDropped(container) => CoordinatorError::ContainerDropped { container },
            Self::Overloaded(what) => CoordinatorError::Overloaded { what },
            Self::ReadOnly(why) => CoordinatorError::ReadOnly { why },
            Self::Failed(reason) => CoordinatorError::Internal { what: "running a query on a shard", reason },
            error @ (Self::Unreachable(_)
            | Self::Lost(_)
            | Self::NotLeader { .. }
            | Self::NoQuorum { .. }
            | Self::NoReplica
            | Self::Sealed { .. }
            | Self::Opening
            | Self::Clock(_)) => CoordinatorError::ReadInterrupted { shard, reason: error.to_string() },
        }
    }
}
