//! A simulated network and a simulated disk, for tests of this crate and of those that use it.
//!
//! ```text
//!  Groups 1 ─ transport ─► SimNetwork: cut? lost? twice? delay ─► Groups 2 ─► answer ─► cut? lost? delay ─► Groups 1
//!  Groups 1 ─► SimLog: readable at once, durable after a delay, or never if it crashes before
//! ```
//!
//! All random choices come from one seed. A lost message is never answered, as on a real network, so the timeouts of
//! senders are tested too. On a runtime with paused time, minutes of a cluster's life take a second.

mod connections;
mod disk;
mod network;
mod storage_suite;

pub use connections::{Connections, Purpose, Setup};
pub use disk::{SimImage, SimLog, SimWrite};
pub use network::{SimNetwork, Weather};
pub use storage_suite::run_storage_suite;

use crate::group::RaftGroup;
use crate::type_config::LogId;
use openraft::async_runtime::WatchReceiver;

/// Makes all election timeouts drawn on this thread depend on `seed` alone. Meant for runtimes with one thread.
pub fn seed_elections(seed: u64) {
    crate::runtime::seed(seed);
}

/// Random numbers that depend on the seed alone (SplitMix64: Steele, Lea and Flood, OOPSLA 2014).
#[derive(Clone, Debug)]
pub struct Dice(u64);

impl Dice {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number from `from` to `to`, both included.
    pub fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.roll() % (to - from + 1)
    }

    /// Returns `true` in `per_mille` of a thousand cases.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.roll() % 1000 < per_mille
    }
}

/// The part of [`RaftGroup::status`] that the simulation checks in every step. Reading it costs next to nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Glance {
    /// The term of the last durable vote; 0 before the first one. openraft sends and answers nothing before that vote
    /// is durable, so no other replica has heard of a later term from this one.
    pub kept_term: u64,
    pub committed: u64,
    /// The log is purged up to this index.
    pub purged: u64,
    /// The term in which this replica leads, by its own knowledge.
    pub leads: Option<u64>,
}

#[must_use]
pub fn glance(group: &RaftGroup) -> Glance {
    let leads = group.leadership().map(|token| token.term);
    let metrics = group.raft().metrics();
    let metrics = metrics.borrow_watched();
    let (vote, index) = (&metrics.vote, |log: &Option<LogId>| log.as_ref().map_or(0, |log| log.index));
    Glance {
        kept_term: vote.leader_id.term,
        committed: index(&metrics.local_committed),
        purged: index(&metrics.purged),
        leads,
    }
}

/// The term in which this replica would serve a strong read without asking anybody.
#[must_use]
pub fn unchallenged_term(group: &RaftGroup) -> Option<u64> {
    group.unchallenged_commit_index().and(group.leadership()).map(|token| token.term)
}

/// A lease clock that follows the time of the current runtime.
#[must_use]
pub fn runtime_lease_clock() -> crate::LeaseClock {
    let started = tokio::time::Instant::now();
    std::sync::Arc::new(move || started.elapsed())
}

/// Whether this replica would refuse to help elect a successor to the leader of `term`, and has not done so yet.
#[must_use]
pub fn is_bound_to(group: &RaftGroup, term: u64) -> bool {
    group.lease().is_promised(group.lease_policy().now()) && group.log().vote().leader_id.term <= term
}

/// The sets of voters of which a decision needs a majority.
#[must_use]
pub fn voter_sets(group: &RaftGroup) -> Vec<std::collections::BTreeSet<u64>> {
    group.raft_metrics().borrow_watched().membership_config.get_joint_config().clone()
}

/// Makes a replica take this long to apply each entry, until it is closed.
pub fn set_apply_delay(group: &RaftGroup, per_entry: std::time::Duration) {
    *group.machine().entry_delay.lock() = per_entry;
}
