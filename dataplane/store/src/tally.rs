//! The number and size of a container's documents on a shard, which every commit keeps up to date.
//!
//! A shard has no tallies until its leader has them counted once, see [`crate::mvcc::start_tallies`].

use crate::codec::{Reader, Writer};
use crate::keyspace::{self, FORMAT, MetaTag};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::version::VersionInfo;
use phoenixmldb_types::{ContainerId, ShardId};

/// Numbers of documents, each with the size of their content in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    pub all: (u64, u64),
    /// The XML and JSON documents among them, which make up a collection in queries.
    pub parsed: (u64, u64),
}

impl Tally {
    pub fn add(&mut self, bytes: u64, is_binary: bool) {
        self.change(is_binary, |sum| (sum.0 + 1, sum.1.saturating_add(bytes)));
    }

    pub fn remove(&mut self, bytes: u64, is_binary: bool) {
        self.change(is_binary, |sum| (sum.0.saturating_sub(1), sum.1.saturating_sub(bytes)));
    }

    /// Counts one version of a document in place of another. `None`: the document does not exist.
    pub fn replace(&mut self, old: Option<&VersionInfo>, new: Option<&VersionInfo>) {
        old.inspect(|info| self.remove(info.text_bytes, info.media_type.is_some()));
        new.inspect(|info| self.add(info.text_bytes, info.media_type.is_some()));
    }

    pub(crate) fn combined(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        let pair = |one: (u64, u64), other: (u64, u64)| (combine(one.0, other.0), combine(one.1, other.1));
        Self { all: pair(self.all, other.all), parsed: pair(self.parsed, other.parsed) }
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let numbers = [self.all.0, self.all.1, self.parsed.0, self.parsed.1];
        numbers.into_iter().fold(Writer::with_capacity(24).u8(FORMAT), Writer::varint).finish()
    }

    fn change(&mut self, is_binary: bool, change: impl Fn((u64, u64)) -> (u64, u64)) {
        self.all = change(self.all);
        if !is_binary {
            self.parsed = change(self.parsed);
        }
    }
}

pub(crate) fn key(shard: ShardId, container: ContainerId) -> Vec<u8> {
    Writer::new().raw(&keyspace::meta(shard, MetaTag::Tallies)).u64(container.0).finish()
}

pub fn are_kept(snapshot: &dyn Snapshot, shard: ShardId) -> Result<bool, KvError> {
    Ok(snapshot.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Tallies))?.is_some())
}

pub(crate) fn keep(overlay: &mut Overlay<'_>, shard: ShardId) {
    overlay.put(Cf::Meta, keyspace::meta(shard, MetaTag::Tallies), vec![FORMAT]);
}

/// The tally of the newest versions. `None` if the shard keeps no tallies yet.
pub fn newest(snapshot: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Option<Tally>, KvError> {
    match get(snapshot, &key(shard, container))? {
        None => Ok(are_kept(snapshot, shard)?.then(Tally::default)),
        stored => Ok(stored),
    }
}

pub(crate) fn get(snapshot: &dyn Snapshot, key: &[u8]) -> Result<Option<Tally>, KvError> {
    let Some(value) = snapshot.get(Cf::Meta, key)? else { return Ok(None) };
    let mut reader = Reader::new("tally", &value);
    reader.version(FORMAT)?;
    Ok(Some(Tally { all: (reader.varint()?, reader.varint()?), parsed: (reader.varint()?, reader.varint()?) }))
}

/// An empty container has no key, so nothing remains of it.
pub fn put(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId, tally: Tally) {
    if tally.all.0 == 0 {
        return overlay.delete(Cf::Meta, key(shard, container));
    }
    overlay.put(Cf::Meta, key(shard, container), tally.encode());
}
