//! The description of a container counts each document once while shards split and nodes fail.

use crate::operated::{Cluster, DOCUMENTS, SHARDS, nodes, operate};
use crate::{LIMIT, eventually};
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_query::DescribeRequest;
use phoenixmldb_sim::world::CONTAINER;
use std::time::Duration;
use tokio::time::{sleep, timeout};

async fn check_description(cluster: &Cluster) {
    let request = DescribeRequest { container: CONTAINER, ..DescribeRequest::default() };
    let (described, _) = eventually(|| async { cluster.through("node1").describe(request, LIMIT).await.ok() }).await;
    let paths =
        Vec::from_iter(described.description.paths.iter().map(|path| (&*path.path, path.count, path.documents)));
    let all = u64::from(DOCUMENTS);
    assert_eq!(paths, [("/o", all, all)]);
}

#[test]
fn a_description_counts_each_document_once_through_a_split_and_a_crash() {
    operate(nodes(4), async |cluster| {
        let split = SplitShardRequest { shard: Some(0), ..SplitShardRequest::default() };
        cluster.world.operator.split_shard(&split).await.unwrap();
        let until_split = async {
            while cluster.world.map().shards.shards.len() == SHARDS as usize {
                check_description(cluster).await;
                sleep(Duration::from_millis(20)).await;
            }
            check_description(cluster).await;
        };
        cluster.writing("node1", async { timeout(Duration::from_secs(120), until_split).await.unwrap() }).await;
        cluster.kill("node2").await;
        check_description(cluster).await;
    });
}
