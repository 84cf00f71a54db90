//! Global and unique indexes hold for every commit, and on nodes that have not heard of their latest change.

use super::steps::{LIMIT, coordinator, eventually, put, shard_of, text};
use crate::api::Api;
use crate::world::{CONTAINER, KEYED_CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation};
use phoenixmldb_types::{Code, ContainerName, DirectoryState, IndexChange, IndexDefinition};
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The place of node 5, which has no controller.
const LAST: usize = 4;

const USER: &str = "<u mail='m'/>";

/// Waits until node 1 knows that no directory of a container has work left, and returns their states.
pub async fn change_index(world: &World, container: &str, change: IndexChange) -> Vec<DirectoryState> {
    coordinator(world, 1).change_indexes(container, &change, None, LIMIT).await.unwrap();
    states_at_rest(world, container).await
}

/// Builds pause while no disk has room for them.
pub fn pause_builds(world: &World, is_paused: bool) {
    for running in (0..world.nodes.len()).filter_map(|at| world.running(at)) {
        running.groups.set_spare_disk_bytes(if is_paused { 0 } else { u64::MAX });
    }
}

pub async fn states_at_rest(world: &World, container: &str) -> Vec<DirectoryState> {
    let name = &ContainerName::parse(container).unwrap();
    let at_rest = || {
        let map = coordinator(world, 1).router().map().ok()?;
        let changes = &map.container(name)?.index_changes;
        let is_busy = changes.is_building() || changes.directories.iter().any(|directory| directory.is_pending());
        (!is_busy).then(|| changes.directories.iter().map(|directory| directory.state.clone()).collect())
    };
    eventually(|| ready(at_rest())).await
}

/// Waits until the index is complete.
pub async fn create_index(world: &World, container: &str, definition: &str) {
    let definition = IndexDefinition::parse(definition).unwrap();
    let create = IndexChange::Create { definition, if_not_exists: false, words_version: 0 };
    let states = change_index(world, container, create).await;
    assert!(matches!(states.last(), Some(DirectoryState::Complete(_))), "{states:?}");
}

async fn count(world: &Arc<World>, at: usize) -> Option<String> {
    let items = Api::new(world, at).query("count(collection('sim')/u[@mail = 'm'])").await.ok()?;
    Some(items[0].text.clone())
}

async fn keep_map(world: &World) {
    let version = world.map().version;
    eventually(|| ready(world.nodes[LAST].map.borrow().as_ref().filter(|map| map.version >= version).map(drop))).await;
    world.nodes[LAST].keeps_its_map.store(true, Ordering::Relaxed);
}

pub(super) async fn a_lookup_finds_a_value_on_every_shard(world: Arc<World>) {
    create_index(&world, CONTAINER, "@mail global").await;
    let here = coordinator(&world, 1);
    let other =
        (0..).map(|number| number.to_string()).find(|name| shard_of(&here, name) != shard_of(&here, "a")).unwrap();
    for name in ["a", &other] {
        here.put_document(put(CONTAINER, name, USER, true), LIMIT).await.unwrap();
    }
    assert_eq!(count(&world, 0).await.unwrap(), "2");
}

pub(super) async fn a_commit_cannot_claim_a_value_twice(world: Arc<World>) {
    create_index(&world, CONTAINER, "@mail unique").await;
    let here = coordinator(&world, 1);
    let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: false };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    for name in ["a", "b"] {
        here.put_in(txn, put(CONTAINER, name, USER, true), LIMIT).await.unwrap();
    }
    assert_eq!(here.commit(txn, LIMIT).await.unwrap_err().code(), Code::UniqueViolation);
    assert_eq!(text(&here, CONTAINER, "a").await.unwrap(), None);
}

pub(super) async fn a_new_shard_key_hides_no_duplicate(world: Arc<World>) {
    let here = coordinator(&world, 1);
    let store = async |name, key: u32| {
        let content = format!("<d key='{key}' mail='m'/>");
        here.put_document(put(KEYED_CONTAINER, name, &content, true), LIMIT)
            .await
            .map(drop)
            .map_err(|error| error.code())
    };
    assert_eq!([store("a", 1).await, store("b", 2).await], [Ok(()); 2]);
    pause_builds(&world, true);
    let create = IndexChange::create(IndexDefinition::parse("@mail unique").unwrap(), false);
    here.change_indexes(KEYED_CONTAINER, &create, None, LIMIT).await.unwrap();
    assert_eq!([store("a", 3).await, store("b", 4).await], [Ok(()), Err(Code::UniqueViolation)]);
    pause_builds(&world, false);
    let states = states_at_rest(&world, KEYED_CONTAINER).await;
    assert!(matches!(&states[..], [DirectoryState::Failed(failure)] if failure.documents == 1), "{states:?}");
}

pub(super) async fn a_node_with_an_old_map_cannot_store_a_duplicate(world: Arc<World>) {
    let here = coordinator(&world, 1);
    keep_map(&world).await;
    // Unlike a data node, the operator's call leaves the fence to the job that builds the directory. The container is empty,
    // because the node with the old map would not build the part of a shard that it leads.
    let definition = IndexDefinition::parse("@mail unique").unwrap();
    let name = ContainerName::parse(CONTAINER).unwrap();
    world.change_indexes(&name, &IndexChange::Create { definition, if_not_exists: false, words_version: 0 }).await;
    let is_complete = || {
        matches!(world.map().container(&name)?.directory_of("@mail")?.state, DirectoryState::Complete(_)).then_some(())
    };
    eventually(|| ready(is_complete())).await;
    here.put_document(put(CONTAINER, "a", USER, true), LIMIT).await.unwrap();
    for name in ["b", "c", "d"] {
        coordinator(&world, 5).put_document(put(CONTAINER, name, USER, true), LIMIT).await.unwrap_err();
        assert_eq!(text(&here, CONTAINER, name).await.unwrap(), None);
    }
}

pub(super) async fn a_node_with_an_old_map_reads_no_swept_directory(world: Arc<World>) {
    coordinator(&world, 1).put_document(put(CONTAINER, "a", USER, true), LIMIT).await.unwrap();
    create_index(&world, CONTAINER, "@mail global").await;
    keep_map(&world).await;
    assert_eq!(
        change_index(&world, CONTAINER, IndexChange::Drop { name: "@mail".to_owned(), if_exists: false }).await,
        []
    );
    assert_eq!(eventually(|| count(&world, LAST)).await, "1");
}
