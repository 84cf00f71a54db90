//! What a shard knows of the indexes of a container: which there are, and which are complete.
//!
//! ```text
//!  an index is declared ─► every new version has entries in it ─► older documents get theirs, in the order of names ─► complete
//! ```
//!
//! A version says up to which index version its entries are complete. One that comes from a node that had not heard of an
//! index yet matches every condition of that index. So an index never lacks a document, whoever has written it.
//!
//! Containers whose indexes have not changed since they were created have no such state, and their indexes are complete.

use crate::codec::{Reader, Writer};
use crate::keyspace::{self, FORMAT};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::mvcc::{self, Record, VersionInfo};
use crate::posting::{self, Attachment, Posting, Postings};
use crate::posting_values::{self, put_entries};
use crate::segments::IndexKeys;
use crate::segments::journal::Journal;
use crate::version_gc::unneeded_postings;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// An index, as a shard knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownIndex {
    pub key: IndexKey,
    /// The index version from which on writes are in this index.
    pub since: u64,
    /// Whether it has values of the metadata: a version without metadata of its own takes over those of the version before.
    pub of_metadata: bool,
    /// Readers at or above this timestamp may use it; `None` while it is being built.
    pub usable_from: Option<Timestamp>,
    /// Present if the index is kept in [segments](crate::segments) instead of postings.
    pub journal: Option<Journal>,
}

/// The flags of an index in its encodings.
pub const OF_METADATA: u8 = 1;
pub const SEGMENTED: u8 = 2;

/// The indexes of a container on a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IndexState {
    pub version: u64,
    /// The newest index version that a writer has known.
    pub written_at: u64,
    pub indexes: Vec<KnownIndex>,
    /// The last document that was looked at; `None` before the first one.
    pub after: Option<DocumentName>,
    /// How many were looked at.
    pub documents: u64,
}

impl IndexState {
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.indexes.iter().all(|index| index.usable_from.is_some())
    }

    /// Whether an index is waiting for the postings of older documents.
    #[must_use]
    pub fn lacks_postings(&self) -> bool {
        self.indexes.iter().any(|index| index.usable_from.is_none() && index.journal.is_none())
    }

    #[must_use]
    pub fn index(&self, key: IndexKey) -> Option<&KnownIndex> {
        self.indexes.iter().find(|known| known.key == key)
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let writer = Writer::new().u8(FORMAT).u64(self.version).u64(self.written_at).varint(self.documents);
        let writer = writer.bytes(self.after.as_ref().map_or("", DocumentName::as_str).as_bytes());
        let write = |writer: Writer, index: &KnownIndex| {
            let flags = u8::from(index.of_metadata) * OF_METADATA + u8::from(index.journal.is_some()) * SEGMENTED;
            let writer = writer.u32(index.key.0).u64(index.since).u8(flags);
            let writer =
                index.journal.iter().fold(writer, |writer, journal| writer.varint(journal.start).varint(journal.end));
            match index.usable_from {
                None => writer.u8(0),
                Some(at) => writer.u8(1).u64(at.0),
            }
        };
        self.indexes.iter().fold(writer.varint(self.indexes.len() as u64), write).finish()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("index state", bytes);
        reader.version(FORMAT)?;
        let (version, written_at, documents) = (reader.u64()?, reader.u64()?, reader.varint()?);
        let after = Some(reader.text()?).filter(|after| !after.is_empty()).map(DocumentName::parse).transpose();
        let after = after.map_err(|error| KvError::damaged("index state", error.to_string()))?;
        let count = reader.length()?;
        let read = |_| {
            let (key, since, flags) = (IndexKey(reader.u32()?), reader.u64()?, reader.u8()?);
            let journal = match flags & SEGMENTED {
                0 => None,
                _ => Some(Journal { start: reader.varint()?, end: reader.varint()? }),
            };
            let usable_from = if reader.u8()? == 0 { None } else { Some(Timestamp(reader.u64()?)) };
            Ok(KnownIndex { key, since, of_metadata: flags & OF_METADATA != 0, usable_from, journal })
        };
        let indexes = (0..count).map(read).collect::<Result<_, KvError>>()?;
        Ok(Self { version, written_at, indexes, after, documents })
    }
}

/// `None`: the indexes are those that the container was created with.
pub fn get(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Option<IndexState>, KvError> {
    snapshot.get(Cf::Meta, &keyspace::indexes(shard, container))?.map(|bytes| IndexState::decode(&bytes)).transpose()
}

pub fn put(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId, state: &IndexState) {
    overlay.put(Cf::Meta, keyspace::indexes(shard, container), state.encode());
}

/// Whether all documents have their entries in an index.
#[must_use]
pub fn is_built(state: &IndexState, key: IndexKey) -> bool {
    state.index(key).is_some_and(|known| known.usable_from.is_some())
}

/// Whether a reader at `at` finds all documents by this index. `since` is the index version that the index came with.
#[must_use]
pub fn is_usable(state: Option<&IndexState>, key: IndexKey, since: u64, at: Timestamp) -> bool {
    match state {
        None => since == 0,
        Some(state) if state.written_at > state.version => false,
        Some(state) => state.index(key).and_then(|known| known.usable_from).is_some_and(|from| from <= at),
    }
}

/// Lists a document that is being written or deleted in the journal of each text index.
pub(crate) fn append_to_journals(overlay: &mut Overlay<'_>, document: &[u8]) -> Result<(), KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    let has_journals = |state: &IndexState| state.indexes.iter().any(|index| index.journal.is_some());
    let Some(mut state) = get(overlay, shard, container)?.filter(has_journals) else { return Ok(()) };
    let (_, name) = keyspace::parse_document(document)?;
    for index in &mut state.indexes {
        if let Some(journal) = &mut index.journal {
            journal.append(overlay, &IndexKeys::new(shard, container, index.key), &name);
        }
    }
    put(overlay, shard, container, &state);
    Ok(())
}

/// Completes the entries of a new version by those that its writer could not have: in indexes that it did not know, and for metadata
/// that the version takes over. Returns whether anything has changed. `metadata_of` is the version that has this metadata.
/// `document` is the result of [`keyspace::document`].
///
/// A writer may also know newer indexes than the shard, and leave out values of one that is gone since. So no reader uses an index
/// until the shard has caught up, and the version is looked at again when the new indexes are built.
pub(crate) fn complete(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    postings: &mut Postings,
    metadata_of: Option<&VersionInfo>,
) -> Result<bool, KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    let known = get(overlay, shard, container)?;
    if known.is_none() && postings.index_version == 0 {
        return Ok(false);
    }
    let mut state = known.unwrap_or_default();
    let is_newer = postings.index_version > state.version;
    if is_newer {
        if postings.index_version > state.written_at {
            state.written_at = postings.index_version;
            put(overlay, shard, container, &state);
        }
        postings.index_version = state.version;
    }
    let before = match metadata_of {
        Some(info) if state.indexes.iter().any(|index| index.of_metadata) => {
            Some(mvcc::postings(overlay, document, info)?)
        }
        Some(_) | None => None,
    };
    let mut entries = Vec::new();
    for index in state.indexes.iter().filter(|index| index.journal.is_none()) {
        let (known, own) = match &before {
            Some(before) if index.of_metadata => (before, false),
            Some(_) | None => (&*postings, true),
        };
        if known.index_version < index.since {
            if !planted::on(Bug::ForgetUnknownIndex) {
                entries.push(Posting::any(index.key));
            }
        } else if !own {
            entries.extend(known.entries.iter().filter(|posting| posting.index() == index.key).cloned());
        }
    }
    let is_changed = is_newer || !entries.is_empty();
    postings.entries.extend(entries);
    Ok(is_changed)
}

/// Replaces the entries of a version by newer ones. Does nothing if the version is gone.
pub fn replace_postings(
    overlay: &mut Overlay<'_>,
    document: &[u8],
    commit_ts: Timestamp,
    postings: &Postings,
) -> Result<(), KvError> {
    let key = keyspace::version(document, commit_ts);
    let Some(record) = overlay.get(Cf::Write, &key)? else { return Ok(()) };
    let Some(mut info) = Record::decode(&record, commit_ts)?.into_put() else { return Ok(()) };
    let known = mvcc::postings(overlay, document, &info)?;
    if known.index_version >= postings.index_version {
        return Ok(());
    }
    let version = mvcc::postings_version(&info);
    if mvcc::add_postings_block(&mut info, version) {
        overlay.put(Cf::Write, key, Record::Put(info).encode());
    }
    let written = Postings {
        entries: postings.entries.clone(),
        index_version: postings.index_version,
        cover: None,
        ..Postings::default()
    };
    overlay.put(Cf::Block, keyspace::block(document, version, posting::LABEL), posting::encode(&written));
    mvcc::detach(overlay, document, commit_ts, Attachment::Backfill)?;
    let old: BTreeSet<Posting> = known.entries.difference(&postings.entries).cloned().collect();
    posting_values::clear(overlay, document, old.iter(), None)?;
    // The version now has its new entries, so that only other versions keep an old one.
    for posting in unneeded_postings(overlay, document, old, &[])? {
        overlay.delete(Cf::Index, posting.key(document));
    }
    let is_newest =
        mvcc::record_at(overlay, document, Timestamp::MAX)?.is_some_and(|newest| newest.commit_ts() == commit_ts);
    put_entries(overlay, document, commit_ts, postings, is_newest);
    Ok(())
}

/// The entries of one version in new indexes.
pub struct Addition<'a> {
    /// The result of [`keyspace::document`].
    pub document: Vec<u8>,
    pub commit_ts: Timestamp,
    pub postings: &'a Postings,
}

/// What a shard has of the version of an [`Addition`].
#[derive(Default)]
struct Present {
    exists: bool,
    is_newest: bool,
    added: Postings,
}

/// Neighboring documents are found faster by one scan of each family than by two lookups each.
fn present(snapshot: &dyn Snapshot, additions: &[Addition<'_>]) -> Result<Vec<Present>, KvError> {
    let places: BTreeMap<(&[u8], Timestamp), usize> = additions
        .iter()
        .enumerate()
        .map(|(place, addition)| ((&*addition.document, addition.commit_ts), place))
        .collect();
    let mut all: Vec<Present> = additions.iter().map(|_| Present::default()).collect();
    let Some(((first, _), (last, _))) = places.keys().next().zip(places.keys().next_back()) else { return Ok(all) };
    let mut previous = Vec::new();
    for pair in snapshot.scan(Cf::Write, first.to_vec()..keyspace::versions(last, Timestamp::MAX).end) {
        let (key, record) = pair?;
        let version = keyspace::split_version(&key)?;
        if let Some(place) = places.get(&version) {
            all[*place].exists = Record::size(&record)?.is_some();
            all[*place].is_newest = previous != version.0;
        }
        version.0.clone_into(&mut previous);
    }
    let backfill = |document, commit_ts| Attachment::Backfill.key(document, commit_ts);
    let lists: BTreeMap<Vec<u8>, usize> =
        places.iter().map(|((document, at), place)| (backfill(document, *at), *place)).collect();
    for pair in snapshot.scan(Cf::Index, backfill(first, Timestamp::ZERO)..backfill(last, Timestamp::MAX)) {
        let (key, list) = pair?;
        if let Some(place) = lists.get(&*key) {
            all[*place].added = posting::decode(&list)?;
        }
    }
    Ok(all)
}

/// Adds the entries of new indexes to versions, and leaves their records and blocks alone. Skips a version that is gone.
pub fn add_postings(overlay: &mut Overlay<'_>, additions: &[Addition<'_>]) -> Result<(), KvError> {
    for (addition, Present { exists, is_newest, mut added }) in additions.iter().zip(present(overlay, additions)?) {
        let Addition { document, commit_ts, postings } = addition;
        if !exists || added.index_version >= postings.index_version {
            continue;
        }
        added.index_version = postings.index_version;
        added.entries.extend(postings.entries.iter().cloned());
        overlay.put(Cf::Index, Attachment::Backfill.key(document, *commit_ts), posting::encode(&added));
        put_entries(overlay, document, *commit_ts, postings, is_newest);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::EncodedDocument;
    use crate::kv::Kv;
    use crate::memory::{MemoryKv, change};
    use phoenixmldb_types::Metadata;
    use phoenixmldb_xdm::{ParseOptions, ValueRange};

    const SHARD: ShardId = ShardId(2);
    const CONTAINER: ContainerId = ContainerId(7);
    const INDEX: IndexKey = IndexKey(1);

    fn key() -> Vec<u8> {
        keyspace::document(SHARD, CONTAINER, &DocumentName::parse("a").unwrap())
    }

    fn put_document(kv: &MemoryKv, at: u64, postings: Postings) {
        let document = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        let document = EncodedDocument { postings, ..document };
        change(kv, |overlay| mvcc::put(overlay, &key(), &document, Timestamp(at)).unwrap());
    }

    fn is_found(kv: &MemoryKv, number: f64) -> bool {
        let wanted = ValueRange::Numbers(number, number);
        let ranges = posting::ranges(&wanted, &keyspace::container(SHARD, CONTAINER), INDEX);
        ranges.into_iter().any(|range| kv.snapshot().scan(Cf::Index, range).next().is_some())
    }

    fn of(number: f64) -> Postings {
        Postings {
            entries: [Posting::number(INDEX, number)].into(),
            index_version: 1,
            cover: None,
            ..Postings::default()
        }
    }

    fn declare(kv: &MemoryKv) {
        let index = KnownIndex { key: INDEX, since: 1, of_metadata: false, usable_from: None, journal: None };
        let state = IndexState { version: 1, indexes: vec![index], ..IndexState::default() };
        change(kv, |overlay| put(overlay, SHARD, CONTAINER, &state));
    }

    #[test]
    fn a_state_is_read_back() {
        let known = |key, usable_from| KnownIndex {
            key: IndexKey(key),
            since: 3,
            of_metadata: key == 1,
            usable_from,
            journal: (key > 1).then_some(Journal { start: 4, end: 300 }),
        };
        let indexes = vec![known(1, None), known(u32::MAX, Some(Timestamp(0)))];
        for after in [None, Some(DocumentName::parse("a/é.xml").unwrap())] {
            let state = IndexState { version: 9, written_at: 10, indexes: indexes.clone(), after, documents: 300 };
            assert_eq!(IndexState::decode(&state.encode()).unwrap(), state);
        }
    }

    #[test]
    fn a_write_without_knowledge_of_an_index_fits_every_condition() {
        let kv = MemoryKv::default();
        declare(&kv);
        put_document(&kv, 10, Postings::default());
        assert!(is_found(&kv, 1.0) && is_found(&kv, 2.0));
        put_document(&kv, 20, of(2.0));
        change(&kv, |overlay| replace_postings(overlay, &key(), Timestamp(10), &of(1.0)).unwrap());
        assert_eq!([1.0, 2.0, 3.0].map(|number| is_found(&kv, number)), [true, true, false]);
    }

    #[test]
    fn a_write_that_knows_newer_indexes_makes_readers_look_at_all_documents() {
        let kv = MemoryKv::default();
        let is_usable = |since| {
            let state = get(&*kv.snapshot(), SHARD, CONTAINER).unwrap();
            super::is_usable(state.as_ref(), INDEX, since, Timestamp(90))
        };
        assert!(is_usable(0), "the container was created with the index");
        put_document(&kv, 10, Postings { index_version: 1, ..Postings::default() });
        assert!(!is_usable(0), "the index may be gone, and the writer has left out its values");
        let info = mvcc::record_at(&*kv.snapshot(), &key(), Timestamp(90)).unwrap().and_then(Record::into_put).unwrap();
        assert!(
            mvcc::postings(&*kv.snapshot(), &key(), &info).unwrap().index_version < 1,
            "nobody has looked for metadata that it keeps"
        );
        declare(&kv);
        put_document(&kv, 20, Postings { index_version: 3, ..Postings::default() });
        let index =
            KnownIndex { key: INDEX, since: 1, of_metadata: false, usable_from: Some(Timestamp(20)), journal: None };
        let state = |version| IndexState { version, written_at: 3, indexes: vec![index], ..IndexState::default() };
        assert!(!super::is_usable(Some(&state(2)), INDEX, 1, Timestamp(90)), "the shard has not caught up yet");
        assert!(super::is_usable(Some(&state(3)), INDEX, 1, Timestamp(90)));
    }

    #[test]
    fn a_document_that_is_older_than_an_index_gets_its_entries_later() {
        let kv = MemoryKv::default();
        put_document(&kv, 10, Postings::default());
        declare(&kv);
        assert!(!is_found(&kv, 1.0));
        let replace = |at, number| {
            change(&kv, |overlay| replace_postings(overlay, &key(), Timestamp(at), &of(number)).unwrap());
        };
        replace(9, 3.0);
        replace(10, 1.0);
        replace(10, 2.0);
        assert_eq!(
            [1.0, 2.0, 3.0].map(|number| is_found(&kv, number)),
            [true, false, false],
            "once, and if it is there"
        );
        let snapshot = kv.snapshot();
        let info = mvcc::record_at(&*snapshot, &key(), Timestamp(10)).unwrap().and_then(Record::into_put).unwrap();
        assert_eq!(mvcc::postings(&*snapshot, &key(), &info).unwrap().index_version, 1);
        assert_eq!(mvcc::load(&*snapshot, &key(), &info).unwrap().to_xml().unwrap(), "<a/>");
        drop(snapshot);
        // Everything goes with the version.
        change(&kv, |overlay| mvcc::put_deletion(overlay, &key(), Timestamp(20)));
        change(&kv, |overlay| crate::version_gc::remove(overlay, &key(), Timestamp(30), 9).unwrap());
        assert!(!is_found(&kv, 1.0));
        assert_eq!(kv.snapshot().scan(Cf::Block, keyspace::shard_range(SHARD)).count(), 0);
    }

    #[test]
    fn added_entries_rewrite_no_block_and_go_with_their_last_version() {
        let kv = MemoryKv::default();
        put_document(&kv, 10, Postings::default());
        declare(&kv);
        let documents = |kv: &MemoryKv| Vec::from_iter(kv.dump().into_iter().filter(|(cf, ..)| *cf != Cf::Index));
        let before = documents(&kv);
        let covered = |number| Postings { cover: Some(vec![1]), ..of(number) };
        for (at, number) in [(9, 3.0), (10, 1.0), (10, 2.0)] {
            change(&kv, |overlay| {
                add_postings(
                    overlay,
                    &[Addition { document: key(), commit_ts: Timestamp(at), postings: &covered(number) }],
                )
                .unwrap()
            });
        }
        assert_eq!([1.0, 2.0, 3.0].map(|number| is_found(&kv, number)), [true, false, false]);
        assert_eq!(documents(&kv), before);
        put_document(&kv, 20, covered(1.0));
        let index_keys = || kv.snapshot().scan(Cf::Index, keyspace::shard_range(SHARD)).count();
        assert_eq!(index_keys(), 4, "an entry, two covers and a list");
        change(&kv, |overlay| crate::version_gc::remove(overlay, &key(), Timestamp(25), 9).unwrap());
        assert!(is_found(&kv, 1.0) && index_keys() == 2);
        change(&kv, |overlay| mvcc::put_deletion(overlay, &key(), Timestamp(30)));
        change(&kv, |overlay| crate::version_gc::remove(overlay, &key(), Timestamp(40), 9).unwrap());
        assert_eq!(index_keys(), 0);
    }

    #[test]
    fn values_of_metadata_stay_as_long_as_the_metadata() {
        let kv = MemoryKv::default();
        let index = KnownIndex { key: INDEX, since: 1, of_metadata: true, usable_from: None, journal: None };
        let state = IndexState { version: 1, indexes: vec![index], ..IndexState::default() };
        change(&kv, |overlay| put(overlay, SHARD, CONTAINER, &state));
        let put_with = |at, metadata: Option<&str>, postings| {
            let document = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
            let metadata = metadata.map(|value| Metadata::new([("n".to_owned(), value.to_owned())]).unwrap());
            let document = EncodedDocument { postings, metadata, ..document };
            change(&kv, |overlay| mvcc::put(overlay, &key(), &document, Timestamp(at)).unwrap());
        };
        let nothing = || Postings { index_version: 1, ..Postings::default() };
        put_with(10, None, nothing());
        assert!(!is_found(&kv, 1.0), "there is no metadata");
        put_with(20, Some("1"), of(1.0));
        put_with(30, None, nothing());
        change(&kv, |overlay| crate::version_gc::remove(overlay, &key(), Timestamp(40), 9).unwrap());
        assert!(is_found(&kv, 1.0) && !is_found(&kv, 2.0), "the version that is left has taken it over");
        put_with(50, Some("2"), of(2.0));
        change(&kv, |overlay| crate::version_gc::remove(overlay, &key(), Timestamp(60), 9).unwrap());
        assert!(!is_found(&kv, 1.0) && is_found(&kv, 2.0));
    }

    #[test]
    fn an_index_is_usable_once_it_is_complete_and_for_readers_after_that() {
        let state = |usable_from| {
            let index = KnownIndex { key: INDEX, since: 1, of_metadata: false, usable_from, journal: None };
            IndexState { version: 1, indexes: vec![index], ..IndexState::default() }
        };
        let usable = |state: Option<&IndexState>, at| is_usable(state, INDEX, 1, Timestamp(at));
        assert!(!usable(None, 10) && !usable(Some(&state(None)), 10));
        let complete = state(Some(Timestamp(10)));
        assert!(!usable(Some(&complete), 9) && usable(Some(&complete), 10));
        assert!(is_usable(None, INDEX, 0, Timestamp(1)), "the container was created with it");
        assert!(!is_usable(Some(&complete), IndexKey(2), 0, Timestamp(10)), "it was dropped");
    }
}
