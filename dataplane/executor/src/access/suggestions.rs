//! Counts the documents that have each word with a prefix, from the terms of a text index.
//!
//! Only the occurrences in current documents count, so a word disappears with the last document that has it.

use super::segments::SegmentSet;
use super::stored_segment::StoredSegment;
use crate::error::{Result, failed, query_error};
use crate::shard_run::ShardRun;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_store::posting::is_stored_whole;
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::field_path::FieldPath;
use phoenixmldb_xquery::fulltext::inverted::gallop;
use phoenixmldb_xquery::fulltext::suggestions::WordCounts;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// Suggestions whose fields and words are all in one text index.
pub(crate) struct IndexedWords<'a> {
    pub(crate) index: DeclaredIndex,
    fields: &'a FieldPath,
    terms: RangeInclusive<String>,
}

impl<'a> IndexedWords<'a> {
    pub(crate) fn look_up(run: &ShardRun<'a>) -> Option<Self> {
        let wanted = run.fragment.plan.suggestions.as_ref().filter(|_| run.request().aggregate || run.is_estimate())?;
        let (index, mut ranges) =
            indexed_conditions(&run.invocation.indexes, &[wanted.bind(&run.context(&[]))?]).pop()?;
        let ValueRange::Texts(Some(first), Some(last)) = ranges.pop()? else { return None };
        is_stored_whole(&first).then_some(Self { index, fields: &wanted.field_path, terms: first..=last })
    }

    /// Adds the words of a segment. Returns its documents with a word that is too long to be stored whole.
    fn count_segment(&self, stored: &StoredSegment<'_>, counts: &mut WordCounts) -> Result<Vec<DocumentName>> {
        let (table, visible) = (stored.table()?, stored.visible()?);
        let selected = table.selected_paths(self.fields);
        let mut with_long_words = BTreeSet::new();
        let mut counted = Ok(());
        let visited =
            stored.set.reader().each_term(stored.listed, self.terms.start(), self.terms.end(), |term, words| {
                let (mut text, mut documents) = (0, Vec::new());
                for word in words {
                    text += gallop(&table.starts[text + 1..], |start| start <= word);
                    let is_field = table.texts.paths.get(text).is_some_and(|path| selected[*path as usize]);
                    let document = is_field.then(|| table.texts.document_of(text));
                    documents
                        .extend(document.filter(|it| documents.last() != Some(it) && visible.contains(*it as usize)));
                }
                if !is_stored_whole(term) {
                    with_long_words.extend(documents);
                } else if !documents.is_empty() && counted.is_ok() {
                    counted = counts.add(term, documents.len() as u64);
                }
            });
        visited.map_err(failed)?;
        counted.map_err(query_error)?;
        stored.names(&Vec::from_iter(with_long_words))
    }

    /// The counts of the indexed documents, and the names of all others. `None` if the index is too far behind.
    pub(crate) fn count(&self, run: &ShardRun<'_>) -> Result<Option<(WordCounts, Vec<DocumentName>)>> {
        let view = run.reader.view()?;
        let Some(mut set) = SegmentSet::of_index(run, &view, &self.index)? else { return Ok(None) };
        let mut unread = set.inexact().map_err(failed)?;
        // A second pass leaves out the documents that the first has found to have long words.
        let counts = loop {
            set.stale.extend(unread.drain(..));
            let mut counts = WordCounts::default();
            for stored in set.all(run.reader) {
                run.task.checkpoint()?;
                unread.extend(self.count_segment(&stored, &mut counts)?);
            }
            if unread.is_empty() {
                break counts;
            }
        };
        Ok(Some((counts, Vec::from_iter(set.stale))))
    }
}
