//! Replaces a heartbeat that would say the same as the last one by its digest, so that the cost of heartbeats does not
//! grow with the number of groups.
//!
//! ```text
//!  leader    full heartbeat ─────► digest ─────► digest ──────────────► full heartbeat
//!  follower  all groups follow     renews        a group has voted:     answers for each group
//!                                                rejects it
//! ```
//!
//! A heartbeat is repeated only if every group follows and the follower's disk has space. The follower accepts a
//! repetition only if it would give the same answer again: `renewal.rs`.

use crate::lease::Promise;
use crate::limits::HEARTBEAT_REPEATED_MS_MAX;
use crate::peer::Peer;
use crate::renewal::Renewals;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_128;

/// The body of a repeated heartbeat. Its content identifies it, so it means the same after a restart of either node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Repetition {
    pub(crate) leader: u64,
    digest: u128,
    /// Whether the follower has answered with promises.
    has_promises: bool,
}

impl Repetition {
    pub(crate) fn new(leader: u64, heartbeat: &[u8], promise: Option<Promise>) -> Self {
        // Both sides must mean the same length. The formula is part of the protocol.
        let length = promise.map_or(0, |promise| promise.length_ms ^ Promise::SHORTEST.length_ms);
        Self { leader, digest: xxh3_128(heartbeat) ^ u128::from(length), has_promises: promise.is_some() }
    }
}

/// A full heartbeat that a follower has accepted for all of its groups.
pub(crate) struct Confirmed {
    pub(crate) peer: Peer,
    pub(crate) repetition: Repetition,
    pub(crate) promise: Option<Promise>,
    pub(crate) renewals: Renewals,
    /// When it was sent, in runtime time.
    pub(crate) sent_at: Duration,
    /// The metrics of its groups, which count repetitions too.
    pub(crate) counters: Vec<Arc<AtomicU64>>,
}

impl Confirmed {
    /// Records that the follower has accepted a repetition that was sent at these times.
    pub(crate) fn renew(&self, runtime_time: Duration, lease_time: Duration) {
        self.renewals.contact.renew(runtime_time);
        if let Some(promise) = self.promise {
            self.renewals.lease.renew(promise.lease_end(lease_time));
        }
    }
}

/// Tells the heartbeat thread that a group may lead, announce or have other members than it last saw.
#[derive(Default, Debug)]
pub(crate) struct LeaderChanges(AtomicBool);

impl LeaderChanges {
    pub(crate) fn note(&self) {
        self.0.store(true, Ordering::Release);
    }

    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::AcqRel)
    }
}

/// The leader's side. It has an entry for each peer that gets heartbeats.
#[derive(Default)]
pub(crate) struct SentHeartbeats(Mutex<BTreeMap<u64, Option<Arc<Confirmed>>>>);

fn is_young(confirmed: &Confirmed, now: Duration) -> bool {
    now < confirmed.sent_at + Duration::from_millis(HEARTBEAT_REPEATED_MS_MAX)
}

impl SentHeartbeats {
    /// The heartbeats for all peers, if each can be repeated and was answered within `silence_max`.
    pub(crate) fn all_repeatable(&self, now: Duration, silence_max: Duration) -> Option<Vec<Arc<Confirmed>>> {
        let is_answered = |last: &Confirmed| now < last.sent_at.max(last.renewals.contact.time()) + silence_max;
        let peers = self.0.lock();
        let repeatable =
            peers.values().map(|last| last.clone().filter(|last| is_young(last, now) && is_answered(last)));
        // Without peers there is no age that would prompt another look at the groups.
        repeatable.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
    }

    /// Forgets the peers that get no heartbeat any more.
    pub(crate) fn retain(&self, has_heartbeat: impl Fn(u64) -> bool) {
        self.0.lock().retain(|peer, _| has_heartbeat(*peer));
    }

    /// The last heartbeat for a peer, if it may stand for the encoded one. Otherwise it is forgotten.
    pub(crate) fn repeatable(&self, peer: u64, heartbeat: Option<&[u8]>, now: Duration) -> Option<Arc<Confirmed>> {
        let mut peers = self.0.lock();
        let last = peers.entry(peer).or_default();
        let is_same = |last: &Confirmed| {
            heartbeat.is_some_and(|heartbeat| {
                Repetition::new(last.repetition.leader, heartbeat, last.promise) == last.repetition
            })
        };
        last.take_if(|last| !is_young(last, now) || !is_same(last));
        last.clone()
    }

    pub(crate) fn confirm(&self, confirmed: Confirmed) {
        if let Some(last) = self.0.lock().get_mut(&confirmed.peer.raft_id) {
            *last = Some(Arc::new(confirmed));
        }
    }

    /// Returns whether the heartbeat was still the peer's last one.
    pub(crate) fn reject(&self, confirmed: &Arc<Confirmed>) -> bool {
        let mut peers = self.0.lock();
        let last = peers.get_mut(&confirmed.peer.raft_id);
        last.and_then(|last| last.take_if(|last| Arc::ptr_eq(last, confirmed))).is_some()
    }
}

/// The follower's side: the last full heartbeat of each leader.
#[derive(Default)]
pub(crate) struct ReceivedHeartbeats(Mutex<BTreeMap<u64, Accepted>>);

struct Accepted {
    repetition: Repetition,
    promise: Option<Promise>,
    renewals: Renewals,
}

impl ReceivedHeartbeats {
    pub(crate) fn accept(&self, leader: u64, heartbeat: &[u8], promise: Option<Promise>, renewals: Renewals) {
        self.0
            .lock()
            .insert(leader, Accepted { repetition: Repetition::new(leader, heartbeat, promise), promise, renewals });
    }

    /// Counts a repetition for all groups of its heartbeat. Returns false if a full one is needed.
    pub(crate) fn renew(&self, repetition: Repetition, now: Duration, lease_time: Duration) -> bool {
        let leaders = self.0.lock();
        leaders.get(&repetition.leader).is_some_and(|Accepted { repetition: accepted, promise, renewals }| {
            *accepted == repetition
                && renewals.contact.renew(now)
                && promise.is_none_or(|promise| renewals.lease.renew(promise.end(lease_time)))
        })
    }
}
