//! A log engine in memory, for tests and the simulation.

use crate::log_engine::{Done, LogEngine, LogHead, LogLoss, LogOp};
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};

/// Everything is durable at once.
#[derive(Default)]
pub struct MemoryLog {
    groups: Mutex<BTreeMap<GroupId, MemoryGroup>>,
    /// Groups with smaller numbers may have lost writes.
    lost_below: AtomicU32,
}

#[derive(Clone, Default)]
struct MemoryGroup {
    head: LogHead,
    entries: BTreeMap<u64, Bytes>,
    has_recovered: bool,
}

impl MemoryLog {
    pub(crate) fn carry_out(&self, id: GroupId, op: LogOp) {
        let mut groups = self.groups.lock();
        let group = groups.entry(id).or_default();
        match op {
            LogOp::Append(entries) => group.entries.extend(entries),
            LogOp::Vote(vote) => group.head.vote = Some(vote),
            LogOp::Committed(committed) => group.head.committed = Some(committed),
            LogOp::TruncateFrom(index) => drop(group.entries.split_off(&index)),
            LogOp::Purge(index, marker) => {
                group.entries = group.entries.split_off(&(index + 1));
                group.head.purged = Some(marker);
            }
            LogOp::Discard(end) => {
                let vote = group.head.vote.take();
                *group = MemoryGroup { has_recovered: group.has_recovered, ..MemoryGroup::default() };
                (group.head.vote, group.head.catch_up_to) = (vote, Some(end));
            }
            LogOp::CatchUpTo(end) => group.head.catch_up_to = Some(end),
            LogOp::ExemptFromLoss => self.lost_below.store(id.0, Ordering::Relaxed),
            LogOp::Recovered(end) => {
                group.has_recovered = true;
                group.head.committed = None;
                group.head.catch_up_to = end.or(group.head.catch_up_to.take());
            }
        }
    }

    /// Loses all votes, and the last `entries` entries of every group. `None` loses everything.
    #[cfg(feature = "testing")]
    pub(crate) fn lose_writes(&self, entries: Option<u64>) {
        self.lost_below.store(u32::MAX, Ordering::Relaxed);
        let mut groups = self.groups.lock();
        let Some(entries) = entries else { return groups.clear() };
        for group in groups.values_mut() {
            let end = group.entries.last_key_value().map_or(0, |(index, _)| index + 1);
            group.entries.split_off(&end.saturating_sub(entries));
            group.head.vote = None;
            group.has_recovered = false;
        }
    }

    #[cfg(feature = "testing")]
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.groups.lock().keys().copied().collect()
    }

    /// An independent copy of all logs.
    #[cfg(feature = "testing")]
    pub(crate) fn copy(&self) -> Self {
        let lost_below = AtomicU32::new(self.lost_below.load(Ordering::Relaxed));
        Self { groups: Mutex::new(self.groups.lock().clone()), lost_below }
    }
}

impl LogEngine for MemoryLog {
    fn head(&self, group: GroupId) -> io::Result<LogHead> {
        let groups = self.groups.lock();
        let loss = (group.0 < self.lost_below.load(Ordering::Relaxed)).then_some(LogLoss::Unresolved);
        let Some(group) = groups.get(&group) else { return Ok(LogHead { loss, ..LogHead::default() }) };
        let last = group.entries.last_key_value().map(|(index, entry)| (*index, entry.clone()));
        Ok(LogHead { last, loss: loss.filter(|_| !group.has_recovered), ..group.head.clone() })
    }

    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>> {
        let groups = self.groups.lock();
        let Some(group) = groups.get(&group) else { return Ok(Vec::new()) };
        Ok(group.entries.range(from..to).map(|(index, entry)| (*index, entry.clone())).collect())
    }

    fn submit(&self, group: GroupId, op: LogOp, done: Done) {
        self.carry_out(group, op);
        done(Ok(()));
    }
}
