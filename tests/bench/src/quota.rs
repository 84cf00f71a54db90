//! Limits the CPU time of processes with cgroups, v1 or v2. Needs root.

use anyhow::{Context, Result};
use std::fs::{create_dir, remove_dir, write};
use std::path::{Path, PathBuf};

/// The time over which a quota is enforced, in microseconds. A throttled process stands still for the rest of it, so it
/// is well below the election timeout.
const PERIOD_US: u64 = 10_000;

/// A cgroup with one process. Dropping it removes the cgroup, once the process has ended.
pub(crate) struct Quota(PathBuf);

impl Quota {
    pub(crate) fn set(pid: u32, core_percent: u64) -> Result<Self> {
        let mount = Path::new("/sys/fs/cgroup");
        let is_v2 = mount.join("cgroup.controllers").exists();
        let parent = if is_v2 { mount.to_owned() } else { mount.join("cpu") };
        let path = parent.join(format!("phoenixmldb-bench-{pid}"));
        create_dir(&path).with_context(|| format!("creating the cgroup {}; run as root", path.display()))?;
        let quota = Self(path);
        let quota_us = PERIOD_US * core_percent / 100;
        let mut settings = match is_v2 {
            true => vec![("cpu.max", format!("{quota_us} {PERIOD_US}"))],
            false => vec![("cpu.cfs_period_us", PERIOD_US.to_string()), ("cpu.cfs_quota_us", quota_us.to_string())],
        };
        settings.push(("cgroup.procs", pid.to_string()));
        for (file, value) in settings {
            write(quota.0.join(file), value).with_context(|| format!("writing {file} of {}", quota.0.display()))?;
        }
        Ok(quota)
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        // An empty cgroup that stays behind does no harm.
        drop(remove_dir(&self.0));
    }
}
