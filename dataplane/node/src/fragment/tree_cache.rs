//! Keeps the trees of documents that queries have decoded, for all queries of the node.
//!
//! ```text
//!  ask for a version ─┬─ here ─────► the tree
//!                     └─ not here ─► decode it ─► room? ─┬─ yes ─► keep it
//!                                                        └─ no ──► keep it if it is asked for more often than
//!                                                                  the document that was used longest ago
//! ```
//!
//! A tree is found only by the version that the reader sees in its view of the database, and by the number of the
//! replica's state, which changes when a snapshot replaces the content. So a version that a reader must not see is never
//! served, and nobody has to tell the cache about writes.
//!
//! The last question keeps one large scan from throwing everything out, and keeps a part of a container that is larger
//! than the cache, instead of replacing all of it with each scan. It is TinyLFU (Einziger, Friedman, Manes, 2017).

use crate::limits::{DECODED_NAME_BYTES, DECODED_SUMMARY_FACTOR, DECODED_USES_MAX, FREQUENCY_BYTES};
use parking_lot::Mutex;
use phoenixmldb_coordinator::KeptTree;
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use phoenixmldb_xdm::Tree;
use phoenixmldb_xdm::limits::SUMMARY_ROWS_MIN;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::HashMap;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Which content of a document a tree has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Version {
    /// Number of the replica's state; see [`crate::snapshot::InstallGuard::state`].
    pub(crate) state: u64,
    pub(crate) commit_ts: Timestamp,
}

pub(crate) struct TreeCache {
    bytes_max: u64,
    kept: Mutex<Kept>,
}

/// A document's place in the list of entries.
type Place = usize;

/// Marks the end of the list.
const NOWHERE: Place = Place::MAX;

struct Entry {
    shard: ShardId,
    container: ContainerId,
    name: DocumentName,
    version: Version,
    tree: Arc<Tree>,
    /// What the tree has of the document; `None`: all.
    parts: Option<Arc<Parts>>,
    bytes: u64,
    /// How often the tree was served.
    uses: u32,
    /// The entries that were used next after this one, and last before it.
    newer: Place,
    older: Place,
}

struct Kept {
    /// One version of each document.
    places: HashMap<(ShardId, ContainerId), HashMap<DocumentName, Place>>,
    entries: Vec<Option<Entry>>,
    free: Vec<Place>,
    newest: Place,
    oldest: Place,
    bytes: u64,
    frequencies: Frequencies,
}

impl TreeCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let kept = Kept {
            places: HashMap::new(),
            entries: Vec::new(),
            free: Vec::new(),
            newest: NOWHERE,
            oldest: NOWHERE,
            bytes: 0,
            frequencies: Frequencies::default(),
        };
        Self { bytes_max, kept: Mutex::new(kept) }
    }

    /// The tree of a document that is here, of any version and with any parts.
    pub(crate) fn any(
        &self,
        document @ (shard, container, name): (ShardId, ContainerId, &DocumentName),
    ) -> Option<KeptTree> {
        let (version, found) = {
            let kept = self.kept.lock();
            let entry = kept.entries[*kept.places.get(&(shard, container))?.get(name)?].as_ref()?;
            (
                entry.version,
                KeptTree { version: entry.version.commit_ts, tree: entry.tree.clone(), parts: entry.parts.clone() },
            )
        };
        // Counts the use, and drops a tree that has had too many.
        self.get(document, version).map(|_| found)
    }

    /// The tree of exactly this version, if it is here.
    pub(crate) fn get(
        &self,
        (shard, container, name): (ShardId, ContainerId, &DocumentName),
        version: Version,
    ) -> Option<Arc<Tree>> {
        let mut kept = self.kept.lock();
        kept.frequencies.count((shard, container, name));
        let place = *kept.places.get(&(shard, container))?.get(name)?;
        let entry = kept.entries[place].as_mut().filter(|entry| entry.version == version)?;
        entry.uses += 1;
        let (tree, is_worn) = (entry.tree.clone(), entry.uses > DECODED_USES_MAX);
        // What queries add to the summary of a large tree is not measured.
        if is_worn && has_summary(&tree) {
            kept.remove(place);
            return None;
        }
        kept.unlink(place);
        kept.link_newest(place);
        Some(tree)
    }

    /// Keeps a tree if it is worth its room. Returns the bytes that all kept trees take.
    ///
    /// A tree with only some parts is read with [`Self::any`], which tells them.
    pub(crate) fn put(
        &self,
        (shard, container, name): (ShardId, ContainerId, &DocumentName),
        version: Version,
        (tree, parts): (Arc<Tree>, Option<Arc<Parts>>),
        has_own_names: bool,
    ) -> u64 {
        let mut kept = self.kept.lock();
        let known = kept.places.get(&(shard, container)).and_then(|places| places.get(name)).copied();
        if let Some(place) = known {
            // Most readers see the newest version. One at an old timestamp must not take it from them.
            let is_newer =
                |entry: &Entry| entry.version.state == version.state && entry.version.commit_ts > version.commit_ts;
            if kept.entries[place].as_ref().is_some_and(is_newer) {
                return kept.bytes;
            }
            kept.remove(place);
        }
        let bytes = bytes_of(&tree, has_own_names) + name.as_str().len() as u64;
        let frequency = kept.frequencies.of((shard, container, name));
        while kept.bytes + bytes > self.bytes_max {
            let Some(oldest) = kept.entries.get(kept.oldest).and_then(Option::as_ref) else { return kept.bytes };
            if frequency <= kept.frequencies.of((oldest.shard, oldest.container, &oldest.name)) {
                return kept.bytes;
            }
            let place = kept.oldest;
            kept.remove(place);
        }
        let (newer, older) = (NOWHERE, NOWHERE);
        let entry = Entry { shard, container, name: name.clone(), version, tree, parts, bytes, uses: 0, newer, older };
        kept.insert(entry);
        kept.bytes
    }

    /// Removes the trees of deleted containers. Returns the bytes that the remaining trees take.
    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) -> u64 {
        let mut kept = self.kept.lock();
        let deleted = kept.places.iter().filter(|((_, container), _)| is_deleted(*container));
        let places: Vec<Place> = deleted.flat_map(|(_, places)| places.values().copied()).collect();
        places.into_iter().for_each(|place| kept.remove(place));
        kept.bytes
    }
}

impl Kept {
    fn insert(&mut self, entry: Entry) {
        self.bytes += entry.bytes;
        let (group, name) = ((entry.shard, entry.container), entry.name.clone());
        let place = self.free.pop().unwrap_or_else(|| {
            self.entries.push(None);
            self.entries.len() - 1
        });
        self.entries[place] = Some(entry);
        self.places.entry(group).or_default().insert(name, place);
        self.link_newest(place);
    }

    fn remove(&mut self, place: Place) {
        self.unlink(place);
        let Some(entry) = self.entries[place].take() else { return };
        self.free.push(place);
        self.bytes -= entry.bytes;
        let group = (entry.shard, entry.container);
        if let Some(places) = self.places.get_mut(&group) {
            places.remove(&entry.name);
            if places.is_empty() {
                self.places.remove(&group);
            }
        }
    }

    fn entry(&mut self, place: Place) -> Option<&mut Entry> {
        self.entries.get_mut(place).and_then(Option::as_mut)
    }

    /// Takes an entry out of the order of use.
    fn unlink(&mut self, place: Place) {
        let Some(&mut Entry { newer, older, .. }) = self.entry(place) else { return };
        match self.entry(newer) {
            Some(entry) => entry.older = older,
            None => self.newest = older,
        }
        match self.entry(older) {
            Some(entry) => entry.newer = newer,
            None => self.oldest = newer,
        }
    }

    /// Makes an entry the one that was used last.
    fn link_newest(&mut self, place: Place) {
        let before = std::mem::replace(&mut self.newest, place);
        match self.entry(before) {
            Some(entry) => entry.newer = place,
            None => self.oldest = place,
        }
        if let Some(entry) = self.entry(place) {
            (entry.newer, entry.older) = (NOWHERE, before);
        }
    }
}

/// Whether queries may build a summary of the tree, with the values that they look for.
fn has_summary(tree: &Tree) -> bool {
    tree.len() >= SUMMARY_ROWS_MIN
}

/// An estimate of the memory that a tree takes, in bytes; without its names if it shares them with others.
fn bytes_of(tree: &Tree, has_own_names: bool) -> u64 {
    // The columns grow by doubling, so that about a third of their room is empty.
    let columns = tree.bytes() as u64 * 3 / 2;
    let columns = if has_summary(tree) { columns * DECODED_SUMMARY_FACTOR } else { columns };
    let names = if has_own_names { tree.names().all().len() as u64 * DECODED_NAME_BYTES } else { 0 };
    columns + names + size_of::<Entry>() as u64
}

/// Counts how often documents were asked for lately, about and in little memory: each document has two counters, which
/// it shares with others. All counters are halved now and then, so that old fame fades.
struct Frequencies {
    counters: Vec<u8>,
    counted: usize,
}

impl Default for Frequencies {
    fn default() -> Self {
        Self { counters: vec![0; FREQUENCY_BYTES], counted: 0 }
    }
}

impl Frequencies {
    fn places((shard, container, name): (ShardId, ContainerId, &DocumentName)) -> [usize; 2] {
        let hash = xxh3_64_with_seed(name.as_str().as_bytes(), (u64::from(shard.0) << 32) ^ container.0);
        [hash as u32, (hash >> 32) as u32].map(|half| half as usize % FREQUENCY_BYTES)
    }

    fn count(&mut self, document: (ShardId, ContainerId, &DocumentName)) {
        for place in Self::places(document) {
            self.counters[place] = self.counters[place].saturating_add(1);
        }
        self.counted += 1;
        if self.counted == 8 * FREQUENCY_BYTES {
            self.counted = 0;
            self.counters.iter_mut().for_each(|counter| *counter /= 2);
        }
    }

    fn of(&self, document: (ShardId, ContainerId, &DocumentName)) -> u8 {
        Self::places(document).map(|place| self.counters[place]).into_iter().min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_xdm::ParseOptions;

    const SHARD: ShardId = ShardId(1);
    const CONTAINER: ContainerId = ContainerId(2);

    fn name(number: usize) -> DocumentName {
        DocumentName::parse(&format!("{number:04}.xml")).unwrap()
    }

    fn tree(number: usize) -> Arc<Tree> {
        let xml = format!("<a>{number:04}</a>");
        EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap().to_tree(None).unwrap()
    }

    fn version(commit_ts: u64) -> Version {
        Version { state: 0, commit_ts: Timestamp(commit_ts) }
    }

    /// A cache with room for so many trees of the tests.
    fn cache(trees: u64) -> TreeCache {
        TreeCache::new(trees * (bytes_of(&tree(0), true) + name(0).as_str().len() as u64))
    }

    /// Asks for documents as a query does. Returns how many were there.
    fn scan(cache: &TreeCache, documents: std::ops::Range<usize>) -> usize {
        let ask = |number: &usize| {
            let name = name(*number);
            let found = cache.get((SHARD, CONTAINER, &name), version(1));
            match found {
                Some(found) => assert_eq!(found.string_value(0), format!("{number:04}")),
                None => {
                    let bytes = cache.put((SHARD, CONTAINER, &name), version(1), (tree(*number), None), true);
                    assert!(bytes <= cache.bytes_max);
                    return false;
                }
            }
            true
        };
        documents.filter(ask).count()
    }

    #[test]
    fn only_the_version_that_was_asked_for_is_served() {
        let cache = cache(10);
        let (one, other) = (name(1), name(2));
        let at = |shard, container, name| (ShardId(shard), ContainerId(container), name);
        cache.put(at(1, 2, &one), version(5), (tree(5), None), true);
        let get = |document, version| cache.get(document, version).map(|tree| tree.string_value(0).to_owned());
        assert_eq!(get(at(1, 2, &one), version(5)).as_deref(), Some("0005"));
        for (document, version) in [
            (at(1, 2, &one), version(4)),
            (at(1, 2, &one), version(6)),
            (at(1, 2, &one), Version { state: 2, ..version(5) }),
            (at(1, 2, &other), version(5)),
            (at(1, 3, &one), version(5)),
            (at(2, 2, &one), version(5)),
        ] {
            assert_eq!(get(document, version), None);
        }
        cache.put(at(1, 2, &one), version(4), (tree(4), None), true);
        assert!(get(at(1, 2, &one), version(5)).is_some(), "an old version takes no place from a newer one");
        cache.put(at(1, 2, &one), version(6), (tree(6), None), true);
        assert_eq!(get(at(1, 2, &one), version(6)).as_deref(), Some("0006"));
        cache.put(at(1, 2, &one), Version { state: 2, ..version(3) }, (tree(3), None), true);
        assert_eq!(get(at(1, 2, &one), version(6)), None, "the state was replaced");
    }

    #[test]
    fn what_was_used_longest_ago_goes_first() {
        let cache = cache(3);
        assert_eq!(scan(&cache, 0..3), 0);
        assert_eq!((scan(&cache, 0..1), scan(&cache, 2..3)), (1, 1));
        // Document 3 is asked for more often than document 1, which was used longest ago.
        assert_eq!((scan(&cache, 3..4), scan(&cache, 3..4), scan(&cache, 3..4)), (0, 0, 1));
        assert_eq!((scan(&cache, 0..1), scan(&cache, 2..4)), (1, 2));
        assert_eq!(scan(&cache, 1..2), 0);
    }

    #[test]
    fn a_large_scan_leaves_what_others_use() {
        let cache = cache(100);
        for _ in 0..3 {
            scan(&cache, 0..80);
        }
        assert_eq!(scan(&cache, 1_000..3_000), 0);
        assert_eq!(scan(&cache, 0..80), 80);
        // A container that is larger than the cache: a part of it stays.
        let cache = self::cache(100);
        scan(&cache, 0..200);
        let found: Vec<usize> = (0..5).map(|_| scan(&cache, 0..200)).collect();
        assert!(found.iter().all(|found| *found >= 90), "{found:?}");
    }

    #[test]
    fn what_nobody_asks_for_any_more_makes_room() {
        let cache = cache(100);
        for _ in 0..10 {
            scan(&cache, 0..100);
        }
        for _ in 0..20 {
            scan(&cache, 500..600);
        }
        assert_eq!(scan(&cache, 500..600), 100);
    }

    #[test]
    fn a_tree_with_a_summary_is_decoded_anew_now_and_then() {
        let cache = TreeCache::new(1 << 30);
        let xml = format!("<a>{}</a>", "<b/>".repeat(SUMMARY_ROWS_MIN as usize));
        let large = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap().to_tree(None).unwrap();
        for (number, tree, served) in [(1, large, DECODED_USES_MAX), (2, tree(2), 3 * DECODED_USES_MAX)] {
            let name = name(number);
            cache.put((SHARD, CONTAINER, &name), version(1), (tree, None), true);
            let times =
                (0..3 * DECODED_USES_MAX).filter(|_| cache.get((SHARD, CONTAINER, &name), version(1)).is_some());
            assert_eq!(times.count(), served as usize);
        }
    }

    #[test]
    fn trees_of_deleted_containers_are_evicted() {
        let cache = cache(10);
        let other_bytes = cache.put((SHARD, ContainerId(9), &name(1)), version(1), (tree(1), None), true);
        scan(&cache, 0..5);
        assert_eq!(cache.evict_containers(&|container| container == CONTAINER), other_bytes);
        assert_eq!(scan(&cache, 0..5), 0);
    }

    #[test]
    fn a_tree_larger_than_the_cache_is_not_kept() {
        let cache = TreeCache::new(10);
        assert_eq!(cache.put((SHARD, CONTAINER, &name(1)), version(1), (tree(1), None), true), 0);
        assert_eq!(scan(&cache, 0..3), 0);
    }
}
