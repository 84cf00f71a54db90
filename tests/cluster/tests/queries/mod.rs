//! What queries return, and which shards and documents they read for it. No step injects a fault, so they share their servers.

mod filtered;
mod ranking;
mod results;
mod shard_keys;
mod vectors;

use crate::shared::Servers;
use phoenixmldb_cluster_tests::turn;

const SHARDS: u32 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_are_complete_and_ask_only_for_what_they_need() {
    let _turn = turn().await;
    let servers = &Servers::steady(SHARDS, &[]).await;
    // First, because it counts the requests of each shard, and deleted containers cause some.
    servers.step(shard_keys::documents_with_the_same_shard_key_share_a_shard(servers)).await;
    servers.step(shard_keys::two_document_types_share_a_key_and_a_unique_index(servers)).await;
    servers.step(results::queries_over_all_shards_are_complete_and_ordered(servers)).await;
    servers.step(filtered::the_shards_send_only_the_documents_that_a_query_needs(servers)).await;
    servers.step(ranking::scores_depend_only_on_the_documents_that_a_query_sees(servers)).await;
    servers.step(vectors::searches_by_meaning_follow_snapshots_renames_and_restores(servers)).await;
}
