//! Reads documents at a timestamp. The caller makes sure that nothing can still commit at or below that timestamp.

use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::{EncodedDocument, KvError, Snapshot, keyspace};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};

/// `None` when the document does not exist at this timestamp.
pub fn get(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    name: &DocumentName,
    at: Timestamp,
) -> Result<Option<(VersionInfo, EncodedDocument)>, KvError> {
    let Some(info) = info(snapshot, shard, container, name, at)? else { return Ok(None) };
    let content = mvcc::load(snapshot, &keyspace::document(shard, container, name), &info)?;
    Ok(Some((info, content)))
}

/// As [`info`], if the reader may see the version.
pub fn masked_info(
    snapshot: &dyn Snapshot,
    (shard, container): (ShardId, ContainerId),
    name: &DocumentName,
    at: Timestamp,
    mask: &Mask,
) -> Result<Option<VersionInfo>, KvError> {
    let document = keyspace::document(shard, container, name);
    mask.filter(snapshot, &document, mvcc::record_at(snapshot, &document, at)?.and_then(Record::into_put))
}

/// As [`get`], without reading the content.
pub fn info(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    name: &DocumentName,
    at: Timestamp,
) -> Result<Option<VersionInfo>, KvError> {
    let document = keyspace::document(shard, container, name);
    Ok(mvcc::record_at(snapshot, &document, at)?.and_then(Record::into_put))
}
