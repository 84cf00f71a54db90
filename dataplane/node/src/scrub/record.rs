//! What the scrub remembers across restarts, and the decisions that depend on it. Pure: the time is a parameter.

use crate::limits::{SCRUB_NOTICE_MS, SCRUB_REMEMBERED_REPAIRS_MAX, SCRUB_REPAIR_WINDOW_MS, SCRUB_REPAIRS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Where a pass continues.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Position {
    /// At a key of the column family with this place in `Cf::ALL`.
    Tables { family: usize, key: Vec<u8> },
    /// At the first shard with at least this number.
    Shards { from: u32 },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Repair {
    /// When it began or, once it is complete, when it ended.
    pub(super) at_ms: u64,
    pub(super) finding: String,
    /// Whether it replaces the whole database.
    pub(super) is_whole: bool,
    pub(super) is_complete: bool,
}

/// The content of `scrub.json`. Times are milliseconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// When the last pass ended, or the node first started.
    pub(super) ended_ms: u64,
    /// Where the running pass continues; `None` between passes.
    pub(super) position: Option<Position>,
    /// The shards whose replica here is said to differ from the majority.
    pub(super) suspects: BTreeSet<u32>,
    /// The latest repairs, oldest first.
    pub(super) repairs: Vec<Repair>,
}

impl Record {
    /// Where to continue, if a pass is running or due.
    pub(super) fn next(&self, interval_ms: u64, now_ms: u64) -> Option<Position> {
        // A time far in the future comes from a clock that was wrong, and must not postpone the pass.
        let is_due = now_ms.abs_diff(self.ended_ms) >= interval_ms;
        let first = || is_due.then(|| Position::Tables { family: 0, key: Vec::new() });
        self.position.clone().or_else(first).filter(|_| interval_ms > 0)
    }

    /// Checks that the same repair has not been needed so often that the hardware must be failing. `difference` is the
    /// finding of a repair of single replicas, of which one incident can cause many; `None` for the whole database.
    pub(super) fn check_budget(&self, difference: Option<&str>, now_ms: u64) -> Result<(), String> {
        let is_same = |repair: &&Repair| difference.map_or(repair.is_whole, |finding| repair.finding == finding);
        let is_recent = |repair: &&Repair| now_ms.abs_diff(repair.at_ms) < SCRUB_REPAIR_WINDOW_MS;
        let recent = self.repairs.iter().filter(is_same).filter(is_recent).count();
        match recent < SCRUB_REPAIRS_MAX {
            true => Ok(()),
            false => Err(format!("the node was repaired {recent} times within a week, so its disk may be failing")),
        }
    }

    pub(super) fn begin_repair(&mut self, finding: String, is_whole: bool, now_ms: u64) {
        // Whoever waits for the database to be replaced would otherwise never hear of it.
        let is_whole = is_whole || self.running_repair().is_some_and(|running| running.is_whole);
        self.repairs.push(Repair { at_ms: now_ms, finding, is_whole, is_complete: false });
        self.repairs.drain(..self.repairs.len().saturating_sub(SCRUB_REMEMBERED_REPAIRS_MAX));
    }

    pub(super) fn running_repair(&self) -> Option<&Repair> {
        self.repairs.last().filter(|repair| !repair.is_complete)
    }

    pub(super) fn complete_repair(&mut self, now_ms: u64) {
        if let Some(repair) = self.repairs.last_mut() {
            repair.at_ms = now_ms;
            repair.is_complete = true;
        }
    }

    /// The finding of a repair that ended recently.
    pub(super) fn notice(&self, now_ms: u64) -> Option<&str> {
        let is_recent = |repair: &&Repair| repair.is_complete && now_ms.abs_diff(repair.at_ms) < SCRUB_NOTICE_MS;
        self.repairs.last().filter(is_recent).map(|repair| repair.finding.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn a_pass_is_due_after_the_interval_and_resumes_where_it_stopped() {
        let mut record = Record { ended_ms: 10 * DAY_MS, ..Record::default() };
        let due =
            [10 * DAY_MS - 1, 11 * DAY_MS - 1, 11 * DAY_MS, DAY_MS].map(|now_ms| record.next(DAY_MS, now_ms).is_some());
        assert_eq!(due, [false, false, true, true]);
        record.position = Some(Position::Shards { from: 3 });
        assert_eq!(record.next(DAY_MS, 10 * DAY_MS), record.position);
        assert_eq!(record.next(0, 20 * DAY_MS), None, "the scrub is off");
    }

    #[test]
    fn a_failing_disk_is_not_repaired_endlessly() {
        let mut record = Record::default();
        for day in 0..3 {
            assert_eq!(record.check_budget(None, day * DAY_MS), Ok(()));
            record.begin_repair("checksum mismatch".to_owned(), true, day * DAY_MS);
        }
        assert!(record.check_budget(None, 7 * DAY_MS - 1).unwrap_err().contains("3 times"));
        assert_eq!(record.check_budget(None, 7 * DAY_MS), Ok(()));
    }

    #[test]
    fn replicas_that_differ_one_after_the_other_are_all_repaired() {
        let mut record = Record::default();
        for finding in ["shard 1", "shard 2", "shard 3", "shard 4", "shard 1", "shard 1"] {
            assert_eq!(record.check_budget(Some(finding), 0), Ok(()));
            record.begin_repair(finding.to_owned(), false, 0);
        }
        assert!(record.check_budget(Some("shard 1"), 0).is_err() && record.check_budget(None, 0).is_ok());
    }

    #[test]
    fn a_repair_is_mentioned_for_a_day_after_it_has_ended() {
        let mut record = Record::default();
        record.begin_repair("checksum mismatch".to_owned(), true, 0);
        assert_eq!(record.notice(1), None);
        record.complete_repair(DAY_MS);
        assert_eq!([record.notice(2 * DAY_MS - 1), record.notice(2 * DAY_MS)], [Some("checksum mismatch"), None]);
    }

    #[test]
    fn the_stored_form_stays_readable() {
        let stored = r#"{"ended_ms":5,"position":{"tables":{"family":2,"key":[0,7]}},"suspects":[3],
            "repairs":[{"at_ms":4,"finding":"x","is_whole":true,"is_complete":false}]}"#;
        let mut expected = Record { ended_ms: 5, suspects: [3].into(), ..Record::default() };
        expected.position = Some(Position::Tables { family: 2, key: vec![0, 7] });
        expected.begin_repair("x".to_owned(), true, 4);
        assert_eq!(serde_json::from_str::<Record>(stored).unwrap(), expected);
    }
}
