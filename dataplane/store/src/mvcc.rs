//! Versions of documents: what a reader at a timestamp sees, and how a write adds a version.
//!
//! A write never changes a version. It adds a newer one, and a reader sees the newest version that is not newer than
//! the timestamp at which it reads. Here are the versions of one document, and what three readers see of it:
//!
//! | at | the document is | a reader at 15 | a reader at 25 | a reader at 35 |
//! |---|---|---|---|---|
//! | 10 | put: `<v1/>` | sees `<v1/>` | | |
//! | 20 | put: `<v2/>` | | sees `<v2/>` | |
//! | 30 | deleted | | | sees no document |
//! | 40 | put: `<v4/>` | | | |
//!
//! So a reader at 25 gets the same answer whatever is written later. [`crate::version_gc`] removes a version once
//! nobody reads at the timestamps that see it.
//!
//! A version is one [`Record`] and the blocks that it lists. It may list blocks of the version before, as it does with
//! metadata and content that did not change. A transaction writes its blocks before it knows its commit timestamp ([`stage`]);
//! without a record nobody sees them. Committing then writes the record ([`publish`]), and rolling back removes the
//! blocks ([`discard`]).

use crate::columns;
use crate::content;
use crate::document::EncodedDocument;
use crate::index_state;
use crate::keyspace;
use crate::kv::{Caching, Cf, KvError, Overlay, Snapshot};
use crate::label_tallies;
use crate::metadata;
use crate::migrations;
use crate::posting::{self, Attachment, Posting, Postings};
use crate::posting_values;
use crate::references::BlockSource;
use crate::tally::{self, Tally};
use crate::upload::{self, Upload};
use crate::visible::VisibleVersions;
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::{Author, ContainerId, DocumentName, ShardId, Timestamp};
use std::collections::BTreeSet;

pub use crate::version::{Record, VersionInfo, parse_label};

/// The record that a reader at `at` sees: a deletion too. `None` when there was no document until then.
pub fn record_at(snapshot: &dyn Snapshot, document: &[u8], at: Timestamp) -> Result<Option<Record>, KvError> {
    let mut versions = snapshot.scan(Cf::Write, keyspace::versions(document, at));
    let Some((key, value)) = versions.next().transpose()? else { return Ok(None) };
    Record::decode(&value, keyspace::split_version(&key)?.1).map(Some)
}

/// [`record_at`] for many documents.
pub fn records_at(
    snapshot: &dyn Snapshot,
    documents: &[Vec<u8>],
    at: Timestamp,
) -> Result<Vec<Option<Record>>, KvError> {
    let ranges = Vec::from_iter(documents.iter().map(|document| keyspace::versions(document, at)));
    let found = snapshot.first_versions(&ranges)?.into_iter();
    found
        .map(|first| first.map(|(key, value)| Record::decode(&value, keyspace::split_version(&key)?.1)).transpose())
        .collect()
}

/// The version with exactly this commit timestamp; `None` if there is none, or it is a deletion.
pub fn version(snapshot: &dyn Snapshot, document: &[u8], commit_ts: Timestamp) -> Result<Option<VersionInfo>, KvError> {
    let record = snapshot.get(Cf::Write, &keyspace::version(document, commit_ts))?;
    Ok(record.map(|record| Record::decode(&record, commit_ts)).transpose()?.and_then(Record::into_put))
}

/// Reads the whole content of a version. Error: a block is missing or damaged.
pub fn load(snapshot: &dyn Snapshot, document: &[u8], info: &VersionInfo) -> Result<EncodedDocument, KvError> {
    content::load(snapshot, document, info, usize::MAX).map_err(|damaged| damaged.error)
}

/// The documents of a container that a reader at `at` sees, in the order of their names.
///
/// Only names that begin with `prefix` and come after `after` are listed: at most `limit`, and never more than
/// [`crate::limits::LIST_ENTRIES_MAX`]. The second value is true when there are more.
pub fn list(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
    at: Timestamp,
) -> Result<(Vec<(DocumentName, VersionInfo)>, bool), KvError> {
    let range = keyspace::name_range(shard, container, prefix, after);
    VisibleVersions::new(snapshot, range, at, Caching::Keep).list(Folders { prefix, delimiter: "" }, limit)
}

/// The number of documents that a reader at `at` sees in a container on this shard, and the size of their texts in
/// bytes.
pub fn count(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    at: Timestamp,
) -> Result<(u64, u64), KvError> {
    Ok(tally(snapshot, shard, container, at)?.all)
}

/// As [`count`], with separate figures for the documents that are not binary.
pub fn tally(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId, at: Timestamp) -> Result<Tally, KvError> {
    tally_with_prefix(snapshot, shard, container, "", at)
}

/// As [`tally()`], for the documents whose names start with `prefix`.
pub fn tally_with_prefix(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    prefix: &str,
    at: Timestamp,
) -> Result<Tally, KvError> {
    let mut tally = Tally::default();
    let range = keyspace::name_range(shard, container, prefix, None);
    VisibleVersions::new(snapshot, range, at, Caching::Keep).next_with(|_, record| {
        if let Some((bytes, is_binary)) = Record::size(record)? {
            tally.add(bytes, is_binary);
        }
        Ok(None::<()>)
    })?;
    Ok(tally)
}

/// Counts the documents of all containers, unless the shard keeps their tallies already. From then on it does.
pub fn start_tallies(overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
    if tally::are_kept(overlay, shard)? {
        return Ok(());
    }
    for container in containers(overlay, shard, Cf::Write)? {
        let counted = tally(overlay, shard, container, Timestamp::MAX)?;
        tally::put(overlay, shard, container, counted);
    }
    tally::keep(overlay, shard);
    Ok(())
}

/// Tells the container's tally, its columns and its text indexes that the newest version of a document has changed.
pub(crate) fn record_change(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    old: Option<&VersionInfo>,
    new: Option<&VersionInfo>,
) -> Result<(), KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    if let Some(mut counted) = tally::newest(overlay, shard, container)? {
        counted.replace(old, new);
        tally::put(overlay, shard, container, counted);
    }
    label_tallies::replace(overlay, (shard, container), old, new)?;
    columns::append_to_journal(overlay, document)?;
    index_state::append_to_journals(overlay, document)
}

/// The documents of a container on this shard with a commit above `from` and not above `to`; `None` if they
/// are more than `most`.
pub fn changed(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    from: Timestamp,
    to: Timestamp,
    most: usize,
) -> Result<Option<BTreeSet<DocumentName>>, KvError> {
    let mut found = BTreeSet::new();
    let range = keyspace::container_range(shard, container);
    let mut records = snapshot.cursor(Cf::Write, range.clone(), Caching::Keep);
    records.seek(&range.start);
    while let Some((key, _)) = records.entry()? {
        let (_, commit_ts) = keyspace::split_version(key)?;
        if commit_ts > from && commit_ts <= to {
            found.insert(keyspace::parse_version(key)?.1);
        }
        if found.len() > most {
            return Ok(None);
        }
        records.advance();
    }
    Ok(Some(found))
}

/// The containers that have a key in a family, in ascending order. The family is one of [`keyspace::BY_CONTAINER`].
pub fn containers(snapshot: &dyn Snapshot, shard: ShardId, family: Cf) -> Result<Vec<ContainerId>, KvError> {
    let mut found = Vec::new();
    let mut range = keyspace::shard_range(shard);
    // One scan for each container: the first key names it, then the search goes on behind its last key.
    while let Some(pair) = snapshot.scan(family, range.clone()).next() {
        let container = keyspace::parse_container(&pair?.0)?;
        range.start = keyspace::container_range(shard, container).end;
        found.push(container);
    }
    Ok(found)
}

/// Writes a version that is visible from `commit_ts` on, and returns its record.
///
/// The caller has checked that the document has no version at or above `commit_ts`.
pub fn put(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    content: &EncodedDocument,
    commit_ts: Timestamp,
) -> Result<VersionInfo, KvError> {
    let before = record_at(overlay, document, Timestamp::MAX)?.and_then(Record::into_put);
    put_after(overlay, document, content, before.as_ref(), None, commit_ts)
}

/// As [`put`], for a caller that has already read the newest version. `before` is `None` when the document does not
/// exist.
pub fn put_after(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    content: &EncodedDocument,
    before: Option<&VersionInfo>,
    author: Option<Author>,
    commit_ts: Timestamp,
) -> Result<VersionInfo, KvError> {
    let label = content.label_after(before.map(|before| &before.label));
    let staged = VersionInfo { label, author, ..stage(overlay, document, content, commit_ts)? };
    publish(overlay, document, staged, before, commit_ts)
}

/// Whether the shard has all blocks that a write refers to, and may give them to it. `newest` is the document's newest version.
pub fn has_referred_blocks(
    snapshot: &dyn Snapshot,
    document: &[u8],
    content: &EncodedDocument,
    newest: Option<&VersionInfo>,
) -> Result<bool, KvError> {
    let Some(references) = &content.references else { return Ok(true) };
    let blocks = match references.source {
        // Garbage collection looks for shared blocks only in the versions next to the removed ones.
        BlockSource::Version(version) => {
            newest.filter(|info| info.commit_ts == version).map(VersionInfo::content_blocks)
        }
        BlockSource::Upload(begun) => upload::open_blocks(snapshot, document, begun)?.map(|blocks| blocks as usize),
    };
    Ok(blocks.is_some_and(|blocks| references.fit(blocks)))
}

/// Writes the blocks of a version that nobody sees yet, under the version number `version`. The result is for
/// [`publish`] or [`discard`]; its commit timestamp is zero. The caller has asked [`has_referred_blocks`].
pub fn stage(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    content: &EncodedDocument,
    version: Timestamp,
) -> Result<VersionInfo, KvError> {
    let source = content.references.as_ref().map(|references| references.source);
    let of_source = match source {
        Some(BlockSource::Version(at)) => {
            self::version(overlay, document, at)?.map(|info| info.blocks).unwrap_or_default()
        }
        Some(BlockSource::Upload(_)) | None => Vec::new(),
    };
    let mut blocks = Vec::with_capacity(content.blocks.len());
    for (label, block) in (0u32..).zip(&content.blocks) {
        blocks.push(match (content.referred_place(label as usize), source) {
            (Some(place), Some(BlockSource::Upload(begun))) => (place, begun),
            (Some(place), _) => *of_source
                .get(place as usize)
                .ok_or_else(|| KvError::damaged("document", "a shared block is missing"))?,
            (None, _) => {
                overlay.put(Cf::Block, keyspace::block(document, version, label), block.clone());
                (label, version)
            }
        });
    }
    if let Some(metadata) = &content.metadata {
        overlay.put(Cf::Block, keyspace::block(document, version, metadata::LABEL), metadata::encode(metadata));
        blocks.push((metadata::LABEL, version));
    }
    if !content.postings.is_empty() {
        overlay.put(Cf::Block, keyspace::block(document, version, posting::LABEL), posting::encode(&content.postings));
        blocks.push((posting::LABEL, version));
    }
    let EncodedDocument { text_bytes, nodes, content_hash, placement, .. } = *content;
    let (placed_by, created_ts) = placement.map(|placement| (placement.hash, placement.created_ts)).unzip();
    let (commit_ts, created_ts) = (Timestamp::ZERO, created_ts.unwrap_or_default());
    let media_type = content.media_type.clone();
    let (label, author) = (content.label_after(None), None);
    Ok(VersionInfo {
        commit_ts,
        created_ts,
        text_bytes,
        nodes,
        content_hash,
        blocks,
        placed_by,
        media_type,
        label,
        author,
    })
}

/// Makes a staged version visible from `commit_ts` on, and returns its record. A version without metadata of its own
/// takes over the metadata of the version before.
///
/// `before` is the document's newest version. The caller has checked that it is older than `commit_ts`.
pub fn publish(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    staged: VersionInfo,
    before: Option<&VersionInfo>,
    commit_ts: Timestamp,
) -> Result<VersionInfo, KvError> {
    // Set when the document moves here from another shard: it keeps its age.
    let created_elsewhere = (staged.created_ts != Timestamp::ZERO).then_some(staged.created_ts);
    let created_ts = before.map(|before| before.created_ts).or(created_elsewhere).unwrap_or(commit_ts);
    let mut info = VersionInfo { commit_ts, created_ts, ..staged };
    // From now on the blocks of an upload are this version's.
    if let Some((_, begun)) = info.blocks.iter().find(|(_, version)| Some(*version) != info.own_version())
        && upload::open_blocks(overlay, document, *begun)?.is_some()
    {
        upload::put(overlay, keyspace::place_of(document)?.0, *begun, &Upload::Closed);
    }
    let metadata = |info: &VersionInfo| info.blocks.iter().find(|(label, _)| *label == metadata::LABEL).copied();
    let takes_metadata = metadata(&info).is_none();
    if takes_metadata {
        info.blocks.extend(before.and_then(metadata));
    }
    let mut postings = written_postings(overlay, document, &info)?;
    let cover = postings.cover.take();
    let metadata_of = before.filter(|_| takes_metadata);
    if index_state::complete(overlay, document, &mut postings, metadata_of)? || cover.is_some() {
        let version = postings_version(&info);
        add_postings_block(&mut info, version);
        overlay.put(Cf::Block, keyspace::block(document, version, posting::LABEL), posting::encode(&postings));
    }
    overlay.put(Cf::Write, keyspace::version(document, commit_ts), Record::Put(info.clone()).encode());
    if let Some(before) = before {
        retire_postings(overlay, document, before, &postings.entries, commit_ts)?;
    }
    posting_values::put_entries(overlay, document, commit_ts, &Postings { cover, ..postings }, true);
    record_change(overlay, document, before, Some(&info))?;
    Ok(info)
}

/// Retires the postings of a version that is replaced at `commit_ts`, except those that are `rewritten` anyway.
pub(crate) fn retire_postings(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    old: &VersionInfo,
    rewritten: &BTreeSet<Posting>,
    commit_ts: Timestamp,
) -> Result<(), KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    // These checks spare the writes to a container without indexes any lookup.
    let may_have_postings = old.blocks.iter().any(|(label, _)| *label == posting::LABEL)
        || index_state::get(overlay, shard, container)?.is_some();
    if !may_have_postings || !migrations::retires_postings(overlay, document, old.commit_ts)? {
        return Ok(());
    }
    let entries = postings(overlay, document, old)?.entries;
    posting_values::clear(overlay, document, entries.difference(rewritten), Some(commit_ts))
}

/// The version under which the block with a version's index entries is stored, or would be: that of its content.
pub(crate) fn postings_version(info: &VersionInfo) -> Timestamp {
    let known = info.blocks.iter().find(|(label, _)| *label == posting::LABEL);
    known.or(info.blocks.first()).map_or(info.commit_ts, |(_, version)| *version)
}

/// Adds a block with index entries to a record. False: it has one.
pub(crate) fn add_postings_block(info: &mut VersionInfo, version: Timestamp) -> bool {
    let has_none = info.blocks.iter().all(|(label, _)| *label != posting::LABEL);
    if has_none {
        info.blocks.push((posting::LABEL, version));
    }
    has_none
}

/// The index entries of a committed version.
pub fn postings(snapshot: &dyn Snapshot, document: &[u8], info: &VersionInfo) -> Result<Postings, KvError> {
    let mut all = written_postings(snapshot, document, info)?;
    if let Some(mut added) = backfilled_postings(snapshot, document, info.commit_ts)? {
        all.entries.append(&mut added.entries);
        all.index_version = all.index_version.max(added.index_version);
    }
    Ok(all)
}

/// The entries that index builds have added to a version.
pub(crate) fn backfilled_postings(
    snapshot: &dyn Snapshot,
    document: &[u8],
    commit_ts: Timestamp,
) -> Result<Option<Postings>, KvError> {
    let list = snapshot.get(Cf::Index, &Attachment::Backfill.key(document, commit_ts))?;
    list.map(|list| posting::decode(&list)).transpose()
}

/// Removes an attachment of a version. Most have none, and looking costs less than a tombstone.
pub(crate) fn detach(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    commit_ts: Timestamp,
    attachment: Attachment,
) -> Result<(), KvError> {
    let key = attachment.key(document, commit_ts);
    if overlay.get(Cf::Index, &key)?.is_some() {
        overlay.delete(Cf::Index, key);
    }
    Ok(())
}

/// The entries in the version's own block.
fn written_postings(snapshot: &dyn Snapshot, document: &[u8], info: &VersionInfo) -> Result<Postings, KvError> {
    let Some((label, version)) = info.blocks.iter().find(|(label, _)| *label == posting::LABEL) else {
        return Ok(Postings::default());
    };
    let block = snapshot.get(Cf::Block, &keyspace::block(document, *version, *label))?;
    posting::decode(&block.ok_or_else(|| KvError::damaged("document", "its postings are missing"))?)
}

/// Removes the blocks of a staged version whose transaction was rolled back. Those that it refers to stay.
pub fn discard(overlay: &mut Overlay<'_>, document: &[u8], staged: &VersionInfo) {
    for (label, version) in staged.blocks.iter().filter(|(_, version)| Some(*version) == staged.own_version()) {
        overlay.delete(Cf::Block, keyspace::block(document, *version, *label));
    }
}

/// Deletes the document by storing `tombstone`, which is a [`Record::Delete`]. `before` is the newest version.
pub fn delete(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    before: &VersionInfo,
    tombstone: &Record,
) -> Result<(), KvError> {
    let commit_ts = tombstone.commit_ts();
    overlay.put(Cf::Write, keyspace::version(document, commit_ts), tombstone.encode());
    retire_postings(overlay, document, before, &BTreeSet::new(), commit_ts)?;
    record_change(overlay, document, Some(before), None)
}

/// Writes a deletion, whether or not the document exists.
#[cfg(test)]
pub(crate) fn put_deletion(overlay: &mut Overlay<'_>, document: &[u8], commit_ts: Timestamp) {
    let record = Record::deletion(Timestamp::ZERO, commit_ts, false);
    overlay.put(Cf::Write, keyspace::version(document, commit_ts), record.encode());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Placement;
    use crate::kv::Kv;
    use crate::memory::MemoryKv;
    use phoenixmldb_types::Metadata;
    use phoenixmldb_xdm::ParseOptions;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    const SHARD: ShardId = ShardId(2);
    const CONTAINER: ContainerId = ContainerId(7);

    fn key(name: &str) -> Vec<u8> {
        keyspace::document(SHARD, CONTAINER, &DocumentName::parse(name).unwrap())
    }

    fn write(kv: &MemoryKv, name: &str, content: Option<&str>, at: u64) {
        let snapshot = kv.snapshot();
        let mut overlay = Overlay::new(&*snapshot);
        match content {
            Some(xml) => {
                let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
                put(&mut overlay, &key(name), &document, Timestamp(at)).unwrap();
            }
            None => put_deletion(&mut overlay, &key(name), Timestamp(at)),
        }
        let batch = overlay.into_batch();
        drop(snapshot);
        kv.write(batch).unwrap();
    }

    fn read(kv: &MemoryKv, name: &str, at: u64) -> Option<String> {
        let snapshot = kv.snapshot();
        let info = record_at(&*snapshot, &key(name), Timestamp(at)).unwrap()?.into_put()?;
        Some(load(&*snapshot, &key(name), &info).unwrap().to_xml().unwrap())
    }

    #[test]
    fn a_timestamp_sees_the_newest_version_not_above_it() {
        let kv = MemoryKv::default();
        write(&kv, "a", Some("<v1/>"), 10);
        write(&kv, "a", Some("<v2/>"), 20);
        write(&kv, "a", None, 30);
        write(&kv, "a", Some("<v4/>"), 40);
        let seen = [9, 10, 19, 20, 29, 30, 39, 40, u64::MAX].map(|at| read(&kv, "a", at));
        let expected = [None, Some("<v1/>"), Some("<v1/>"), Some("<v2/>"), Some("<v2/>"), None, None]
            .into_iter()
            .chain([Some("<v4/>"), Some("<v4/>")])
            .map(|xml| xml.map(str::to_owned));
        assert_eq!(seen.to_vec(), expected.collect::<Vec<_>>());
        let created = |at| {
            let record = record_at(&*kv.snapshot(), &key("a"), Timestamp(at)).unwrap();
            record.and_then(Record::into_put).map(|info| info.created_ts.0)
        };
        assert_eq!(created(20), Some(10));
        assert_eq!(created(40), Some(40), "a document that was deleted begins a new life");
    }

    #[test]
    fn metadata_stays_until_it_changes_or_the_document_is_deleted() {
        let kv = MemoryKv::default();
        let put_with = |metadata: Option<&str>, at| {
            let values = metadata.map(|value| ("k".to_owned(), value.to_owned()));
            let document = EncodedDocument::from_xml(format!("<v{at}/>").as_bytes(), &ParseOptions::default()).unwrap();
            let metadata = metadata.map(|_| Metadata::new(values).unwrap());
            let snapshot = kv.snapshot();
            let mut overlay = Overlay::new(&*snapshot);
            put(&mut overlay, &key("a"), &EncodedDocument { metadata, ..document }, Timestamp(at)).unwrap();
            let batch = overlay.into_batch();
            drop(snapshot);
            kv.write(batch).unwrap();
        };
        put_with(None, 10);
        put_with(Some("1"), 20);
        put_with(None, 30);
        put_with(Some("2"), 40);
        write(&kv, "a", None, 50);
        put_with(None, 60);
        let seen = |at| {
            let snapshot = kv.snapshot();
            let info = record_at(&*snapshot, &key("a"), Timestamp(at)).unwrap()?.into_put()?;
            let document = load(&*snapshot, &key("a"), &info).unwrap();
            assert_eq!(document.to_xml().unwrap(), format!("<v{at}/>"));
            document.metadata?.values().get("k").cloned()
        };
        assert_eq!(
            [10, 20, 30, 40, 60].map(seen),
            [None, Some("1"), Some("1"), Some("2"), None].map(|v| v.map(str::to_owned))
        );
        assert_eq!(kv.snapshot().scan(Cf::Block, keyspace::shard_range(SHARD)).count(), 5 + 2, "it is not copied");
    }

    #[test]
    fn a_moved_document_keeps_its_age_and_placement() {
        let kv = MemoryKv::default();
        let place = |hash, created: u64, at: u64| {
            let document = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
            let placement = Some(Placement { hash, created_ts: Timestamp(created) });
            let snapshot = kv.snapshot();
            let mut overlay = Overlay::new(&*snapshot);
            put(&mut overlay, &key("a"), &EncodedDocument { placement, ..document }, Timestamp(at)).unwrap();
            let batch = overlay.into_batch();
            drop(snapshot);
            kv.write(batch).unwrap();
            let snapshot = kv.snapshot();
            let info = record_at(&*snapshot, &key("a"), Timestamp(at)).unwrap().and_then(Record::into_put).unwrap();
            let content = load(&*snapshot, &key("a"), &info).unwrap();
            (info.created_ts.0, content.placement)
        };
        let placed = |hash, created| Some(Placement { hash, created_ts: Timestamp(created) });
        assert_eq!(place(5, 3, 10), (3, placed(5, 3)));
        assert_eq!(place(6, 0, 20), (3, placed(6, 3)), "replaced here");
        write(&kv, "a", None, 30);
        assert_eq!(place(6, 0, 40), (40, placed(6, 40)), "a new life");
    }

    proptest! {
        #[test]
        fn listings_in_pages_agree_with_a_model(
            writes in prop::collection::vec((0usize..12, any::<bool>()), 1..60),
            at in 0u64..70,
            page in 1usize..5,
        ) {
            let names = ["a", "a/b", "aa", "b", "b.x", "b/x", "ba", "c", "c-", "c1", "é", "日"];
            let kv = MemoryKv::default();
            let mut model: BTreeMap<&str, u64> = BTreeMap::new();
            for (step, (index, alive)) in writes.iter().enumerate() {
                let commit = step as u64 + 1;
                write(&kv, names[*index], alive.then_some("<x/>"), commit);
                if commit <= at {
                    if *alive { model.insert(names[*index], commit); } else { model.remove(names[*index]); }
                }
            }
            for prefix in ["", "a", "b", "c", "z"] {
                let expected: Vec<(String, u64)> = model
                    .iter()
                    .filter(|(name, _)| name.starts_with(prefix))
                    .map(|(name, commit)| ((*name).to_owned(), *commit))
                    .collect();
                let mut listed = Vec::new();
                let mut more = true;
                while more {
                    let after = listed.last().map(|(name, _): &(String, u64)| name.clone());
                    let snapshot = kv.snapshot();
                    let (found, rest) =
                        list(&*snapshot, SHARD, CONTAINER, prefix, after.as_deref(), page, Timestamp(at)).unwrap();
                    more = rest;
                    prop_assert!(found.len() == page || !more);
                    listed.extend(found.into_iter().map(|(name, info)| (name.to_string(), info.commit_ts.0)));
                }
                prop_assert_eq!(&listed, &expected);
            }
        }
    }
}
