//! Decides when the columns of a container are brought up to date, and in which order.
//!
//! A document is copied by every merge of its segment, so small segments are made only if queries profit from them.

use crate::limits::{
    COLUMN_DELAY_MS_MAX, COLUMN_FORMAT_CHECK_MS, COLUMN_JOURNAL_ENTRIES_MIN, COLUMN_QUIET_MS_MIN,
    COLUMN_URGENCY_POLL_MS,
};
use parking_lot::Mutex;
use phoenixmldb_executor::limits::SEGMENT_DOCUMENTS_MAX;
use phoenixmldb_raft::LeaderToken;
use phoenixmldb_runtime::threads::Urgency;
use phoenixmldb_types::{ContainerId, ShardId};
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// The job that writes the segments of columns.
pub(crate) const COLUMNS_JOB: &str = "columns";

/// What the columns of a container lack on a shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Backlog {
    /// There are none yet, for so many documents.
    Unbuilt(u64),
    /// The journal has so many entries.
    Journaled(u64),
    /// A build or a compaction has begun.
    Unfinished,
}

#[derive(Clone, Copy)]
pub(crate) struct Pace {
    backlog: Backlog,
    since: Instant,
    changed: Instant,
    pub(crate) has_failed: bool,
}

impl Pace {
    pub(crate) const fn new(backlog: Backlog, now: Instant) -> Self {
        Self { backlog, since: now, changed: now, has_failed: false }
    }

    pub(crate) fn is_due(&mut self, backlog: Backlog, is_wanted: bool, now: Instant) -> bool {
        if std::mem::replace(&mut self.backlog, backlog) != backlog {
            self.changed = now;
        }
        // Steady writes pause all the time, and each tiny segment would cost a log entry and a later merge.
        let is_tiny = matches!(backlog, Backlog::Journaled(..COLUMN_JOURNAL_ENTRIES_MIN));
        let is_quiet = !is_tiny && now >= self.changed + Duration::from_millis(COLUMN_QUIET_MS_MIN);
        let is_ripe = matches!(backlog, Backlog::Unfinished | Backlog::Journaled(SEGMENT_DOCUMENTS_MAX..));
        now >= self.since + Duration::from_millis(COLUMN_DELAY_MS_MAX)
            || !self.has_failed && (is_wanted || is_quiet || is_ripe)
    }
}

pub(crate) struct ColumnBuilds {
    /// From which a container gets columns.
    pub(crate) documents_min: u64,
    /// Apart from the turns of indexes, which can take hours.
    background_turn: Semaphore,
    /// The containers with a backlog, as of the last round of each shard.
    pub(crate) paces: Mutex<BTreeMap<ShardId, BTreeMap<ContainerId, Pace>>>,
    /// Prompt steps take turns among themselves, and never wait for one in the background.
    prompt_turn: Semaphore,
    /// When all columns of a replica were found to be current, and whether it led then.
    found_current: Mutex<BTreeMap<ShardId, (Instant, Option<LeaderToken>)>>,
}

/// The right to compute one step.
pub(crate) struct Turn<'a> {
    pub(crate) urgency: Urgency,
    _permit: Option<SemaphorePermit<'a>>,
}

impl ColumnBuilds {
    pub(crate) fn new(documents_min: u64, builders: usize) -> Self {
        Self {
            documents_min,
            background_turn: Semaphore::new(builders),
            paces: Mutex::default(),
            prompt_turn: Semaphore::new(builders),
            found_current: Mutex::default(),
        }
    }

    /// The containers with outdated columns. `search` is skipped if it has found none lately. A new leader always searches,
    /// because it has to rebuild them.
    pub(crate) fn outdated<E>(
        &self,
        shard: ShardId,
        leadership: Option<LeaderToken>,
        search: impl FnOnce() -> Result<Vec<ContainerId>, E>,
    ) -> Result<Vec<ContainerId>, E> {
        let is_recent = |at: &Instant| at.elapsed() < Duration::from_millis(COLUMN_FORMAT_CHECK_MS);
        if self.found_current.lock().get(&shard).is_some_and(|(at, then)| is_recent(at) && *then == leadership) {
            return Ok(Vec::new());
        }
        let outdated = search()?;
        let mut found_current = self.found_current.lock();
        found_current.retain(|other, (at, _)| *other != shard && is_recent(at));
        found_current.extend(outdated.is_empty().then(|| (shard, (Instant::now(), leadership))));
        Ok(outdated)
    }

    /// A step leaves the queue of the background when it becomes urgent.
    pub(crate) async fn turn(&self, is_urgent: impl Fn() -> bool) -> Turn<'_> {
        {
            let mut queued = pin!(self.background_turn.acquire());
            while !is_urgent() {
                if let Ok(permit) =
                    tokio::time::timeout(Duration::from_millis(COLUMN_URGENCY_POLL_MS), &mut queued).await
                {
                    return Turn { urgency: Urgency::Background, _permit: permit.ok() };
                }
            }
        }
        Turn { urgency: Urgency::Prompt, _permit: self.prompt_turn.acquire().await.ok() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_step_that_becomes_urgent_does_not_wait_for_the_background() {
        let builds = ColumnBuilds::new(1, 1);
        let patience = Duration::from_secs(60);
        let slow = builds.turn(|| false).await;
        assert!(tokio::time::timeout(patience, builds.turn(|| false)).await.is_err());
        let queried = Instant::now() + patience / 2;
        let prompt = tokio::time::timeout(patience, builds.turn(|| Instant::now() >= queried)).await.unwrap();
        assert_eq!([slow.urgency, prompt.urgency], [Urgency::Background, Urgency::Prompt]);
        assert!(tokio::time::timeout(patience, builds.turn(|| true)).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn current_columns_are_searched_again_only_later_or_by_a_new_leader() {
        let builds = ColumnBuilds::new(1, 1);
        let (none, one) = (|| Ok::<_, ()>(Vec::new()), || Ok::<_, ()>(vec![ContainerId(7)]));
        let (shard, leader) = (ShardId(1), Some(LeaderToken { term: 2 }));
        assert_eq!(builds.outdated(shard, None, || Err(())), Err(()));
        assert_eq!([builds.outdated(shard, None, one), builds.outdated(shard, None, one)], [one(), one()]);
        assert_eq!([builds.outdated(shard, None, none), builds.outdated(shard, None, one)], [none(), none()]);
        assert_eq!([builds.outdated(ShardId(2), None, one), builds.outdated(shard, leader, one)], [one(), one()]);
        assert_eq!(builds.outdated(shard, leader, none), none());
        tokio::time::advance(Duration::from_millis(COLUMN_FORMAT_CHECK_MS)).await;
        assert_eq!(builds.outdated(shard, leader, one), one());
    }

    #[test]
    fn writes_postpone_columns_until_they_pause_or_a_query_comes() {
        let start = Instant::now();
        let due_second = |entries: fn(u64) -> u64, queried_in, has_failed| {
            let mut pace = Pace { has_failed, ..Pace::new(Backlog::Journaled(0), start) };
            (1..99).find(|second| {
                pace.is_due(
                    Backlog::Journaled(entries(*second)),
                    *second == queried_in,
                    start + Duration::from_secs(*second),
                )
            })
        };
        assert_eq!(due_second(|second| second, 0, false), Some(30));
        assert_eq!(due_second(|second| second.min(5), 0, false), Some(30));
        assert_eq!(due_second(|second| 100 * second.min(5), 0, false), Some(6));
        assert_eq!(due_second(|second| second, 3, false), Some(3));
        assert_eq!(due_second(|second| second * 10_000, 0, false), Some(4));
        assert_eq!(due_second(|_| 1, 3, true), Some(30));
    }
}
