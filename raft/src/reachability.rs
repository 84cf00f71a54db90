//! Finds the followers that answer a leader but cannot call it, as behind a firewall that blocks one direction. Pure:
//! callers pass the time.
//!
//! Heartbeats travel on the leader's connections, and forwarded requests on those of the followers. So a node that
//! receives heartbeats also sends some back: those of the groups that it leads, or else an empty one as a ping. A leader
//! that a majority cannot call transfers its leadership.

use crate::limits::{PINGS_PER_SILENCE, UNCALLED_ELECTION_TIMEOUTS_MAX};
use crate::timing::Timing;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// The heartbeats between this node and each peer, by Raft identity.
#[derive(Default, Debug)]
pub(crate) struct Reachability(Mutex<BTreeMap<u64, Exchange>>);

#[derive(Default, Debug)]
struct Exchange {
    /// When the peer's last heartbeat or ping arrived.
    called_at: Duration,
    /// When it last claimed to lead a group.
    led_at: Option<Duration>,
    /// When this node last sent it a heartbeat or ping.
    sent_at: Duration,
    /// From the first to the last of the answers that it has given without a pause.
    answering: Option<Range<Duration>>,
}

fn silence_max(timing: Timing) -> Duration {
    Duration::from_millis(timing.election_timeout_max_ms) * UNCALLED_ELECTION_TIMEOUTS_MAX
}

impl Exchange {
    /// Since when the peer has been answering, if it still is.
    fn answering_since(&self, now: Duration, timing: Timing) -> Option<Duration> {
        let is_recent = |answers: &&Range<Duration>| now.saturating_sub(answers.end) <= silence_max(timing) / 3;
        self.answering.as_ref().filter(is_recent).map(|answers| answers.start)
    }
}

impl Reachability {
    pub(crate) fn called_by(&self, peer: u64, leads: bool, now: Duration) {
        let mut peers = self.0.lock();
        let exchange = peers.entry(peer).or_default();
        exchange.called_at = now;
        if leads {
            exchange.led_at = Some(now);
        }
    }

    pub(crate) fn sent_to(&self, peer: u64, now: Duration) {
        self.0.lock().entry(peer).or_default().sent_at = now;
    }

    /// Notes an answer to a heartbeat.
    pub(crate) fn answered_by(&self, peer: u64, now: Duration, timing: Timing) {
        let mut peers = self.0.lock();
        let exchange = peers.entry(peer).or_default();
        exchange.answering = Some(exchange.answering_since(now, timing).unwrap_or(now)..now);
    }

    /// The leaders that have not been sent anything for a while.
    pub(crate) fn pings_due(&self, now: Duration, timing: Timing) -> Vec<u64> {
        let silence_max = silence_max(timing);
        let age = |at: Duration| now.saturating_sub(at);
        let mut peers = self.0.lock();
        peers.retain(|_, exchange| age(exchange.called_at.max(exchange.sent_at)) <= silence_max);
        let is_due = |exchange: &Exchange| {
            exchange.led_at.is_some_and(|at| age(at) <= silence_max)
                && age(exchange.sent_at) >= silence_max / PINGS_PER_SILENCE
        };
        peers.iter().filter(|(_, exchange)| is_due(exchange)).map(|(peer, _)| *peer).collect()
    }

    /// The peers that have been answering for a while without calling.
    pub(crate) fn unable_to_call(&self, now: Duration, timing: Timing) -> BTreeSet<u64> {
        let is_unable = |exchange: &Exchange| {
            let since = exchange.answering_since(now, timing);
            since.is_some_and(|since| now.saturating_sub(since.max(exchange.called_at)) > silence_max(timing))
        };
        self.0.lock().iter().filter(|(_, exchange)| is_unable(exchange)).map(|(peer, _)| *peer).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn only_a_peer_that_answers_without_calling_is_unable_to_call() {
        let timing = Timing::default();
        let [calling, blocked, down, returned] = [1, 2, 3, 4];
        let reachability = Reachability::default();
        for ms in (0..=1_000).step_by(50) {
            reachability.called_by(calling, false, at(ms));
            let is_up = |peer: &u64| (*peer != down || ms < 200) && (*peer != returned || !(200..800).contains(&ms));
            for peer in [calling, blocked, down, returned].into_iter().filter(is_up) {
                reachability.answered_by(peer, at(ms), timing);
            }
        }
        assert_eq!(reachability.unable_to_call(at(1_000), timing), [blocked].into());
    }

    #[test]
    fn a_leader_is_pinged_unless_it_gets_heartbeats() {
        let timing = Timing::default();
        let reachability = Reachability::default();
        reachability.called_by(1, true, at(1_000));
        reachability.called_by(2, true, at(1_000));
        reachability.called_by(3, false, at(1_000));
        reachability.sent_to(2, at(950));
        assert_eq!(reachability.pings_due(at(1_000), timing), [1]);
        assert!(reachability.pings_due(at(2_000), timing).is_empty(), "they no longer lead");
    }
}
