//! The changes of the chained commits of one shard that are not decided yet. In memory, on the leader.

use parking_lot::Mutex;
use phoenixmldb_shard::Change;
use phoenixmldb_shard::txn::reservation::DocumentId;
use phoenixmldb_shard::txn::{Basis, Intent, Seen};
use phoenixmldb_types::Timestamp;
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Proposal {
    /// The number under which its commit is registered in flight.
    pub(crate) write: u64,
    pub(crate) start_ts: Timestamp,
    pub(crate) change: Arc<Change>,
}

#[derive(Default)]
pub(crate) struct ProposalTable {
    /// The oldest proposal of a document comes first.
    by_document: HashMap<DocumentId, Vec<Proposal>>,
    last_write: Option<u64>,
    /// The proposals up to this one may build on a commit that has failed.
    last_doomed: Option<u64>,
}

pub(crate) type Proposals = Arc<Mutex<ProposalTable>>;

impl ProposalTable {
    pub(crate) fn of(&self, document: &DocumentId) -> &[Proposal] {
        self.by_document.get(document).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_document.is_empty()
    }

    /// The newest proposal of a document, if a transaction may build on it.
    pub(crate) fn newest(&self, document: &DocumentId) -> Option<&Proposal> {
        self.of(document).last().filter(|proposal| Some(proposal.write) > self.last_doomed)
    }

    /// Whether a basis is the newest proposal of its document. `None` if that has no proposal.
    pub(crate) fn confirms(&self, basis: &Basis) -> Option<bool> {
        let document = (basis.container, basis.name.clone());
        self.by_document.get(&document)?;
        Some(self.newest(&document).is_some_and(|newest| basis.seen == Seen::Proposal(newest.start_ts)))
    }

    /// `shared` is this table. The proposals stay until the result is dropped.
    pub(crate) fn add(&mut self, shared: Proposals, write: u64, start_ts: Timestamp, intents: Vec<Intent>) -> Link {
        self.last_write = Some(write);
        let add = |Intent { container, name, change, .. }: Intent| {
            let proposal = Proposal { write, start_ts, change: Arc::new(change) };
            self.by_document.entry((container, name.clone())).or_default().push(proposal);
            (container, name)
        };
        Link { documents: intents.into_iter().map(add).collect(), table: shared, write, is_committed: false }
    }
}

/// The proposals of one commit. Drop it when the commit is decided.
pub(crate) struct Link {
    table: Proposals,
    documents: Vec<DocumentId>,
    write: u64,
    pub(crate) is_committed: bool,
}

impl Drop for Link {
    fn drop(&mut self) {
        let mut table = self.table.lock();
        // A doomed commit has no successors that are not doomed already.
        if !self.is_committed && Some(self.write) > table.last_doomed {
            table.last_doomed = table.last_write;
        }
        for document in &self.documents {
            let Some(proposals) = table.by_document.get_mut(document) else { continue };
            proposals.retain(|proposal| proposal.write != self.write);
            if proposals.is_empty() {
                table.by_document.remove(document);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{ContainerId, DocumentName};

    #[test]
    fn nobody_builds_on_the_successors_of_a_failed_commit() {
        let table = Proposals::default();
        let (container, name) = (ContainerId(1), DocumentName::parse("a").unwrap());
        let propose = |write| {
            let intent = Intent { container, name: name.clone(), change: Change::Delete, actor: Default::default() };
            table.lock().add(table.clone(), write, Timestamp(write), vec![intent])
        };
        let confirms = |seen| table.lock().confirms(&Basis { container, name: name.clone(), seen });
        let (mut first, second, third) = (propose(1), propose(2), propose(3));
        assert_eq!([2, 3].map(|start| confirms(Seen::Proposal(Timestamp(start)))), [Some(false), Some(true)]);
        first.is_committed = true;
        drop(first);
        assert_eq!(confirms(Seen::Proposal(Timestamp(3))), Some(true));
        drop(second);
        assert_eq!(confirms(Seen::Proposal(Timestamp(3))), Some(false));
        drop(third);
        assert_eq!(confirms(Seen::Absent), None);
        let _fourth = propose(4);
        assert_eq!(confirms(Seen::Proposal(Timestamp(4))), Some(true));
    }
}
