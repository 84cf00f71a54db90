//! The memory that this process may use: that of the machine, or less if a cgroup limits the process.

use crate::limits::DECODED_BYTES_DEFAULT;
use phoenixmldb_coordinator::limits::QUERIES_BYTES_MAX;
use std::fs::read_to_string;
use std::path::Path;

/// Bytes that all queries of this node may hold together: half of the memory, because the caches of the database and
/// other requests need the rest. [`QUERIES_BYTES_MAX`] where the system does not tell its memory.
#[must_use]
pub(crate) fn queries_bytes_max() -> u64 {
    memory_bytes().map_or(QUERIES_BYTES_MAX, |bytes| bytes / 2)
}

/// Bytes of the decoded documents that this node keeps for its queries: an eighth of the memory. With what queries may
/// hold, it leaves more than a quarter for the caches of the database and for other requests.
#[must_use]
pub(crate) fn decoded_bytes_max() -> u64 {
    memory_bytes().map_or(DECODED_BYTES_DEFAULT, |bytes| bytes / 8)
}

/// `None` where the system does not tell.
fn memory_bytes() -> Option<u64> {
    let machine = read_to_string("/proc/meminfo").ok().and_then(|text| total_bytes(&text));
    let cgroups = read_to_string("/proc/self/cgroup").ok();
    let cgroup = cgroups.and_then(|text| cgroup_bytes(Path::new("/sys/fs/cgroup"), &text));
    machine.into_iter().chain(cgroup).min()
}

/// The lowest memory limit of the cgroups listed in `/proc/self/cgroup` and of their ancestors, in cgroup v1 or v2.
fn cgroup_bytes(mount: &Path, cgroups: &str) -> Option<u64> {
    let limit = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (hierarchy, file) = match controllers {
            "" => (mount.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        // A container may see only its own cgroup, mounted as the root, so missing directories are skipped.
        let read = |cgroup: &Path| read_to_string(hierarchy.join(cgroup).join(file)).ok()?.trim().parse::<u64>().ok();
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(read).min()
    };
    cgroups.lines().filter_map(limit).min()
}

/// The machine's memory in bytes.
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
            ("5:cpu:/job\nnonsense\n", None),
        ] {
            assert_eq!(cgroup_bytes(mount.path(), cgroups), expected, "{cgroups}");
        }
    }

    #[test]
    fn the_memory_is_read_from_meminfo() {
        assert_eq!(total_bytes("MemTotal:       16384000 kB\nMemFree:  1 kB\n"), Some(16_384_000 * 1_024));
        assert_eq!(total_bytes("nothing"), None);
        assert!(queries_bytes_max() > 64 << 20, "{}", queries_bytes_max());
        assert!((16 << 20..queries_bytes_max()).contains(&decoded_bytes_max()), "{}", decoded_bytes_max());
    }
}
