//! Restarts the permanent tasks of a process after a panic, and remembers what it has survived, for `status`.

use crate::limits::{INCIDENT_REPORTED_MS, TASK_RESTART_PAUSE_MS};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Something that the process has survived, but that an operator should look at.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Incident {
    pub what: String,
    pub next: String,
}

/// The latest incident of each topic. Cheap to clone.
#[derive(Clone, Default)]
pub struct Incidents(Arc<Mutex<BTreeMap<&'static str, (Instant, Incident)>>>);

fn is_recent(at: Instant) -> bool {
    at.elapsed() < Duration::from_millis(INCIDENT_REPORTED_MS)
}

impl Incidents {
    /// Replaces the last incident of this topic. It is logged unless that one is still being reported.
    pub fn record(&self, topic: &'static str, what: &str, next: &str) {
        let incident = Incident { what: what.to_owned(), next: next.to_owned() };
        let before = self.0.lock().insert(topic, (Instant::now(), incident));
        if before.is_none_or(|(at, _)| !is_recent(at)) {
            tracing::warn!("{what}; {next}");
        }
    }

    #[must_use]
    pub fn recent(&self) -> Vec<Incident> {
        self.0.lock().values().filter(|(at, _)| is_recent(*at)).map(|(_, incident)| incident.clone()).collect()
    }

    /// Runs `start` on a clone of `input`, and again whenever that panics. Ends when the task returns.
    pub fn supervise<I, F>(
        &self,
        task: &'static str,
        input: I,
        start: impl Fn(I) -> F + Send + 'static,
    ) -> BoxFuture<'static, ()>
    where
        I: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.clone().restart_after_panics(task, Box::new(move || start(input.clone()).boxed()))
    }

    /// Not generic, so that it is compiled once.
    fn restart_after_panics(
        self,
        task: &'static str,
        start: Box<dyn Fn() -> BoxFuture<'static, ()> + Send>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                let running = AssertUnwindSafe(start()).catch_unwind();
                if running.await.is_ok() {
                    return;
                }
                let what = format!("task \"{task}\" failed and was restarted");
                self.record(task, &what, "report this with the node's log: phoenixmldb-cluster support-bundle");
                tokio::time::sleep(Duration::from_millis(TASK_RESTART_PAUSE_MS)).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[tokio::test(start_paused = true)]
    async fn a_task_is_restarted_until_it_returns_and_reported_for_a_while() {
        let incidents = Incidents::default();
        let starts = Arc::new(AtomicU32::new(0));
        let fail_twice = |starts: Arc<AtomicU32>| async move { assert!(starts.fetch_add(1, Ordering::Relaxed) >= 2) };
        incidents.supervise("expiry", starts.clone(), fail_twice).await;
        assert_eq!(starts.load(Ordering::Relaxed), 3);
        let reported = Vec::from_iter(incidents.recent().into_iter().map(|incident| incident.what));
        assert_eq!(reported, ["task \"expiry\" failed and was restarted"]);
        tokio::time::advance(Duration::from_millis(INCIDENT_REPORTED_MS)).await;
        assert_eq!(incidents.recent(), []);
    }
}
