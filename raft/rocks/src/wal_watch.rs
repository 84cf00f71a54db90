//! Notices a write-ahead log that is deleted or emptied while the database is open, as by a cleanup job for `*.log`.
//!
//! RocksDB would keep acknowledging writes into the open file. Its write buffers still have everything, so a flush repairs
//! the damage, and starts a new log.

use crate::{Counters, DATABASE, Db, FORMAT, LOG, META, Tag, family, io_error, meta_key};
use rocksdb::FlushOptions;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// Time between two checks, and so for how long acknowledged writes can be in memory only.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Bytes that identify a file: they include the checksum of its first record.
const HEAD_BYTES: u64 = 16;

/// The write-ahead logs of a database, by number.
pub(crate) fn list(database: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    let mut wals = BTreeMap::new();
    for entry in std::fs::read_dir(database)? {
        let entry = entry?;
        let number = entry.file_name().to_str().and_then(|name| name.strip_suffix(".log")?.parse::<u64>().ok());
        wals.extend(number.map(|number| (number, entry.path())));
    }
    Ok(wals)
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// The first bytes of each write-ahead log. The size would not show a truncation, because the next write restores it.
struct Heads(BTreeMap<u64, Vec<u8>>);

impl Heads {
    fn read(db: &Db) -> io::Result<Self> {
        let mut heads = BTreeMap::new();
        for (number, path) in if_present(list(db.path()))?.unwrap_or_default() {
            let Some(file) = if_present(File::open(path))? else { continue };
            file.take(HEAD_BYTES).read_to_end(heads.entry(number).or_default())?;
        }
        Ok(Self(heads))
    }

    /// Flushes the database if a log that it needs has been damaged since the last call. Returns whether it did.
    fn repair(&mut self, db: &Db) -> io::Result<bool> {
        let current = Self::read(db)?;
        // Asked afterwards, because RocksDB raises this number before it deletes a log itself.
        let needed_from = db.property_int_value("rocksdb.min-log-number-to-keep").map_err(io_error)?.unwrap_or(0);
        let is_kept = |(number, head): (&u64, &Vec<u8>)| current.0.get(number).is_some_and(|now| now.starts_with(head));
        if !current.0.is_empty() && self.0.range(needed_from..).all(is_kept) {
            *self = current;
            return Ok(false);
        }
        // Without anything to flush, RocksDB would keep its log.
        db.put_cf(&family(db, META), meta_key(DATABASE, Tag::Format), [FORMAT]).map_err(io_error)?;
        db.flush_cfs_opt(&[&family(db, LOG), &family(db, META)], &FlushOptions::default()).map_err(io_error)?;
        *self = Self::read(db)?;
        Ok(true)
    }
}

/// The thread that checks the logs. Dropping it waits for a running check.
pub(crate) struct WalWatch {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl WalWatch {
    pub(crate) fn start(db: Arc<Db>, counters: Arc<Counters>) -> io::Result<Self> {
        let mut heads = Heads::read(&db)?;
        let (stop, stopped) = channel::<()>();
        let thread = std::thread::Builder::new().name("raft-wal-watch".to_owned()).spawn(move || {
            while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                match heads.repair(&db) {
                    Ok(false) => {}
                    Ok(true) => drop(counters.rewrites.fetch_add(1, Ordering::Relaxed)),
                    // After a failed flush, the next write fails too, which stops the node.
                    Err(error) => tracing::warn!(%error, "failed to check the write-ahead log"),
                }
            }
        })?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for WalWatch {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RocksLog;
    use crate::tests::{entries, submit, wals};
    use phoenixmldb_raft::LogEngine;
    use phoenixmldb_types::GroupId;

    #[test]
    fn a_log_that_is_damaged_while_it_is_open_loses_nothing() {
        type Damage = fn(&[PathBuf]);
        let damages: [(&str, Damage); 4] = [
            ("nothing", |_| {}),
            ("all are deleted", |wals| wals.iter().for_each(|wal| std::fs::remove_file(wal).unwrap())),
            ("the older one is deleted", |wals| std::fs::remove_file(&wals[0]).unwrap()),
            ("the open one is emptied", |wals| drop(File::create(&wals[1]).unwrap())),
        ];
        for (name, damage) in damages {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("raftdb");
            let mut log = RocksLog::open(&path).unwrap();
            log.watch = WalWatch { stop: None, thread: None };
            submit(&log, 16, entries(0, 10)).unwrap();
            log.db.flush_cf(&family(&log.db, LOG)).unwrap();
            submit(&log, 16, entries(10, 20)).unwrap();
            let mut heads = Heads::read(&log.db).unwrap();
            damage(&wals(&path));
            submit(&log, 16, entries(20, 30)).unwrap();
            assert_eq!(heads.repair(&log.db).unwrap(), name != "nothing", "{name}");

            submit(&log, 16, entries(30, 40)).unwrap();
            assert!(!heads.repair(&log.db).unwrap(), "{name}");
            drop(log);
            let log = RocksLog::open(&path).unwrap();
            assert_eq!(log.head(GroupId(16)).unwrap().loss, None, "{name}");
            assert_eq!(log.read(GroupId(16), 0, 100).unwrap().len(), 40, "{name}");
        }
    }

    #[test]
    fn a_log_that_rocksdb_has_retired_is_not_missed() {
        let folder = tempfile::tempdir().unwrap();
        let log = RocksLog::open(&folder.path().join("raftdb")).unwrap();
        submit(&log, 16, entries(0, 10)).unwrap();
        let mut heads = Heads::read(&log.db).unwrap();
        log.db.flush_cfs_opt(&[&family(&log.db, LOG), &family(&log.db, META)], &FlushOptions::default()).unwrap();
        assert!(!heads.repair(&log.db).unwrap());
    }
}
