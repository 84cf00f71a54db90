//! How far the background work on each shard has got. In memory: a new leader starts over.

use crate::limits::FINISHED_TRANSACTIONS_MAX;
use parking_lot::Mutex;
use phoenixmldb_shard::age::Ages;
use phoenixmldb_shard::limits::SESSION_LIFETIME_MS;
use phoenixmldb_types::{SessionId, ShardId, Timestamp};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct MaintenanceProgress(Mutex<HashMap<ShardId, ShardProgress>>);

struct ShardProgress {
    forgot_at: Instant,
    gc: GcPass,
    sessions: SessionExpiry,
    /// The starts of transactions that all participants have resolved, and whose marks are still to be removed.
    finished: BTreeSet<Timestamp>,
}

impl ShardProgress {
    fn new() -> Self {
        let (forgot_at, gc, sessions) = (Instant::now(), GcPass::none(), SessionExpiry::default());
        Self { forgot_at, gc, sessions, finished: BTreeSet::new() }
    }
}

/// The progress of one shard.
pub(super) struct Cursor<'a> {
    progress: &'a MaintenanceProgress,
    pub(super) shard: ShardId,
}

impl MaintenanceProgress {
    /// Notes a transaction for the next round. Returns false if too many are waiting.
    pub(crate) fn note_finished(&self, shard: ShardId, start_ts: Timestamp) -> bool {
        let mut shards = self.0.lock();
        let finished = &mut shards.entry(shard).or_insert_with(ShardProgress::new).finished;
        let has_room = finished.len() < FINISHED_TRANSACTIONS_MAX;
        finished.extend(has_room.then_some(start_ts));
        has_room
    }

    pub(crate) fn is_finished(&self, shard: ShardId, start_ts: Timestamp) -> bool {
        self.0.lock().get(&shard).is_some_and(|progress| progress.finished.contains(&start_ts))
    }

    pub(super) fn finished_transactions(&self, shard: ShardId) -> Vec<Timestamp> {
        self.0.lock().get(&shard).map(|progress| progress.finished.iter().copied().collect()).unwrap_or_default()
    }

    /// Drops the transactions whose marks have been removed. `starts` must be sorted.
    pub(super) fn forget_finished(&self, shard: ShardId, starts: &[Timestamp]) {
        if let Some(progress) = self.0.lock().get_mut(&shard) {
            progress.finished.retain(|start| starts.binary_search(start).is_err());
        }
    }

    pub(super) const fn of(&self, shard: ShardId) -> Cursor<'_> {
        Cursor { progress: self, shard }
    }
}

impl Cursor<'_> {
    fn with<T>(&self, work: impl FnOnce(&mut ShardProgress) -> T) -> T {
        work(self.progress.0.lock().entry(self.shard).or_insert_with(ShardProgress::new))
    }

    /// True at most once per `every`.
    pub(super) fn is_time_to_forget(&self, every: Duration) -> bool {
        self.with(|progress| {
            let is_time = progress.forgot_at.elapsed() >= every;
            if is_time {
                progress.forgot_at = Instant::now();
            }
            is_time
        })
    }

    pub(super) fn gc_pass(&self) -> GcPass {
        self.with(|progress| progress.gc.clone())
    }

    pub(super) fn save_gc_pass(&self, pass: GcPass) {
        self.with(|progress| progress.gc = pass);
    }

    pub(super) fn session_expiry(&self) -> SessionExpiry {
        self.with(|progress| progress.sessions)
    }

    pub(super) fn save_session_expiry(&self, sessions: SessionExpiry) {
        self.with(|progress| progress.sessions = sessions);
    }
}

/// One pass of garbage collection over the versions of a shard.
#[derive(Clone, Debug)]
pub(super) struct GcPass {
    pub(super) began: Instant,
    /// Versions that only timestamps below this one can see are removed.
    pub(super) below: Timestamp,
    /// The key at which the pass continues; `None` when the pass is over.
    pub(super) next: Option<Vec<u8>>,
    /// Decides how far the floors of containers with history rise.
    pub(super) ages: Ages,
    /// The sum of the revisions of the shard's retention settings when the pass began.
    pub(super) revisions: u64,
}

impl GcPass {
    /// Stands for the pass before the first one. The first pass begins a while after it.
    fn none() -> Self {
        Self { began: Instant::now(), below: Timestamp::ZERO, next: None, ages: Ages::default(), revisions: 0 }
    }
}

/// Finds out which sessions have been unused for long enough.
///
/// Their age is measured with this node's monotonic clock. The oracle's time may jump ahead, and then a session
/// would be forgotten too early, and a repeated write applied a second time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SessionExpiry {
    /// A timestamp, and when it was new.
    mark: Option<(Instant, Timestamp)>,
    /// Sessions unused since this timestamp are being forgotten, from this session on.
    pass: Option<(Timestamp, SessionId)>,
}

impl SessionExpiry {
    /// Returns since when sessions must have been unused to be forgotten, and the session to continue with. `None` if
    /// it is not time for that. `now` and `ts` are the same moment on both clocks.
    pub(super) fn due(&mut self, now: Instant, ts: Timestamp) -> Option<(Timestamp, SessionId)> {
        if self.pass.is_none() {
            let lifetime = Duration::from_millis(SESSION_LIFETIME_MS);
            if self.mark.is_none_or(|(then, _)| now.duration_since(then) >= lifetime) {
                self.pass = self.mark.map(|(_, since)| (since, SessionId(0)));
                self.mark = Some((now, ts));
            }
        }
        self.pass
    }

    /// Records that all sessions before `next` are done; `None` ends the pass.
    pub(super) fn advance(&mut self, since: Timestamp, next: Option<SessionId>) {
        self.pass = next.map(|next| (since, next));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_of_the_clock_expires_no_session() {
        let (begun, hour) = (Instant::now(), Duration::from_millis(SESSION_LIFETIME_MS));
        let mut sessions = SessionExpiry::default();
        assert_eq!(sessions.due(begun, Timestamp(10)), None, "no session is known to be old yet");
        let jumped = Timestamp::from_ms(u64::MAX >> 20);
        assert_eq!(sessions.due(begun + hour / 2, jumped), None, "the timestamp oracle has jumped");
        let due = sessions.due(begun + hour, Timestamp(30));
        assert_eq!(due, Some((Timestamp(10), SessionId(0))), "unused since the mark");
        sessions.advance(Timestamp(10), Some(SessionId(7)));
        let due = sessions.due(begun + hour, Timestamp(31));
        assert_eq!(due, Some((Timestamp(10), SessionId(7))), "the pass continues");
        sessions.advance(Timestamp(10), None);
        assert_eq!(sessions.due(begun + hour, Timestamp(32)), None);
        assert_eq!(sessions.due(begun + hour * 2, Timestamp(50)), Some((Timestamp(30), SessionId(0))));
    }
}
