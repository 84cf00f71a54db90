//! A table file that rots while its node is running. The rebuild of discarded replicas is tested in the simulation.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::load::PacedLoad;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, formed, healthy, ok, stored, turn, until, until_replicas_are_equal,
};
use phoenixmldb_local::LocalCluster;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const DOCUMENTS: u64 = 60;

/// A document that compresses badly, so that the content makes up the largest table file.
fn document(number: u64) -> String {
    let word = |place: u64| format!("{:x}", (number * 500 + place).wrapping_mul(0x9E37_79B9_7F4A_7C15));
    format!("<a>{}</a>", (0..500).map(word).collect::<String>())
}

/// Flips bits at these percentages of the largest table file of a data directory, and returns the path of that file.
fn flip_bits(data: &Path, percentages: &[u64]) -> PathBuf {
    let files = fs::read_dir(data.join("datadb")).unwrap().map(|entry| entry.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|extension| extension == "sst"));
    let (bytes, path) = tables.map(|path| (fs::metadata(&path).unwrap().len(), path)).max().unwrap();
    let file = File::options().read(true).write(true).open(&path).unwrap();
    for offset in percentages.iter().map(|percent| bytes * percent / 100) {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).unwrap();
        file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
    }
    file.sync_all().unwrap();
    path
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flipped_bits_that_nobody_reads_are_repaired_and_no_call_fails() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();
    let run = |args: &[&str]| ok(&tokio::task::block_in_place(|| cli(&at, args)));
    for container in ["cold", "hot"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
    }
    for number in 0..DOCUMENTS {
        client.put_document("cold", &format!("{number}.xml"), document(number)).await.unwrap();
    }
    until_replicas_are_equal(&at).await;
    // A node writes its table files when it stops.
    cluster.nodes[2].stop().unwrap();
    cluster.nodes[2].start().unwrap();
    healthy(&client).await;
    let data = folder.path().join("node3");
    let damaged = flip_bits(&data, &[20, 40, 60, 80]);

    let load = PacedLoad::start(&client, "hot").await;
    run(&["config", "set", "sharding.scrubInterval=1s"]);
    until("status reports the repair", || async {
        let problems = client.get_cluster().await.unwrap().problems;
        problems.iter().any(|problem| problem.kind == "scrub" && problem.subject == "node3")
    })
    .await;
    until("every node completes a pass under writes", || async {
        let pages = futures::future::join_all(at.iter().map(|node| scrape(node, "/metrics"))).await;
        pages.iter().all(|page| page.sum("phoenixmldb_scrub_passes_total") > 0.0)
    })
    .await;
    let written = load.finish().await;

    run(&["config", "set", "sharding.scrubInterval=off"]);
    until("the damaged file is gone", || std::future::ready(!damaged.exists())).await;
    assert!(!data.join("corruption.json").exists());
    for (node, repairs) in at.iter().zip([0, 0, 1]) {
        assert_eq!(scrape(node, "/metrics").await.sum("phoenixmldb_scrub_repairs_total") as u64, repairs, "{node}");
    }
    until_replicas_are_equal(&at).await;
    // Table files are sorted by shard, so the two nodes have their damage in different shards.
    for (index, percent) in [(0, 10), (1, 75)] {
        cluster.nodes[index].stop().unwrap();
        cluster.nodes[index].start().unwrap();
        healthy(&client).await;
        flip_bits(&folder.path().join(&cluster.nodes[index].name), &[percent]);
    }
    run(&["config", "set", "sharding.scrubInterval=1s"]);
    for node in &at[..2] {
        until("both nodes are repaired", || async {
            scrape(node, "/metrics").await.sum("phoenixmldb_scrub_repairs_total") > 0.0
        })
        .await;
    }
    until_replicas_are_equal(&at).await;
    // Without node1, every quorum includes the rebuilt replicas.
    cluster.nodes[0].kill().unwrap();
    for number in 0..DOCUMENTS {
        assert_eq!(stored(&client, "cold", &format!("{number}.xml")).await, Some(document(number)));
    }
    assert_eq!(client.query("count(collection('hot'))").await.unwrap().items[0].text, written.to_string());
}
