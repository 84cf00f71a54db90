//! The versions that a reader at a timestamp sees, for many documents through one cursor.

use crate::cursor::ForwardCursor;
use crate::dead_ranges::DeadRanges;
use crate::keyspace;
use crate::kv::{Caching, Cf, Cursor, Entry, KvError, Snapshot};
use crate::limits::LIST_ENTRIES_MAX;
use crate::mask::Mask;
use crate::tally::Tally;
use crate::version::{Record, VersionInfo};
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::{DocumentName, Timestamp};
use std::ops::Range;

pub struct VisibleVersions<'a> {
    records: ForwardCursor<'a>,
    at: Timestamp,
    /// Where the next record is looked for.
    next_key: Vec<u8>,
    dead: Option<&'a mut DeadRanges>,
    snapshot: &'a dyn Snapshot,
    mask: Option<&'a Mask>,
}

impl<'a> VisibleVersions<'a> {
    /// `range` has keys of one container, as from [`keyspace::name_range`].
    #[must_use]
    pub fn new(snapshot: &'a dyn Snapshot, range: Range<Vec<u8>>, at: Timestamp, caching: Caching) -> Self {
        let next_key = range.start.clone();
        Self {
            records: ForwardCursor::new(snapshot, Cf::Write, range, caching),
            at,
            next_key,
            dead: None,
            snapshot,
            mask: None,
        }
    }

    /// Leaves out what a caller may not see.
    #[must_use]
    pub fn masked(self, mask: &'a Mask) -> Self {
        Self { mask: Some(mask), ..self }
    }

    /// Counts the remaining documents.
    pub fn tally(mut self) -> Result<Tally, KvError> {
        let mut tally = Tally::default();
        while let Some((_, info)) = self.next_document()? {
            tally.replace(None, Some(&info));
        }
        Ok(tally)
    }

    /// Jumps over the deleted documents that are known, and adds those that it finds.
    #[must_use]
    pub fn skipping(self, dead: &'a mut DeadRanges) -> Self {
        dead.end_run();
        Self { dead: Some(dead), ..self }
    }

    /// Passes the key and the value of each visible record to `read`, until it returns something.
    pub(crate) fn next_with<T>(
        &mut self,
        mut read: impl FnMut(&[u8], &[u8]) -> Result<Option<T>, KvError>,
    ) -> Result<Option<T>, KvError> {
        while let Some((key, value)) = self.records.at_or_after(&self.next_key)? {
            let (document, commit_ts) = keyspace::split_version(key)?;
            document.clone_into(&mut self.next_key);
            if commit_ts > self.at {
                self.next_key.extend((!self.at.0).to_be_bytes());
                continue;
            }
            // Sorts after all versions of the document, and before the next one.
            self.next_key.extend([u8::MAX; size_of::<u64>() + 1]);
            if let Some(dead) = &mut self.dead {
                if Record::size(value)?.is_some() {
                    dead.end_run();
                } else if let Some(known) = dead.pass(document) {
                    self.next_key.clone_from(&known.end);
                }
            }
            if let Some(found) = read(key, value)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The next document in name order.
    pub fn next_document(&mut self) -> Result<Option<(DocumentName, VersionInfo)>, KvError> {
        let (snapshot, mask) = (self.snapshot, self.mask);
        self.next_with(|key, value| {
            let (document, commit_ts) = keyspace::split_version(key)?;
            let Some(info) = Record::decode(value, commit_ts)?.into_put() else { return Ok(None) };
            if !mask.map_or(Ok(true), |mask| mask.admits(snapshot, document, &info))? {
                return Ok(None);
            }
            Ok(Some((keyspace::parse_version(key)?.1, info)))
        })
    }

    /// The first `limit` documents, with only the first of each folder, and whether there are more. The rest of a folder is skipped by
    /// key range, so the cost does not depend on the size of the folders.
    pub fn list(
        mut self,
        folders: Folders<'_>,
        limit: usize,
    ) -> Result<(Vec<(DocumentName, VersionInfo)>, bool), KvError> {
        let mut found = Vec::new();
        while let Some((name, info)) = self.next_document()? {
            if found.len() == limit.min(LIST_ENTRIES_MAX) {
                return Ok((found, true));
            }
            if !folders.delimiter.is_empty() {
                let (shard, container) = keyspace::place_of(&self.next_key)?;
                self.next_key =
                    keyspace::name_range(shard, container, folders.prefix, Some(&folders.resume_after(name.as_str())))
                        .start;
            }
            found.push((name, info));
        }
        Ok((found, false))
    }

    /// The version of one document, which is given by [`keyspace::document`]. `None` if it does not exist.
    pub fn find(&mut self, document: &[u8]) -> Result<Option<VersionInfo>, KvError> {
        let found = version_in(self.records.at_or_after(&keyspace::version(document, self.at))?, document)?;
        match self.mask {
            Some(mask) => mask.filter(self.snapshot, document, found),
            None => Ok(found),
        }
    }
}

/// As [`VisibleVersions::find`], with any cursor over the versions.
pub fn seek_version(cursor: &mut dyn Cursor, document: &[u8], at: Timestamp) -> Result<Option<VersionInfo>, KvError> {
    cursor.seek(&keyspace::version(document, at));
    version_in(cursor.entry()?, document)
}

fn version_in(entry: Option<Entry<'_>>, document: &[u8]) -> Result<Option<VersionInfo>, KvError> {
    let Some((key, value)) = entry else { return Ok(None) };
    let (found, commit_ts) = keyspace::split_version(key)?;
    Ok(if found == document { Record::decode(value, commit_ts)?.into_put() } else { None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryKv, change};
    use crate::{EncodedDocument, Kv, mvcc};
    use phoenixmldb_types::{ContainerId, ShardId};
    use phoenixmldb_xdm::ParseOptions;
    use proptest::prelude::*;

    const NAMES: [&str; 5] = ["a", "a/b", "aa", "b", "é"];

    fn key(name: &str) -> Vec<u8> {
        keyspace::document(ShardId(1), ContainerId(1), &DocumentName::parse(name).unwrap())
    }

    proptest! {
        /// A document gets more versions than a cursor steps over before it seeks.
        #[test]
        fn a_cursor_sees_the_versions_that_lookups_see(
            writes in prop::collection::vec((0..NAMES.len(), prop::bool::weighted(0.8)), 0..120),
            at in 0u64..125,
        ) {
            let kv = MemoryKv::default();
            let content = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
            for (commit_ts, (name, is_put)) in (1..).map(Timestamp).zip(writes) {
                change(&kv, |overlay| match is_put {
                    true => drop(mvcc::put(overlay, &key(NAMES[name]), &content, commit_ts).unwrap()),
                    false => mvcc::put_deletion(overlay, &key(NAMES[name]), commit_ts),
                });
            }
            let view = kv.snapshot();
            let range = keyspace::container_range(ShardId(1), ContainerId(1));
            let mut listed = VisibleVersions::new(&*view, range.clone(), Timestamp(at), Caching::Keep);
            let mut sought = VisibleVersions::new(&*view, range, Timestamp(at), Caching::Keep);
            for name in NAMES {
                let expected = mvcc::record_at(&*view, &key(name), Timestamp(at)).unwrap().and_then(Record::into_put);
                prop_assert_eq!(&sought.find(&key(name)).unwrap(), &expected);
                let mut anywhere = view.unbounded_cursor(Cf::Write);
                prop_assert_eq!(&seek_version(&mut *anywhere, &key(name), Timestamp(at)).unwrap(), &expected);
                if let Some(info) = expected {
                    prop_assert_eq!(listed.next_document().unwrap(), Some((DocumentName::parse(name).unwrap(), info)));
                }
            }
            prop_assert_eq!(listed.next_document().unwrap(), None);
        }
    }
}
