//! Shards whose majority is lost for good go on with what is left, once an operator has accepted that this may cost data.

use crate::operated::{is_member, nodes, operate};
use crate::shard_of;
use phoenixmldb_proto::admin::ClusterSnapshot;
use phoenixmldb_proto::states::ShardStatus;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_status::quorum::uncontrolled_without;
use phoenixmldb_types::Code;

fn unavailable(seen: &ClusterSnapshot) -> Vec<u32> {
    seen.shards.iter().filter(|shard| shard.state() == ShardStatus::Unavailable).map(|shard| shard.id).collect()
}

/// Two nodes of one shard that the control group and the timestamp oracle can do without.
pub(crate) fn two_of_a_shard(seen: &ClusterSnapshot) -> [String; 2] {
    let mut pairs = seen
        .shards
        .iter()
        .flat_map(|shard| [[0, 1], [0, 2], [1, 2]].map(|pair| pair.map(|at| shard.replicas[at].node.clone())));
    let is_dispensable = |pair: &[String; 2]| {
        uncontrolled_without(seen, pair).is_none() && !pair.iter().all(|name| seen.clock_nodes.contains(name))
    };
    pairs.find(is_dispensable).unwrap()
}

#[test]
fn the_last_replica_of_a_shard_goes_on_alone_once() {
    operate(nodes(6), async |cluster| {
        let operator = &cluster.world.operator;
        assert!(operator.accept_data_loss(&[0]).await.unwrap_err().message.contains("shard 0 still has a quorum"));
        let dead = two_of_a_shard(&cluster.view().await);
        cluster.settled().await;
        cluster.stop_monitor();
        cluster.kill(&dead[0]).await;
        cluster.kill(&dead[1]).await;
        let lost = unavailable(&cluster.until_down(&dead[1]).await);
        let refused = operator.remove(&dead[0], false).await.unwrap_err();
        assert!(refused.code == Code::Refused && refused.help.contains("--accept-data-loss shard="), "{refused:?}");
        operator.accept_data_loss(&lost).await.unwrap();
        for name in &dead {
            cluster.until("the shards have leaders", |seen| unavailable(seen).is_empty()).await;
            operator.remove(name, false).await.unwrap();
            cluster.until("the node is removed", |seen| !is_member(seen, name)).await;
        }
        for node in cluster.settled().await.nodes {
            cluster.kill(&node.name).await;
            cluster.start(&node.name).await;
        }
        cluster.write().await;
        assert!(cluster.settled().await.shards.iter().all(|shard| shard.replicas.len() == 3));
    });
}

#[test]
fn a_shard_without_any_replica_restarts_empty() {
    operate(ClusterConfig { copies: 1, ..nodes(5) }, async |cluster| {
        let seen = cluster.view().await;
        let dead =
            ["node4", "node5"].into_iter().find(|name| !seen.clock_nodes.iter().any(|member| member == name)).unwrap();
        cluster.stop_monitor();
        cluster.kill(dead).await;
        let shards = unavailable(&cluster.until_down(dead).await);
        cluster.world.operator.accept_data_loss(&shards).await.unwrap();
        cluster.world.operator.remove(dead, false).await.unwrap();
        assert!(cluster.world.map().shards.data_lost_ms.is_some(), "change feeds have to end");
        let lost = cluster.lost().await;
        let here = cluster.through("node1");
        assert!(!lost.is_empty() && lost.iter().all(|name| shards.contains(&shard_of(&here, name).0)), "{lost:?}");
        cluster.write().await;
        cluster.check().await;
    });
}
