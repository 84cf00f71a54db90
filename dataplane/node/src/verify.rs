//! Verifies the databases in the data directory of a node that is not running, without changing them.

use phoenixmldb_engine::ReadOnlyDb;
use phoenixmldb_store::verify::verify_shard;
use phoenixmldb_store::{Cf, KvError, Snapshot, keyspace};
use phoenixmldb_types::ShardId;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub use phoenixmldb_store::verify::{Fault, ShardReport};

/// Opens a RocksDB database and reads all of it. Error: a file is missing, or fails its checksum.
pub fn verify_checksums(path: &Path) -> Result<(), KvError> {
    ReadOnlyDb::open(path)?.verify_checksums()
}

/// Verifies the shards in `expected`, and all others that have documents in the database at `path`. Error: the
/// database cannot be opened.
pub fn verify_documents(path: &Path, expected: &[ShardId]) -> Result<BTreeMap<ShardId, ShardReport>, KvError> {
    let database = ReadOnlyDb::open(path)?;
    let mut shards = stored_shards(&database);
    shards.extend(expected);
    Ok(shards.into_iter().map(|shard| (shard, verify_shard(&database, shard))).collect())
}

/// The shards that have documents. The search ends at a damaged file, which [`verify_checksums`] reports.
fn stored_shards(database: &dyn Snapshot) -> BTreeSet<ShardId> {
    let mut shards = BTreeSet::new();
    let mut rest = Vec::new()..u32::MAX.to_be_bytes().to_vec();
    while let Some(Ok((key, _))) = database.scan(Cf::Write, rest.clone()).next() {
        let Ok((shard, _)) = keyspace::place_of(&key) else { break };
        rest.start = keyspace::shard_range(shard).end;
        shards.insert(shard);
    }
    shards
}
