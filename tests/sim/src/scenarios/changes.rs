//! The change feed, history and expiry at their boundaries.

use super::steps::{LIMIT, coordinator, eventually, leader, prepare, propose, put, store_on, text, timestamp};
use crate::world::{CONTAINER, KEYED_CONTAINER, World};
use phoenixmldb_coordinator::{
    CoordinatorError, FeedPage, FeedRequest, FeedStart, NewDocument, PutRequest, ReadConsistency, VersionsRequest,
};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::retention::ContainerRetention;
use phoenixmldb_shard::txn::TxnCommand;
use phoenixmldb_types::{Code, DocumentName, GroupId, MapContainer, MediaType, RetentionChange, ShardId, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const SHARD: ShardId = ShardId(0);
const HOUR_MS: u64 = 3_600_000;
/// Long enough for every shard to resolve a timestamp.
const RESOLVED: Duration = Duration::from_secs(3);
/// Long enough for idle shards to remove what is older than their safe point.
const COLLECTED: Duration = Duration::from_secs(30);

async fn page(world: &World, container: &str, start: FeedStart<'_>, count: u32) -> Result<FeedPage, CoordinatorError> {
    coordinator(world, 1).list_changes(FeedRequest { container, start, count, ..FeedRequest::default() }, LIMIT).await
}

/// All events so far as `+name` or `-name`, read in pages of `count`.
async fn events(world: &World, container: &str, start: FeedStart<'_>, count: u32) -> Vec<String> {
    sleep(RESOLVED).await;
    let mut all = Vec::new();
    let mut last = page(world, container, start, count).await.unwrap();
    loop {
        let versions = last.events.iter().map(|event| &event.version);
        all.extend(versions.map(|version| format!("{}{}", version.as_put().map_or('-', |_| '+'), version.name())));
        if !last.more {
            return all;
        }
        last = page(world, container, FeedStart::After(&last.cursor), count).await.unwrap();
    }
}

async fn store(world: &World, container: &str, name: &str, content: &str) -> Timestamp {
    coordinator(world, 1).put_document(put(container, name, content, true), LIMIT).await.unwrap().stored.version
}

async fn delete(world: &World, container: &str, name: &str) -> Timestamp {
    coordinator(world, 1).delete_document(container, name, None, false, None, LIMIT).await.unwrap().1
}

async fn exists_at(world: &World, container: &str, name: &str, at: Timestamp) -> Result<bool, Code> {
    let found =
        coordinator(world, 1).get_document(container, name, ReadConsistency::Strong, Some(at.0), true, LIMIT).await;
    found.map(|found| found.document.is_some()).map_err(|error| error.code())
}

async fn keep_history(world: &World, container: &str, history_ms: u64) -> MapContainer {
    let change = RetentionChange { history_ms: Some(history_ms), expire_after_ms: None };
    coordinator(world, 1).update_container(container, change, None, LIMIT).await.unwrap()
}

async fn expire_after(world: &World, container: &str, period_ms: u64) -> MapContainer {
    let change = RetentionChange { history_ms: None, expire_after_ms: Some(period_ms) };
    coordinator(world, 1).update_container(container, change, None, LIMIT).await.unwrap()
}

pub(super) async fn a_feed_waits_for_a_transaction_that_commits_late(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    let txn = prepare(&world, &name, &[SHARD]).await;
    let commit_ts = timestamp(&world).await;
    for number in 0..12 {
        store(&world, CONTAINER, &format!("later/{number}"), "<a/>").await;
    }
    let first = page(&world, CONTAINER, FeedStart::Since(txn.start_ts), 0).await.unwrap();
    propose(&world, SHARD, TxnCommand::Decide { txn, commit_ts }).await;
    assert_eq!(events(&world, CONTAINER, FeedStart::After(&first.cursor), 0).await.first(), Some(&format!("-{name}")));
}

pub(super) async fn a_cursor_inside_a_collected_commit_is_too_old(world: Arc<World>) {
    let name = store_on(&world, SHARD).await;
    let below = delete(&world, CONTAINER, &name).await;
    sleep(RESOLVED).await;
    let first = page(&world, CONTAINER, FeedStart::Since(below.prev()), 0).await.unwrap();
    let collect = ShardCommand::CollectGarbage { below, documents: Vec::new() };
    let group = world.leader_of(GroupId::shard(SHARD)).unwrap();
    group.propose_as(group.leadership().unwrap(), collect.to_bytes().into()).await.unwrap();
    page(&world, CONTAINER, FeedStart::Since(below), 0).await.unwrap();
    let refused = page(&world, CONTAINER, FeedStart::After(&first.events[0].cursor), 0).await.unwrap_err();
    assert_eq!(refused.code(), Code::TimestampTooOld);
}

pub(super) async fn pages_of_any_size_divide_a_large_commit(world: Arc<World>) {
    let start = FeedStart::Since(timestamp(&world).await);
    let names: Vec<String> = (100..160).map(|number| number.to_string()).collect();
    let documents: Vec<_> = names
        .iter()
        .map(|name| NewDocument { name, content: b"<d key='k'/>", metadata: None, media_type: None, label: None })
        .collect();
    coordinator(&world, 1).put_documents(KEYED_CONTAINER, &documents, None, LIMIT).await.unwrap();
    let expected: Vec<String> = names.iter().map(|name| format!("+{name}")).collect();
    for count in [1, 7, 60, 0] {
        assert_eq!(events(&world, KEYED_CONTAINER, start, count).await, expected);
    }
}

pub(super) async fn a_binary_document_has_events(world: Arc<World>) {
    let start = FeedStart::Since(timestamp(&world).await);
    let image = PutRequest { media_type: MediaType::parse("image/png").ok(), ..put(CONTAINER, "a.png", "PNG", true) };
    coordinator(&world, 1).put_document(image, LIMIT).await.unwrap();
    assert_eq!(events(&world, CONTAINER, start, 0).await, ["+a.png"]);
}

pub(super) async fn a_new_shard_key_is_one_put(world: Arc<World>) {
    keep_history(&world, KEYED_CONTAINER, HOUR_MS).await;
    let start = FeedStart::Since(timestamp(&world).await);
    for key in 0..8 {
        store(&world, KEYED_CONTAINER, "a", &format!("<d key='{key}'/>")).await;
    }
    for count in [0, 1] {
        assert_eq!(events(&world, KEYED_CONTAINER, start, count).await, ["+a"; 8]);
    }
}

pub(super) async fn no_feed_continues_across_a_loss_of_data(world: Arc<World>) {
    sleep(RESOLVED).await;
    let before = page(&world, CONTAINER, FeedStart::Now, 0).await.unwrap();
    world.edit_map(|map| map.shards.data_lost_ms = Some(before.complete.ms() + 1));
    for start in [FeedStart::After(&before.cursor), FeedStart::Since(before.complete)] {
        assert_eq!(page(&world, CONTAINER, start, 0).await.unwrap_err().code(), Code::TimestampTooOld);
    }
    let after = page(&world, CONTAINER, FeedStart::Now, 0).await.unwrap();
    page(&world, CONTAINER, FeedStart::After(&after.cursor), 0).await.unwrap();
}

pub(super) async fn history_begins_when_it_is_set(world: Arc<World>) {
    let collected = store(&world, CONTAINER, "a", "<a/>").await;
    let oldest = store(&world, CONTAINER, "a", "<b/>").await;
    sleep(COLLECTED).await;
    keep_history(&world, CONTAINER, HOUR_MS).await;
    let deleted = delete(&world, CONTAINER, "a").await;
    sleep(COLLECTED).await;
    assert_eq!(exists_at(&world, CONTAINER, "a", collected).await, Err(Code::TimestampTooOld));
    assert_eq!(exists_at(&world, CONTAINER, "a", oldest).await, Ok(true));
    let request = VersionsRequest { container: CONTAINER, name: "a", ..VersionsRequest::default() };
    let listed = coordinator(&world, 1).list_versions(request, LIMIT).await.unwrap().versions;
    assert_eq!(Vec::from_iter(listed.iter().map(|version| version.at())), [deleted, oldest]);
}

pub(super) async fn an_outdated_map_does_not_shorten_history(world: Arc<World>) {
    let outdated = keep_history(&world, CONTAINER, 1_000).await;
    keep_history(&world, CONTAINER, HOUR_MS).await;
    world.edit_map(|map| map.containers[0].retention = outdated.retention);
    let name = store_on(&world, SHARD).await;
    let before = delete(&world, CONTAINER, &name).await.prev();
    let leader = leader(&world, SHARD).await;
    let late = ShardCommand::SetRetention(ContainerRetention::of(&outdated));
    leader.replicas.write(SHARD, late, &leader.timestamps).await.unwrap();
    sleep(COLLECTED).await;
    assert_eq!(exists_at(&world, CONTAINER, &name, before).await, Ok(true));
}

pub(super) async fn a_deleted_document_with_a_shard_key_is_kept_for_its_history(world: Arc<World>) {
    keep_history(&world, KEYED_CONTAINER, 45_000).await;
    let version = store(&world, KEYED_CONTAINER, "a", "<d key='k'/>").await;
    delete(&world, KEYED_CONTAINER, "a").await;
    sleep(COLLECTED).await;
    assert_eq!(exists_at(&world, KEYED_CONTAINER, "a", version).await, Ok(true));
    sleep(COLLECTED + COLLECTED).await;
    assert_eq!(exists_at(&world, KEYED_CONTAINER, "a", version).await, Err(Code::TimestampTooOld));
}

pub(super) async fn an_update_wins_against_expiry(world: Arc<World>) {
    let container = expire_after(&world, CONTAINER, HOUR_MS).await;
    let judged = store(&world, CONTAINER, "a", "<a/>").await;
    store(&world, CONTAINER, "a", "<b/>").await;
    let expired = coordinator(&world, 1).expire(&container, &DocumentName::parse("a").unwrap(), judged, LIMIT).await;
    assert_eq!(expired.unwrap_err().code(), Code::VersionConflict);
}

pub(super) async fn clocks_that_are_a_year_ahead_delete_nothing(world: Arc<World>) {
    expire_after(&world, CONTAINER, 80_000).await;
    keep_history(&world, CONTAINER, HOUR_MS).await;
    let replaced = store(&world, CONTAINER, "a", "<a/>").await;
    store(&world, CONTAINER, "a", "<b/>").await;
    for (years, stopped) in [(1, 0), (2, world.nodes.len())] {
        for at in 0..stopped {
            world.crash(at).await;
        }
        world.nodes.iter().for_each(|node| node.clock.jump(years * 365 * 24 * HOUR_MS as i64));
        for at in 0..stopped {
            world.boot(at).await;
        }
        sleep(COLLECTED).await;
        assert_eq!(text(&coordinator(&world, 1), CONTAINER, "a").await.unwrap().as_deref(), Some("<b/>"));
        assert_eq!(exists_at(&world, CONTAINER, "a", replaced).await, Ok(true));
    }
    sleep(COLLECTED).await;
    eventually(|| async { text(&coordinator(&world, 1), CONTAINER, "a").await.ok().filter(Option::is_none) }).await;
}

pub(super) async fn a_document_expires_in_an_idle_container(world: Arc<World>) {
    keep_history(&world, KEYED_CONTAINER, HOUR_MS).await;
    expire_after(&world, KEYED_CONTAINER, 20_000).await;
    let start = FeedStart::Since(store(&world, KEYED_CONTAINER, "a", "<d key='k'/>").await);
    sleep(COLLECTED).await;
    assert_eq!(events(&world, KEYED_CONTAINER, start, 0).await, ["-a"]);
}
