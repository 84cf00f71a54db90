//! What a data node can ask of the control leader through its general call.

use crate::site_calls::{Checkpoint, PeerRequest, SiteChange};
use crate::{
    CallId, ContainerId, ContainerName, ContainerOptions, IndexChange, MapContainer, RetentionChange, RulesUpdate,
    ShardId, Timestamp,
};
use serde::{Deserialize, Serialize};

/// Every request can be repeated. Its effect shows in the next cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ControlRequest {
    /// Creates, changes or deletes a container.
    Container(ContainerRequest),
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
    /// Changes the role of the cluster, unless this era is over.
    ChangeSite(u64, SiteChange),
    /// Passes on a call of the other cluster.
    Peer(Box<PeerRequest>),
    /// Fails unless all replicas of these shards have erased the purges up to these timestamps.
    ConfirmErasure(Vec<(ShardId, Timestamp)>),
}

/// A change to the container that has a name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContainerRequest {
    /// The name before the change.
    pub name: ContainerName,
    /// What to do.
    pub change: ContainerChange,
    /// Attempts with the same id take effect once, and get the same response.
    pub call_id: Option<CallId>,
}

/// What a [`ContainerRequest`] does.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ContainerChange {
    /// Creates the container.
    Create {
        /// Its options.
        options: ContainerOptions,
        /// An existing container with the same options is not an error.
        if_not_exists: bool,
    },
    /// Removes the container from the map. The shards remove its documents later.
    Delete {
        /// A missing container is not an error.
        if_exists: bool,
    },
    /// Gives the container this name.
    Rename(ContainerName),
    /// Changes its history and expiry.
    Retention(RetentionChange),
    /// Replaces its rules, unless another change came first.
    Rules(Box<RulesUpdate>),
    /// Adds to its labels.
    Labels(Vec<crate::Label>),
    /// Changes its indexes.
    Indexes(IndexChange),
}

/// The result of a [`ControlRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ControlResponse {
    /// There is nothing to report.
    Done,
    /// The container afterwards, and whether the request changed it.
    Container(Box<MapContainer>, bool),
    /// The request deleted this container.
    Deleted(ContainerId),
    /// The answer for the other cluster.
    Checkpoint(Checkpoint),
}

impl ControlRequest {
    /// The request for a change to a container.
    #[must_use]
    pub fn container(name: &ContainerName, change: ContainerChange, call_id: Option<CallId>) -> Self {
        Self::Container(ContainerRequest { name: name.clone(), change, call_id })
    }
}
