//! Watches the free space of the node's disk: makes the node read-only in time, manages the ballast, and keeps the Raft
//! logs within their budget. Its thread also runs the probe that notices a hung disk.

use crate::ballast::Ballast;
use crate::disk_probe::DiskProbe;
use phoenixmldb_controller::disk_space::{is_disk_exhausted, is_disk_full, reserve};
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_raft::disk_calls::timed;
use phoenixmldb_raft::host::DiskSpace;
use phoenixmldb_raft::{Groups, LogBudget, Ticker};
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Shortest time between two measurements of the free space, in milliseconds: an import can fill the reserve of a small
/// disk in a fraction of a second.
const MEASURE_INTERVAL_MS_MIN: u64 = 50;

/// Longest time between two measurements, in milliseconds: another program can allocate any amount of space at once.
const MEASURE_INTERVAL_MS_MAX: u64 = 1_000;

/// The fastest that a disk is expected to fill, in bytes per millisecond: the write rate of a fast SSD.
const FILL_BYTES_PER_MS_MAX: u64 = 4_000_000;

/// Time between two rounds of log trimming, in milliseconds: enough for the snapshots that a round requests.
const TRIM_INTERVAL_MS: u64 = 500;

/// Frees space for the files that a starting node writes, if its disk is full. Call it before the first write.
pub(crate) fn make_room_to_start(folder: &Path) {
    if let Some(disk) = DiskSpace::of(folder)
        && let Err(error) = Ballast::of(folder).release_for_start(disk)
    {
        tracing::warn!(%error, "the disk is full, and the space reserved for starting cannot be released");
    }
}

/// Adds the size and use of the disk to `load`. Released ballast counts as used.
pub(crate) fn measure_disk(folder: &Path, load: &mut NodeLoad) {
    let Ok(stats) = timed(|| rustix::fs::statvfs(folder)) else { return };
    let disk = DiskSpace { total_bytes: stats.f_blocks * stats.f_frsize, free_bytes: stats.f_bavail * stats.f_frsize };
    let released_bytes = Ballast::of(folder).released_bytes(disk).min(disk.free_bytes);
    load.disk_total_bytes = disk.total_bytes;
    load.disk_used_bytes = stats.f_blocks.saturating_sub(stats.f_bfree) * stats.f_frsize + released_bytes;
    load.disk_free_bytes = disk.free_bytes - released_bytes;
}

/// Watches the disk of the data directory `folder` until the groups are dropped. The first measurement is taken before
/// this returns, so that a node on a full disk is read-only from the start.
pub(crate) fn start(folder: &Path, groups: &Arc<Groups>) -> io::Result<()> {
    let mut monitor = Monitor { folder: folder.to_owned(), ballast: Some(Ballast::of(folder)) };
    let mut pause = monitor.check(groups);
    let ticker = groups.ticker();
    let trimmed = folder.to_owned();
    let trim = move |groups| trim_logs(trimmed.clone(), groups, ticker);
    groups.config().runtime.spawn(groups.incidents().supervise("log trimming", Arc::downgrade(groups), trim));
    let groups = Arc::downgrade(groups);
    let mut probe = DiskProbe::new(folder);
    // Resizing the ballast blocks, and a busy runtime must not delay a measurement.
    std::thread::Builder::new().name("disk-monitor".to_owned()).spawn(move || {
        loop {
            std::thread::sleep(pause);
            let Some(groups) = groups.upgrade() else { return };
            pause = monitor.check(&groups);
            let log_syncs = groups.log_metrics().sync.count();
            // A stopping process must not wait for a probe.
            drop(groups);
            probe.run(SystemClock.monotonic(), log_syncs);
        }
    })?;
    Ok(())
}

struct Monitor {
    folder: PathBuf,
    /// `None` once the file system has proved unable to hold one.
    ballast: Option<Ballast>,
}

/// The time until the next measurement, in which the free space cannot fall to the reserve.
fn measuring_pause(load: &NodeLoad) -> Duration {
    let spare_bytes = load.disk_free_bytes.saturating_sub(reserve(load.disk_total_bytes));
    Duration::from_millis((spare_bytes / FILL_BYTES_PER_MS_MAX).clamp(MEASURE_INTERVAL_MS_MIN, MEASURE_INTERVAL_MS_MAX))
}

impl Monitor {
    /// Returns the time until the next check.
    fn check(&mut self, groups: &Groups) -> Duration {
        let mut load = NodeLoad { wall_ms: SystemClock.wall_ms(), ..NodeLoad::default() };
        measure_disk(&self.folder, &mut load);
        groups.set_disk_full(is_disk_full(&load, groups.is_disk_full()), is_disk_exhausted(&load));
        if load.disk_total_bytes > 0 {
            groups.set_spare_disk_bytes(load.disk_free_bytes.saturating_sub(reserve(load.disk_total_bytes)));
        }
        if let Some(ballast) = &self.ballast
            && let Some(disk) = DiskSpace::of(&self.folder)
            && let Err(error) = ballast.adjust(disk)
            && error.kind() != io::ErrorKind::StorageFull
        {
            tracing::warn!(%error, "cannot reserve disk space: this node may be unable to start on a full disk");
            self.ballast = None;
        }
        measuring_pause(&load)
    }
}

async fn trim_logs(folder: PathBuf, groups: Weak<Groups>, ticker: Ticker) {
    loop {
        ticker.tick(TRIM_INTERVAL_MS).await;
        let Some(groups) = groups.upgrade() else { return };
        if let Some(disk) = DiskSpace::of(&folder) {
            groups.trim_logs(LogBudget::new(disk, reserve(disk.total_bytes))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_measured_more_often_as_it_fills() {
        let total_bytes = 100_000_000_000;
        let pause_ms = |disk_free_bytes| {
            measuring_pause(&NodeLoad { disk_total_bytes: total_bytes, disk_free_bytes, ..NodeLoad::default() })
                .as_millis()
        };
        let reserved = reserve(total_bytes);
        assert_eq!(
            [total_bytes, reserved + 2_000_000_000, reserved + 1_000_000, 0].map(pause_ms),
            [1_000, 500, 50, 50]
        );
    }
}
