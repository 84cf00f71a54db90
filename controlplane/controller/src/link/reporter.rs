//! What the link needs from its process, and what it tells it.

use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{GroupReport, HeartbeatRequest, HeartbeatResponse};
use phoenixmldb_types::{ClusterMap, GroupId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Field of a refused registration: the address of the other process with the same identity.
pub const RUNS_AT: &str = "runs_at";

/// The part of a heartbeat that the process contributes.
#[derive(Clone, Default)]
pub struct NodeReport {
    /// The link fills in the node's identity, the version of its map and what Raft knows.
    pub heartbeat: HeartbeatRequest,
    /// What the data role knows about each group.
    pub groups: BTreeMap<GroupId, GroupReport>,
    /// The map that the node had when it began this report. The heartbeat claims no newer one, because the control leader
    /// concludes from its version what the report covers.
    pub map: Option<Arc<ClusterMap>>,
}

/// How an attempt to register has ended.
#[derive(Clone, Copy, Debug)]
pub enum Registration<'a> {
    Accepted,
    /// No control leader has answered. The link tries again.
    Pending(&'a PublicError),
    /// Only an operator can help.
    Refused(&'a PublicError),
    /// The process at this address has the same identity. The Raft groups are stopped, and this process must end.
    Replaced {
        address: &'a str,
    },
}

#[tonic::async_trait]
pub trait Reporter: Send {
    /// Called for each heartbeat. Rather than wait for a disk, it repeats an earlier report.
    async fn report(&mut self, map: Option<Arc<ClusterMap>>) -> NodeReport;

    /// The control leader has received the last report.
    fn delivered(&mut self);

    fn registered(&mut self, outcome: Registration<'_>);

    /// After the start, the node has asked the controllers for a newer map, whether or not they answered.
    fn map_checked(&mut self);
}

/// Whether the node has yet to receive replicas that the cluster map may not show.
#[derive(Default)]
pub enum Incoming {
    /// The control leader has not answered yet.
    #[default]
    Pending,
    /// There is no control leader.
    Unknown,
    /// What the node is waiting for.
    Expected(String),
    /// The map of this version has all replicas.
    Complete { map_version: u64 },
}

impl Incoming {
    pub(super) fn from_answer(answer: &HeartbeatResponse) -> Self {
        match answer.incoming_replicas.as_deref() {
            None => Self::Unknown,
            Some("") => Self::Complete { map_version: answer.map_version },
            Some(reason) => Self::Expected(reason.to_owned()),
        }
    }
}
