//! The interface to a database: ordered keys, atomic batches, snapshots. RocksDB implements it, and a map in memory for
//! tests.

use bytes::Bytes;
use std::ops::Range;

/// Column families: separate ranges of keys in one database. [`crate::keyspace`] has the layout of each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Cf {
    Lock,
    Write,
    Block,
    Index,
    Txn,
    Session,
    Meta,
}

impl Cf {
    /// The order is part of snapshots: a family is sent as its place in this list.
    pub const ALL: [Self; 7] =
        [Self::Lock, Self::Write, Self::Block, Self::Index, Self::Txn, Self::Session, Self::Meta];

    /// The name on disk.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Write => "write",
            Self::Block => "blk",
            Self::Index => "index",
            Self::Txn => "txn",
            Self::Session => "session",
            Self::Meta => "meta",
        }
    }
}

/// The database failed, or its content is damaged. A replica that gets this error while applying the log has to stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KvError {
    #[error("{what}: {reason}")]
    Database {
        /// The operation, such as `writing`.
        what: &'static str,
        reason: String,
    },
    /// A key or value cannot be decoded.
    #[error("corrupt {what}: {reason}")]
    Damaged {
        /// The kind of record.
        what: &'static str,
        reason: String,
    },
}

impl KvError {
    pub fn damaged(what: &'static str, reason: impl Into<String>) -> Self {
        Self::Damaged { what, reason: reason.into() }
    }
}

/// Keys and values, in the order of the keys.
pub type Scan<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), KvError>> + 'a>;

/// Whether the pages that a cursor reads are worth keeping in the database's cache.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Caching {
    Keep,
    /// For a long scan, which would displace everything else.
    Bypass,
}

/// A key and its value, valid until the cursor moves.
pub type Entry<'a> = (&'a [u8], &'a [u8]);

/// A position in a range of keys. It has none until the first seek.
pub trait Cursor: Send {
    /// Moves to the first key at or after this one.
    fn seek(&mut self, key: &[u8]);
    /// Moves to the next key. The cursor must be at an entry.
    fn advance(&mut self);
    /// `None` at the end of the range.
    fn entry(&self) -> Result<Option<Entry<'_>>, KvError>;

    /// As [`Cursor::entry`], without the value.
    fn key(&self) -> Result<Option<&[u8]>, KvError> {
        Ok(self.entry()?.map(|(key, _)| key))
    }
}

/// The cursor of a database that has none of its own. Every move starts a scan.
struct ScanCursor<'a, S: ?Sized> {
    snapshot: &'a S,
    cf: Cf,
    range: Range<Vec<u8>>,
    entry: Result<Option<(Bytes, Bytes)>, KvError>,
}

impl<'a, S: ?Sized> ScanCursor<'a, S> {
    fn new(snapshot: &'a S, cf: Cf, range: Range<Vec<u8>>) -> Self {
        Self { snapshot, cf, range, entry: Ok(None) }
    }
}

impl<S: Snapshot + ?Sized> Cursor for ScanCursor<'_, S> {
    fn seek(&mut self, key: &[u8]) {
        let rest = key.max(&self.range.start).to_vec()..self.range.end.clone();
        self.entry = if rest.is_empty() { Ok(None) } else { self.snapshot.scan(self.cf, rest).next().transpose() };
    }

    fn advance(&mut self) {
        if let Ok(Some((key, _))) = &self.entry {
            let successor = [key.as_ref(), &[0]].concat();
            self.seek(&successor);
        }
    }

    fn entry(&self) -> Result<Option<Entry<'_>>, KvError> {
        let entry = self.entry.as_ref().map_err(Clone::clone)?;
        Ok(entry.as_ref().map(|(key, value)| (key.as_ref(), value.as_ref())))
    }
}

/// A view of the database that later writes do not change.
pub trait Snapshot: Send + Sync {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError>;
    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_>;

    /// As [`Snapshot::get`], for a value that should not displace others from the database's cache.
    fn get_uncached(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.get(cf, key)
    }

    /// A cursor over a range. A database that can lend its keys and values replaces this.
    fn cursor(&self, cf: Cf, range: Range<Vec<u8>>, _: Caching) -> Box<dyn Cursor + '_> {
        Box::new(ScanCursor::new(self, cf, range))
    }

    /// A cursor for short reads anywhere in a family. It may fail instead of passing many deleted keys, and a seek in
    /// [`Cf::Write`] may find nothing beyond the versions of its document.
    fn unbounded_cursor(&self, cf: Cf) -> Box<dyn Cursor + '_> {
        self.cursor(cf, Vec::new()..vec![u8::MAX; size_of::<u64>()], Caching::Keep)
    }

    /// As [`Snapshot::scan`], the last key first. A database that can do so without reading the whole range replaces this.
    fn scan_backwards(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        Box::new(self.scan(cf, range).collect::<Vec<_>>().into_iter().rev())
    }

    /// The first pair of [`Cf::Write`] in each range, which has the versions of one document. A database replaces this if beginning
    /// a scan costs more than the search.
    fn first_versions(&self, ranges: &[Range<Vec<u8>>]) -> Result<Vec<Option<(Bytes, Bytes)>>, KvError> {
        ranges.iter().map(|range| self.scan(Cf::Write, range.clone()).next().transpose()).collect()
    }
}

/// One operation of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Put(Cf, Vec<u8>, Vec<u8>),
    Delete(Cf, Vec<u8>),
    DeleteRange(Cf, Range<Vec<u8>>),
}

/// Operations that happen together or not at all. A later one wins over an earlier one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub writes: Vec<Write>,
}

impl Batch {
    pub fn put(&mut self, cf: Cf, key: Vec<u8>, value: Vec<u8>) {
        self.writes.push(Write::Put(cf, key, value));
    }

    pub fn delete(&mut self, cf: Cf, key: Vec<u8>) {
        self.writes.push(Write::Delete(cf, key));
    }

    pub fn delete_range(&mut self, cf: Cf, range: Range<Vec<u8>>) {
        self.writes.push(Write::DeleteRange(cf, range));
    }
}

pub trait Kv: Send + Sync + 'static {
    fn snapshot(&self) -> Box<dyn Snapshot + '_>;
    /// For a few metadata keys or locks, which an engine can read without a snapshot. Each read is as of the moment when it is made,
    /// so two may disagree. A lock can appear just before its batch is written, and remain until just after its removal.
    fn latest(&self) -> Box<dyn Snapshot + '_> {
        self.snapshot()
    }
    /// Writes a batch. What was written is durable only after [`Kv::flush`].
    fn write(&self, batch: Batch) -> Result<(), KvError>;
    /// As [`Kv::write`], but never waits for the disk. When the database has to catch up with its disk first, nothing
    /// is written and the result is `false`.
    fn write_now(&self, batch: &Batch) -> Result<bool, KvError> {
        self.write(batch.clone()).map(|()| true)
    }
    /// Makes everything written so far durable.
    fn flush(&self) -> Result<(), KvError>;
}

/// A snapshot with a batch on top. Log entries that are written in one batch see the changes of the entries before
/// them.
pub struct Overlay<'a> {
    base: &'a dyn Snapshot,
    changed: std::collections::BTreeMap<(Cf, Vec<u8>), Option<Bytes>>,
    cleared: Vec<(Cf, Range<Vec<u8>>)>,
}

impl<'a> Overlay<'a> {
    #[must_use]
    pub fn new(base: &'a dyn Snapshot) -> Self {
        Self { base, changed: Default::default(), cleared: Vec::new() }
    }

    pub fn put(&mut self, cf: Cf, key: Vec<u8>, value: Vec<u8>) {
        self.changed.insert((cf, key), Some(Bytes::from(value)));
    }

    pub fn delete(&mut self, cf: Cf, key: Vec<u8>) {
        self.changed.insert((cf, key), None);
    }

    pub fn delete_range(&mut self, cf: Cf, range: Range<Vec<u8>>) {
        self.changed.retain(|(in_cf, key), _| *in_cf != cf || !range.contains(key));
        self.cleared.push((cf, range));
    }

    /// The batch has only the last change of each key. Ranges come first: they have already removed earlier changes.
    #[must_use]
    pub fn into_batch(self) -> Batch {
        let ranges = self.cleared.into_iter().map(|(cf, range)| Write::DeleteRange(cf, range));
        let keys = self.changed.into_iter().map(|((cf, key), value)| match value {
            Some(value) => Write::Put(cf, key, value.into()),
            None => Write::Delete(cf, key),
        });
        Batch { writes: ranges.chain(keys).collect() }
    }

    fn is_cleared(&self, cf: Cf, key: &[u8]) -> bool {
        self.cleared
            .iter()
            .any(|(in_cf, range)| *in_cf == cf && range.start.as_slice() <= key && key < range.end.as_slice())
    }
}

impl Snapshot for Overlay<'_> {
    fn first_versions(&self, ranges: &[Range<Vec<u8>>]) -> Result<Vec<Option<(Bytes, Bytes)>>, KvError> {
        let mut all = self.base.first_versions(ranges)?;
        for (range, first) in ranges.iter().zip(&mut all) {
            let mut changed = self.changed.range((Cf::Write, range.start.clone())..(Cf::Write, range.end.clone()));
            if changed.next().is_some() || first.as_ref().is_some_and(|(key, _)| self.is_cleared(Cf::Write, key)) {
                *first = self.scan(Cf::Write, range.clone()).next().transpose()?;
            }
        }
        Ok(all)
    }

    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        match self.changed.get(&(cf, key.to_vec())) {
            Some(value) => Ok(value.clone()),
            None if self.is_cleared(cf, key) => Ok(None),
            None => self.base.get(cf, key),
        }
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        let changed = (cf, range.start.clone())..(cf, range.end.clone());
        let mut ours = self.changed.range(changed).peekable();
        let mut theirs = self.base.scan(cf, range).peekable();
        Box::new(std::iter::from_fn(move || {
            loop {
                // The smaller key comes next. Where the batch and the snapshot have the same key, the batch wins.
                let ours_first = match (ours.peek(), theirs.peek()) {
                    (None, None) => return None,
                    (Some(_), None) => true,
                    (_, Some(Err(_))) | (None, Some(Ok(_))) => false,
                    (Some(((_, mine), _)), Some(Ok((key, _)))) => {
                        if mine.as_slice() == key.as_ref() {
                            theirs.next();
                            true
                        } else {
                            mine.as_slice() < key.as_ref()
                        }
                    }
                };
                if ours_first {
                    let ((_, key), value) = ours.next()?;
                    match value {
                        Some(value) => return Some(Ok((Bytes::copy_from_slice(key), value.clone()))),
                        None => continue,
                    }
                }
                match theirs.next()? {
                    Ok((key, _)) if self.is_cleared(cf, &key) => {}
                    other => return Some(other),
                }
            }
        }))
    }
}
