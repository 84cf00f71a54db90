//! Answers a search from the segments of a text index: its statistics, the number of its hits, and the best of them.
//!
//! Only the positions of the search's own terms are read. Texts are counted and scored by their numbers, and documents are
//! named only when they are wanted.

use super::segments::SegmentSet;
use super::stored_segment::StoredSegment;
use crate::cache::segments::cached;
use crate::cache::selections::TextHits;
use crate::cache::word_positions::{Hit, subject_among};
use crate::error::{Result, failed};
use crate::shard_run::ShardRun;
use fixedbitset::FixedBitSet;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_store::segments::manifest::Segment;
use phoenixmldb_store::segments::reader::{SegmentReader, StoredDocument};
use phoenixmldb_store::{KvError, posting};
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::field_path::FieldPath;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::text_search::{BoundSearch, Goal, Subject, TextSearch};
use phoenixmldb_xquery::fulltext::inverted::{Positions, WordQuery};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;

/// A search, with each of its terms and how a text index spells it.
pub(super) struct Terms<'a> {
    words: Arc<WordQuery>,
    spellings: Vec<(&'a str, String)>,
}

impl<'a> Terms<'a> {
    /// `None` unless the index has all terms for all nodes of the condition, whose values are ignored.
    pub(super) fn new(index: &DeclaredIndex, words: &'a WordQuery, nodes: &Condition) -> Option<Self> {
        let spelled = |term: &'a str| {
            let values = vec![ValueRange::Texts(Some(term.to_owned()), Some(term.to_owned()))];
            let (_, mut ranges) =
                indexed_conditions(from_ref(index), &[Condition { values, ..nodes.clone() }]).pop()?;
            let ValueRange::Texts(Some(stored), _) = ranges.pop()? else { return None };
            posting::is_stored_whole(&stored).then_some((term, stored))
        };
        let spellings: Vec<_> = words.terms().into_iter().map(spelled).collect::<Option<_>>()?;
        (!spellings.is_empty()).then(|| Self { words: Arc::new(words.clone()), spellings })
    }

    fn search(&self, stored: &StoredSegment<'_>, reader: &mut SegmentReader<'_>) -> Result<TextHits> {
        let mut lists = Vec::new();
        for (term, spelling) in &self.spellings {
            lists.push(((*term).to_owned(), reader.occurrences(stored.listed, spelling..=spelling).map_err(failed)?));
        }
        let mut hits = TextHits::default();
        let Some(last) = lists.iter().filter_map(|(_, words)| words.last().copied()).max() else { return Ok(hits) };
        let table = stored.table()?;
        if table.starts.last().is_none_or(|words| last >= *words) {
            return Err(failed(KvError::damaged("text index", "a word is outside of all texts")));
        }
        let positions = Positions::new(lists, table.starts.clone());
        positions.each_candidate(&self.words, &mut |found| hits.push(&found, table.texts.document_of(found.text)));
        Ok(hits)
    }

    /// The statistics, the total, the facets and the page of a search are separate fragments, which share these.
    pub(super) fn hits(&self, stored: &StoredSegment<'_>, reader: &mut SegmentReader<'_>) -> Result<Arc<TextHits>> {
        cached(&stored.reader.caches.selections.searches, (stored.key(), self.words.clone()), || {
            let hits = self.search(stored, reader)?;
            let bytes = hits.heap_bytes() + self.words.heap_bytes();
            Ok((Arc::new(hits), bytes))
        })
    }
}

/// A search whose fields and terms are all in one text index.
pub(crate) struct IndexedSearch<'a> {
    pub(crate) search: &'a TextSearch,
    pub(crate) bound: &'a BoundSearch,
    pub(crate) index: &'a DeclaredIndex,
    path: &'a FieldPath,
    terms: Terms<'a>,
}

impl<'a> IndexedSearch<'a> {
    pub(crate) fn look_up(run: &ShardRun<'a>) -> Option<Self> {
        let fragment = run.fragment;
        let is_usable = !fragment.plan.without_indexes && !run.reader.has_folder() && run.request().joined.is_empty();
        let search = fragment.plan.text_search.as_ref().filter(|_| is_usable)?;
        let path = search.field_path.as_ref()?;
        run.invocation.indexes.iter().filter(|index| index.definition.has_word_positions()).find_map(|index| {
            let bound = fragment.bound_search.get_or_init(|| search.bind(&run.context(&[]))).as_ref()?;
            let terms = Terms::new(index, &bound.words, &search.field_condition(bound)?)?;
            Some(Self { search, bound, index, path, terms })
        })
    }
}

/// A field that matches.
struct Match {
    document: u32,
    /// Its place among the texts of its document.
    text: u32,
    score: f64,
}

fn by_document(matches: &[Match]) -> impl Iterator<Item = &[Match]> {
    matches.chunk_by(|one, other| one.document == other.document)
}

fn best_score(matches: &[Match]) -> f64 {
    matches.iter().map(|found| found.score).fold(0.0, f64::max)
}

/// What a search has found in the current documents of the segments.
pub(crate) struct StoredMatches<'a> {
    index: &'a SegmentSet<'a>,
    subject: Subject,
    /// In the order of the texts. Empty if the search asks for statistics.
    segments: Vec<(StoredSegment<'a>, Vec<Match>)>,
    /// Only if the search asks for them.
    pub(crate) statistics: Statistics,
}

impl<'a> StoredMatches<'a> {
    pub(crate) fn find(run: &ShardRun<'a>, index: &'a SegmentSet<'a>, wanted: &IndexedSearch<'_>) -> Result<Self> {
        let mut this =
            Self { index, subject: wanted.search.subject, segments: Vec::new(), statistics: Statistics::default() };
        let mut reader = index.reader();
        for stored in index.all(run.reader) {
            run.task.checkpoint()?;
            this.search(&mut reader, stored, wanted)?;
        }
        Ok(this)
    }

    fn search(
        &mut self,
        reader: &mut SegmentReader<'_>,
        stored: StoredSegment<'a>,
        wanted: &IndexedSearch<'_>,
    ) -> Result<()> {
        let is_statistics = matches!(wanted.search.goal, Goal::Statistics);
        let hits = wanted.terms.hits(&stored, reader)?;
        if hits.all.is_empty() && !is_statistics {
            return Ok(());
        }
        let table = stored.table()?;
        let removed = stored.excluded(&self.index.stale)?;
        let selected = table.selected_paths(wanted.path);
        let fields = hits.all.iter().filter(|hit| selected[table.path_of(hit.text)] && !removed.contains(hit.document));
        if !is_statistics {
            let found = fields.filter(|hit| hit.is_match).map(|hit| Match {
                document: hit.document,
                text: hit.text - table.texts_of(hit.document).start,
                score: wanted.search.score(wanted.bound, hits.counts(hit), table.length(hit.text) as usize),
            });
            self.segments.push((stored, found.collect()));
            return Ok(());
        }
        fields.for_each(|hit| self.statistics.add_phrases(hits.counts(hit).map(|(phrase, _)| phrase)));
        for ((texts, words), _) in table.totals.iter().zip(&selected).filter(|(_, is_field)| **is_field) {
            self.statistics.texts += texts;
            self.statistics.words += words;
        }
        for text in removed
            .members()
            .flat_map(|document| table.texts_of(document))
            .filter(|text| selected[table.path_of(*text)])
        {
            self.statistics.texts -= 1;
            self.statistics.words -= u64::from(table.length(text));
        }
        Ok(())
    }

    /// The documents of a segment with columns that have a match, or of which the index knows nothing.
    pub(crate) fn documents_in(&self, columns: &StoredSegment<'_>) -> Result<FixedBitSet> {
        let mut documents = FixedBitSet::with_capacity(columns.listed.documents as usize);
        documents.extend(columns.numbers(&self.index.stale)?.into_iter().map(|number| number as usize));
        for (stored, matches) in self.segments.iter().filter(|(_, matches)| !matches.is_empty()) {
            stored.pairs_with(columns)?.each_of(
                matches,
                |found| found.document,
                |_, number| documents.insert(number as usize),
            );
        }
        Ok(documents)
    }

    /// The same for documents that are not in the columns.
    pub(crate) fn documents_among(&self, names: &BTreeSet<DocumentName>) -> Result<Vec<DocumentName>> {
        let mut is_found = Vec::from_iter(names.iter().map(|name| self.index.stale.contains(name)));
        let mut reader = self.index.reader();
        for (stored, matches) in self.segments.iter().filter(|(_, matches)| !matches.is_empty()) {
            let check = |place: usize, number: u32| {
                is_found[place] |= matches.binary_search_by_key(&number, |found| found.document).is_ok()
            };
            reader.find(stored.listed, names, check).map_err(failed)?;
        }
        Ok(names.iter().zip(is_found).filter(|(_, is_found)| *is_found).map(|(name, _)| name.clone()).collect())
    }

    /// The number of fields that match.
    pub(crate) fn fields(&self) -> usize {
        self.segments.iter().map(|(_, matches)| matches.len()).sum()
    }

    /// Visits some documents of a segment, with the subject and the score of each of their matches.
    fn each_document(
        &self,
        reader: &mut SegmentReader<'_>,
        segment: &Segment,
        documents: &[&[Match]],
        mut visit: impl FnMut(&StoredDocument<'_>, Vec<(u32, f64)>) -> std::result::Result<(), KvError>,
    ) -> Result<()> {
        let numbers: Vec<u32> = documents.iter().map(|matches| matches[0].document).collect();
        let mut documents = documents.iter();
        let visited = reader.each_document(segment, &numbers, |document| {
            let ancestries = document.ancestries()?;
            let subject =
                |found: &Match| Some((subject_among(ancestries.get(found.text as usize)?, self.subject)?, found.score));
            visit(document, documents.next().into_iter().copied().flatten().filter_map(subject).collect())
        });
        visited.map_err(failed)
    }

    /// The number of hits. Only several matches in one document can share their subject.
    pub(crate) fn count(&self) -> Result<usize> {
        let mut count = self.fields();
        if self.subject == Subject::Above(0) {
            return Ok(count);
        }
        let mut reader = self.index.reader();
        for (StoredSegment { listed: segment, .. }, matches) in &self.segments {
            let several: Vec<&[Match]> = by_document(matches).filter(|matches| matches.len() > 1).collect();
            self.each_document(&mut reader, segment, &several, |_, mut subjects| {
                subjects.sort_unstable_by_key(|(row, _)| *row);
                count -= subjects.windows(2).filter(|pair| pair[0].0 == pair[1].0).count();
                Ok(())
            })?;
        }
        Ok(count)
    }

    /// Adds at least the first `wanted` hits in the order of their scores and then of their documents, unsorted and once for
    /// each field. Returns whether these are all.
    pub(crate) fn add_best(&self, wanted: usize, hits: &mut Vec<Hit<'_>>) -> Result<bool> {
        let mut scores: Vec<f64> = self.segments.iter().flat_map(|(_, all)| by_document(all).map(best_score)).collect();
        let is_complete = scores.len() <= wanted;
        let least =
            if is_complete { 0.0 } else { *scores.select_nth_unstable_by(wanted, |one, other| other.total_cmp(one)).1 };
        let mut reader = self.index.reader();
        for (StoredSegment { listed: segment, .. }, matches) in &self.segments {
            let mut documents: Vec<&[Match]> =
                by_document(matches).filter(|matches| best_score(matches) >= least).collect();
            if documents.len() > wanted {
                // The sort is stable, and a segment has its documents in name order.
                documents.sort_by(|one, other| best_score(other).total_cmp(&best_score(one)));
                documents.truncate(wanted);
                documents.sort_unstable_by_key(|matches| matches[0].document);
            }
            self.each_document(&mut reader, segment, &documents, |document, subjects| {
                let name = document.name()?;
                hits.extend(subjects.into_iter().map(|(row, score)| Hit {
                    document: Cow::Owned(name.clone()),
                    row,
                    score,
                }));
                Ok(())
            })?;
        }
        Ok(is_complete)
    }
}
