//! What shards are asked for change feeds and document histories.

use crate::transport::Stored;
pub use phoenixmldb_store::commit_order::Position;
use phoenixmldb_types::{ContainerId, DocumentName, Timestamp};

/// What one commit did to one document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Version {
    Put(Stored),
    Delete { name: DocumentName, at: Timestamp },
}

impl Version {
    #[must_use]
    pub const fn name(&self) -> &DocumentName {
        match self {
            Self::Put(Stored { name, .. }) | Self::Delete { name, .. } => name,
        }
    }

    #[must_use]
    pub const fn at(&self) -> Timestamp {
        match self {
            Self::Put(Stored { version: at, .. }) | Self::Delete { at, .. } => *at,
        }
    }

    #[must_use]
    pub const fn as_put(&self) -> Option<&Stored> {
        match self {
            Self::Put(stored) => Some(stored),
            Self::Delete { .. } => None,
        }
    }

    #[must_use]
    pub fn position(&self) -> Position {
        Position { at: self.at(), name: Some(self.name().clone()) }
    }
}

/// The next versions of a container on one shard, in commit order.
#[derive(Clone, Debug)]
pub struct ShardChangesRequest {
    pub container: ContainerId,
    pub prefix: String,
    pub after: Position,
    /// The replica also stops at its resolved timestamp.
    pub until: Timestamp,
    /// Most versions to return. With 0, the replica answers from memory.
    pub count: u32,
}

#[derive(Clone, Debug)]
pub struct ShardChanges {
    pub versions: Vec<Version>,
    /// No version up to here is missing. Never precedes the requested position.
    pub complete: Position,
    pub resolved: Timestamp,
}

/// The newest versions of a document on one shard, up to a timestamp.
#[derive(Clone, Debug)]
pub struct ShardVersionsRequest {
    pub container: ContainerId,
    pub name: DocumentName,
    pub at: Timestamp,
    pub count: u32,
}

#[derive(Clone, Debug)]
pub struct ShardVersions {
    /// Newest first. Omits those that had been replaced by the time of `floor`.
    pub versions: Vec<Version>,
    /// The oldest timestamp at which the shard can read the container.
    pub floor: Timestamp,
}
