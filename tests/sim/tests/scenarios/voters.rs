//! The control group keeps its size when a voter that was about to be replaced stays.

use crate::operated::{nodes, operate, voters};
use phoenixmldb_sim::ClusterConfig;
use std::time::Duration;
use tokio::time::{sleep, timeout};

#[test]
fn a_canceled_removal_leaves_the_same_three_voters() {
    for count in [4, 5] {
        operate(ClusterConfig { spare_nodes: 0, ..nodes(count) }, async |cluster| {
            let first: Vec<String> = voters(&cluster.view().await).into_iter().map(str::to_owned).collect();
            cluster.world.operator.remove("node3", false).await.unwrap();
            let has_successor = || cluster.world.map().nodes.iter().filter(|node| node.controller).count() == 4;
            let chosen = async {
                while !has_successor() {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            timeout(Duration::from_secs(60), chosen).await.unwrap();
            cluster.world.operator.remove("node3", true).await.unwrap();
            cluster.until("the successor has no vote", |seen| voters(seen) == first).await;
            assert_eq!(voters(&cluster.settled().await), first);
        });
    }
}
