//! Containers that are deleted and created again, while some nodes still have an old map.

use super::{LIMIT, ask, coordinator, eventually, put, text, with_cluster};
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, DeleteRequest, Isolation, ReadConsistency};
use phoenixmldb_sim::world::{CONTAINER, MAP_DELAY_MS_MAX};
use phoenixmldb_types::{Code, ContainerName, ContainerOptions, DocumentName, RetentionChange, ShardId};
use std::time::Duration;

#[track_caller]
fn assert_container_not_found<T: std::fmt::Debug>(answer: Result<T, CoordinatorError>) {
    assert_eq!(answer.unwrap_err().code(), Code::ContainerNotFound);
}

#[test]
fn a_recreated_container_is_new_on_nodes_with_an_old_map() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        let options = ContainerOptions::default();
        let create = || here.create_container("c", &options, true, None, LIMIT);
        let (old, _) = eventually(|| async { create().await.ok() }).await;
        // Time for all nodes to learn of the first container.
        tokio::time::sleep(Duration::from_millis(MAP_DELAY_MS_MAX)).await;
        here.put_document(put("c", "a.xml", "<old/>", true), LIMIT).await.unwrap();
        let late = || {
            let others = (2..=5).map(|node| coordinator(&world, node));
            let mut late =
                others.filter(|other| other.router().container(&old.name).is_ok_and(|known| known.id == old.id));
            late.next().expect("somebody has not heard of it")
        };
        assert!(here.delete_container("c", false, None, LIMIT).await.unwrap());
        assert_eq!(text(&late(), "c", "a.xml").await.unwrap_err().code(), Code::ContainerNotFound);
        create().await.unwrap();
        here.put_document(put("c", "b.xml", "<new/>", true), LIMIT).await.unwrap();
        assert_eq!(text(&late(), "c", "b.xml").await.unwrap().as_deref(), Some("<new/>"));
        late().put_document(put("c", "c.xml", "<new/>", true), LIMIT).await.unwrap();
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(text(&here, "c", "c.xml").await.unwrap().as_deref(), Some("<new/>"), "what was acknowledged stays");
        assert_eq!(text(&here, "c", "a.xml").await.unwrap(), None);
    });
}

#[test]
fn a_recreated_container_keeps_writes_despite_an_old_map() {
    with_cluster(|world| async move {
        let (here, options) = (coordinator(&world, 1), ContainerOptions::default());
        let create = || here.create_container("c", &options, true, None, LIMIT);
        eventually(|| async { create().await.ok() }).await;
        let (container, shard) = (here.router().container(&ContainerName::parse("c").unwrap()).unwrap(), ShardId(2));
        let mut names = (0..).map(|number| DocumentName::parse(&format!("{number}.xml")).unwrap());
        let name = names.find(|name| here.router().locate(&container, name).unwrap().id == shard).unwrap();
        let name = name.as_str();
        eventually(|| async { here.put_document(put("c", name, "<old/>", true), LIMIT).await.ok() }).await;
        let before = world.map();
        // The shard loses its quorum.
        world.crash(3).await;
        world.crash(4).await;
        assert!(here.delete_container("c", false, None, LIMIT).await.is_err());
        let created = create().await.is_ok();
        tokio::time::sleep(Duration::from_millis(MAP_DELAY_MS_MAX)).await;
        // The shard returns on nodes that know neither the deletion nor the new container.
        for at in 2..5 {
            world.nodes[at].map.send_replace(Some(before.clone()));
            world.boot(at).await;
        }
        if !created {
            eventually(|| async { create().await.ok() }).await;
        }
        let late = coordinator(&world, 5);
        eventually(|| async { late.put_document(put("c", name, "<new/>", true), LIMIT).await.ok() }).await;
        world.nodes.iter().for_each(|node| node.offer_map(&world.map()));
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(text(&here, "c", name).await.unwrap().as_deref(), Some("<new/>"), "what was acknowledged stays");
    });
}

#[test]
fn a_transaction_never_mixes_containers_of_the_same_name() {
    with_cluster(|world| async move {
        let (here, options) = (coordinator(&world, 1), ContainerOptions::default());
        let create = |name| here.create_container(name, &options, true, None, LIMIT);
        eventually(|| async { create("c").await.ok() }).await;
        let old = || here.put_document(put("c", "a.xml", "<old/>", true), LIMIT);
        let version = eventually(|| async { old().await.ok() }).await.stored.version;
        let request = BeginRequest { isolation: Isolation::Snapshot, timeout: 100 * LIMIT, read_only: false };
        let txn = here.begin(request, LIMIT).await.unwrap().handle;
        assert_eq!(ask(&here, txn, "count(collection('c'))").await.unwrap(), "1");
        let before = world.map();
        here.delete_container("c", false, None, LIMIT).await.unwrap();
        create("c").await.unwrap();
        create("later").await.unwrap();
        assert_container_not_found(here.get_in(txn, "c", "a.xml", LIMIT).await);
        assert_container_not_found(here.put_in(txn, put("c", "a.xml", "<old/>", true), LIMIT).await);
        let delete = DeleteRequest { container: "c", name: "a.xml", if_version: None, if_exists: true, stamp: None };
        assert_container_not_found(here.delete_in(txn, delete, LIMIT).await);
        assert_container_not_found(ask(&here, txn, "count(collection('c'))").await);
        assert_container_not_found(ask(&here, txn, "doc('c/a.xml')").await);
        // Containers that were created later had no documents when the transaction began.
        assert_eq!(here.get_in(txn, "later", "a.xml", LIMIT).await.unwrap().document, None);
        here.put_in(txn, put("later", "a.xml", "<new/>", true), LIMIT).await.unwrap();
        here.commit(txn, LIMIT).await.unwrap();
        assert_eq!(text(&here, "later", "a.xml").await.unwrap().as_deref(), Some("<new/>"));
        // A node with an old map does not mistake the new container for the one at the timestamp either.
        tokio::time::sleep(Duration::from_millis(MAP_DELAY_MS_MAX)).await;
        world.nodes[1].map.send_replace(Some(before));
        let then = (ReadConsistency::Strong, Some(version.0));
        assert_container_not_found(
            coordinator(&world, 2).get_document("c", "a.xml", then.0, then.1, true, LIMIT).await,
        );
    });
}

#[test]
fn restored_documents_expire_a_whole_period_after_the_restore() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        eventually(|| async { here.put_document(put(CONTAINER, "early.xml", "<a/>", true), LIMIT).await.ok() }).await;
        tokio::time::sleep(Duration::from_secs(15)).await;
        let restored_at = world.running(0).unwrap().timestamps.next().await.unwrap();
        world.edit_map(|map| map.containers.iter_mut().for_each(|container| container.restored_at = Some(restored_at)));
        let change = RetentionChange { history_ms: None, expire_after_ms: Some(10_000) };
        here.update_container(CONTAINER, change, None, LIMIT).await.unwrap();

        tokio::time::sleep(Duration::from_secs(6)).await;
        assert!(text(&here, CONTAINER, "early.xml").await.unwrap().is_some());
        eventually(|| async { text(&here, CONTAINER, "early.xml").await.ok().filter(Option::is_none) }).await;
    });
}
