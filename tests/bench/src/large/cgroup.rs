//! A cgroup, v1 or v2, that limits the memory of a server and accounts for all its processes. Needs root.

use anyhow::{Context, Result};
use std::fs::{create_dir, read_to_string, remove_dir, write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const MOUNT: &str = "/sys/fs/cgroup";

/// A directory in a cgroup hierarchy, which is removed when it is dropped.
struct Directory(PathBuf);

impl Directory {
    fn create(parent: &Path, name: &str) -> Result<Self> {
        let path = parent.join(name);
        create_dir(&path).with_context(|| format!("creating the cgroup {}", path.display()))?;
        Ok(Self(path))
    }

    fn read(&self, file: &str) -> Result<String> {
        read_to_string(self.0.join(file)).with_context(|| format!("reading {file} of {}", self.0.display()))
    }

    fn write(&self, file: &str, value: u64) -> Result<()> {
        write(self.0.join(file), value.to_string()).with_context(|| format!("writing {file} of {}", self.0.display()))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // An empty cgroup that stays behind does no harm.
        drop(remove_dir(&self.0));
    }
}

pub(super) struct Cgroup {
    memory: Directory,
    /// The separate hierarchy that counts CPU time in v1. `None` in v2.
    cpuacct: Option<Directory>,
    limit_bytes: u64,
}

/// The directory of this process's cgroup in a v1 hierarchy. Nesting in it keeps the caller's own limits in force.
fn own_v1_cgroup(controller: &str) -> Result<PathBuf> {
    let hierarchy = Path::new(MOUNT).join(controller);
    let own = read_to_string("/proc/self/cgroup")?.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then(|| hierarchy.join(path.trim_start_matches('/')))
    });
    // A container may see only its own cgroup, mounted as the root.
    Ok(own.filter(|path| path.exists()).unwrap_or(hierarchy))
}

/// The value of a key in a file such as `memory.stat`.
fn statistic(text: &str, key: &str) -> Result<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("the cgroup does not report {key}"))?.parse()?)
}

impl Cgroup {
    pub(super) fn create(name: &str, limit_bytes: u64) -> Result<Self> {
        let name = format!("phoenixmldb-bench-{}-{name}", std::process::id());
        // The files that limit swap are missing if the kernel does not account for it, so their errors are ignored.
        if Path::new(MOUNT).join("cgroup.controllers").exists() {
            // In v2, a cgroup that has processes cannot delegate the memory controller, which rules out nesting.
            let memory = Directory::create(Path::new(MOUNT), &name)?;
            memory.write("memory.max", limit_bytes)?;
            drop(memory.write("memory.swap.max", 0));
            return Ok(Self { memory, cpuacct: None, limit_bytes });
        }
        let memory = Directory::create(&own_v1_cgroup("memory")?, &name)?;
        memory.write("memory.limit_in_bytes", limit_bytes)?;
        drop(memory.write("memory.memsw.limit_in_bytes", limit_bytes));
        let cpuacct = Directory::create(&own_v1_cgroup("cpuacct")?, &name)?;
        Ok(Self { memory, cpuacct: Some(cpuacct), limit_bytes })
    }

    pub(super) fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// The files to which a process writes its id to join the cgroup.
    pub(super) fn membership_files(&self) -> impl Iterator<Item = PathBuf> {
        std::iter::once(&self.memory).chain(&self.cpuacct).map(|directory| directory.0.join("cgroup.procs"))
    }

    /// The CPU time of all members, including those that have exited.
    pub(super) fn cpu_time(&self) -> Result<Duration> {
        Ok(match &self.cpuacct {
            Some(cpuacct) => Duration::from_nanos(cpuacct.read("cpuacct.usage")?.trim().parse()?),
            None => Duration::from_micros(statistic(&self.memory.read("cpu.stat")?, "usage_usec")?),
        })
    }

    /// Anonymous and shared memory. The page cache is left out, because it grows to the limit in any system.
    pub(super) fn memory_bytes(&self) -> Result<u64> {
        let text = self.memory.read("memory.stat")?;
        let anonymous = if self.cpuacct.is_some() { "rss" } else { "anon" };
        Ok(statistic(&text, anonymous)? + statistic(&text, "shmem")?)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        // Cached pages stay charged to a removed cgroup, so a later run would use them on top of its own limit.
        let file = if self.cpuacct.is_some() { "memory.force_empty" } else { "memory.reclaim" };
        drop(self.memory.write(file, self.limit_bytes));
    }
}
