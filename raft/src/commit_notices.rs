//! Tells followers the commit index less often than openraft would.
//!
//! ```text
//!  openraft   entry 7 ── "commit index is 7" ── entry 8 ── "commit index is 8"
//!  follower   entry 7 ───────────────────────── entry 8, commit index is 7 ── up to 50 ms later: "commit index is 8"
//! ```
//!
//! openraft sends such a notice after each commit, which would be half of all messages when writes come one by one. The
//! next entry carries the commit index too, so a notice that an entry follows soon is left out. Followers apply entries
//! a little later, which no strong read notices, because it waits for no follower.
//!
//! While entries keep coming, only the first one after each tick carries a new commit index. A follower then applies the
//! entries of several rounds in one batch, and those of all its groups in one turn.

use crate::limits::{WITHHELD_BYTES_MAX, WITHHELD_ENTRIES_MAX};
use crate::type_config::{C, LogId, command_bytes};
use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Leaves out the notices that another request follows within `hold`. The first request is never delayed, because it
/// finds out where the follower's log ends.
pub(crate) fn hold_back<R, S>(requests: S, hold: Duration, is_notice: fn(&R) -> bool) -> impl Stream<Item = R> + Send
where
    R: Send,
    S: Stream<Item = R> + Send + Unpin,
{
    stream::unfold((requests.fuse(), true), move |(mut requests, is_first)| async move {
        let mut request = requests.next().await?;
        let until = Instant::now() + hold;
        while !is_first && is_notice(&request) {
            match timeout_at(until, requests.next()).await {
                Ok(Some(newer)) => request = newer,
                Ok(None) | Err(_) => break,
            }
        }
        Some((request, (requests, false)))
    })
}

/// The commit index that one follower was last told.
pub(crate) struct ToldCommit {
    commit: Option<LogId>,
    /// When it is told again.
    due: Instant,
    sent_bytes: usize,
}

impl ToldCommit {
    pub(crate) fn new(now: Instant) -> Self {
        Self { commit: None, due: now, sent_bytes: 0 }
    }

    /// Replaces the commit index of a request by the last one, if a later request is certain to tell more. That is so
    /// while the request has entries that are yet to commit.
    pub(crate) fn withhold(&mut self, request: &mut AppendEntriesRequest<C>, now: Instant, next_tick: Instant) {
        let index = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index);
        self.sent_bytes += request.entries.iter().map(command_bytes).sum::<usize>();
        let is_followed_up = request.entries.last().is_some_and(|last| Some(last.log_id) > request.leader_commit);
        let is_small = self.sent_bytes <= WITHHELD_BYTES_MAX
            && index(request.leader_commit) <= index(self.commit) + WITHHELD_ENTRIES_MAX;
        if is_followed_up && is_small && now < self.due {
            request.leader_commit = self.commit;
        } else {
            *self = Self { commit: request.leader_commit, due: next_tick, sent_bytes: 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes requests with the millisecond in which openraft has them, `true` for a notice. Returns them with the
    /// millisecond in which they are sent.
    async fn sent(requests: &'static [(u64, bool)]) -> Vec<(u64, u64)> {
        let begun = Instant::now();
        let requests = stream::iter(requests).then(move |(at_ms, is_notice)| async move {
            tokio::time::sleep_until(begun + Duration::from_millis(*at_ms)).await;
            (*at_ms, *is_notice)
        });
        let held = hold_back(Box::pin(requests), Duration::from_millis(50), |(_, is_notice)| *is_notice);
        held.map(|(at_ms, _)| (at_ms, Instant::now().duration_since(begun).as_millis() as u64)).collect().await
    }

    #[test]
    fn entries_carry_a_new_commit_index_once_per_tick() {
        use crate::type_config::{Command, CommittedLeader, Entry, Vote};
        let log_id = |index| openraft::LogId::<CommittedLeader>::new_term_index(1, index);
        let start = Instant::now();
        let mut told = ToldCommit::new(start);
        let mut tell = |at_ms: u64, entry: Option<(u64, usize)>, commit: u64| {
            let payload = |bytes| openraft::EntryPayload::Normal(Command(vec![0; bytes].into()));
            let entries = entry.map(|(index, bytes)| Entry { log_id: log_id(index), payload: payload(bytes) });
            let mut request = AppendEntriesRequest {
                vote: Vote::new(1, 1),
                prev_log_id: None,
                entries: entries.into_iter().collect(),
                leader_commit: Some(log_id(commit)),
            };
            let [now, next_tick] = [at_ms, at_ms / 50 * 50 + 50].map(|ms| start + Duration::from_millis(ms));
            told.withhold(&mut request, now, next_tick);
            request.leader_commit.unwrap().index
        };
        assert_eq!([tell(0, Some((2, 9)), 1), tell(10, Some((3, 9)), 2), tell(50, Some((4, 9)), 3)], [1, 1, 3]);
        assert_eq!(tell(51, None, 4), 4, "a notice is never changed");
        assert_eq!(tell(52, Some((5, 9)), 5), 5, "no notice follows entries that are already committed");
        assert_eq!(tell(53, Some((7, WITHHELD_BYTES_MAX + 1)), 6), 6);
        assert_eq!(tell(54, Some((100, 9)), 99), 99);
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_notice_waits_for_the_next_entry_but_not_for_long() {
        assert_eq!(sent(&[(0, true), (10, false)]).await, [(0, 0), (10, 10)], "the first one goes at once");
        assert_eq!(sent(&[(0, false), (5, true), (20, false)]).await, [(0, 0), (20, 20)], "the entry says it too");
        assert_eq!(sent(&[(0, false), (5, true), (70, false)]).await, [(0, 0), (5, 55), (70, 70)]);
        assert_eq!(sent(&[(0, false), (5, true), (40, true), (60, false)]).await, [(0, 0), (40, 55), (60, 60)]);
        assert_eq!(sent(&[(0, false), (5, true)]).await, [(0, 0), (5, 5)], "nothing comes after it");
    }
}
