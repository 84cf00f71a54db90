//! The control group keeps its size when a voter that was about to be replaced stays.

use crate::operated::{Cluster, nodes, operate, voters};
use phoenixmldb_proto::admin::TransferLeadershipRequest;
use std::time::Duration;
use tokio::time::{sleep, timeout};

fn chosen_voters(cluster: &Cluster) -> usize {
    cluster.world.map().nodes.iter().filter(|node| node.controller).count()
}

/// Cancels the removal of a voter as soon as its successor has been chosen.
async fn cancel_a_removal(cluster: &Cluster, name: &str) {
    cluster.world.operator.remove(name, false).await.unwrap();
    let chosen = async {
        while chosen_voters(cluster) < 4 {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(60), chosen).await.unwrap();
    cluster.world.operator.remove(name, true).await.unwrap();
}

async fn expect_the_first_voters(cluster: &Cluster) {
    sleep(Duration::from_secs(10)).await;
    assert_eq!(chosen_voters(cluster), 3, "{}", cluster.events().await);
    assert_eq!(voters(&cluster.settled().await), ["node1", "node2", "node3"]);
}

#[test]
fn a_canceled_removal_leaves_the_same_three_voters() {
    for count in [4, 5] {
        operate(nodes(count), async |cluster| {
            cancel_a_removal(cluster, "node3").await;
            expect_the_first_voters(cluster).await;
        });
    }
}

#[test]
fn a_successor_that_leads_gives_up_its_vote_when_the_voter_returns() {
    operate(nodes(4), async |cluster| {
        cluster.kill("node3").await;
        cluster.until_down("node3").await;
        cancel_a_removal(cluster, "node3").await;
        cluster.until("node4 votes", |seen| voters(seen).contains(&"node4")).await;
        sleep(Duration::from_secs(2)).await;
        let transfer = TransferLeadershipRequest { to: "node4".to_owned(), ..Default::default() };
        cluster.world.operator.transfer(transfer).await.unwrap();
        cluster.start("node3").await;
        expect_the_first_voters(cluster).await;
    });
}

#[test]
fn a_successor_leaves_although_another_voter_crashes_meanwhile() {
    operate(nodes(4), async |cluster| {
        cancel_a_removal(cluster, "node2").await;
        cluster.kill("node3").await;
        cluster.until_down("node3").await;
        cluster.start("node3").await;
        expect_the_first_voters(cluster).await;
    });
}
