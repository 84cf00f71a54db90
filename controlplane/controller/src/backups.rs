//! The running backups. Their commands report to any data node, whose heartbeats carry the reports. Pure.

use crate::heartbeats::Heartbeats;
use phoenixmldb_proto::admin::OperationView;
use phoenixmldb_proto::states::{OperationKind, OperationStatus};
use phoenixmldb_proto::v1::BackupReport;
use phoenixmldb_state::ClusterState;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time without progress after which a backup is shown as waiting, in milliseconds: longer than a failover or the sync of a volume.
const IDLE_MS_MAX: u64 = 15_000;

fn view(report: &BackupReport) -> OperationView {
    let waits_for = match report.stalled_node.as_str() {
        "" if report.idle_ms < IDLE_MS_MAX => String::new(),
        "" => "it makes no progress, so the pin of its snapshot is not renewed".to_owned(),
        node => format!("{node} makes no progress with its volume"),
    };
    let status = if waits_for.is_empty() { OperationStatus::Running } else { OperationStatus::Waiting };
    let documents = u32::try_from(report.documents).unwrap_or(u32::MAX);
    OperationView {
        id: format!("{}-{:08x}", OperationKind::Backup, report.id),
        kind: OperationKind::Backup.to_string(),
        state: status.to_string(),
        since_ms: report.since_ms,
        done: if report.volumes == 0 { documents } else { report.finished_volumes },
        all: report.volumes,
        waits_for,
        warning: format!("started by {}", report.holder),
        ..OperationView::default()
    }
}

/// One operation for each backup whose newest report does not say that it has ended.
pub(crate) fn views(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> Vec<OperationView> {
    let current = state.nodes.keys().filter_map(|node| heartbeats.current(node, now));
    let mut reports = Vec::from_iter(current.flat_map(|last| &last.backups));
    reports.sort_by_key(|report| report.sequence);
    let newest: BTreeMap<u32, &BackupReport> = reports.into_iter().map(|report| (report.id, report)).collect();
    newest.into_values().filter(|report| !report.has_ended).map(view).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use crate::heartbeats::Heartbeat;

    #[test]
    fn the_newest_report_of_any_node_describes_a_backup() {
        let state = cluster();
        let seen = |reports: [BackupReport; 2]| {
            let mut heartbeats = Heartbeats::since(Duration::ZERO);
            for (node, report) in state.nodes.keys().zip(reports) {
                heartbeats.record(node.clone(), Heartbeat { backups: vec![report], ..Heartbeat::default() });
            }
            let line =
                |one: OperationView| format!("{} {} {}/{} {}", one.id, one.state, one.done, one.all, one.waits_for);
            Vec::from_iter(views(&state, &heartbeats, Duration::ZERO).into_iter().map(line))
        };
        let first = BackupReport { id: 0xab, sequence: 1, documents: 70, ..BackupReport::default() };
        let later = BackupReport { sequence: 2, volumes: 4, finished_volumes: 3, ..first.clone() };
        let stalled = BackupReport { stalled_node: "node2".into(), ..later.clone() };
        assert_eq!(
            seen([stalled, first.clone()]),
            ["backup-000000ab waiting 3/4 node2 makes no progress with its volume"]
        );
        let other = BackupReport { id: 0xac, ..first.clone() };
        assert_eq!(seen([later.clone(), other]), ["backup-000000ab running 3/4 ", "backup-000000ac running 70/0 "]);
        assert_eq!(seen([BackupReport { has_ended: true, ..later }, first]), [""; 0]);
    }
}
