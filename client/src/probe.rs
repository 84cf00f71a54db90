//! Asks a silent node whether it is still running, once for all calls that wait for it.
//!
//! With a probe for each call, a crowd would flood a busy node with probes, find them late, and repeat its calls on other nodes.

use crate::error::is_transport;
use crate::multiplex::Multiplexed;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, select};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// Longest wait for the health check: a round trip to another continent.
const REPLY_LIMIT: Duration = Duration::from_millis(200);

type IsAnswered = Shared<BoxFuture<'static, bool>>;

struct Probe {
    begun: Instant,
    is_answered: IsAnswered,
}

/// The latest probe of one node.
#[derive(Default)]
pub(crate) struct SharedProbe(Mutex<Option<Probe>>);

impl SharedProbe {
    /// Returns the probe that is running, or one that began at or after `since` and was answered. Otherwise `send` starts one.
    pub(crate) fn run<F>(&self, since: Instant, send: impl FnOnce() -> F) -> IsAnswered
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut last = self.0.lock();
        let is_usable = |probe: &&Probe| probe.is_answered.peek().is_none_or(|yes| *yes && probe.begun >= since);
        if let Some(probe) = last.as_ref().filter(is_usable) {
            return probe.is_answered.clone();
        }
        let is_answered = tokio::time::timeout(REPLY_LIMIT, send()).map(|reply| reply.is_ok()).boxed().shared();
        // It has to end even if its callers do, or a later one would join a probe whose time is up.
        tokio::spawn(is_answered.clone());
        last.insert(Probe { begun: Instant::now(), is_answered }).is_answered.clone()
    }
}

/// Returns when either connection has answered. That of the calls may be congested, and the spare one may have to be opened first.
pub(crate) async fn check_health(of_calls: Multiplexed, spare: Multiplexed) {
    let check = |channel| async move { HealthClient::new(channel).check(HealthCheckRequest::default()).await };
    let second = async {
        if check(spare).await.is_err_and(|status| is_transport(&status)) {
            std::future::pending::<()>().await;
        }
    };
    select(Box::pin(check(of_calls)), Box::pin(second)).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn waiting_calls_share_a_probe_but_never_an_old_verdict() {
        let probe = SharedProbe::default();
        let sent = Cell::new(0);
        let crowd = async |since, delay| {
            let send = || {
                sent.set(sent.get() + 1);
                tokio::time::sleep(delay)
            };
            let verdicts = futures::future::join_all((0..500).map(|_| probe.run(since, send))).await;
            (verdicts.into_iter().filter(|is_answered| *is_answered).count(), sent.get())
        };
        let start = Instant::now();
        assert_eq!(crowd(start, REPLY_LIMIT / 2).await, (500, 1));
        assert_eq!(crowd(start, REPLY_LIMIT * 2).await, (500, 1), "the node has answered since these calls began");
        assert_eq!(crowd(Instant::now(), REPLY_LIMIT * 2).await, (0, 2));
        assert_eq!(crowd(start, REPLY_LIMIT / 2).await, (500, 3), "it may have recovered");
    }
}
