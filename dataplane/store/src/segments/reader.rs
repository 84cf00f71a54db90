//! Reads the segments of a text index, and only the parts that a search needs.

use super::journal::parse_name;
use super::keys::{IndexKeys, Part};
use super::manifest::{Manifest, Segment, read_u32};
use super::texts::{DocumentSet, Texts};
use super::writer::{ANY_TERM, INEXACT_TERM};
use crate::block;
use crate::codec::Reader;
use crate::kv::{Caching, Cf, Cursor, KvError, Snapshot};
use crate::limits::PAGE_DOCUMENTS;
use bytes::Bytes;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// A document of a segment.
pub struct StoredDocument<'a> {
    name: &'a [u8],
    rows: &'a [u8],
}

impl StoredDocument<'_> {
    pub fn name(&self) -> Result<DocumentName, KvError> {
        parse_name(self.name)
    }

    /// For each of its texts, the rows from the document node down to the text's node.
    pub fn ancestries(&self) -> Result<Vec<Vec<u32>>, KvError> {
        let mut reader = Reader::new("text index", self.rows);
        let mut all = Vec::new();
        while !reader.is_empty() {
            let mut row: u32 = 0;
            let mut rows = Vec::new();
            for _ in 0..reader.length()? {
                row = row.saturating_add(read_u32(&mut reader)?);
                rows.push(row);
            }
            all.push(rows);
        }
        Ok(all)
    }
}

fn documents_in(page: &[u8]) -> Result<Vec<StoredDocument<'_>>, KvError> {
    let mut reader = block::decode(page)?;
    let mut documents = Vec::with_capacity(PAGE_DOCUMENTS);
    while !reader.is_empty() {
        documents.push(StoredDocument { name: reader.bytes()?, rows: reader.bytes()? });
    }
    Ok(documents)
}

pub struct SegmentReader<'a> {
    keys: &'a IndexKeys,
    snapshot: &'a dyn Snapshot,
    /// Only terms need it. Other parts are looked up, because a seek visits every file that steady writes have left.
    terms: Option<Box<dyn Cursor + 'a>>,
}

impl<'a> SegmentReader<'a> {
    #[must_use]
    pub fn new(snapshot: &'a dyn Snapshot, keys: &'a IndexKeys) -> Self {
        Self { keys, snapshot, terms: None }
    }

    fn part(&self, segment: &Segment, part: Part, rest: &[u8]) -> Result<Bytes, KvError> {
        let found = self.snapshot.get(Cf::Index, &self.keys.part(segment.id, &part.key(rest)))?;
        found.ok_or_else(|| KvError::damaged("text index", "a part of a segment is missing"))
    }

    pub fn texts(&mut self, segment: &Segment) -> Result<Texts, KvError> {
        Texts::decode(&self.part(segment, Part::Texts, &[])?)
    }

    /// The numbers of the words that have one of these terms. They ascend for each term.
    pub fn occurrences(&mut self, segment: &Segment, terms: RangeInclusive<&str>) -> Result<Vec<u32>, KvError> {
        let mut words = Vec::new();
        self.each_term(segment, terms.start(), terms.end(), |_, of_term| words.extend_from_slice(of_term))?;
        Ok(words)
    }

    /// The rows of a vector index, which take this many bytes.
    pub fn vectors(&self, segment: &Segment, bytes: usize) -> Result<Bytes, KvError> {
        let stored = self.part(segment, Part::Vectors, &[])?;
        let rows = Some(stored.slice_ref(block::decode(&stored)?.rest())).filter(|rows| rows.len() == bytes);
        rows.ok_or_else(|| KvError::damaged("vector index", "the rows do not match their nodes"))
    }

    /// Visits the terms from `first` to `last`, each with the ascending numbers of its words.
    pub fn each_term(
        &mut self,
        segment: &Segment,
        first: &str,
        last: &str,
        mut visit: impl FnMut(&str, &[u32]),
    ) -> Result<(), KvError> {
        let (first, last) = (first.as_bytes(), last.as_bytes());
        let mut words = Vec::new();
        let blocks = self.keys.part(segment.id, &Part::Terms.key(&[]));
        let cursor =
            self.terms.get_or_insert_with(|| self.snapshot.cursor(Cf::Index, self.keys.all_segments(), Caching::Keep));
        cursor.seek(&[&blocks, first].concat());
        while let Some((_, entries)) = cursor.entry()?.filter(|(key, _)| key.starts_with(&blocks)) {
            let mut entries = block::decode(entries)?;
            while !entries.is_empty() {
                let term = entries.bytes()?;
                let mut list = Reader::new("text index", entries.bytes()?);
                if (first..=last).contains(&term) {
                    let mut word: u32 = 0;
                    words.clear();
                    while !list.is_empty() {
                        word = word.saturating_add(read_u32(&mut list)?);
                        words.push(word);
                    }
                    visit(&String::from_utf8_lossy(term), &words);
                }
                if term >= last {
                    return Ok(());
                }
            }
            cursor.advance();
        }
        Ok(())
    }

    /// The documents that have a term in one of these ranges, and are not removed.
    pub fn documents_with(
        &mut self,
        segment: &Segment,
        ranges: &[RangeInclusive<&str>],
    ) -> Result<DocumentSet, KvError> {
        let mut documents = DocumentSet::default();
        let mut table = None;
        for terms in ranges {
            let words = self.occurrences(segment, terms.clone())?;
            if table.is_none() && !words.is_empty() {
                table = Some((self.texts(segment)?, self.removed(segment, &BTreeSet::new())?));
            }
            let Some((texts, removed)) = &table else { continue };
            let found = words.into_iter().map(|word| texts.document_of(texts.text_of(word)));
            found.filter(|document| !removed.contains(*document)).for_each(|document| documents.insert(document));
        }
        Ok(documents)
    }

    /// The current documents without positions.
    pub fn inexact(&mut self, segment: &Segment) -> Result<Vec<DocumentName>, KvError> {
        let documents = self.documents_with(segment, &[INEXACT_TERM..=INEXACT_TERM])?;
        self.names(segment, &Vec::from_iter(documents.members()))
    }

    /// Visits the documents with these ascending numbers.
    pub fn each_document(
        &mut self,
        segment: &Segment,
        numbers: &[u32],
        mut visit: impl FnMut(&StoredDocument<'_>) -> Result<(), KvError>,
    ) -> Result<(), KvError> {
        let page_of = |number: u32| number / PAGE_DOCUMENTS as u32;
        for on_page in numbers.chunk_by(|one, other| page_of(*one) == page_of(*other)) {
            let stored = self.part(segment, Part::Documents, &page_of(on_page[0]).to_be_bytes())?;
            let documents = documents_in(&stored)?;
            for number in on_page {
                let document = documents.get(*number as usize % PAGE_DOCUMENTS);
                visit(document.ok_or_else(|| KvError::damaged("text index", "a document is missing from its page"))?)?;
            }
        }
        Ok(())
    }

    pub fn names(&mut self, segment: &Segment, numbers: &[u32]) -> Result<Vec<DocumentName>, KvError> {
        let mut names = Vec::with_capacity(numbers.len());
        self.each_document(segment, numbers, |document| document.name().map(|name| names.push(name)))?;
        Ok(names)
    }

    /// How many documents of a segment have a name below this one.
    pub fn rank(&mut self, segment: &Segment, name: &[u8]) -> Result<u32, KvError> {
        let directory = self.part(segment, Part::Directory, &[])?;
        let mut directory = block::decode(&directory)?;
        let mut page: u32 = 0;
        while !directory.is_empty() {
            if name <= directory.bytes()? {
                let stored = self.part(segment, Part::Documents, &page.to_be_bytes())?;
                let documents = documents_in(&stored)?;
                return Ok(
                    page * PAGE_DOCUMENTS as u32 + documents.partition_point(|document| document.name < name) as u32
                );
            }
            page += 1;
        }
        Ok(segment.documents)
    }

    /// The documents that have been removed from a segment, and those with these names.
    pub fn removed(&mut self, segment: &Segment, names: &BTreeSet<DocumentName>) -> Result<DocumentSet, KvError> {
        let mut removed = DocumentSet::default();
        if segment.removed > 0 {
            removed.0 = block::decode(&self.part(segment, Part::Removed, &[])?)?.rest().to_vec();
        }
        self.find(segment, names, |_, number| removed.insert(number))?;
        Ok(removed)
    }

    /// Visits those of some sorted names that a segment has, each with its index among them and the number of its document.
    pub fn find<'n>(
        &mut self,
        segment: &Segment,
        names: impl IntoIterator<Item = &'n DocumentName>,
        mut visit: impl FnMut(usize, u32),
    ) -> Result<(), KvError> {
        let mut names = names.into_iter().map(|name| name.as_str().as_bytes()).enumerate().peekable();
        if names.peek().is_none() {
            return Ok(());
        }
        let directory = self.part(segment, Part::Directory, &[])?;
        let mut directory = block::decode(&directory)?;
        let mut page: u32 = 0;
        while let Some((_, first)) = names.peek().filter(|_| !directory.is_empty()) {
            let last = directory.bytes()?;
            if *first <= last {
                let stored = self.part(segment, Part::Documents, &page.to_be_bytes())?;
                let documents = documents_in(&stored)?;
                while let Some((index, name)) = names.next_if(|(_, name)| *name <= last) {
                    if let Ok(place) = documents.binary_search_by(|document| document.name.cmp(name)) {
                        visit(index, page * PAGE_DOCUMENTS as u32 + place as u32);
                    }
                }
            }
            page += 1;
        }
        Ok(())
    }
}

/// How many documents of an index every search has to read.
pub fn unspecific(snapshot: &dyn Snapshot, keys: &IndexKeys) -> Result<u64, KvError> {
    let mut reader = SegmentReader::new(snapshot, keys);
    let segments = Manifest::get(snapshot, keys)?.segments.into_iter().filter(|segment| segment.inexact > 0);
    segments.map(|segment| Ok(u64::from(reader.documents_with(&segment, &[ANY_TERM..=ANY_TERM])?.count()))).sum()
}
