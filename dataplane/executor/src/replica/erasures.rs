//! Remembers what recent purges have erased on a replica, so that only the readers that would miss it have to fail. Pure.

use crate::limits::REMEMBERED_ERASURES_MAX;
use phoenixmldb_shard::purge::ErasedDocument;
use phoenixmldb_types::{ContainerId, DocumentName, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The documents of a container that a reader may visit.
#[derive(Clone, Debug)]
pub enum NameScope {
    Prefix(Arc<str>),
    Names(Arc<[DocumentName]>),
}

impl NameScope {
    fn contains(&self, name: &DocumentName) -> bool {
        match self {
            Self::Prefix(prefix) => name.as_str().starts_with(&**prefix),
            Self::Names(names) => names.contains(name),
        }
    }
}

/// Whether a reader misses a version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Loss {
    None,
    Certain,
    /// The purges in question are not remembered.
    Unknown,
}

/// Purges are numbered in ascending order.
#[derive(Debug, Default)]
pub(super) struct Erasures {
    /// Oldest first, each with the number of its purge.
    recent: VecDeque<(u64, ErasedDocument)>,
    /// The number of each container's last purge.
    last_purges: BTreeMap<ContainerId, u64>,
    /// The last purge of which a document has been dropped from `recent`.
    forgotten_purge: u64,
    /// Purges that are not in `recent` affect only readers below this timestamp.
    unknown_below: Timestamp,
    /// No purge affects readers from this timestamp on.
    intact_from: Timestamp,
}

impl Erasures {
    /// Notes that the state, whose last commit this is, may have been purged before it was opened or installed here.
    pub(super) fn start(&mut self, last_commit: Timestamp) {
        self.unknown_below = self.unknown_below.max(last_commit);
        self.intact_from = self.intact_from.max(last_commit);
    }

    pub(super) fn record(&mut self, purge: u64, erased: &[ErasedDocument]) {
        for document in erased {
            self.last_purges.insert(document.container.base(), purge);
            self.intact_from = self.intact_from.max(document.lifetime.end);
            self.recent.push_back((purge, document.clone()));
        }
        let excess = self.recent.len().saturating_sub(REMEMBERED_ERASURES_MAX);
        for (purge, document) in self.recent.drain(..excess) {
            self.forgotten_purge = purge;
            self.unknown_below = self.unknown_below.max(document.lifetime.end);
        }
    }

    /// 0 if the container has not been purged.
    pub(super) fn last_purge(&self, container: ContainerId) -> u64 {
        self.last_purges.get(&container.base()).copied().unwrap_or(0)
    }

    pub(super) fn is_intact_at(&self, at: Timestamp) -> bool {
        at >= self.intact_from
    }

    /// What a reader at `at` has lost to the purges after the one numbered `after`, or to any purge.
    pub(super) fn loss(&self, container: ContainerId, scope: &NameScope, at: Timestamp, after: Option<u64>) -> Loss {
        if self.is_intact_at(at) || after.is_some_and(|after| self.last_purge(container) <= after) {
            return Loss::None;
        }
        let is_later = |purge: u64| after.is_none_or(|after| purge > after);
        let mut later = self.recent.iter().rev().take_while(|(purge, _)| is_later(*purge));
        if later.any(|(_, erased)| {
            erased.container == container && erased.lifetime.contains(&at) && scope.contains(&erased.name)
        }) {
            Loss::Certain
        } else if at < self.unknown_below && is_later(self.forgotten_purge) {
            Loss::Unknown
        } else {
            Loss::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTAINER: ContainerId = ContainerId(2);

    fn name(text: &str) -> DocumentName {
        DocumentName::parse(text).unwrap()
    }

    fn erased(text: &str) -> ErasedDocument {
        ErasedDocument { container: CONTAINER, name: name(text), lifetime: Timestamp(10)..Timestamp(20) }
    }

    fn folder(prefix: &str) -> NameScope {
        NameScope::Prefix(prefix.into())
    }

    #[test]
    fn only_a_reader_that_could_see_the_document_loses_it() {
        let mut erasures = Erasures::default();
        erasures.record(2, &[erased("2025/a")]);
        let loss = |scope: NameScope, at: u64, after| erasures.loss(CONTAINER, &scope, Timestamp(at), after);
        assert_eq!([9, 10, 19, 20].map(|at| loss(folder(""), at, None) == Loss::Certain), [false, true, true, false]);
        assert_eq!(loss(folder("2026/"), 15, None), Loss::None);
        assert_eq!(loss(NameScope::Names([name("2025/b")].into()), 15, None), Loss::None);
        assert_eq!(loss(NameScope::Names([name("2025/a")].into()), 15, Some(0)), Loss::Certain);
        assert_eq!(loss(folder(""), 15, Some(2)), Loss::None, "the reader began after the purge");
        assert_eq!(erasures.loss(ContainerId(4), &folder(""), Timestamp(15), None), Loss::None);
    }

    #[test]
    fn purges_before_a_start_or_beyond_the_limit_are_unknown() {
        let mut erasures = Erasures::default();
        erasures.start(Timestamp(5));
        let loss = |erasures: &Erasures, at: u64, after| erasures.loss(CONTAINER, &folder("z"), Timestamp(at), after);
        assert_eq!([4, 5].map(|at| loss(&erasures, at, None)), [Loss::Unknown, Loss::None]);
        erasures.record(2, &vec![erased("a"); REMEMBERED_ERASURES_MAX + 1]);
        assert_eq!([19, 20].map(|at| loss(&erasures, at, Some(0))), [Loss::Unknown, Loss::None]);
    }
}
