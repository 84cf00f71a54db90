//! Whether a node is ready, and why not: for `/ready`, for callers, and for the log.
//!
//! A reason is logged when it is new, and again while it lasts, so that the end of a log always says what the node
//! waits for. A refusal by the control plane hides all other reasons, because waiting does not change it.
//!
//! A node that was ready stays so until it has lost the quorum of all its groups, its disk hangs, or a broken link
//! separates it from a leader. It still serves the reads that ask for stale data.
//!
//! `/ready?caught-up` also waits for each milestone, which a process passes only once.

use crate::limits::{
    CUT_OFF_POLL_MS, CUT_OFF_STEADY_MS, LOGGED_AGAIN_AFTER_MS, LOGGED_APART_MS, MEMBERSHIP_WAIT_MS_MAX,
};
use parking_lot::Mutex;
use phoenixmldb_raft::Groups;
use phoenixmldb_types::boxed;
use phoenixmldb_types::clock::Clock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The reason of a node that was started without peers, and that neither `init` nor `join` has prepared.
pub const NOT_INITIALISED: &str = "not initialised: run init or join";

/// The reason of a node that was ready and has lost the quorum of all its groups.
const CUT_OFF: &str = "cut off: no quorum of any group within reach; only stale reads are served";

/// What a process has to achieve once before the next node of a rolling restart may stop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Milestone {
    Secured,
    CaughtUp,
}

/// Whether the node is ready, and why not. Cheap to clone.
#[derive(Clone)]
pub struct Readiness {
    state: Arc<Mutex<State>>,
    ready: Arc<watch::Sender<bool>>,
    /// Whether the wait for the control plane to accept or refuse this node is over.
    membership_checked: Arc<watch::Sender<bool>>,
    /// The address of another process with the same identity, because of which this one has to end.
    replaced_at: Arc<watch::Sender<Option<String>>>,
    clock: Arc<dyn Clock>,
}

#[derive(Default)]
struct State {
    /// What the node waits for.
    waiting: Option<String>,
    /// When the node began to wait, on the monotonic clock.
    since: Duration,
    /// Why the node will not become ready before an operator does something.
    refused: Option<String>,
    /// The milestones that lie ahead, each with what it waits for.
    pending: BTreeMap<Milestone, String>,
    cluster_id: Option<String>,
    logged: Option<Logged>,
}

/// The last reason in the log.
struct Logged {
    reason: String,
    at: Duration,
}

impl State {
    fn reason(&self) -> Option<&String> {
        self.refused.as_ref().or(self.waiting.as_ref())
    }

    /// Whether the reason has to be logged now. If so, remembers it as logged.
    fn has_to_be_logged(&mut self, reason: &str, now: Duration) -> bool {
        let due = self.logged.as_ref().is_none_or(|logged| {
            let limit_ms = if logged.reason == reason { LOGGED_AGAIN_AFTER_MS } else { LOGGED_APART_MS };
            now.saturating_sub(logged.at) >= Duration::from_millis(limit_ms)
        });
        if due {
            self.logged = Some(Logged { reason: reason.to_owned(), at: now });
        }
        due
    }
}

impl Readiness {
    #[must_use]
    pub fn new(reason: &str, clock: Arc<dyn Clock>) -> Self {
        let state = State { waiting: Some(reason.to_owned()), since: clock.monotonic(), ..State::default() };
        Self {
            state: Arc::new(Mutex::new(state)),
            ready: Arc::default(),
            membership_checked: Arc::default(),
            replaced_at: Arc::default(),
            clock,
        }
    }

    /// The time of the wall clock, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.wall_ms()
    }

    /// Changes the state, and notifies those who follow it.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let ready = state.reason().is_none();
        self.ready.send_if_modified(|was_ready| std::mem::replace(was_ready, ready) != ready);
    }

    /// The node is not ready, for this reason. Has to be called again and again as long as that lasts.
    pub fn set_waiting(&self, reason: impl Into<String>) {
        let (reason, now) = (reason.into(), self.clock.monotonic());
        self.change(|state| {
            if state.waiting.is_none() {
                state.since = now;
            }
            // A refusal is logged instead, because waiting does not change it.
            if state.refused.is_none() && state.has_to_be_logged(&reason, now) {
                tracing::info!(for_s = now.saturating_sub(state.since).as_secs(), "not ready: {reason}");
            }
            state.waiting = Some(reason);
        });
    }

    /// Gives the reason if the node is still not ready: for callers that do not know whether it is.
    pub fn update_waiting(&self, reason: &str) {
        let waiting = self.state.lock().waiting.is_some();
        if waiting {
            self.set_waiting(reason);
        }
    }

    /// The node will not become ready before an operator does something. Has to be called again and again as long as
    /// that lasts.
    pub fn set_refused(&self, reason: impl Into<String>) {
        let (reason, now) = (reason.into(), self.clock.monotonic());
        self.change(|state| {
            if state.has_to_be_logged(&reason, now) {
                tracing::error!("{reason}");
            }
            state.refused = Some(reason);
        });
        self.membership_checked.send_replace(true);
    }

    /// Another process at this address has the identity of this one.
    pub fn set_replaced(&self, address: &str) {
        self.replaced_at.send_replace(Some(address.to_owned()));
    }

    /// Waits until another process has the identity of this one. Returns its address.
    pub async fn until_replaced(&self) -> String {
        let mut replaced_at = self.replaced_at.subscribe();
        let address = replaced_at.wait_for(Option::is_some).await.expect("the sender lives as long as `self`");
        address.clone().unwrap_or_default()
    }

    /// The control plane accepts the node.
    pub fn clear_refused(&self) {
        self.change(|state| state.refused = None);
        self.membership_checked.send_replace(true);
    }

    /// The node is ready, unless the control plane refuses it.
    pub fn set_ready(&self) {
        self.change(|state| state.waiting = None);
    }

    /// The node is ready until it can no longer serve. Returns once it can again. Cancel safe.
    #[boxed]
    pub async fn ready_until_cut_off(&self, groups: &Groups) {
        let cut_off = || {
            let all = groups.all();
            let has_no_quorum = !all.is_empty() && all.iter().all(phoenixmldb_raft::RaftGroup::is_cut_off);
            groups.reason_not_to_serve().or(has_no_quorum.then_some(CUT_OFF))
        };
        self.become_ready().await;
        tracing::info!("ready");
        let mut reason = CUT_OFF;
        steadily(groups.ticker(), || cut_off().inspect(|current| reason = *current).is_some()).await;
        steadily(groups.ticker(), || {
            let current = cut_off();
            reason = current.unwrap_or(reason);
            self.set_waiting(reason);
            current.is_none()
        })
        .await;
    }

    /// Returns once the node is ready. A restarted node has a stored map, but it may have been removed since, so the
    /// control plane gets a chance to refuse it first.
    async fn become_ready(&self) {
        let mut checked = self.membership_checked.subscribe();
        let limit = Duration::from_millis(MEMBERSHIP_WAIT_MS_MAX);
        drop(tokio::time::timeout(limit, checked.wait_for(|is_checked| *is_checked)).await);
        self.membership_checked.send_replace(true);
        self.set_ready();
        let mut ready = self.follow();
        drop(ready.wait_for(|is_ready| *is_ready).await);
    }

    pub fn set_cluster_id(&self, cluster_id: Option<String>) {
        self.state.lock().cluster_id = cluster_id;
    }

    /// The cluster that the node belongs to or looks for, if that is known.
    #[must_use]
    pub fn cluster_id(&self) -> Option<String> {
        self.state.lock().cluster_id.clone()
    }

    /// Why the node is not ready; `None` if it is.
    #[must_use]
    pub fn reason(&self) -> Option<String> {
        self.state.lock().reason().cloned()
    }

    pub(crate) fn set_pending(&self, milestone: Milestone, reason: impl Into<String>) {
        self.state.lock().pending.insert(milestone, reason.into());
    }

    pub(crate) fn set_reached(&self, milestone: Milestone) {
        self.state.lock().pending.remove(&milestone);
    }

    pub(crate) fn is_pending(&self, milestone: Milestone) -> bool {
        self.state.lock().pending.contains_key(&milestone)
    }

    /// Why the node is not ready or has not passed every milestone; `None` if it has.
    pub(crate) fn caught_up_reason(&self) -> Option<String> {
        let state = self.state.lock();
        state.reason().or_else(|| state.pending.values().next()).cloned()
    }

    /// Whether the node is ready, and every change of that.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
    }

    /// How long the node has not been ready, in milliseconds.
    #[must_use]
    pub fn waiting_ms(&self) -> u64 {
        let since = self.state.lock().since;
        u64::try_from(self.clock.monotonic().saturating_sub(since).as_millis()).unwrap_or(u64::MAX)
    }

    #[must_use]
    pub fn uptime_s(&self) -> u64 {
        self.clock.monotonic().as_secs()
    }
}

/// Waits until a condition has held for [`CUT_OFF_STEADY_MS`] without a break.
async fn steadily(ticker: phoenixmldb_raft::Ticker, mut holds: impl FnMut() -> bool) {
    let mut since = None;
    loop {
        since = holds().then(|| since.unwrap_or_else(Instant::now));
        if since.is_some_and(|since| since.elapsed() >= Duration::from_millis(CUT_OFF_STEADY_MS)) {
            return;
        }
        ticker.tick(CUT_OFF_POLL_MS).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::clock::SystemClock;

    #[tokio::test(start_paused = true)]
    async fn an_interrupted_condition_is_not_steady() {
        let begun = Instant::now();
        let steady = Duration::from_millis(CUT_OFF_STEADY_MS);
        // An interruption shortly before the time is up.
        steadily(phoenixmldb_raft::Ticker::start(), || begun.elapsed() < steady * 3 / 4 || begun.elapsed() > steady)
            .await;
        assert!(begun.elapsed() >= steady * 2, "{:?}", begun.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_node_never_becomes_ready() {
        let readiness = Readiness::new("starting", Arc::new(SystemClock));
        let ready = readiness.follow();
        let limit = Duration::from_millis(MEMBERSHIP_WAIT_MS_MAX);
        let mut starting = std::pin::pin!(readiness.become_ready());
        assert!(tokio::time::timeout(limit / 2, &mut starting).await.is_err());
        readiness.set_refused("node4 was removed");
        assert!(tokio::time::timeout(limit * 2, &mut starting).await.is_err());
        assert!(!ready.has_changed().unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn readiness_is_delayed_only_while_the_control_plane_is_silent() {
        for (is_accepted, delay_ms) in [(true, 0), (false, MEMBERSHIP_WAIT_MS_MAX)] {
            let readiness = Readiness::new("starting", Arc::new(SystemClock));
            if is_accepted {
                readiness.clear_refused();
            }
            let begun = Instant::now();
            readiness.become_ready().await;
            assert_eq!(readiness.reason(), None);
            assert_eq!(begun.elapsed().as_secs(), delay_ms / 1_000);
        }
    }

    #[test]
    fn new_reasons_are_logged_and_lasting_ones_repeated() {
        let mut state = State::default();
        let mut said = |reason: &str, at_ms: u64| state.has_to_be_logged(reason, Duration::from_millis(at_ms));
        assert!(said("a", 0));
        assert!(!said("b", 500), "reasons may change all the time");
        assert!(said("b", 1_000));
        assert!(!said("b", 2_000));
        assert!(said("b", 1_000 + LOGGED_AGAIN_AFTER_MS));
    }

    #[test]
    fn a_refusal_hides_other_reasons() {
        let readiness = Readiness::new("starting", Arc::new(SystemClock));
        let ready = readiness.follow();
        assert_eq!(readiness.reason().as_deref(), Some("starting"));
        readiness.set_refused("node4 was removed");
        readiness.set_waiting("shards are not placed yet");
        readiness.set_ready();
        assert_eq!(readiness.reason().as_deref(), Some("node4 was removed"));
        assert!(!*ready.borrow());
        readiness.clear_refused();
        assert_eq!(readiness.reason(), None);
        assert!(*ready.borrow());
    }
}
