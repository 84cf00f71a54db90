//! The splits that this node is driving.

use parking_lot::Mutex;
use phoenixmldb_types::ShardId;
use std::collections::BTreeMap;

/// For each parent, what its split is waiting for; empty while it makes progress.
#[derive(Default)]
pub(crate) struct Splits(Mutex<BTreeMap<ShardId, String>>);

/// The right to drive a split. Dropping it allows the next attempt, also after a panic.
pub(super) struct Claim<'a> {
    splits: &'a Splits,
    parent: ShardId,
}

impl Splits {
    /// `None` if the split is being driven already.
    pub(super) fn claim(&self, parent: ShardId) -> Option<Claim<'_>> {
        let mut running = self.0.lock();
        (!running.contains_key(&parent)).then(|| {
            running.insert(parent, String::new());
            Claim { splits: self, parent }
        })
    }

    pub(crate) fn waits_for(&self, parent: ShardId) -> String {
        self.0.lock().get(&parent).cloned().unwrap_or_default()
    }
}

impl Claim<'_> {
    pub(super) fn set_waits_for(&self, what: String) {
        self.splits.0.lock().insert(self.parent, what);
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.splits.0.lock().remove(&self.parent);
    }
}
