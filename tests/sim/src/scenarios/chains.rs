//! Updates that build on a proposal which then fails, and transactions that are replayed.

use super::steps::{LIMIT, coordinator, propose, read, store_on, write};
use crate::api::Api;
use crate::world::{CONTAINER, World};
use axum::extract::Request;
use phoenixmldb_proto::v1::{BeginTransactionRequest, TransactionInfo};
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_shard::txn::TxnCommand;
use phoenixmldb_types::{Code, ShardId, Timestamp, TxnId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const SHARD: ShardId = ShardId(0);

/// The API of the leader of [`SHARD`].
fn api(world: &Arc<World>) -> Api {
    Api::new(world, 0).within(LIMIT)
}

/// Stores a counter at 0. Returns its name and an expression for its element.
async fn counter(world: &World) -> (String, String) {
    let name = store_on(world, SHARD).await;
    write(world, &name, "<n>0</n>").await;
    (name.clone(), format!("doc('{CONTAINER}/{name}')/n"))
}

fn add(counter: &str, amount: u64) -> String {
    format!("replace value of node {counter} with {counter} + {amount}")
}

async fn begin(api: &Api) -> TransactionInfo {
    api.begin(BeginTransactionRequest { will_retry: true, ..Default::default() }).await.unwrap().transaction.unwrap()
}

/// Runs an update while the log refuses a commit that adds 10. Returns the counter at the end.
async fn beside_a_failing_proposal(world: &Arc<World>, update: impl Fn(&str) -> String) -> Option<String> {
    let (api, (name, counter)) = (api(world), counter(world).await);
    let doomed = begin(&api).await;
    api.query_in(&doomed.transaction_id, &add(&counter, 10)).await.unwrap();
    world.network.set_weather(Weather { delay_ms: (50, 50), ..Weather::default() });
    let txn = TxnId { anchor: SHARD, start_ts: Timestamp(doomed.start_timestamp) };
    let abort = propose(world, SHARD, TxnCommand::Abort { txn, now: Timestamp::MAX });
    let commit = async {
        // The update is then still waiting for its snapshot.
        sleep(Duration::from_millis(50)).await;
        coordinator(world, 1).commit(txn.handle(), LIMIT).await
    };
    let follower = async {
        let request = Request::builder().method("POST").uri("/v1/update").header("Content-Type", "application/xquery");
        world.http(0, request.body(update(&counter).into()).unwrap()).await.unwrap().status()
    };
    let (_, committed, status) = tokio::join!(abort, commit, follower);
    assert_eq!(committed.unwrap_err().code(), Code::TxnAborted);
    assert_eq!(status, 200);
    read(world, &name).await
}

pub(super) async fn a_failed_proposal_takes_its_successor_along(world: Arc<World>) {
    assert_eq!(beside_a_failing_proposal(&world, |counter| add(counter, 1)).await.as_deref(), Some("<n>1</n>"));
}

pub(super) async fn a_failed_proposal_causes_no_error(world: Arc<World>) {
    let update = |counter: &str| format!("if ({counter} = 10) then error() else {}", add(counter, 1));
    assert_eq!(beside_a_failing_proposal(&world, update).await.as_deref(), Some("<n>1</n>"));
}

pub(super) async fn a_replay_commits_only_with_the_same_answers(world: Arc<World>) {
    let (api, (name, counter)) = (api(&world), counter(&world).await);
    let (blind, informed) = (begin(&api).await.transaction_id, begin(&api).await.transaction_id);
    api.query_in(&blind, &add(&counter, 10)).await.unwrap();
    assert_eq!(api.query_in(&informed, &format!("string({counter})")).await.unwrap()[0].text, "0");
    api.put_in(&informed, CONTAINER, &name, "<n>100</n>").await.unwrap();
    write(&world, &name, "<n>1</n>").await;
    let commit_timestamp = api.commit(&blind).await.unwrap().commit_timestamp;
    assert_eq!(api.commit(&informed).await.map_err(|error| error.code), Err(Code::TxnConflict));
    let found = api.get(CONTAINER, &name, None).await.unwrap().unwrap();
    assert_eq!((found.text.as_str(), found.version), ("<n>11</n>", commit_timestamp));
    let without_node = blind.split('@').next().unwrap();
    assert_eq!(Api::new(&world, 4).settle(without_node).await.unwrap(), "committed");
}
