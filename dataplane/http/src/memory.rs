//! The memory that the bodies of all requests to a node may hold together.

use crate::limits::{BODY_MEMORY_FACTOR, MEMORY_PER_SHORT_BODY_BYTES, SHORT_BODY_MEMORY_BYTES_MAX};
use phoenixmldb_memory::holders::{self, Holder};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) fn too_large(what: &str, bytes_max: usize) -> Problem {
    Problem::new(Code::TooLarge, format!("{what} exceeds the limit of {} MiB", bytes_max >> 20))
}

pub(crate) struct MemoryBudget {
    bytes_max: usize,
    used_bytes: AtomicUsize,
}

/// The share of one request. Dropping it releases the memory.
pub(crate) struct Reservation {
    budget: Arc<MemoryBudget>,
    bytes: usize,
}

impl Holder for MemoryBudget {
    fn bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed) as u64
    }
}

impl MemoryBudget {
    pub(crate) fn new(bytes_max: usize) -> Arc<Self> {
        let budget = Arc::new(Self { bytes_max, used_bytes: AtomicUsize::new(0) });
        holders::register("request_bodies", &budget);
        budget
    }

    pub(crate) fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation { budget: self.clone(), bytes: 0 }
    }

    fn bytes_max_for_long_bodies(&self) -> usize {
        self.bytes_max - self.bytes_max / MEMORY_PER_SHORT_BODY_BYTES
    }
}

impl Reservation {
    /// The largest body that fits, with its copies, when no other request holds memory.
    pub(crate) fn body_bytes_max(&self) -> usize {
        self.budget.bytes_max_for_long_bodies() / BODY_MEMORY_FACTOR
    }

    /// Grows or shrinks the reservation to `bytes`. After an error, the request must end.
    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), Problem> {
        let budget = &self.budget;
        let is_short = bytes <= SHORT_BODY_MEMORY_BYTES_MAX;
        let max = if is_short { budget.bytes_max } else { budget.bytes_max_for_long_bodies() };
        if bytes > max {
            let message = format!("the request needs more than this node's {} MiB of memory for bodies", max >> 20);
            return Err(Problem::new(Code::TooLarge, message).help("split the request, or give the node more memory"));
        }
        let held = self.bytes;
        let fits = |used: usize| bytes <= held || used - held + bytes <= max;
        // The loser of a race releases its share in the same step, so that the winner is not refused as well.
        let resized = |used: usize| Some(used - held + if fits(used) { bytes } else { 0 });
        if !budget.used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, resized).is_ok_and(fits) {
            self.bytes = 0;
            let message = format!("other requests are using this node's {} MiB of memory for bodies", max >> 20);
            return Err(
                Problem::new(Code::Overloaded, message).help("retry shortly, or send fewer large requests at once")
            );
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.used_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_bodies_share_a_limit_and_leave_room_for_short_ones() {
        let budget = MemoryBudget::new(8 << 20);
        let mut first = budget.reservation();
        let mut second = budget.reservation();
        assert_eq!(first.resize(8 << 20).unwrap_err().error.code, Code::TooLarge);
        first.resize(7 << 20).unwrap();
        assert_eq!(second.resize(1 << 20).unwrap_err().error.code, Code::Overloaded);
        second.resize(SHORT_BODY_MEMORY_BYTES_MAX).unwrap();
        first.resize((7 << 20) - 1).unwrap();
        drop(first);
        second.resize(7 << 20).unwrap();
        second.resize(3 << 20).unwrap();
        let mut third = budget.reservation();
        third.resize(3 << 20).unwrap();
        third.resize(5 << 20).unwrap_err();
        second.resize(5 << 20).unwrap();
    }
}
