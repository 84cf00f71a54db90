//! Networks that fail between some nodes only, or in one direction only. The timestamp oracle is on the nodes 2 to 4.

use crate::{LIMIT, coordinator, eventually, put, shard_of, with_cluster};
use phoenixmldb_raft::testing::{Setup, Weather};
use phoenixmldb_sim::history::History;
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_sim::{ClusterConfig, in_simulated_time};
use phoenixmldb_types::{GroupId, Settings, ShardId};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

fn leader(world: &World, group: GroupId) -> Option<u64> {
    Some(world.leading(group)?.groups.config().own.raft_id)
}

/// Waits until node 1, which has no other replica, leads shard 0. Returns the name of a document there.
async fn settle(world: &World) -> String {
    let outside = coordinator(world, 5);
    let name = (0..).map(|number| format!("{number}.xml")).find(|name| shard_of(&outside, name) == ShardId(0)).unwrap();
    eventually(|| async { outside.put_document(put(CONTAINER, &name, "<a/>", true), LIMIT).await.ok() }).await;
    eventually(|| ready(leader(world, GroupId::shard(ShardId(0))).filter(|leader| *leader == 1))).await;
    name
}

/// Writes through node 5 for ten seconds, and returns the longest time that a write took.
async fn longest_write(world: &World, name: &str) -> Duration {
    let outside = coordinator(world, 5);
    let mut longest = Duration::ZERO;
    for _ in 0..100 {
        let begun = Instant::now();
        eventually(|| async { outside.put_document(put(CONTAINER, name, "<b/>", true), LIMIT).await.ok() }).await;
        longest = longest.max(begun.elapsed());
        sleep(Duration::from_millis(100)).await;
    }
    longest
}

#[test]
fn a_shard_whose_leader_cannot_reach_the_oracles_leader_takes_writes() {
    with_cluster(|world| async move {
        let name = settle(&world).await;
        let oracle = leader(&world, GroupId::ORACLE).unwrap();
        world.network.cut(1, oracle);
        world.network.cut(oracle, 1);
        let longest = longest_write(&world, &name).await;
        assert!(longest < Duration::from_millis(500), "{longest:?}");
    });
}

#[test]
fn a_cluster_restarts_with_slow_lookups_and_handshakes() {
    with_cluster(|world| async move {
        let name = settle(&world).await;
        let setup = Setup { lookup_ms: 2_000, lookups_fail: false, connect_ms: 600, handshake_ms: 600 };
        for at in 0..world.nodes.len() {
            world.network.connections.set_setup(world.nodes[at].id, setup);
            world.crash(at).await;
        }
        for at in 0..world.nodes.len() {
            world.boot(at).await;
        }
        let outside = coordinator(&world, 5);
        eventually(|| async { outside.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.ok() }).await;
    });
}

#[test]
fn leadership_is_handed_over_at_a_round_trip_of_300_ms() {
    let wan = |settings: &mut Settings| {
        settings.election_timeout_min_ms = 1_000;
        settings.election_timeout_max_ms = 2_000;
        settings.heartbeat_ms = 250;
    };
    in_simulated_time(1, async move {
        let cluster = ClusterConfig { nodes: 5, settings: wan, ..ClusterConfig::default() };
        let world = World::start(1, cluster, Arc::new(History::new(false))).await;
        settle(&world).await;
        world.network.set_weather(Weather { delay_ms: (150, 150), ..Weather::default() });
        let group = world.leader_of(GroupId::shard(ShardId(0))).unwrap();
        let other = group.status().voters.into_keys().find(|voter| *voter != 1).unwrap();
        group.transfer_leader(other).await.unwrap();
    });
}

#[test]
fn running_nodes_reconnect_while_the_name_server_is_down() {
    with_cluster(|world| async move {
        let name = settle(&world).await;
        for node in &world.nodes {
            world.network.connections.set_setup(node.id, Setup { lookups_fail: true, ..Setup::default() });
            world.network.connections.close(node.id);
        }
        coordinator(&world, 5).put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
    });
}

#[test]
fn a_leader_that_accepts_no_connections_hands_over() {
    with_cluster(|world| async move {
        let name = settle(&world).await;
        world.network.firewall(1);
        let longest = longest_write(&world, &name).await;
        assert!(longest < Duration::from_secs(2), "{longest:?}");
        assert_ne!(leader(&world, GroupId::shard(ShardId(0))), Some(1));
    });
}

#[test]
fn a_node_finds_the_oracles_next_leader_while_the_last_one_is_silent() {
    with_cluster(|world| async move {
        let name = settle(&world).await;
        let silent = leader(&world, GroupId::ORACLE).unwrap();
        world.network.isolate(&[silent]);
        let elected = async {
            while leader(&world, GroupId::ORACLE) == Some(silent) {
                sleep(Duration::from_millis(1)).await;
            }
            Instant::now()
        };
        let written = async {
            coordinator(&world, 5).put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
            Instant::now()
        };
        let (elected, written) = tokio::join!(elected, written);
        assert!(written - elected < Duration::from_millis(150), "{:?}", written - elected);
    });
}
