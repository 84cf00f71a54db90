//! Decides which query runs next.
//!
//! A free place goes to the user with the fewest running queries, then to that user's shape with the fewest, then to the query
//! that came first. Long queries can occupy all places for a long time, so there are further ones that only a shape or a user
//! with few running queries may take. A crowd of scans therefore shuts out neither lookups nor other users.

use crate::limits::{HEAVY_SHAPES_MAX, WAITING_PER_RUNNING_QUERY_MAX};
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::ops::RangeInclusive;
use tokio::time::Instant;

/// The queries of one user that have one shape.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Flow {
    pub(super) user: u64,
    pub(super) shape: u64,
}

const fn flows_of(user: u64) -> RangeInclusive<Flow> {
    Flow { user, shape: 0 }..=Flow { user, shape: u64::MAX }
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Arrival {
    Runs,
    /// The number identifies the query until it is admitted.
    Waits(u64),
    Rejected,
}

/// Limits a flow whose queries do not all fit into memory at once. Otherwise, their retries would cancel each other again.
#[derive(Clone, Copy)]
pub(super) struct Restriction {
    pub(super) running_max: usize,
    pub(super) until: Instant,
}

/// Counts by key, without entries for zero.
struct Counts<K>(HashMap<K, usize>);

impl<K: Copy + Eq + Hash> Counts<K> {
    fn get(&self, key: K) -> usize {
        self.0.get(&key).copied().unwrap_or(0)
    }

    fn increment(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    fn decrement(&mut self, key: K) {
        match self.get(key) {
            0 | 1 => self.0.remove(&key),
            count => self.0.insert(key, count - 1),
        };
    }
}

pub(super) struct FairQueue<W> {
    places: usize,
    /// Those of the places that the node can afford at the moment. The further ones do not depend on it.
    open_places: usize,
    /// The running queries below which a shape or a user may take a further place.
    share: usize,
    is_paused: bool,
    running: usize,
    running_by_user: Counts<u64>,
    running_by_flow: Counts<Flow>,
    restrictions: BTreeMap<Flow, Restriction>,
    /// Until these times, all such flows of a user run only `share` queries together. Queries divide the cores among them, so
    /// a crowd of heavy ones would all reach their deadlines, and none its result.
    heavy: BTreeMap<Flow, Instant>,
    waiting: usize,
    waiting_by_user: Counts<u64>,
    /// By flow and ticket. No flow is empty.
    waiters: BTreeMap<Flow, BTreeMap<u64, W>>,
    tickets: u64,
}

impl<W> FairQueue<W> {
    pub(super) fn new(places: usize, share: usize) -> Self {
        Self {
            places,
            open_places: places,
            share,
            is_paused: false,
            running: 0,
            running_by_user: Counts(HashMap::new()),
            running_by_flow: Counts(HashMap::new()),
            restrictions: BTreeMap::new(),
            heavy: BTreeMap::new(),
            waiting: 0,
            waiting_by_user: Counts(HashMap::new()),
            waiters: BTreeMap::new(),
            tickets: 0,
        }
    }

    pub(super) const fn running(&self) -> usize {
        self.running
    }

    pub(super) const fn waiting(&self) -> usize {
        self.waiting
    }

    pub(super) const fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub(super) const fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    pub(super) fn set_open_places(&mut self, places: usize) {
        self.open_places = places.min(self.places);
    }

    pub(super) fn oldest(&self) -> Option<&W> {
        let firsts = self.waiters.values().filter_map(BTreeMap::first_key_value);
        firsts.min_by_key(|(ticket, _)| **ticket).map(|(_, waiter)| waiter)
    }

    fn may_run(&self, flow: Flow) -> bool {
        let further = if self.running_by_user.get(flow.user) < self.share {
            self.places
        } else if self.running_by_flow.get(flow) < self.share {
            self.places / 2
        } else {
            0
        };
        let places = self.open_places + further;
        let is_restricted = |restriction: &Restriction| self.running_by_flow.get(flow) >= restriction.running_max;
        !self.is_paused
            && self.running < places
            && !self.restrictions.get(&flow).is_some_and(is_restricted)
            && (!self.heavy.contains_key(&flow) || self.running_heavy(flow.user) < self.share)
    }

    fn running_heavy(&self, user: u64) -> usize {
        self.heavy.range(flows_of(user)).map(|(flow, _)| self.running_by_flow.get(*flow)).sum()
    }

    /// Notes a running query that has taken long on saturated cores. Its flow becomes heavy if it `is_late` in a crowd, and stays so
    /// while the heavy queries of its user take long.
    pub(super) fn note_long_query(&mut self, flow: Flow, is_late: bool, until: Instant) {
        if is_late && self.running > self.share || self.heavy.contains_key(&flow) {
            if self.heavy.len() >= HEAVY_SHAPES_MAX {
                self.heavy.retain(|flow, _| self.running_by_flow.get(*flow) > 0);
            }
            self.heavy.insert(flow, until);
            // The others may not have had their turn.
            self.heavy.range_mut(flows_of(flow.user)).for_each(|(_, end)| *end = until);
        }
    }

    /// A later restriction prolongs an earlier one, and never loosens it.
    pub(super) fn restrict(&mut self, flow: Flow, restriction: Restriction) {
        let known = self.restrictions.entry(flow).or_insert(restriction);
        *known = Restriction { running_max: known.running_max.min(restriction.running_max), ..restriction };
    }

    pub(super) fn lift_restrictions(&mut self, now: Instant) {
        self.restrictions.retain(|_, restriction| restriction.until > now);
        self.heavy.retain(|_, until| *until > now);
    }

    fn start(&mut self, flow: Flow) {
        self.running += 1;
        self.running_by_user.increment(flow.user);
        self.running_by_flow.increment(flow);
    }

    /// The caller takes [`Self::next`] whenever a place may have become free, so a query that may run passes nobody who may.
    pub(super) fn arrive(&mut self, flow: Flow, waiter: W) -> Arrival {
        if self.may_run(flow) {
            self.start(flow);
            return Arrival::Runs;
        }
        // One user cannot fill the queue for all.
        let waiting_max = self.places * WAITING_PER_RUNNING_QUERY_MAX;
        let has_few = self.waiting_by_user.get(flow.user) < self.places;
        if self.waiting >= if has_few { 2 * waiting_max } else { waiting_max } {
            return Arrival::Rejected;
        }
        self.tickets += 1;
        self.waiting += 1;
        self.waiting_by_user.increment(flow.user);
        self.waiters.entry(flow).or_default().insert(self.tickets, waiter);
        Arrival::Waits(self.tickets)
    }

    fn remove(&mut self, flow: Flow, ticket: u64) -> Option<W> {
        let waiters = self.waiters.get_mut(&flow)?;
        let waiter = waiters.remove(&ticket)?;
        if waiters.is_empty() {
            self.waiters.remove(&flow);
        }
        self.waiting -= 1;
        self.waiting_by_user.decrement(flow.user);
        Some(waiter)
    }

    /// Returns false if the query has been admitted meanwhile.
    pub(super) fn withdraw(&mut self, flow: Flow, ticket: u64) -> bool {
        self.remove(flow, ticket).is_some()
    }

    pub(super) fn finish(&mut self, flow: Flow) {
        self.running -= 1;
        self.running_by_user.decrement(flow.user);
        self.running_by_flow.decrement(flow);
    }

    /// Admits the next waiting query, if there is a place for one.
    pub(super) fn next(&mut self) -> Option<W> {
        let eligible = self.waiters.iter().filter(|(flow, _)| self.may_run(**flow));
        let firsts = eligible.filter_map(|(flow, waiters)| Some((*flow, *waiters.keys().next()?)));
        let rank = |&(flow, ticket): &(Flow, u64)| {
            (self.running_by_user.get(flow.user), self.running_by_flow.get(flow), ticket)
        };
        let (flow, ticket) = firsts.min_by_key(rank)?;
        self.start(flow);
        self.remove(flow, ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCAN: Flow = Flow { user: 1, shape: 1 };
    const LOOKUP: Flow = Flow { user: 1, shape: 2 };
    const OTHER_USER: Flow = Flow { user: 2, shape: 1 };

    /// The number of these queries that run at once.
    fn send(queue: &mut FairQueue<Flow>, flows: impl IntoIterator<Item = Flow>) -> usize {
        flows.into_iter().filter(|flow| queue.arrive(*flow, *flow) == Arrival::Runs).count()
    }

    #[test]
    fn a_crowd_shuts_out_neither_other_shapes_nor_other_users() {
        let mut queue = FairQueue::new(8, 2);
        assert_eq!(send(&mut queue, [SCAN; 100]), 8);
        assert_eq!(send(&mut queue, [LOOKUP; 100]), 2);
        assert_eq!(send(&mut queue, (10..100).map(|shape| Flow { user: 1, shape })), 2);
        assert_eq!(send(&mut queue, [OTHER_USER; 100]), 2);
        assert_eq!(send(&mut queue, (10..100).map(|user| Flow { user, shape: 1 })), 2);
        assert_eq!(queue.running(), 16);
    }

    #[test]
    fn users_who_both_wait_come_to_have_equal_shares() {
        let mut queue = FairQueue::new(8, 2);
        let mut running = std::collections::VecDeque::from([SCAN; 8]);
        send(&mut queue, [SCAN; 200]);
        running.extend(std::iter::repeat_n(OTHER_USER, send(&mut queue, [OTHER_USER; 50])));
        for _ in 0..20 {
            queue.finish(running.pop_front().unwrap());
            running.extend(std::iter::from_fn(|| queue.next()));
        }
        assert_eq!((running.len(), running.iter().filter(|flow| **flow == SCAN).count()), (8, 4));
    }

    #[test]
    fn the_queue_is_bounded_and_one_user_cannot_fill_it_for_all() {
        let mut queue = FairQueue::new(2, 1);
        queue.set_paused(true);
        send(&mut queue, [SCAN; 1_000]);
        assert_eq!(queue.waiting(), 2 * WAITING_PER_RUNNING_QUERY_MAX);
        assert!(matches!(queue.arrive(OTHER_USER, OTHER_USER), Arrival::Waits(_)));
        send(&mut queue, (10..1_000).map(|user| Flow { user, shape: 1 }));
        assert_eq!(queue.waiting(), 4 * WAITING_PER_RUNNING_QUERY_MAX);
    }

    #[test]
    fn closing_places_holds_back_a_crowd_but_not_the_others() {
        let mut queue = FairQueue::new(16, 2);
        queue.set_open_places(4);
        assert_eq!([SCAN, LOOKUP, OTHER_USER].map(|flow| send(&mut queue, [flow; 100])), [4, 2, 2]);
        queue.set_open_places(11);
        assert_eq!(std::iter::from_fn(|| queue.next()).count(), 3);
    }

    #[test]
    fn queries_that_were_late_in_a_crowd_take_turns() {
        const REPORT: Flow = Flow { user: 1, shape: 3 };
        let [first, second] = [1, 2].map(|seconds| Instant::now() + std::time::Duration::from_secs(seconds));
        let mut queue = FairQueue::new(64, 2);
        send(&mut queue, [LOOKUP]);
        queue.note_long_query(LOOKUP, true, first);
        send(&mut queue, [SCAN, REPORT]);
        queue.note_long_query(LOOKUP, false, first);
        queue.note_long_query(SCAN, true, first);
        queue.note_long_query(REPORT, true, first);
        assert_eq!([SCAN, REPORT, LOOKUP, OTHER_USER].map(|flow| send(&mut queue, [flow; 5])), [0, 0, 5, 5]);
        queue.note_long_query(SCAN, false, second);
        queue.finish(SCAN);
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| queue.next())), [SCAN]);
        queue.lift_restrictions(first);
        assert_eq!(queue.next(), None);
        queue.lift_restrictions(second);
        assert_eq!(std::iter::from_fn(|| queue.next()).count(), 9);
    }

    #[test]
    fn a_stream_of_new_heavy_shapes_takes_bounded_memory() {
        let mut queue = FairQueue::new(4, 1);
        assert_eq!([queue.arrive(SCAN, ()), queue.arrive(SCAN, ())], [Arrival::Runs, Arrival::Runs]);
        queue.note_long_query(SCAN, true, Instant::now());
        (1_000..9_000).for_each(|shape| queue.note_long_query(Flow { shape, ..SCAN }, true, Instant::now()));
        assert!(queue.heavy.len() <= HEAVY_SHAPES_MAX && queue.heavy.contains_key(&SCAN));
    }
}
