//! Memory that writes reserve in advance, because it is not allocated on their own accounts: replication makes the copies of a
//! put, and the changes of a transaction outlive its requests.
//!
//! | holder | what it holds | refused |
//! |---|---|---|
//! | an open transaction | bytes of its buffered changes | the write that asks for more |
//! | a put | bytes of its document, until the put is answered | before the document is parsed |
//!
//! A refused request gets `OVERLOADED`, which tells the client to try again later.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_xdm::budget::bytes_text;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A number of bytes that many requests share.
#[derive(Debug)]
pub struct MemoryPool {
    /// What the requests are called in error messages, such as "puts".
    holders: &'static str,
    bytes_max: u64,
    bytes: AtomicU64,
}

/// The bytes that one request holds of a pool. Dropping the reservation gives them back.
#[derive(Debug)]
pub struct MemoryReservation {
    pool: Arc<MemoryPool>,
    bytes: AtomicU64,
}

impl MemoryPool {
    #[must_use]
    pub fn new(holders: &'static str, bytes_max: u64) -> Arc<Self> {
        Arc::new(Self { holders, bytes_max, bytes: AtomicU64::new(0) })
    }

    #[must_use]
    pub fn reservation(self: &Arc<Self>) -> MemoryReservation {
        MemoryReservation { pool: self.clone(), bytes: AtomicU64::new(0) }
    }

    /// Bytes that all reservations hold now.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl MemoryReservation {
    /// Bytes that this reservation holds now.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Grows or shrinks the reservation to `bytes`. Must not be called by two threads at once.
    ///
    /// Error: [`CoordinatorError::Overloaded`] if the pool has no room for a larger reservation, which then stays as it
    /// was.
    pub fn resize(&self, bytes: u64) -> Result<(), CoordinatorError> {
        let before = self.bytes();
        let (more, less) = (bytes.saturating_sub(before), before.saturating_sub(bytes));
        if more > 0 {
            let all = self.pool.bytes.fetch_add(more, Ordering::Relaxed).saturating_add(more);
            if all > self.pool.bytes_max {
                self.pool.bytes.fetch_sub(more, Ordering::Relaxed);
                let (holders, all, max) = (self.pool.holders, bytes_text(all), bytes_text(self.pool.bytes_max));
                let what = format!(
                    "the {holders} on this node would use {all} of memory in total, which exceeds the limit of \
                     {max}"
                );
                return Err(CoordinatorError::Overloaded { what });
            }
        } else if less > 0 {
            self.pool.bytes.fetch_sub(less, Ordering::Relaxed);
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.pool.bytes.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_are_bounded_together_and_given_back() {
        let pool = MemoryPool::new("puts", 100);
        let (first, second) = (pool.reservation(), pool.reservation());
        first.resize(70).unwrap();
        let refused = second.resize(31).unwrap_err();
        assert!(refused.to_string().contains("the puts on this node would use 101 bytes"), "{refused}");
        assert_eq!(refused.help(), "retry shortly");
        assert_eq!((second.bytes(), pool.bytes()), (0, 70), "a refused reservation changes nothing");
        second.resize(30).unwrap();
        first.resize(10).unwrap();
        second.resize(90).unwrap();
        drop(second);
        assert_eq!(pool.bytes(), 10);
    }
}
