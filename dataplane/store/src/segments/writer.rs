//! Builds a segment in memory: documents in name order, their texts in document order, and the terms of each word.
//!
//! ```text
//!  block of terms      (term, length of the list, list) …     list: the distance from each occurrence to the next
//!  page of documents   (name, length of the rows, rows) …     rows: for each text, those of its ancestors and its own
//! ```

use super::keys::Part;
use super::texts::{PathStep, ROOT_PATH, Texts};
use crate::block;
use crate::codec::Writer;
use crate::limits::{PAGE_DOCUMENTS, TERM_BLOCK_BYTES};
use crate::posting::stored_text;
use hashbrown::HashMap;
use phoenixmldb_types::DocumentName;
use std::mem::take;

/// The term of a document whose words are unknown. Every search has to read it.
pub const ANY_TERM: &str = "";

/// The term of every document that has no positions. No word looks like this.
pub(super) const INEXACT_TERM: &str = "\0";

/// What a term costs besides its text, in bytes. It keeps a segment of unique terms within the memory of the others.
const TERM_BYTES: usize = 16;

/// A key within a segment, and its value.
pub type EncodedPart = (Vec<u8>, Vec<u8>);

#[derive(Default)]
struct Occurrences {
    last: u32,
    distances: Writer,
}

#[derive(Default)]
pub struct SegmentWriter {
    terms: HashMap<Box<str>, Occurrences>,
    path_numbers: HashMap<PathStep, u32>,
    texts: Texts,
    /// Each document with the encoded rows of its texts.
    documents: Vec<(DocumentName, Writer)>,
    vectors: Vec<u8>,
    word: u32,
    pub(super) inexact: u32,
    bytes: usize,
}

impl SegmentWriter {
    /// Roughly the size of the segment so far.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    #[must_use]
    pub const fn documents(&self) -> u32 {
        self.documents.len() as u32
    }

    pub fn names(&self) -> impl Iterator<Item = &DocumentName> {
        self.documents.iter().map(|(name, _)| name)
    }

    #[must_use]
    pub const fn inexact(&self) -> u32 {
        self.inexact
    }

    /// The number of a path.
    pub fn path(&mut self, step: PathStep) -> u32 {
        *self.path_numbers.entry(step).or_insert_with_key(|step| {
            self.bytes += step.name.local.len() + TERM_BYTES;
            self.texts.steps.push(step.clone());
            self.texts.steps.len() as u32
        })
    }

    /// `rows` lead from the document node down to the text's node, and so ascend.
    pub fn begin_text(&mut self, document: &DocumentName, path: u32, rows: &[u32]) {
        if self.documents.last().is_none_or(|(last, _)| last != document) {
            self.bytes += document.as_str().len();
            self.documents.push((document.clone(), Writer::new()));
            self.texts.first_texts.push(self.texts.paths.len() as u32);
        }
        if let Some((_, encoded)) = self.documents.last_mut() {
            let distances = rows.iter().scan(0, |last, row| Some(u64::from(row - std::mem::replace(last, *row))));
            *encoded = distances.fold(take(encoded).varint(rows.len() as u64), Writer::varint);
        }
        self.bytes += rows.len() + 2;
        self.texts.paths.push(path);
        self.texts.starts.push(self.word);
    }

    /// Adds a term of the current word.
    pub fn add_term(&mut self, term: &str) {
        let term = stored_text(term);
        let list = match self.terms.get_mut(term) {
            Some(list) if list.last == self.word => return,
            Some(list) => list,
            None => {
                self.bytes += term.len() + TERM_BYTES;
                self.terms.entry(term.into()).or_default()
            }
        };
        let before = list.distances.len();
        list.distances = take(&mut list.distances).varint((self.word - list.last).into());
        list.last = self.word;
        self.bytes += list.distances.len() - before;
    }

    /// Adds the row of the current text. Either all texts of a segment have one, of the same size, or none has.
    pub fn add_vector(&mut self, row: &[u8]) {
        self.bytes += row.len();
        self.vectors.extend_from_slice(row);
    }

    pub const fn end_word(&mut self) {
        self.word += 1;
    }

    /// Adds a document of which only the terms are known.
    pub fn add_inexact(&mut self, document: &DocumentName, terms: impl Iterator<Item = String>) {
        self.inexact += 1;
        self.begin_text(document, ROOT_PATH, &[]);
        self.add_term(INEXACT_TERM);
        terms.for_each(|term| self.add_term(&term));
        self.end_word();
    }

    #[must_use]
    pub fn finish(mut self) -> Vec<EncodedPart> {
        self.texts.starts.push(self.word);
        let mut parts = vec![(Part::Texts.key(&[]), self.texts.encode())];
        parts.extend(document_parts(&self.documents));
        parts.extend((!self.vectors.is_empty()).then(|| (Part::Vectors.key(&[]), block::encode(&self.vectors))));
        let mut terms: Vec<(Box<str>, Occurrences)> = self.terms.into_iter().collect();
        terms.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        let mut entries = Writer::new();
        for (place, (term, list)) in terms.iter().enumerate() {
            entries = entries.bytes(term.as_bytes()).bytes(list.distances.as_bytes());
            // A long list gets a block of its own, so that its rare neighbors are read without it.
            if terms.get(place + 1).is_none_or(|(_, next)| entries.len() + next.distances.len() >= TERM_BLOCK_BYTES) {
                parts.push((Part::Terms.key(term.as_bytes()), block::encode(take(&mut entries).as_bytes())));
            }
        }
        parts
    }
}

/// The pages of documents, and their directory.
pub(super) fn document_parts(documents: &[(DocumentName, Writer)]) -> Vec<EncodedPart> {
    let mut parts = Vec::new();
    let mut directory = Writer::new();
    for (number, page) in (0_u32..).zip(documents.chunks(PAGE_DOCUMENTS)) {
        directory = directory.bytes(page[page.len() - 1].0.as_str().as_bytes());
        let add = |page: Writer, (name, rows): &(DocumentName, Writer)| {
            page.bytes(name.as_str().as_bytes()).bytes(rows.as_bytes())
        };
        let page = page.iter().fold(Writer::new(), add);
        parts.push((Part::Documents.key(&number.to_be_bytes()), block::encode(page.as_bytes())));
    }
    parts.push((Part::Directory.key(&[]), block::encode(directory.as_bytes())));
    parts
}
