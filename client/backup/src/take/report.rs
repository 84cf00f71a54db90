//! Shows a running backup in the cluster's list of operations.

use crate::job::random::random_number;
use crate::job::{Activity, JobError};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::BackupReport;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Time before each report, and the limit for its call. A backup that ends sooner is never listed.
const INTERVAL: Duration = Duration::from_secs(1);

fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Failures are ignored, because a backup does not depend on being listed.
async fn send(client: &Client, report: BackupReport) {
    drop(timeout(INTERVAL, Box::pin(client.report_backup(report))).await);
}

async fn keep_reporting(client: Client, activity: Activity, id: u32, begun: Instant) {
    let count = |volumes: usize| u32::try_from(volumes).unwrap_or(u32::MAX);
    for sequence in 1..u64::MAX {
        tokio::time::sleep(INTERVAL).await;
        let volumes = activity.volumes();
        let report = BackupReport {
            id,
            sequence,
            running_ms: elapsed_ms(begun),
            idle_ms: elapsed_ms(activity.advanced_at().max(begun)),
            documents: activity.documents(),
            volumes: count(volumes.all),
            finished_volumes: count(volumes.finished),
            stalled_node: volumes.stalled_node.unwrap_or_default(),
            ..BackupReport::default()
        };
        send(&client, report).await;
    }
}

/// Reports the backup while it runs, from a task of its own, because the backup may block its thread.
pub(super) async fn reported<T>(
    client: &Client,
    activity: &Activity,
    backup: impl Future<Output = Result<T, JobError>>,
) -> Result<T, JobError> {
    let (id, begun) = (random_number()? as u32, Instant::now());
    let mut reports = JoinSet::new();
    reports.spawn(keep_reporting(client.clone(), activity.clone(), id, begun));
    let taken = backup.await;
    drop(reports);
    if begun.elapsed() >= INTERVAL {
        send(client, BackupReport { id, sequence: u64::MAX, has_ended: true, ..BackupReport::default() }).await;
    }
    taken
}
