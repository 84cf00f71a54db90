//! Finds the writes of an open transaction that a query has to read, so that a lookup does not grow with the transaction.
//!
//! ```text
//!  put ─► unindexed ── the next query ──► (container, posting or shard key hash, name)
//! ```
//!
//! The postings are those that the writes carry for the shards. As there, a search may find too many documents, but
//! never too few.

use crate::change::{DocumentKey, Writes};
use phoenixmldb_protocol::indexing::compound::CompoundLookup;
use phoenixmldb_protocol::indexing::values::{indexed_conditions, posted_indexes};
use phoenixmldb_runtime::memory_pool::{MemoryPool, MemoryReservation};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::posting::{self, Posting};
use phoenixmldb_types::{ContainerId, DeclaredIndex, DocumentName, MapContainer};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::slice::from_ref;
use std::sync::Arc;

/// What a document is found by.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Term {
    Posting(Vec<u8>),
    /// The hash of its shard key; `None` if it has none.
    Placement(Option<u64>),
}

/// `None` precedes all names, and occurs only in the bounds of a search.
type Entry = (ContainerId, Term, Option<DocumentName>);

/// The documents with one of these terms include all that meet a condition.
type Search = Vec<Range<Term>>;

#[derive(Clone, Debug)]
pub struct WriteIndex {
    entries: BTreeSet<Entry>,
    /// The puts without entries, which every search finds.
    unindexed: BTreeSet<DocumentKey>,
    /// The lowest index version of the entries of each container. Later indexes lack some of its documents.
    versions: BTreeMap<ContainerId, u64>,
    memory: Arc<MemoryReservation>,
}

/// The name that precedes all others.
const FIRST_NAME: &str = "!";

/// The lowest key that a folder can have, or a lower one in the same container.
fn first_key(container: ContainerId, folder: &str) -> DocumentKey {
    let in_folder = DocumentName::parse(&format!("{folder}{FIRST_NAME}")).ok();
    let name = in_folder.filter(|name| folder.ends_with('/') && name.as_str().starts_with(folder));
    DocumentKey { container, name: name.unwrap_or_else(|| DocumentName::parse(FIRST_NAME).expect("the name is valid")) }
}

/// Of keys that ascend from [`first_key`], those in the folder.
fn within<'k>(
    keys: impl Iterator<Item = &'k DocumentKey>,
    container: ContainerId,
    folder: &str,
) -> impl Iterator<Item = &'k DocumentName> {
    let keys = keys.skip_while(move |key| key.container == container && key.name.as_str() < folder);
    keys.take_while(move |key| key.is_in(container, folder)).map(|key| &key.name)
}

/// The changed documents of a folder in name order, or those of the whole container if `folder` is empty.
pub fn written_names<'w>(
    writes: &'w Writes,
    container: ContainerId,
    folder: &str,
) -> impl Iterator<Item = &'w DocumentName> {
    let keys = (!writes.is_empty()).then(|| writes.range(first_key(container, folder)..).map(|(key, _)| key));
    within(keys.into_iter().flatten(), container, folder)
}

fn entries_of(key: &DocumentKey, document: &EncodedDocument) -> impl Iterator<Item = Entry> {
    let postings = document.postings.entries.iter().map(|posting| Term::Posting(posting.range(&[]).start));
    let placement = Term::Placement(document.placement.map(|placement| placement.hash));
    postings.chain([placement]).map(|term| (key.container, term, Some(key.name.clone())))
}

fn entry_bytes((_, term, name): &Entry) -> u64 {
    let term_bytes = if let Term::Posting(bytes) = term { bytes.capacity() } else { 0 };
    (size_of::<Entry>() + term_bytes + name.as_ref().map_or(0, |name| name.as_str().len())) as u64
}

impl WriteIndex {
    pub fn new(pool: &Arc<MemoryPool>) -> Self {
        let (entries, unindexed, versions) = Default::default();
        Self { entries, unindexed, versions, memory: Arc::new(pool.reservation()) }
    }

    /// Notes that a document is written. `before` is the transaction's earlier change of it.
    pub fn replace(&mut self, key: &DocumentKey, before: Option<&Change>, now: &Change) {
        if let (false, Some(Change::Put(document))) = (self.unindexed.remove(key), before) {
            let removed = entries_of(key, document).filter_map(|entry| self.entries.take(&entry));
            let bytes: u64 = removed.map(|entry| entry_bytes(&entry)).sum();
            self.memory.resize(self.memory.bytes().saturating_sub(bytes)).expect("a reservation can always shrink");
        }
        if matches!(now, Change::Put(_)) {
            self.unindexed.insert(key.clone());
        }
    }

    pub(crate) fn is_behind(&self) -> bool {
        !self.unindexed.is_empty()
    }

    /// Adds the entries of the new puts, as far as the pool has room. A transaction that never reads again needs none.
    pub(crate) fn catch_up(&mut self, writes: &Writes) {
        while let Some(key) = self.unindexed.first() {
            if let Some(Change::Put(document)) = writes.get(key).map(|write| &write.change) {
                let entries = Vec::from_iter(entries_of(key, document));
                if self.memory.resize(self.memory.bytes() + entries.iter().map(entry_bytes).sum::<u64>()).is_err() {
                    return;
                }
                let version = self.versions.entry(key.container).or_insert(u64::MAX);
                *version = document.postings.index_version.min(*version);
                self.entries.extend(entries);
            }
            self.unindexed.pop_first();
        }
    }

    /// Names in a folder that include those of all puts which meet the conditions, and have one of the shard key `hashes` if
    /// those are given. `None` if nothing narrows them.
    pub fn candidates(
        &self,
        container: &MapContainer,
        folder: &str,
        conditions: impl FnOnce() -> Vec<Condition>,
        hashes: Option<Vec<u64>>,
    ) -> Option<BTreeSet<&DocumentName>> {
        let (id, version) = (container.id, *self.versions.get(&container.id)?);
        let mut indexes = posted_indexes(container);
        indexes.retain(|index| index.since <= version && index.is_current());
        let mut conditions = if indexes.is_empty() { Vec::new() } else { conditions() };
        // A put without metadata keeps the stored metadata, for which it has no postings.
        conditions.retain(|condition| !condition.is_metadata);
        let searches = searches(&indexes, &conditions);
        let by_posting = searches.iter().map(|search| -> Box<dyn Iterator<Item = &Entry>> {
            let ranges = search.iter().filter(|range| range.start < range.end).cloned();
            Box::new(ranges.flat_map(|range| self.entries.range((id, range.start, None)..(id, range.end, None))))
        });
        let by_key = hashes.map(|hashes| -> Box<dyn Iterator<Item = &Entry>> {
            Box::new(hashes.into_iter().map(Some).chain([None]).map(Term::Placement).flat_map(|term| {
                let from = self.entries.range((id, term.clone(), None)..);
                from.take_while(move |(container, found, _)| *container == id && *found == term)
            }))
        });
        let mut open = Vec::from_iter(by_posting.chain(by_key).map(|entries| (entries, BTreeSet::new())));
        // The searches take turns, so that the most selective one bounds the effort of the others.
        let turns = open.len();
        for turn in (0..turns).cycle() {
            let (entries, names) = &mut open[turn];
            let Some((.., name)) = entries.next() else {
                names.extend(within(self.unindexed.range(first_key(id, folder)..), id, folder));
                return Some(std::mem::take(names));
            };
            names.extend(name.as_ref().filter(|name| name.as_str().starts_with(folder)));
        }
        None
    }
}

/// The postings of the documents that may meet a condition, if the index can tell.
fn ranges_in(index: &DeclaredIndex, condition: &Condition) -> Option<Vec<Range<Vec<u8>>>> {
    let (_, values) = indexed_conditions(from_ref(index), from_ref(condition)).pop()?;
    // Comparing such a value with a number is an error, which the query has to raise.
    let casts = values.iter().any(|range| matches!(range, ValueRange::Numbers(..)));
    let failing = (casts && (condition.is_text_node || condition.any_namespace))
        .then(|| Posting::additional_no_number(index.key).range(&[]));
    Some(values.iter().flat_map(|range| posting::ranges(range, &[], index.key)).chain(failing).collect())
}

fn searches(indexes: &[DeclaredIndex], conditions: &[Condition]) -> Vec<Search> {
    let simple = |condition: &Condition| indexes.iter().find_map(|index| ranges_in(index, condition));
    let mut all = Vec::from_iter(conditions.iter().filter_map(simple));
    if let Some(lookup) = CompoundLookup::best(indexes, conditions, None) {
        let last = lookup.answered.iter().filter_map(|position| ranges_in(&lookup.index, &conditions[*position]));
        for ranges in last.chain([posting::members(lookup.index.key).to_vec()]) {
            all.push(lookup.groups.iter().flat_map(|group| ranges.iter().map(|range| group.range(range))).collect());
        }
    }
    let terms = |range: Range<Vec<u8>>| Term::Posting(range.start)..Term::Posting(range.end);
    all.into_iter().map(|ranges| ranges.into_iter().map(terms).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change::Write;
    use crate::transactions::buffer::Buffer;
    use phoenixmldb_protocol::indexing::indexer::with_postings;
    use phoenixmldb_store::Placement;
    use phoenixmldb_types::{ContainerName, IndexDefinition, IndexKey, Timestamp};
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xquery::distribute::{FragmentPlan, documents_variable};

    fn add_index(container: &mut MapContainer, definition: &str) {
        let changes = &mut container.index_changes;
        changes.version += 1;
        let key = IndexKey(u32::try_from(changes.version).unwrap());
        changes.added.push(DeclaredIndex::new(IndexDefinition::parse(definition).unwrap(), key, changes.version));
    }

    fn users() -> MapContainer {
        let mut container = MapContainer {
            name: ContainerName::parse("users").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: Default::default(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        };
        ["email", "age", "(team, seat)"].into_iter().for_each(|definition| add_index(&mut container, definition));
        container
    }

    fn write(buffer: &mut Buffer, container: &MapContainer, name: &str, content: Option<(u64, &str)>) {
        let change = content.map_or(Change::Delete, |(hash, members)| {
            let document = EncodedDocument::from_xml(format!("<u>{members}</u>").as_bytes(), &ParseOptions::default());
            let placement = Some(Placement { hash, created_ts: Timestamp::ZERO });
            Change::Put(EncodedDocument { placement, ..with_postings(container, document.unwrap()).unwrap() })
        });
        let key = DocumentKey { container: container.id, name: DocumentName::parse(name).unwrap() };
        buffer.add(vec![(key, Write::new(container.name.clone(), change))], u64::MAX).unwrap();
    }

    fn filled(pool: &Arc<MemoryPool>, container: &MapContainer) -> Buffer {
        let mut buffer = Buffer::new(pool);
        for n in 0..100 {
            let members = format!("<email>e{n}</email><age>{n}</age><team>t{}</team><seat>s{}</seat>", n % 50, n / 50);
            write(&mut buffer, container, &format!("f{}/{n}", n % 2), Some((n, &members)));
        }
        buffer
    }

    fn found(
        buffer: &mut Buffer,
        container: &MapContainer,
        folder: &str,
        test: &str,
        hash: Option<u64>,
    ) -> Option<String> {
        let plan = FragmentPlan::analyze(&format!("${}/u[{test}]", documents_variable())).unwrap();
        let index = buffer.write_index();
        let conditions = || plan.conditions(&[], Moment::DEFAULT);
        let names = index.candidates(container, folder, conditions, hash.map(|hash| vec![hash]))?;
        Some(Vec::from_iter(names.into_iter().map(DocumentName::as_str)).join(" "))
    }

    #[test]
    fn a_lookup_finds_only_the_writes_that_may_match() {
        let container = users();
        let mut buffer = filled(&MemoryPool::new("tests", u64::MAX), &container);
        for (folder, test, hash, expected) in [
            ("", "email = 'e7'", None, Some("f1/7")),
            ("", "email = ('e7', 'e8', 'none')", None, Some("f0/8 f1/7")),
            ("f0/", "email = ('e7', 'e8')", None, Some("f0/8")),
            ("", "age > 97.5", None, Some("f0/98 f1/99")),
            ("", "age > 0 and email = 'e7'", None, Some("f1/7")),
            ("", "team = 't3'", None, Some("f1/3 f1/53")),
            ("", "team = 't3' and seat = 's1'", None, Some("f1/53")),
            ("", "other = 'x'", Some(9), Some("f1/9")),
            ("", "other = 'x'", None, None),
            ("", "email = 'e7' or other", None, None),
        ] {
            assert_eq!(found(&mut buffer, &container, folder, test, hash).as_deref(), expected, "{test}");
        }
    }

    #[test]
    fn the_index_follows_rewrites_deletions_and_new_indexes() {
        let (pool, mut container) = (MemoryPool::new("tests", u64::MAX), users());
        let mut buffer = filled(&pool, &container);
        let earlier = buffer.write_index();
        write(&mut buffer, &container, "f1/7", Some((7, "<email>e8</email><age>old</age>")));
        write(&mut buffer, &container, "f0/8", None);
        for (test, expected) in [("email = 'e7'", ""), ("email = 'e8'", "f1/7"), ("age = 3", "f1/3 f1/7")] {
            assert_eq!(found(&mut buffer, &container, "", test, None).unwrap(), expected, "{test}");
        }
        add_index(&mut container, "seat");
        assert_eq!(found(&mut buffer, &container, "", "seat = 's1'", None), None, "the writes have no postings for it");
        drop((buffer, earlier));
        assert_eq!(pool.bytes(), 0);
    }

    #[test]
    fn writes_without_room_in_the_index_are_always_found() {
        let container = users();
        let bytes = filled(&MemoryPool::new("tests", u64::MAX), &container).bytes();
        let mut buffer = filled(&MemoryPool::new("tests", bytes + 5_000), &container);
        let names = found(&mut buffer, &container, "", "email = 'e99'", None).unwrap();
        assert!(names.ends_with("f1/99") && !names.contains("f0/0"), "{names}");
    }

    #[test]
    fn the_writes_of_a_folder_are_listed_in_name_order() {
        let (container, mut buffer) = (users(), Buffer::new(&MemoryPool::new("tests", u64::MAX)));
        for name in ["!", "a", "a b", "a.xml", "a/!", "a/b/c", "a/z", "a0"] {
            write(&mut buffer, &container, name, None);
        }
        let listed = |id, folder| {
            Vec::from_iter(written_names(&buffer.writes, ContainerId(id), folder).map(DocumentName::as_str))
        };
        assert_eq!(listed(1, "a/"), ["a/!", "a/b/c", "a/z"]);
        assert_eq!([listed(1, "").len(), listed(1, "a").len(), listed(0, "").len(), listed(2, "").len()], [8, 7, 0, 0]);
    }
}
