//! Every key of the document database. A key begins with the shard's number (u32), so a shard is one range of each
//! family.
//!
//! | family | key after the shard | value |
//! |---|---|---|
//! | `lock` | container (u64), name | transaction, deadline, version to publish |
//! | `write` | container, name, commit timestamp in descending order | record of a version, see [`crate::mvcc`] |
//! | `blk` | container, name, version (u64), label (u32) | one block |
//! | `index` | container, index (u32), value, name | see [`crate::posting_values`] |
//! | `index` | container, 0 (u32), attachment (u8), name, commit timestamp | see [`crate::posting::Attachment`] |
//! | `index` | container, index (u32), part of a text index | see [`crate::segments`] |
//! | `index` | container, 0 (u32), 255 (u8), part of the columns | see [`crate::columns`] |
//! | `txn` | part (u8), start timestamp (u64) | see [`TxnPart`] |
//! | `session` | session (u128), number of a write (u64) | outcome of the write |
//! | `meta` | tag (u8) | see [`MetaTag`] |
//!
//! A container with a shard key path also has a name directory: from a document's name to the hash that decides its
//! shard. The directory is stored like a container, under the container's number with the top bit set. Its documents
//! have no blocks.
//!
//! Documents of a container are stored in the order of their names, which is also their document order in queries.
//! Container numbers are never reused, so a container that is dropped and created again does not show its old
//! documents.

use crate::codec::{Reader, Writer};
use crate::kv::{Cf, KvError};
use phoenixmldb_types::{ContainerId, DocumentName, SessionId, ShardId, Timestamp};
use std::ops::Range;

/// Version of all keys and values of the document database.
pub const FORMAT: u8 = 1;

/// What the family `meta` holds for each shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum MetaTag {
    /// Position in the Raft log up to which the shard is applied. The node writes it; for this crate it is opaque.
    Position = 1,
    /// The resolved timestamp: nothing will commit at or below it any more.
    Resolved = 2,
    /// Versions that only readers below this timestamp see may have been removed.
    SafePoint = 3,
    /// The epoch of the shard map, and the hashes that belong to the shard.
    Configuration = 4,
    /// No transaction that began below this timestamp can create a record or prepare any more.
    RecordWatermark = 5,
    /// The largest commit timestamp so far.
    LastCommit = 6,
    /// Which containers the shard serves.
    Containers = 7,
    /// What the shard knows of the indexes of a container; the container's number follows. See [`crate::index_state`].
    Indexes = 8,
    /// A document whose blocks are still arriving; the timestamp of its beginning follows. See [`crate::upload`].
    Upload = 9,
    /// No upload that began below this timestamp can add blocks any more.
    UploadWatermark = 10,
    /// The shard keeps tallies; with the number of a container behind it, that container's. See [`crate::tally`].
    Tallies = 11,
    /// The shard is the parent or a child of a split in progress.
    Split = 12,
    /// The history and expiry of a container, whose number follows.
    Retention = 13,
    /// The lowest schema revision that a put may have; the number of its container follows.
    SchemaFence = 14,
    /// The revision of the list of deleted containers that the shard has last received.
    Deletions = 15,
    /// The state of the [columns](crate::columns) of a container, whose number follows.
    Columns = 16,
    /// Which purged data has yet to leave the files of the replicas.
    Erasure = 17,
    /// Whether the shard accepts writes, or copies those of another cluster.
    Role = 18,
    /// How far it is with that copy.
    Following = 19,
}

/// What the family `txn` holds for each transaction, under its start timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum TxnPart {
    /// The transaction record. Only the anchor has it.
    Record = 0,
    /// What this shard has promised or done for the transaction.
    Participant = 1,
    /// Marks a transaction that is unfinished here, and names its anchor. Recovery finds the transaction by this mark.
    Unfinished = 2,
}

fn shard(shard: ShardId) -> Writer {
    Writer::new().u32(shard.0)
}

#[must_use]
pub fn shard_range(id: ShardId) -> Range<Vec<u8>> {
    shard(id).finish()..Writer::new().u64(u64::from(id.0 + 1) << 32).finish()[..4].to_vec()
}

/// The beginning of every key of a document: shard, container, name.
#[must_use]
pub fn document(id: ShardId, container: ContainerId, name: &DocumentName) -> Vec<u8> {
    Writer::with_capacity(name.as_str().len() + 14).u32(id.0).u64(container.0).key_text(name.as_str()).finish()
}

/// The shard and the container of a document's keys.
pub fn place_of(document: &[u8]) -> Result<(ShardId, ContainerId), KvError> {
    let mut reader = Reader::new("key", document);
    Ok((ShardId(reader.u32()?), ContainerId(reader.u64()?)))
}

/// The beginning of every key of a container.
#[must_use]
pub fn container(id: ShardId, container: ContainerId) -> Vec<u8> {
    shard(id).u64(container.0).finish()
}

/// The keys of a container in any family of [`BY_CONTAINER`].
#[must_use]
pub fn container_range(id: ShardId, container: ContainerId) -> Range<Vec<u8>> {
    let end = container.0.checked_add(1).map(|next| self::container(id, ContainerId(next)));
    self::container(id, container)..end.unwrap_or_else(|| shard_range(id).end)
}

/// The keys of documents whose names begin with `prefix` and come after `after`.
#[must_use]
pub fn name_range(id: ShardId, container: ContainerId, prefix: &str, after: Option<&str>) -> Range<Vec<u8>> {
    let head = shard(id).u64(container.0);
    let first = head.clone().raw(prefix.as_bytes()).finish();
    // The byte 0xFF does not occur in UTF-8, so it sorts after every name with this prefix.
    let end = head.clone().raw(prefix.as_bytes()).u8(0xFF).finish();
    let start = match after {
        // In every key of the document `after`, its name is followed by 0, 0. In a longer name, a larger byte follows.
        Some(after) => head.raw(after.as_bytes()).u8(0).u8(1).finish().max(first),
        None => first,
    };
    start..end
}

/// The versions at or below a timestamp, the newest one first.
#[must_use]
pub fn versions(document: &[u8], at: Timestamp) -> Range<Vec<u8>> {
    Writer::new().raw(document).descending(at.0).finish()..Writer::new().raw(document).u8(0xFF).u64(u64::MAX).finish()
}

/// What all keys in [`Cf::Write`] of one document begin with.
#[must_use]
pub fn without_timestamp(key: &[u8]) -> &[u8] {
    &key[..key.len().saturating_sub(size_of::<u64>())]
}

/// Whether a range of [`Cf::Write`] starts at a version, and has no versions of another document.
#[must_use]
pub fn is_of_one_document(range: &Range<Vec<u8>>) -> bool {
    let document = without_timestamp(&range.start);
    let name = document.get(size_of::<u32>() + size_of::<u64>()..).and_then(|name| name.strip_suffix(&[0, 0]));
    name.is_some_and(|name| !name.contains(&0)) && range.end.starts_with(document)
}

/// The record of one version.
#[must_use]
pub fn version(document: &[u8], commit: Timestamp) -> Vec<u8> {
    Writer::with_capacity(document.len() + 8).raw(document).descending(commit.0).finish()
}

/// One block of one version.
#[must_use]
pub fn block(document: &[u8], version: Timestamp, label: u32) -> Vec<u8> {
    Writer::with_capacity(document.len() + 12).raw(document).u64(version.0).u32(label).finish()
}

/// All blocks of one version.
#[must_use]
pub fn blocks(document: &[u8], version: Timestamp) -> Range<Vec<u8>> {
    Writer::new().raw(document).u64(version.0).finish()
        ..Writer::new().raw(document).u64(version.0).u64(u64::MAX).finish()
}

/// The outcome of one write of a session. Number 0 is the record of the session itself.
#[must_use]
pub fn session(id: ShardId, session: SessionId, sequence: u64) -> Vec<u8> {
    shard(id).u128(session.0).u64(sequence).finish()
}

/// The outcomes of a session, from number `from` to the one before `to`.
#[must_use]
pub fn session_range(id: ShardId, session_id: SessionId, from: u64, to: u64) -> Range<Vec<u8>> {
    session(id, session_id, from)..session(id, session_id, to)
}

/// The session of a key in [`Cf::Session`].
pub fn parse_session(key: &[u8]) -> Result<SessionId, KvError> {
    let mut reader = Reader::new("session key", key);
    reader.u32()?;
    Ok(SessionId(reader.u128()?))
}

#[must_use]
pub fn transaction(id: ShardId, part: TxnPart, start: Timestamp) -> Vec<u8> {
    shard(id).u8(part as u8).u64(start.0).finish()
}

/// One part of all transactions that began before `to`.
#[must_use]
pub fn transactions(id: ShardId, part: TxnPart, to: Timestamp) -> Range<Vec<u8>> {
    transaction(id, part, Timestamp::ZERO)..transaction(id, part, to)
}

/// The start timestamp of a key in [`Cf::Txn`].
pub fn parse_transaction(key: &[u8]) -> Result<Timestamp, KvError> {
    let mut reader = Reader::new("transaction key", key);
    reader.u32()?;
    reader.u8()?;
    Ok(Timestamp(reader.u64()?))
}

#[must_use]
pub fn meta(id: ShardId, tag: MetaTag) -> Vec<u8> {
    shard(id).u8(tag as u8).finish()
}

/// What the shard knows of the indexes of a container.
#[must_use]
pub fn indexes(id: ShardId, container: ContainerId) -> Vec<u8> {
    shard(id).u8(MetaTag::Indexes as u8).u64(container.0).finish()
}

/// As [`indexes`], of all containers of the shard.
#[must_use]
pub fn all_indexes(id: ShardId) -> Range<Vec<u8>> {
    meta(id, MetaTag::Indexes)..shard(id).u8(MetaTag::Indexes as u8 + 1).finish()
}

#[must_use]
pub fn retention(id: ShardId, container: ContainerId) -> Vec<u8> {
    shard(id).u8(MetaTag::Retention as u8).u64(container.0).finish()
}

/// As [`retention`], of all containers of the shard.
#[must_use]
pub fn all_retentions(id: ShardId) -> Range<Vec<u8>> {
    meta(id, MetaTag::Retention)..shard(id).u8(MetaTag::Retention as u8 + 1).finish()
}

#[must_use]
pub fn schema_fence(id: ShardId, container: ContainerId) -> Vec<u8> {
    shard(id).u8(MetaTag::SchemaFence as u8).u64(container.0).finish()
}

/// As [`schema_fence`], of all containers of the shard.
#[must_use]
pub fn all_schema_fences(id: ShardId) -> Range<Vec<u8>> {
    meta(id, MetaTag::SchemaFence)..shard(id).u8(MetaTag::SchemaFence as u8 + 1).finish()
}

#[must_use]
pub fn columns(id: ShardId, container: ContainerId) -> Vec<u8> {
    shard(id).u8(MetaTag::Columns as u8).u64(container.0).finish()
}

/// As [`columns`], of all containers of the shard.
#[must_use]
pub fn all_columns(id: ShardId) -> Range<Vec<u8>> {
    meta(id, MetaTag::Columns)..shard(id).u8(MetaTag::Columns as u8 + 1).finish()
}

/// What the shard knows of the upload that began at this timestamp.
#[must_use]
pub fn upload(id: ShardId, begun: Timestamp) -> Vec<u8> {
    shard(id).u8(MetaTag::Upload as u8).u64(begun.0).finish()
}

/// The container of a key in any family of [`BY_CONTAINER`].
pub fn parse_container(key: &[u8]) -> Result<ContainerId, KvError> {
    let mut reader = Reader::new("key", key);
    reader.u32()?;
    Ok(ContainerId(reader.u64()?))
}

/// The container, name and commit timestamp of a key in [`Cf::Write`].
pub fn parse_version(key: &[u8]) -> Result<(ContainerId, DocumentName, Timestamp), KvError> {
    let mut reader = Reader::new("version key", key);
    reader.u32()?;
    let container = ContainerId(reader.u64()?);
    let name = reader.key_text()?;
    let name = DocumentName::parse(&name).map_err(|error| KvError::damaged("version key", error.to_string()))?;
    Ok((container, name, Timestamp(reader.descending()?)))
}

/// The two parts of a key in [`Cf::Write`]: the beginning, which all versions of the document share, and the commit
/// timestamp.
pub fn split_version(key: &[u8]) -> Result<(&[u8], Timestamp), KvError> {
    let (document, at) =
        key.split_last_chunk().ok_or_else(|| KvError::damaged("version key", "the timestamp is missing"))?;
    Ok((document, Timestamp(!u64::from_be_bytes(*at))))
}

/// The container and name of a key in [`Cf::Lock`].
pub fn parse_document(key: &[u8]) -> Result<(ContainerId, DocumentName), KvError> {
    let mut reader = Reader::new("lock key", key);
    reader.u32()?;
    let container = ContainerId(reader.u64()?);
    let name = reader.key_text()?;
    let name = DocumentName::parse(&name).map_err(|error| KvError::damaged("lock key", error.to_string()))?;
    Ok((container, name))
}

/// The families whose keys begin with shard and container.
pub const BY_CONTAINER: [Cf; 4] = [Cf::Lock, Cf::Write, Cf::Block, Cf::Index];

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> Vec<u8> {
        document(ShardId(3), ContainerId(9), &DocumentName::parse(name).unwrap())
    }

    #[test]
    fn shards_and_containers_are_ranges_of_keys() {
        for in_range in [key("a"), key("z/é"), meta(ShardId(3), MetaTag::Position)] {
            assert!(shard_range(ShardId(3)).contains(&in_range));
            assert!(!shard_range(ShardId(4)).contains(&in_range));
        }
        assert!(container_range(ShardId(3), ContainerId(9)).contains(&key("a")));
        assert!(!container_range(ShardId(3), ContainerId(8)).contains(&key("a")));
        let last = container_range(ShardId(3), ContainerId(u64::MAX));
        assert!(last.contains(&document(ShardId(3), ContainerId(u64::MAX), &DocumentName::parse("a").unwrap())));
        assert!(!last.contains(&key("a")) && last.end == shard_range(ShardId(3)).end);
    }

    #[test]
    fn newer_versions_come_first_and_longer_names_are_apart() {
        let a = key("a");
        let range = versions(&a, Timestamp(5));
        assert!(range.contains(&version(&a, Timestamp(5))));
        assert!(range.contains(&version(&a, Timestamp(0))));
        assert!(!range.contains(&version(&a, Timestamp(6))));
        assert!(version(&a, Timestamp(6)) < version(&a, Timestamp(5)));
        assert!(!range.contains(&version(&key("aa"), Timestamp(3))));
        assert!(is_of_one_document(&range) && !is_of_one_document(&(range.start.clone()..key("b"))));
        assert!(!is_of_one_document(&name_range(ShardId(3), ContainerId(0), "abcdefgh", None)));
        assert!(!range.contains(&version(&key("a/b"), Timestamp(3))));
    }

    #[test]
    fn a_page_begins_after_the_last_name_of_the_page_before() {
        let all = name_range(ShardId(3), ContainerId(9), "o", None);
        assert!(all.contains(&version(&key("o1"), Timestamp(1))));
        assert!(!all.contains(&version(&key("n"), Timestamp(1))));
        assert!(!all.contains(&version(&key("p"), Timestamp(1))));
        let rest = name_range(ShardId(3), ContainerId(9), "o", Some("o1"));
        assert!(!rest.contains(&version(&key("o1"), Timestamp(0))));
        assert!(!rest.contains(&version(&key("o1"), Timestamp::MAX)));
        assert!(rest.contains(&version(&key("o10"), Timestamp::MAX)));
        assert!(rest.contains(&version(&key("o2"), Timestamp(1))));
    }

    #[test]
    fn version_keys_are_read_back() {
        assert_eq!(split_version(&version(&key("x"), Timestamp(77))).unwrap(), (&*key("x"), Timestamp(77)));
        assert!(split_version(&[1, 2, 3]).is_err());
        let (container, name, at) = parse_version(&version(&key("x/y.xml"), Timestamp(77))).unwrap();
        assert_eq!((container, name.as_str(), at), (ContainerId(9), "x/y.xml", Timestamp(77)));
    }

    #[test]
    fn keys_of_locks_and_transactions_are_read_back() {
        let (container, name) = parse_document(&key("x/y.xml")).unwrap();
        assert_eq!((container, name.as_str()), (ContainerId(9), "x/y.xml"));
        let record = transaction(ShardId(3), TxnPart::Record, Timestamp(5));
        assert_eq!(parse_transaction(&record).unwrap(), Timestamp(5));
        let range = transactions(ShardId(3), TxnPart::Record, Timestamp(6));
        assert!(range.contains(&record));
        assert!(!range.contains(&transaction(ShardId(3), TxnPart::Record, Timestamp(6))));
        assert!(!range.contains(&transaction(ShardId(3), TxnPart::Participant, Timestamp(5))));
    }
}
