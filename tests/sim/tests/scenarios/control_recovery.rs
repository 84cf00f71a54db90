//! The control group continues from one controller after its majority is lost for good.

use crate::data_loss::loss_of;
use crate::operated::{Cluster, SHARDS, nodes, operate, voters};
use crate::{LIMIT, eventually, put, text};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{RecoverQuorumRequest, RecoverQuorumResponse};
use phoenixmldb_raft::ABANDONED;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_types::{Code, ContainerChange, ContainerName, ContainerOptions, ControlRequest, ControlResponse};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const LOST: [&str; 2] = ["node1", "node2"];

async fn ask(cluster: &Cluster, lost: &[&str], accept_data_loss: bool) -> Result<RecoverQuorumResponse, PublicError> {
    let lost_nodes = lost.iter().map(ToString::to_string).collect();
    cluster.world.operator.recover_quorum(&RecoverQuorumRequest { lost_nodes, accept_data_loss }).await
}

async fn refusal(cluster: &Cluster, lost: &[&str], accept_data_loss: bool) -> String {
    let error = ask(cluster, lost, accept_data_loss).await.unwrap_err();
    assert_eq!(error.code, Code::Refused, "{error:?}");
    error.message
}

async fn lose_two_controllers(cluster: &Cluster) {
    cluster.stop_monitor();
    for name in LOST {
        cluster.kill(name).await;
    }
}

async fn accept_the_loss_of_all_shards(cluster: &Cluster) {
    for name in LOST {
        cluster.until_down(name).await;
    }
    cluster.world.operator.accept_data_loss(&loss_of(&Vec::from_iter(0..SHARDS))).await.unwrap();
}

#[test]
fn the_last_of_three_nodes_grows_into_a_whole_cluster_again() {
    operate(nodes(3), async |cluster| {
        cluster.settled().await;
        assert!(refusal(cluster, &LOST, true).await.contains("still has a quorum"));
        lose_two_controllers(cluster).await;
        assert!(refusal(cluster, &["node1"], true).await.starts_with("no response from node2"));
        assert!(refusal(cluster, &LOST, false).await.contains("would continue from node3 alone"));

        let done = ask(cluster, &LOST, true).await.unwrap();
        assert_eq!((done.recovered, &*done.controller, &*done.oracle), (true, "node3", "node3"));
        // A crash right afterwards loses nothing, and the repeated command has nothing to do.
        cluster.kill("node3").await;
        cluster.start("node3").await;
        assert!(!ask(cluster, &LOST, true).await.unwrap().recovered);

        accept_the_loss_of_all_shards(cluster).await;
        cluster.check().await;
        cluster.write().await;
        for name in LOST {
            cluster.world.operator.replace_disk(name).await.unwrap();
            cluster.empty_disk(name).await;
        }
        cluster.until("all are voters again", |seen| voters(seen).len() == 3 && seen.clock_nodes.len() == 3).await;
        assert!(cluster.settled().await.shards.iter().all(|shard| shard.replicas.len() == 3));
        cluster.kill("node3").await;
        cluster.write().await;
        cluster.until_down("node3").await;
    });
}

#[test]
fn an_outdated_controller_keeps_what_only_the_data_nodes_know() {
    // With five replicas, the shards and the timestamp oracle outlive the controllers.
    operate(ClusterConfig { copies: 5, ..nodes(5) }, async |cluster| {
        let create = async |name: &str| {
            let name = ContainerName::parse(name).unwrap();
            let create = ContainerChange::Create { options: ContainerOptions::default(), if_not_exists: false };
            match cluster.world.operator.call(ControlRequest::container(&name, create, None)).await.unwrap() {
                ControlResponse::Container(container, _) => *container,
                other => panic!("{other:?}"),
            }
        };
        cluster.kill("node3").await;
        let late = create("late").await;
        let writer = cluster.through("node4");
        eventually(|| async { writer.put_document(put("late", "a.xml", "<a/>", true), LIMIT).await.ok() }).await;
        lose_two_controllers(cluster).await;
        cluster.start("node3").await;
        // A write shows that the oracle has its quorum again, too.
        eventually(|| async { writer.put_document(put("late", "b.xml", "<b/>", true), LIMIT).await.ok() }).await;

        let done = ask(cluster, &LOST, true).await.unwrap();
        assert_eq!((&*done.controller, &*done.oracle), ("node3", ""));
        cluster.until("the other nodes become voters", |seen| voters(seen) == ["node3", "node4", "node5"]).await;
        assert!(create("next").await.id > late.id);
        cluster.check().await;
        cluster.write().await;
        let reader = cluster.through("node3");
        assert_eq!(eventually(|| async { text(&reader, "late", "a.xml").await.ok() }).await.as_deref(), Some("<a/>"));
    });
}

#[test]
fn lost_nodes_that_come_back_stop_and_overwrite_nothing() {
    operate(nodes(3), async |cluster| {
        cluster.settled().await;
        lose_two_controllers(cluster).await;
        ask(cluster, &LOST, true).await.unwrap();
        accept_the_loss_of_all_shards(cluster).await;
        cluster.write().await;
        for name in LOST {
            cluster.start(name).await;
        }
        // A real process exits at its first fatal error.
        let stop_both = async {
            let mut running = Vec::from(LOST);
            while !running.is_empty() {
                sleep(Duration::from_millis(1)).await;
                let faults = std::mem::take(&mut *cluster.world.faults.lock());
                for fault in faults {
                    let at = running.iter().position(|name| fault.starts_with(name) && fault.contains(ABANDONED));
                    cluster.kill(running.remove(at.expect(&fault))).await;
                }
            }
        };
        timeout(Duration::from_secs(60), stop_both).await.unwrap();
        assert_eq!(voters(&cluster.view().await), ["node3"]);
        cluster.check().await;
        cluster.write().await;
    });
}
