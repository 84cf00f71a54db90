//! What a command did.

use crate::encoding::{DecodeError, decode, encode};
use crate::refusal::Refusal;
use phoenixmldb_types::{ContainerId, MapContainer};
use serde::{Deserialize, Serialize};

/// What a command did, as its proposer is told.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "outcomes are few, and those that are kept hold a container")]
pub enum Outcome {
    /// The command changed the state, or nothing was left to change.
    Done,
    /// The container, and whether this command created it.
    Container(MapContainer, bool),
    /// The container that was deleted, if there was one.
    ContainerDeleted(Option<ContainerId>),
    /// Whether there was something else to delete.
    Deleted(bool),
    /// The command changed nothing.
    Refused(Refusal),
}

impl Outcome {
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode("a control outcome", bytes)
    }
}
