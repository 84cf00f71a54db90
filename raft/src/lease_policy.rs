//! Whether this process takes part in leases, and the clock that it measures them with.

use crate::encoding::encode;
use crate::lease::LeaseClock;
use crate::lease::Promise;
use crate::limits::{PROMISE_MS, PROMISE_MS_MAX};
use crate::log_engine::{LogEngine, LogOp};
use crate::runtime_clock::RuntimeClock;
use crate::timing::Timing;
use phoenixmldb_types::GroupId;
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
    has_begun_marking: AtomicBool,
    /// The log engine has stored that this node gives long promises, so it keeps them after a restart with any timeouts.
    is_marked: Arc<AtomicBool>,
}

impl LeasePolicy {
    pub(crate) fn new(clock: LeaseClock, runtime_clock: Arc<RuntimeClock>, is_allowed: bool) -> Self {
        Self { clock, runtime_clock, is_allowed, has_begun_marking: AtomicBool::new(false), is_marked: Arc::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        if planted::on(Bug::LeaseOnRuntimeClock) { self.runtime_clock.now() } else { (self.clock)() }
    }

    /// Whether this process gives promises and relies on them. With short election timeouts they would delay failover.
    pub(crate) fn uses_leases(&self, timing: Timing) -> bool {
        self.is_allowed && timing.election_timeout_min_ms >= timing.heartbeat_ms + PROMISE_MS
    }

    /// The promise that this node gives now. A follower refuses votes for as long anyway.
    pub(crate) fn promise(&self, timing: Timing, engine: &dyn LogEngine) -> Option<Promise> {
        if !self.uses_leases(timing) {
            return None;
        }
        let wanted = Promise { length_ms: (timing.election_timeout_min_ms - timing.heartbeat_ms).min(PROMISE_MS_MAX) };
        if wanted == Promise::SHORTEST || self.is_marked.load(Ordering::Acquire) {
            return Some(wanted);
        }
        if !self.has_begun_marking.swap(true, Ordering::Relaxed) {
            let is_marked = self.is_marked.clone();
            let done = move |stored: std::io::Result<()>| is_marked.store(stored.is_ok(), Ordering::Release);
            engine.submit(GroupId::NODE, LogOp::Vote(encode(&Promise::LONGEST)), Box::new(done));
        }
        Some(Promise::SHORTEST)
    }
}

/// The longest promise that a node with this log may have given.
pub(crate) fn longest_promise(engine: &dyn LogEngine) -> Promise {
    let is_unmarked = engine.head(GroupId::NODE).is_ok_and(|head| head.vote.is_none());
    if is_unmarked { Promise::SHORTEST } else { Promise::LONGEST }
}
