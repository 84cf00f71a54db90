//! Makes a small synced write on each file system of the node, so that one that hangs is noticed even if the Raft log is idle
//! or on another device. The work of the document database cannot show that: a flush may take minutes on a sound disk.

use crate::verify::{DOCUMENT_DATABASE, LOG_DATABASE};
use phoenixmldb_raft::disk_calls::timed;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Time between two probes, in milliseconds: with the limit for one operation, a stall is noticed within four seconds.
const PROBE_INTERVAL_MS: u64 = 2_000;

pub(crate) struct DiskProbe {
    data: PathBuf,
    /// By device. The files have no names, so they vanish with the process.
    files: BTreeMap<u64, File>,
    due: Duration,
    log_syncs: u64,
}

fn device_of(folder: &Path) -> Option<u64> {
    timed(|| folder.metadata()).ok().map(|about| about.dev())
}

impl DiskProbe {
    pub(crate) fn new(data: &Path) -> Self {
        Self { data: data.to_owned(), files: BTreeMap::new(), due: Duration::ZERO, log_syncs: 0 }
    }

    /// Probes the file systems if that is due, and returns how many. `log_syncs` counts the synced writes of the Raft log,
    /// which make a probe of its file system unnecessary.
    pub(crate) fn run(&mut self, now: Duration, log_syncs: u64) -> usize {
        if now < self.due {
            return 0;
        }
        self.due = now + Duration::from_millis(PROBE_INTERVAL_MS);
        let log = self.data.join(LOG_DATABASE);
        let has_synced = std::mem::replace(&mut self.log_syncs, log_syncs) != log_syncs;
        let proven = device_of(&log).filter(|_| has_synced);
        // Later folders win, so the file is in a database only if that has a file system of its own.
        let folders = [log, self.data.join(DOCUMENT_DATABASE), self.data.clone()].into_iter();
        let mut folders: BTreeMap<u64, PathBuf> = folders.filter_map(|path| Some((device_of(&path)?, path))).collect();
        folders.retain(|device, _| Some(*device) != proven);
        for (device, folder) in &folders {
            // A disk that fails has responded. The writes that matter report the error.
            drop(timed(|| self.write(*device, folder)));
        }
        folders.len()
    }

    fn write(&mut self, device: u64, folder: &Path) -> io::Result<()> {
        let file = match self.files.entry(device) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(new) => new.insert(tempfile::tempfile_in(folder)?),
        };
        file.write_all_at(&[1], 0)?;
        file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_is_probed_only_while_the_log_is_idle() {
        let data = tempfile::tempdir().unwrap();
        std::fs::create_dir(data.path().join(LOG_DATABASE)).unwrap();
        let mut probe = DiskProbe::new(data.path());
        let interval = Duration::from_millis(PROBE_INTERVAL_MS);
        let calls = [(0, 0), (0, 0), (1, 7), (2, 7)];
        assert_eq!(calls.map(|(turn, log_syncs)| probe.run(interval * turn, log_syncs)), [1, 0, 0, 1]);
        assert_eq!(Vec::from_iter(probe.files.values().map(|file| file.metadata().unwrap().len())), [1]);
        assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 1, "the probe leaves no file");
    }
}
