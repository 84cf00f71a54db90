//! Shards without writes add nothing to their logs, and still serve recent stale reads.

use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, turn, until};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::Timestamp;

/// The timestamp at which a node serves a stale read of the document, if it does.
async fn stale_ms(node: &Client) -> Option<u64> {
    let got = node.get_document("orders", "a.xml", Consistency::Stale).await.ok()?;
    Some(Timestamp(got.read?.read_timestamp).ms())
}

async fn wait_advanced(nodes: &[Client], by_ms: u64) {
    until("a stale read finds the document", || async { stale_ms(&nodes[0]).await.is_some() }).await;
    let wanted_ms = stale_ms(&nodes[0]).await.unwrap() + by_ms;
    for node in nodes {
        until("stale reads have advanced", || async { stale_ms(node).await >= Some(wanted_ms) }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_reads_advance_without_log_entries() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    client.put_document("orders", "a.xml", "<a/>").await.unwrap();
    let only = |node| ClusterClientOptions { nodes: vec![node], no_discovery: true, ..ClusterClientOptions::default() };
    let nodes: Vec<Client> = cluster.endpoints().into_iter().map(|node| Client::new(only(node)).unwrap()).collect();
    wait_advanced(&nodes, 2_000).await;

    let before = client.get_cluster().await.unwrap().shards;
    wait_advanced(&nodes, 3_000).await;
    let after = client.get_cluster().await.unwrap().shards;
    // An election adds an entry.
    let undisturbed: Vec<_> = before.iter().zip(&after).filter(|(before, after)| before.term == after.term).collect();
    assert!(!undisturbed.is_empty());
    for (before, after) in undisturbed {
        assert_eq!(before.commit_index, after.commit_index, "shard {}", before.id);
    }
}
