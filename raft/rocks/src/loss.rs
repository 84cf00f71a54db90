//! Detects that raftdb has lost synced writes, and records that until each group has recovered.
//!
//! | damage | how it is found |
//! |---|---|
//! | the newest write-ahead log is shorter than it was | `sync_mark.rs` |
//! | a part of one is unreadable | `sync_mark.rs`, or `wal_damage.rs` |
//! | all write-ahead logs are gone | RocksDB always keeps one |
//! | an older one is gone or shorter, and a newer one remains | RocksDB refuses to open, because the log would have a hole |
//!
//! Losses are numbered. A group has recovered if it has stored the number of the latest one.

use crate::wal_damage::{self, WalDamage};
use crate::{DATABASE, Db, META, Tag, family, io_error, meta_key, number, open_read_only, sync_mark};
use phoenixmldb_raft::log_engine::LogLoss;
use phoenixmldb_types::GroupId;
use rocksdb::{DBRecoveryMode, Options, WriteOptions};
use std::io;
use std::path::Path;

/// A mark that no database reaches.
const UNKNOWN_LENGTH: u64 = u64::MAX;

fn store_number(db: &Db, tag: Tag, number: u64) -> io::Result<()> {
    let mut synced = WriteOptions::default();
    synced.set_sync(true);
    db.put_cf_opt(&family(db, META), meta_key(DATABASE, tag), number.to_be_bytes(), &synced).map_err(io_error)
}

/// Whether a database has been used, and has no write-ahead log. RocksDB creates one before any column family.
pub(crate) fn has_no_wal(path: &Path) -> bool {
    let is_wal = |file: io::Result<std::fs::DirEntry>| {
        file.map_or(true, |file| file.path().extension().is_some_and(|end| end == "log"))
    };
    std::fs::read_dir(path).is_ok_and(|mut files| !files.any(is_wal))
        && Db::list_cf(&Options::default(), path).is_ok_and(|names| names.iter().any(|name| name == META))
}

/// Makes the next opening of a database record a loss, whatever it finds.
pub fn report_lost(path: &Path) -> io::Result<()> {
    sync_mark::store(path, UNKNOWN_LENGTH).map(drop)
}

/// Compares a database that was just opened with its mark, and records a loss. Returns the number of its last synced write.
pub(crate) fn detect(db: &Db, path: &Path) -> io::Result<u64> {
    let synced = number(db, DATABASE, Tag::Synced)?;
    if synced < sync_mark::read(path)? {
        store_number(db, Tag::Lost, number(db, DATABASE, Tag::Lost)? + 1)?;
    }
    if is_untouched(db)? {
        tracing::warn!(
            "{}: the write-ahead log (*.log) was deleted, cut short or damaged, so this node has lost writes that it acknowledged; \
             its replicas will not vote until they have caught up from other nodes. If most nodes have lost their logs, \
             see phoenixmldb-admin accept-log-loss --help",
            path.display()
        );
    }
    Ok(synced)
}

pub(crate) fn of_group(db: &Db, group: GroupId) -> io::Result<Option<LogLoss>> {
    let lost = number(db, DATABASE, Tag::Lost)?;
    if lost == 0 || number(db, group, Tag::Recovered)? >= lost {
        return Ok(None);
    }
    let has_exemption = group != DATABASE && number(db, DATABASE, Tag::Exempted)? == lost;
    if has_exemption && u64::from(group.0) >= number(db, DATABASE, Tag::FirstExempt)? {
        return Ok(None);
    }
    let is_accepted = number(db, DATABASE, Tag::Accepted)? >= lost;
    Ok(Some(if is_accepted { LogLoss::Accepted } else { LogLoss::Unresolved }))
}

/// Whether there is a loss that has not been accepted, and from which no group has recovered.
fn is_untouched(db: &Db) -> io::Result<bool> {
    Ok(of_group(db, DATABASE)? == Some(LogLoss::Unresolved))
}

/// Returns whether there was a loss to accept.
pub(crate) fn accept(db: &Db) -> io::Result<bool> {
    let lost = number(db, DATABASE, Tag::Lost)?;
    let is_new = number(db, DATABASE, Tag::Accepted)? < lost;
    if is_new {
        store_number(db, Tag::Accepted, lost)?;
    }
    Ok(is_new)
}

/// Whether a database that is not open has lost writes, and nothing has been done about it. Changes nothing.
pub fn is_lost(path: &Path) -> io::Result<bool> {
    if has_no_wal(path) || wal_damage::assess(path)? == Some(WalDamage::Acknowledged) {
        return Ok(true);
    }
    let db = open_read_only(path, DBRecoveryMode::PointInTime).map_err(io_error)?;
    Ok(number(&db, DATABASE, Tag::Synced)? < sync_mark::read(path)? || is_untouched(&db)?)
}
