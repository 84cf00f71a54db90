//! What the leaders of the shards report about the indexes that they build.

use super::World;
use phoenixmldb_state::CompleteIndexes;
use phoenixmldb_store::index_state;
use phoenixmldb_types::{GroupId, MapContainer, ShardId};

/// Containers whose indexes are complete on all shards, and were not before.
pub(crate) fn complete_indexes(world: &World, containers: &[MapContainer], shards: &[ShardId]) -> Vec<CompleteIndexes> {
    let building = containers.iter().filter(|container| container.index_changes.is_building());
    let is_complete = |container: &&MapContainer| {
        shards.iter().all(|shard| {
            let leading = world.leading(GroupId::shard(*shard));
            let known = leading.and_then(|leading| {
                index_state::get(&*leading.replicas.kv().snapshot(), *shard, container.id).ok().flatten()
            });
            known.is_some_and(|known| known.version == container.index_changes.version && known.is_complete())
        })
    };
    let complete = |container: &MapContainer| CompleteIndexes {
        container: container.id,
        version: container.index_changes.version,
    };
    building.filter(is_complete).map(complete).collect()
}
