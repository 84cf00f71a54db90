//! Asks the oracle for timestamps. All waiting callers share one request, and requests overlap only if the oracle is distant.
//!
//! A caller that arrives while a request is under way joins the *next* request. The one under way could return a
//! timestamp from before a write that was acknowledged in between.

use crate::limits::{ORACLE_PAUSE_MS, ORACLE_WAIT_MS, OVERLAPPING_GRANTS_MAX, TIMESTAMP_WAITERS_MAX};
use async_trait::async_trait;
use phoenixmldb_raft::limits::DISTANT_ROUND_TRIP_MS_MIN;
use phoenixmldb_shard::limits::GRANT_MAX;
use phoenixmldb_types::Timestamp;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

/// Reaches the oracle's leader.
#[async_trait]
pub trait ClockSource: Send + Sync + 'static {
    /// Returns the first of `count` consecutive timestamps, all larger than any given out before the call. Makes one
    /// round of attempts. Error: the reason why there is no timestamp.
    async fn grant(&self, count: u32) -> Result<Timestamp, String>;

    /// The expected round trip of a request.
    fn distance(&self) -> Duration {
        Duration::ZERO
    }

    /// How long callers wait while attempts fail. Depends on how the last attempts failed.
    fn wait_limit(&self) -> Duration {
        Duration::from_millis(ORACLE_WAIT_MS)
    }
}

/// The only source of timestamps on a node.
#[derive(Clone)]
pub struct Timestamps {
    queue: mpsc::Sender<Caller>,
}

struct Caller {
    reply: oneshot::Sender<Result<Timestamp, String>>,
    since: Instant,
    count: u32,
}

impl Timestamps {
    /// Starts the task that asks `source`.
    #[must_use]
    pub fn start(source: Arc<dyn ClockSource>, runtime: &tokio::runtime::Handle) -> Self {
        let (queue, waiting) = mpsc::channel(TIMESTAMP_WAITERS_MAX);
        runtime.spawn(serve(source, waiting));
        Self { queue }
    }

    /// Returns a timestamp larger than every timestamp given out before the call. Cancel safe.
    pub async fn next(&self) -> Result<Timestamp, String> {
        self.next_range(1).await
    }

    /// Like [`Timestamps::next`], for the first of `count` consecutive timestamps, at most [`GRANT_MAX`].
    pub(crate) async fn next_range(&self, count: u32) -> Result<Timestamp, String> {
        let (reply, receiver) = oneshot::channel();
        self.queue
            .try_send(Caller { reply, since: Instant::now(), count })
            .map_err(|_| "too many requests are waiting for the timestamp oracle".to_owned())?;
        receiver.await.map_err(|_| "the node is shutting down".to_owned())?
    }
}

/// Answers callers in the order of their arrival.
async fn serve(source: Arc<dyn ClockSource>, mut waiting: mpsc::Receiver<Caller>) {
    let permits = Arc::new(Semaphore::new(OVERLAPPING_GRANTS_MAX as usize));
    let mut callers: VecDeque<Caller> = VecDeque::new();
    loop {
        if callers.is_empty() {
            let Some(first) = waiting.recv().await else { return };
            callers.push_back(first);
        }
        while callers.len() < GRANT_MAX as usize
            && let Ok(caller) = waiting.try_recv()
        {
            callers.push_back(caller);
        }
        let distance = source.distance();
        let mut first = std::pin::pin!(ask(&*source, &mut callers));
        if distance < Duration::from_millis(DISTANT_ROUND_TRIP_MS_MIN) {
            first.await;
            continue;
        }
        loop {
            tokio::select! {
                biased;
                () = &mut first => break,
                () = overlap(&source, &mut waiting, &permits, distance / OVERLAPPING_GRANTS_MAX) => {}
            }
        }
    }
}

/// After a pause, starts a separate request for the callers that have arrived. Cancel safe.
async fn overlap(
    source: &Arc<dyn ClockSource>,
    waiting: &mut mpsc::Receiver<Caller>,
    permits: &Arc<Semaphore>,
    pause: Duration,
) {
    tokio::time::sleep(pause).await;
    let permit = permits.clone().acquire_owned().await;
    let mut arrived = Vec::new();
    waiting.recv_many(&mut arrived, GRANT_MAX as usize).await;
    let source = source.clone();
    tokio::spawn(async move {
        let mut callers = VecDeque::from(arrived);
        while !callers.is_empty() {
            ask(&*source, &mut callers).await;
        }
        drop(permit);
    });
}

/// Makes one attempt for at least one caller, and removes those that are answered.
async fn ask(source: &dyn ClockSource, callers: &mut VecDeque<Caller>) {
    let patience = || source.wait_limit().max(Duration::from_millis(ORACLE_WAIT_MS));
    let totals = callers.iter().scan(0, |total, caller| {
        *total += caller.count;
        Some(*total)
    });
    let fitting = totals.take_while(|total| *total <= GRANT_MAX).enumerate().last();
    let (mut served, count) = fitting.map_or((1, callers[0].count), |(last, total)| (last + 1, total));
    // The attempt gets a full round, however little time its callers have left. Otherwise, under steady arrivals,
    // the oldest caller would always be about to expire, and no attempt would ever finish.
    let mut attempt = std::pin::pin!(tokio::time::timeout(patience(), source.grant(count)));
    let silence = || format!("no response within {} ms", patience().as_millis());
    let granted = loop {
        let expiry = callers.front().map(|oldest| oldest.since + patience());
        tokio::select! {
            biased;
            granted = &mut attempt => break granted.unwrap_or_else(|_| Err(silence())),
            () = tokio::time::sleep_until(expiry.unwrap_or_else(Instant::now)), if expiry.is_some() => {
                let expired = expire(callers, patience(), &silence());
                served = served.saturating_sub(expired);
            }
        }
    };
    match granted {
        Ok(mut next) => {
            for caller in callers.drain(..served) {
                drop(caller.reply.send(Ok(next)));
                next.0 += u64::from(caller.count);
            }
        }
        Err(reason) => {
            // Callers that have not waited long enough join the next attempt.
            expire(callers, source.wait_limit(), &reason);
            if !callers.is_empty() {
                tokio::time::sleep(Duration::from_millis(ORACLE_PAUSE_MS)).await;
            }
        }
    }
}

/// Fails the callers that have waited for `limit`, and returns their number.
fn expire(callers: &mut VecDeque<Caller>, limit: Duration, reason: &str) -> usize {
    let expired = callers.iter().take_while(|caller| caller.since.elapsed() >= limit).count();
    for caller in callers.drain(..expired) {
        drop(caller.reply.send(Err(reason.to_owned())));
    }
    expired
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;

    /// Gives out timestamps from a counter and records how many were asked for. Each request waits for a permit.
    struct Counter {
        state: Mutex<(u64, Vec<u32>)>,
        permits: tokio::sync::Semaphore,
    }

    #[async_trait]
    impl ClockSource for Counter {
        async fn grant(&self, count: u32) -> Result<Timestamp, String> {
            self.permits.acquire().await.map_err(|error| error.to_string())?.forget();
            let mut state = self.state.lock();
            let first = state.0;
            state.0 += u64::from(count);
            state.1.push(count);
            Ok(Timestamp(first))
        }
    }

    #[tokio::test]
    async fn waiting_callers_share_the_next_request() {
        let counter = Arc::new(Counter { state: Mutex::new((100, vec![])), permits: tokio::sync::Semaphore::new(0) });
        let timestamps = Timestamps::start(counter.clone(), &tokio::runtime::Handle::current());
        let ask = || {
            tokio::spawn({
                let timestamps = timestamps.clone();
                async move { timestamps.next().await.unwrap().0 }
            })
        };
        let first = ask();
        tokio::task::yield_now().await;
        tokio::task::yield_now().await;
        let others: Vec<_> = (0..5).map(|_| ask()).collect();
        tokio::task::yield_now().await;
        counter.permits.add_permits(10);
        let mut got = vec![first.await.unwrap()];
        for other in others {
            got.push(other.await.unwrap());
        }
        assert_eq!(got[0], 100, "a caller never joins a request that is under way");
        got.sort_unstable();
        assert_eq!(got, [100, 101, 102, 103, 104, 105]);
        assert_eq!(counter.state.lock().1, [1, 5]);
    }

    /// Answers nothing until it returns, and then needs 5 ms for each request.
    struct Outage {
        until: Instant,
    }

    #[async_trait]
    impl ClockSource for Outage {
        async fn grant(&self, _: u32) -> Result<Timestamp, String> {
            if Instant::now() < self.until {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
            Ok(Timestamp(1))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn steady_arrivals_get_timestamps_again_after_an_outage() {
        let until = Instant::now() + Duration::from_millis(1_500);
        let timestamps = Timestamps::start(Arc::new(Outage { until }), &tokio::runtime::Handle::current());
        let mut after_outage = Vec::new();
        for _ in 0..2_000 {
            let timestamps = timestamps.clone();
            let asked = tokio::spawn(async move { timestamps.next().await });
            if Instant::now() > until + Duration::from_millis(ORACLE_WAIT_MS) {
                after_outage.push(asked);
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        assert!(after_outage.len() > 500);
        for asked in after_outage {
            asked.await.unwrap().unwrap();
        }
    }

    /// An oracle without a leader.
    struct Silence;

    #[async_trait]
    impl ClockSource for Silence {
        async fn grant(&self, _: u32) -> Result<Timestamp, String> {
            std::future::pending().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_caller_gives_up_after_the_same_wait() {
        let timestamps = Timestamps::start(Arc::new(Silence), &tokio::runtime::Handle::current());
        let ask = || {
            tokio::spawn({
                let timestamps = timestamps.clone();
                async move {
                    let begun = Instant::now();
                    timestamps.next().await.unwrap_err();
                    u64::try_from(begun.elapsed().as_millis()).unwrap()
                }
            })
        };
        let first = ask();
        tokio::time::sleep(Duration::from_millis(ORACLE_WAIT_MS / 2)).await;
        let second = ask();
        for waited in [first.await.unwrap(), second.await.unwrap()] {
            assert!((ORACLE_WAIT_MS..ORACLE_WAIT_MS + 2 * ORACLE_PAUSE_MS).contains(&waited), "{waited}");
        }
    }

    struct Distant;

    #[async_trait]
    impl ClockSource for Distant {
        async fn grant(&self, _: u32) -> Result<Timestamp, String> {
            tokio::time::sleep(self.distance()).await;
            Ok(Timestamp(1))
        }

        fn distance(&self) -> Duration {
            Duration::from_millis(80)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_waits_little_more_than_one_round_trip_to_a_distant_oracle() {
        let timestamps = Timestamps::start(Arc::new(Distant), &tokio::runtime::Handle::current());
        let caller = async |number: u64| {
            tokio::time::sleep(Duration::from_millis(3 * number)).await;
            let begun = Instant::now();
            timestamps.next().await.unwrap();
            assert!((80..=91).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
        };
        futures::future::join_all((0..200).map(caller)).await;
    }
}
