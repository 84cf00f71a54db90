//! Looks after one open group. It asks for snapshots, purges the log, finishes changes of members whose leader is gone,
//! counts elections, and notices when the group ends.
//!
//! openraft can purge logs too, but it does not know that a snapshot is being sent. The receiver then needs the log
//! from the snapshot on, and a leader that purges faster than it sends would start again for ever (openraft#1706). So
//! openraft is told to keep everything, and this file decides what is purged.

use crate::error::GroupError;
use crate::group::RaftGroup;
use crate::limits::{PURGE_BATCH_ENTRIES, PURGE_HELD_BYTES_FACTOR, PURGE_HELD_ENTRIES_MAX, SUPERVISOR_PAUSE_MS};
use crate::meter::{Election, count};
use crate::openraft_errors::stopped;
use crate::role_watch::RoleWatch;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The log positions that decide how much is purged.
#[derive(Clone, Copy, Debug)]
struct LogExtent {
    last: u64,
    applied: u64,
    snapshot: u64,
    purged: u64,
    /// The log has too many bytes behind this index. It can be purged up to here even if it has few entries.
    over_size: u64,
    /// The log has far too many bytes behind this index. It is purged up to here even if a receiver needs it.
    far_over_size: u64,
    /// Index of the oldest snapshot that is being sent.
    sending: Option<u64>,
}

/// Bounds of a log that do not change while the process runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogBounds {
    /// Entries behind the applied index.
    pub(crate) margin_entries: u64,
    pub(crate) bytes: u64,
}

/// How much of a log stays. A log with more than `bytes` is purged however few entries it has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogRetention {
    pub(crate) entries: u64,
    pub(crate) bounds: LogBounds,
}

/// Decides when a group needs a snapshot because of the number of its entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct SnapshotRequests {
    /// The applied index at the last request, which may still be at work. 0 once it has ended.
    asked: u64,
}

impl SnapshotRequests {
    fn is_due(&mut self, applied: u64, snapshot: u64, threshold: u64) -> bool {
        let is_due = applied >= snapshot.max(self.asked) + threshold;
        if is_due {
            self.asked = applied;
        }
        is_due
    }
}

/// The index up to which the log is purged; `None` if too little would go to be worth a write.
fn purge_upto(log: LogExtent, keep: LogRetention) -> Option<u64> {
    let margin = log.applied.saturating_sub(keep.bounds.margin_entries);
    let mut upto = log.snapshot.min(margin.min(log.last.saturating_sub(keep.entries)).max(log.over_size));
    if let Some(sending) = log.sending {
        upto = upto.min(sending.max(log.last.saturating_sub(PURGE_HELD_ENTRIES_MAX)).max(log.far_over_size));
    }
    let fewest = if upto <= log.over_size { 1 } else { PURGE_BATCH_ENTRIES };
    (upto >= log.purged + fewest).then_some(upto)
}

/// Follows the elections of this replica through openraft's metrics.
#[derive(Default)]
struct ElectionTracker {
    /// The last term in which it was a candidate.
    term: u64,
    /// When it became a candidate; `None` once that election has ended.
    began: Option<Instant>,
    /// For how long the leader was silent then.
    silent_ms: u64,
    /// The last known leader.
    before: Option<u64>,
}

impl RaftGroup {
    /// Purges the log up to the last snapshot, except for what has to stay and what the receiver of a snapshot needs.
    pub(crate) async fn purge_log(&self, bounds: LogBounds) -> Result<(), GroupError> {
        let (status, tuning) = (self.status(), self.tuning());
        let keep = LogRetention { entries: tuning.max_log_entries.saturating_sub(tuning.snapshot_threshold), bounds };
        let sending = self.outgoing_snapshots().oldest();
        let (last, applied, snapshot, purged) = (status.last_index, status.applied, status.snapshot, status.purged);
        // Returning the space rewrites the entries that stay, so a log that is too large loses half of them at once.
        let over_size = if self.log().bytes() > bounds.bytes { self.log().purgeable_upto(bounds.bytes / 2) } else { 0 };
        let far_over_size = self.log().purgeable_upto(PURGE_HELD_BYTES_FACTOR * bounds.bytes);
        match purge_upto(LogExtent { last, applied, snapshot, purged, over_size, far_over_size, sending }, keep) {
            Some(upto) => self.raft().trigger().purge_log(upto).await.map_err(|fatal| stopped(&fatal)),
            None => Ok(()),
        }
    }

    fn track_election(&self, tracker: &mut ElectionTracker, state: ServerState, term: u64, leader: Option<u64>) {
        let (meter, silent_ms) = (self.meter(), self.contact().leader_silent_ms());
        let is_new_candidate = matches!(state, ServerState::Candidate | ServerState::Leader) && tracker.term != term;
        if is_new_candidate {
            (tracker.term, tracker.began, tracker.silent_ms) = (term, Some(Instant::now()), silent_ms);
            count(&meter.elections);
            meter.election_timeout.record(Duration::from_millis(silent_ms));
        }
        match (state, tracker.began) {
            (ServerState::Leader, Some(began)) => {
                let election_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                let before = tracker.before.take().and_then(|id| self.member(id));
                let silent_ms = tracker.silent_ms;
                *meter.election.lock() = Some(Election { term, before, silent_ms, election_ms });
                count(&meter.elections_won);
                tracker.began = None;
            }
            (ServerState::Follower | ServerState::Learner | ServerState::Shutdown, _) => tracker.began = None,
            (ServerState::Candidate | ServerState::Leader, _) => {}
        }
        tracker.before = leader.or(tracker.before);
    }

    /// Looks after the group until it ends, and returns the reason; `None` if it was asked to stop.
    ///
    /// Dropping the future does not stop the group.
    pub(crate) async fn supervise(&self, bounds: LogBounds) -> Option<String> {
        let mut metrics = self.raft().metrics();
        let mut role = RoleWatch::new(self.raft().server_metrics());
        // The role may have changed before the watch began.
        self.outdate_heartbeats();
        let (mut leader_seen, mut snapshot_seen) = (None, None);
        let (mut tracker, mut requests) = (ElectionTracker::default(), SnapshotRequests::default());
        let mut finishing: Option<JoinHandle<()>> = None;
        loop {
            let (running, leader, applied, snapshot, state, term) = {
                let now = metrics.borrow_watched();
                let applied = now.last_applied.map_or(0, |log| log.index);
                let members = &now.membership_config;
                let voters: BTreeSet<u64> = members.voter_ids().collect();
                self.new_replicas().set(members.nodes().map(|(id, _)| *id).filter(|id| !voters.contains(id)).collect());
                (now.running_state.is_ok(), now.current_leader, applied, now.snapshot, now.state, now.current_term)
            };
            if !running {
                return self.fault();
            }
            self.track_election(&mut tracker, state, term, leader);
            if leader != leader_seen {
                leader_seen = leader;
                count(&self.meter().leader_changes);
            }
            if self.has_abandoned_change() && finishing.as_ref().is_none_or(JoinHandle::is_finished) {
                finishing = Some(tokio::spawn(self.clone().finish_abandoned_change()));
            }
            let has_new_snapshot = std::mem::replace(&mut snapshot_seen, snapshot) != snapshot;
            if has_new_snapshot {
                requests = SnapshotRequests::default();
            }
            // Waiting for the next snapshot would let the log exceed its bound by half.
            if has_new_snapshot || self.log().bytes() > bounds.bytes {
                // An error means that the group has ended, which the next round notices.
                drop(self.purge_log(bounds).await);
            }
            // Purging needs a snapshot, also of a log with few entries and many bytes.
            let (at, threshold) = (snapshot.map_or(0, |log| log.index), self.tuning().snapshot_threshold);
            let has_many = requests.is_due(applied, at, threshold);
            if self.log().needs_snapshot(at, bounds.bytes / 2) || has_many {
                drop(self.trigger_snapshot().await);
            }
            let log_changed = async {
                tokio::time::sleep(Duration::from_millis(SUPERVISOR_PAUSE_MS)).await;
                metrics.changed().await
            };
            let is_running = tokio::select! {
                is_running = role.changed() => {
                    self.outdate_heartbeats();
                    is_running
                }
                changed = log_changed => changed.is_ok(),
            };
            if !is_running {
                // A core that panics does not report it. Its last metrics say that it runs.
                let panicked = || self.fault().unwrap_or_else(|| "the Raft core panicked".to_owned());
                return (!self.is_closing()).then(panicked);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_requested_once_per_threshold() {
        let mut requests = SnapshotRequests::default();
        let due = [99, 100, 101, 199, 200].map(|applied| requests.is_due(applied, 0, 100));
        assert_eq!(due, [false, true, false, false, true], "the first request may have been dropped");
        requests = SnapshotRequests::default();
        assert!(!requests.is_due(290, 200, 100) && requests.is_due(300, 200, 100), "the snapshot at 200 is there");
        assert!(requests.is_due(310, 200, 10), "the threshold may change");
    }

    #[test]
    fn the_log_is_purged_up_to_the_snapshot_and_the_retention() {
        let keep = |entries| LogRetention { entries, bounds: LogBounds { margin_entries: 1_000, bytes: 1 } };
        let log = LogExtent {
            last: 50_000,
            applied: 49_000,
            snapshot: 45_000,
            purged: 100,
            over_size: 0,
            far_over_size: 0,
            sending: None,
        };
        assert_eq!(purge_upto(log, keep(10_000)), Some(40_000), "ten thousand entries stay");
        assert_eq!(purge_upto(log, keep(0)), Some(45_000), "never beyond the snapshot");
        assert_eq!(
            purge_upto(LogExtent { applied: 45_000, ..log }, keep(0)),
            Some(44_000),
            "nor close to what is applied"
        );
        assert_eq!(
            purge_upto(LogExtent { sending: Some(20_000), ..log }, keep(0)),
            Some(20_000),
            "a receiver needs the rest"
        );
        assert_eq!(purge_upto(LogExtent { purged: 39_990, ..log }, keep(10_000)), None, "not for a few entries");
        assert_eq!(purge_upto(LogExtent { snapshot: 0, ..log }, keep(0)), None, "no snapshot, no purge");
        let over_size = LogExtent {
            last: 300,
            applied: 300,
            snapshot: 250,
            purged: 100,
            over_size: 130,
            far_over_size: 0,
            sending: None,
        };
        assert_eq!(purge_upto(over_size, keep(10_000)), Some(130), "few entries, but large ones");
        assert_eq!(
            purge_upto(LogExtent { over_size: 290, ..over_size }, keep(10_000)),
            Some(250),
            "never beyond the snapshot"
        );
        let sends = LogExtent { over_size: 290, far_over_size: 200, sending: Some(150), ..over_size };
        assert_eq!(purge_upto(sends, keep(10_000)), Some(200), "a slow receiver does not hold any number of bytes");
        let all = 5_000_000;
        let stuck = LogExtent {
            last: all,
            applied: all,
            snapshot: all,
            purged: 0,
            over_size: 0,
            far_over_size: 0,
            sending: Some(1),
        };
        assert_eq!(purge_upto(stuck, keep(0)), Some(4_000_000), "one slow receiver does not fill the disk");
    }
}
