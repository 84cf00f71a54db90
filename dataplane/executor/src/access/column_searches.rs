//! Answers the full-text searches of a fragment that runs on columns from the text indexes.
//!
//! Both kinds of segments number their documents in name order, so a merge of the names translates between them. Within a
//! document, a node is identified by its path and its place among the nodes of that path.

use super::columns::StoredSegment;
use super::segments::SegmentSet;
use super::text_matches::Terms;
use crate::cache::selections::SearchKey;
use crate::limits::LISTED_HITS_MAX;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_columns::{SearchedPath, TextMatch, TextMatches, TextSource};
use phoenixmldb_store::segments::texts::{PathStep, Texts};
use phoenixmldb_types::{DeclaredIndex, DocumentName, IndexKey};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::text_search::compared_words;
use phoenixmldb_xquery::fulltext::inverted::WordQuery;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// What one index says about one search.
struct IndexMatches {
    /// The document and the ordinal of each matching node, sorted.
    by_path: HashMap<SearchedPath, Vec<(DocumentName, u32)>>,
    unknown: BTreeSet<DocumentName>,
}

/// Runs each search at most once in each index of a shard.
pub(crate) struct ColumnSearches<'a> {
    run: &'a ShardRun<'a>,
    view: &'a View<'a>,
    known: RefCell<BTreeMap<(usize, IndexKey), Option<IndexMatches>>>,
    /// The indexes that have answered a search so far.
    pub(crate) used: RefCell<BTreeSet<IndexKey>>,
}

fn searched_path(texts: &Texts, path: u32) -> Option<SearchedPath> {
    let step = |path: u32| texts.steps.get(path.checked_sub(1)? as usize);
    let upwards = std::iter::successors(step(path), |below: &&PathStep| step(below.parent));
    Some(SearchedPath {
        is_attribute: step(path)?.is_attribute,
        names: upwards.map(|step| step.name.clone()).collect(),
    })
}

/// For each text, how many with the same path precede it in its document.
fn ordinals(texts: &Texts) -> Vec<u32> {
    let mut counts = vec![0; texts.steps.len() + 1];
    let mut ordinals = Vec::with_capacity(texts.paths.len());
    for end in texts.first_texts.iter().skip(1).map(|first| *first as usize).chain([texts.paths.len()]) {
        let paths = &texts.paths[ordinals.len()..end];
        for path in paths {
            ordinals.push(counts[*path as usize]);
            counts[*path as usize] += 1;
        }
        paths.iter().for_each(|path| counts[*path as usize] = 0);
    }
    ordinals
}

impl<'a> ColumnSearches<'a> {
    pub(crate) fn new(run: &'a ShardRun<'a>, view: &'a View<'a>) -> Self {
        Self { run, view, known: RefCell::default(), used: RefCell::default() }
    }

    /// `None`: the index is incomplete or unreadable, or the matches are too many to list.
    fn search(&self, index: &DeclaredIndex, words: &WordQuery, terms: &Terms<'_>) -> Option<IndexMatches> {
        let set = SegmentSet::of_text_index(self.run, self.view, index).ok()??;
        let mut reader = set.reader();
        let mut by_path: HashMap<SearchedPath, Vec<_>> = HashMap::new();
        let listed =
            self.known.borrow().values().flatten().flat_map(|found| found.by_path.values()).map(Vec::len).sum();
        let mut room = LISTED_HITS_MAX.checked_sub(listed)?;
        for segment in &set.segments {
            self.run.task.checkpoint().ok()?;
            let Some((texts, positions)) = terms.read(&mut reader, segment, false).ok()? else { continue };
            let removed = reader.removed(segment, &BTreeSet::new()).ok()?;
            let mut found = Vec::new();
            positions.each_candidate(words, &mut |text| found.extend(text.is_match.then_some(text.text)));
            found.retain(|text| !removed.contains(texts.document_of(*text)));
            room = room.checked_sub(found.len())?;
            let documents = Vec::from_iter(found.iter().map(|text| texts.document_of(*text)));
            let ordinals = ordinals(&texts);
            let mut by_number: BTreeMap<u32, Vec<_>> = BTreeMap::new();
            for (text, name) in found.into_iter().zip(reader.names(segment, &documents).ok()?) {
                by_number.entry(texts.paths[text]).or_default().push((name, ordinals[text]));
            }
            for (number, nodes) in by_number {
                if let Some(path) = searched_path(&texts, number) {
                    by_path.entry(path).or_default().extend(nodes);
                }
            }
        }
        by_path.values_mut().for_each(|nodes| nodes.sort());
        Some(IndexMatches { by_path, unknown: set.stale.iter().cloned().chain(set.inexact().ok()?).collect() })
    }
}

/// The searches for the documents of one segment with columns.
pub(crate) struct SegmentSearches<'a> {
    pub(crate) searches: &'a ColumnSearches<'a>,
    pub(crate) stored: &'a StoredSegment<'a>,
}

impl TextSource for SegmentSearches<'_> {
    fn matches(&self, search: usize, path: &SearchedPath) -> Option<TextMatches> {
        let ColumnSearches { run, known, used, .. } = self.searches;
        let plan = run.fragment.plan.columnar.as_ref()?;
        let words = run.fragment.word_queries.get_or_init(|| plan.word_queries(&run.context(&[])))[search].as_ref()?;
        let (name, parents) = path.names.split_first()?;
        let nodes = Condition {
            json: Default::default(),
            equal_numbers: None,
            name: name.clone(),
            any_namespace: false,
            is_attribute: path.is_attribute,
            is_text_node: false,
            parents: parents.to_vec(),
            is_rooted: true,
            route: Some(path.names.iter().rev().cloned().map(NameTest::Name).collect()),
            is_metadata: false,
            compared_as: compared_words(words)?,
            values: Vec::new(),
        };
        let mut indexes = run.invocation.indexes.iter().filter(|index| index.definition.has_word_positions());
        let (index, terms) = indexes.find_map(|index| Some((index, Terms::new(index, words, &nodes)?)))?;
        let find = || {
            if !known.borrow().contains_key(&(search, index.key)) {
                let found = self.searches.search(index, words, &terms);
                known.borrow_mut().insert((search, index.key), found);
            }
            let known = known.borrow();
            let IndexMatches { by_path, unknown } = known[&(search, index.key)].as_ref()?;
            let nodes = by_path.get(path).map_or(&[][..], Vec::as_slice);
            let mut found = Vec::new();
            let add = |at: usize, document: u32| found.push(TextMatch { document, ordinal: nodes[at].1 });
            self.stored.set.reader().find(self.stored.listed, nodes.iter().map(|(name, _)| name), add).ok()?;
            Some(TextMatches { found, unknown: self.stored.numbers(unknown).ok()? })
        };
        let key = SearchKey {
            segment: self.stored.key(),
            read_ts: run.reader.replica.read_ts,
            index: index.key,
            words: words.clone(),
            path: path.clone(),
        };
        let matches = run.reader.caches.selections.of_search(key, find)?;
        used.borrow_mut().insert(index.key);
        Some(matches)
    }
}
