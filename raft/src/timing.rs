//! How fast a group notices that its leader is gone.

use crate::limits::{TRANSFER_ASK_MS, TRANSFER_ASK_MS_MAX};

/// The defaults suit a local network. Slow networks and overloaded machines need longer times.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timing {
    /// Shortest election timeout, in milliseconds.
    pub election_timeout_min_ms: u64,
    /// Longest election timeout, in milliseconds.
    pub election_timeout_max_ms: u64,
    /// Time between two heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { election_timeout_min_ms: 150, election_timeout_max_ms: 300, heartbeat_ms: 50 }
    }
}

impl Timing {
    /// Longest wait for a voter's answer whether it would lead, in milliseconds. A long election timeout indicates a slow network.
    pub(crate) fn transfer_ask_ms(self) -> u64 {
        self.election_timeout_min_ms.clamp(TRANSFER_ASK_MS, TRANSFER_ASK_MS_MAX)
    }

    /// Time between two checks of heartbeats and election timeouts, in milliseconds.
    pub(crate) fn tick_ms(self) -> u64 {
        (self.heartbeat_ms / 4).max(1)
    }
}
