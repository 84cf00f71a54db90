//! Kills and stops nodes again and again. They always start, and no acknowledged write is lost.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints its duration

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::{
    PATIENT_TIMEOUTS, drill_size, formed, healthy, http, is_long_run, turn, until_replicas_are_equal,
};
use phoenixmldb_local::LocalCluster;

/// Documents that are overwritten in turn.
const DOCUMENTS: u64 = 100;
/// Concurrent writers, each with its own documents.
const WRITERS: u64 = 10;

struct Drill {
    /// How often each node is killed.
    kills: usize,
    /// How often all nodes are stopped at once.
    stops: usize,
    /// Writes before each kill or stop.
    writes: u64,
    /// Flags of the nodes.
    flags: &'static [&'static str],
}

impl Drill {
    /// Between two kills there are fewer log entries than a snapshot needs, and in two such times more.
    const SHORT: Self = Self {
        kills: 1,
        stops: 1,
        writes: 100,
        flags: &["--shards", "1", "--snapshot-threshold", "150", "--max-log-entries", "150"],
    };

    /// Between two kills there are fewer log entries than a snapshot needs, and in a few such times more than the log keeps.
    fn long() -> Self {
        let flags = &["--shards", "1", "--snapshot-threshold", "1000", "--max-log-entries", "1000"];
        Self { kills: drill_size(3, 20), stops: drill_size(2, 10), writes: 300, flags }
    }
}

/// Overwrites the documents in turn with growing numbers, and returns after the last acknowledgement. Each document has
/// one writer, so its last number is known.
async fn write(client: &Client, from: u64, count: u64) {
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.spawn(async move {
            for number in (from..from + count).filter(|number| number % WRITERS == writer) {
                let name = format!("{}.xml", number % DOCUMENTS);
                client.put_document("drill", &name, format!("<n>{number}</n>")).await.unwrap();
            }
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended.unwrap();
    }
}

/// Checks that every document has the number that was written last.
async fn check(client: &Client, written: u64) {
    for document in 0..DOCUMENTS.min(written) {
        let found = client.get_document("drill", &format!("{document}.xml"), Consistency::Strong).await.unwrap();
        let text = String::from_utf8(found.content.to_vec()).unwrap();
        let number: u64 = text.trim_start_matches("<n>").trim_end_matches("</n>").parse().unwrap();
        let newest = written - 1 - (written - 1 - document) % DOCUMENTS;
        assert_eq!(number, newest, "document {document} after {written} writes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_restart_after_any_number_of_kills_and_stops() {
    let drill = if is_long_run() { Drill::long() } else { Drill::SHORT };
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[PATIENT_TIMEOUTS, drill.flags].concat()).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    let mut written = 0;
    let begun = tokio::time::Instant::now();
    for _ in 0..drill.kills {
        for victim in 0..cluster.nodes.len() {
            write(&client, written, drill.writes).await;
            written += drill.writes;
            cluster.nodes[victim].kill().unwrap();
            cluster.nodes[victim].start().unwrap();
            // The next kill would cost the quorum while this node is still starting.
            http::until_ok(&cluster.nodes[victim].client, "/ready").await;
            healthy(&client).await;
        }
    }
    check(&client, written).await;
    for _ in 0..drill.stops {
        write(&client, written, drill.writes).await;
        written += drill.writes;
        cluster.stop().unwrap();
        cluster.start().unwrap();
        healthy(&client).await;
    }
    check(&client, written).await;
    until_replicas_are_equal(&cluster.endpoints()).await;
    println!(
        "{} kills, {} stops of all nodes, {written} writes, 0 lost, {} s",
        drill.kills * cluster.nodes.len(),
        drill.stops,
        begun.elapsed().as_secs()
    );
}
