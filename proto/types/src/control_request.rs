//! What a data node can ask of the control leader through its general call.

use crate::ids::{ContainerId, ShardId};
use crate::name::ContainerName;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// Every request can be repeated. Its effect shows in the next cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ControlRequest {
    /// Brings a deleted container back.
    Undelete {
        /// The deleted container.
        container: ContainerId,
        /// The name that it gets.
        name: ContainerName,
    },
    /// Erases deleted containers for good. Each is identified by the map version of its deletion, so that a late request
    /// does not hit a container that was undeleted and deleted again.
    Purge(Vec<u64>),
    /// An operator has accepted that this node's logs of some shards have lost commits.
    RecordLogLoss {
        /// The shards with a replica on the node.
        shards: Vec<ShardId>,
        /// The lowest resolved timestamp that is left of them.
        intact_until: Timestamp,
    },
    /// What spans shards has been repaired on this timeline.
    RecordRepair(u64),
}
