//! The document order of siblings. Each parent orders the names of its children by their first occurrence, and each name counts the
//! names that directly precede it. Unlike an average position, that puts optional elements in their place.

use crate::limits::PREDECESSORS_MAX;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Identifies a name among its siblings. A collision can only misplace them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct NameHash(u32);

impl NameHash {
    pub(crate) fn of(local: &str, uri: &str) -> Self {
        Self(xxh3_64_with_seed(local.as_bytes(), xxh3_64(uri.as_bytes())) as u32)
    }
}

/// Sorted by hash. Keeping the least hashes makes the counts independent of the order of merging.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Predecessors(Vec<(NameHash, u64)>);

impl Predecessors {
    fn find(&self, name: NameHash) -> Result<usize, usize> {
        self.0.binary_search_by_key(&name, |(known, _)| *known)
    }

    pub(crate) fn add(&mut self, name: NameHash, count: u64) {
        match self.find(name) {
            Ok(place) => self.0[place].1 += count,
            Err(place) => {
                self.0.insert(place, (name, count));
                self.0.truncate(PREDECESSORS_MAX);
            }
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|(name, count)| self.add(*name, *count));
    }

    fn count(&self, name: NameHash) -> u64 {
        self.find(name).map_or(0, |place| self.0[place].1)
    }
}

pub(crate) struct Sibling<'a, T> {
    pub(crate) item: T,
    pub(crate) local: &'a str,
    pub(crate) uri: &'a str,
    /// The parents that have it.
    pub(crate) parents: u64,
    pub(crate) predecessors: &'a Predecessors,
}

/// A topological sort. Where documents disagree, the next name is the one that least often follows a name that is still to come.
pub(crate) fn in_document_order<'a, T>(siblings: impl Iterator<Item = Sibling<'a, T>>) -> Vec<T> {
    // Each with the number of parents in which it follows one of the others that remain.
    let mut remaining = Vec::from_iter(siblings.map(|sibling| {
        let waiting: u64 = sibling.predecessors.0.iter().map(|(_, count)| count).sum();
        (sibling, waiting)
    }));
    let mut ordered = Vec::new();
    let mut last = None;
    loop {
        let rank = |(sibling, waiting): &(Sibling<'a, T>, u64)| {
            let share = (u128::from(*waiting) << 32) / u128::from(sibling.parents.max(1));
            let continues = last.map_or(0, |last| sibling.predecessors.count(last));
            (share, Reverse((continues, sibling.parents)), sibling.local, sibling.uri)
        };
        let Some(next) = (0..remaining.len()).min_by_key(|place| rank(&remaining[*place])) else { return ordered };
        let (sibling, _) = remaining.swap_remove(next);
        let name = NameHash::of(sibling.local, sibling.uri);
        for (other, waiting) in &mut remaining {
            *waiting = waiting.saturating_sub(other.predecessors.count(name));
        }
        last = Some(name);
        ordered.push(sibling.item);
    }
}
