//! Kills nodes under load: no acknowledged write is lost, no client sees an error, and all copies stay equal.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{alone, cli, formed, healthy, is_long_run, ok, until};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::LocalCluster;
use std::time::Duration;

fn rounds() -> usize {
    if is_long_run() { 20 } else { 1 }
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
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[]).unwrap();
    let client = formed(&mut cluster).await;
    // With the default timeouts, even a short pause of a process causes an election.
    until("status shows three healthy nodes and balanced shards", || async {
        let status = ok(&cli(&cluster.endpoints(), &["status"]));
        let shape = status.replace("leader)", "X)").replace("follower)", "X)");
        shape.ends_with("Shards: 16 (balanced)\n") && shape.matches(": healthy (X)").count() == 3
    })
    .await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();

    let (mut waits, mut elsewhere, mut total) = (Vec::new(), Vec::new(), 0);
    for round in 0..rounds() {
        // Values grow from round to round too.
        let from = round as u64 * 1_000_000;
        let load = Load::start(&client, "drill", Shape::full(16, from));
        tokio::time::sleep(Duration::from_millis(300)).await;
        let victim = rand::random_range(0..3);
        let name = cluster.nodes[victim].name.clone();
        let seen = client.get_cluster().await.unwrap();
        let led: Vec<u32> = seen.shards.iter().filter(|shard| shard.leader == name).map(|shard| shard.id).collect();
        cluster.nodes[victim].kill().unwrap();
        // Enough for elections with the default timeouts, and for some load on the nodes that are left.
        tokio::time::sleep(Duration::from_millis(1500)).await;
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
    println!("{} rounds, {total} acknowledged writes, 0 lost, 0 errors", rounds());
    let waits = sorted_ms(&waits);
    println!("unavailability per shard and round, of shards that lost their leader: {}", distribution(&waits));
    println!("longest pause per shard and round, of the other shards: {}", distribution(&sorted_ms(&elsewhere)));
    // A short run beside other tests proves nothing about times.
    if is_long_run() {
        assert!(quantile(&waits, 50) < 500 && quantile(&waits, 99) < 2_000, "{}", distribution(&waits));
    }
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}
