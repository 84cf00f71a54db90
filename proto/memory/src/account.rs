//! The memory of one request.

use crate::balance::Meter;
use crate::ledger;
use std::ops::Deref;
use std::sync::atomic::Ordering;

/// A request whose allocations are charged to it. When the last clone is dropped the request has ended, and whatever it has
/// left behind, such as log entries, no longer counts as memory of requests.
#[derive(Debug)]
pub struct Account(Meter);

impl Default for Account {
    /// An account with the node's limit for one request.
    fn default() -> Self {
        Self::with_limit(ledger::request_bytes_max())
    }
}

impl Account {
    /// An account that may hold `bytes_max`.
    #[must_use]
    pub fn with_limit(bytes_max: u64) -> Self {
        Self(Meter::new(bytes_max))
    }

    /// Stops charging the request for bytes that it has handed to a cache, until the cache drops the result.
    #[must_use]
    pub fn exempt(&self, bytes: u64) -> Exemption {
        // The cache's figure is an estimate, and may include what other requests have allocated.
        let bytes = i64::try_from(bytes.min(self.bytes())).unwrap_or(0);
        self.add(-bytes);
        Exemption { meter: self.0.clone(), bytes }
    }
}

impl Deref for Account {
    type Target = Meter;

    fn deref(&self) -> &Meter {
        &self.0
    }
}

impl Clone for Account {
    fn clone(&self) -> Self {
        self.0.0.holders.fetch_add(1, Ordering::Relaxed);
        Self(self.0.clone())
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        if self.0.0.holders.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.close();
        }
    }
}

/// Charges the request again when it is dropped; see [`Account::exempt`].
#[derive(Debug)]
pub struct Exemption {
    meter: Meter,
    bytes: i64,
}

impl Drop for Exemption {
    fn drop(&mut self) {
        self.meter.add(self.bytes);
    }
}
