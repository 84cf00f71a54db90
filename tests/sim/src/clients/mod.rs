//! The clients of a simulated cluster.
//!
//! Each operation goes to the public services of a random node that is up. An operation without an answer has an unknown outcome.

pub mod accounts;
mod contenders;
pub(crate) mod custodian;
pub mod documents;
mod expiring;
mod feed;
mod final_checks;
pub mod keyed;
pub mod lists;
mod patchers;
pub mod renewed;
mod tickets;
pub mod totals;
pub mod transactions;
mod twins;
mod updaters;
mod users;

use crate::api::{Api, Found};
use crate::history::History;
use crate::invariants::counter::Counters;
use crate::invariants::register::Registers;
use crate::world::World;
use keyed::Keyed;
use lists::Lists;
use phoenixmldb_checker::Recorder;
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::Metadata;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::Timestamp;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use transactions::Transactions;

pub const COUNTERS: u64 = 3;

/// What all clients of a run share.
pub struct Clients {
    pub world: Arc<World>,
    pub history: Arc<History>,
    /// Documents with one writer.
    pub registers: Registers,
    /// Documents with many writers.
    pub counters: Counters,
    /// All calls to both kinds of documents, for the check of linearizability.
    pub calls: Recorder,
    /// When the last delayed request had arrived after the end of all faults.
    pub calm_since: OnceLock<Timestamp>,
    /// Documents with a shard key.
    pub keyed: Keyed,
    pub(crate) lists: Lists,
    pub transactions: Transactions,
    /// Operations with a definite answer.
    pub answered: AtomicU64,
    pub feed_events: AtomicU64,
    pub updates: AtomicU64,
    /// Calls that have changed the settings of a container.
    pub settings_calls: AtomicU64,
    /// The serial numbers of the writes that a unique index has rejected.
    pub rejected_serials: parking_lot::Mutex<std::collections::BTreeSet<u64>>,
    /// Longest pause between two operations of a client, in milliseconds.
    pub pause_ms_max: u64,
    /// Tells all clients to stop.
    pub stop: AtomicBool,
}

#[must_use]
pub fn register_name(writer: u64, key: u64) -> String {
    format!("register/{writer}-{key}.xml")
}

pub(crate) fn counter_name(counter: u64) -> String {
    format!("counter/{counter}.xml")
}

/// The number in a document.
#[must_use]
pub fn value_of(xml: &str) -> Option<u64> {
    xml.strip_prefix("<v>")?.strip_suffix("</v>")?.parse().ok()
}

/// The metadata to put with a number: some with an odd one, and `None` with an even one, which keeps the metadata of
/// the version before.
pub(crate) fn metadata_for(value: u64) -> Option<Metadata> {
    let kept = || Metadata { values: [("odd".to_owned(), value.to_string())].into() };
    (value % 2 == 1).then(kept)
}

/// Checks that a document which only counts up has the metadata that was put last.
pub(crate) fn check_metadata(name: &str, value: u64, found: &Found) -> Result<(), String> {
    let expected = metadata_for(value.saturating_sub(1) | 1).unwrap_or_default().values;
    if found.metadata == expected { Ok(()) } else { Err(format!("{name} = {value} has {:?}", found.metadata)) }
}

/// Whether the session of a write no longer stores its outcome. The public error has no code of its own.
pub(crate) fn is_forgotten(error: &PublicError) -> bool {
    error.message == CoordinatorError::OutcomeForgotten.to_string()
}

impl Clients {
    pub(crate) fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// `None`: the chosen node is down.
    pub(crate) fn random_node(&self, dice: &mut Dice) -> Option<Api> {
        let at = self.world.any_place(dice);
        self.world.is_up(at).then(|| Api::new(&self.world, at))
    }

    /// `None`: every node is down.
    pub(crate) fn first_node(&self) -> Option<Api> {
        (0..self.world.nodes.len()).find(|at| self.world.is_up(*at)).map(|at| Api::new(&self.world, at))
    }

    fn next_settings_call(&self) -> u128 {
        u128::from(self.world.seed()) << 64
            | 0x5E77 << 40
            | u128::from(self.settings_calls.fetch_add(1, Ordering::Relaxed))
    }

    pub(crate) async fn pause(&self, dice: &mut Dice) {
        tokio::time::sleep(Duration::from_millis(dice.between(5, self.pause_ms_max.max(5)))).await;
    }
}
