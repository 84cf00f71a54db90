//! Computes a value on another thread, and falls back to the previous one while that thread is blocked.

use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::timeout;

pub(crate) struct Recent<T> {
    /// A computation that has missed its time limit. No other starts before it ends.
    late: Option<JoinHandle<T>>,
    last: Option<T>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { late: None, last: None }
    }
}

/// Passes a panic on to the caller.
async fn value_of<T>(joined: Result<T, JoinError>) -> T {
    match joined.map_err(JoinError::try_into_panic) {
        Ok(value) => value,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down.
        Err(Err(_)) => std::future::pending().await,
    }
}

impl<T: Clone + Send + 'static> Recent<T> {
    /// A new value if it is ready within `limit`, or else the newest that there is. Only the first call waits longer.
    pub(crate) async fn get(&mut self, limit: Duration, compute: impl FnOnce() -> T + Send + 'static) -> T {
        if let Some(finished) = self.late.take_if(|late| late.is_finished()) {
            self.last = Some(value_of(finished.await).await);
        }
        let running = self.late.get_or_insert_with(|| spawn_blocking(compute));
        let joined = match &self.last {
            None => running.await,
            Some(last) => match timeout(limit, running).await {
                Ok(joined) => joined,
                Err(_) => return last.clone(),
            },
        };
        self.late = None;
        let value = value_of(joined).await;
        self.last.insert(value).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blocked_computation_delays_nobody_and_starts_no_other() {
        let mut recent = Recent::default();
        assert_eq!(recent.get(Duration::ZERO, || 1).await, 1);
        let (release, blocked) = std::sync::mpsc::channel();
        assert_eq!(recent.get(Duration::ZERO, move || blocked.recv().unwrap()).await, 1);
        assert_eq!(recent.get(Duration::from_millis(20), || 3).await, 1);
        release.send(2).unwrap();
        assert_eq!(recent.get(Duration::from_secs(60), || 2).await, 2);
    }
}
