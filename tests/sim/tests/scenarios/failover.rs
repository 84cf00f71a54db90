//! How long writes wait when a node stops, dies or is drained, and what operators are told.

use crate::operated::{node, nodes, operate};
use phoenixmldb_proto::admin::{ClusterSnapshot, TransferLeadershipRequest};
use phoenixmldb_proto::states::NodeStatus;
use phoenixmldb_status::{healthy, render};
use phoenixmldb_types::GroupId;
use std::time::Duration;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

fn leads_nothing(seen: &ClusterSnapshot, name: &str) -> bool {
    seen.leader != name && seen.clock_nodes[0] != name && node(seen, name).shard_leaders == 0
}

#[test]
fn a_stopping_node_delays_writes_less_than_an_election() {
    operate(nodes(3), async |cluster| {
        for (name, other) in [("node1", "node2"), ("node2", "node3"), ("node3", "node1")] {
            let restart = async {
                cluster.stop(name).await;
                sleep(2 * SECOND).await;
                cluster.start(name).await;
            };
            let writes = cluster.writing(other, restart).await;
            assert!(writes.failures.is_empty() && writes.longest < Duration::from_millis(150), "{name}: {writes:?}");
            cluster.settled().await;
        }
    });
}

#[test]
fn writes_resume_within_a_second_of_a_crash() {
    operate(nodes(3), async |cluster| {
        for (name, other) in [("node1", "node2"), ("node2", "node3"), ("node3", "node1")] {
            cluster.kill(name).await;
            let writes = cluster.writing(other, sleep(2 * SECOND)).await;
            assert!((Duration::from_millis(50)..SECOND).contains(&writes.longest), "{name}: {writes:?}");
            cluster.start(name).await;
            cluster.settled().await;
        }
    });
}

#[test]
fn no_write_waits_for_a_leader_that_nobody_hears() {
    operate(nodes(3), async |cluster| {
        let mute = async {
            sleep(SECOND).await;
            [2, 3].into_iter().for_each(|other| cluster.world.network.cut(1, other));
            sleep(10 * SECOND).await;
        };
        let writes = cluster.writing("node2", mute).await;
        assert!(writes.longest < 2 * SECOND, "{writes:?}");
        assert!(leads_nothing(&cluster.view().await, "node1"));
    });
}

#[test]
fn a_node_in_maintenance_restarts_without_a_failed_write() {
    operate(nodes(3), async |cluster| {
        let operator = &cluster.world.operator;
        let name = &cluster.view().await.leader;
        let others: Vec<String> =
            ["node1", "node2", "node3"].into_iter().filter(|other| other != name).map(Into::into).collect();
        let maintain = async {
            operator.set_maintenance(std::slice::from_ref(name), true).await.unwrap();
            cluster.until("it leads nothing", |seen| leads_nothing(seen, name)).await;
            assert!(operator.set_maintenance(&others, true).await.unwrap_err().message.contains("can lead"));
            cluster.stop(name).await;
            sleep(2 * SECOND).await;
            cluster.start(name).await;
            sleep(5 * SECOND).await;
        };
        assert_eq!(cluster.writing(&others[0], maintain).await.failures, [""; 0]);
        let seen = cluster.view().await;
        assert!(node(&seen, name).state() == NodeStatus::Maintenance && leads_nothing(&seen, name));
        operator.set_maintenance(std::slice::from_ref(name), false).await.unwrap();
        assert!(node(&cluster.settled().await, name).shard_leaders > 1);
    });
}

#[test]
fn a_node_is_suspect_once_it_stops_and_down_after_four_seconds() {
    operate(nodes(4), async |cluster| {
        cluster.stop("node4").await;
        let seen = cluster.view().await;
        assert_eq!(
            (node(&seen, "node4").state(), &*node(&seen, "node4").reason),
            (NodeStatus::Suspect, "it was stopped")
        );
        sleep(Duration::from_millis(3_900)).await;
        assert_eq!(node(&cluster.view().await, "node4").state(), NodeStatus::Suspect);
        sleep(Duration::from_millis(200)).await;
        assert_eq!(node(&cluster.view().await, "node4").state(), NodeStatus::Down);
    });
}

#[test]
fn a_failover_is_reported_once_whoever_leads_afterwards() {
    operate(nodes(3), async |cluster| {
        let before = cluster.view().await;
        let old = &before.leader;
        let known = cluster.events().await.len();
        cluster.kill(old).await;
        let new = cluster.until_down(old).await.leader;
        sleep(SECOND).await;
        let events = cluster.events().await.split_off(known);
        let led = before.shards.iter().filter(|shard| shard.leader == *old);
        let control =
            [format!("heartbeat lost {old}→{new}"), format!("election timeout on {new}"), format!("new leader {new}")];
        for text in led.map(|shard| format!("shard {} leader {old}→", shard.id)).chain(control) {
            assert_eq!(events.matches(&text).count(), 1, "{text}:\n{events}");
        }
        cluster.start(old).await;
        cluster.settled().await;
        cluster
            .world
            .operator
            .transfer(TransferLeadershipRequest { to: old.clone(), ..Default::default() })
            .await
            .unwrap();
        assert_eq!(cluster.settled().await.leader, *old);
        let events = cluster.events().await;
        assert_eq!(
            ["down", "back"].map(|state| events.matches(&format!("{old} is {state}")).count()),
            [1, 1],
            "{events}"
        );
    });
}

#[test]
fn a_leader_sends_twenty_heartbeats_a_second() {
    operate(nodes(3), async |cluster| {
        let leader = cluster.world.leader_of(GroupId::CONTROL).unwrap();
        let sent = || *leader.metrics().heartbeats_sent.values().max().unwrap();
        let before = sent();
        sleep(10 * SECOND).await;
        // Rounds that renew a lease come in addition.
        assert!((190..=220).contains(&(sent() - before)), "{}", sent() - before);
    });
}

#[test]
fn the_majority_reports_a_partitioned_node_as_down_until_it_returns() {
    operate(nodes(3), async |cluster| {
        for other in [2, 3] {
            cluster.world.network.cut(1, other);
            cluster.world.network.cut(other, 1);
        }
        let seen = cluster.until_down("node1").await;
        let status = render(&seen);
        assert!(!healthy(&seen) && status.contains("\nLeader: node") && status.contains("  node1: down "), "{status}");
        assert!(status.contains("\nShards: 8 (8 under-replicated: 2 of 3 copies)\n"), "{status}");
        cluster.world.network.heal();
        cluster.settled().await;
    });
}

#[test]
fn only_voters_can_lead_the_control_group() {
    operate(nodes(4), async |cluster| {
        let refusal = async |to: &str| {
            let request = TransferLeadershipRequest { to: to.to_owned(), ..Default::default() };
            cluster.world.operator.transfer(request).await.unwrap_err()
        };
        let refused = refusal("node4").await;
        assert_eq!(refused.message, "node4 is not a voter in the control group; the voters are node1, node2, node3");
        assert_eq!(refused.help, "for shards: phoenixmldb-cluster transfer-leadership --to node4 --shards");
        let unknown = refusal("node9").await.message;
        assert_eq!(unknown, "node \"node9\" does not exist; known nodes: node1, node2, node3, node4");
    });
}
