//! Tells an interrupted write from damage to acknowledged ones, in a write-ahead log that RocksDB cannot read to its end.
//!
//! After a power failure, any page of the writes since the last sync may be missing, while the file has its new size. The sync
//! mark shows most other damage, but can be a second old. The log itself closes that gap: synced writes are numbered, and each
//! begins only after the previous one is durable. If the readable part ends with number n, then n + 1 may have been
//! interrupted, but a trace of n + 2 proves that it was not.

use crate::{DATABASE, Tag, meta_key, number, open_read_only, wal_watch};
use rocksdb::DBRecoveryMode;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// RocksDB divides its log into blocks of this size, each of which begins with the header of a record.
const BLOCK_BYTES: u64 = 32 << 10;
const RECORD_HEADER_BYTES: usize = 7;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WalDamage {
    /// No later write proves that the unreadable part was acknowledged.
    MayBeTorn,
    Acknowledged,
}

/// `None`: the write-ahead logs are intact, or something else is damaged. Changes nothing.
pub(crate) fn assess(path: &Path) -> io::Result<Option<WalDamage>> {
    if open_read_only(path, DBRecoveryMode::TolerateCorruptedTailRecords).is_ok() {
        return Ok(None);
    }
    let Ok(readable_part) = open_read_only(path, DBRecoveryMode::PointInTime) else { return Ok(None) };
    let interrupted = number(&readable_part, DATABASE, Tag::Synced)?.saturating_add(1);
    for wal in wal_watch::list(path)?.values() {
        let file = File::open(wal)?;
        // A document may contain the same bytes. Only a number that this file has room for counts.
        let later = interrupted.saturating_add(1)..interrupted.saturating_add(file.metadata()?.len());
        if has_synced_write(file, |number| later.contains(&number))? {
            return Ok(Some(WalDamage::Acknowledged));
        }
    }
    Ok(Some(WalDamage::MayBeTorn))
}

/// Searches for the key of the write's number instead of following the records, whose lengths the damage may have destroyed.
fn has_synced_write(mut wal: impl Read, is_wanted: impl Fn(u64) -> bool) -> io::Result<bool> {
    let key = meta_key(DATABASE, Tag::Synced);
    // In a write batch, keys and values follow their lengths.
    let prefix = [&[key.len() as u8][..], &key, &[size_of::<u64>() as u8]].concat();
    let pair_bytes = prefix.len() + size_of::<u64>();
    let mut block = Vec::new();
    let mut payload = Vec::new();
    while wal.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        payload.extend_from_slice(block.get(RECORD_HEADER_BYTES..).unwrap_or_default());
        let number_at = |start: usize| payload[start + prefix.len()..].first_chunk().copied().map(u64::from_be_bytes);
        if memchr::memmem::find_iter(&payload, &prefix).filter_map(number_at).any(&is_wanted) {
            return Ok(true);
        }
        payload.drain(..payload.len().saturating_sub(pair_bytes));
        block.clear();
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{copy, submit, wals};
    use crate::{RocksLog, is_lost, sync_mark};
    use bytes::Bytes;
    use phoenixmldb_raft::log_engine::LogLoss;
    use phoenixmldb_raft::{LogEngine, LogOp};
    use phoenixmldb_types::GroupId;
    use std::ops::Range;
    use std::os::unix::fs::FileExt;

    const PAGE_BYTES: u64 = 4_096;

    /// Makes one synced write of each size, and returns where each lies in the write-ahead log.
    fn write_entries(path: &Path, sizes: &[usize]) -> Vec<Range<u64>> {
        let log = RocksLog::open(path).unwrap();
        let length = || wals(path)[0].metadata().unwrap().len();
        let write = |(index, bytes): (u64, &usize)| {
            let start = length();
            submit(&log, 16, LogOp::Append(vec![(index, Bytes::from(vec![b'x'; *bytes]))])).unwrap();
            start..length()
        };
        (0..).zip(sizes).map(write).collect()
    }

    /// Opens a copy in which these bytes are zero, and whose mark is out of date. Returns its entries and its loss.
    fn open_without(original: &Path, missing: Range<u64>) -> (usize, Option<LogLoss>) {
        let folder = tempfile::tempdir().unwrap();
        let path = copy(original, folder.path());
        let wal = File::options().write(true).open(&wals(&path)[0]).unwrap();
        wal.write_all_at(&vec![0; (missing.end - missing.start) as usize], missing.start).unwrap();
        sync_mark::store(&path, 1).unwrap();
        let is_reported = is_lost(&path).unwrap();
        drop(RocksLog::open(&path).unwrap());
        let log = RocksLog::open(&path).unwrap();
        let loss = log.head(GroupId(16)).unwrap().loss;
        assert_eq!(is_reported, loss.is_some());
        (log.read(GroupId(16), 0, 100).unwrap().len(), loss)
    }

    #[test]
    fn any_missing_page_of_the_last_write_loses_only_that_write() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let last = write_entries(&path, &[100, 25_000, 100, 45_000]).pop().unwrap();
        for page in (last.start / PAGE_BYTES..last.end.div_ceil(PAGE_BYTES)).map(|number| number * PAGE_BYTES) {
            let start = page.max(last.start);
            for end in [last.end.min(page + PAGE_BYTES), last.end] {
                assert_eq!(open_without(&path, start..end), (3, None), "{start}..{end}");
            }
        }
    }

    #[test]
    fn damage_before_a_later_write_is_a_loss_despite_an_old_mark() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raftdb");
        let writes = write_entries(&path, &[100, 45_000, 100, 100]);
        for (intact, write) in writes.iter().enumerate().take(3) {
            let missing = write.start + 30..write.start + 50;
            assert_eq!(open_without(&path, missing), (intact, Some(LogLoss::Unresolved)), "write {intact}");
        }
    }

    #[test]
    fn a_number_is_found_across_the_border_of_two_blocks() {
        let pair = [&[5][..], &meta_key(DATABASE, Tag::Synced), &[8], &77_u64.to_be_bytes()].concat();
        for (before, after) in (0..=pair.len()).map(|at| pair.split_at(at)) {
            let filler = vec![1; BLOCK_BYTES as usize - before.len()];
            let wal = [&filler[..], before, &[2; RECORD_HEADER_BYTES], after].concat();
            assert!(has_synced_write(&wal[..], |number| number == 77).unwrap());
            assert!(!has_synced_write(&wal[..], |number| number != 77).unwrap());
        }
    }
}
