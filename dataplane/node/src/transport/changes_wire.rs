//! Turns versions and their positions into messages between nodes, and back.

use super::wire::{stored_from_wire, stored_to_wire};
use crate::error::failed;
use phoenixmldb_proto::internal::{CommitPosition, ShardVersion, StoredInfo};
use phoenixmldb_protocol::transport::{Position, TransportError, Version};
use phoenixmldb_types::{DocumentName, Timestamp};

pub(crate) fn position_to_wire(position: &Position) -> CommitPosition {
    CommitPosition { timestamp: position.at.0, name: position.name.as_ref().map(ToString::to_string) }
}

pub(crate) fn position_from_wire(wire: Option<CommitPosition>) -> Result<Position, TransportError> {
    let wire = wire.ok_or_else(|| failed(&"the message has no position"))?;
    let name = wire.name.as_deref().map(DocumentName::parse).transpose().map_err(|error| failed(&error))?;
    Ok(Position { at: Timestamp(wire.timestamp), name })
}

pub(crate) fn version_to_wire(version: &Version) -> ShardVersion {
    let info = match version {
        Version::Put(stored) => stored_to_wire(stored),
        Version::Delete { name, at, .. } => {
            StoredInfo { name: name.to_string(), version: at.0, ..StoredInfo::default() }
        }
    };
    ShardVersion {
        info: Some(info),
        is_deletion: version.as_put().is_none(),
        is_expiry: matches!(version, Version::Delete { is_expiry: true, .. }),
    }
}

pub(super) fn versions_from_wire(wire: Vec<ShardVersion>) -> Result<Vec<Version>, TransportError> {
    let version = |wire: ShardVersion| {
        let stored = stored_from_wire(wire.info.unwrap_or_default())?;
        Ok(if wire.is_deletion {
            Version::Delete { name: stored.name, at: stored.version, is_expiry: wire.is_expiry }
        } else {
            Version::Put(stored)
        })
    };
    wire.into_iter().map(version).collect()
}
