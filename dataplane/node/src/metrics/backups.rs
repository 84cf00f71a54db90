//! The backups that have lately reported to this node. Its heartbeats carry them to the list of operations.

use parking_lot::Mutex;
use phoenixmldb_proto::v1::BackupReport;
use std::collections::VecDeque;
use tokio::time::Instant;

/// For how long a report is kept, in milliseconds: a command sends several in that time, so it has been killed if none follows.
const REPORT_LIFETIME_MS: u64 = 15_000;

/// Reports that a node keeps, in backups: more than run at once.
const REPORTS_MAX: usize = 16;

/// The last report of each backup and when it arrived, the newest first.
#[derive(Debug, Default)]
pub(crate) struct BackupReports(Mutex<VecDeque<(BackupReport, Instant)>>);

impl BackupReports {
    pub(crate) fn record(&self, report: BackupReport, now: Instant) {
        let mut reports = self.0.lock();
        if reports.iter().any(|(known, _)| known.id == report.id && known.sequence > report.sequence) {
            return;
        }
        reports.retain(|(known, _)| known.id != report.id);
        reports.push_front((report, now));
        reports.truncate(REPORTS_MAX);
    }

    /// Dates the reports by the clock of this node, because that of a command may be wrong.
    pub(crate) fn current(&self, now: Instant, wall_ms: u64) -> Vec<BackupReport> {
        let dated = |(report, arrived): &(BackupReport, Instant)| {
            let age_ms = u64::try_from((now - *arrived).as_millis()).ok().filter(|ms| *ms < REPORT_LIFETIME_MS)?;
            Some(BackupReport {
                since_ms: wall_ms.saturating_sub(report.running_ms.saturating_add(age_ms)),
                ..report.clone()
            })
        };
        self.0.lock().iter().filter_map(dated).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn reports_are_bounded_and_lapse_when_their_command_is_gone() {
        let (reports, now) = (BackupReports::default(), Instant::now());
        (0..100).for_each(|id| reports.record(BackupReport { id, sequence: 2, ..BackupReport::default() }, now));
        reports.record(BackupReport { id: 99, sequence: 1, ..BackupReport::default() }, now);
        let current = reports.current(now, 0);
        assert_eq!((current.len(), current[0].id, current[0].sequence), (REPORTS_MAX, 99, 2));
        assert!(reports.current(now + Duration::from_millis(REPORT_LIFETIME_MS), 0).is_empty());
    }
}
