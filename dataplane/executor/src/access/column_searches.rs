//! Answers the full-text searches of a fragment that runs on columns from the text indexes.
//!
//! Both kinds of segments number their documents in name order, so a merge of the names translates between them. Within a
//! document, a node is identified by its path and its place among the nodes of that path.

use super::segments::SegmentSet;
use super::stored_segment::StoredSegment;
use super::text_matches::Terms;
use crate::cache::segments::{TextTable, each_equal};
use crate::cache::selections::{TextHit, TextHits};
use crate::error::{Result, failed};
use crate::fragment::BoundSearches;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_columns::{DocumentSource, SearchedPath, TextMatch, TextMatches};
use phoenixmldb_store::segments::texts::DocumentSet;
use phoenixmldb_types::{DeclaredIndex, DocumentName, IndexKey};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, ColumnSearch, SearchUse};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::text_search::compared_words;
use phoenixmldb_xquery::fulltext::inverted::gallop;
use phoenixmldb_xquery::fulltext::ranking::normalized;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

/// What one index says about one search.
struct IndexHits<'a> {
    /// Its stale documents include those without positions.
    set: SegmentSet<'a>,
    /// The hits and the removed documents of each segment that matters, with its place in the set.
    segments: Vec<(usize, Arc<TextHits>, DocumentSet)>,
}

/// By the number of the search and the index.
type KnownHits<'a> = BTreeMap<(usize, IndexKey), Option<Rc<IndexHits<'a>>>>;

/// Runs each search at most once in each index of a shard.
pub(crate) struct ColumnSearches<'a> {
    run: &'a ShardRun<'a>,
    view: &'a View<'a>,
    plan: &'a ColumnPlan,
    bound: &'a BoundSearches,
    known: RefCell<KnownHits<'a>>,
    /// The indexes that have answered a search so far.
    pub(crate) used: RefCell<BTreeSet<IndexKey>>,
}

impl<'a> ColumnSearches<'a> {
    pub(crate) fn new(
        run: &'a ShardRun<'a>,
        view: &'a View<'a>,
        plan: &'a ColumnPlan,
        bound: &'a BoundSearches,
    ) -> Self {
        Self { run, view, plan, bound, known: RefCell::default(), used: RefCell::default() }
    }

    /// `None`: the index is incomplete.
    fn search(&self, index: &DeclaredIndex, terms: &Terms<'_>, used_for: SearchUse) -> Result<Option<IndexHits<'a>>> {
        let Some(mut set) = SegmentSet::of_index(self.run, self.view, index)? else { return Ok(None) };
        set.stale.extend(set.inexact().map_err(failed)?);
        let mut segments = Vec::new();
        let mut reader = set.reader();
        for (place, stored) in set.all(self.run.reader).enumerate() {
            self.run.task.checkpoint()?;
            let hits = terms.hits(&stored, &mut reader)?;
            if !hits.all.is_empty() || used_for == SearchUse::Statistics {
                segments.push((place, hits, stored.excluded(&BTreeSet::new())?));
            }
        }
        drop(reader);
        Ok(Some(IndexHits { set, segments }))
    }
}

/// The searches for some documents of one segment with columns.
pub(crate) struct SegmentSearches<'s, 'a> {
    searches: &'s ColumnSearches<'a>,
    stored: &'s StoredSegment<'s>,
    /// Those that will be evaluated, in ascending order.
    documents: &'s [u32],
    names: OnceCell<Option<Arc<[DocumentName]>>>,
}

/// The nodes at a path, as a condition without values.
fn nodes_at(path: &SearchedPath, search: &ColumnSearch) -> Option<Condition> {
    let (name, parents) = path.names.split_first()?;
    Some(Condition {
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
        compared_as: compared_words(&search.words)?,
        values: Vec::new(),
    })
}

/// A text of a segment, with its hit if it has any of the phrases.
struct Text<'t> {
    table: &'t TextTable,
    hits: &'t TextHits,
    number: u32,
    hit: Option<&'t TextHit>,
}

impl Text<'_> {
    fn add_to(&self, matches: &mut TextMatches, document: u32, search: &ColumnSearch) {
        let length = self.table.length(self.number);
        let counts = || self.hit.into_iter().flat_map(|hit| self.hits.counts(hit));
        let score = search.bm25.as_ref().map_or(0.0, |bm25| bm25.score_of(counts(), length as usize));
        let score = if search.used_for == SearchUse::Relevance { normalized(score) } else { score };
        let first_phrase = matches.phrases.len() as u32;
        if search.used_for == SearchUse::Statistics {
            matches.phrases.extend(counts().map(|(phrase, _)| phrase as u32));
        }
        let (ordinal, phrases) =
            (self.table.ordinals[self.number as usize], first_phrase..matches.phrases.len() as u32);
        matches.found.push(TextMatch { document, ordinal, score, length, phrases });
    }
}

impl<'s, 'a> SegmentSearches<'s, 'a> {
    pub(crate) const fn new(
        searches: &'s ColumnSearches<'a>,
        stored: &'s StoredSegment<'s>,
        documents: &'s [u32],
    ) -> Self {
        Self { searches, stored, documents, names: OnceCell::new() }
    }

    fn translate(&self, index: &IndexHits<'_>, search: &ColumnSearch, path: &SearchedPath) -> Result<TextMatches> {
        let mut matches = TextMatches { unknown: self.stored.numbers(&index.set.stale)?, ..TextMatches::default() };
        for (place, hits, removed) in &index.segments {
            let indexed =
                StoredSegment { reader: self.stored.reader, set: &index.set, listed: &index.set.segments[*place] };
            let pairs = indexed.pairs_with(self.stored)?;
            if pairs.all.is_empty() {
                continue;
            }
            let table = &*indexed.table()?;
            let Some(path) = table.find_path(path) else { continue };
            if search.used_for != SearchUse::Statistics {
                matches.found.reserve(hits.all.len().min(self.documents.len()));
                let add = |hit: &TextHit, document: u32| {
                    let counts = hit.is_match || search.used_for == SearchUse::Bm25;
                    if counts && table.path_of(hit.text) == path && !removed.contains(hit.document) {
                        Text { table, hits, number: hit.text, hit: Some(hit) }.add_to(&mut matches, document, search);
                    }
                };
                pairs.each_of(&hits.all, |hit| hit.document, add);
                continue;
            }
            let mut rest = &hits.all[..];
            each_equal(
                &pairs.all,
                self.documents,
                |pair, document| pair.in_columns.cmp(document),
                |pair, _| {
                    let is_wanted = |text: &u32| table.path_of(*text) == path && !removed.contains(pair.in_index);
                    for number in table.texts_of(pair.in_index).filter(is_wanted) {
                        rest = &rest[gallop(rest, |hit| hit.text < number)..];
                        let hit = rest.first().filter(|hit| hit.text == number);
                        Text { table, hits, number, hit }.add_to(&mut matches, pair.in_columns, search);
                    }
                },
            );
        }
        Ok(matches)
    }
}

impl DocumentSource for SegmentSearches<'_, '_> {
    fn matches(&self, number: usize, path: &SearchedPath) -> Option<TextMatches> {
        let ColumnSearches { run, plan, bound, known, used, .. } = self.searches;
        let search = bound.get_or_init(|| plan.bind_searches(&run.context(&[])))[number].as_ref()?;
        let nodes = nodes_at(path, search)?;
        let mut indexes = run.invocation.indexes.iter().filter(|index| index.definition.has_word_positions());
        let (index, terms) = indexes.find_map(|index| Some((index, Terms::new(index, &search.words, &nodes)?)))?;
        let find = || self.searches.search(index, &terms, search.used_for).ok().flatten().map(Rc::new);
        let hits = known.borrow_mut().entry((number, index.key)).or_insert_with(find).clone()?;
        let matches = self.translate(&hits, search, path).ok()?;
        used.borrow_mut().insert(index.key);
        Some(matches)
    }

    fn name(&self, document: u32) -> Option<&str> {
        Some(self.names.get_or_init(|| self.stored.all_names().ok()).as_ref()?.get(document as usize)?.as_str())
    }
}
