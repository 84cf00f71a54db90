//! Splits that an operator requests.

use crate::operated::{SHARDS, nodes, operate};
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_sim::ClusterConfig;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

#[test]
fn nodes_that_once_lost_their_logs_vote_in_new_shards() {
    operate(nodes(3), async |cluster| {
        for at in 0..3 {
            cluster.world.restart_without_log(at, None).await;
            cluster.write().await;
            cluster.settled().await;
        }
        let request = SplitShardRequest { shard: Some(0), ..SplitShardRequest::default() };
        cluster.world.operator.split_shard(&request).await.unwrap();
        cluster.until("the shard is split", |seen| seen.shards.len() > SHARDS as usize).await;
        cluster.check().await;
    });
}

#[test]
fn shards_on_different_nodes_split_together_through_a_crash() {
    operate(ClusterConfig { shards: 9, ..nodes(9) }, async |cluster| {
        let request = SplitShardRequest { total: Some(18), ..SplitShardRequest::default() };
        cluster.world.operator.split_shard(&request).await.unwrap();
        let until = async |holds: fn(usize, usize) -> bool| loop {
            let map = cluster.world.map();
            let replicas = Vec::from_iter(map.shards.splits.iter().flat_map(|split| &split.children[0].replicas));
            assert_eq!(BTreeSet::from_iter(&replicas).len(), replicas.len(), "a node takes part in two splits");
            if holds(map.shards.splits.len(), map.shards.shards.len()) {
                return replicas.iter().map(|replica| replica.node.to_string()).find(|node| node != "node1");
            }
            sleep(Duration::from_millis(10)).await;
        };
        let split_all = async {
            let victim = until(|splits, _| splits > 1).await.unwrap();
            cluster.kill(&victim).await;
            cluster.until_down(&victim).await;
            cluster.start(&victim).await;
            until(|splits, shards| splits == 0 && shards == 18).await;
        };
        cluster.writing("node1", async { timeout(Duration::from_secs(120), split_all).await.unwrap() }).await;
        cluster.check().await;
    });
}
