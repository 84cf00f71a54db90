//! Why a request cannot have more memory.

use std::fmt;

/// The reason for which a request has to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shortage {
    /// The request can never fit into this node, so a retry is useless.
    TooLarge {
        /// What one request can have.
        limit_bytes: u64,
    },
    /// The node lacks memory at the moment.
    Crowded {
        /// What the request held when it was canceled.
        held_bytes: u64,
    },
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TooLarge { limit_bytes } => write!(
                f,
                "the request exceeds the limit of {} MiB of memory for one request on this node; process less data at \
                 once, or give the node more memory",
                limit_bytes >> 20
            ),
            Self::Crowded { held_bytes } => write!(
                f,
                "this node is short of memory, and canceled the request when it held {} MiB",
                held_bytes.div_ceil(1 << 20)
            ),
        }
    }
}

impl std::error::Error for Shortage {}
