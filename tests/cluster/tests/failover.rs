//! Kills nodes under load: no acknowledged write is lost, no client sees an error, and all copies stay equal.

use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClusterClientOptions, Transaction, TransactionOptions};
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, alone, cli, formed, healthy, heartbeats_per_second, is_long_run, ok, on_two_shards, until,
};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::drill::{DRILL_FILE, FaultRequest, Faults};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

fn rounds() -> usize {
    if is_long_run() { 20 } else { 3 }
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
    // A leader does not make up for heartbeats missed in a pause, so only an undisturbed measurement counts.
    until("the control leader sends the default of twenty heartbeats a second", || async {
        let idle = client.get_cluster().await.unwrap();
        let Some(leader) = idle.nodes.iter().find(|node| node.name == idle.leader) else { return false };
        let follower = idle.nodes.iter().find(|node| node.name != idle.leader).unwrap();
        let per_second = heartbeats_per_second(&leader.client_address, "control", &follower.name).await;
        println!("{per_second:.1} heartbeats a second");
        (if is_long_run() { 18.0 } else { 16.0 }..=22.0).contains(&per_second)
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents_and_transactions_work_without_controllers() {
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 3, 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    client.put_document("orders", "a.xml", "<a/>").await.unwrap();
    // A data node learns of the container in the background, or when it is asked for it. Both need a controller.
    for node in cluster.endpoints() {
        let options = ClusterClientOptions { nodes: vec![node], no_discovery: true, ..ClusterClientOptions::default() };
        Client::new(options).unwrap().get_container("orders").await.unwrap();
    }
    let both = on_two_shards(&client, "orders").await;
    let before = client.begin(TransactionOptions::default()).await.unwrap();
    for name in ["control1", "control2", "control3"] {
        cluster.node(name).unwrap().kill().unwrap();
    }
    client.put_document("orders", "b.xml", "<b/>").await.unwrap();
    let got = client.get_document("orders", "a.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&got.content[..], b"<a/>");
    // No step of a commit over two shards needs a controller, whether the transaction began before or after the crash.
    let commits = async |txn: Transaction, content: &'static str| {
        for name in &both {
            txn.put("orders", name, content).await.unwrap();
        }
        assert_eq!(txn.commit().await.unwrap().shards, 2);
        for name in &both {
            let got = client.get_document("orders", name, Consistency::Strong).await.unwrap();
            assert_eq!(&got.content[..], content.as_bytes());
        }
    };
    commits(before, "<before/>").await;
    commits(client.begin(TransactionOptions::default()).await.unwrap(), "<during/>").await;
    let status = cli(&cluster.endpoints(), &["status", "--check"]);
    let text = String::from_utf8_lossy(&status.stdout).into_owned();
    assert_eq!(status.status.code(), Some(5), "{text}");
    assert!(text.contains("Leader: none"), "{text}");

    // A data node that restarts without controllers serves with the cluster map from its disk.
    let node = cluster.node("node2").unwrap();
    node.kill().unwrap();
    node.start().unwrap();
    let only = phoenixmldb_cluster_tests::client(vec![node.client.clone()]);
    phoenixmldb_cluster_tests::until("node2 serves", || async {
        only.get_document("orders", "b.xml", Consistency::Strong).await.is_ok()
    })
    .await;
    cluster.start().unwrap();
    healthy(&client).await;
}

/// A leader hears the other nodes, and none hears it. They elect others, and what it had begun must not wait for the network.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_waits_for_a_leader_that_nobody_hears() {
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[]).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let written: Arc<Vec<AtomicU64>> = Arc::new((0..32).map(|_| AtomicU64::new(0)).collect());
    let writers: Vec<_> = (0..written.len())
        .map(|own| {
            let (client, written) = (client.clone(), written.clone());
            tokio::spawn(async move {
                loop {
                    client.put_document("c", &format!("{own}.xml"), "<a/>").await.unwrap();
                    written[own].fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    let seen = || -> Vec<u64> { written.iter().map(|count| count.load(Ordering::Relaxed)).collect() };
    let all_go_on_from =
        |before: Vec<u64>| async move { seen().iter().zip(&before).all(|(now, before)| *now > before + 2) };
    until("everybody writes", || all_go_on_from(vec![0; written.len()])).await;

    let until_ms = SystemClock.wall_ms() + 50_000;
    let request = FaultRequest { until_ms, faults: Faults { cuts_outgoing: true, ..Faults::default() } };
    let file = folder.path().join("node1").join(DRILL_FILE);
    std::fs::write(&file, serde_json::to_vec(&request).unwrap()).unwrap();
    until("others lead", || async {
        let cluster = client.get_cluster().await;
        cluster
            .is_ok_and(|cluster| cluster.shards.iter().all(|shard| !shard.leader.is_empty() && shard.leader != "node1"))
    })
    .await;
    let before = seen();
    until("everybody goes on", || all_go_on_from(before.clone())).await;
    assert!(SystemClock.wall_ms() < until_ms, "only once the network was whole again");
    writers.iter().for_each(|writer| assert!(!writer.is_finished(), "a write has failed"));
    std::fs::remove_file(&file).unwrap();
}
