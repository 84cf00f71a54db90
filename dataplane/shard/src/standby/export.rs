//! Reads a shard of the primary for one of the standby, whose hashes are all within it.
//!
//! As in a split, keys are visited in descending order, which yields the versions of a document from the oldest to the newest.
//! Unlike the parent of a split, the shard goes on collecting and purging between two pages.

use super::page::{Cursor, Floors, Item, Page, Pass, PassKind, Purged};
use crate::encoding::{read_document, read_list, write_document};
use crate::erasure::Erasure;
use crate::limits::{COLLECTED_DOCUMENTS_MAX, SESSION_OVERLAP_MS, STANDBY_PAGE_BYTES, STANDBY_PAGE_KEYS_MAX};
use crate::split::{ExportError, name_hash, placing_hash};
use crate::{retention, session};
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::transfer::CopiedVersion;
use phoenixmldb_store::{Cf, KvError, Snapshot, content, keyspace, posting};
use phoenixmldb_types::{ClusterMap, ContainerId, DocumentName, HashRange, Label, ShardId, Timestamp};
use std::collections::BTreeSet;
use std::ops::Range;

const SHARD_BYTES: usize = size_of::<u32>();

/// What an item counts beyond its keys and values, in bytes. It bounds the number of small items in a page.
const ITEM_BYTES: usize = 128;

/// A deletion behind which a shard stores earlier versions.
pub type Tombstone = (ContainerId, DocumentName, Timestamp);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ExportRequest {
    /// The next [`Page`] of a pass.
    Page(HashRange, Pass),
    /// Asks which of the standby's tombstones hide nothing here any more.
    Purged(HashRange, Vec<Tombstone>),
}

impl ExportRequest {
    /// The hashes of the standby's shard.
    #[must_use]
    pub const fn range(&self) -> HashRange {
        let (Self::Page(range, _) | Self::Purged(range, _)) = self;
        *range
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let writer = Writer::new().u64(self.range().first).u64(self.range().last);
        match self {
            Self::Page(_, pass) => pass.write(writer.u8(1)),
            Self::Purged(_, all) => all.iter().fold(writer.u8(2).varint(all.len() as u64), |writer, (id, name, at)| {
                write_document(writer, *id, name).u64(at.0)
            }),
        }
        .finish()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let reader = &mut Reader::new("export request", bytes);
        let range = HashRange { first: reader.u64()?, last: reader.u64()? };
        let tombstone = |reader: &mut Reader<'_>| {
            let (container, name) = read_document(reader)?;
            Ok((container, name, Timestamp(reader.u64()?)))
        };
        match reader.u8()? {
            1 => Ok(Self::Page(range, Pass::read(reader)?)),
            2 => Ok(Self::Purged(range, read_list(reader, tombstone)?)),
            kind => Err(KvError::damaged("export request", format!("unknown kind {kind}"))),
        }
    }
}

/// On the standby: the next tombstones up to `until` that hide versions. Returns the key at which to continue, unless `keys` are done.
pub fn tombstones(
    view: &dyn Snapshot,
    keys: Range<Vec<u8>>,
    until: Timestamp,
) -> Result<(Vec<Tombstone>, Option<Vec<u8>>), KvError> {
    let mut found = Vec::new();
    let mut deletion: Option<Vec<u8>> = None;
    for (read, pair) in view.scan(Cf::Write, keys).enumerate() {
        let (key, value) = pair?;
        let (document, at) = keyspace::split_version(&key)?;
        if let Some(deletion) = deletion.take().filter(|it| keyspace::without_timestamp(it) == document) {
            found.push(keyspace::parse_version(&deletion)?);
        }
        if read >= STANDBY_PAGE_KEYS_MAX || found.len() >= COLLECTED_DOCUMENTS_MAX {
            return Ok((found, Some(key.to_vec())));
        }
        if at <= until && matches!(Record::decode(&value, at)?, Record::Delete { .. }) {
            deletion = Some(key.to_vec());
        }
    }
    Ok((found, None))
}

/// On the primary: the answer to [`ExportRequest::Purged`].
pub fn purged(view: &dyn Snapshot, shard: ShardId, tombstones: &[Tombstone]) -> Result<Purged, KvError> {
    let is_gone = |(container, name, at): &Tombstone| {
        Ok(mvcc::record_at(view, &keyspace::document(shard, *container, name), at.prev())?.is_none())
    };
    Ok(Purged {
        are_gone: tombstones.iter().map(is_gone).collect::<Result<_, KvError>>()?,
        floors: Floors::load(view, shard)?,
    })
}

/// Builds one page. Nothing can commit at or below the end of the pass any more.
pub struct Export<'a> {
    pub view: &'a dyn Snapshot,
    pub map: &'a ClusterMap,
    pub shard: ShardId,
    /// The hashes of the standby's shard; `None` if it has all of this one.
    pub part: Option<HashRange>,
    pub pass: &'a Pass,
}

#[derive(Default)]
struct Draft {
    page: Page,
    cursor: Cursor,
    bytes: usize,
    keys: usize,
}

impl Draft {
    fn is_full(&self) -> bool {
        self.bytes >= STANDBY_PAGE_BYTES || self.keys >= STANDBY_PAGE_KEYS_MAX
    }

    fn push(&mut self, item: Item, bytes: usize) {
        self.page.items.push(item);
        self.bytes += bytes + ITEM_BYTES;
    }

    fn push_deletion(&mut self, container: ContainerId, name: &DocumentName, record: Record, if_present: bool) {
        let version = Box::new(CopiedVersion::bare(record));
        self.push(Item::Version { container, name: name.clone(), version, if_present }, name.as_str().len());
    }

    fn pass(&mut self, key: &[u8]) {
        self.cursor.last.clear();
        self.cursor.last.extend_from_slice(&key[SHARD_BYTES..]);
        self.keys += 1;
    }
}

impl Export<'_> {
    /// `recent` has the keys of all versions that the pass can want, in ascending order, if they are known without a scan.
    pub fn page(&self, recent: Option<Vec<Vec<u8>>>) -> Result<Page, ExportError> {
        let mut draft = Draft { cursor: self.pass.cursor.clone(), ..Draft::default() };
        let is_done = match (self.pass.kind, recent) {
            (PassKind::Sessions, _) => self.add_sessions(&mut draft)?,
            (_, recent) => {
                self.close_last_document(&mut draft)?;
                match recent {
                    Some(keys) => self.add_listed(&mut draft, &keys)?,
                    None => self.add_scanned(&mut draft)?,
                }
            }
        };
        let Draft { mut page, cursor, .. } = draft;
        if self.pass.kind == PassKind::Whole && (is_done || self.pass.cursor == Cursor::default()) {
            page.floors = Some(Floors::load(self.view, self.shard)?);
        }
        if is_done {
            page.purges = Some(Erasure::load(self.view, self.shard)?).filter(|it| it.requested > Timestamp::ZERO);
        }
        page.next = (!is_done).then_some(cursor);
        Ok(page)
    }

    fn key(&self, without_shard: &[u8]) -> Vec<u8> {
        Writer::with_capacity(SHARD_BYTES + without_shard.len()).u32(self.shard.0).raw(without_shard).finish()
    }

    /// The keys of versions that the pass has not reached.
    fn remaining(&self) -> Range<Vec<u8>> {
        let (all, last) = (keyspace::shard_range(self.shard), &self.pass.cursor.last);
        if last.is_empty() { all } else { all.start..self.key(last) }
    }

    /// Handles what has been removed since the last page, which may have ended within a document.
    fn close_last_document(&self, draft: &mut Draft) -> Result<(), KvError> {
        let is_gone = |key: &[u8]| Ok::<_, KvError>(self.view.get(Cf::Write, key)?.is_none());
        if let Some((key, _)) = &draft.cursor.partial
            && is_gone(&self.key(key))?
        {
            (draft.cursor.partial, draft.page.drops_partial) = (None, true);
        }
        let last = self.key(&draft.cursor.last);
        if draft.cursor.last.is_empty() || !is_gone(&last)? {
            return Ok(());
        }
        // Garbage collection removes a deletion with the versions before it, of which the standby may have some.
        let (container, name, _) = keyspace::parse_version(&last)?;
        let floor = retention::floor(self.view, self.shard, container)?;
        if mvcc::record_at(self.view, keyspace::without_timestamp(&last), floor)?.is_none() && floor > self.pass.after {
            draft.push_deletion(container, &name, Record::deletion(Timestamp::ZERO, floor, false), true);
        }
        Ok(())
    }

    fn wants(&self, container: ContainerId) -> bool {
        self.pass.containers.contains(&container.base())
    }

    fn add_listed(&self, draft: &mut Draft, keys: &[Vec<u8>]) -> Result<bool, ExportError> {
        let remaining = self.remaining();
        for key in keys.iter().rev().filter(|key| remaining.contains(*key)) {
            let record =
                if self.wants(keyspace::parse_container(key)?) { self.view.get(Cf::Write, key)? } else { None };
            if let Some(record) = record {
                if draft.is_full() || !self.add_version(draft, key, &record)? {
                    return Ok(false);
                }
                draft.pass(key);
            }
        }
        Ok(true)
    }

    fn add_scanned(&self, draft: &mut Draft) -> Result<bool, ExportError> {
        let mut remaining = self.remaining();
        'containers: while remaining.start < remaining.end {
            for pair in self.view.scan_backwards(Cf::Write, remaining.clone()) {
                let (key, record) = pair?;
                let (container, (document, at)) = (keyspace::parse_container(&key)?, keyspace::split_version(&key)?);
                if !self.wants(container) {
                    remaining.end = keyspace::container(self.shard, container);
                    continue 'containers;
                }
                if draft.is_full() {
                    return Ok(false);
                }
                if at > self.pass.until {
                    // The versions that a purge has erased behind it may belong to this pass.
                    let is_deletion = matches!(Record::decode(&record, at)?, Record::Delete { .. });
                    if is_deletion && mvcc::record_at(self.view, document, at.prev())?.is_none() {
                        draft.page.exact_from = draft.page.exact_from.max(at);
                    }
                } else if at > self.pass.after && !self.add_version(draft, &key, &record)? {
                    return Ok(false);
                }
                draft.pass(&key);
            }
            break;
        }
        Ok(true)
    }

    /// Returns false if the page was full before all blocks of the version were in it.
    fn add_version(&self, draft: &mut Draft, key: &[u8], record: &[u8]) -> Result<bool, ExportError> {
        let (container, name, commit_ts) = keyspace::parse_version(key)?;
        let document = keyspace::without_timestamp(key);
        let record = Record::decode(record, commit_ts)?;
        let is_first = matches!(&record, Record::Put(info) if info.created_ts == commit_ts);
        let before = if is_first { None } else { mvcc::record_at(self.view, document, commit_ts.prev())? };
        let before = before.and_then(Record::into_put);
        // The hashes of the standby's shard, the hash of the name, and whether a shard key can place the document elsewhere.
        let placement = match (self.part, self.map.stored_containers().find(|known| known.id == container.base())) {
            (None, _) => None,
            (Some(part), Some(known)) => {
                Some((part, name_hash(known, container, &name), known.is_keyed() && container == known.id))
            }
            (Some(_), None) if container.base().0 < self.map.next_container => return Ok(true),
            (Some(_), None) => return Err(ExportError::UnknownContainer(container)),
        };
        let is_here = |info| placement.is_none_or(|(part, hash, _)| part.contains(placing_hash(container, info, hash)));
        let was_here = is_here(before.as_ref());
        let Record::Put(info) = &record else {
            // Nothing tells where a purged document with a shard key was.
            let may_be_anywhere = before.is_none() && placement.is_some_and(|(.., is_keyed)| is_keyed);
            if was_here || may_be_anywhere {
                draft.push_deletion(container, &name, record.clone(), may_be_anywhere);
            }
            return Ok(true);
        };
        if !is_here(Some(info)) {
            if let Some(label) = before.as_ref().filter(|_| was_here).map(|before| Label::clone(&before.label)) {
                let writer = info.own_version().filter(|version| *version != commit_ts).unwrap_or_default();
                let departure = Record::Delete { writer, commit_ts, is_expiry: false, label, author: None };
                draft.push_deletion(container, &name, departure, false);
            }
            return Ok(true);
        }
        let present = BTreeSet::from_iter(before.iter().filter(|_| was_here).flat_map(|before| &before.blocks));
        let done =
            draft.cursor.partial.take().filter(|(partial, _)| partial[..] == key[SHARD_BYTES..]).map_or(0, |it| it.1);
        for (place, block) in info.blocks.iter().enumerate().skip(usize::try_from(done).unwrap_or(usize::MAX)) {
            if block.0 == posting::LABEL || present.contains(block) {
                continue;
            }
            if draft.is_full() {
                draft.cursor.partial = Some((key[SHARD_BYTES..].to_vec(), place as u64));
                return Ok(false);
            }
            let damaged =
                |block| ExportError::Damaged { container, name: name.clone(), info: Box::new(info.clone()), block };
            let bytes = content::uncached_block(self.view, document, info, place).map_err(damaged)?;
            let size = key.len() + bytes.len();
            draft.push(Item::Block { container, name: name.clone(), label: block.0, version: block.1, bytes }, size);
        }
        let version = Box::new(CopiedVersion::export_to_cluster(self.view, document, info.clone())?);
        let size = key.len() + version.write(Writer::new()).len();
        draft.push(Item::Version { container, name, version, if_present: false }, size);
        Ok(true)
    }

    fn add_sessions(&self, draft: &mut Draft) -> Result<bool, KvError> {
        let since = Timestamp::from_ms(self.pass.after.ms().saturating_sub(SESSION_OVERLAP_MS));
        let keys = [self.key(&draft.cursor.last), vec![0]].concat()..keyspace::shard_range(self.shard).end;
        let mut current = None;
        for pair in self.view.scan(Cf::Session, keys) {
            let (key, value) = pair?;
            if draft.is_full() {
                return Ok(false);
            }
            let (session, sequence) =
                (keyspace::parse_session(&key)?, key.last_chunk().copied().map_or(0, u64::from_be_bytes));
            if current.is_none_or(|(known, _)| known != session) {
                current = Some((session, session::is_unused(self.view, self.shard, session, since)?));
            }
            if current.is_some_and(|(_, is_unused)| !is_unused) {
                draft.push(Item::Session { session, sequence, value: value.to_vec() }, value.len());
            }
            draft.pass(&key);
        }
        Ok(true)
    }
}
