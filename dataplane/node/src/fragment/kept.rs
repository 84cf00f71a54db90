//! Keeps what queries have learned of containers, for all queries of the node. What was used longest ago makes room.

use crate::limits::FRAGMENTS_RUNNING_MAX;
use parking_lot::Mutex;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

/// What is known of a container in one shard. `K` says what it is about.
pub(super) type OfContainer<K> = (ShardId, ContainerId, K);

/// Something that was true at a timestamp.
#[derive(Debug)]
pub(super) struct Known<T> {
    /// Number of the replica's state; see [`crate::snapshot::InstallGuard::state`].
    pub(super) state: u64,
    pub(super) at: Timestamp,
    pub(super) what: Arc<T>,
}

impl<T> Clone for Known<T> {
    fn clone(&self) -> Self {
        Self { state: self.state, at: self.at, what: self.what.clone() }
    }
}

impl<T> Known<T> {
    /// Whether a reader can begin with it: what is newer than its timestamp is the same as long as nothing was committed in
    /// between.
    pub(super) fn helps(&self, read_ts: Timestamp, last_commit: Timestamp) -> bool {
        self.at <= read_ts || last_commit <= read_ts
    }
}

/// Memory that a value takes, in bytes.
pub(super) trait Bytes {
    fn bytes(&self) -> usize;
}

impl Bytes for () {
    fn bytes(&self) -> usize {
        0
    }
}

pub(super) struct Kept<K, T> {
    bytes_max: usize,
    entries: Mutex<Entries<K, T>>,
}

struct Entries<K, T> {
    /// With the number of the last use.
    known: HashMap<OfContainer<K>, (u64, Known<T>)>,
    uses: u64,
    bytes: usize,
}

impl<K: Clone + Eq + Hash + Bytes, T: Bytes> Kept<K, T> {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, entries: Mutex::new(Entries { known: HashMap::new(), uses: 0, bytes: 0 }) }
    }

    /// Memory for what one fragment learns, in bytes: a share for each that runs.
    pub(super) const fn learned_bytes_max(&self) -> usize {
        self.bytes_max / FRAGMENTS_RUNNING_MAX
    }

    pub(super) fn get(&self, about: &OfContainer<K>, state: u64) -> Option<Known<T>> {
        let mut entries = self.entries.lock();
        entries.uses += 1;
        let now = entries.uses;
        let (used, known) = entries.known.get_mut(about).filter(|(_, known)| known.state == state)?;
        *used = now;
        Some(known.clone())
    }

    /// Keeps it unless something newer is here.
    pub(super) fn put(&self, about: OfContainer<K>, new: Known<T>) {
        let mut entries = self.entries.lock();
        let is_newer = |known: &Known<T>| known.state == new.state && known.at > new.at;
        let bytes = bytes_of(&about, &new);
        if bytes > self.bytes_max || entries.known.get(&about).is_some_and(|(_, known)| is_newer(known)) {
            return;
        }
        entries.remove(&about);
        while entries.bytes + bytes > self.bytes_max {
            let oldest = entries.known.iter().min_by_key(|(_, (used, _))| *used).map(|(about, _)| about.clone());
            let Some(oldest) = oldest else { break };
            entries.remove(&oldest);
        }
        entries.uses += 1;
        entries.bytes += bytes;
        let now = entries.uses;
        entries.known.insert(about, (now, new));
    }

    pub(super) fn remove(&self, about: &OfContainer<K>) {
        self.entries.lock().remove(about);
    }

    pub(super) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        let mut entries = self.entries.lock();
        let deleted: Vec<OfContainer<K>> = entries.known.keys().filter(|about| is_deleted(about.1)).cloned().collect();
        deleted.iter().for_each(|about| entries.remove(about));
    }

    /// Memory that all of it takes, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.entries.lock().bytes
    }
}

fn bytes_of<K: Bytes, T: Bytes>(about: &OfContainer<K>, known: &Known<T>) -> usize {
    about.2.bytes() + known.what.bytes() + size_of::<(OfContainer<K>, (u64, Known<T>))>()
}

impl<K: Eq + Hash + Bytes, T: Bytes> Entries<K, T> {
    fn remove(&mut self, about: &OfContainer<K>) {
        if let Some((_, known)) = self.known.remove(about) {
            self.bytes -= bytes_of(about, &known);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Bytes for &str {
        fn bytes(&self) -> usize {
            self.len()
        }
    }

    fn about(name: &'static str) -> OfContainer<&'static str> {
        (ShardId(1), ContainerId(1), name)
    }

    fn known(state: u64, at: u64) -> Known<&'static str> {
        Known { state, at: Timestamp(at), what: Arc::new("something") }
    }

    #[test]
    fn only_entries_of_deleted_containers_are_evicted() {
        let kept = Kept::new(1 << 20);
        kept.put(about("a"), known(0, 5));
        let bytes = kept.bytes();
        kept.put((ShardId(1), ContainerId(2), "a"), known(0, 5));
        kept.evict_containers(&|container| container == ContainerId(2));
        assert_eq!(kept.bytes(), bytes);
        assert!(kept.get(&about("a"), 0).is_some());
    }

    #[test]
    fn what_was_used_longest_ago_makes_room() {
        let size = bytes_of(&about("a"), &known(0, 1));
        let kept = Kept::new(2 * size);
        let at = |name| kept.get(&about(name), 0).map(|known| known.at.0);
        kept.put(about("a"), known(0, 5));
        kept.put(about("b"), known(0, 5));
        kept.put(about("a"), known(0, 4));
        assert_eq!(at("a"), Some(5), "what is older does not replace what is newer");
        kept.put(about("c"), known(0, 5));
        assert_eq!((at("a"), at("b"), at("c"), kept.bytes()), (Some(5), None, Some(5), 2 * size));
        kept.put(about("a"), known(2, 1));
        assert_eq!((at("a"), kept.get(&about("a"), 2).is_some()), (None, true), "the state was replaced");
    }
}
