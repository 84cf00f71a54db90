//! A node discards its replicas while it runs, as the scrub does after it has found a damaged file.

use crate::eventually;
use crate::operated::{Cluster, nodes, operate};
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::world::Running;
use phoenixmldb_types::{GroupId, ShardId};
use std::sync::Arc;
use std::time::Duration;

fn running(cluster: &Cluster, name: &str) -> Arc<Running> {
    cluster.world.running(cluster.world.place_of(name).unwrap()).unwrap()
}

/// Returns the groups whose replicas were discarded.
async fn discard_all(node: &Running) -> Vec<GroupId> {
    let map = node.map.borrow().clone().unwrap();
    let groups = node.replicas.placed_groups(&map);
    assert!(node.replicas.discard(&map, &groups, None).await.unwrap());
    groups
}

#[test]
fn discarded_replicas_are_rebuilt_and_no_write_fails() {
    // The first configuration rebuilds from the log, and the second from snapshots.
    for config in [nodes(3), ClusterConfig { shards: 1, snapshot_threshold: 100, max_log_entries: 300, ..nodes(3) }] {
        operate(config, async |cluster| {
            for _ in 0..15 {
                cluster.write().await;
            }
            let node = running(cluster, "node1");
            let rebuild = async {
                let groups = discard_all(&node).await;
                eventually(|| async { groups.iter().all(|group| node.replicas.is_voting(*group)).then_some(()) }).await;
            };
            assert_eq!(cluster.writing("node1", rebuild).await.failures, [""; 0]);
            cluster.kill("node2").await;
            cluster.check().await;
        });
    }
}

#[test]
fn a_discarded_replica_elects_no_leader_that_lacks_its_writes() {
    operate(ClusterConfig { shards: 1, ..nodes(3) }, async |cluster| {
        cluster.stop("node3").await;
        cluster.write().await;
        cluster.kill("node1").await;
        discard_all(&running(cluster, "node2")).await;
        cluster.start("node3").await;
        for _ in 0..100 {
            tokio::time::sleep(Duration::from_millis(100)).await;
            assert!(cluster.world.leader_of(GroupId::shard(ShardId(0))).is_none(), "only node1 has every write");
        }
        cluster.start("node1").await;
        cluster.check().await;
    });
}
