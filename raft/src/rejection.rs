//! Why a peer has rejected a request.
//!
//! A rejection travels as text, so the texts in this file are part of the protocol and must not change.

use std::fmt;

/// Why an abandoned node is rejected, both by Raft peers and by the control plane.
pub const ABANDONED: &str = "this node was declared lost with recover-quorum, and the cluster has continued without it";

const DISK_FULL: &str = "this node's disk is full";
const LOG_LOST: &str = "this replica has lost part of its write-ahead log";
const UNFIT: &str = "the node's disk is full or was recently slow, or its network is faulty";

/// The reason that a peer gives. Senders act on all but [`Self::Other`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Rejection {
    /// An operator has declared the sender lost.
    Abandoned,
    /// The peer has no space for these entries or this snapshot.
    DiskFull,
    /// The replica accepts no request until it is readmitted.
    LogLost,
    /// The peer is less fit to lead than the sender demands.
    Unfit,
    Other(String),
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Abandoned => f.write_str(ABANDONED),
            Self::DiskFull => f.write_str(DISK_FULL),
            Self::LogLost => f.write_str(LOG_LOST),
            Self::Unfit => f.write_str(UNFIT),
            Self::Other(reason) => f.write_str(reason),
        }
    }
}

impl From<String> for Rejection {
    fn from(text: String) -> Self {
        match text.as_str() {
            ABANDONED => Self::Abandoned,
            DISK_FULL => Self::DiskFull,
            LOG_LOST => Self::LogLost,
            UNFIT => Self::Unfit,
            _ => Self::Other(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_texts_that_nodes_exchange_never_change() {
        let abandoned = "this node was declared lost with recover-quorum, and the cluster has continued without it";
        for (rejection, text) in [
            (Rejection::Abandoned, abandoned),
            (Rejection::DiskFull, "this node's disk is full"),
            (Rejection::LogLost, "this replica has lost part of its write-ahead log"),
            (Rejection::Unfit, "the node's disk is full or was recently slow, or its network is faulty"),
            (Rejection::Other("group 17 is not open on node1".to_owned()), "group 17 is not open on node1"),
        ] {
            assert_eq!(rejection.to_string(), text);
            assert_eq!(Rejection::from(text.to_owned()), rejection);
        }
    }
}
