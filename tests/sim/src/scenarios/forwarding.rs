//! Calls of a transaction that reach its coordinator through another node, and whose responses are lost on the way back.

use super::steps::{LIMIT, coordinator, eventually, store_on, text};
use crate::api::Api;
use crate::world::{CONTAINER, World};
use phoenixmldb_proto::v1::BeginTransactionRequest;
use phoenixmldb_types::{Code, ShardId};
use std::sync::Arc;

/// The API of a node, by its number.
fn api(world: &Arc<World>, node: usize) -> Api {
    Api::new(world, node - 1).within(4 * LIMIT)
}

async fn begin(api: &Api) -> String {
    api.begin(BeginTransactionRequest::default()).await.unwrap().transaction.unwrap().transaction_id
}

pub(super) async fn a_commit_is_settled_on_the_shards(world: Arc<World>) {
    // Node 1 holds no replica of this shard, so node 5 can still reach its leader.
    let name = store_on(&world, ShardId(1)).await;
    let txn = begin(&api(&world, 1)).await;
    api(&world, 5).put_in(&txn, CONTAINER, &name, "<b/>").await.unwrap();
    world.network.cut(1, 5);
    let answer = api(&world, 5).commit(&txn).await;
    let here = coordinator(&world, 2);
    eventually(|| async { text(&here, CONTAINER, &name).await.unwrap().filter(|found| found == "<b/>") }).await;
    assert!(!answer.as_ref().is_err_and(|error| error.code == Code::TxnAborted), "{answer:?}");
}

pub(super) async fn an_update_that_may_have_run_is_not_redirected(world: Arc<World>) {
    let name = store_on(&world, ShardId(1)).await;
    let txn = begin(&api(&world, 1)).await;
    world.network.cut(1, 5);
    let update = format!("insert node <b/> into doc('{CONTAINER}/{name}')/a");
    let error = api(&world, 5).query_in(&txn, &update).await.unwrap_err();
    let found = api(&world, 1).get_in(&txn, CONTAINER, &name).await.unwrap().unwrap();
    assert_eq!((found.text.as_str(), error.code), ("<a><b/></a>", Code::OutcomeUnknown));
}
