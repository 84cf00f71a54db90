//! Lets all requests that have the same question about a shard share one probe, so that the number of probes does not grow
//! with the number of waiting requests.
//!
//! A probe runs within one of the requests, and ends if that one gives up. The *newest* waiting request then starts it
//! again. The oldest would be the next to give up, so under steady arrivals no probe would ever finish.

use crate::limits::PROBE_REUSE_MS;
use parking_lot::Mutex;
use phoenixmldb_types::ShardId;
use std::collections::{BTreeSet, HashMap};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

struct Finished<T> {
    result: T,
    at: Instant,
    took: Duration,
}

#[derive(Default)]
struct State<T> {
    latest: Option<Finished<T>>,
    /// The requests that need a result, numbered in the order of their arrival.
    waiting: BTreeSet<u64>,
    arrivals: u64,
    /// The request whose probe is running.
    probing: Option<u64>,
}

#[derive(Default)]
struct Slot<T> {
    state: Mutex<State<T>>,
    changed: Notify,
}

/// A request's place among the waiting ones.
struct Waiter<'a, T> {
    slot: &'a Slot<T>,
    number: u64,
}

impl<T> Drop for Waiter<'_, T> {
    fn drop(&mut self) {
        let mut state = self.slot.state.lock();
        state.waiting.remove(&self.number);
        state.probing.take_if(|probing| *probing == self.number);
        if state.probing.is_none() {
            self.slot.changed.notify_waiters();
        }
    }
}

/// The latest result of one kind of probe, for each shard.
#[derive(Default)]
pub(crate) struct SharedProbe<T>(Mutex<HashMap<ShardId, Arc<Slot<T>>>>);

impl<T: Clone + Default> SharedProbe<T> {
    /// Returns the result of the running probe or of a recent one, or else runs `probe`. A result is recent for
    /// [`PROBE_REUSE_MS`], or for `reuse_factor` times the duration of its probe if that is longer. Cancel safe.
    pub(crate) async fn run(&self, shard: ShardId, reuse_factor: u32, probe: impl Future<Output = T>) -> T {
        let arrived = Instant::now();
        let slot = self.0.lock().entry(shard).or_default().clone();
        let waiter = {
            let mut state = slot.state.lock();
            state.arrivals += 1;
            let number = state.arrivals;
            state.waiting.insert(number);
            Waiter { slot: &slot, number }
        };
        loop {
            let changed = slot.changed.notified();
            {
                let mut state = slot.state.lock();
                if let Some(Finished { result, at, took }) = &state.latest
                    && arrived <= *at + (*took * reuse_factor).max(Duration::from_millis(PROBE_REUSE_MS))
                {
                    return result.clone();
                }
                if state.probing.is_none() && state.waiting.last() == Some(&waiter.number) {
                    state.probing = Some(waiter.number);
                    break;
                }
            }
            changed.await;
        }
        let begun = Instant::now();
        let result = probe.await;
        slot.state.lock().latest = Some(Finished { result: result.clone(), at: Instant::now(), took: begun.elapsed() });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_probe_finishes_although_requests_keep_giving_up() {
        let shared = SharedProbe::<bool>::default();
        let shared = &shared;
        let request = |nth: u64| async move {
            tokio::time::sleep(Duration::from_millis(5 * nth)).await;
            // The first probe hangs until its request gives up.
            let probe = async {
                tokio::time::sleep(Duration::from_millis(if nth == 0 { 60_000 } else { 50 })).await;
                true
            };
            tokio::time::timeout(Duration::from_millis(100), shared.run(ShardId(0), 0, probe)).await.is_ok()
        };
        let answered = futures::future::join_all((0..200).map(request)).await;
        assert!(!answered[0] && answered[20..].iter().all(|is_answered| *is_answered), "{answered:?}");
    }
}
