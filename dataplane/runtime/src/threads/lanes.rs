//! Decides who may run next. Time is a parameter.

use crate::limits::{LONG_TURN_MS, LONG_TURN_MS_MAX, LONG_WAIT_MS_MAX, LONG_WAIT_PERCENT};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Identifies the lease of one job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct LeaseId(pub(super) u64);

/// A number of places, each of which is held until it is released or its time is up.
pub(super) struct Leases {
    places: usize,
    duration: Duration,
    expiries: Vec<(LeaseId, Instant)>,
}

impl Leases {
    pub(super) const fn new(places: usize, duration: Duration) -> Self {
        Self { places, duration, expiries: Vec::new() }
    }

    /// When the next place becomes free unless one is released before. `None`: one is free now.
    pub(super) fn busy_until(&mut self, now: Instant) -> Option<Instant> {
        self.expiries.retain(|(_, expiry)| *expiry > now);
        self.expiries.iter().map(|(_, expiry)| *expiry).min().filter(|_| self.expiries.len() >= self.places)
    }

    pub(super) fn take(&mut self, id: LeaseId, now: Instant) {
        self.expiries.push((id, now + self.duration));
    }

    pub(super) fn release(&mut self, id: LeaseId) {
        self.expiries.retain(|(holder, _)| *holder != id);
    }
}

/// A place in the queue of the long lane.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Ticket {
    due: Instant,
    pub(super) id: LeaseId,
}

impl Ticket {
    /// Work that has run for a long time lets younger work pass, but only for a bounded time, so nothing starves.
    pub(super) fn new(id: LeaseId, served: Duration, now: Instant) -> Self {
        Self { due: now + (served * LONG_WAIT_PERCENT / 100).min(Duration::from_millis(LONG_WAIT_MS_MAX)), id }
    }
}

struct Holder<W> {
    id: LeaseId,
    thread: W,
    since: Instant,
    until: Instant,
}

/// The long lane: the threads `W` that have a lease, and those that wait for one.
pub(super) struct LongLane<W> {
    places: usize,
    holders: Vec<Holder<W>>,
    pub(super) waiting: BTreeMap<Ticket, W>,
}

/// What a waiting thread does next.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Next {
    Run,
    WaitUntil(Instant),
    /// It is woken when it has become the first.
    Wait,
}

impl<W> LongLane<W> {
    pub(super) const fn new(places: usize) -> Self {
        Self { places, holders: Vec::new(), waiting: BTreeMap::new() }
    }

    pub(super) fn release(&mut self, id: LeaseId) {
        self.holders.retain(|holder| holder.id != id);
    }

    /// A holder whose turn is over keeps its place while it `is_runnable`. Otherwise, the lane would start the more threads the
    /// less CPU time they get.
    pub(super) fn next(&mut self, ticket: Ticket, now: Instant, is_runnable: impl Fn(&W) -> bool) -> Next {
        if self.waiting.keys().next() != Some(&ticket) {
            return Next::Wait;
        }
        let until = now + Duration::from_millis(LONG_TURN_MS);
        if self.holders.len() >= self.places {
            for holder in self.holders.iter_mut().filter(|holder| holder.until <= now) {
                if now < holder.since + Duration::from_millis(LONG_TURN_MS_MAX) && is_runnable(&holder.thread) {
                    holder.until = until;
                }
            }
            self.holders.retain(|holder| holder.until > now);
        }
        if self.holders.len() >= self.places {
            return Next::WaitUntil(self.holders.iter().map(|holder| holder.until).fold(until, Instant::min));
        }
        self.holders.extend(self.waiting.remove(&ticket).map(|thread| Holder {
            id: ticket.id,
            thread,
            since: now,
            until,
        }));
        Next::Run
    }

    pub(super) fn first(&self) -> Option<&W> {
        self.waiting.values().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TURN: Duration = Duration::from_millis(10);

    #[test]
    fn a_lease_ends_when_it_is_released_or_its_time_is_up() {
        let now = Instant::now();
        let mut leases = Leases::new(2, TURN);
        leases.take(LeaseId(1), now);
        assert_eq!(leases.busy_until(now), None);
        leases.take(LeaseId(2), now + TURN / 2);
        assert_eq!(leases.busy_until(now + TURN / 2), Some(now + TURN));
        assert_eq!(leases.busy_until(now + TURN), None);
        leases.take(LeaseId(3), now + TURN);
        leases.release(LeaseId(2));
        assert_eq!(leases.busy_until(now + TURN), None);
    }

    #[test]
    fn young_work_passes_old_work_but_does_not_starve_it() {
        let start = Instant::now();
        let mut lane = LongLane::new(1);
        let old = Ticket::new(LeaseId(0), Duration::from_secs(3_600), start);
        lane.waiting.insert(old, ());
        let passed = (1..).take_while(|&number| {
            let now = start + TURN * number;
            let young = Ticket::new(LeaseId(number.into()), TURN, now);
            lane.waiting.insert(young, ());
            let next = lane.next(young, now, |()| true);
            lane.release(young.id);
            next == Next::Run
        });
        let waited = TURN * (passed.count() as u32 + 1);
        assert_eq!(waited, Duration::from_millis(LONG_WAIT_MS_MAX));
        assert_eq!(lane.next(old, start + waited, |()| true), Next::Run);
    }

    #[test]
    fn a_starved_thread_keeps_its_place_longer_than_a_blocked_one() {
        for (is_runnable, held_ms) in [(false, LONG_TURN_MS), (true, LONG_TURN_MS_MAX)] {
            let start = Instant::now();
            let mut lane = LongLane::new(1);
            let [holder, waiter] = [0, 1].map(|id| Ticket::new(LeaseId(id), Duration::ZERO, start));
            lane.waiting.extend([(holder, ()), (waiter, ())]);
            assert_eq!(lane.next(holder, start, |()| is_runnable), Next::Run);
            let mut now = start;
            while let Next::WaitUntil(until) = lane.next(waiter, now, |()| is_runnable) {
                now = until;
            }
            assert_eq!(now - start, Duration::from_millis(held_ms));
        }
    }
}
