//! The change feed while a cluster is idle, fails over, or changes its containers.

use crate::operated::{nodes, operate};
use crate::{LIMIT, eventually, put};
use phoenixmldb_coordinator::{FeedPage, FeedRequest, FeedStart};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::{Code, GroupId};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const WAIT: Duration = Duration::from_secs(10);

async fn start(node: &QueryCoordinator) -> String {
    let request = FeedRequest { container: CONTAINER, ..FeedRequest::default() };
    eventually(|| async { node.list_changes(request, LIMIT).await.ok() }).await.cursor
}

async fn poll(node: &QueryCoordinator, container: &str, cursor: &str) -> Result<FeedPage, Code> {
    let request = FeedRequest { container, start: FeedStart::After(cursor), wait: WAIT, ..FeedRequest::default() };
    node.list_changes(request, 2 * WAIT).await.map_err(|error| error.code())
}

#[test]
fn an_idle_feed_advances_without_entries_in_the_logs_of_shards() {
    for count in [1, 3] {
        operate(ClusterConfig { copies: count as usize, ..nodes(count) }, async |cluster| {
            let world = &cluster.world;
            let entries = || -> u64 {
                world
                    .map()
                    .shards
                    .shards
                    .iter()
                    .map(|shard| world.leader_of(GroupId::shard(shard.id)).unwrap().applied())
                    .sum()
            };
            sleep(WAIT).await;
            let node = cluster.through("node1");
            let before = entries();
            let page = poll(&node, CONTAINER, &start(&node).await).await.unwrap();
            assert_eq!((page.events.len(), entries()), (0, before));
            assert!(node.now(LIMIT).await.unwrap().ms_since(page.complete) < 2_000);
        });
    }
}

#[test]
fn a_feed_resumes_soon_after_a_failover_and_a_minority_says_so() {
    operate(nodes(3), async |cluster| {
        let cursor = start(&cluster.through("node1")).await;
        let node = cluster.through("node2");
        cluster.kill("node1").await;
        let killed = Instant::now();
        eventually(|| async { node.put_document(put(CONTAINER, "new", "<a/>", true), LIMIT).await.ok() }).await;
        let page = poll(&node, CONTAINER, &cursor).await.unwrap();
        assert!(page.events.len() == 1 && killed.elapsed() < Duration::from_secs(3), "{:?}", killed.elapsed());
        cluster.kill("node3").await;
        assert_eq!(poll(&node, CONTAINER, &page.cursor).await.unwrap_err(), Code::NoQuorum);
    });
}

#[test]
fn a_cursor_follows_its_container_until_it_is_deleted() {
    operate(nodes(3), async |cluster| {
        let node = cluster.through("node1");
        let cursor = start(&node).await;
        node.rename_container(CONTAINER, "renamed", None, LIMIT).await.unwrap();
        node.put_document(put("renamed", "new", "<a/>", true), LIMIT).await.unwrap();
        for name in [CONTAINER, "renamed"] {
            assert_eq!(poll(&node, name, &cursor).await.unwrap().events.len(), 1);
        }
        assert_eq!(poll(&node, "lists", &cursor).await.unwrap_err(), Code::InvalidArgument);
        node.delete_container("renamed", false, None, LIMIT).await.unwrap();
        node.create_container(CONTAINER, &Default::default(), false, None, LIMIT).await.unwrap();
        assert_eq!(poll(&node, CONTAINER, &cursor).await.unwrap_err(), Code::ContainerNotFound);
    });
}
