//! What this process uses of its machine: processor, memory, disk. Only Linux provides these figures; elsewhere they
//! are zero.

use crate::disk_monitor::measure_disk;
use parking_lot::Mutex;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_types::clock::{Clock, SystemClock};
use procfs_core::FromRead;
use procfs_core::process::{Stat, StatM};
use rustix::param::{clock_ticks_per_second, page_size};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct ResourceProbe {
    /// A folder on the disk that is measured.
    folder: PathBuf,
    /// The last measurement: its time, and the processor time until then.
    last: Mutex<Option<(Instant, Duration)>>,
}

impl ResourceProbe {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), last: Mutex::new(None) }
    }

    /// Adds the figures to `load`. Processor time counts since the last call, in percent of one core.
    pub(crate) fn fill(&self, load: &mut NodeLoad) {
        if let Ok(stat) = Stat::from_file("/proc/self/stat") {
            let used = Duration::from_millis((stat.utime + stat.stime) * 1000 / clock_ticks_per_second().max(1));
            let now = Instant::now();
            let before = self.last.lock().replace((now, used));
            if let Some((at, earlier)) = before.filter(|(at, _)| *at < now) {
                load.cpu_percent = used.saturating_sub(earlier).as_secs_f64() / (now - at).as_secs_f64() * 100.0;
            }
        }
        load.memory_bytes = StatM::from_file("/proc/self/statm").map_or(0, |pages| pages.resident * page_size() as u64);
        measure_disk(&self.folder, load);
        // Last, because the receiver compares this time with its own clock.
        load.wall_ms = SystemClock.wall_ms();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn this_process_uses_memory_and_disk() {
        let system = ResourceProbe::new(Path::new("/"));
        let mut load = NodeLoad::default();
        system.fill(&mut load);
        assert_eq!(load.cpu_percent, 0.0, "nothing to compare with yet");
        assert!(system.last.lock().is_some(), "the processor time was read");
        assert!(load.memory_bytes > 1 << 20, "{load:?}");
        assert!(load.disk_total_bytes >= load.disk_used_bytes && load.disk_used_bytes > 0, "{load:?}");
        assert!(load.disk_total_bytes >= load.disk_used_bytes + load.disk_free_bytes, "{load:?}");
        assert!(load.wall_ms > 0, "{load:?}");
    }
}
