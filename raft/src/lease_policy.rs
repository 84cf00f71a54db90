//! Whether this process takes part in leases, and the clock that it measures them with.

use crate::lease::LeaseClock;
use crate::limits::PROMISE_MS;
use crate::runtime_clock::RuntimeClock;
use crate::timing::Timing;
use phoenixmldb_types::planted::{self, Bug};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Shared by all groups of a process.
pub(crate) struct LeasePolicy {
    clock: LeaseClock,
    runtime_clock: Arc<RuntimeClock>,
    /// The operator trusts this machine's clock.
    is_allowed: bool,
    /// Every node understands [`Kind::LeaseHeartbeat`](crate::transport::Kind::LeaseHeartbeat).
    is_understood: AtomicBool,
}

impl LeasePolicy {
    pub(crate) fn new(clock: LeaseClock, runtime_clock: Arc<RuntimeClock>, is_allowed: bool) -> Self {
        Self { clock, runtime_clock, is_allowed, is_understood: AtomicBool::new(false) }
    }

    pub(crate) fn now(&self) -> Duration {
        if planted::on(Bug::LeaseOnRuntimeClock) { self.runtime_clock.now() } else { (self.clock)() }
    }

    /// Whether this process gives promises and relies on them. With short election timeouts they would delay failover.
    pub(crate) fn uses_leases(&self, timing: Timing) -> bool {
        self.is_allowed && timing.election_timeout_min_ms >= timing.heartbeat_ms + PROMISE_MS
    }

    pub(crate) fn is_understood(&self) -> bool {
        self.is_understood.load(Ordering::Relaxed)
    }

    pub(crate) fn set_understood(&self) {
        self.is_understood.store(true, Ordering::Relaxed);
    }
}
