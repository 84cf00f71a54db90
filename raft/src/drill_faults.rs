//! Faults that a recovery drill asks a running process for: messages to or from other nodes stay away, or the disk with the logs
//! answers late. They hold for the whole process.

use parking_lot::Mutex;
use phoenixmldb_types::drill::Faults;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

static CUTS_OUTGOING: AtomicBool = AtomicBool::new(false);
static CUTS_INCOMING: AtomicBool = AtomicBool::new(false);
/// Spares every read and write of a connection the lock below.
static CUTS_A_LINK: AtomicBool = AtomicBool::new(false);
static CUT_ADDRESS: Mutex<Option<String>> = Mutex::new(None);
static WRITE_DELAY_MS: AtomicU64 = AtomicU64::new(0);

/// From now on these faults hold, and no others.
pub fn set(faults: Faults) {
    CUTS_OUTGOING.store(faults.cuts_outgoing, Ordering::Relaxed);
    CUTS_INCOMING.store(faults.cuts_incoming, Ordering::Relaxed);
    WRITE_DELAY_MS.store(faults.write_delay_ms, Ordering::Relaxed);
    CUTS_A_LINK.store(faults.cuts_link_to.is_some(), Ordering::Relaxed);
    *CUT_ADDRESS.lock() = faults.cuts_link_to;
}

/// Which side has opened a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Outgoing,
    Incoming,
}

pub(crate) fn is_cut(direction: Direction) -> bool {
    match direction {
        Direction::Outgoing => CUTS_OUTGOING.load(Ordering::Relaxed),
        Direction::Incoming => CUTS_INCOMING.load(Ordering::Relaxed),
    }
}

pub(crate) fn is_link_cut(address: &str) -> bool {
    CUTS_A_LINK.load(Ordering::Relaxed) && CUT_ADDRESS.lock().as_deref() == Some(address)
}

/// Time that a synced write of the log is to take more.
pub fn write_delay() -> Duration {
    Duration::from_millis(WRITE_DELAY_MS.load(Ordering::Relaxed))
}
