//! Scenarios that random seeds reach seldom: real nodes on simulated time, without random faults.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod caches;
mod conflicts;
mod containers;
mod idempotent_commits;
mod locks;
mod outcomes;

use phoenixmldb_coordinator::documents::PutRequest;
use phoenixmldb_coordinator::{
    BeginRequest, Coordinator, CoordinatorError, Isolation, QueryRequest, ReadConsistency, ResultPart,
};
use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus};
use phoenixmldb_shard::{Change, Outcome, ShardCommand};
use phoenixmldb_sim::history::History;
use phoenixmldb_sim::world::{CONTAINER, Running, World};
use phoenixmldb_sim::{ClusterConfig, in_simulated_time};
use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, Epoch, ShardId, Timestamp, TxnHandle, TxnId};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(5);

/// A limit that ends before the deadline of the transactions that [`prepare`] makes.
const SHORT: Duration = Duration::from_millis(400);

/// Runs a test on a cluster of five nodes without faults. Shard n has its copies on the nodes n + 1 to n + 3.
fn with_cluster<Fut: Future<Output = ()>>(test: impl FnOnce(Arc<World>) -> Fut) {
    in_simulated_time(1, async {
        let cluster = ClusterConfig { nodes: 5, ..ClusterConfig::default() };
        test(World::start(1, cluster, Arc::new(History::new(false))).await).await;
    });
}

fn coordinator(world: &World, node: usize) -> Coordinator {
    world.running(node - 1).unwrap().coordinator.clone()
}

fn put<'a>(container: &'a str, name: &'a str, content: &'a str, overwrite: bool) -> PutRequest<'a> {
    PutRequest {
        container,
        name,
        content: content.as_bytes(),
        media_type: None,
        overwrite,
        if_version: None,
        metadata: None,
        stamp: None,
    }
}

async fn text(coordinator: &Coordinator, container: &str, name: &str) -> Result<Option<String>, CoordinatorError> {
    let found = coordinator.get_document(container, name, ReadConsistency::Strong, None, true, LIMIT).await?;
    Ok(found.document.and_then(|(_, content)| Some(content?.to_xml().unwrap())))
}

/// The items of a query in a transaction, joined to one text.
async fn ask(coordinator: &Coordinator, txn: TxnHandle, query: &str) -> Result<String, CoordinatorError> {
    let request = QueryRequest { text: query.to_owned(), ..QueryRequest::default() };
    let (mut parts, mut found) = (coordinator.query_in(txn, request, None, LIMIT).await?, String::new());
    while let ResultPart::Items(items) = parts.recv().await.unwrap()? {
        found.push_str(&items.text);
    }
    Ok(found)
}

/// Repeats an attempt until it succeeds, because the cluster may still elect leaders.
async fn eventually<T, Fut>(attempt: impl Fn() -> Fut) -> T
where
    Fut: Future<Output = Option<T>>,
{
    for _ in 0..600 {
        if let Some(done) = attempt().await {
            return done;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("it has not happened within half a minute");
}

async fn leader(world: &World, shard: ShardId) -> Arc<Running> {
    eventually(|| async {
        (0..5).filter_map(|at| world.running(at)).find(|running| running.replicas.led().contains(&shard))
    })
    .await
}

async fn propose(world: &World, shard: ShardId, command: TxnCommand) -> Outcome {
    let leader = leader(world, shard).await;
    leader.replicas.write(shard, ShardCommand::Transaction(command), &leader.timestamps).await.unwrap()
}

/// Prepares the deletion of a document on some shards, like a coordinator that dies afterwards. The first shard is the
/// anchor.
async fn prepare(world: &World, name: &str, shards: &[ShardId]) -> TxnId {
    prepare_in(world, ContainerId(1), name, shards).await
}

async fn prepare_in(world: &World, container: ContainerId, name: &str, shards: &[ShardId]) -> TxnId {
    let leader = leader(world, shards[0]).await;
    let start_ts = eventually(|| async { leader.timestamps.next().await.ok() }).await;
    let txn = TxnId { anchor: shards[0], start_ts };
    for shard in shards {
        let name = DocumentName::parse(name).unwrap();
        let prepare = TxnCommand::Prepare {
            txn,
            epoch: Epoch(1),
            deadline: start_ts.plus_ms(1_000),
            participants: shards.to_vec(),
            intents: vec![Intent { container, name, change: Change::Delete }],
            stamp: None,
        };
        assert_eq!(propose(world, *shard, prepare).await, Outcome::Prepared);
    }
    txn
}

/// Commits the transaction's record, like a coordinator that dies afterwards.
async fn decide(world: &World, txn: TxnId) -> TxnStatus {
    let commit_ts = leader(world, txn.anchor).await.timestamps.next().await.unwrap();
    let committed = TxnStatus::Committed { commit_ts };
    assert_eq!(
        propose(world, txn.anchor, TxnCommand::Decide { txn, commit_ts }).await,
        Outcome::Transaction(committed)
    );
    committed
}

fn shard_of(coordinator: &Coordinator, name: &str) -> ShardId {
    let (container, name) = (ContainerName::parse(CONTAINER).unwrap(), DocumentName::parse(name).unwrap());
    coordinator.router().locate(&container, &name).unwrap().id
}

/// Begins a transaction that replaces `<a/>` by `<b/>`. Also returns the command that commits it.
async fn begin_replacing(coordinator: &Coordinator, name: &str) -> (TxnHandle, TxnCommand) {
    eventually(|| async { coordinator.put_document(put(CONTAINER, name, "<a/>", true), LIMIT).await.ok() }).await;
    let request = BeginRequest { isolation: Isolation::Snapshot, timeout: 100 * LIMIT, read_only: false };
    let txn = coordinator.begin(request, LIMIT).await.unwrap().handle;
    coordinator.put_in(txn, put(CONTAINER, name, "<b/>", true), LIMIT).await.unwrap();
    let (_, content) = coordinator.get_in(txn, CONTAINER, name, LIMIT).await.unwrap().document.unwrap();
    let (container, change) = (ContainerId(1), Change::Put(content.unwrap()));
    let commit = TxnCommand::CommitOnePhase {
        txn: TxnId { anchor: shard_of(coordinator, name), start_ts: txn.0 },
        epoch: Epoch(1),
        commit_ts: Timestamp::ZERO,
        deadline: txn.0.plus_ms(5_000),
        intents: vec![Intent { container, name: DocumentName::parse(name).unwrap(), change }],
        reads: ReadSet::default(),
        stamp: None,
    };
    (txn, commit)
}

/// Rolls back a transaction that has one shard.
async fn roll_back(world: &World, txn: TxnId) {
    propose(world, txn.anchor, TxnCommand::Abort { txn, now: Timestamp::MAX }).await;
    propose(world, txn.anchor, TxnCommand::Resolve { txn, commit_ts: None, last: true }).await;
}
