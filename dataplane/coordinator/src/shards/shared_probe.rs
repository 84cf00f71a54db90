//! Lets all requests that have the same question about a shard share one probe, so that the number of probes does not grow
//! with the number of waiting requests.

use crate::limits::PROBE_REUSE_MS;
use parking_lot::Mutex;
use phoenixmldb_types::ShardId;
use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

struct Finished<T> {
    result: T,
    at: Instant,
    took: Duration,
}

/// Locked while a probe runs.
type Slot<T> = Arc<tokio::sync::Mutex<Option<Finished<T>>>>;

/// The latest result of one kind of probe, for each shard.
#[derive(Default)]
pub(crate) struct SharedProbe<T>(Mutex<HashMap<ShardId, Slot<T>>>);

impl<T: Clone> SharedProbe<T> {
    /// Returns the result of the running probe or of a recent one, or else runs `probe`. A result is recent for
    /// [`PROBE_REUSE_MS`], or for `reuse_factor` times the duration of its probe if that is longer.
    ///
    /// Cancel safe: the next waiting request runs its own probe.
    pub(crate) async fn run(&self, shard: ShardId, reuse_factor: u32, probe: impl Future<Output = T>) -> T {
        let arrived = Instant::now();
        let slot = self.0.lock().entry(shard).or_default().clone();
        let mut latest = slot.lock().await;
        if let Some(Finished { result, at, took }) = &*latest
            && arrived <= *at + (*took * reuse_factor).max(Duration::from_millis(PROBE_REUSE_MS))
        {
            return result.clone();
        }
        let begun = Instant::now();
        let result = probe.await;
        *latest = Some(Finished { result: result.clone(), at: Instant::now(), took: begun.elapsed() });
        result
    }
}
