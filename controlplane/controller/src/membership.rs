//! The cluster that a disk belongs to, with the first voters of its control group: `membership.json` in the node's
//! folder.

use phoenixmldb_types::{ClusterId, NodeName, RaftId, Settings};
use serde::{Deserialize, Serialize};

/// A node, as others know it before there is a cluster map.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    pub name: NodeName,
    pub raft_id: RaftId,
    /// `host:port` of the port for other nodes.
    pub peer_address: String,
    /// Whether the node has the data role.
    pub data: bool,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    pub cluster_id: ClusterId,
    /// Tells this cluster from an earlier or a later one with the same id.
    pub incarnation: String,
    /// The first voters of the control group.
    pub voters: Vec<Member>,
    pub founder: bool,
    /// The node joined later, and is to get a vote in the control group.
    #[serde(default)]
    pub wants_vote: bool,
    /// The settings of the cluster when this disk joined. Those in the cluster map are newer.
    #[serde(default)]
    pub settings: Option<Settings>,
}

impl Membership {
    /// Whether this is the disk of one of the first voters of the control group.
    #[must_use]
    pub fn is_first_voter(&self, disk: RaftId) -> bool {
        self.voters.iter().any(|voter| voter.raft_id == disk)
    }
}
