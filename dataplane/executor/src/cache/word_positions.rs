//! Caches where each word occurs in the searched nodes of a container, its *fields*, with their lengths.
//!
//! The positions consist of immutable segments. A changed document is marked as replaced in its segment and goes into
//! a new one, together with the documents of the small segments before it. So there are logarithmically many segments,
//! and a document is read again logarithmically often.

use super::container::HeapSize;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::Node;
use phoenixmldb_xquery::distribute::text_search::Subject;
use phoenixmldb_xquery::fulltext::inverted::{Positions, PositionsBuilder, WordQuery};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use phoenixmldb_xquery::fulltext::words::Form;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct PositionsKey {
    /// Identifies the path to the fields.
    pub(crate) path: String,
    pub(crate) form: Form,
}

impl HeapSize for PositionsKey {
    fn heap_bytes(&self) -> usize {
        self.path.len()
    }
}

pub(crate) enum PositionsEntry {
    Complete(WordPositions),
    TooLarge,
}

impl HeapSize for PositionsEntry {
    fn heap_bytes(&self) -> usize {
        match self {
            Self::Complete(positions) => positions.bytes(),
            Self::TooLarge => 0,
        }
    }
}

struct Field {
    /// An index into the segment's documents.
    document: usize,
    /// Where its ancestry ends. It begins where that of the field before ends.
    ancestry_end: usize,
}

/// The documents of a segment, and their fields in document order.
#[derive(Default)]
struct Fields {
    /// Sorted. Documents without fields are left out.
    documents: Vec<DocumentName>,
    all: Vec<Field>,
    /// For each field, the rows of the nodes from the document node down to the field itself.
    ancestries: Vec<u32>,
    name_bytes: usize,
}

impl Fields {
    fn bytes(&self) -> usize {
        self.name_bytes
            + self.documents.capacity() * (size_of::<DocumentName>() + size_of::<bool>())
            + self.all.capacity() * size_of::<Field>()
            + self.ancestries.capacity() * size_of::<u32>()
    }

    fn subject_of(&self, field: usize, subject: Subject) -> Option<u32> {
        let start = field.checked_sub(1).map_or(0, |before| self.all[before].ancestry_end);
        subject_among(&self.ancestries[start..self.all[field].ancestry_end], subject)
    }
}

/// The row of a field's subject, given the rows from the document node down to the field.
pub(crate) fn subject_among(ancestry: &[u32], subject: Subject) -> Option<u32> {
    match subject {
        Subject::Above(levels) => ancestry.iter().rev().nth(levels).copied(),
        Subject::AtDepth(depth) => ancestry.get(depth).copied(),
    }
}

pub(crate) struct Segment {
    fields: Fields,
    positions: Positions,
    bytes: usize,
}

pub(crate) struct SegmentBuilder {
    fields: Fields,
    positions: PositionsBuilder,
}

impl SegmentBuilder {
    pub(crate) fn new(form: Form) -> Self {
        Self { fields: Fields::default(), positions: PositionsBuilder::new(form) }
    }

    /// Adds a field. Documents come in name order. Returns false, and must not be finished, beyond `bytes_max`.
    pub(crate) fn add(&mut self, document: &DocumentName, field: &Node, bytes_max: usize) -> bool {
        let fields = &mut self.fields;
        if fields.documents.last() != Some(document) {
            fields.name_bytes += document.as_str().len();
            fields.documents.push(document.clone());
        }
        let start = fields.ancestries.len();
        fields.ancestries.extend(std::iter::successors(Some(field.clone()), Node::parent).map(|node| node.pre));
        fields.ancestries[start..].reverse();
        fields.all.push(Field { document: fields.documents.len() - 1, ancestry_end: fields.ancestries.len() });
        bytes_max.checked_sub(fields.bytes()).is_some_and(|room_bytes| self.positions.add(field, room_bytes))
    }

    pub(crate) fn finish(self) -> Segment {
        let positions = self.positions.finish();
        Segment { bytes: self.fields.bytes() + positions.bytes(), fields: self.fields, positions }
    }
}

/// A segment as of some timestamp.
#[derive(Clone)]
struct Part {
    segment: Arc<Segment>,
    /// For each document, whether the segment still has its current version.
    is_current: Vec<bool>,
    /// The number of current fields, and of their words.
    texts: u64,
    words: u64,
}

impl Part {
    fn new(segment: Arc<Segment>, is_current: Vec<bool>) -> Self {
        let mut texts = 0;
        let mut words = 0;
        for (index, _) in segment.fields.all.iter().enumerate().filter(|(_, field)| is_current[field.document]) {
            texts += 1;
            words += segment.positions.length(index) as u64;
        }
        Self { segment, is_current, texts, words }
    }

    fn without(&self, changed: &BTreeSet<DocumentName>) -> Self {
        let documents = &self.segment.fields.documents;
        let mut is_current = self.is_current.clone();
        for index in changed.iter().filter_map(|name| documents.binary_search(name).ok()) {
            is_current[index] = false;
        }
        if is_current == self.is_current { self.clone() } else { Self::new(self.segment.clone(), is_current) }
    }

    fn current_documents(&self) -> impl Iterator<Item = &DocumentName> {
        let documents = self.segment.fields.documents.iter().zip(&self.is_current);
        documents.filter(|(_, is_current)| **is_current).map(|(name, _)| name)
    }
}

/// A subject with a field that matches.
pub(crate) struct Hit<'a> {
    pub(crate) document: Cow<'a, DocumentName>,
    /// The subject's row in the tree of its document.
    pub(crate) row: u32,
    /// The best score among its matching fields.
    pub(crate) score: f64,
}

#[derive(Default)]
pub(crate) struct WordPositions {
    /// Ordered from old to new, because merging starts with the small, recent ones.
    parts: Vec<Part>,
}

impl WordPositions {
    /// The segments to keep after some documents have changed. Adds the documents of the others to `changed`, so that
    /// it names the content of the next segment.
    pub(crate) fn without(&self, changed: &mut BTreeSet<DocumentName>) -> Self {
        let mut parts = Vec::new();
        for part in self.parts.iter().rev() {
            let part = part.without(changed);
            let current = part.current_documents().count();
            if current <= changed.len() || 2 * current <= part.is_current.len() {
                changed.extend(part.current_documents().cloned());
            } else {
                parts.push(part);
            }
        }
        parts.reverse();
        Self { parts }
    }

    pub(crate) fn push(&mut self, segment: Segment) {
        let is_current = vec![true; segment.fields.documents.len()];
        self.parts.push(Part::new(Arc::new(segment), is_current));
    }

    pub(crate) fn bytes(&self) -> usize {
        self.parts.iter().map(|part| part.segment.bytes).sum()
    }

    pub(crate) fn statistics(&self, query: &WordQuery) -> Statistics {
        let mut statistics = Statistics::default();
        for part in &self.parts {
            statistics.texts += part.texts;
            statistics.words += part.words;
            part.segment.positions.each_candidate(query, &mut |found| {
                if part.is_current[part.segment.fields.all[found.text].document] {
                    statistics.add_phrases((0..found.counts.len()).filter(|phrase| found.counts[*phrase] > 0));
                }
            });
        }
        statistics
    }

    /// A hit for each field that matches, unsorted. `score` gets the counts of the phrases in a field, and its length.
    pub(crate) fn hits(
        &self,
        query: &WordQuery,
        subject: Subject,
        score: &dyn Fn(&[usize], usize) -> f64,
    ) -> Vec<Hit<'_>> {
        let mut hits = Vec::new();
        for part in &self.parts {
            let Segment { fields, positions, .. } = &*part.segment;
            positions.each_candidate(query, &mut |found| {
                let document = fields.all[found.text].document;
                if found.is_match
                    && part.is_current[document]
                    && let Some(row) = fields.subject_of(found.text, subject)
                {
                    let score = score(found.counts, positions.length(found.text));
                    hits.push(Hit { document: Cow::Borrowed(&fields.documents[document]), row, score });
                }
            });
        }
        hits
    }
}
