//! Keeps out puts that were validated against earlier schemas of their container, or against none.
//!
//! Coordinators validate, so applying a log never depends on a validator. But a coordinator may have an outdated cluster
//! map, and a transaction may commit long after its puts. Each put therefore carries the revision that it was checked
//! under, and the shard compares numbers.

use crate::change::Change;
use crate::containers::is_dropped;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{ContainerId, ShardId};

fn get(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<u64, KvError> {
    let Some(value) = view.get(Cf::Meta, &keyspace::schema_fence(shard, container))? else { return Ok(0) };
    let mut reader = Reader::new("schema fence", &value);
    reader.version(FORMAT)?;
    reader.u64()
}

/// Whether the shard has yet to learn this revision.
pub fn is_below(view: &dyn Snapshot, shard: ShardId, container: ContainerId, revision: u64) -> Result<bool, KvError> {
    Ok(revision > 0 && get(view, shard, container)? < revision && !is_dropped(view, shard, container)?)
}

/// Whether the shard knows a later revision.
pub fn is_above(view: &dyn Snapshot, shard: ShardId, container: ContainerId, revision: u64) -> Result<bool, KvError> {
    Ok(get(view, shard, container)? > revision)
}

pub(crate) fn raise(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    container: ContainerId,
    revision: u64,
) -> Result<(), KvError> {
    if is_below(overlay, shard, container, revision)? {
        let value = Writer::new().u8(FORMAT).u64(revision).finish();
        overlay.put(Cf::Meta, keyspace::schema_fence(shard, container), value);
    }
    Ok(())
}

/// Whether any of these changes to one container has to be validated again.
pub(crate) fn rejects<'a>(
    view: &dyn Snapshot,
    shard: ShardId,
    container: ContainerId,
    changes: impl IntoIterator<Item = &'a Change>,
) -> Result<bool, KvError> {
    let revisions = changes.into_iter().filter_map(|change| match change {
        Change::Put(document) => Some(document.schema_revision),
        Change::Delete | Change::Expire => None,
    });
    // The entries that a client's write changes have no revision, because its document has one. Those of a build do.
    let revisions = revisions.filter(|revision| !container.holds_values() || *revision > 0);
    let fenced = if container.holds_values() { container.base() } else { container };
    revisions.min().map_or(Ok(false), |lowest| Ok(lowest < get(view, shard, fenced)?))
}
