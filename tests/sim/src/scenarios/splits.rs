//! Requests that meet a split at one particular step. Shard 0 is split into the shards 3 and 4.
//!
//! The map keeps the parent until a script finishes the split, so a node goes to the parent until it is told of the seal.

use super::steps::{
    LIMIT, coordinator, decide, eventually, leader, propose, put, roll_back, shard_of, store_on, text, timestamp,
};
use crate::world::{CONTAINER, KEYED_CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation, NewDocument, PutRequest, ReadConsistency};
use phoenixmldb_shard::split::{Fence, Import, Item, SplitCommand, SplitState};
use phoenixmldb_shard::txn::{Intent, TxnCommand, unfinished};
use phoenixmldb_shard::{Change, Outcome, SessionStamp, ShardCommand, meta, safe_point};
use phoenixmldb_store::{Cf, Kv, keyspace};
use phoenixmldb_types::shard_map::key_hash;
use phoenixmldb_types::{
    Code, ContainerId, ContainerName, DocumentName, GroupId, Metadata, SessionId, ShardId, Timestamp, TxnId,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const PARENT: ShardId = ShardId(0);
const OTHER: ShardId = ShardId(1);
const CHILDREN: [ShardId; 2] = [ShardId(3), ShardId(4)];
const STAMP: SessionStamp = SessionStamp::new(SessionId(7), 1, 1);

/// Long enough for a split that nothing holds up.
const SPLIT_TIME: Duration = Duration::from_secs(4);

fn begin(world: &Arc<World>) {
    world.edit_map(|map| assert!(map.shards.begin_split(PARENT, 2)));
}

async fn wait_until_open(world: &World) {
    for child in CHILDREN {
        eventually(|| async {
            meta::configuration(&*leader(world, child).await.replicas.kv().snapshot(), child).unwrap()
        })
        .await;
    }
}

async fn open(world: &Arc<World>) {
    begin(world);
    wait_until_open(world).await;
}

async fn finish(world: &Arc<World>) {
    wait_until_open(world).await;
    world.edit_map(|map| map.shards.finish_split(PARENT));
}

async fn state(world: &World, shard: ShardId) -> Option<SplitState> {
    SplitState::load(&*leader(world, shard).await.replicas.kv().snapshot(), shard).unwrap()
}

/// Prepares the deletion of a document on `prepared`, for a minute. The anchor is the first of `participants`.
async fn lock(world: &World, name: &str, participants: &[ShardId], prepared: &[ShardId]) -> TxnId {
    let txn = TxnId { anchor: participants[0], start_ts: timestamp(world).await };
    for shard in prepared {
        let prepare = TxnCommand::Prepare {
            txn,
            epoch: world.map().shards.epoch,
            deadline: txn.start_ts.plus_ms(60_000),
            participants: participants.to_vec(),
            intents: vec![Intent {
                container: ContainerId(1),
                name: DocumentName::parse(name).unwrap(),
                change: Change::Delete,
                actor: Default::default(),
            }],
            stamp: None,
        };
        assert_eq!(propose(world, *shard, prepare).await, Outcome::Prepared);
    }
    txn
}

/// Begins a split that cannot be sealed until the returned transaction is rolled back.
async fn begin_held_up(world: &Arc<World>) -> TxnId {
    let txn = lock(world, "held.xml", &[PARENT], &[PARENT]).await;
    begin(world);
    sleep(SPLIT_TIME).await;
    assert!(matches!(state(world, PARENT).await, Some(SplitState::Frozen { .. })));
    txn
}

async fn replace(world: &World, node: usize, name: &str) {
    coordinator(world, node).put_document(put(CONTAINER, name, "<b/>", true), LIMIT).await.unwrap();
}

async fn assert_text(world: &World, container: &str, name: &str, expected: Option<&str>) {
    assert_eq!(text(&coordinator(world, 5), container, name).await.unwrap().as_deref(), expected, "{name}");
}

/// Enough names on the parent for both children to get some.
fn names(world: &World) -> Vec<String> {
    let here = coordinator(world, 1);
    (0..).map(|number| format!("{number}.xml")).filter(|name| shard_of(&here, name) == PARENT).take(12).collect()
}

/// A document for each child, with a shard key that places it there.
fn keyed_texts(world: &World) -> [String; 2] {
    let container = ContainerName::parse(KEYED_CONTAINER).unwrap();
    let ranges = world.map().shards.shard(PARENT).unwrap().range.divide(2);
    let key_in =
        |at: usize| (0..).find(|key: &u32| ranges[at].contains(key_hash(&container, &key.to_string()))).unwrap();
    [0, 1].map(|at| format!("<d key=\"{}\"/>", key_in(at)))
}

pub(super) async fn an_open_child_outlasts_the_log(world: Arc<World>) {
    open(&world).await;
    for child in CHILDREN {
        let leader = leader(&world, child).await.groups.config().own.raft_id;
        let flushed = world.nodes[leader as usize - 1].datadb.lock().after_crash();
        assert!(meta::configuration(&*flushed.snapshot(), child).unwrap().is_some(), "shard {child}");
    }
}

pub(super) async fn a_read_follows_a_write_to_a_child(world: Arc<World>) {
    let name = store_on(&world, PARENT).await;
    open(&world).await;
    replace(&world, 4, &name).await;
    assert_text(&world, CONTAINER, &name, Some("<b/>")).await;
}

pub(super) async fn a_write_to_a_sealed_parent_reaches_its_child(world: Arc<World>) {
    let name = store_on(&world, PARENT).await;
    open(&world).await;
    replace(&world, 4, &name).await;
    finish(&world).await;
    assert_text(&world, CONTAINER, &name, Some("<b/>")).await;
}

pub(super) async fn a_canceled_parent_is_never_sealed(world: Arc<World>) {
    let txn = begin_held_up(&world).await;
    world.edit_map(|map| map.shards.cancel_split(PARENT));
    sleep(SPLIT_TIME).await;
    roll_back(&world, txn).await;
    sleep(SPLIT_TIME).await;
    assert_eq!(state(&world, PARENT).await, None);
    world.edit_map(|map| map.shards.drop_split(PARENT));
    eventually(|| async { (world.running(0).unwrap().replicas.hosted() == [PARENT]).then_some(()) }).await;
}

pub(super) async fn reads_are_validated_on_the_children(world: Arc<World>) {
    let read = store_on(&world, PARENT).await;
    let written = store_on(&world, OTHER).await;
    let here = coordinator(&world, 5);
    let request = BeginRequest { isolation: Isolation::Serializable, timeout: 10 * LIMIT, read_only: false };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    assert!(here.get_in(txn, CONTAINER, &read, LIMIT).await.unwrap().document.is_some());
    here.put_in(txn, put(CONTAINER, &written, "<b/>", true), LIMIT).await.unwrap();
    open(&world).await;
    replace(&world, 4, &read).await;
    assert_eq!(here.commit(txn, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
}

pub(super) async fn the_seal_waits_for_a_prepared_transaction(world: Arc<World>) {
    let name = store_on(&world, PARENT).await;
    let txn = lock(&world, &name, &[OTHER, PARENT], &[OTHER, PARENT]).await;
    begin(&world);
    sleep(SPLIT_TIME).await;
    decide(&world, txn).await;
    finish(&world).await;
    assert_text(&world, CONTAINER, &name, None).await;
}

/// The monitor compares what the parent announces with the commits of its children.
pub(super) async fn a_sealed_parent_resolves_no_timestamp(world: Arc<World>) {
    let name = store_on(&world, PARENT).await;
    open(&world).await;
    replace(&world, 4, &name).await;
    sleep(SPLIT_TIME).await;
    let found = coordinator(&world, 2).get_document(CONTAINER, &name, ReadConsistency::Stale, None, true, LIMIT).await;
    assert_eq!(found.unwrap().document.unwrap().1.unwrap().to_xml().unwrap(), "<b/>");
}

/// The monitor looks at what the children announce.
pub(super) async fn a_closed_child_resolves_no_timestamp(world: Arc<World>) {
    begin_held_up(&world).await;
    assert!(leader(&world, CHILDREN[0]).await.replicas.resolved(CHILDREN[0]).is_err());
}

pub(super) async fn a_deletion_outlasts_a_slow_copy(world: Arc<World>) {
    let name = store_on(&world, PARENT).await;
    // The pause after the first page is then several times as long as the history that is kept.
    world.edit_map(|map| map.settings.copy_bytes_per_s = 20);
    begin(&world);
    eventually(|| async { state(&world, CHILDREN[0]).await }).await;
    sleep(Duration::from_millis(500)).await;
    coordinator(&world, 1).delete_document(CONTAINER, &name, None, false, None, LIMIT).await.unwrap();
    sleep(3 * SPLIT_TIME).await;
    assert!(matches!(state(&world, PARENT).await, Some(SplitState::Frozen { .. })));
    world.edit_map(|map| map.settings.copy_bytes_per_s = 0);
    finish(&world).await;
    assert_text(&world, CONTAINER, &name, None).await;
}

pub(super) async fn a_renamed_container_keeps_its_documents(world: Arc<World>) {
    let names = names(&world);
    for name in &names {
        replace(&world, 1, name).await;
    }
    world.edit_map(|map| {
        let container = &mut map.containers[0];
        container.original_name = Some(std::mem::replace(&mut container.name, ContainerName::parse("new").unwrap()));
    });
    begin(&world);
    finish(&world).await;
    for name in &names {
        assert_text(&world, "new", name, Some("<b/>")).await;
    }
}

pub(super) async fn a_document_whose_key_has_changed_is_in_one_child(world: Arc<World>) {
    let here = coordinator(&world, 1);
    for content in keyed_texts(&world) {
        here.put_document(put(KEYED_CONTAINER, "a.xml", &content, true), LIMIT).await.unwrap();
    }
    begin(&world);
    finish(&world).await;
    let (_, (documents, _)) = here.container(KEYED_CONTAINER, LIMIT).await.unwrap();
    assert_eq!(documents, 1);
}

pub(super) async fn metadata_survives_a_return_to_the_first_key(world: Arc<World>) {
    let here = coordinator(&world, 1);
    let [first, second] = keyed_texts(&world);
    let metadata = Metadata::new([("owner".to_owned(), "me".to_owned())]).unwrap();
    let labelled = PutRequest { metadata: Some(metadata.clone()), ..put(KEYED_CONTAINER, "a.xml", &first, true) };
    here.put_document(labelled, LIMIT).await.unwrap();
    let away = here.put_document(put(KEYED_CONTAINER, "a.xml", &second, true), LIMIT).await.unwrap().stored;
    here.put_document(put(KEYED_CONTAINER, "a.xml", &first, true), LIMIT).await.unwrap();
    begin(&world);
    finish(&world).await;
    // The first child has a tombstone at this safe point, with the versions that share the metadata on either side.
    let container = world.map().container(&ContainerName::parse(KEYED_CONTAINER).unwrap()).unwrap().id;
    let collect = ShardCommand::CollectGarbage { below: away.version, documents: vec![(container, away.name)] };
    let child = leader(&world, CHILDREN[0]).await;
    let group = world.leader_of(GroupId::shard(CHILDREN[0])).unwrap();
    group.propose_as(group.leadership().unwrap(), collect.to_bytes().into()).await.unwrap();
    assert_eq!(safe_point::get(&*child.replicas.kv().snapshot(), CHILDREN[0]).unwrap(), away.version);
    // A follower that has not collected yet would repair a missing block.
    sleep(SPLIT_TIME).await;
    let found = here.get_document(KEYED_CONTAINER, "a.xml", ReadConsistency::Strong, None, true, LIMIT).await;
    assert_eq!(found.unwrap().document.unwrap().1.unwrap().metadata, Some(metadata));
}

pub(super) async fn a_batch_is_divided_among_the_children(world: Arc<World>) {
    let names = names(&world);
    let batch: Vec<_> = names
        .iter()
        .map(|name| NewDocument { name, content: b"<b/>", media_type: None, metadata: None, label: None })
        .collect();
    let send = async |node, stamp| {
        let results = coordinator(&world, node).put_documents(CONTAINER, &batch, stamp, LIMIT).await.unwrap();
        Vec::from_iter(results.into_iter().map(|result| result.unwrap().stored))
    };
    // The documents then differ in their creation times, which a replayed answer has to report.
    replace(&world, 1, &names[5]).await;
    let first = send(1, Some(STAMP)).await;
    open(&world).await;
    assert_eq!(send(3, Some(STAMP)).await, first, "a retry changes nothing");
    let second = send(4, None).await;
    finish(&world).await;
    for stored in second {
        let found = coordinator(&world, 5)
            .get_document(CONTAINER, stored.name.as_str(), ReadConsistency::Strong, None, false, LIMIT)
            .await;
        assert_eq!(found.unwrap().document.unwrap().0.stored, stored);
    }
}

/// Writes `<a/>` with [`STAMP`], then `<b/>`. Returns the name.
async fn write_twice(world: &World) -> String {
    let name = names(world).remove(0);
    let first = PutRequest { stamp: Some(STAMP), ..put(CONTAINER, &name, "<a/>", true) };
    coordinator(world, 1).put_document(first, LIMIT).await.unwrap();
    replace(world, 1, &name).await;
    name
}

async fn assert_retry_changes_nothing(world: &World, name: &str) {
    let retry = PutRequest { stamp: Some(STAMP), ..put(CONTAINER, name, "<a/>", true) };
    coordinator(world, 4).put_document(retry, LIMIT).await.unwrap();
    assert_text(world, CONTAINER, name, Some("<b/>")).await;
}

/// Delivers an import of a former leader, which had not seen the answer under [`STAMP`].
async fn deliver_late_import(world: &World) {
    for child in CHILDREN {
        let key = keyspace::session(child, STAMP.session, STAMP.sequence)[size_of::<u32>()..].to_vec();
        let items = vec![Item::Pair { cf: Cf::Session, key, value: None }];
        let import =
            ShardCommand::Split(SplitCommand::Import(Import { fence: Fence::default(), is_urgent: false, items }));
        coordinator(world, 1).send_import(child, &import, LIMIT).await.unwrap();
    }
}

pub(super) async fn a_retry_is_recognized_by_the_child(world: Arc<World>) {
    let name = write_twice(&world).await;
    open(&world).await;
    assert_retry_changes_nothing(&world, &name).await;
}

pub(super) async fn a_closed_child_refuses_a_late_import(world: Arc<World>) {
    let name = write_twice(&world).await;
    let txn = begin_held_up(&world).await;
    deliver_late_import(&world).await;
    roll_back(&world, txn).await;
    finish(&world).await;
    assert_retry_changes_nothing(&world, &name).await;
}

pub(super) async fn an_open_child_ignores_a_late_import(world: Arc<World>) {
    let name = write_twice(&world).await;
    open(&world).await;
    deliver_late_import(&world).await;
    assert_retry_changes_nothing(&world, &name).await;
}

pub(super) async fn a_transaction_with_a_retired_participant_is_finished(world: Arc<World>) {
    let txn = lock(&world, "a.xml", &[OTHER, PARENT], &[OTHER]).await;
    begin(&world);
    finish(&world).await;
    propose(&world, OTHER, TxnCommand::Abort { txn, now: Timestamp::MAX }).await;
    eventually(|| async {
        let left = unfinished::list(&*leader(&world, OTHER).await.replicas.kv().snapshot(), OTHER, 1).unwrap();
        left.is_empty().then_some(())
    })
    .await;
}
