//! openraft's access to the log of one group: keeps the newest entries in memory, and everything in the log engine.
//!
//! ```text
//!  openraft ── append(entries, callback) ─► tail in memory, readable at once
//!                                              │
//!                                              └─► LogEngine::submit ─► one queue for all groups ─► one synced write
//!                                                                                                     └─► callbacks
//! ```
//!
//! **A log that lost entries.** A majority that confirmed an entry must never elect a leader without it. So a replica
//! that has less than it once confirmed stores how far it was, `catch_up_to`, and takes no part in elections until its
//! log gets there again. That happens in two cases:
//!
//! - Its replica was removed from this node, and comes back empty before all members know that it was removed.
//! - Its disk went back in time: a virtual machine was restored, or a folder came from a backup. The disk itself does
//!   not show that. The leader knows what the replica has confirmed, and says so with every append.
//!
//! A replica whose engine has lost writes does not know how far it was: see `log_loss.rs`.

use crate::encoding::encode;
use crate::format::Format;
use crate::host::memory_share;
use crate::limits::RESTART_LEAP_ENTRIES;
use crate::limits::{
    APPEND_BYTES_MAX, APPLY_READ_BYTES_MAX, FULL_TAILS_MAX, LOG_MEASURED_SLICES_MAX, MEMORY_PER_TAIL_BYTES,
    TAIL_BYTES_MAX, TAIL_ENTRIES, WATERMARK_SAVE_MS,
};
use crate::log_engine::{Done, LogEngine, LogOp};
use crate::log_size::LogSize;
use crate::meter::GroupMeter;
use crate::migrations::decode_committed;
use crate::peer::Peer;
use crate::type_config::{C, CommittedLeader, Entry, LogId, Vote, command_bytes};
use crate::watermark::{Watermark, Watermarks};
use bytes::Bytes;
use futures::stream;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Cheap to clone. All clones are the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    engine: Arc<dyn LogEngine>,
    group: GroupId,
    shared: Arc<Mutex<Shared>>,
    meter: Arc<GroupMeter>,
}

struct Shared {
    vote: Option<Vote>,
    committed: Option<LogId>,
    /// The log engine has an older commit index.
    is_commit_unsaved: bool,
    purged: Option<LogId>,
    last: Option<LogId>,
    catch_up_to: Option<LogId>,
    /// The engine has lost writes, and `catch_up_to` does not cover them yet.
    is_lost: bool,
    /// By follower: the last entry that it confirmed, and the term in which this replica led it then.
    acked: BTreeMap<u64, (u64, LogId)>,
    /// The newest entries. Entries that are not durable yet are always here.
    tail: BTreeMap<u64, Entry>,
    tail_bytes: usize,
    durable: u64,
    log_size: LogSize,
    /// The index up to which `log_budget.rs` wants the log purged.
    trim_upto: u64,
    /// Stored with the commit index.
    watermarks: Watermarks,
    watermark_saved_at: Option<Duration>,
    open_groups: Arc<AtomicU64>,
}

/// The part of `full` that one of `groups` logs may keep in memory.
fn tail_share(full: u64, groups: u64) -> u64 {
    full * FULL_TAILS_MAX / groups.max(FULL_TAILS_MAX)
}

impl Shared {
    /// Drops old entries that can be read from the engine.
    fn trim_tail(&mut self) {
        let groups = self.open_groups.load(Ordering::Relaxed);
        let bytes_max = tail_share(memory_share(MEMORY_PER_TAIL_BYTES, TAIL_BYTES_MAX as u64), groups);
        let entries_max = tail_share(TAIL_ENTRIES as u64, groups);
        while self.tail.len() as u64 > entries_max || self.tail_bytes as u64 > bytes_max {
            match self.tail.first_entry() {
                Some(oldest) if *oldest.key() <= self.durable => self.tail_bytes -= command_bytes(&oldest.remove()),
                _ => break,
            }
        }
    }

    fn set_tail(&mut self, tail: BTreeMap<u64, Entry>) {
        self.tail_bytes = tail.values().map(command_bytes).sum();
        self.tail = tail;
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(&index) => index,
        Bound::Excluded(&index) => index + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(&index) => index + 1,
        Bound::Excluded(&index) => index,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

fn append_membership(term: u64, index: u64, voters: BTreeMap<u64, Peer>) -> io::Result<LogOp> {
    let members = openraft::Membership::new(vec![voters.keys().copied().collect()], voters);
    let payload = EntryPayload::Membership(members.map_err(|error| invalid(error.to_string()))?);
    let entry = Entry { log_id: openraft::LogId::<CommittedLeader>::new_term_index(term, index), payload };
    Ok(LogOp::Append(vec![(index, entry.encode())]))
}

impl LogStore {
    /// Opens a group's log. The error says why it cannot be read, or that its end is lost.
    pub(crate) fn open(engine: Arc<dyn LogEngine>, group: GroupId, meter: Arc<GroupMeter>) -> io::Result<Self> {
        let head = engine.head(group)?;
        let read = |what: &str, bytes: Option<Bytes>| bytes.map(|bytes| LogId::decode(what, &bytes)).transpose();
        let purged = read("purge marker", head.purged)?;
        let catch_up_to = read("catch-up position", head.catch_up_to)?;
        let last = match head.last {
            Some((index, bytes)) => {
                let entry = Entry::decode("last log entry", &bytes)?;
                if entry.log_id.index != index {
                    return Err(invalid("last log entry has an unexpected index".to_owned()));
                }
                Some(entry.log_id)
            }
            None => None,
        };
        let last = last.max(purged);
        // After a loss, the commit index may refer to entries that are gone.
        let stored = head.committed.filter(|_| head.loss.is_none());
        let (committed, watermark) = stored.map(|bytes| decode_committed(&bytes)).transpose()?.unzip();
        let mut watermarks = Watermarks::default();
        watermarks.offer(watermark.unwrap_or_default(), 0);
        // The commit index is written after the entries that it covers. If they are missing, the disk has lost the end
        // of the log, and perhaps a vote as well.
        if committed > last {
            let [committed, last] = [committed, last].map(|log_id| log_id.map_or(0, |log_id| log_id.index));
            return Err(invalid(format!(
                "the log ends at {last}, but {committed} was committed: the tail of the log is lost"
            )));
        }
        let shared = Shared {
            vote: head.vote.map(|bytes| Vote::decode("vote", &bytes)).transpose()?,
            committed,
            is_commit_unsaved: false,
            last,
            purged,
            catch_up_to,
            is_lost: head.loss.is_some() && !planted::on(Bug::VoteAfterLogLoss),
            acked: BTreeMap::new(),
            tail: BTreeMap::new(),
            tail_bytes: 0,
            durable: last.map_or(0, |last| last.index),
            log_size: LogSize::default(),
            trim_upto: 0,
            watermarks,
            watermark_saved_at: None,
            open_groups: Arc::default(),
        };
        Ok(Self { engine, group, shared: Arc::new(Mutex::new(shared)), meter })
    }

    /// Adds the stored entries to the size of the log. Call it once, before the first append.
    pub(crate) fn measure(&self) {
        let mut shared = self.shared.lock();
        let next = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index + 1);
        let mut from = next(shared.purged);
        let end = next(shared.last);
        let slice_entries = end.saturating_sub(from).div_ceil(LOG_MEASURED_SLICES_MAX);
        while from < end {
            let to = end.min(from + slice_entries);
            shared.log_size.append(to - 1, self.engine.estimate_bytes(self.group, from, to));
            from = to;
        }
    }

    /// Shrinks the tail in memory when the process has many groups.
    pub(crate) fn share_tail_memory(&self, open_groups: Arc<AtomicU64>) {
        self.shared.lock().open_groups = open_groups;
    }

    pub(crate) fn offer_watermark(&self, watermark: Watermark, applied: u64, now: Duration) {
        let mut shared = self.shared.lock();
        shared.watermarks.offer(watermark, applied);
        if shared.watermark_saved_at.is_none_or(|at| now >= at + Duration::from_millis(WATERMARK_SAVE_MS)) {
            shared.watermark_saved_at = Some(now);
            shared.is_commit_unsaved = true;
        }
    }

    /// The newest watermark that holds once `applied` is applied.
    pub(crate) fn watermark(&self, applied: u64) -> Watermark {
        self.shared.lock().watermarks.reach(applied)
    }

    /// Saves the commit index and the watermark even if only the watermark has changed.
    pub(crate) fn save_before_exit(&self) {
        self.shared.lock().is_commit_unsaved = true;
        self.save_commit_index();
    }

    /// The approximate size of the entries that are not purged.
    pub(crate) fn bytes(&self) -> u64 {
        self.shared.lock().log_size.bytes()
    }

    /// Marks the oldest entries for purging, so that about `bytes` of the present ones remain.
    pub(crate) fn request_trim(&self, bytes: u64) {
        let mut shared = self.shared.lock();
        shared.trim_upto = shared.trim_upto.max(shared.log_size.shrinks_at(bytes));
    }

    /// Marks the entries up to an index for purging.
    pub(crate) fn request_trim_upto(&self, index: u64) {
        let mut shared = self.shared.lock();
        shared.trim_upto = shared.trim_upto.max(index);
    }

    /// The last index that is marked for purging; `None` if all such entries are purged.
    pub(crate) fn pending_trim(&self) -> Option<u64> {
        let shared = self.shared.lock();
        Some(shared.trim_upto).filter(|upto| *upto > shared.purged.map_or(0, |purged| purged.index))
    }

    /// The last entry. It may not be durable yet.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.shared.lock().last
    }

    pub(crate) fn vote(&self) -> Vote {
        self.shared.lock().vote.unwrap_or(Vote::new(0, 0))
    }

    /// Whether this replica may vote for a candidate whose log ends at `last`. A log that is shorter than this one once
    /// was may lack committed entries.
    pub(crate) fn may_vote_for(&self, last: Option<LogId>) -> bool {
        let shared = self.shared.lock();
        !shared.is_lost && last >= shared.catch_up_to
    }

    /// Whether this replica may be a candidate. With a single voter openraft asks nobody for a vote, so this is checked
    /// before.
    pub(crate) fn may_campaign(&self) -> bool {
        let shared = self.shared.lock();
        !shared.is_lost && shared.last >= shared.catch_up_to
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.shared.lock().is_lost
    }

    /// Ends a loss. The replica takes part in elections again once its log has reached `upto`.
    pub(crate) async fn recover(&self, upto: Option<LogId>) -> io::Result<()> {
        let upto = {
            let mut shared = self.shared.lock();
            shared.catch_up_to = shared.catch_up_to.max(upto);
            shared.catch_up_to
        };
        self.submit_and_wait(LogOp::Recovered(upto.map(|upto| upto.encode()))).await?;
        self.shared.lock().is_lost = false;
        Ok(())
    }

    pub(crate) async fn exempt_from_loss(&self) -> io::Result<()> {
        self.submit_and_wait(LogOp::ExemptFromLoss).await
    }

    /// Makes what is left of a log after a loss consistent with the state, which ends at `applied`. The engine stores
    /// entries and positions separately, so either may be older than the other, or than the state. The log store must not
    /// be used afterwards.
    pub(crate) async fn repair(&self, applied: Option<LogId>) -> io::Result<()> {
        let next = applied.map_or(0, |applied| applied.index + 1);
        let first = self.read(next.saturating_sub(1), next + 1, usize::MAX)?.first().map(|entry| entry.log_id);
        // Otherwise the entries may be those of a deposed leader, which were replaced before the state applied them.
        let continues_state =
            first.is_some_and(|first| Some(first) == applied || (first.index == next && Some(first) > applied));
        if !continues_state {
            self.submit_and_wait(LogOp::TruncateFrom(next)).await?;
        }
        if let Some(applied) = applied {
            self.submit_and_wait(LogOp::Purge(applied.index, applied.encode())).await?;
        }
        let term = self.last().max(applied).map_or(0, |last| last.leader_id.term);
        if self.vote().leader_id.term < term {
            // No node has this identity, so the replica votes for nobody in that term.
            self.submit_and_wait(LogOp::Vote(Vote::new(term, 0).encode())).await?;
        }
        Ok(())
    }

    /// Notes that a follower has confirmed all entries up to `upto`, to this replica as the leader of `term`.
    pub(crate) fn record_acked(&self, follower: u64, term: u64, upto: LogId) {
        let mut shared = self.shared.lock();
        let known = shared.acked.entry(follower).or_insert((term, upto));
        *known = (*known).max((term, upto));
    }

    /// The last entry that a follower has confirmed in this term. What it confirmed to earlier leaders may have been
    /// replaced since.
    pub(crate) fn acked_by(&self, follower: u64, term: u64) -> Option<LogId> {
        let shared = self.shared.lock();
        shared.acked.get(&follower).filter(|(told, _)| *told == term).map(|(_, upto)| *upto)
    }

    /// Compares the log with what the leader says that this replica has confirmed. If the log is shorter, the replica
    /// has to catch up before it takes part in elections, and the last index of the log is returned.
    pub(crate) async fn require_catch_up(&self, acked: LogId) -> io::Result<Option<u64>> {
        let last = {
            let mut shared = self.shared.lock();
            if shared.last.max(shared.catch_up_to) >= Some(acked) {
                return Ok(None);
            }
            shared.catch_up_to = Some(acked);
            shared.last.map_or(0, |last| last.index)
        };
        self.submit_and_wait(LogOp::CatchUpTo(acked.encode())).await?;
        Ok(Some(last))
    }

    /// The first index of the log, if entries are missing between `applied` and the log.
    pub(crate) fn first_after_gap(&self, applied: Option<LogId>) -> Option<u64> {
        let next = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index + 1);
        Some(next(self.shared.lock().purged)).filter(|first| *first > next(applied))
    }

    /// The last index that can be purged if about `bytes` stay; 0 if the log has no more than that.
    pub(crate) fn purgeable_upto(&self, bytes: u64) -> u64 {
        self.shared.lock().log_size.purgeable_upto(bytes)
    }

    /// Whether more than `bytes` were appended since the snapshot at this index, and since a snapshot was last
    /// requested.
    pub(crate) fn needs_snapshot(&self, snapshot: u64, bytes: u64) -> bool {
        self.shared.lock().log_size.needs_snapshot(snapshot, bytes)
    }

    /// Writes the commit index if it has changed. That is done together with the next append, or with the next
    /// heartbeat, because it is not worth a write of its own: it only saves a restarted replica the wait for its
    /// leader.
    pub(crate) fn save_commit_index(&self) {
        let news = {
            let mut shared = self.shared.lock();
            let committed = shared.committed.filter(|_| std::mem::take(&mut shared.is_commit_unsaved));
            committed.map(|committed| (committed.to_layout(), shared.watermarks.newest_upto(committed.index)))
        };
        if let Some(news) = news {
            self.engine.submit(self.group, LogOp::Committed(encode(&news)), Box::new(|_| ()));
        }
    }

    /// Removes the log, but keeps the vote and the position to catch up to. The log store must not be used afterwards.
    pub(crate) async fn discard(&self) -> io::Result<()> {
        let (last, catch_up_to) = {
            let shared = self.shared.lock();
            (shared.last, shared.catch_up_to)
        };
        match last.max(catch_up_to) {
            Some(end) if last.is_some() => self.submit_and_wait(LogOp::Discard(end.encode())).await,
            _ => Ok(()),
        }
    }

    /// Appends an entry that makes this replica the only member, in a term after all that it knows. `applied` is how far its
    /// state is. The log store must not be used afterwards.
    pub(crate) async fn append_only_member(&self, own: Peer, applied: Option<LogId>) -> io::Result<()> {
        let (last, known) = {
            let shared = self.shared.lock();
            let end = shared.last.max(shared.catch_up_to).map_or(0, |end| end.leader_id.term);
            (shared.last, end.max(shared.vote.map_or(0, |vote| vote.leader_id.term)))
        };
        let (id, term) = (own.raft_id, known + 1);
        // A log that was discarded begins again behind the state.
        if let Some(applied) = applied.filter(|_| last < applied) {
            self.submit_and_wait(LogOp::Purge(applied.index, applied.encode())).await?;
        }
        let index = last.max(applied).map_or(0, |end| end.index + 1);
        let append = append_membership(term, index, BTreeMap::from([(id, own)]))?;
        self.submit_and_wait(LogOp::Vote(Vote::new(term, id).encode())).await?;
        self.submit_and_wait(append).await
    }

    /// Votes for `own` in a term that no other replica has reached, and returns a position in it that is beyond every log.
    pub(crate) async fn leap_ahead(&self, own: u64, applied: Option<LogId>) -> io::Result<LogId> {
        let (term, index) = {
            let shared = self.shared.lock();
            let end = shared.last.max(shared.catch_up_to).max(applied);
            let voted = shared.vote.map_or(0, |vote| vote.leader_id.term);
            (end.map_or(0, |end| end.leader_id.term).max(voted), end.map_or(0, |end| end.index))
        };
        self.submit_and_wait(LogOp::Vote(Vote::new(term + RESTART_LEAP_ENTRIES, own).encode())).await?;
        Ok(openraft::LogId::<CommittedLeader>::new_term_index(
            term + RESTART_LEAP_ENTRIES,
            index + RESTART_LEAP_ENTRIES,
        ))
    }

    /// Drops all entries, because the state has moved on to `applied`. The log store must not be used afterwards.
    pub(crate) async fn begin_after(&self, applied: LogId) -> io::Result<()> {
        self.submit_and_wait(LogOp::Purge(applied.index, applied.encode())).await
    }

    /// Appends the entry with which openraft begins a group, if the log has never had one. The log store must not be used
    /// afterwards.
    pub(crate) async fn append_first_members(&self, members: BTreeMap<u64, Peer>) -> io::Result<()> {
        if self.last().is_some() || !self.may_campaign() {
            return Ok(());
        }
        self.submit_and_wait(append_membership(0, 0, members)?).await
    }

    async fn submit_and_wait(&self, op: LogOp) -> io::Result<()> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        self.engine.submit(self.group, op, Box::new(move |result| drop(sender.send(result))));
        receiver.await.map_err(|_| io::Error::other("the log engine has stopped"))?
    }

    /// Reads entries from `from` on and before `to`, up to the one that brings their total to `bytes`. Entries that are
    /// missing at either end are left out. A gap is an error.
    fn read(&self, from: u64, to: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        if from >= to {
            return Ok(Vec::new());
        }
        let (tail, stored_to) = {
            let shared = self.shared.lock();
            let mut total = 0;
            let within = shared.tail.range(from..to).map(|(_, entry)| entry).take_while(|entry| {
                let before = total;
                total += command_bytes(entry);
                before < bytes
            });
            let tail: Vec<Entry> = within.cloned().collect();
            let stored_to = tail.first().map_or(to, |entry| entry.log_id.index);
            (tail, stored_to)
        };
        let mut entries: Vec<Entry> = Vec::new();
        let mut total = 0;
        if from < stored_to {
            for (_, bytes) in self.engine.read_limited(self.group, from, stored_to, bytes)? {
                total += bytes.len();
                entries.push(Entry::decode("log entry", &bytes)?);
            }
        }
        let complete = entries.last().is_none_or(|last| last.log_id.index + 1 == stored_to);
        if complete {
            for entry in tail {
                if total >= bytes {
                    break;
                }
                total += command_bytes(&entry);
                entries.push(entry);
            }
        }
        match entries.windows(2).find(|pair| pair[0].log_id.index + 1 != pair[1].log_id.index) {
            Some(pair) => Err(invalid(format!("log entry {} is missing", pair[0].log_id.index + 1))),
            None => Ok(entries),
        }
    }
}

impl RaftLogReader<C> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<Entry>, io::Error>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (from, to) = bounds(&range);
        // The engine may not have carried out a purge yet.
        let kept_from = self.shared.lock().purged.map_or(0, |purged| purged.index + 1);
        self.read(from.max(kept_from), to, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read(start, end, APPEND_BYTES_MAX)?;
        // A follower would take later entries as if they followed `start - 1`.
        if start >= end || entries.first().is_some_and(|first| first.log_id.index == start) {
            return Ok(entries);
        }
        let shared = self.shared.lock();
        let reaches_start = |log_id: Option<LogId>| log_id.is_some_and(|log_id| log_id.index >= start);
        if reaches_start(shared.last) && !reaches_start(shared.purged) {
            return Err(invalid(format!("log entry {start} is missing")));
        }
        // openraft asks only for entries that it has not removed. Should it ever do otherwise, it treats none as a heartbeat,
        // whereas an error would stop the node.
        Ok(Vec::new())
    }

    /// Reads in pieces, because after a start a whole log may wait to be applied.
    async fn entries_stream<R>(&mut self, range: R) -> impl futures::Stream<Item = Result<Entry, io::Error>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (from, to) = bounds(&range);
        let to = to.min(self.last().map_or(0, |last| last.index + 1));
        let begin = Some((self.clone(), VecDeque::new(), from));
        Box::pin(stream::unfold(begin, move |at| async move {
            let (log, mut read, next) = at?;
            if read.is_empty() && next < to {
                match log.read(next, to, APPLY_READ_BYTES_MAX) {
                    Ok(entries) => read.extend(entries),
                    Err(error) => return Some((Err(error), None)),
                }
                if read.front().is_none_or(|entry: &Entry| entry.log_id.index != next) {
                    return Some((Err(invalid(format!("log entry {next} is missing"))), None));
                }
            }
            read.pop_front().map(|entry| (Ok(entry), Some((log, read, next + 1))))
        }))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.shared.lock().vote)
    }
}

impl RaftLogStorage<C> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<C>, io::Error> {
        let shared = self.shared.lock();
        Ok(LogState { last_purged_log_id: shared.purged, last_log_id: shared.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        if !planted::on(Bug::ForgetVote) {
            self.submit_and_wait(LogOp::Vote(vote.encode())).await?;
        }
        self.shared.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let mut shared = self.shared.lock();
        (shared.committed, shared.is_commit_unsaved) = (committed, committed.is_some());
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.shared.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<C>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let mut encoded = Vec::new();
        let last_index = {
            let mut shared = self.shared.lock();
            for entry in entries {
                let bytes = entry.encode();
                self.meter.log_append_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
                shared.log_size.append(entry.log_id.index, bytes.len() as u64);
                encoded.push((entry.log_id.index, bytes));
                shared.last = Some(entry.log_id);
                shared.tail_bytes += command_bytes(&entry);
                shared.tail.insert(entry.log_id.index, entry);
            }
            shared.last.map_or(0, |last| last.index)
        };
        let (shared, meter) = (self.shared.clone(), self.meter.clone());
        let begun = tokio::time::Instant::now();
        let done: Done = Box::new(move |result| {
            let result = if planted::on(Bug::IgnoreFailedAppend) { Ok(()) } else { result };
            if result.is_ok() {
                meter.log_append.record(begun.elapsed());
                let mut shared = shared.lock();
                shared.durable = shared.durable.max(last_index);
                shared.trim_tail();
            }
            callback.io_completed(result);
        });
        self.save_commit_index();
        self.engine.submit(self.group, LogOp::Append(encoded), done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |last| last.index + 1);
        {
            let mut shared = self.shared.lock();
            let mut tail = std::mem::take(&mut shared.tail);
            tail.split_off(&from);
            shared.set_tail(tail);
            shared.log_size.truncate(from);
            if shared.last.is_some_and(|end| end.index >= from) {
                shared.last = last.max(shared.purged);
            }
        }
        self.submit_and_wait(LogOp::TruncateFrom(from)).await?;
        // An append from before the truncation may have raised this until now.
        let mut shared = self.shared.lock();
        shared.durable = shared.durable.min(from.saturating_sub(1));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        {
            let mut shared = self.shared.lock();
            let tail = shared.tail.split_off(&(upto.index + 1));
            shared.set_tail(tail);
            shared.log_size.purge(upto.index);
            shared.purged = Some(upto);
            shared.last = shared.last.max(Some(upto));
        }
        self.engine.submit(self.group, LogOp::Purge(upto.index, upto.encode()), Box::new(|_| ()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory_log::MemoryLog;
    use openraft::storage::RaftLogStorageExt;

    #[tokio::test]
    async fn entries_to_replicate_never_begin_after_the_requested_index() {
        let mut log = LogStore::open(Arc::new(MemoryLog::default()), GroupId::CONTROL, Arc::default()).unwrap();
        let log_id = |index| openraft::LogId::<CommittedLeader>::new_term_index(1, index);
        let entries = (0..10).map(|index| Entry { log_id: log_id(index), payload: openraft::EntryPayload::Blank });
        log.blocking_append(entries.collect::<Vec<_>>()).await.unwrap();
        log.purge(log_id(4)).await.unwrap();
        assert_eq!(log.limited_get_log_entries(3, 8).await.unwrap().len(), 0);
        assert_eq!(log.limited_get_log_entries(5, 8).await.unwrap().len(), 3);
    }

    #[tokio::test]
    async fn a_missing_entry_to_replicate_is_an_error() {
        let engine = Arc::new(MemoryLog::default());
        let log_id = openraft::LogId::<CommittedLeader>::new_term_index(1, 5);
        let last = Entry { log_id, payload: openraft::EntryPayload::Blank };
        engine.carry_out(GroupId::CONTROL, LogOp::Append(vec![(5, last.encode())]));
        let mut log = LogStore::open(engine, GroupId::CONTROL, Arc::default()).unwrap();
        assert_eq!(log.limited_get_log_entries(4, 6).await.unwrap_err().to_string(), "log entry 4 is missing");
    }
}
