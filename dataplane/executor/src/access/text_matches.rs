//! Answers a search from the segments of a text index: its statistics, the number of its hits, and the best of them.
//!
//! Only the positions of the search's own terms are read. Texts are counted and scored by their numbers, and documents are
//! named only when they are wanted.

use super::segments::SegmentSet;
use crate::cache::word_positions::{Hit, subject_among};
use crate::error::{Result, failed};
use crate::shard_run::ShardRun;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_store::segments::manifest::Segment;
use phoenixmldb_store::segments::reader::{SegmentReader, StoredDocument};
use phoenixmldb_store::segments::texts::Texts;
use phoenixmldb_store::{KvError, posting};
use phoenixmldb_types::DeclaredIndex;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::field_path::FieldPath;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::text_search::{BoundSearch, Goal, Subject, TextSearch};
use phoenixmldb_xquery::fulltext::inverted::{Positions, WordQuery};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use std::borrow::Cow;
use std::slice::from_ref;

/// Each term of a search, and how a text index spells it.
pub(super) struct Terms<'a>(Vec<(&'a str, String)>);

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
        let terms: Vec<_> = words.terms().into_iter().map(spelled).collect::<Option<_>>()?;
        (!terms.is_empty()).then_some(Self(terms))
    }

    /// The texts of a segment, and the positions of the terms in them. `None` if no term occurs, unless it `needs_texts`.
    pub(super) fn read(
        &self,
        reader: &mut SegmentReader<'_>,
        segment: &Segment,
        needs_texts: bool,
    ) -> std::result::Result<Option<(Texts, Positions)>, KvError> {
        let mut lists = Vec::new();
        for (term, stored) in &self.0 {
            lists.push(((*term).to_owned(), reader.occurrences(segment, stored..=stored)?));
        }
        let last = lists.iter().filter_map(|(_, words)| words.last().copied()).max();
        if last.is_none() && !needs_texts {
            return Ok(None);
        }
        let mut texts = reader.texts(segment)?;
        if last >= Some(texts.words()) {
            return Err(KvError::damaged("text index", "a word is outside of all texts"));
        }
        let positions = Positions::new(lists, std::mem::take(&mut texts.starts));
        Ok(Some((texts, positions)))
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

    /// For each path of a segment, whether it leads to a field.
    fn selected_paths(&self, texts: &Texts) -> Vec<bool> {
        let mut progress = vec![self.path.at_document()];
        for step in &texts.steps {
            progress.push(self.path.at_child(progress[step.parent as usize], &step.name, step.is_attribute));
        }
        progress.into_iter().map(|progress| self.path.selects(progress)).collect()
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
    segments: Vec<(&'a Segment, Vec<Match>)>,
    /// Only if the search asks for them.
    pub(crate) statistics: Statistics,
}

impl<'a> StoredMatches<'a> {
    pub(crate) fn find(run: &ShardRun<'_>, index: &'a SegmentSet<'a>, wanted: &IndexedSearch<'_>) -> Result<Self> {
        let mut this =
            Self { index, subject: wanted.search.subject, segments: Vec::new(), statistics: Statistics::default() };
        let mut reader = index.reader();
        for segment in &index.segments {
            run.task.checkpoint()?;
            this.search(&mut reader, segment, wanted).map_err(failed)?;
        }
        Ok(this)
    }

    fn search(
        &mut self,
        reader: &mut SegmentReader<'_>,
        segment: &'a Segment,
        wanted: &IndexedSearch<'_>,
    ) -> std::result::Result<(), KvError> {
        let is_statistics = matches!(wanted.search.goal, Goal::Statistics);
        let Some((texts, positions)) = wanted.terms.read(reader, segment, is_statistics)? else { return Ok(()) };
        let removed = reader.removed(segment, &self.index.stale)?;
        let selected = wanted.selected_paths(&texts);
        let is_field = |text: usize| selected[texts.paths[text] as usize] && !removed.contains(texts.document_of(text));
        if is_statistics {
            for text in (0..texts.paths.len()).filter(|text| is_field(*text)) {
                self.statistics.texts += 1;
                self.statistics.words += positions.length(text) as u64;
            }
        }
        let mut matches = Vec::new();
        positions.each_candidate(&wanted.bound.words, &mut |found| match is_field(found.text) {
            true if is_statistics => self.statistics.add_occurrences(found.counts),
            true if found.is_match => {
                let document = texts.document_of(found.text);
                let score = wanted.search.score(wanted.bound, found.counts, positions.length(found.text));
                matches.push(Match { document, text: found.text as u32 - texts.first_texts[document as usize], score });
            }
            _ => {}
        });
        self.segments.push((segment, matches));
        Ok(())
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
        for (segment, matches) in &self.segments {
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
        for (segment, matches) in &self.segments {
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
