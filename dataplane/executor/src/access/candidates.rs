//! The intersection of the documents that indexes and cached values name for the conditions of a fragment.

use crate::limits::{CANDIDATES_NARROWED_MIN, ENTRIES_PER_CANDIDATE_MAX};
use phoenixmldb_types::{DocumentName, IndexKey};
use std::collections::BTreeSet;

#[derive(Default)]
pub(crate) struct Candidates {
    /// `None` until a condition has been checked.
    pub(crate) names: Option<BTreeSet<DocumentName>>,
    /// What has narrowed them down, in words.
    sources: Vec<String>,
    pub(crate) indexes: Vec<IndexKey>,
}

impl Candidates {
    pub(crate) fn count(&self) -> Option<usize> {
        self.names.as_ref().map(BTreeSet::len)
    }

    pub(crate) fn found_by(&self) -> String {
        self.sources.join(" and ")
    }

    /// Whether checking another condition costs more than reading the documents.
    pub(crate) fn are_final(&self) -> bool {
        self.count().is_some_and(|count| count < CANDIDATES_NARROWED_MIN)
    }

    /// How many entries are worth reading to check another condition.
    pub(crate) fn entries_max(&self) -> usize {
        self.count().map_or(usize::MAX, |count| count * ENTRIES_PER_CANDIDATE_MAX)
    }

    pub(crate) fn intersect(&mut self, mut names: BTreeSet<DocumentName>, source: String, index: Option<IndexKey>) {
        if let Some(known) = &self.names {
            let named = names.len();
            names.retain(|name| known.contains(name));
            if names.len() == known.len() {
                return;
            }
            if names.len() == named {
                self.sources.clear();
                self.indexes.clear();
            }
        }
        self.names = Some(names);
        if !self.sources.contains(&source) {
            self.sources.push(source);
            self.indexes.extend(index);
        }
    }
}
