//! The keys of one text index, or of the columns of one container, on one shard.

use crate::codec::Writer;
use crate::keyspace;
use phoenixmldb_types::{ContainerId, IndexKey, ShardId};
use std::ops::Range;

/// These follow the kinds of [postings](crate::posting).
const JOURNAL: u8 = 7;
pub(crate) const MANIFEST: u8 = 8;
const SEGMENT: u8 = 9;

/// Follows index number 0, behind the [attachments](crate::posting::Attachment).
pub(crate) const COLUMNS: u8 = u8::MAX;

/// The parts of a segment.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Part {
    /// The documents that have changed since. No other part is ever rewritten.
    Removed = 0,
    Texts = 1,
    /// The last name of each page of documents.
    Directory = 2,
    /// The number of the page follows.
    Documents = 3,
    /// The last term of the block follows.
    Terms = 4,
    /// The key of a part of the columns follows.
    Column = 5,
    /// Several small parts of the columns. The lowest key that one of them could have follows.
    Bundle = 6,
    /// Only in a vector index: a row for each text.
    Vectors = 7,
    /// Only if some documents have labels: the documents of each.
    Labels = 8,
}

impl Part {
    /// The key within the segment.
    pub(super) fn key(self, rest: &[u8]) -> Vec<u8> {
        Writer::with_capacity(rest.len() + 1).u8(self as u8).raw(rest).finish()
    }
}

#[derive(Clone)]
pub struct IndexKeys(Writer);

impl IndexKeys {
    #[must_use]
    pub fn new(shard: ShardId, container: ContainerId, index: IndexKey) -> Self {
        Self(Writer::new().raw(&keyspace::container(shard, container)).u32(index.0))
    }

    #[must_use]
    pub fn of_columns(shard: ShardId, container: ContainerId) -> Self {
        Self(Self::new(shard, container, IndexKey(0)).0.u8(COLUMNS))
    }

    pub(super) fn journal(&self, sequence: u64) -> Vec<u8> {
        self.0.clone().u8(JOURNAL).u64(sequence).finish()
    }

    pub(super) fn manifest(&self) -> Vec<u8> {
        self.0.clone().u8(MANIFEST).finish()
    }

    pub(super) fn part(&self, segment: u64, key: &[u8]) -> Vec<u8> {
        self.0.clone().u8(SEGMENT).u64(segment).raw(key).finish()
    }

    pub(super) fn segment(&self, segment: u64) -> Range<Vec<u8>> {
        self.part(segment, &[])..self.part(segment, &[u8::MAX])
    }

    pub(super) fn all_segments(&self) -> Range<Vec<u8>> {
        self.segment(0).start..self.segment(u64::MAX).end
    }
}
