//! Steps that scenarios share, for a cluster of five nodes. Shard n has its replicas on the nodes n + 1 to n + 3. A step
//! that fails panics.

use crate::world::{CONTAINER, Running, World};
use phoenixmldb_coordinator::documents::PutRequest;
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, Isolation, ReadConsistency};
use phoenixmldb_query::{QueryCoordinator, QueryRequest, ResultPart};
use phoenixmldb_raft::RaftGroup;
use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus, lock};
use phoenixmldb_shard::{Change, Outcome, ShardCommand};
use phoenixmldb_types::{
    ContainerId, ContainerName, DocumentName, Epoch, GroupId, ShardId, Timestamp, TxnHandle, TxnId,
};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

pub const LIMIT: Duration = Duration::from_secs(5);

/// A limit that ends before the deadline of the transactions that [`prepare`] makes.
pub const SHORT: Duration = Duration::from_millis(400);

pub fn coordinator(world: &World, node: usize) -> QueryCoordinator {
    world.running(node - 1).unwrap().coordinator.clone()
}

pub fn put<'a>(container: &'a str, name: &'a str, content: &'a str, overwrite: bool) -> PutRequest<'a> {
    PutRequest {
        container,
        name,
        content: content.as_bytes(),
        media_type: None,
        content_type: None,
        overwrite,
        if_version: None,
        metadata: None,
        label: None,
        stamp: None,
    }
}

pub async fn text(
    coordinator: &QueryCoordinator,
    container: &str,
    name: &str,
) -> Result<Option<String>, CoordinatorError> {
    let found = coordinator.get_document(container, name, ReadConsistency::Strong, None, true, LIMIT).await?;
    Ok(found.document.and_then(|(_, content)| Some(content?.to_xml().unwrap())))
}

/// The items of a query in a transaction, joined to one text.
pub async fn ask(coordinator: &QueryCoordinator, txn: TxnHandle, query: &str) -> Result<String, CoordinatorError> {
    let request = QueryRequest { text: query.to_owned(), ..QueryRequest::default() };
    let (mut parts, mut found) = (coordinator.query_in(txn, request, None, LIMIT).await?, String::new());
    while let ResultPart::Items(items) = parts.recv().await.unwrap()? {
        found.push_str(&items.text);
    }
    Ok(found)
}

/// Repeats an attempt until it succeeds, because the cluster may still elect leaders.
pub async fn eventually<T, Fut>(attempt: impl Fn() -> Fut) -> T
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

pub async fn leader(world: &World, shard: ShardId) -> Arc<Running> {
    eventually(|| async {
        (0..5).filter_map(|at| world.running(at)).find(|running| running.replicas.led().contains(&shard))
    })
    .await
}

pub async fn propose(world: &World, shard: ShardId, command: TxnCommand) -> Outcome {
    let leader = leader(world, shard).await;
    leader.replicas.write(shard, ShardCommand::Transaction(command), &leader.timestamps).await.unwrap()
}

/// Prepares the deletion of a document on some shards, like a coordinator that dies afterwards. The first shard is the
/// anchor.
pub async fn prepare(world: &World, name: &str, shards: &[ShardId]) -> TxnId {
    prepare_in(world, ContainerId(1), name, shards).await
}

pub async fn prepare_in(world: &World, container: ContainerId, name: &str, shards: &[ShardId]) -> TxnId {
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
            intents: vec![Intent { container, name, change: Change::Delete, actor: Default::default() }],
            stamp: None,
        };
        assert_eq!(propose(world, *shard, prepare).await, Outcome::Prepared);
    }
    txn
}

/// Commits the transaction's record, like a coordinator that dies afterwards.
pub async fn decide(world: &World, txn: TxnId) -> TxnStatus {
    let commit_ts = leader(world, txn.anchor).await.timestamps.next().await.unwrap();
    let committed = TxnStatus::Committed { commit_ts };
    assert_eq!(
        propose(world, txn.anchor, TxnCommand::Decide { txn, commit_ts }).await,
        Outcome::Transaction(committed)
    );
    committed
}

pub fn shard_of(coordinator: &QueryCoordinator, name: &str) -> ShardId {
    let (container, name) = (ContainerName::parse(CONTAINER).unwrap(), DocumentName::parse(name).unwrap());
    coordinator.router().locate_hash(phoenixmldb_types::shard_map::document_hash(&container, &name)).unwrap().id
}

/// Begins a transaction that replaces `<a/>` by `<b/>`. Also returns the command that commits it.
pub async fn begin_replacing(coordinator: &QueryCoordinator, name: &str) -> (TxnHandle, TxnCommand) {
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
        intents: vec![Intent {
            container,
            name: DocumentName::parse(name).unwrap(),
            change,
            actor: Default::default(),
        }],
        reads: ReadSet::default(),
        stamp: None,
    };
    (txn, commit)
}

/// Rolls back a transaction that has one shard.
pub async fn roll_back(world: &World, txn: TxnId) {
    propose(world, txn.anchor, TxnCommand::Abort { txn, now: Timestamp::MAX }).await;
    propose(world, txn.anchor, TxnCommand::Resolve { txn, commit_ts: None, last: true }).await;
}

/// The transactions that hold locks on a shard. Looking at them does not resolve them.
pub async fn holders(world: &World, shard: ShardId) -> Vec<TxnId> {
    let leader = leader(world, shard).await;
    let left = lock::of_shard(&*leader.replicas.kv().snapshot(), shard, 10).unwrap();
    left.into_iter().map(|(_, _, lock)| lock.txn).collect()
}

/// A node's replica of a shard.
pub(super) fn replica(world: &World, node: usize, shard: ShardId) -> RaftGroup {
    world.running(node - 1).unwrap().groups.get(GroupId::shard(shard)).unwrap()
}

pub(super) async fn timestamp(world: &World) -> Timestamp {
    let running = world.running(0).unwrap();
    eventually(|| async { running.timestamps.next().await.ok() }).await
}

/// Stores `<a/>` in a document of a shard, and returns its name.
pub async fn store_on(world: &World, shard: ShardId) -> String {
    let here = coordinator(world, 1);
    let name = (0..).map(|number| format!("{number}.xml")).find(|name| shard_of(&here, name) == shard).unwrap();
    here.put_document(put(CONTAINER, &name, "<a/>", true), LIMIT).await.unwrap();
    name
}

pub(super) async fn text_at(world: &World, name: &str, at: Timestamp) -> Option<String> {
    let here = coordinator(world, 1);
    let found = here.get_document(CONTAINER, name, ReadConsistency::Strong, Some(at.0), true, LIMIT).await.unwrap();
    found.document.and_then(|(_, content)| Some(content?.to_xml().unwrap()))
}

/// Writes through node 5, which has no replica of shard 0, and repeats until the shard has a leader.
pub async fn write(world: &World, name: &str, content: &str) {
    let outside = coordinator(world, 5);
    eventually(|| async { outside.put_document(put(CONTAINER, name, content, true), LIMIT).await.ok() }).await;
}

pub(super) async fn read(world: &World, name: &str) -> Option<String> {
    let outside = coordinator(world, 5);
    eventually(|| async { text(&outside, CONTAINER, name).await.ok() }).await
}
