//! Calls side by side, within a bound of memory. Their results come in the order in which the calls were added.

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use std::collections::VecDeque;

/// Most documents in memory at once, in bytes of text. A larger one is alone.
const BYTES_MAX: u64 = 64 << 20;

/// Most reads of documents at once, in calls: small ones share the messages of a stream.
pub const READS_MAX: usize = 256;

/// Concurrent calls with bounded memory, whose results keep their order.
pub struct Calls<F: Future> {
    calls_max: usize,
    running: FuturesOrdered<F>,
    /// The size of each running call's document.
    sizes: VecDeque<u64>,
}

impl<F: Future> Calls<F> {
    /// Allows up to `calls_max` calls at once.
    pub fn new(calls_max: usize) -> Self {
        Self { calls_max, running: FuturesOrdered::new(), sizes: VecDeque::new() }
    }

    /// Whether a call with a document of this size can be added. If not, take a result first.
    pub fn has_room(&self, bytes: u64) -> bool {
        let all = self.sizes.iter().sum::<u64>().saturating_add(bytes);
        self.sizes.is_empty() || (self.sizes.len() < self.calls_max && all <= BYTES_MAX)
    }

    /// Adds a call that holds up to `bytes` of documents.
    pub fn add(&mut self, bytes: u64, call: F) {
        self.running.push_back(call);
        self.sizes.push_back(bytes);
    }

    /// The result of the oldest call. `None`: there is no call.
    pub async fn next(&mut self) -> Option<F::Output> {
        let result = self.running.next().await;
        self.sizes.pop_front();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn calls_are_bounded_by_number_and_size() {
        let mut calls = Calls::new(READS_MAX);
        assert!(calls.has_room(u64::MAX), "one document always has room");
        for number in 0..READS_MAX {
            assert!(calls.has_room(1));
            calls.add(1, std::future::ready(number));
        }
        assert!(!calls.has_room(0));
        assert_eq!(calls.next().await, Some(0));
        assert!(calls.has_room(BYTES_MAX / 2) && !calls.has_room(BYTES_MAX));
        for number in 1..READS_MAX {
            assert_eq!(calls.next().await, Some(number));
        }
        assert_eq!(calls.next().await, None);
    }
}
