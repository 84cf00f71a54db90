//! What a transaction has found under each name, and how far beyond its snapshot it may read. See `docs/decisions/chained-commits.md`.

use super::attempt::PlacedDocument;
use crate::change::DocumentKey;
use parking_lot::Mutex;
use phoenixmldb_protocol::transport::{Read, Stored};
use phoenixmldb_shard::limits::LARGE_STEP_DOCUMENTS_MIN;
use phoenixmldb_shard::txn::Seen;
use phoenixmldb_store::Placement;
use phoenixmldb_types::{ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// What a read by name returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Reach {
    #[default]
    Snapshot,
    /// An undecided change if there is one, and otherwise the snapshot.
    Proposals,
    /// An undecided change if there is one, and otherwise the newest version.
    Newest,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Found {
    pub(crate) seen: Seen,
    /// Set if there is a document, and a shard key places it.
    pub(crate) placement: Option<Placement>,
    /// It may differ from the snapshot.
    pub(crate) is_ahead: bool,
}

#[derive(Debug, Default)]
struct State {
    reach: Reach,
    /// The first document that was read ahead. All others have to be on its shard.
    ahead_of: Option<PlacedDocument>,
    /// Where the next document with a shard key probably is.
    likely_hash: Option<u64>,
    found: BTreeMap<PlacedDocument, Found>,
    /// The transaction depends on something that `found` does not have.
    is_incomplete: bool,
}

#[derive(Debug)]
pub struct ReadLog {
    start_ts: Timestamp,
    /// Names whose directory entries the transaction has found absent, and has locked since.
    new_names: BTreeSet<DocumentKey>,
    state: Mutex<State>,
}

impl ReadLog {
    pub(crate) fn new(start_ts: Timestamp) -> Self {
        Self { start_ts, new_names: BTreeSet::new(), state: Mutex::default() }
    }

    /// For the replay of a transaction that has lost a document on the shard of `hash`.
    pub(crate) fn of_replay(&self, lost: PlacedDocument, hash: u64, new_names: BTreeSet<DocumentKey>) -> Self {
        let likely_hash = self.likely_hash().or(Some(hash));
        let state = State { reach: Reach::Newest, ahead_of: Some(lost), likely_hash, ..State::default() };
        Self { start_ts: self.start_ts, new_names, state: Mutex::new(state) }
    }

    /// Whether this is a read of the transaction's snapshot.
    pub(crate) fn covers(&self, read: Read) -> bool {
        read == Read::At(self.start_ts) || read == Read::Snapshot(self.start_ts)
    }

    pub(crate) fn allow_proposals(&self) {
        self.state.lock().reach = Reach::Proposals;
    }

    pub(crate) fn reach_on(&self, shard: ShardId) -> Reach {
        let state = self.state.lock();
        if state.ahead_of.as_ref().is_some_and(|first| first.shard != shard) { Reach::Snapshot } else { state.reach }
    }

    /// Announces a read outside the snapshot. False if that is no longer allowed.
    pub(crate) fn go_ahead(&self, document: &PlacedDocument) -> bool {
        let mut state = self.state.lock();
        let may = state.reach != Reach::Snapshot
            && state.ahead_of.get_or_insert_with(|| document.clone()).shard == document.shard;
        // The snapshot is older than a proposal that has been applied.
        if may {
            state.reach = Reach::Newest;
        }
        may
    }

    /// The first document that was read outside the snapshot.
    pub(crate) fn ahead_of(&self) -> Option<PlacedDocument> {
        self.state.lock().ahead_of.clone()
    }

    /// Keeps the transaction to its snapshot. False if it has left that already, and so cannot commit.
    pub fn keep_snapshot(&self) -> bool {
        let mut state = self.state.lock();
        state.reach = Reach::Snapshot;
        state.is_incomplete |= state.ahead_of.is_some();
        state.ahead_of.is_none()
    }

    pub(crate) fn record(&self, document: PlacedDocument, seen: Seen, stored: Option<&Stored>, is_ahead: bool) {
        let placement = stored.and_then(|it| Some(Placement { hash: it.placed_by?, created_ts: it.created }));
        let mut state = self.state.lock();
        state.likely_hash = placement.map(|placement| placement.hash).or(state.likely_hash);
        if state.found.len() >= LARGE_STEP_DOCUMENTS_MIN {
            state.is_incomplete = true;
            return;
        }
        let first = state.found.entry(document).or_insert(Found { seen, placement, is_ahead });
        first.is_ahead |= is_ahead;
        // Only the first basis is checked. That covers a later version, but not a proposal that may fail or a creation that may be undone.
        let is_torn = first.seen != seen && (first.seen == Seen::Absent || matches!(seen, Seen::Proposal(_)));
        state.is_incomplete |= is_torn;
    }

    pub(crate) fn found(&self, document: &PlacedDocument) -> Option<Found> {
        self.state.lock().found.get(document).copied()
    }

    /// Everything that was found; `None` if that is not all on which the transaction depends.
    pub(crate) fn all_found(&self) -> Option<BTreeMap<PlacedDocument, Found>> {
        let state = self.state.lock();
        (!state.is_incomplete).then(|| state.found.clone())
    }

    pub(crate) fn likely_hash(&self) -> Option<u64> {
        self.state.lock().likely_hash
    }

    pub(crate) fn expect_hash(&self, hash: u64) {
        self.state.lock().likely_hash = Some(hash);
    }

    /// What the directory says about a name, if that follows from earlier reads.
    pub(crate) fn known_entry(&self, key: &DocumentKey) -> Option<Option<Placement>> {
        let state = self.state.lock();
        let placement = state.found.iter().find_map(|(placed, found)| found.placement.filter(|_| placed.key == *key));
        placement.map(Some).or_else(|| self.new_names.contains(key).then_some(None))
    }

    /// Frees the memory of a transaction that has ended.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_incomplete = true;
        state.found = BTreeMap::new();
    }
}
