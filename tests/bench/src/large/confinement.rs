//! Runs a server within its memory and CPU limits, and measures what all its processes use.

use super::cgroup::Cgroup;
use anyhow::{Context, Result, ensure};
use phoenixmldb_types::shell;
use std::fs::{read_dir, read_to_string};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const MEMORY_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The unit of the times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

pub(super) struct Confinement {
    /// `None`: no cgroup could be created, so memory is neither limited nor measured.
    pub(super) cgroup: Option<Cgroup>,
    /// The numbers of the cores that the server may run on.
    pub(super) cores: Vec<u32>,
}

/// Up to `count` of the cores that this process may run on.
pub(super) fn choose_cores(count: usize) -> Result<Vec<u32>> {
    let status = read_to_string("/proc/self/status")?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let mut cores = Vec::new();
    for range in list.context("the kernel does not report the allowed cores")?.trim().split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cores.extend(first.parse::<u32>()?..=last.parse()?);
    }
    Ok(cores.split_off(cores.len().saturating_sub(count)))
}

/// The CPU time of a process and of its children, running or exited, in steps of one [`TICK`].
fn family_cpu_time(pid: u32) -> Result<Duration> {
    let pid = pid.to_string();
    let mut ticks = 0;
    for entry in read_dir("/proc")?.flatten() {
        let Ok(stat) = read_to_string(entry.path().join("stat")) else { continue };
        // The name may contain anything. After it, the second field is the parent, and four times start at the twelfth.
        let fields: Vec<&str> = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace().collect();
        if entry.file_name() == pid.as_str() || fields.get(1) == Some(&pid.as_str()) {
            ticks += fields.iter().skip(11).take(4).filter_map(|field| field.parse::<u32>().ok()).sum::<u32>();
        }
    }
    Ok(TICK * ticks)
}

impl Confinement {
    /// A shell script that enters the limits and then becomes the program. A server sizes its caches and thread pools
    /// at startup, so moving it after it has started would be too late.
    pub(super) fn script(&self, program: &Path) -> String {
        let mut lines = vec!["#!/bin/sh".to_owned(), "set -e".to_owned()];
        let files = self.cgroup.iter().flat_map(Cgroup::membership_files);
        lines.extend(files.map(|file| format!("echo $$ > {}", shell::path(file))));
        let cores: Vec<String> = self.cores.iter().map(u32::to_string).collect();
        lines.push(format!("exec taskset --cpu-list {} {} \"$@\"\n", cores.join(","), shell::path(program)));
        lines.join("\n")
    }

    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.arg("-c").arg(self.script(program)).arg("sh").stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Reads files into the cgroup's page cache, where a load in the same run would have left them.
    pub(super) fn fill_page_cache(&self, directory: &Path) -> Result<()> {
        let Some(cgroup) = &self.cgroup else { return Ok(()) };
        let mut command = self.command(Path::new("sh"));
        command.args(["-c", r#"find "$1" -type f -exec cat {} + | head -c "$2""#, "sh"]);
        let status = command.arg(directory).arg(cgroup.limit_bytes().to_string()).stderr(Stdio::null()).status()?;
        ensure!(status.success(), "reading {} failed with {status}", directory.display());
        Ok(())
    }

    /// The CPU time of the server whose main process is `pid`. Only differences between readings are meaningful.
    pub(super) fn cpu_time(&self, pid: u32) -> Result<Duration> {
        self.cgroup.as_ref().map_or_else(|| family_cpu_time(pid), Cgroup::cpu_time)
    }

    /// Runs `work`, and returns its result with the server's peak memory in bytes, if that can be measured.
    pub(super) fn with_peak_memory<T>(&self, work: impl FnOnce() -> T) -> (T, Option<u64>) {
        let Some(cgroup) = &self.cgroup else { return (work(), None) };
        std::thread::scope(|scope| {
            let (running, stopped) = channel::<()>();
            let sampler = scope.spawn(move || {
                let mut peak_bytes = None;
                while stopped.recv_timeout(MEMORY_SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    peak_bytes = peak_bytes.max(cgroup.memory_bytes().ok());
                }
                peak_bytes
            });
            let result = work();
            drop(running);
            (result, sampler.join().ok().flatten())
        })
    }
}
