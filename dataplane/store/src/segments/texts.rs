//! The table of a segment's *texts*: the indexed nodes of its documents, in document order.
//!
//! The words of all texts are numbered consecutively, so an occurrence is a single number, and this table tells the rest.

use super::manifest::read_u32;
use crate::block;
use crate::codec::{Reader, Writer};
use crate::kv::KvError;
use crate::limits::SEGMENT_TEXTS_MAX;
use phoenixmldb_xdm::QName;

/// The path of the document node. A text with this path only supplies terms, and is no node that a query can search.
pub const ROOT_PATH: u32 = 0;

/// The last step of the path to an indexed node, or to one of its ancestors.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PathStep {
    /// The number of the path to the parent, which is lower than that of this path.
    pub parent: u32,
    pub is_attribute: bool,
    pub name: QName,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Texts {
    /// The paths from number 1 on.
    pub steps: Vec<PathStep>,
    /// For each text, the number of its path.
    pub paths: Vec<u32>,
    /// For each text, the number of its first word. One more entry has the number of all words.
    pub starts: Vec<u32>,
    /// For each document, the number of its first text. It has at least one.
    pub first_texts: Vec<u32>,
}

fn damaged() -> KvError {
    KvError::damaged("text index", "the table of texts is inconsistent")
}

/// Each run of equal numbers becomes the number and the length of the run.
fn write_runs(writer: Writer, numbers: &[u32]) -> Writer {
    let runs = numbers.chunk_by(|one, other| one == other);
    let writer = writer.varint(runs.clone().count() as u64);
    runs.fold(writer, |writer, run| writer.varint(run[0].into()).varint(run.len() as u64))
}

fn read_runs(reader: &mut Reader<'_>) -> Result<Vec<u32>, KvError> {
    let mut numbers = Vec::new();
    for _ in 0..reader.length()? {
        let number = read_u32(reader)?;
        let end = numbers.len() + read_u32(reader)? as usize;
        numbers.resize(Some(end).filter(|end| *end <= SEGMENT_TEXTS_MAX).ok_or_else(damaged)?, number);
    }
    Ok(numbers)
}

impl Texts {
    #[must_use]
    pub fn document_of(&self, text: usize) -> u32 {
        if self.first_texts.len() == self.paths.len() {
            return text as u32;
        }
        self.first_texts.partition_point(|first| *first as usize <= text).saturating_sub(1) as u32
    }

    /// The text that has the word with this number.
    #[must_use]
    pub fn text_of(&self, word: u32) -> usize {
        self.starts.partition_point(|start| *start <= word).saturating_sub(1)
    }

    #[must_use]
    pub fn words(&self) -> u32 {
        self.starts.last().copied().unwrap_or(0)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::new().varint(self.steps.len() as u64);
        let mut uri = "";
        for PathStep { parent, is_attribute, name } in &self.steps {
            let is_new_uri = name.uri != uri;
            writer = writer.varint(u64::from(*parent) << 2 | u64::from(*is_attribute) << 1 | u64::from(is_new_uri));
            if is_new_uri {
                uri = &name.uri;
                writer = writer.bytes(uri.as_bytes());
            }
            writer = writer.bytes(name.local.as_bytes());
        }
        let ends = self.first_texts.iter().skip(1).copied().chain([self.paths.len() as u32]);
        let counts: Vec<u32> = ends.zip(&self.first_texts).map(|(end, first)| end - first).collect();
        writer = write_runs(write_runs(writer, &self.paths), &counts);
        let lengths = self.starts.windows(2).map(|pair| u64::from(pair[1] - pair[0]));
        block::encode(&lengths.fold(writer, Writer::varint).finish())
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let reader = &mut block::decode(bytes)?;
        let mut steps: Vec<PathStep> = Vec::new();
        for _ in 0..reader.length()? {
            let head = read_u32(reader)?;
            let uri = match head & 1 {
                0 => steps.last().map(|step| step.name.uri.clone()).unwrap_or_default(),
                _ => reader.text()?.into(),
            };
            let parent = Some(head >> 2).filter(|parent| *parent as usize <= steps.len()).ok_or_else(damaged)?;
            steps.push(PathStep { parent, is_attribute: head & 2 != 0, name: QName::new("", uri, reader.text()?) });
        }
        let paths = read_runs(reader)?;
        let mut first_texts = read_runs(reader)?;
        let mut texts: u32 = 0;
        for first in &mut first_texts {
            texts = texts.saturating_add(std::mem::replace(first, texts));
        }
        if texts as usize != paths.len() || paths.iter().max().is_some_and(|path| *path as usize > steps.len()) {
            return Err(damaged());
        }
        let mut starts = vec![0; paths.len() + 1];
        let mut words: u32 = 0;
        for start in &mut starts[1..] {
            words = words.checked_add(read_u32(reader)?).ok_or_else(damaged)?;
            *start = words;
        }
        Ok(Self { steps, paths, starts, first_texts })
    }
}

/// Some documents of a segment, by their numbers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DocumentSet(pub(super) Vec<u8>);

impl DocumentSet {
    #[must_use]
    pub fn contains(&self, document: u32) -> bool {
        self.0.get(document as usize / 8).is_some_and(|byte| byte >> (document % 8) & 1 == 1)
    }

    pub fn insert(&mut self, document: u32) {
        let byte = document as usize / 8;
        self.0.resize(self.0.len().max(byte + 1), 0);
        self.0[byte] |= 1 << (document % 8);
    }

    pub fn add_all(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own |= other);
    }

    #[must_use]
    pub fn count(&self) -> u32 {
        self.0.iter().map(|byte| byte.count_ones()).sum()
    }

    pub fn members(&self) -> impl Iterator<Item = u32> + '_ {
        let bytes = (0_u32..).zip(&self.0).filter(|(_, byte)| **byte != 0);
        bytes.flat_map(|(place, _)| place * 8..place * 8 + 8).filter(|document| self.contains(*document))
    }
}
