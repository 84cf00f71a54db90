//! An index that readers use names every document by each of its values.
//!
//! Clients would seldom notice a missing posting, because the next write of the document, or the next rebuild, adds it again.

use phoenixmldb_protocol::indexing::values::ValueCollector;
use phoenixmldb_store::posting::Posting;
use phoenixmldb_store::{Cf, DecodeError, Snapshot, index_state, keyspace, mvcc};
use phoenixmldb_types::{DocumentName, MapContainer, ShardId, Timestamp};

/// A document of a replica whose newest version lacks a posting.
pub fn unposted(
    view: &dyn Snapshot,
    shard: ShardId,
    container: &MapContainer,
) -> Result<Option<DocumentName>, DecodeError> {
    let state = index_state::get(view, shard, container.id)?;
    let mut used = container.all_indexes();
    used.retain(|index| index_state::is_usable(state.as_ref(), index.key, index.since, Timestamp::MAX));
    for (name, info) in mvcc::list(view, shard, container.id, "", None, usize::MAX, Timestamp::MAX)?.0 {
        if info.media_type.is_some() {
            continue;
        }
        let document = keyspace::document(shard, container.id, &name);
        let content = mvcc::load(view, &document, &info)?;
        let mut values = ValueCollector::new(container, content.metadata.as_ref());
        content.replay(&mut values)?;
        let has = |posting: &Posting| view.get(Cf::Index, &posting.key(&document)).map(|found| found.is_some());
        for posting in values.finish().entries {
            let is_used = used.iter().any(|index| index.key == posting.index());
            if is_used && !has(&posting)? && !has(&Posting::any(posting.index()))? {
                return Ok(Some(name));
            }
        }
    }
    Ok(None)
}
