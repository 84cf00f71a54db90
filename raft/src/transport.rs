//! The trait that carries messages between nodes, and the kinds of messages.
//!
//! A frame is one request or answer of one group. Its body holds groups, votes and entries, but a transport sees only
//! bytes. Heartbeats and votes have lanes of their own, so that a snapshot or a large append never delays them.

use crate::meter::PeerTraffic;
use crate::peer::Peer;
use crate::rejection::Rejection;
use crate::snapshot::SnapshotReader;
use async_trait::async_trait;
use bytes::Bytes;
use phoenixmldb_types::GroupId;

/// What a request is about. The numbers are those on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u32)]
pub enum Kind {
    /// Appends entries. Without entries it tells the commit index.
    Append = 1,
    Vote = 2,
    /// Asks whether the receiver would vote for the sender.
    PreVote = 3,
    TransferLeader = 4,
    /// Says which groups the sender leads.
    Heartbeat = 5,
    /// A heartbeat that carries watermarks, and may be answered with promises.
    LeaseHeartbeat = 6,
    /// A request of the layer above for a group's leader.
    Request = 7,
    /// Tells a replica that has lost its log how far it has to catch up.
    Readmit = 8,
    /// Asks whether the receiver has applied the log up to an index.
    HasApplied = 9,
    /// Stands for the last [`Kind::LeaseHeartbeat`], without watermarks.
    RepeatedHeartbeat = 10,
    /// Tests the link between two nodes.
    Probe = 11,
}

impl Kind {
    #[must_use]
    pub fn from_wire(number: u32) -> Option<Self> {
        let all = [
            Self::Append,
            Self::Vote,
            Self::PreVote,
            Self::TransferLeader,
            Self::Heartbeat,
            Self::LeaseHeartbeat,
            Self::Request,
            Self::Readmit,
            Self::HasApplied,
            Self::RepeatedHeartbeat,
            Self::Probe,
        ];
        all.into_iter().find(|kind| *kind as u32 == number)
    }
}

/// The connection between two nodes that carries a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Lane {
    /// For heartbeats and pre-votes, which are short and answered at once. Runs on the caller's runtime.
    Heartbeat,
    Urgent,
    /// For the entries of shards.
    Bulk,
    /// For the entries of the timestamp oracle and the control group, which documents must not hold up.
    System,
    Probe,
}

/// Why a request got no answer. Raft repeats it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransportError {
    #[error("{peer} is unreachable: {reason}")]
    Unreachable { peer: String, reason: String },
    /// The peer does not have this group, has another Raft identity, or belongs to another cluster.
    #[error("{peer} rejected the request: {reason}")]
    Refused { peer: String, reason: Rejection },
}

/// Implemented by gRPC in [`crate::rpc`], and by simulated networks in tests.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a request, and returns the body of the answer.
    ///
    /// Cancel safe: dropping the future drops the answer, but the request may have been carried out.
    async fn call(
        &self,
        peer: &Peer,
        lane: Lane,
        group: GroupId,
        kind: Kind,
        body: Bytes,
    ) -> Result<Bytes, TransportError>;

    /// What was sent to each peer. Transports that do not count return nothing.
    fn traffic(&self) -> Vec<PeerTraffic> {
        Vec::new()
    }

    /// The recent round-trip time of heartbeats to each peer, by name.
    fn round_trips(&self) -> std::collections::BTreeMap<String, std::time::Duration> {
        std::collections::BTreeMap::new()
    }

    /// The round trip to the farthest peer, without the delays that load causes.
    fn distance(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }

    /// Whether requests to a peer fail only because the first lookup of its name has not ended yet.
    fn is_resolving(&self, _peer: &Peer) -> bool {
        false
    }

    /// Sends a snapshot, and returns the receiver's vote, encoded.
    async fn send_snapshot(
        &self,
        peer: &Peer,
        group: GroupId,
        vote: Bytes,
        meta: Bytes,
        chunks: Box<dyn SnapshotReader>,
    ) -> Result<Bytes, TransportError>;
}
