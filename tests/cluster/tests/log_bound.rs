//! A follower that is down does not make the leader's log grow without bound. It catches up by a snapshot.
//!
//! Uses small numbers by default, and with `PHOENIXMLDB_LONG=1` the default settings and 150,000 writes.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints figures

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{cli, formed, healthy, is_long_run, ok, turn, until};
use phoenixmldb_local::LocalCluster;

const WRITERS: u32 = 64;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_absent_follower_catches_up_by_snapshot() {
    let _turn = turn().await;
    let long = is_long_run();
    let (threshold, most, writes) = if long { (10_000, 100_000, 150_000) } else { (1_000, 4_000, 8_000) };
    let (threshold_arg, most_arg) = (threshold.to_string(), most.to_string());
    let args = ["--shards", "1", "--snapshot-threshold", &threshold_arg, "--max-log-entries", &most_arg];
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &args).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    cluster.nodes[2].stop().unwrap();
    let writers: Vec<_> = (0..WRITERS)
        .map(|writer| {
            let client = client.clone();
            tokio::spawn(async move {
                for number in (writer..writes).step_by(WRITERS as usize) {
                    let text = format!("<o>{number}</o>");
                    client.put_document("orders", &format!("{number}.xml"), text).await.unwrap();
                }
            })
        })
        .collect();
    for writer in writers {
        writer.await.unwrap();
    }
    for node in &cluster.nodes[..2] {
        let kept = || async {
            let metrics = scrape(&node.client, "/metrics").await;
            metrics.value("phoenixmldb_raft_log_entries", &[("group", "shard-0")]).unwrap()
        };
        // A leader shortens its log only when it tries to reach the follower again, which takes a second at most.
        until("the log is short", || async { kept().await <= f64::from(most) }).await;
        println!("{}: {} entries kept after {writes} writes", node.name, kept().await);
    }
    cluster.nodes[2].start().unwrap();
    healthy(&client).await;
    until("a snapshot is installed", || async {
        let metrics = scrape(&cluster.nodes[2].client, "/metrics").await;
        metrics.value("phoenixmldb_snapshots_installed_total", &[("group", "shard-0")]) >= Some(1.0)
    })
    .await;
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 1, "{checked}");
}
