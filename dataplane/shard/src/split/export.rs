//! Reads a parent page by page, and decides which child gets what.
//!
//! | state | goes to |
//! |---|---|
//! | a put, with its blocks and index entries | the child with its hash |
//! | a put whose predecessor is in another child | also that child, as a deletion |
//! | a deletion | the child of the put before it |
//! | sessions, transactions, index states, retention, schema fences, the list of containers, the role | every child |
//! | requests for erasure | every child, once the parent is sealed |
//!
//! Keys are visited in descending order, which yields the versions of a document from the oldest to the newest. Each page
//! may be read from a newer view, because a frozen parent only adds versions.

use super::command::{Inheritance, Item};
use super::dirty_keys::KeySet;
use crate::containers::ContainerList;
use crate::erasure::Erasure;
use crate::limits::{SPLIT_CHUNK_BYTES, SPLIT_PAGE_KEYS_MAX};
use crate::meta::timestamp;
use crate::standby::Role;
use phoenixmldb_store::codec::Writer;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::index_state::IndexState;
use phoenixmldb_store::keyspace::{self, MetaTag, TxnPart};
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::transfer::CopiedVersion;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::shard_map::document_hash;
use phoenixmldb_types::value_directory::placing_part;
use phoenixmldb_types::{ClusterMap, ContainerId, DocumentName, MapContainer, ShardId, Split, Timestamp};
use std::collections::BTreeSet;
use std::ops::Range;

/// The length of the shard's number at the beginning of every key.
const SHARD_BYTES: usize = size_of::<u32>();

/// About what an item takes in a log entry beyond its keys and values, in bytes.
const ITEM_BYTES: usize = 64;

#[derive(Debug)]
pub enum ExportError {
    Storage(KvError),
    /// The cluster map is older than the container, and so lacks its placement name.
    UnknownContainer(ContainerId),
    /// The pass can continue once the block has been repaired.
    Damaged {
        container: ContainerId,
        name: DocumentName,
        info: Box<VersionInfo>,
        block: DamagedBlock,
    },
}

impl From<KvError> for ExportError {
    fn from(error: KvError) -> Self {
        Self::Storage(error)
    }
}

/// What the children get next.
#[derive(Debug)]
pub struct Page {
    /// In the order of [`Split::children`].
    pub items: Vec<Vec<Item>>,
    /// About the encoded size of each child's items.
    pub bytes: Vec<usize>,
    /// The size of the documents that were completed, as they were put.
    pub text_bytes: u64,
    /// The keys that were looked at.
    keys: usize,
}

impl Page {
    fn is_full(&self) -> bool {
        self.keys >= SPLIT_PAGE_KEYS_MAX || self.bytes.iter().any(|bytes| *bytes >= SPLIT_CHUNK_BYTES)
    }

    fn push(&mut self, child: usize, item: Item, bytes: usize) {
        self.items[child].push(item);
        self.bytes[child] += bytes + ITEM_BYTES;
    }

    fn push_to_all(&mut self, item: &Item, bytes: usize) {
        (0..self.items.len()).for_each(|child| self.push(child, item.clone(), bytes));
    }
}

/// One round of copying: either a scan, or a set of keys.
#[derive(Debug)]
pub struct Pass {
    /// What remains to be scanned, the next range last.
    ranges: Vec<(Cf, Range<Vec<u8>>)>,
    keys: KeySet,
    /// Versions up to this timestamp have been copied before.
    copied: Timestamp,
    partial: PartialVersion,
}

/// A version whose blocks did not fit into one page.
#[derive(Debug, Default)]
struct PartialVersion {
    key: Vec<u8>,
    blocks_done: usize,
}

impl Pass {
    /// All versions above `copied`, all sessions and all transactions.
    #[must_use]
    pub fn scan(parent: ShardId, copied: Timestamp) -> Self {
        let ranges = [Cf::Session, Cf::Txn, Cf::Write].map(|cf| (cf, keyspace::shard_range(parent))).into();
        Self { ranges, keys: KeySet::new(), copied, partial: PartialVersion::default() }
    }

    /// The versions that an interrupted scan had not reached.
    #[must_use]
    pub fn resume(parent: ShardId, copied: Timestamp, scanned_from: Vec<u8>) -> Self {
        let ranges = vec![(Cf::Write, keyspace::shard_range(parent).start..scanned_from)];
        Self { ranges, keys: KeySet::new(), copied, partial: PartialVersion::default() }
    }

    #[must_use]
    pub fn of_keys(keys: KeySet) -> Self {
        Self { ranges: Vec::new(), keys, copied: Timestamp::ZERO, partial: PartialVersion::default() }
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.ranges.is_empty() && self.keys.is_empty()
    }

    #[must_use]
    pub fn has_versions_left(&self) -> bool {
        self.ranges.iter().any(|(cf, _)| *cf == Cf::Write) || self.keys.first().is_some_and(|(cf, _)| *cf == Cf::Write)
    }

    /// For [`Pass::resume`]; empty unless versions are being scanned.
    #[must_use]
    pub fn scanned_from(&self) -> Vec<u8> {
        self.ranges.iter().find(|(cf, _)| *cf == Cf::Write).map(|(_, range)| range.end.clone()).unwrap_or_default()
    }

    /// Reads the next page. After an error the pass has not advanced past anything that a child needs.
    pub fn next_page(&mut self, view: &dyn Snapshot, map: &ClusterMap, split: &Split) -> Result<Page, ExportError> {
        let children = split.children.len();
        let page = Page { items: vec![Vec::new(); children], bytes: vec![0; children], text_bytes: 0, keys: 0 };
        let mut builder = PageBuilder { view, map, split, page, has_map_containers: false, restored: None };
        match self.fill(&mut builder) {
            Err(error) if builder.page.items.iter().all(Vec::is_empty) => Err(error),
            // The next page begins with the same error.
            Ok(()) | Err(_) => Ok(builder.page),
        }
    }

    fn fill(&mut self, builder: &mut PageBuilder<'_>) -> Result<(), ExportError> {
        while let Some((cf, range)) = self.ranges.last_mut() {
            let view = builder.view;
            let pairs = (range.start < range.end).then(|| view.scan_backwards(*cf, range.clone()));
            for pair in pairs.into_iter().flatten() {
                let (key, value) = pair?;
                // Keys that are written meanwhile must not get ahead of a version that takes several pages.
                range.end = [&key[..], &[0]].concat();
                let is_copied = *cf == Cf::Write
                    && keyspace::split_version(&key)?.1 <= self.copied
                    && !builder.may_be_restored_after(keyspace::parse_container(&key)?, self.copied);
                if builder.page.is_full() || !is_copied && !builder.add(*cf, &key, Some(&value), &mut self.partial)? {
                    return Ok(());
                }
                builder.page.keys += 1;
                range.end.pop();
            }
            self.ranges.pop();
        }
        while let Some((cf, key)) = self.keys.last() {
            let value = builder.view.get(*cf, key)?;
            if builder.page.is_full() || !builder.add(*cf, key, value.as_deref(), &mut self.partial)? {
                return Ok(());
            }
            builder.page.keys += 1;
            self.keys.pop_last();
        }
        Ok(())
    }
}

struct PageBuilder<'a> {
    view: &'a dyn Snapshot,
    map: &'a ClusterMap,
    split: &'a Split,
    page: Page,
    has_map_containers: bool,
    /// The last answer of [`Self::may_be_restored_after`].
    restored: Option<(ContainerId, bool)>,
}

impl PageBuilder<'_> {
    /// A restore writes versions with old timestamps, which therefore do not show whether a version has been copied.
    fn may_be_restored_after(&mut self, container: ContainerId, at: Timestamp) -> bool {
        if let Some((_, answer)) = self.restored.filter(|(known, _)| *known == container) {
            return answer;
        }
        let answer = match self.map.stored_containers().find(|known| known.id == container.base()) {
            // So does a standby when it copies a new container.
            _ if Role::load(self.view, self.split.parent).is_ok_and(Role::is_copy) => true,
            Some(known) => self.map.atomic_restore(&known.name).is_some() || known.restored_at > Some(at),
            None => container.base().0 >= self.map.next_container,
        };
        self.restored = Some((container, answer));
        answer
    }

    /// Adds a key of the parent. Returns false if the page was full before all blocks of a version were in it.
    fn add(
        &mut self,
        cf: Cf,
        key: &[u8],
        value: Option<&[u8]>,
        partial: &mut PartialVersion,
    ) -> Result<bool, ExportError> {
        match (cf, value) {
            (Cf::Write, Some(record)) => {
                if partial.key != key {
                    *partial = PartialVersion { key: key.to_vec(), blocks_done: 0 };
                }
                return self.add_version(key, record, &mut partial.blocks_done);
            }
            // Its container has been deleted.
            (Cf::Write, None) => {}
            (Cf::Session, _) if planted::on(Bug::SplitWithoutSessions) => {}
            // No transaction is unfinished by the time of the seal.
            (Cf::Txn, _) if key.get(SHARD_BYTES) == Some(&(TxnPart::Unfinished as u8)) => {}
            _ => {
                let item = Item::Pair { cf, key: key[SHARD_BYTES..].to_vec(), value: value.map(Vec::from) };
                self.page.push_to_all(&item, key.len() + value.map_or(0, <[u8]>::len));
            }
        }
        Ok(true)
    }

    fn add_version(&mut self, key: &[u8], record: &[u8], blocks_done: &mut usize) -> Result<bool, ExportError> {
        let (container, name, commit_ts) = keyspace::parse_version(key)?;
        let Some(name_hash) = self.name_hash(container, &name)? else { return Ok(true) };
        let document = keyspace::without_timestamp(key);
        let record = Record::decode(record, commit_ts)?;
        let before = mvcc::record_at(self.view, document, Timestamp(commit_ts.0.saturating_sub(1)))?;
        let before = before.and_then(Record::into_put);
        let child_of = |info: Option<&VersionInfo>| {
            let hash = placing_hash(container, info, name_hash);
            // The hash is outside the parent only for a deletion whose put has been collected, which any child may get.
            self.split.children.iter().position(|child| child.range.contains(hash)).unwrap_or(0)
        };
        let former_child = child_of(before.as_ref());
        let item = |version| Item::Version { container, name: name.clone(), version: Box::new(version) };
        let Record::Put(info) = &record else {
            // A standby that has not received it finds it only in the child that has the hash of its copy, which a purge has made
            // unknown.
            let is_keyed = || self.map.stored_containers().any(|known| known.id == container && known.is_keyed());
            if before.is_none() && self.map.site.hold.as_ref().is_some_and(|hold| commit_ts > hold.from) && is_keyed() {
                self.page.push_to_all(&item(CopiedVersion::bare(record)), key.len());
                return Ok(true);
            }
            self.page.push(former_child, item(CopiedVersion::bare(record)), key.len());
            return Ok(true);
        };
        let child = child_of(Some(info));
        let present = before.as_ref().filter(|_| former_child == child).map(|before| &before.blocks[..]);
        let present: BTreeSet<_> = present.into_iter().flatten().collect();
        for (place, listed) in info.blocks.iter().enumerate().skip(*blocks_done) {
            if self.page.is_full() {
                return Ok(false);
            }
            if !present.contains(listed) {
                let damaged =
                    |block| ExportError::Damaged { container, name: name.clone(), info: Box::new(info.clone()), block };
                let block = content::uncached_block(self.view, document, info, place).map_err(damaged)?;
                let key = keyspace::block(&document[SHARD_BYTES..], listed.1, listed.0);
                let bytes = key.len() + block.len();
                self.page.push(child, Item::Pair { cf: Cf::Block, key, value: Some(block) }, bytes);
            }
            *blocks_done = place + 1;
        }
        let writer = info.own_version().filter(|version| *version != commit_ts).unwrap_or_default();
        let text_bytes = info.text_bytes;
        let version = CopiedVersion::export(self.view, document, record)?;
        let bytes = version.write(Writer::new()).len();
        self.page.push(child, item(version), key.len() + bytes);
        self.page.text_bytes += text_bytes;
        if let Some(label) = before.as_ref().map(|before| before.label.clone())
            && former_child != child
            && !planted::on(Bug::SplitWithoutTombstone)
        {
            self.page.push(
                former_child,
                item(CopiedVersion::bare(Record::Delete { writer, commit_ts, is_expiry: false, label, author: None })),
                key.len(),
            );
        }
        Ok(true)
    }

    /// `None` if the map says that the container is gone for good. The children are then told so.
    fn name_hash(&mut self, container: ContainerId, name: &DocumentName) -> Result<Option<u64>, ExportError> {
        match self.map.stored_containers().find(|known| known.id == container.base()) {
            Some(known) if planted::on(Bug::SplitByCurrentName) => Ok(Some(document_hash(&known.name, name))),
            Some(known) => Ok(Some(name_hash(known, container, name))),
            None if container.base().0 >= self.map.next_container => Err(ExportError::UnknownContainer(container)),
            None => {
                if !std::mem::replace(&mut self.has_map_containers, true) {
                    let (below, live) = self.map.live_containers();
                    self.page.push_to_all(&Item::Containers { below, live }, 0);
                }
                Ok(None)
            }
        }
    }
}

/// The hash by which a name is placed. `container` is `known`, or one of its directories.
pub(crate) fn name_hash(known: &MapContainer, container: ContainerId, name: &DocumentName) -> u64 {
    known.partitioner().hash(if container.holds_values() { placing_part(name.as_str()) } else { name.as_str() })
}

/// The hash that decides the shard of a version.
pub(crate) fn placing_hash(container: ContainerId, info: Option<&VersionInfo>, name_hash: u64) -> u64 {
    // A directory entry stores the hash of its document, and is itself placed by name.
    info.and_then(|info| info.placed_by).filter(|_| !container.is_directory()).unwrap_or(name_hash)
}

/// What every child needs before the versions of a pass: which containers and indexes exist.
pub fn shared_items(view: &dyn Snapshot, parent: ShardId) -> Result<Vec<Item>, KvError> {
    let list = ContainerList::load(view, parent)?;
    let mut items = vec![match list.revision {
        0 => Item::Containers { below: list.below, live: list.stored },
        _ => Item::ContainerList(list),
    }];
    for pair in view.scan(Cf::Meta, keyspace::all_indexes(parent)) {
        let (key, value) = pair?;
        let number = key.last_chunk().ok_or_else(|| KvError::damaged("index state", "the key has no container"))?;
        items.push(Item::Indexes {
            container: ContainerId(u64::from_be_bytes(*number)),
            state: IndexState::decode(&value)?,
        });
    }
    let settings = [keyspace::all_retentions(parent), keyspace::all_schema_fences(parent)];
    for pair in settings.into_iter().flat_map(|range| view.scan(Cf::Meta, range)) {
        let (key, value) = pair?;
        items.push(Item::Pair { cf: Cf::Meta, key: key[SHARD_BYTES..].to_vec(), value: Some(value.to_vec()) });
    }
    items.extend(Role::inheritance(view, parent)?);
    Ok(items)
}

/// Passes the requests for erasure of a sealed parent on to a child.
pub fn erasure_item(view: &dyn Snapshot, parent: ShardId) -> Result<Option<Item>, KvError> {
    let key = keyspace::meta(parent, MetaTag::Erasure)[SHARD_BYTES..].to_vec();
    Ok(Erasure::load(view, parent)?.for_children().map(|record| Item::Pair { cf: Cf::Meta, key, value: Some(record) }))
}

/// The timestamps with which the children of a sealed parent are opened.
pub fn inheritance(view: &dyn Snapshot, parent: ShardId) -> Result<Inheritance, KvError> {
    Ok(Inheritance {
        resolved: timestamp(view, parent, MetaTag::Resolved)?,
        safe_point: timestamp(view, parent, MetaTag::SafePoint)?,
        last_commit: timestamp(view, parent, MetaTag::LastCommit)?,
        record_watermark: timestamp(view, parent, MetaTag::RecordWatermark)?,
    })
}
