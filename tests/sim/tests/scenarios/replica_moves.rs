//! Replicas and votes move to other nodes when their node is lost, removed or rebuilt.

use crate::operated::{Cluster, is_member, node, nodes, operate, voters};
use phoenixmldb_proto::admin::{ChangeSettingsRequest, ClusterSnapshot};
use phoenixmldb_proto::states::ShardStatus;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_types::Code;

fn is_replicated_without(seen: &ClusterSnapshot, name: &str) -> bool {
    seen.shards.iter().all(|shard| shard.state() == ShardStatus::Ok && shard.replicas.len() == 3)
        && seen.shards.iter().flat_map(|shard| &shard.replicas).all(|replica| replica.node != name)
        && !seen.clock_nodes.iter().any(|member| member == name)
}

async fn remove(cluster: &Cluster, name: &str) {
    cluster.world.operator.remove(name, false).await.unwrap();
    cluster.until("the node is removed", |seen| !is_member(seen, name)).await;
}

#[test]
fn replicas_of_a_lost_node_are_rebuilt_elsewhere() {
    let config = ClusterConfig { settings: |settings| settings.repair_after_ms = 5_000, ..nodes(4) };
    operate(config, async |cluster| {
        // Without a repair in between, the second loss would cost some shards their quorum.
        cluster.kill("node1").await;
        cluster.until("node1 is replaced", |seen| is_replicated_without(seen, "node1")).await;
        assert!(cluster.events().await.contains(" off node1: no heartbeat for 5 s"));
        cluster.kill("node2").await;
        cluster.write().await;
        cluster.start("node1").await;
        cluster.until("node2 is replaced", |seen| is_replicated_without(seen, "node2")).await;
        cluster.start("node2").await;
        cluster.settled().await;
    });
}

#[test]
fn removing_a_node_costs_no_shard_a_replica_and_fails_no_write() {
    operate(nodes(4), async |cluster| {
        let writes = cluster.writing("node1", remove(cluster, "node4")).await;
        assert_eq!((writes.fewest_voters, writes.failures), (3, Vec::new()));
        assert!(is_replicated_without(&cluster.settled().await, "node4"));
        let refused = cluster.world.operator.remove("node3", false).await.unwrap_err();
        assert!(refused.code == Code::Refused && refused.help.starts_with("add a data node first"), "{refused:?}");
    });
}

#[test]
fn a_dead_node_is_removed_and_the_oracle_keeps_three_voters() {
    operate(nodes(5), async |cluster| {
        let dead = cluster.view().await.clock_nodes[1].clone();
        cluster.kill(&dead).await;
        remove(cluster, &dead).await;
        assert_eq!(cluster.settled().await.clock_nodes.len(), 3);
    });
}

#[test]
fn a_removed_control_leader_passes_on_its_vote_and_can_join_again() {
    operate(nodes(4), async |cluster| {
        let leader = cluster.view().await.leader;
        remove(cluster, &leader).await;
        assert!(voters(&cluster.settled().await).contains(&"node4"));
        cluster.empty_disk(&leader).await;
        cluster
            .until("it has replicas again", |seen| is_member(seen, &leader) && node(seen, &leader).shard_copies > 0)
            .await;
        assert!(!voters(&cluster.settled().await).contains(&leader.as_str()));
    });
}

#[test]
fn a_removal_waits_for_a_node_and_outlives_control_leaders() {
    operate(nodes(4), async |cluster| {
        let first = cluster.view().await.leader;
        cluster.kill(&first).await;
        let second = cluster.until_down(&first).await.leader;
        cluster.world.operator.remove("node4", false).await.unwrap();
        let why = format!("{first} is not responding");
        cluster
            .until("it says why it waits", |seen| seen.operations.iter().any(|one| one.waits_for.contains(&why)))
            .await;
        cluster.start(&first).await;
        cluster.kill(&second).await;
        cluster.start(&second).await;
        cluster.until("node4 is removed", |seen| !is_member(seen, "node4")).await;
        cluster.settled().await;
    });
}

#[test]
fn a_new_leader_says_that_it_has_not_heard_from_a_stopped_node() {
    operate(nodes(3), async |cluster| {
        let operator = &cluster.world.operator;
        let first = cluster.view().await.leader;
        assert_eq!(operator.replace_disk(&first).await.unwrap_err().get("unheard"), None);
        cluster.kill(&first).await;
        cluster.until("another node leads", |seen| !seen.leader.is_empty() && seen.leader != first).await;
        assert_eq!(operator.replace_disk(&first).await.unwrap_err().get("unheard"), Some("true"));
    });
}

#[test]
fn all_first_nodes_can_lose_their_disks_one_after_the_other() {
    operate(nodes(3), async |cluster| {
        let operator = &cluster.world.operator;
        let refused = operator.replace_disk("node2").await.unwrap_err();
        assert!(refused.message.contains("node2 is still running with its disk"), "{refused:?}");
        for name in ["node1", "node2", "node3"] {
            cluster.empty_disk(name).await;
            cluster.write().await;
            cluster.until_down(name).await;
            let refusal = cluster.world.nodes[cluster.id(name) as usize - 1].refusal.lock().clone();
            assert_eq!(refusal.unwrap().code, Code::IdentityMismatch);
            let former = operator.replace_disk(name).await.unwrap().former;
            assert_eq!(operator.replace_disk(name).await.unwrap().former, former, "the command can be repeated");
            cluster.until("the lost disk is forgotten", |seen| !is_member(seen, &former)).await;
            assert_eq!(voters(&cluster.settled().await), ["node1", "node2", "node3"]);
        }
    });
}

#[test]
fn a_cluster_grown_from_one_node_survives_its_loss() {
    operate(nodes(1), async |cluster| {
        cluster.world.join().await;
        cluster.world.join().await;
        let has_grown = |seen: &ClusterSnapshot| {
            voters(seen).len() == 3 && is_replicated_without(seen, "") && seen.clock_nodes.len() == 3
        };
        cluster.until("every group has three voters", has_grown).await;
        cluster.settled().await;
        cluster.kill("node1").await;
        assert_ne!(cluster.until_down("node1").await.leader, "node1");
        cluster.check().await;
        cluster.write().await;
    });
}

#[test]
fn shards_follow_a_change_of_the_replication_factor() {
    operate(nodes(3), async |cluster| {
        for count in [1_usize, 3] {
            let changes = [("sharding.replicationFactor".to_owned(), count.to_string())].into();
            cluster.world.operator.change_settings(&ChangeSettingsRequest { changes }).await.unwrap();
            let has_followed = |seen: &ClusterSnapshot| seen.shards.iter().all(|shard| shard.replicas.len() == count);
            cluster.until("each shard has as many replicas", has_followed).await;
            cluster.check().await;
        }
    });
}
