//! Collects the keys that a parent writes while it is copied, so that later passes need no scan.

use crate::limits::SPLIT_DIRTY_BYTES_MAX;
use phoenixmldb_store::kv::Write;
use phoenixmldb_store::{Batch, Cf};
use std::collections::BTreeSet;

/// What a key costs beyond its length, in bytes.
const ENTRY_BYTES: usize = 64;

pub type KeySet = BTreeSet<(Cf, Vec<u8>)>;

#[derive(Debug, Default)]
pub struct DirtyKeys {
    /// `None` while nobody collects, and after there were too many.
    keys: Option<KeySet>,
    bytes: usize,
}

impl DirtyKeys {
    /// Returns the keys that were written since the last call, and keeps collecting. `None`: they are unknown.
    pub fn take(&mut self) -> Option<KeySet> {
        self.bytes = 0;
        self.keys.replace(KeySet::new())
    }

    pub fn stop(&mut self) {
        *self = Self::default();
    }

    /// The keys of a batch that have to be passed to [`Self::add`] once it is written.
    #[must_use]
    pub fn select(&self, batch: &Batch) -> Vec<(Cf, Vec<u8>)> {
        if self.keys.is_none() {
            return Vec::new();
        }
        // Blocks and index entries are copied with their versions.
        let copied = |write: &Write| match write {
            Write::Put(cf @ (Cf::Write | Cf::Txn | Cf::Session), key, _)
            | Write::Delete(cf @ (Cf::Txn | Cf::Session), key) => Some((*cf, key.clone())),
            Write::Put(..) | Write::Delete(..) | Write::DeleteRange(..) => None,
        };
        batch.writes.iter().filter_map(copied).collect()
    }

    pub fn add(&mut self, written: Vec<(Cf, Vec<u8>)>) {
        let Some(keys) = &mut self.keys else { return };
        for key in written {
            let bytes = key.1.len() + ENTRY_BYTES;
            self.bytes += if keys.insert(key) { bytes } else { 0 };
        }
        if self.bytes > SPLIT_DIRTY_BYTES_MAX {
            self.stop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_keys_are_reported_as_unknown() {
        let mut dirty = DirtyKeys::default();
        assert_eq!(dirty.take(), None, "nobody collected before");
        dirty.add(vec![(Cf::Write, vec![1]), (Cf::Write, vec![1])]);
        assert_eq!(dirty.take().map(|keys| keys.len()), Some(1));
        dirty.add(vec![(Cf::Write, vec![0; SPLIT_DIRTY_BYTES_MAX])]);
        dirty.add(vec![(Cf::Write, vec![2])]);
        assert_eq!(dirty.take(), None);
        assert_eq!(dirty.take(), Some(KeySet::new()));
    }
}
