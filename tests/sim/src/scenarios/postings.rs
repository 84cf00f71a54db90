//! Index entries that must not go missing. Every container has an index on the element `v`.

use super::steps::{LIMIT, coordinator, eventually, put};
use crate::invariants::collected;
use crate::monitor::check_postings;
use crate::world::{CONTAINER, World, complete_indexes};
use phoenixmldb_state::change_container;
use phoenixmldb_types::{ClusterMap, IndexChange};
use std::future::ready;
use std::sync::Arc;

pub(super) async fn a_collected_version_leaves_the_postings_that_it_shares(world: Arc<World>) {
    for content in ["<a><v>1</v></a>", "<b><v>1</v></b>"] {
        coordinator(&world, 1).put_document(put(CONTAINER, "a.xml", content, true), LIMIT).await.unwrap();
    }
    collected::check(&world).await.unwrap();
    check_postings(&world).unwrap();
}

pub(super) async fn an_index_includes_the_write_of_a_node_that_does_not_know_it(world: Arc<World>) {
    let mut map = ClusterMap::clone(&world.map());
    map.version += 1;
    let rebuild = IndexChange::Rebuild { name: None, words_version: 0, converts: None };
    change_container(&mut map.containers[0], &rebuild, map.generation, 0).unwrap();
    let mut delays_ms = [0, 0, 0, 0, 3_600_000].into_iter();
    world.spread_map(map.clone(), &mut || delays_ms.next().unwrap());
    let shards: Vec<_> = map.shards.shards.iter().map(|shard| shard.id).collect();
    eventually(|| ready(complete_indexes(&world, &map.containers, &shards).pop())).await;
    coordinator(&world, 5).put_document(put(CONTAINER, "a.xml", "<a><v>1</v></a>", true), LIMIT).await.unwrap();
    check_postings(&world).unwrap();
}
