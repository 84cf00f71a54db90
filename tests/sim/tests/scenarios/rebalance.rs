//! A cluster evens itself out when a node joins or an operator asks for it, and never against an operator's will.

use crate::operated::{is_member, nodes, operate};
use phoenixmldb_proto::admin::{
    ChangeSettingsRequest, ClusterSnapshot, MoveView, RebalanceRequest, TransferLeadershipRequest,
};
use phoenixmldb_scale::is_long_run;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_status::healthy;
use phoenixmldb_types::GroupId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The replicas and leaders of each node.
fn load(seen: &ClusterSnapshot) -> Vec<(u32, u32)> {
    seen.nodes.iter().map(|node| (node.shard_copies, node.shard_leaders)).collect()
}

#[test]
fn a_fourth_node_gets_its_share_while_clients_write() {
    operate(nodes(3), async |cluster| {
        let grow = async {
            cluster.world.join().await;
            cluster.until("node4 has its share", |seen| load(seen) == [(6, 2); 4]).await;
        };
        let writes = cluster.writing("node1", grow).await;
        assert_eq!((writes.fewest_voters, writes.failures), (3, Vec::new()));
        cluster.settled().await;
        let events = cluster.events().await;
        assert!(events.contains("rebalancing started: one node has 8 replicas, another 0"), "{events}");
        assert!(events.contains("rebalancing finished"), "{events}");
    });
}

#[test]
fn nothing_moves_while_rebalancing_is_paused() {
    operate(nodes(3), async |cluster| {
        let operator = &cluster.world.operator;
        operator.rebalance(&RebalanceRequest { pause: true, ..Default::default() }).await.unwrap();
        cluster.world.join().await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(load(&cluster.view().await)[3], (0, 0));
        operator.rebalance(&RebalanceRequest::default()).await.unwrap_err();
        operator.rebalance(&RebalanceRequest { resume: true, ..Default::default() }).await.unwrap();
        assert_eq!(load(&cluster.settled().await), [(6, 2); 4]);
    });
}

#[test]
fn an_imbalance_below_the_threshold_waits_for_an_operator() {
    operate(ClusterConfig { settings: |settings| settings.rebalance_threshold = 0.6, ..nodes(3) }, async |cluster| {
        cluster.world.join().await;
        sleep(Duration::from_secs(20)).await;
        let seen = cluster.view().await;
        assert!(is_member(&seen, "node4") && load(&seen)[3] == (0, 0));
        cluster.world.operator.rebalance(&RebalanceRequest::default()).await.unwrap();
        assert_eq!(load(&cluster.settled().await), [(6, 2); 4]);
    });
}

#[test]
fn leaders_stay_where_an_operator_has_put_them_until_the_pin_ends() {
    operate(nodes(3), async |cluster| {
        let request = TransferLeadershipRequest {
            to: "node2".to_owned(),
            all_shards: true,
            pin_ms: Some(20_000),
            shards: Vec::new(),
        };
        cluster.world.operator.transfer(request).await.unwrap();
        sleep(Duration::from_secs(15)).await;
        assert_eq!(load(&cluster.view().await), [(8, 0), (8, 8), (8, 0)]);
        cluster.until("the leaders have returned", |seen| load(seen)[1].1 <= 3).await;
    });
}

#[test]
fn leaders_follow_their_zone_and_return_to_it_after_a_failure() {
    operate(ClusterConfig { zones: &["a", "b", "c"], ..nodes(3) }, async |cluster| {
        let set = async |zone: &str| {
            let changes = [("sharding.leaderZone".to_owned(), zone.to_owned())].into();
            cluster.world.operator.change_settings(&ChangeSettingsRequest { changes }).await
        };
        let until_led_by = async |node: &str| {
            let oracle = || Some(cluster.world.leader_of(GroupId::ORACLE)?.leader()?.name);
            cluster
                .until("it leads everything", |seen| {
                    seen.shards.iter().all(|shard| shard.leader == node) && oracle().as_deref() == Some(node)
                })
                .await;
        };
        assert!(format!("{:?}", set("B").await.unwrap_err()).contains("one of: a, b, c"));
        for (zone, node) in [("b", "node2"), ("c", "node3")] {
            set(zone).await.unwrap();
            until_led_by(node).await;
            cluster.settled().await;
        }
        cluster.kill("node3").await;
        cluster.until_down("node3").await;
        cluster.check().await;
        cluster.start("node3").await;
        until_led_by("node3").await;
        set("off").await.unwrap();
        cluster.until("the leaders have spread", |seen| load(seen)[2].1 <= 3).await;
    });
}

/// The time from the moment that as many nodes again have joined until all have their share.
fn doubling_time(size: u64) -> Duration {
    let time = std::cell::Cell::new(Duration::ZERO);
    operate(ClusterConfig { shards: 4 * size as u32, spare_nodes: size, ..nodes(size) }, async |cluster| {
        cluster.stop_monitor();
        let operator = &cluster.world.operator;
        operator.rebalance(&RebalanceRequest { pause: true, ..Default::default() }).await.unwrap();
        for _ in 0..size {
            cluster.world.join().await;
        }
        cluster.until("all have joined", |seen| seen.nodes.len() as u64 == 2 * size && healthy(seen)).await;
        let begun = Instant::now();
        operator.rebalance(&RebalanceRequest { resume: true, ..Default::default() }).await.unwrap();
        let is_even = |seen: &ClusterSnapshot| {
            for node in &seen.nodes {
                let moves = |end: fn(&MoveView) -> &str| seen.moves.iter().filter(|one| end(one) == node.name).count();
                assert!(moves(|one| &one.to) <= 4 && moves(|one| &one.from) <= 2, "{:?}", seen.moves);
            }
            seen.moves.is_empty() && load(seen).iter().all(|(replicas, _)| *replicas == 6)
        };
        cluster.until("all have their share", is_even).await;
        time.set(begun.elapsed());
        cluster.check().await;
    });
    time.get()
}

#[test]
fn doubling_a_large_cluster_takes_little_longer_than_a_small_one() {
    let [small, large] = if is_long_run() { [6, 24] } else { [3, 9] }.map(doubling_time);
    println!("{small:?} and {large:?}");
    assert!(large <= small * 3 / 2, "{small:?} and {large:?}");
}
