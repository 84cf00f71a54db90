//! Describes the machine of a run, and measures the CPU time of processes. Reads `/proc`.

use anyhow::{Context, Result};
use phoenixmldb_local::sibling;
use phoenixmldb_types::clock::{Clock, SystemClock};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{File, read_to_string};
use std::io::{Seek, SeekFrom, Write};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::time::Instant;

/// A server is idle once it uses less than a twentieth of a core for this long. Its background work begins once a second.
const IDLE_WINDOW: Duration = Duration::from_millis(1_200);

/// What the results depend on.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// CPU cores that this process may use.
    pub(crate) cores: usize,
    pub(crate) cpu: String,
    pub(crate) kernel: String,
    /// The commit that the measured server reports, which need not be that of the checkout.
    pub(crate) commit: String,
    /// Median time to write 4 KiB to the disk and call `fdatasync`, in microseconds.
    pub(crate) fdatasync_us: u64,
    /// Load average of the last minute, at the end of the run.
    pub(crate) load_average: String,
}

/// Unit of the times in `/proc/PID/stat`, in microseconds. The kernel reports 100 ticks a second on every platform.
const TICK_US: u64 = 10_000;

/// Number of writes that measure the disk.
const SYNCS: usize = 101;

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cores, cpu, kernel, commit, fdatasync_us, load_average } = self;
        write!(
            f,
            "{cores} cores of {cpu}, Linux {kernel}, fdatasync {fdatasync_us} us, load {load_average}, commit {commit}"
        )
    }
}

/// Describes the machine. `folder` is on the disk that the systems used.
pub(crate) fn describe(folder: &Path) -> Result<Machine> {
    let cpuinfo = read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpuinfo.lines().find_map(|line| line.strip_prefix("model name"));
    let kernel = read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let load = read_to_string("/proc/loadavg").unwrap_or_default();
    Ok(Machine {
        cores: std::thread::available_parallelism().map_or(0, usize::from),
        cpu: model.unwrap_or_default().trim_matches([' ', '\t', ':']).to_owned(),
        kernel: kernel.trim().to_owned(),
        commit: server_commit().unwrap_or_default(),
        fdatasync_us: fdatasync_us(folder).context("writing to the disk")?,
        load_average: load.split(' ').next().unwrap_or_default().to_owned(),
    })
}

fn server_commit() -> Option<String> {
    commit_of(&sibling("phoenixmldb-server").ok()?)
}

pub(crate) fn commit_of(server: &Path) -> Option<String> {
    let output = Command::new(server).arg("--version").output().ok()?;
    let version = String::from_utf8(output.stdout).ok()?;
    let (_, rest) = version.split_once("(commit ")?;
    let (commit, _) = rest.split_once([',', ')'])?;
    Some(commit.to_owned())
}

fn fdatasync_us(folder: &Path) -> std::io::Result<u64> {
    let mut file = File::create(folder.join("fdatasync"))?;
    let mut took = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        let begun = SystemClock.monotonic();
        // Overwrites the same block, so that only the disk is measured. A growing file, like our log, also waits for
        // the file system.
        file.seek(SeekFrom::Start(0))?;
        file.write_all(&[7; 4096])?;
        file.sync_data()?;
        took.push(SystemClock.monotonic().saturating_sub(begun).as_micros());
    }
    took.sort_unstable();
    Ok(u64::try_from(took[SYNCS / 2]).unwrap_or(u64::MAX))
}

/// The most memory that one of the processes has used so far, in bytes.
pub(crate) fn memory_bytes(pids: impl Iterator<Item = u32>) -> u64 {
    let peak = |pid: u32| {
        let status = read_to_string(format!("/proc/{pid}/status")).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? << 10)
    };
    pids.filter_map(peak).max().unwrap_or(0)
}

fn process_cpu_us(pid: &str) -> Result<u64> {
    let path = format!("/proc/{pid}/stat");
    let stat = read_to_string(&path).with_context(|| format!("{path}: the process has ended"))?;
    // After the name, which may contain anything, come the state, nine other fields, then user and system time.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
    let ticks: Vec<u64> = fields.skip(11).take(2).filter_map(|field| field.parse().ok()).collect();
    Ok(ticks.iter().sum::<u64>() * TICK_US)
}

/// CPU time that processes have used, in microseconds. Error: one of them has ended.
pub(crate) fn cpu_us(pids: &[u32]) -> Result<u64> {
    pids.iter().map(|pid| process_cpu_us(&pid.to_string())).sum()
}

/// CPU time that this process has used, in microseconds.
pub(crate) fn own_cpu_us() -> Result<u64> {
    process_cpu_us("self")
}

/// Returns whether a server has finished its background work within `timeout`.
pub(crate) fn wait_until_idle(timeout: Duration, mut cpu_time: impl FnMut() -> Result<Duration>) -> Result<bool> {
    let started = Instant::now();
    while started.elapsed() < timeout {
        let before = cpu_time()?;
        std::thread::sleep(IDLE_WINDOW);
        if cpu_time()?.saturating_sub(before) < IDLE_WINDOW / 20 {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cpu_time_of_a_process_grows() {
        let before = own_cpu_us().unwrap();
        let mut sum = 0u64;
        while own_cpu_us().unwrap() < before + 2 * TICK_US {
            sum = (0..1_000_000u64).fold(sum, |sum, number| sum.wrapping_mul(31).wrapping_add(number));
        }
        assert_eq!(cpu_us(&[std::process::id()]).unwrap() / TICK_US, own_cpu_us().unwrap() / TICK_US, "{sum}");
    }
}
