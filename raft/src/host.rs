//! The memory and disk space available to this process. Buffers of the Raft log and of the document database are sized
//! from them.

use crate::limits::{
    DISK_PER_WRITE_BUFFER_BYTES, MEMORY_PER_WRITE_BUFFER_BYTES, WRITE_BUFFER_BYTES_MAX, WRITE_BUFFER_BYTES_MIN,
};
use procfs_core::process::StatM;
use procfs_core::{FromRead, ProcessCGroup, ProcessCGroups};
use std::fs::read_to_string;
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The size and free space of a file system, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    pub total_bytes: u64,
    /// Excludes the blocks that are reserved for the superuser.
    pub free_bytes: u64,
}

impl DiskSpace {
    /// Measures the file system that holds `path`, which need not exist yet. `None` if the system does not report it.
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        let disk = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok())?;
        let space = Self { total_bytes: disk.f_blocks * disk.f_frsize, free_bytes: disk.f_bavail * disk.f_frsize };
        (space.total_bytes > 0).then_some(space)
    }
}

/// The time since the machine was booted. Unlike the monotonic clock, it includes the time for which it was suspended.
#[must_use]
pub fn boot_time() -> std::time::Duration {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = rustix::time::ClockId::Monotonic;
    rustix::time::clock_gettime(clock).try_into().unwrap_or_default()
}

/// The size of a RocksDB write buffer on this disk. It is small on a small disk, so that flushes and compactions fit
/// into the space that a full node keeps free.
#[must_use]
pub fn write_buffer_bytes(disk: Option<DiskSpace>) -> u64 {
    let by_disk = disk.map_or(u64::MAX, |disk| disk.total_bytes / DISK_PER_WRITE_BUFFER_BYTES);
    memory_share(MEMORY_PER_WRITE_BUFFER_BYTES, by_disk).clamp(WRITE_BUFFER_BYTES_MIN, WRITE_BUFFER_BYTES_MAX)
}

/// The memory of this process divided by `divisor`, but at most `bytes_max`.
#[must_use]
pub fn memory_share(divisor: u64, bytes_max: u64) -> u64 {
    memory_bytes().map_or(bytes_max, |bytes| bytes_max.min(bytes / divisor))
}

/// 0 if the system does not report it.
static MEMORY_BYTES: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(read_memory_bytes().unwrap_or(0)));

fn read_memory_bytes() -> Option<u64> {
    let machine = read_to_string("/proc/meminfo").ok().and_then(|text| total_bytes(&text));
    let cgroups = ProcessCGroups::from_file("/proc/self/cgroup").ok();
    let cgroup = cgroups.and_then(|cgroups| cgroup_bytes(Path::new("/sys/fs/cgroup"), &cgroups));
    machine.into_iter().chain(cgroup).min()
}

/// The memory of the machine, or the limit of the process's cgroup if that is lower. `None` if the system does not
/// report it.
#[must_use]
pub fn memory_bytes() -> Option<u64> {
    Some(MEMORY_BYTES.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
}

/// Reads the limit again, which changes when a container is resized.
pub fn refresh_memory_bytes() {
    read_memory_bytes().inspect(|bytes| MEMORY_BYTES.store(*bytes, Ordering::Relaxed));
}

/// The resident memory of this process without mapped files, which the kernel can drop. `None` if the system does not
/// report it.
#[must_use]
pub fn anonymous_bytes() -> Option<u64> {
    let pages = StatM::from_file("/proc/self/statm").ok()?;
    Some(pages.resident.saturating_sub(pages.shared) * rustix::param::page_size() as u64)
}

/// The lowest memory limit of the cgroups listed in `/proc/self/cgroup` and of their ancestors, in cgroup v1 or v2.
fn cgroup_bytes(mount: &Path, cgroups: &ProcessCGroups) -> Option<u64> {
    let limit = |ProcessCGroup { controllers, pathname: path, .. }: &ProcessCGroup| {
        let (hierarchy, files): (_, &[&str]) = match controllers[..] {
            // Above `memory.high`, the kernel throttles the process almost to a halt.
            [] => (mount.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.iter().any(|name| name == "memory") => (mount.join("memory"), &["memory.limit_in_bytes"]),
            _ => return None,
        };
        // A container may see only its own cgroup, mounted as the root, so missing directories are skipped.
        let read = |file: std::path::PathBuf| read_to_string(file).ok()?.trim().parse::<u64>().ok();
        let cgroups = Path::new(path.trim_start_matches('/')).ancestors().map(|cgroup| hierarchy.join(cgroup));
        cgroups.flat_map(|cgroup| files.iter().map(move |file| cgroup.join(file))).filter_map(read).min()
    };
    cgroups.0.iter().filter_map(limit).min()
}

/// The machine's memory in bytes. `procfs` rejects a file that lacks any of the usual fields, and the node would then have no limit.
fn total_bytes(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_cgroup_and_its_ancestors_applies() {
        let mount = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("memory.max", "900\n"),
            ("db.slice/memory.max", "500\n"),
            ("db.slice/a.service/memory.max", "max\n"),
            ("db.slice/b.service/memory.max", "300\n"),
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/job/memory.limit_in_bytes", "200\n"),
        ] {
            let path = mount.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, limit).unwrap();
        }
        for (cgroups, expected) in [
            ("0::/\n", Some(900)),
            ("0::/db.slice/a.service\n", Some(500)),
            ("0::/db.slice/b.service\n", Some(300)),
            ("0::/docker/1234\n", Some(900)),
            ("5:cpu,cpuacct:/other\n4:memory:/job\n", Some(200)),
            ("5:cpu:/job\n", None),
        ] {
            let parsed = ProcessCGroups::from_read(cgroups.as_bytes()).unwrap();
            assert_eq!(cgroup_bytes(mount.path(), &parsed), expected, "{cgroups}");
        }
    }

    #[test]
    fn the_memory_is_read_from_a_meminfo_with_few_fields() {
        assert_eq!(total_bytes("MemTotal:       16384000 kB\nMemFree:  1 kB\n"), Some(16_384_000 * 1_024));
        assert_eq!(total_bytes("nothing"), None);
    }

    #[test]
    fn this_process_uses_a_part_of_the_memory() {
        assert!((1..memory_bytes().unwrap()).contains(&anonymous_bytes().unwrap()));
    }

    #[test]
    fn write_buffers_are_small_on_a_small_disk() {
        let on = |total_bytes| write_buffer_bytes(Some(DiskSpace { total_bytes, free_bytes: 0 }));
        assert_eq!([on(72 << 20), on(2 << 30)], [WRITE_BUFFER_BYTES_MIN, 4 << 20]);
    }
}
