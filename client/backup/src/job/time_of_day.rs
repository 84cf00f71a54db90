//! Guards `--at TIME` against a database whose clocks are all wrong in the same way, which the cluster cannot notice.

use crate::job::{Cause, JobError};
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::time::Duration;

/// Largest difference between this machine's clock and the database's time that is tolerated, in milliseconds: more than
/// failovers of the timestamp oracle and a slow response add.
const DIFFERENCE_MS_MAX: u64 = 30_000;

/// Age up to which a time is assumed to come from this machine's clock, in milliseconds. An older one is more
/// likely to come from `history` or a calendar.
const RECENT_MS: u64 = 3_600_000;

/// Longest wait for the database's time, in milliseconds. Stale reads must work without the timestamp oracle.
const WAIT_MS_MAX: u64 = 2_000;

/// The time of day of a timestamp that has been issued, in milliseconds since 1970. After a clock was wrong, timestamps can be
/// far in the future for a long time.
pub(crate) fn real_time_ms(timestamp: u64) -> u64 {
    let local_ms = SystemClock.wall_ms();
    Some(Timestamp(timestamp).ms()).filter(|ms| *ms <= local_ms + DIFFERENCE_MS_MAX).unwrap_or(local_ms)
}

/// The time of a timestamp, in UTC.
pub(crate) fn time(timestamp: u64) -> String {
    let ms = i64::try_from(Timestamp(timestamp).ms()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| format!("{ms} ms"), |time| time.to_string())
}

/// Error: `at` is a recent time of day, and this machine and the database disagree about the current time.
#[phoenixmldb_types::boxed]
pub async fn check_clocks(client: &Client, at: Option<u64>) -> Result<(), JobError> {
    let local_ms = SystemClock.wall_ms();
    if !at.map(Timestamp).is_some_and(|at| at.is_time_of_day() && at.ms().abs_diff(local_ms) <= RECENT_MS) {
        return Ok(());
    }
    let begin = Box::pin(client.begin(TransactionOptions { read_only: true, ..TransactionOptions::default() }));
    // The read itself reports why the cluster is unavailable.
    let Ok(Ok(txn)) = tokio::time::timeout(Duration::from_millis(WAIT_MS_MAX), begin).await else { return Ok(()) };
    let database_ms = Timestamp(txn.info().start_timestamp).ms();
    // The transaction holds no locks, and expires if the rollback fails.
    drop(txn.rollback().await);
    compare(local_ms, database_ms)
}

fn compare(local_ms: u64, database_ms: u64) -> Result<(), JobError> {
    let difference_ms = local_ms.abs_diff(database_ms);
    if difference_ms <= DIFFERENCE_MS_MAX {
        return Ok(());
    }
    let direction = if database_ms > local_ms { "ahead of" } else { "behind" };
    let why = format!(
        "the time of the database is {} s {direction} this machine's clock, so a time of day does not identify a snapshot",
        difference_ms / 1_000
    );
    Err(JobError::new(Cause::Failed, why)
        .next("pass a version instead of a time, and check the clocks: phoenixmldb-cluster status"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_refused_if_the_clocks_disagree() {
        let local_ms = 1_800_000_000_000;
        assert!(compare(local_ms, local_ms + 3_000).is_ok());
        assert!(compare(local_ms, local_ms + 60_000).is_err());
        assert!(compare(local_ms, local_ms - 60_000).is_err());
    }
}
