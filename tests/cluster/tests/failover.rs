//! Kills nodes under load: no acknowledged write is lost, no client sees an error, and all replicas stay equal.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, drill_size, formed, healthy, is_long_run, ok, turn_or_alone_if_long, until,
    until_replicas_are_equal,
};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::LocalCluster;
use std::time::Duration;

/// A long run measures the default settings under full load. Its times mean something because it has the machine to itself.
fn flags() -> &'static [&'static str] {
    if is_long_run() { &[] } else { SMALL_CLUSTER }
}

/// Waits until the load has written to every shard, and some more.
async fn until_writes(load: &Load, client: &Client) {
    let commits = async || Vec::from_iter(client.get_cluster().await.unwrap().shards.iter().map(|it| it.commit_index));
    let before = commits().await;
    let wanted = load.seen().writes + drill_size(20, 1_000) as u64;
    until("every shard takes writes", || async {
        // An election commits an entry too.
        load.seen().writes >= wanted && commits().await.iter().zip(&before).all(|(now, then)| *now > then + 5)
    })
    .await;
}

fn sorted_ms(pauses: &[Duration]) -> Vec<u128> {
    let mut all: Vec<u128> = pauses.iter().map(Duration::as_millis).collect();
    all.sort_unstable();
    all
}

/// The value that this percentage of the samples does not exceed.
fn quantile(sorted: &[u128], percent: usize) -> u128 {
    sorted.get((sorted.len() * percent / 100).min(sorted.len().saturating_sub(1))).copied().unwrap_or(0)
}

fn distribution(sorted: &[u128]) -> String {
    let [median, p90, p99, worst] = [50, 90, 99, 100].map(|percent| quantile(sorted, percent));
    format!("{} samples, median {median} ms, p90 {p90} ms, p99 {p99} ms, worst {worst} ms", sorted.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_nodes_lose_no_acknowledged_write() {
    let _turn = turn_or_alone_if_long().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, flags()).unwrap();
    let client = formed(&mut cluster).await;
    let shards = u32::try_from(client.get_cluster().await.unwrap().shards.len()).unwrap();
    // With the default timeouts, even a short pause of a process causes an election.
    until("status shows three healthy nodes and balanced shards", || async {
        let status = ok(&cli(&cluster.endpoints(), &["status"]));
        let shape = status.replace("leader)", "X)").replace("follower)", "X)");
        shape.ends_with(&format!("Shards: {shards} (balanced)\n")) && shape.matches(": healthy (X)").count() == 3
    })
    .await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();

    let (mut waits, mut elsewhere, mut total) = (Vec::new(), Vec::new(), 0);
    let rounds = drill_size(1, 20);
    for round in 0..rounds {
        // Values grow from round to round too.
        let shape = if is_long_run() { Shape::full(shards, round as u64 * 1_000_000) } else { Shape::gentle(shards) };
        let load = Load::start(&client, "drill", shape);
        until_writes(&load, &client).await;
        let victim = rand::random_range(0..3);
        let name = cluster.nodes[victim].name.clone();
        let seen = client.get_cluster().await.unwrap();
        let led: Vec<u32> = seen.shards.iter().filter(|shard| shard.leader == name).map(|shard| shard.id).collect();
        cluster.nodes[victim].kill().unwrap();
        until("other nodes lead all shards", || async {
            let seen = client.get_cluster().await;
            seen.is_ok_and(|seen| seen.shards.iter().all(|shard| !shard.leader.is_empty() && shard.leader != name))
        })
        .await;
        until_writes(&load, &client).await;
        let seen = load.stop().await;
        assert_eq!((seen.errors, seen.stale), Default::default(), "round {round}");
        assert_eq!(lost(&client, "drill", &seen.acknowledged).await, Ok(0), "round {round}");
        total += seen.writes;
        for (shard, pause) in seen.pauses {
            let of = if led.contains(&shard) { &mut waits } else { &mut elsewhere };
            of.push(pause);
        }
        cluster.nodes[victim].start().unwrap();
        healthy(&client).await;
    }
    println!("{rounds} rounds, {total} acknowledged writes, 0 lost, 0 errors");
    let waits = sorted_ms(&waits);
    println!("unavailability per shard and round, of shards that lost their leader: {}", distribution(&waits));
    println!("longest pause per shard and round, of the other shards: {}", distribution(&sorted_ms(&elsewhere)));
    if is_long_run() {
        assert!(quantile(&waits, 50) < 500 && quantile(&waits, 99) < 2_000, "{}", distribution(&waits));
    }
    until_replicas_are_equal(&cluster.endpoints()).await;
}
