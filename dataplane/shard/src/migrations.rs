//! Decode and replay: what the logs and records of earlier releases lack, and what it means.

use crate::age::Gaps;
use crate::limits::CLOCK_AHEAD_MS_MAX;
use crate::txn::record::ParticipantState;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::Reader;
use phoenixmldb_types::{ShardId, Timestamp};

/// Release 0.6.0 begins the snapshot chunks of a shard with declared indexes with this byte. They have the usual layout.
pub(crate) const CHUNK_WITH_INDEXES: u8 = 2;

/// Reads the field that follows the bound in a clock command. Before 0.4.0, the command ended with the bound.
pub(crate) fn read_distorted_below(reader: &mut Reader<'_>) -> Result<Timestamp, KvError> {
    Ok(if reader.is_empty() { Timestamp::ZERO } else { Timestamp(reader.u64()?) })
}

/// Releases before 0.4.0 recorded no gaps. If they have left timestamps ahead of the clocks, there was a jump of this length.
pub(crate) fn unrecorded_gap_ms(recorded: &Gaps, ahead_ms: u64) -> u64 {
    if recorded.is_empty() && ahead_ms > CLOCK_AHEAD_MS_MAX { ahead_ms } else { 0 }
}

/// Reads the anchor in the mark of an unfinished transaction. The first releases marked only anchors, and did not name them.
pub(crate) fn read_anchor(mark: &mut Reader<'_>, shard: ShardId) -> Result<ShardId, KvError> {
    Ok(if mark.is_empty() { shard } else { ShardId(mark.u32()?) })
}

/// Whether a participant without a mark is unfinished all the same. The first releases did not mark shards that had only prepared.
pub(crate) fn is_unfinished_without_mark(participant: &[u8]) -> Result<bool, KvError> {
    Ok(!ParticipantState::decode(participant)?.is_finished())
}

#[cfg(test)]
mod tests {
    use crate::snapshot::write_chunk;
    use phoenixmldb_store::{Batch, Kv, MemoryKv};
    use phoenixmldb_types::ShardId;

    #[test]
    fn both_kinds_of_snapshot_chunk_are_read_alike() {
        let [usual, with_indexes] = [1, 2].map(|format| {
            let (kv, mut batch) = (MemoryKv::default(), Batch::default());
            write_chunk(&mut batch, ShardId(3), &[format, 0, 1, b'k', 1, b'v']).unwrap();
            kv.write(batch).unwrap();
            kv.dump()
        });
        assert_eq!((usual.len(), usual), (1, with_indexes));
    }
}
