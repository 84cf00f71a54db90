//! How a node joins the cluster map, and what it does with a late, old or unstorable one. The nodes 1 to 3 are the controllers.

use super::steps::{LIMIT, put, text};
use crate::api::{Api, put_request};
use crate::world::World;
use phoenixmldb_types::{Code, ContainerOptions};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The place of node 5, which has no controller.
const LAST: usize = 4;

async fn create_container(world: &World) {
    let node4 = world.running(3).unwrap().coordinator.clone();
    node4.create_container("new", &ContainerOptions::default(), false, None, LIMIT).await.unwrap();
}

pub(super) async fn a_node_with_an_old_map_does_not_deny_a_container(world: Arc<World>) {
    world.crash(LAST).await;
    create_container(&world).await;
    let node4 = world.running(3).unwrap().coordinator.clone();
    node4.put_document(put("new", "a.xml", "<a/>", true), LIMIT).await.unwrap();
    (1..=3).for_each(|controller| world.network.cut(5, controller));
    world.boot(LAST).await;
    let late = world.running(LAST).unwrap().coordinator.clone();
    assert_eq!(text(&late, "new", "a.xml").await.unwrap_err().code(), Code::NoQuorum);
    world.network.heal();
    assert_eq!(text(&late, "new", "a.xml").await.unwrap().as_deref(), Some("<a/>"));
    assert_eq!(text(&late, "none", "a.xml").await.unwrap_err().code(), Code::ContainerNotFound);
}

pub(super) async fn a_container_keeps_its_versions_in_a_swap(world: Arc<World>) {
    let api = Api::new(&world, LAST);
    let mut versions = Vec::new();
    for name in ["old", "new"] {
        api.create_container(name, None).await.unwrap();
        versions.push(api.put(put_request(name, "a.xml", &format!("<{name}/>"))).await.unwrap().version);
    }
    api.rename_container("old", "retired", 1).await.unwrap();
    api.rename_container("new", "old", 2).await.unwrap();
    assert_eq!(api.get("old", "a.xml", Some(versions[1])).await.unwrap().unwrap().text, "<new/>");
    assert_eq!(api.get("old", "a.xml", Some(versions[0])).await.err().unwrap().code, Code::ContainerNotFound);
}

pub(super) async fn a_controller_that_is_behind_does_not_set_a_map_back(world: Arc<World>) {
    for other in [1, 2, 4] {
        world.network.cut(3, other);
        world.network.cut(other, 3);
    }
    sleep(Duration::from_secs(2)).await;
    create_container(&world).await;
    let node5 = world.running(LAST).unwrap().coordinator.clone();
    text(&node5, "new", "a.xml").await.unwrap();
    let version = || world.nodes[LAST].map.borrow().as_ref().unwrap().version;
    let before = version();
    world.crash(LAST).await;
    [1, 2].into_iter().for_each(|controller| world.network.cut(5, controller));
    world.boot(LAST).await;
    sleep(Duration::from_secs(20)).await;
    assert!(version() >= before, "the stored map went back from {before} to {}", version());
}

pub(super) async fn a_map_is_not_used_before_it_is_stored(world: Arc<World>) {
    let node5 = world.running(LAST).unwrap();
    let stored = node5.map.borrow().as_ref().unwrap().version;
    world.nodes[LAST].log.set_full(true);
    create_container(&world).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(node5.map.borrow().as_ref().unwrap().version, stored);
}

pub(super) async fn an_empty_disk_does_not_inherit_a_membership(world: Arc<World>) {
    world.empty_disk(LAST).await;
    sleep(Duration::from_secs(10)).await;
    let emptied = &world.nodes[world.place_of("node5").unwrap()];
    assert_eq!(emptied.refusal.lock().as_ref().map(|refusal| refusal.code), Some(Code::IdentityMismatch));
    assert!(!world.is_member(emptied));
}
