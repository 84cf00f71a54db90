//! The versions of a container in commit order: by timestamp, then by name. They are stored by name, so finding them
//! takes a scan of their keys.

use crate::keyspace;
use crate::kv::{Caching, Cf, KvError, Snapshot};
use phoenixmldb_types::{DocumentName, Timestamp};
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::ops::Range;

/// What an allocation costs beyond its content, in bytes.
const ALLOCATION_BYTES: usize = 24;

/// A place in commit order, directly after a version or after all versions of a timestamp.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    pub at: Timestamp,
    /// `None` follows every name.
    pub name: Option<DocumentName>,
}

impl Position {
    #[must_use]
    pub const fn end_of(at: Timestamp) -> Self {
        Self { at, name: None }
    }

    /// The position of the version with this key.
    pub fn of_key(key: &[u8]) -> Result<Self, KvError> {
        let (_, name, at) = keyspace::parse_version(key)?;
        Ok(Self { at, name: Some(name) })
    }

    /// The newest timestamp whose versions all precede this position.
    #[must_use]
    pub const fn complete_ts(&self) -> Timestamp {
        if self.name.is_some() { self.at.prev() } else { self.at }
    }

    /// How far a list is complete that ends with this version, if the next version has the timestamp `next`.
    #[must_use]
    pub fn extended_to(&self, next: Timestamp) -> Self {
        if next > self.at { Self::end_of(next.prev()) } else { self.clone() }
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.name.as_ref().map_or(0, |name| name.as_str().len() + ALLOCATION_BYTES)
    }
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.name.is_none(), &self.name).cmp(&(other.at, other.name.is_none(), &other.name))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// All versions between two positions.
#[derive(Debug)]
pub struct Window {
    pub after: Position,
    pub end: Position,
    /// Sorted, and all of them have a name.
    pub versions: Vec<Position>,
}

impl Window {
    /// Finds the first versions after a position and up to `until`: as many as fit into `bytes_max`, and at least one.
    /// `keys` belong to one container.
    pub fn scan(
        snapshot: &dyn Snapshot,
        keys: Range<Vec<u8>>,
        after: &Position,
        until: Timestamp,
        bytes_max: usize,
    ) -> Result<Self, KvError> {
        let mut kept = BinaryHeap::new();
        let mut bytes = 0;
        let mut first_omitted: Option<Position> = None;
        let mut records = snapshot.cursor(Cf::Write, keys.clone(), Caching::Bypass);
        records.seek(&keys.start);
        while let Some(key) = records.key()? {
            // Names ascend, so a further version with the omitted timestamp follows the omitted one.
            let last = first_omitted.as_ref().map_or(until, |omitted| omitted.at.prev());
            if (after.at..=last).contains(&keyspace::split_version(key)?.1) {
                let version = Position::of_key(key)?;
                if version > *after {
                    bytes += version.memory_bytes();
                    kept.push(version);
                }
            }
            while bytes > bytes_max && kept.len() > 1 {
                first_omitted = kept.pop();
                bytes -= first_omitted.as_ref().map_or(0, Position::memory_bytes);
            }
            records.advance();
        }
        let mut versions = kept.into_vec();
        versions.sort_unstable();
        versions.shrink_to_fit();
        let end = versions.last().zip(first_omitted).map(|(last, next)| last.extended_to(next.at));
        Ok(Self { after: after.clone(), end: end.unwrap_or(Position::end_of(until)), versions })
    }

    /// The versions that follow a position.
    #[must_use]
    pub fn following(&self, position: &Position) -> &[Position] {
        &self.versions[self.versions.partition_point(|version| version <= position)..]
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.versions.iter().chain([&self.after, &self.end]).map(Position::memory_bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, Kv, MemoryKv};
    use phoenixmldb_types::{ContainerId, ShardId};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn windows_of_any_size_add_up_to_all_versions_in_order(
            stored in prop::collection::btree_set((1..9u64, "[ab]{1,3}"), 0..40),
            bytes_max in 0..900usize,
        ) {
            let kv = MemoryKv::default();
            let mut batch = Batch::default();
            for (at, name) in &stored {
                let document = keyspace::document(ShardId(0), ContainerId(1), &DocumentName::parse(name).unwrap());
                batch.put(Cf::Write, keyspace::version(&document, Timestamp(*at)), Vec::new());
            }
            kv.write(batch).unwrap();
            let mut found = Vec::new();
            let mut after = Position::end_of(Timestamp(1));
            while after < Position::end_of(Timestamp(7)) {
                let keys = keyspace::container_range(ShardId(0), ContainerId(1));
                let window = Window::scan(&*kv.snapshot(), keys, &after, Timestamp(7), bytes_max).unwrap();
                found.extend(window.versions.into_iter().map(|one| (one.at.0, one.name.unwrap().to_string())));
                after = window.end;
            }
            prop_assert_eq!(found, Vec::from_iter(stored.into_iter().filter(|(at, _)| (2..=7).contains(at))));
        }
    }
}
