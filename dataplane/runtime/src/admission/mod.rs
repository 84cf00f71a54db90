//! Admits queries on a node, before they take a timestamp, a thread or memory. Their fragments need no further admission.
//!
//! A query that finds no place waits in a fair queue, and is rejected when it has waited too long.

mod queue;

use crate::limits::{
    ADMISSION_WAIT_MS_MAX, ADMISSION_WAIT_PERCENT, HEAVY_QUERY_MS_MIN, LATE_QUERY_PERCENT, RESTRICTED_MS,
    RESTRICTED_QUERIES_MAX, RETRY_AFTER_MS_MAX, RETRY_AFTER_MS_MIN, RUNNING_QUERIES_PER_CORE_MAX,
};
use crate::threads;
use parking_lot::Mutex;
use phoenixmldb_memory::Meter;
use phoenixmldb_protocol::error::CoordinatorError;
use queue::{Arrival, FairQueue, Flow, Restriction};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// The queue of one node. Clones share it.
#[derive(Clone)]
pub struct QueryAdmission(Arc<Mutex<State>>);

struct State {
    queue: FairQueue<Waiter>,
    queued: Arc<Notify>,
    rejected: u64,
    waited: Duration,
}

struct Waiter {
    since: Instant,
    admitted: oneshot::Sender<()>,
}

/// The queue at one moment, for operators.
#[derive(Clone, Copy, Default, Debug)]
pub struct AdmissionStatus {
    pub running: usize,
    pub waiting: usize,
    /// How long the oldest query in the queue has waited.
    pub longest_wait: Duration,
    pub rejected_total: u64,
    pub waited_total: Duration,
}

/// The place of a query, in the queue or among the running ones. Dropping it admits the next.
pub struct Slot {
    admission: QueryAdmission,
    flow: Flow,
    /// Its number in the queue, until it is known to have been admitted.
    ticket: Option<u64>,
    request: Option<Meter>,
    admitted_at: Instant,
    limit: Duration,
}

impl Default for QueryAdmission {
    fn default() -> Self {
        Self::new(crate::sizing::cores())
    }
}

fn flow_of(user: Option<&str>, shape: u64) -> Flow {
    let mut hasher = DefaultHasher::new();
    user.hash(&mut hasher);
    Flow { user: hasher.finish(), shape }
}

impl State {
    fn admit_waiting(&mut self) {
        self.queue.lift_restrictions(Instant::now());
        while let Some(waiter) = self.queue.next() {
            // If the caller has just gone, its slot gives the place back.
            let _is_received = waiter.admitted.send(());
        }
    }

    fn longest_wait(&self) -> Duration {
        self.queue.oldest().map_or(Duration::ZERO, |waiter| waiter.since.elapsed())
    }

    fn reject(&mut self, waited: Duration) -> CoordinatorError {
        self.rejected += 1;
        let (running, waiting) = (self.queue.running(), self.queue.waiting());
        let cause = if self.queue.is_paused() { "is short of memory" } else { "is busy" };
        let what = format!(
            "this node {cause}, with {running} queries running and {waiting} waiting; the query was rejected after {} ms, \
             and has not run",
            waited.as_millis()
        );
        // An earlier retry would only wait in the queue.
        let delay_ms = u64::try_from(self.longest_wait().as_millis() / 4).unwrap_or(u64::MAX);
        CoordinatorError::NotAdmitted { what, retry_after_ms: delay_ms.clamp(RETRY_AFTER_MS_MIN, RETRY_AFTER_MS_MAX) }
    }
}

impl QueryAdmission {
    #[must_use]
    pub fn new(cores: usize) -> Self {
        let queue = FairQueue::new(cores * RUNNING_QUERIES_PER_CORE_MAX, cores);
        Self(Arc::new(Mutex::new(State { queue, queued: Arc::default(), rejected: 0, waited: Duration::ZERO })))
    }

    /// Waits for a place for a query with this hash of its shape, which has `limit` to run. Error: it has waited too long, or the queue is full.
    pub async fn admit(&self, user: Option<&str>, shape: u64, limit: Duration) -> Result<Slot, CoordinatorError> {
        let flow = flow_of(user, shape);
        let request = phoenixmldb_memory::current().map(|account| Meter::clone(&account));
        let since = Instant::now();
        let (admitted, is_admitted) = oneshot::channel();
        let arrival = self.0.lock().queue.arrive(flow, Waiter { since, admitted });
        let ticket = match arrival {
            Arrival::Runs => {
                return Ok(Slot { admission: self.clone(), flow, ticket: None, request, admitted_at: since, limit });
            }
            Arrival::Rejected => return Err(self.0.lock().reject(Duration::ZERO)),
            Arrival::Waits(ticket) => ticket,
        };
        self.0.lock().queued.notify_one();
        let mut slot = Slot { admission: self.clone(), flow, ticket: Some(ticket), request, admitted_at: since, limit };
        let patience = (limit / 100 * ADMISSION_WAIT_PERCENT).min(Duration::from_millis(ADMISSION_WAIT_MS_MAX));
        let is_late = tokio::time::timeout(patience, is_admitted).await.is_err();
        let waited = since.elapsed();
        self.0.lock().waited += waited;
        if is_late {
            let rejection = self.0.lock().reject(waited);
            return Err(rejection);
        }
        slot.ticket = None;
        slot.admitted_at = Instant::now();
        Ok(slot)
    }

    /// While the queue is paused, it admits no query.
    pub fn set_paused(&self, is_paused: bool) {
        let mut state = self.0.lock();
        state.queue.set_paused(is_paused);
        state.admit_waiting();
    }

    /// Lets only so many queries run, apart from those of users and shapes that have few. Running queries continue.
    pub fn set_open_places(&self, places: usize) {
        let mut state = self.0.lock();
        state.queue.set_open_places(places);
        state.admit_waiting();
    }

    /// Waits until a query has had to queue since the last call.
    pub async fn until_queued(&self) {
        let queued = self.0.lock().queued.clone();
        queued.notified().await;
    }

    #[must_use]
    pub fn status(&self) -> AdmissionStatus {
        let state = self.0.lock();
        AdmissionStatus {
            running: state.queue.running(),
            waiting: state.queue.waiting(),
            longest_wait: state.longest_wait(),
            rejected_total: state.rejected,
            waited_total: state.waited,
        }
    }
}

/// How many queries like one that was canceled for lack of memory may run at once. `None`: it was not, or it was small.
fn restriction(request: &Meter) -> Option<Restriction> {
    request.cancellation()?;
    let fitting = request.bytes_max().checked_div(request.peak_bytes())?;
    let until = Instant::now() + Duration::from_millis(RESTRICTED_MS);
    (fitting <= RESTRICTED_QUERIES_MAX).then_some(Restriction { running_max: fitting.max(1) as usize, until })
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.admission.0.lock();
        if let Some(restriction) = self.request.as_ref().and_then(restriction) {
            state.queue.restrict(self.flow, restriction);
        }
        let elapsed = self.admitted_at.elapsed();
        if self.ticket.is_none() && elapsed >= Duration::from_millis(HEAVY_QUERY_MS_MIN) && threads::is_saturated() {
            let is_late = elapsed >= self.limit / 100 * LATE_QUERY_PERCENT;
            state.queue.note_long_query(self.flow, is_late, Instant::now() + Duration::from_millis(RESTRICTED_MS));
        }
        if !self.ticket.is_some_and(|ticket| state.queue.withdraw(self.flow, ticket)) {
            state.queue.finish(self.flow);
            state.admit_waiting();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    const LIMIT: Duration = Duration::from_secs(30);
    const USUAL: u64 = 1;
    const LARGE: u64 = 2;

    async fn full() -> (QueryAdmission, Vec<Slot>) {
        let admission = QueryAdmission::new(1);
        let mut slots = Vec::new();
        for _ in 0..RUNNING_QUERIES_PER_CORE_MAX {
            slots.push(admission.admit(None, USUAL, LIMIT).await.unwrap());
        }
        (admission, slots)
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_is_rejected_by_its_waiting_time_with_a_delay() {
        let (admission, _running) = full().await;
        for (limit, waited_ms, delay_ms) in [(LIMIT, 5_000, 1_250), (Duration::from_millis(200), 100, 100)] {
            let begun = Instant::now();
            let Err(rejection) = admission.admit(None, USUAL, limit).await else { panic!("it was admitted") };
            assert_eq!(begun.elapsed().as_millis(), waited_ms);
            assert!(rejection.to_string().contains("is busy, with 32 queries running"), "{rejection}");
            assert!(
                matches!(rejection, CoordinatorError::NotAdmitted { retry_after_ms, .. } if retry_after_ms == delay_ms)
            );
        }
        let status = admission.status();
        assert_eq!((status.waiting, status.rejected_total, status.waited_total.as_millis()), (0, 2, 5_100));
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_goes_away_takes_no_place_with_it() {
        let (admission, mut running) = full().await;
        let wait = || Box::pin(admission.admit(None, USUAL, LIMIT));
        let (mut admitted, mut queued, mut last) = (wait(), wait(), wait());
        assert!([&mut admitted, &mut queued, &mut last].into_iter().all(|query| query.now_or_never().is_none()));
        running.pop();
        drop((queued, admitted));
        drop((last.now_or_never().unwrap().unwrap(), running));
        assert_eq!((admission.status().running, admission.status().waiting), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_cancellation_only_as_many_of_its_shape_run_as_fit() {
        let admission = QueryAdmission::new(1);
        let account = phoenixmldb_memory::Account::with_limit(100 << 20);
        let canceled = account.clone().scope(admission.admit(None, LARGE, LIMIT)).await.unwrap();
        account.add(40 << 20);
        account.cancel();
        drop(canceled);
        let admitted =
            |shape| Vec::from_iter((0..5).filter_map(|_| admission.admit(None, shape, LIMIT).now_or_never())).len();
        assert_eq!((admitted(LARGE), admitted(USUAL)), (2, 5));
        tokio::time::advance(Duration::from_millis(RESTRICTED_MS)).await;
        admission.set_paused(false);
        assert_eq!(admitted(LARGE), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_queue_says_why_and_admits_when_it_resumes() {
        let admission = QueryAdmission::new(1);
        admission.set_paused(true);
        let rejection = admission.admit(None, USUAL, LIMIT).await.err().unwrap();
        assert!(rejection.to_string().contains("is short of memory"), "{rejection}");
        let mut waiting = Box::pin(admission.admit(None, USUAL, LIMIT));
        assert!((&mut waiting).now_or_never().is_none());
        admission.set_paused(false);
        assert!(waiting.now_or_never().unwrap().is_ok());
    }
}
