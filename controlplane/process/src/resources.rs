//! What this process uses of its machine: processor, memory, disk. Only Linux provides these figures; elsewhere they
//! are zero.

use crate::disk_monitor::measure_disk;
use parking_lot::Mutex;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct ResourceProbe {
    /// A folder on the disk that is measured.
    folder: PathBuf,
    /// The last measurement: its time, and the processor time until then.
    last: Mutex<Option<(Instant, Duration)>>,
}

/// Positions of user and system time in `/proc/self/stat`, counted from 0 behind the name of the process.
const STAT_TIMES: [usize; 2] = [11, 12];

/// The processor time of the process, from `/proc/self/stat`. The name in it may contain anything, and ends at the last
/// parenthesis.
fn processor_time(stat: &str, ticks_per_s: u64) -> Option<Duration> {
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = STAT_TIMES.iter().map(|&field| fields.get(field)?.parse::<u64>().ok()).sum::<Option<u64>>()?;
    Some(Duration::from_millis(ticks * 1000 / ticks_per_s.max(1)))
}

/// The resident memory of the process in bytes, from `/proc/self/statm`.
fn resident(statm: &str, page_bytes: u64) -> Option<u64> {
    Some(statm.split_whitespace().nth(1)?.parse::<u64>().ok()? * page_bytes)
}

impl ResourceProbe {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), last: Mutex::new(None) }
    }

    /// Adds the figures to `load`. Processor time counts since the last call, in percent of one core.
    pub(crate) fn fill(&self, load: &mut NodeLoad) {
        let read = |path: &str| fs_err::read_to_string(path).unwrap_or_default();
        if let Some(used) = processor_time(&read("/proc/self/stat"), rustix::param::clock_ticks_per_second()) {
            let now = Instant::now();
            let before = self.last.lock().replace((now, used));
            if let Some((at, earlier)) = before.filter(|(at, _)| *at < now) {
                load.cpu_percent = used.saturating_sub(earlier).as_secs_f64() / (now - at).as_secs_f64() * 100.0;
            }
        }
        load.memory_bytes = resident(&read("/proc/self/statm"), rustix::param::page_size() as u64).unwrap_or(0);
        measure_disk(&self.folder, load);
        // Last, because the receiver compares this time with its own clock.
        load.wall_ms = SystemClock.wall_ms();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_of_the_kernel_are_read() {
        let stat = "17 (a) b) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 30 0 1 2 3";
        assert_eq!(processor_time(stat, 100), Some(Duration::from_secs(3)));
        assert_eq!(processor_time("nonsense", 100), None);
        assert_eq!(resident("9000 1234 5 6 0 7 0", 4096), Some(1234 * 4096));
    }

    #[tokio::test]
    async fn this_process_uses_memory_and_disk() {
        let system = ResourceProbe::new(Path::new("/"));
        let mut load = NodeLoad::default();
        system.fill(&mut load);
        assert_eq!(load.cpu_percent, 0.0, "nothing to compare with yet");
        assert!(load.memory_bytes > 1 << 20, "{load:?}");
        assert!(load.disk_total_bytes >= load.disk_used_bytes && load.disk_used_bytes > 0, "{load:?}");
        assert!(load.disk_total_bytes >= load.disk_used_bytes + load.disk_free_bytes, "{load:?}");
        assert!(load.wall_ms > 0, "{load:?}");
    }
}
