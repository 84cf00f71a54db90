//! Postings: the entries of an inverted index, from a value to the documents that have it.
//!
//! | kind | value | found by |
//! |---|---|---|
//! | 0 | none: the document has more values than an index keeps | every condition |
//! | 1 | none: the document has text that is no number | conditions on numbers, because comparing them is an error |
//! | 2 | a number | conditions on numbers |
//! | 3 | the beginning of a text | conditions on text |
//! | 4 to 6 | none: a [`Mark`] | ranges with two bounds, and sorting |
//! | 7 | none: as 1, in a text child or in another namespace | conditions on numbers, through `text()` or `*:name` |
//! | 8 | a [`Group`] of a compound index, and then another kind with its value | conditions on all leading paths |
//! | 9 | none; it occurs only within a group, for each of its documents | conditions on the leading paths alone |
//! | 15 | none: [`Mark::Array`] | sorting |
//!
//! An index has one set of entries for all versions of a document that are still stored. A search at a timestamp
//! therefore finds every document that had the value then, but also some that had it at another time: the caller has to
//! check the documents themselves.
//!
//! Each version also keeps its entries in a block of its own. Garbage collection reads there which entries to remove.
//! Entries that an index build adds later are listed in an [`Attachment`], so that the build rewrites no block.

use crate::block;
use crate::codec::{Reader, Writer};
use crate::kv::{Cf, KvError, Snapshot};
use crate::limits::POSTED_TEXT_BYTES_MAX;
use phoenixmldb_types::{DocumentName, IndexKey, Timestamp};
use phoenixmldb_xdm::ValueRange;
use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Label of this block. Blocks of content are numbered from 0.
pub const LABEL: u32 = u32::MAX - 1;

/// The part of an entry's key between container and document name: index, kind, value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Posting(Vec<u8>);

impl Posting {
    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }
}

/// The documents that have the same values at the leading paths of a compound index. Their entries for the last path are
/// stored together. It is a hash, so a collision only adds candidates.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Group(u64);

const GROUP_KIND: u8 = 8;

impl Group {
    /// The part of this group that has `value` at the next leading path. The first path divides the default group.
    #[must_use]
    pub fn with(self, value: &Posting) -> Self {
        Self(xxh3_64_with_seed(&value.0[size_of::<u32>()..], self.0))
    }

    #[must_use]
    pub const fn hash(self) -> u64 {
        self.0
    }

    /// The entry as it is stored within this group.
    #[must_use]
    pub fn posting(self, posting: &Posting) -> Posting {
        Posting(self.key(&posting.0))
    }

    /// Where this group has the entries of one of the [`ranges`] that were made without a container.
    #[must_use]
    pub fn range(self, range: &Range<Vec<u8>>) -> Range<Vec<u8>> {
        self.key(&range.start)..self.key(&range.end)
    }

    fn key(self, key: &[u8]) -> Vec<u8> {
        match key.split_at(size_of::<u32>()) {
            // A document that matches every condition belongs to every group.
            (_, [0, ..]) => key.to_vec(),
            (index, rest) => {
                Writer::with_capacity(key.len() + 9).raw(index).u8(GROUP_KIND).u64(self.0).raw(rest).finish()
            }
        }
    }
}

/// Something unusual about a document's values, which the values themselves do not show.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Mark {
    /// It has more than one value.
    Several = 4,
    /// It has a double that is not written as a decimal: one with an exponent, an infinity or NaN.
    NotDecimal = 5,
    /// An element that the index's path names as the parent has no such child or attribute.
    Missing = 6,
    /// It has a JSON array, which as a sort key may be empty or an error.
    Array = 15,
}

/// What the family `index` holds for a version besides its entries. It is stored under kinds that no entry has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Attachment {
    /// Written only when old logs are replayed; [`crate::migrations`] has the reason.
    Cover = 0xF0,
    /// The [`Postings`] that index builds have added.
    Backfill = 0xF1,
}

impl Attachment {
    pub const ALL: [Self; 2] = [Self::Cover, Self::Backfill];

    /// `document` is the result of [`crate::keyspace::document`].
    #[must_use]
    pub fn key(self, document: &[u8], commit_ts: Timestamp) -> Vec<u8> {
        let (container, name) = document.split_at(CONTAINER_BYTES);
        Writer::with_capacity(document.len() + 13)
            .raw(container)
            .u32(0)
            .u8(self as u8)
            .raw(name)
            .u64(commit_ts.0)
            .finish()
    }

    /// All attachments in a container, which is given by [`crate::keyspace::container`].
    #[must_use]
    pub fn range(container: &[u8]) -> Range<Vec<u8>> {
        let from = |kind: u8| Writer::new().raw(container).u32(0).u8(kind).finish();
        from(Self::Cover as u8)..from(u8::MAX)
    }
}

/// Whether the entries of a kind have no value. Most indexes have none of them.
pub(crate) const fn is_exceptional_kind(kind: u8) -> bool {
    matches!(kind, 0 | 1 | 4..=7 | 15)
}

/// The kind of the entries in one of the [`ranges`] that were made without a container. `None` if they have no value.
#[must_use]
pub fn kind_of_values(range: &Range<Vec<u8>>) -> Option<u8> {
    range.start.get(size_of::<u32>()).copied().filter(|kind| !is_exceptional_kind(*kind))
}

/// The entries that list all documents of a [`Group`], as ranges without a container.
#[must_use]
pub fn members(index: IndexKey) -> [Range<Vec<u8>>; 2] {
    [Posting::any(index), Posting::member(index)].map(|posting| posting.range(&[]))
}

fn begin(index: IndexKey, kind: u8) -> Writer {
    Writer::with_capacity(24).u32(index.0).u8(kind)
}

/// The part of a text that an index stores.
pub(crate) fn stored_text(text: &str) -> &str {
    &text[..text.floor_char_boundary(POSTED_TEXT_BYTES_MAX)]
}

/// How much of a long text every posting has, in bytes. It may have more, up to a character that would go beyond the bound.
const CERTAIN_TEXT_BYTES: usize = POSTED_TEXT_BYTES_MAX - 3;

/// Whether an index stores no other text in the same way.
#[must_use]
pub const fn is_stored_whole(text: &str) -> bool {
    text.len() < CERTAIN_TEXT_BYTES
}

/// The stored texts that stand for those in a range.
#[must_use]
pub fn stored_texts<'a>(from: &'a str, to: &'a str) -> RangeInclusive<&'a str> {
    // Where a long text is cut depends on its next character, so the cut texts do not quite keep their order.
    if from == to {
        stored_text(from)..=stored_text(to)
    } else {
        &from[..from.floor_char_boundary(CERTAIN_TEXT_BYTES)]..=to
    }
}

/// The place of a value in the order of an index. A larger value never has a lower rank, but long texts share theirs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rank {
    Number(u64),
    Text(Vec<u8>),
}

impl Rank {
    /// The caller leaves out NaN, which has no place.
    #[must_use]
    pub fn number(number: f64) -> Self {
        Self::Number(sortable(number))
    }

    #[must_use]
    pub fn text(text: &str) -> Self {
        Self::Text(text.as_bytes()[..text.len().min(CERTAIN_TEXT_BYTES)].to_vec())
    }

    /// Whether only one double or text has this rank. Zero has two signs.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        match self {
            Self::Number(number) => *number != sortable(0.0),
            Self::Text(text) => text.len() < CERTAIN_TEXT_BYTES,
        }
    }
}

/// Maps a number to an integer that sorts in the same order.
fn sortable(number: f64) -> u64 {
    // Adding zero turns -0.0 into 0.0: they are equal, so they need the same key.
    let bits = (number + 0.0).to_bits();
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

impl Posting {
    #[must_use]
    pub fn any(index: IndexKey) -> Self {
        Self(begin(index, 0).finish())
    }

    /// For text that is no number: matches every condition on numbers.
    #[must_use]
    pub fn no_number(index: IndexKey) -> Self {
        Self(begin(index, 1).finish())
    }

    /// As [`Self::no_number`], for a node that the definition of the index does not name. It does not count as [`unfit`].
    #[must_use]
    pub fn additional_no_number(index: IndexKey) -> Self {
        Self(begin(index, 7).finish())
    }

    #[must_use]
    pub fn mark(index: IndexKey, mark: Mark) -> Self {
        Self(begin(index, mark as u8).finish())
    }

    /// Within a [`Group`], lists a document whether or not it has a value at the last path.
    #[must_use]
    pub fn member(index: IndexKey) -> Self {
        Self(begin(index, 9).finish())
    }

    /// Whether it describes something unusual about a document instead of a value.
    #[must_use]
    pub fn is_exceptional(&self) -> bool {
        self.0.get(size_of::<u32>()).is_some_and(|kind| is_exceptional_kind(*kind))
    }

    /// Whether it matches every condition of its index.
    #[must_use]
    pub fn is_any(&self) -> bool {
        self.0.get(size_of::<u32>()) == Some(&0)
    }

    /// The keys of this entry for all documents. `container` is as in [`ranges`].
    #[must_use]
    pub fn range(&self, container: &[u8]) -> Range<Vec<u8>> {
        let start = Writer::new().raw(container).raw(&self.0);
        start.clone().finish()..start.u8(0xFF).finish()
    }

    /// The caller leaves out NaN, because it equals nothing.
    #[must_use]
    pub fn number(index: IndexKey, number: f64) -> Self {
        Self(begin(index, 2).u64(sortable(number)).finish())
    }

    #[must_use]
    pub fn text(index: IndexKey, text: &str) -> Self {
        Self(begin(index, 3).key_text(stored_text(text)).finish())
    }

    /// The text of an entry that has one.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        Reader::new("posting", self.0.get(size_of::<u32>()..)?.strip_prefix(&[3])?).key_text().ok()
    }

    /// The index that it belongs to.
    #[must_use]
    pub fn index(&self) -> IndexKey {
        IndexKey(self.0.first_chunk().map_or(0, |key| u32::from_be_bytes(*key)))
    }

    /// The key of this entry for a document; `document` is the result of [`crate::keyspace::document`].
    #[must_use]
    pub fn key(&self, document: &[u8]) -> Vec<u8> {
        let (container, name) = document.split_at(CONTAINER_BYTES);
        Writer::with_capacity(document.len() + self.0.len()).raw(container).raw(&self.0).raw(name).finish()
    }
}

/// Size of shard and container at the beginning of a key, in bytes.
const CONTAINER_BYTES: usize = 12;

/// The ranges of keys to search for documents with a value in `wanted`. The last one has the values themselves. `container` is the
/// result of [`crate::keyspace::container`].
#[must_use]
pub fn ranges(wanted: &ValueRange, container: &[u8], index: IndexKey) -> Vec<Range<Vec<u8>>> {
    let key = |posting: &Posting| Writer::new().raw(container).raw(&posting.0);
    // The byte 0xFF does not occur in UTF-8, so it sorts after every name.
    let between = |first: &Posting, last: &Posting| key(first).finish()..key(last).u8(0xFF).finish();
    let one = |posting: Posting| posting.range(container);
    match wanted {
        ValueRange::Numbers(from, to) => vec![
            one(Posting::any(index)),
            one(Posting::no_number(index)),
            between(&Posting::number(index, *from), &Posting::number(index, *to)),
        ],
        ValueRange::Texts(Some(from), Some(to)) if from == to => {
            vec![one(Posting::any(index)), one(Posting::text(index, from))]
        }
        // Where a long text is cut depends on its next character, so the cut texts do not quite keep their order.
        ValueRange::Texts(from, to) => {
            let from = from.as_deref().unwrap_or_default();
            let first = Posting::text(index, &from[..from.floor_char_boundary(CERTAIN_TEXT_BYTES)]);
            let last = match to {
                Some(to) => Posting(begin(index, 3).key_text(to).finish()),
                None => Posting(begin(index, 3).finish()),
            };
            vec![one(Posting::any(index)), between(&first, &last)]
        }
    }
}

/// All entries of an index. `container` is the result of [`crate::keyspace::container`].
#[must_use]
pub fn all(container: &[u8], index: IndexKey) -> Range<Vec<u8>> {
    let from = |kind: u8| Writer::new().raw(container).u32(index.0).u8(kind).finish();
    from(0)..from(Attachment::Cover as u8)
}

/// How many documents have a value in an index that is none of its type, and how many match all of its conditions. A document also
/// counts if only an earlier version of it, which is still kept, is one. `container` is as in [`ranges`].
pub fn unfit(snapshot: &dyn Snapshot, container: &[u8], index: IndexKey) -> Result<(u64, u64), KvError> {
    let count = |posting: Posting| {
        snapshot.scan(Cf::Index, posting.range(container)).try_fold(0, |count, pair| pair.map(|_| count + 1))
    };
    Ok((count(Posting::no_number(index))?, count(Posting::any(index))?))
}

/// The document that an entry's key names.
pub fn document_of(key: &[u8]) -> Result<DocumentName, KvError> {
    read_key(key).map(|(_, document)| document)
}

/// The rank of an entry's value, if it has one, and its document.
pub fn read_key(key: &[u8]) -> Result<(Option<Rank>, DocumentName), KvError> {
    let mut reader = Reader::new("posting", key);
    let rank = read_value(&mut reader)?;
    let document = DocumentName::parse(&reader.key_text()?);
    Ok((rank, document.map_err(|error| KvError::damaged("posting", error.to_string()))?))
}

/// A key behind all entries with the same value as this one, and before those of the next value.
pub fn behind_value(key: &[u8]) -> Result<Vec<u8>, KvError> {
    let mut reader = Reader::new("posting", key);
    read_value(&mut reader)?;
    Ok(Writer::new().raw(&key[..key.len() - reader.rest().len()]).u8(0xFF).finish())
}

/// Reads a key up to the name of its document.
fn read_value(reader: &mut Reader<'_>) -> Result<Option<Rank>, KvError> {
    let _shard_container_index = (reader.u32()?, reader.u64()?, reader.u32()?);
    let mut kind = reader.u8()?;
    if kind == GROUP_KIND {
        let _group = reader.u64()?;
        kind = reader.u8()?;
    }
    Ok(match kind {
        2 => Some(Rank::Number(reader.u64()?)),
        3 => Some(Rank::text(&reader.key_text()?)),
        _ => None,
    })
}

/// The entries of one version of a document.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Postings {
    pub entries: BTreeSet<Posting>,
    /// The entries are complete for the indexes that the container had at this index version.
    pub index_version: u64,
    /// See [`crate::migrations`]. Once the version is committed, it is stored as an [`Attachment`] instead.
    pub cover: Option<Vec<u8>>,
    /// Not part of any encoding.
    pub claims: BTreeSet<Claim>,
}

impl Postings {
    /// Whether nothing has to be stored: the container has had no index yet, or this version has no values for those that it
    /// was created with.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.index_version == 0 && self.cover.is_none()
    }

    /// The form in which log entries carry them.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Reads what [`Self::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        decode(bytes)
    }
}

pub(crate) fn encode(postings: &Postings) -> Vec<u8> {
    let writer = Writer::with_capacity(256).varint(postings.entries.len() as u64);
    let writer = postings.entries.iter().fold(writer, |writer, posting| writer.bytes(&posting.0));
    // Blocks of containers whose indexes never changed end here.
    let writer = match &postings.cover {
        None if postings.index_version == 0 => writer,
        None => writer.u64(postings.index_version),
        Some(cover) => writer.u64(postings.index_version).bytes(cover),
    };
    block::encode(&writer.finish())
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Postings, KvError> {
    let mut reader = block::decode(bytes)?;
    let entries =
        (0..reader.length()?).map(|_| Ok(Posting(reader.bytes()?.to_vec()))).collect::<Result<_, KvError>>()?;
    let index_version = if reader.is_empty() { 0 } else { reader.u64()? };
    let cover = if reader.is_empty() { None } else { Some(reader.bytes()?.to_vec()) };
    Ok(Postings { entries, index_version, cover, claims: BTreeSet::new() })
}

/// What a claim adds to the memory of a transaction, with its entry, in bytes.
pub const CLAIM_BYTES: usize = 256;

/// What a document needs in a [value directory](phoenixmldb_types::value_directory). Only the coordinator of a write knows its claims:
/// they are neither sent nor stored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Claim {
    /// The number of the directory.
    pub directory: u64,
    pub value: ClaimedValue,
    /// What a violation reports. Only an exclusive value has it.
    pub source: Option<Arc<ClaimSource>>,
}

/// Where a document has a claimed value, and the beginning of that value. A compound index has a list in parentheses for each.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClaimSource {
    pub path: String,
    pub value: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ClaimedValue {
    Known(ValueKey),
    /// A value that is not of the index's type.
    Unfit,
    /// More values than an index keeps.
    TooMany,
}

/// One value, or one value of each path of a compound index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ValueKey {
    /// What a query looks up. Long texts and large numbers can share it, as they share a posting.
    pub bucket: Group,
    /// A cryptographic hash of the whole value.
    pub digest: [u8; 32],
    /// No other document may have the value. A unique index also has values that only serve lookups.
    pub is_exclusive: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace;
    use phoenixmldb_types::{ContainerId, ShardId};

    const INDEX: IndexKey = IndexKey(5);
    use proptest::prelude::*;

    fn key(posting: &Posting, name: &str) -> Vec<u8> {
        posting.key(&keyspace::document(ShardId(3), ContainerId(9), &DocumentName::parse(name).unwrap()))
    }

    fn finds(wanted: &ValueRange, posting: &Posting) -> bool {
        let container = keyspace::container(ShardId(3), ContainerId(9));
        let key = key(posting, "é/zz.xml");
        assert_eq!(document_of(&key).unwrap().as_str(), "é/zz.xml");
        ranges(wanted, &container, INDEX).iter().any(|range| range.contains(&key))
    }

    #[test]
    fn a_condition_finds_entries_of_its_kind() {
        let (numbers, texts) = (ValueRange::Numbers(5.0, 5.0), ValueRange::Texts(Some("b".into()), None));
        for (posting, by_number, by_text) in [
            (Posting::any(INDEX), true, true),
            (Posting::no_number(INDEX), true, false),
            (Posting::number(INDEX, 5.0), true, false),
            (Posting::number(INDEX, 5.5), false, false),
            (Posting::text(INDEX, "b"), false, true),
            (Posting::text(INDEX, "a"), false, false),
            (Posting::text(INDEX, "\u{10FFFF}"), false, true),
            (Posting::text(IndexKey(6), "b"), false, false),
        ] {
            assert_eq!((finds(&numbers, &posting), finds(&texts, &posting)), (by_number, by_text), "{posting:?}");
        }
    }

    #[test]
    fn the_entries_of_an_index_are_a_range() {
        let container = keyspace::container(ShardId(3), ContainerId(9));
        for index in [IndexKey(0), INDEX, IndexKey(u32::MAX)] {
            for posting in [Posting::any(index), Posting::text(index, "\u{10FFFF}")] {
                assert!(all(&container, index).contains(&key(&posting, "a")), "{index:?}");
            }
            assert!(all(&container, index).contains(&key(&Posting::mark(index, Mark::Missing), "a")), "{index:?}");
            assert!(!all(&container, index).contains(&Attachment::range(&container).start), "{index:?}");
            assert!(!all(&container, index).contains(&key(&Posting::any(IndexKey(index.0 ^ 1)), "a")), "{index:?}");
        }
    }

    proptest! {
        #[test]
        fn numbers_are_found_by_ranges(at: f64, from: f64, to: f64) {
            prop_assume!(!at.is_nan() && !from.is_nan() && !to.is_nan());
            let posting = Posting::number(INDEX, at);
            prop_assert_eq!(finds(&ValueRange::Numbers(from, to), &posting), from <= at && at <= to);
        }

        /// Many texts differ only around the place where postings are cut.
        #[test]
        fn texts_are_found_by_ranges(same in "|x{57,63}", ends in ["[aé𝄞]{0,4}|[aé𝄞]{0,30}"; 3]) {
            let mut texts = ends.map(|end| format!("{same}{end}"));
            texts.sort();
            let [from, at, to] = texts;
            let posting = Posting::text(INDEX, &at);
            let (rank, _) = read_key(&key(&posting, "a")).unwrap();
            prop_assert_eq!(rank, Some(Rank::text(&at)));
            prop_assert!(Rank::text(&from) <= Rank::text(&at));
            prop_assert!(finds(&ValueRange::Texts(Some(from), Some(to)), &posting));
        }

        #[test]
        fn postings_are_read_back(texts in prop::collection::vec(".{0,9}", 0..5)) {
                let entries: BTreeSet<Posting> = texts.iter().map(|text| Posting::text(INDEX, text)).collect();
            for (index_version, cover) in [(0, None), (7, None), (0, Some(vec![1])), (7, Some(vec![1]))] {
                let postings = Postings { entries: entries.clone(), index_version, cover, ..Postings::default() };
                prop_assert_eq!(decode(&encode(&postings)).unwrap(), postings);
            }
        }
    }
}
