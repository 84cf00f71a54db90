//! The comparison of replicas: a replica that differs is found, and reported until it is equal again.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{
    SHARDS, SMALL_CLUSTER, cli, formed, healthy, ok, refused, turn, until, until_replicas_are_equal,
};
use phoenixmldb_engine::RocksEngine;
use phoenixmldb_local::LocalCluster;
use phoenixmldb_store::{Batch, Cf, Kv};

/// A key of shard 1 that no release uses and no log entry writes: the shard's number and an unknown tag.
const UNKNOWN_KEY: [u8; 5] = [0, 0, 0, 1, 0xEE];

/// Changes the documents of a stopped node without its log.
fn change_stopped_node(folder: &std::path::Path, node: &str, change: impl FnOnce(&mut Batch)) {
    let engine = RocksEngine::open(&folder.join(node).join("datadb")).unwrap();
    let mut batch = Batch::default();
    change(&mut batch);
    engine.write(batch).unwrap();
    engine.flush().unwrap();
}

/// Compares all replicas. Returns the exit code and the output. A node that has just started needs a moment before it
/// answers.
async fn compare_replicas(at: &[String]) -> (Option<i32>, String) {
    let mut compared = (None, String::new());
    until("all copies answer", || {
        let output = cli(at, &["check", "--shards"]);
        compared = (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned());
        std::future::ready(!compared.1.contains("not compared"))
    })
    .await;
    compared
}

#[tokio::test]
async fn a_replica_that_differs_is_reported_until_it_is_equal_again() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for number in 0..12 {
        client.put_document("orders", &format!("{number}.xml"), format!("<o>{number}</o>")).await.unwrap();
    }
    let at = cluster.endpoints();
    until_replicas_are_equal(&at).await;
    // An election under the writes leaves the leaders uneven for a moment.
    until("the status reports no difference", || async {
        let output = cli(&at, &["status", "--check"]);
        output.status.success() && output.stdout.ends_with(b"Shards: 3 (balanced)\n")
    })
    .await;

    // A replica that does not answer is not reported as different.
    cluster.nodes[2].stop().unwrap();
    let output = cli(&at[..2], &["check", "--shards"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!((output.status.code(), text.matches("not compared").count()), (Some(5), SHARDS), "{text}");
    change_stopped_node(folder.path(), "node3", |batch| batch.put(Cf::Meta, UNKNOWN_KEY.to_vec(), b"x".to_vec()));
    cluster.nodes[2].start().unwrap();
    healthy(&client).await;

    let (code, text) = compare_replicas(&at).await;
    assert_eq!((code, text.matches("DIFFERENT").count()), (Some(1), 1), "{text}");
    // The cluster remembers the difference: every node reports it, and so does the next control leader.
    for node in &at {
        let output = cli(std::slice::from_ref(node), &["status", "--check"]);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(5), "{text}");
        assert!(text.contains("Shards: 3 (1 inconsistent)\nAttention: replicas of shard 1 differ: "), "{text}");
        assert!(text.contains(" on node1, node2; ") || text.contains(" on node3; "), "{text}");
    }
    let led = client.get_cluster().await.unwrap();
    let other = cluster.nodes.iter().map(|node| node.name.clone()).find(|name| *name != led.leader).unwrap();
    ok(&cli(&at, &["transfer-leadership", "--to", &other])).clear();
    // Two nodes trade shards, so that the cluster stays balanced.
    for (shard, to) in [("0", &led.shards[2].leader), ("2", &led.shards[0].leader)] {
        let moved = ok(&cli(&at, &["transfer-leadership", "--to", to, "--shard", shard]));
        assert_eq!(moved, format!("{to} leads shard {shard}\n"));
    }
    let (code, error) = refused(&cli(&at, &["transfer-leadership", "--to", "node2", "--shard", "99"]));
    assert_eq!(code, 2, "{error}");
    assert!(error.contains("shard 99 does not exist; the shard count is 3"), "{error}");
    // The new control leader reports it too, once it has heard from the nodes.
    until("the next control leader knows of it", || async {
        ok(&cli(&at, &["shards", "1"])).contains("1      inconsistent  ")
    })
    .await;
    let events = ok(&cli(&at, &["events"]));
    assert_eq!(events.matches("replicas differ").count(), 1, "{events}");
    let metrics = phoenixmldb_cluster_tests::http::get(&at[0], "/cluster/metrics").await.body;
    assert!(metrics.contains("phoenixmldb_shards{state=\"inconsistent\"} 1\n"), "{metrics}");
    let (code, _) = refused(&cli(&at, &["status", "--wait", "healthy", "--timeout", "1s"]));
    assert_eq!(code, 7);

    cluster.nodes[2].stop().unwrap();
    change_stopped_node(folder.path(), "node3", |batch| batch.delete(Cf::Meta, UNKNOWN_KEY.to_vec()));
    cluster.nodes[2].start().unwrap();
    until("node3 is back", || async {
        ok(&cli(&at, &["status"])).contains("Shards: 3 (1 inconsistent)")
            && ok(&cli(&at, &["members"])).matches("healthy").count() == 3
    })
    .await;
    let (code, equal) = compare_replicas(&at).await;
    assert_eq!((code, equal.matches("3 equal").count()), (Some(0), SHARDS), "{equal}");
    healthy(&client).await;
    assert!(ok(&cli(&at, &["events"])).contains("all replicas are identical again"));
}
