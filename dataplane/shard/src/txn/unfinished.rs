//! Transactions that are not finished on a shard. The shard's leader looks for them regularly: it finishes those whose
//! coordinator is dead, and forgets the finished ones once nobody can ask for their outcome any more.
//!
//! A shard marks a transaction as unfinished when it prepares, and removes the mark when it has resolved. On the anchor
//! the mark stays until all participants have resolved, because they learn the decision there. Nothing is forgotten
//! that is newer than the oldest mark.

use crate::limits::FORGOTTEN_ENTRIES_MAX;
use crate::meta::put_timestamp;
use crate::migrations;
use crate::txn::record::{ParticipantState, status, watermark};
use crate::txn::status::TxnStatus;
use phoenixmldb_store::codec::Reader;
use phoenixmldb_store::keyspace::{self, FORMAT, MetaTag, TxnPart};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{ShardId, Timestamp, TxnId};

/// A transaction that is unfinished on a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnfinishedTxn {
    pub txn: TxnId,
    /// What this shard knows of the transaction.
    pub status: TxnStatus,
    /// The shards that prepare. Only the anchor knows them.
    pub participants: Vec<ShardId>,
    /// True when this shard has prepared and not yet resolved.
    pub is_promised: bool,
}

/// The first `limit` unfinished transactions of a shard, the oldest first.
pub fn list(snapshot: &dyn Snapshot, shard: ShardId, limit: usize) -> Result<Vec<UnfinishedTxn>, KvError> {
    let range = keyspace::transactions(shard, TxnPart::Unfinished, Timestamp::MAX);
    let pairs = snapshot.scan(Cf::Txn, range).take(limit);
    pairs
        .map(|pair| {
            let (key, value) = pair?;
            let mut reader = Reader::new("mark", &value);
            reader.version(FORMAT)?;
            let anchor = migrations::read_anchor(&mut reader, shard)?;
            let txn = TxnId { anchor, start_ts: keyspace::parse_transaction(&key)? };
            let (status, participants) = status(snapshot, shard, txn)?;
            let is_promised = ParticipantState::load(snapshot, shard, txn)?.is_some_and(|state| !state.is_finished());
            Ok(UnfinishedTxn { txn, status, participants, is_promised })
        })
        .collect()
}

/// Whether the shard stores anything about a transaction that began below a timestamp.
pub fn has_older(snapshot: &dyn Snapshot, shard: ShardId, below: Timestamp) -> Result<bool, KvError> {
    for part in [TxnPart::Record, TxnPart::Participant] {
        if snapshot.scan(Cf::Txn, keyspace::transactions(shard, part, below)).next().transpose()?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Forgets finished transactions that began below a timestamp, and raises the watermark: up to the oldest unfinished
/// transaction, and past [`FORGOTTEN_ENTRIES_MAX`] entries at most.
pub(crate) fn forget(overlay: &mut Overlay<'_>, shard: ShardId, below: Timestamp) -> Result<(), KvError> {
    let known = watermark(overlay, shard)?;
    let mut reached = below;
    let mut finished = Vec::new();
    if let Some(pair) = overlay.scan(Cf::Txn, keyspace::transactions(shard, TxnPart::Unfinished, below)).next() {
        reached = keyspace::parse_transaction(&pair?.0)?;
    }
    for part in [TxnPart::Record, TxnPart::Participant] {
        let scan = overlay.scan(Cf::Txn, keyspace::transactions(shard, part, reached));
        for (count, pair) in scan.enumerate() {
            let (key, value) = pair?;
            let start_ts = keyspace::parse_transaction(&key)?;
            let is_unfinished = part == TxnPart::Participant && migrations::is_unfinished_without_mark(&value)?;
            if is_unfinished || count == FORGOTTEN_ENTRIES_MAX {
                reached = start_ts;
                break;
            }
            finished.push((start_ts, key));
        }
    }
    if reached <= known {
        return Ok(());
    }
    for (start_ts, key) in finished {
        if start_ts < reached {
            overlay.delete(Cf::Txn, key.to_vec());
        }
    }
    put_timestamp(overlay, shard, MetaTag::RecordWatermark, reached);
    Ok(())
}
