//! A node that is asked to stop hands over its leadership first, so clients wait less than after a kill.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, healthy, is_long_run, turn};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::{LocalCluster, LocalNode};
use std::time::Duration;
use tokio::time::Instant;

type End = fn(&mut LocalNode);

/// What the writers of a round saw.
struct Round {
    /// The longest pause of each shard that the node led, sorted.
    waits: Vec<Duration>,
    errors: Vec<String>,
    lasted: Duration,
}

/// Ends a node while every shard is written to, and starts it again.
async fn round(cluster: &mut LocalCluster, client: &Client, at: usize, from: u64, end: End) -> Round {
    let name = cluster.nodes[at].name.clone();
    let seen = client.get_cluster().await.unwrap();
    let led: Vec<u32> = seen.shards.iter().filter(|shard| shard.leader == name).map(|shard| shard.id).collect();
    let load = Load::start(client, "drill", Shape::full(16, from));
    tokio::time::sleep(Duration::from_millis(500)).await;
    let begun = Instant::now();
    tokio::task::block_in_place(|| end(&mut cluster.nodes[at]));
    let lasted = begun.elapsed();
    // Some load after the node has ended.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let seen = load.stop().await;
    assert_eq!(seen.stale.first, Vec::<String>::new());
    let mut waits: Vec<Duration> =
        seen.pauses.iter().filter(|(shard, _)| led.contains(shard)).map(|(_, pause)| *pause).collect();
    waits.sort_unstable();
    assert_eq!(lost(client, "drill", &seen.acknowledged).await, Ok(0));
    cluster.nodes[at].start().unwrap();
    healthy(client).await;
    Round { waits, errors: seen.errors.first, lasted }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_fails_no_write_and_waits_less_than_kills() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    // A long run uses the default timeouts, because it has the machine for itself.
    let timing = if is_long_run() { &[][..] } else { LONG_TIMEOUTS };
    let mut cluster = LocalCluster::combined(folder.path(), 3, timing).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    let ends: [(&str, End); 2] = [("SIGTERM", |node| node.stop().unwrap()), ("SIGKILL", |node| node.kill().unwrap())];
    let mut medians = Vec::new();
    for (kind, (signal, end)) in ends.into_iter().enumerate() {
        let mut waits = Vec::new();
        for at in 0..3 {
            // Values grow from round to round too.
            let seen = round(&mut cluster, &client, at, (kind * 3 + at) as u64 * 1_000_000, end).await;
            let node = &cluster.nodes[at].name;
            println!("{signal} to {node}: it ended after {:?}; longest pauses {:?}", seen.lasted, seen.waits);
            if signal == "SIGTERM" {
                assert_eq!(seen.errors, Vec::<String>::new(), "{node}");
            }
            waits.extend(seen.waits);
        }
        waits.sort_unstable();
        // On a busy machine, a node may not lead again when its turn comes, but the three together lead all shards.
        assert!(!waits.is_empty(), "{signal}: no shard had to change its leader");
        println!("{signal}: longest {:?}, median {:?}", waits.last(), waits[waits.len() / 2]);
        medians.push(waits[waits.len() / 2]);
    }
    // Compares medians: one pause of a busy machine changes the longest wait, but not the median.
    assert!(medians[0] < medians[1], "a stop takes {:?}, a kill {:?}", medians[0], medians[1]);
}
