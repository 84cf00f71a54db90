//! Copies the state of a shard to another replica, in chunks.
//!
//! A chunk is a format byte, and then for each key its family, the key without the shard, and the value. The receiver
//! clears the shard and writes the chunks. The node makes that atomic: it keeps the chunks in a file until all of them
//! are written, and writes them again if it was interrupted.

use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::migrations::CHUNK_WITH_INDEXES;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag};
use phoenixmldb_store::{Batch, Cf, KvError, Snapshot};
use phoenixmldb_types::ShardId;
use phoenixmldb_types::planted::{self, Bug};
use std::hash::Hasher;

/// Reads a shard chunk by chunk, and remembers the last key between two chunks.
#[derive(Clone, Debug)]
pub struct SnapshotCursor {
    shard: ShardId,
    family: usize,
    after: Option<Vec<u8>>,
}

impl SnapshotCursor {
    #[must_use]
    pub fn new(shard: ShardId) -> Self {
        Self { shard, family: 0, after: None }
    }

    /// The next chunk; `None` at the end. `snapshot` has to be the same one in each call.
    ///
    /// The log position is left out, because the receiver gets it from Raft with the snapshot.
    pub fn next_chunk(&mut self, snapshot: &dyn Snapshot) -> Result<Option<Vec<u8>>, KvError> {
        let mut writer = Writer::new().u8(FORMAT);
        let mut bytes = 0;
        while let Some(&family) = Cf::ALL.get(self.family) {
            let mut range = keyspace::shard_range(self.shard);
            if let Some(after) = self.after.take() {
                range.start = [&after[..], &[0]].concat();
            }
            for pair in snapshot.scan(family, range) {
                let (key, value) = pair?;
                if family == Cf::Meta && key.as_ref() == keyspace::meta(self.shard, MetaTag::Position) {
                    continue;
                }
                bytes += key.len() + value.len();
                writer = writer.u8(self.family as u8).bytes(&key[4..]).bytes(&value);
                if bytes >= SNAPSHOT_CHUNK_BYTES {
                    self.after = Some(key.to_vec());
                    return Ok(Some(writer.finish()));
                }
            }
            self.family += 1;
        }
        Ok((bytes > 0).then(|| writer.finish()))
    }
}

/// Adds the content of a chunk to a batch.
pub fn write_chunk(batch: &mut Batch, shard: ShardId, chunk: &[u8]) -> Result<(), KvError> {
    let mut reader = Reader::new("snapshot chunk", chunk);
    match reader.u8()? {
        FORMAT | CHUNK_WITH_INDEXES => {}
        other => return Err(KvError::damaged("snapshot chunk", format!("unknown format {other}"))),
    }
    while !reader.is_empty() {
        let family = usize::from(reader.u8()?);
        let family = Cf::ALL.get(family).ok_or_else(|| KvError::damaged("snapshot chunk", "unknown family"))?;
        let key = [&shard.0.to_be_bytes(), reader.bytes()?].concat();
        let value = reader.bytes()?;
        if *family == Cf::Session && planted::on(Bug::SnapshotWithoutSessions) {
            continue;
        }
        batch.put(*family, key, value.to_vec());
    }
    Ok(())
}

/// Removes everything that a shard has stored.
pub fn clear(batch: &mut Batch, shard: ShardId) {
    for family in Cf::ALL {
        batch.delete_range(family, keyspace::shard_range(shard));
    }
}

/// Feeds all keys and values except the log position to a hasher, and returns their number. The hash is the same on all
/// replicas that have applied the same log entries.
pub fn content_hash(snapshot: &dyn Snapshot, shard: ShardId, hasher: &mut dyn Hasher) -> Result<u64, KvError> {
    let mut keys = 0;
    for family in Cf::ALL {
        for pair in snapshot.scan(family, keyspace::shard_range(shard)) {
            let (key, value) = pair?;
            if family == Cf::Meta && key.as_ref() == keyspace::meta(shard, MetaTag::Position) {
                continue;
            }
            hasher.write(family.name().as_bytes());
            hasher.write_usize(key.len());
            hasher.write(&key);
            hasher.write_usize(value.len());
            hasher.write(&value);
            keys += 1;
        }
    }
    Ok(keys)
}
