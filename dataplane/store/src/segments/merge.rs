//! Copies documents from a segment of a text index into a new one, which is much cheaper than tokenizing them again.

use super::manifest::Segment;
use super::reader::SegmentReader;
use super::texts::{PathStep, ROOT_PATH, Texts};
use super::writer::{INEXACT_TERM, SegmentWriter};
use crate::kv::KvError;
use bytes::Bytes;
use phoenixmldb_types::DocumentName;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Occurrence {
    word: u32,
    term: u32,
}

/// A segment with its terms in the order of their words.
pub struct MergeSource {
    texts: Texts,
    ancestries: Vec<Vec<u32>>,
    terms: Vec<Box<str>>,
    occurrences: Vec<Occurrence>,
    vectors: Bytes,
    row_bytes: usize,
    /// For each path, its number in the new segment once that has it.
    paths: Vec<Option<u32>>,
}

impl MergeSource {
    /// `row_bytes` is the size of each vector, and zero for a text index.
    pub fn read(reader: &mut SegmentReader<'_>, segment: &Segment, row_bytes: usize) -> Result<Self, KvError> {
        let texts = reader.texts(segment)?;
        let vectors =
            if row_bytes > 0 { reader.vectors(segment, texts.paths.len() * row_bytes)? } else { Bytes::new() };
        let mut ancestries = Vec::new();
        reader.each_document(segment, &Vec::from_iter(0..segment.documents), |document| {
            document.ancestries().map(|all| ancestries.extend(all))
        })?;
        if ancestries.len() != texts.paths.len() || texts.first_texts.len() != segment.documents as usize {
            return Err(KvError::damaged("text index", "the documents do not match their texts"));
        }
        let mut terms: Vec<Box<str>> = Vec::new();
        let mut occurrences = Vec::new();
        // No term is greater.
        reader.each_term(segment, "", &char::MAX.to_string(), |term, words| {
            occurrences.extend(words.iter().map(|&word| Occurrence { word, term: terms.len() as u32 }));
            terms.push(term.into());
        })?;
        occurrences.sort_unstable();
        let mut paths = vec![None; texts.steps.len() + 1];
        paths[ROOT_PATH as usize] = Some(ROOT_PATH);
        Ok(Self { texts, ancestries, terms, occurrences, vectors, row_bytes, paths })
    }

    /// Paths that only removed documents have are left behind.
    fn copy_path(&mut self, mut path: u32, writer: &mut SegmentWriter) -> u32 {
        let mut missing = Vec::new();
        let mut copied = loop {
            if let Some(known) = self.paths[path as usize] {
                break known;
            }
            missing.push(path as usize);
            path = self.texts.steps[path as usize - 1].parent;
        };
        for path in missing.into_iter().rev() {
            copied = writer.path(PathStep { parent: copied, ..self.texts.steps[path - 1].clone() });
            self.paths[path] = Some(copied);
        }
        copied
    }

    /// All documents have to go to the same writer.
    pub fn copy(&mut self, document: u32, name: &DocumentName, writer: &mut SegmentWriter) {
        let first_text = |document: u32| {
            self.texts.first_texts.get(document as usize).map_or(self.texts.paths.len(), |first| *first as usize)
        };
        for text in first_text(document)..first_text(document + 1) {
            let path = self.copy_path(self.texts.paths[text], writer);
            writer.begin_text(name, path, &self.ancestries[text]);
            writer.add_vector(&self.vectors[text * self.row_bytes..][..self.row_bytes]);
            let words = self.texts.starts[text]..self.texts.starts[text + 1];
            let mut rest =
                self.occurrences[self.occurrences.partition_point(|one| one.word < words.start)..].iter().peekable();
            for word in words {
                while let Some(one) = rest.next_if(|one| one.word == word) {
                    let term = &*self.terms[one.term as usize];
                    writer.inexact += u32::from(term == INEXACT_TERM);
                    writer.add_term(term);
                }
                writer.end_word();
            }
        }
    }
}
