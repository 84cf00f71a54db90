//! Deleted containers can be brought back within their retention, and purged documents are gone with their history.

use crate::operated::{Cluster, nodes, operate};
use crate::{LIMIT, eventually, put, text};
use phoenixmldb_coordinator::{FeedRequest, FeedStart, Purged, ReadConsistency, VersionsRequest};
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_protocol::transport::Version;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_shard::erasure::Erasure;
use phoenixmldb_sim::monitor::check_postings;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::{Code, ContainerId, ContainerOptions, RetentionChange, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::sleep;

async fn keep_history(through: &QueryCoordinator, container: &str) -> ContainerId {
    let change = RetentionChange { history_ms: Some(60_000), expire_after_ms: None };
    through.update_container(container, change, None, LIMIT).await.unwrap().id
}

async fn existed(through: &QueryCoordinator, container: &str, name: &str, at: Timestamp) -> Result<bool, Code> {
    let read = through.get_document(container, name, ReadConsistency::Strong, Some(at.0), true, LIMIT).await;
    read.map(|read| read.document.is_some()).map_err(|error| error.code())
}

async fn split(cluster: &Cluster) {
    cluster.world.operator.split_shard(&SplitShardRequest { shard: Some(0), ..Default::default() }).await.unwrap();
    cluster.until("the shard is split", |seen| seen.shards.iter().all(|shard| shard.id != 0)).await;
}

#[test]
fn a_deleted_container_survives_a_split_and_is_not_served() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        let id = keep_history(&through, CONTAINER).await;
        through.delete_container(CONTAINER, false, None, LIMIT).await.unwrap();
        split(cluster).await;
        for shard in cluster.view().await.shards.iter().map(|shard| ShardId(shard.id)) {
            let leader = crate::leader(&cluster.world, shard).await;
            assert!(
                leader.replicas.count(shard, id, &phoenixmldb_types::Visibility::ALL).await.is_err(),
                "a node with an old map could read shard {shard}"
            );
        }
        for _ in 0..2 {
            through.undelete_container(id, CONTAINER, LIMIT).await.unwrap();
        }
        cluster.check().await;
        cluster.write().await;
    });
}

#[test]
fn a_reused_name_does_not_answer_for_its_predecessor() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        let id = keep_history(&through, CONTAINER).await;
        let before = through.now(LIMIT).await.unwrap();
        through.delete_container(CONTAINER, false, None, LIMIT).await.unwrap();
        through.create_container(CONTAINER, &ContainerOptions::default(), false, None, LIMIT).await.unwrap();
        assert_eq!(existed(&through, CONTAINER, "0.xml", before).await, Err(Code::ContainerNotFound));
        assert_eq!(existed(&through, CONTAINER, "0.xml", through.now(LIMIT).await.unwrap()).await, Ok(false));
        let feed = FeedRequest { container: CONTAINER, start: FeedStart::Since(before), ..FeedRequest::default() };
        assert_eq!(through.list_changes(feed, LIMIT).await.unwrap_err().code(), Code::ContainerNotFound);
        let bound = phoenixmldb_coordinator::Coordinator::clone(&through).meaning_container(Some(id));
        let late = bound.put_document(put(CONTAINER, "late.xml", "<a/>", true), LIMIT).await;
        assert_eq!(late.unwrap_err().code(), Code::ContainerNotFound);

        assert_eq!(through.undelete_container(id, CONTAINER, LIMIT).await.unwrap_err().code(), Code::ContainerExists);
        through.undelete_container(id, "back", LIMIT).await.unwrap();
        assert_eq!(existed(&through, "back", "0.xml", before).await, Ok(true));
    });
}

#[test]
fn a_deleted_container_is_retained_for_its_history() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        let id = keep_history(&through, CONTAINER).await;
        keep_history(&through, "lists").await;
        for name in [CONTAINER, "keyed", "lists"] {
            through.delete_container(name, false, None, LIMIT).await.unwrap();
        }
        assert_eq!(through.purge_container("lists", LIMIT).await.unwrap(), 1);
        for (wait_s, retained) in [(0, 2), (50, 1), (20, 0)] {
            sleep(Duration::from_secs(wait_s)).await;
            assert_eq!(through.deleted_containers().await.unwrap().len(), retained);
        }
        assert_eq!(through.undelete_container(id, "late", LIMIT).await.unwrap_err().code(), Code::ContainerNotFound);
    });
}

#[test]
fn a_purge_erases_every_version_on_every_shard_and_no_other() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        for container in [CONTAINER, "keyed"] {
            keep_history(&through, container).await;
            let mut times = Vec::new();
            for key in 0..6 {
                for name in ["a", "ab", "f/1", "f/2"] {
                    through
                        .put_document(put(container, name, &format!("<d key='{key}'><v>{key}</v></d>"), true), LIMIT)
                        .await
                        .unwrap();
                }
                times.push(through.now(LIMIT).await.unwrap());
            }
            assert_eq!(
                through.purge_history(container, Purged::Name("a"), LIMIT).await.unwrap_err().code(),
                Code::Refused
            );
            for name in ["a", "ab", "f/1", "f/2"] {
                through.delete_document(container, name, None, false, None, LIMIT).await.unwrap();
            }
            through.purge_history(container, Purged::Name("a"), LIMIT).await.unwrap();
            through.purge_history(container, Purged::Prefix("f/"), LIMIT).await.unwrap();
            for (at, name) in times.iter().flat_map(|at| ["a", "ab", "f/1", "f/2"].map(|name| (*at, name))) {
                assert_eq!(existed(&through, container, name, at).await, Ok(name == "ab"), "{container}/{name}");
            }
            sleep(Duration::from_secs(3)).await;
            let feed =
                FeedRequest { container, start: FeedStart::Since(times[0]), prefix: "f/", ..FeedRequest::default() };
            let events = through.list_changes(feed, LIMIT).await.unwrap().events;
            assert!(events.len() >= 2 && events.iter().all(|event| event.version.as_put().is_none()), "{events:?}");
        }
        cluster.settled().await;
        check_postings(&cluster.world).unwrap();
    });
}

#[test]
fn the_children_of_a_split_finish_the_erasure_of_their_parent() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        keep_history(&through, CONTAINER).await;
        through.put_document(put(CONTAINER, "a", "<d/>", true), LIMIT).await.unwrap();
        through.delete_document(CONTAINER, "a", None, false, None, LIMIT).await.unwrap();
        through.purge_history(CONTAINER, Purged::Prefix("a"), LIMIT).await.unwrap();
        let erasure = async |shard| {
            let leader = crate::leader(&cluster.world, shard).await;
            Erasure::load(&*leader.replicas.kv().snapshot(), shard).unwrap()
        };
        let requested = erasure(ShardId(0)).await.requested;
        assert!(requested > Timestamp::ZERO);
        let before = cluster.view().await.shards;
        split(cluster).await;
        let mut children = cluster.view().await.shards;
        children.retain(|child| before.iter().all(|shard| shard.id != child.id));
        assert_eq!(children.len(), 2);
        for child in children {
            eventually(|| async { (erasure(ShardId(child.id)).await.settled == requested).then_some(()) }).await;
        }
    });
}

#[test]
fn an_expiry_is_told_from_a_deletion() {
    operate(nodes(3), async |cluster| {
        let through = cluster.through("node1");
        for container in ["lists", "keyed"] {
            for name in ["deleted", "expired"] {
                through.put_document(put(container, name, "<d key='1'/>", true), LIMIT).await.unwrap();
            }
            through.delete_document(container, "deleted", None, false, None, LIMIT).await.unwrap();
            let change = RetentionChange { history_ms: Some(60_000), expire_after_ms: Some(1_000) };
            through.update_container(container, change, None, LIMIT).await.unwrap();
            eventually(|| async { text(&through, container, "expired").await.ok().filter(Option::is_none) }).await;
            for name in ["deleted", "expired"] {
                let page = through
                    .list_versions(VersionsRequest { container, name, ..Default::default() }, LIMIT)
                    .await
                    .unwrap();
                assert!(
                    matches!(page.versions[0], Version::Delete { is_expiry, .. } if is_expiry == (name == "expired")),
                    "{page:?}"
                );
            }
        }
    });
}
