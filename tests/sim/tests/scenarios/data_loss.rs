//! Shards whose majority is lost for good go on with what is left, once an operator has accepted that this may cost data.

use crate::operated::{DOCUMENTS, is_member, nodes, operate};
use crate::{LIMIT, eventually, shard_of};
use phoenixmldb_coordinator::ReadConsistency;
use phoenixmldb_proto::admin::{AcceptDataLossRequest, ClusterSnapshot};
use phoenixmldb_proto::states::ShardStatus;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_status::quorum::uncontrolled_without;
use phoenixmldb_types::Code;

pub(crate) fn loss_of(shards: &[u32]) -> AcceptDataLossRequest {
    AcceptDataLossRequest { shards: shards.to_vec(), ..AcceptDataLossRequest::default() }
}

pub(crate) fn unavailable(seen: &ClusterSnapshot) -> Vec<u32> {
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
        assert!(
            operator.accept_data_loss(&loss_of(&[0])).await.unwrap_err().message.contains("shard 0 still has a quorum")
        );
        let dead = two_of_a_shard(&cluster.view().await);
        cluster.settled().await;
        cluster.stop_monitor();
        cluster.kill(&dead[0]).await;
        cluster.kill(&dead[1]).await;
        let lost = unavailable(&cluster.until_down(&dead[1]).await);
        let refused = operator.remove(&dead[0], false).await.unwrap_err();
        assert!(refused.code == Code::Refused && refused.help.contains("--accept-data-loss shard="), "{refused:?}");
        operator.accept_data_loss(&loss_of(&lost)).await.unwrap();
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
        cluster.world.operator.accept_data_loss(&loss_of(&shards)).await.unwrap();
        cluster.world.operator.remove(dead, false).await.unwrap();
        assert!(cluster.world.map().shards.data_lost_ms.is_some(), "change feeds have to end");
        let lost = cluster.lost().await;
        let here = cluster.through("node1");
        assert!(!lost.is_empty() && lost.iter().all(|name| shards.contains(&shard_of(&here, name).0)), "{lost:?}");
        cluster.write().await;
        cluster.check().await;
    });
}

#[test]
fn a_refused_command_gives_up_nothing() {
    operate(ClusterConfig { dedicated: true, ..nodes(6) }, async |cluster| {
        cluster.kill("node5").await;
        cluster.kill("node6").await;
        cluster.until_down("node5").await;
        let all = unavailable(&cluster.until_down("node6").await);
        cluster.until("no leader is left", |seen| seen.shards.iter().all(|shard| shard.leader.is_empty())).await;
        let before = cluster.world.map().shards.clone();
        for (shards, node, reason) in
            [(&all[1..], "node5", "shard 0 has no quorum"), (&all, "node4", "still running"), (&all, "node9", "node9")]
        {
            let request = AcceptDataLossRequest { rebuilt_nodes: vec![node.to_owned()], ..loss_of(shards) };
            let refusal = cluster.world.operator.accept_data_loss(&request).await.unwrap_err();
            assert!(refusal.message.contains(reason), "{refusal:?}");
        }
        assert_eq!(cluster.world.control_state().unwrap().shards, before);
    });
}

#[test]
fn a_shard_is_given_up_twice_and_its_old_snapshots_are_rejected() {
    operate(ClusterConfig { copies: 1, dedicated: true, history_ms: 600_000, ..nodes(7) }, async |cluster| {
        cluster.stop_monitor();
        for _ in 0..2 {
            let dead = cluster.view().await.shards[0].replicas[0].node.clone();
            let here = cluster.through("node1");
            let before = eventually(|| async { here.now(LIMIT).await.ok() }).await;
            cluster.kill(&dead).await;
            let shards = unavailable(&cluster.until_down(&dead).await);
            let request = AcceptDataLossRequest { removed_nodes: vec![dead.clone()], ..loss_of(&shards) };
            cluster.world.operator.accept_data_loss(&request).await.unwrap();
            cluster.world.operator.remove(&dead, false).await.unwrap();
            cluster.write().await;
            for name in (0..DOCUMENTS).map(|number| format!("{number}.xml")) {
                let read =
                    here.get_document(CONTAINER, &name, ReadConsistency::Strong, Some(before.0), false, LIMIT).await;
                let expected =
                    if shards.contains(&shard_of(&here, &name).0) { Err(Code::TimestampTooOld) } else { Ok(true) };
                assert_eq!(read.map(|read| read.document.is_some()).map_err(|error| error.code()), expected, "{name}");
            }
            cluster.settled().await;
        }
    });
}
