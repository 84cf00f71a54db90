//! Queries use bounded time and memory: they stop at their deadline, and wait when nobody reads their results.

use crate::shared::{Servers, create, document, load, step, texts};
use phoenixmldb_client::query::QueryStream;
use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{drill_size, turn, until};
use std::time::Duration;

/// Elements in a document, each of about 1,000 bytes.
const ELEMENTS: usize = 1_000;

const RUNNING: &str = "phoenixmldb_fragments_running";

/// Far more megabytes than the buffers between the shards and a client hold.
fn documents() -> usize {
    drill_size(48, 64)
}

/// A number from a process's status, in MiB.
fn status_mib(pid: u32, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

/// The sum of a metric over all nodes.
async fn total(servers: &Servers, metric: &str) -> f64 {
    let mut total = 0.0;
    for node in servers.endpoints() {
        total += scrape(&node, "/metrics").await.value(metric, &[]).unwrap();
    }
    total
}

fn client_with_timeout(servers: &Servers, request_timeout: Duration) -> Client {
    Client::new(ClusterClientOptions { nodes: servers.endpoints(), request_timeout, ..Default::default() }).unwrap()
}

/// Starts a query on a connection of its own, with time enough for a gigabyte.
async fn stream(servers: &Servers, query: &str) -> QueryStream {
    let patient = client_with_timeout(servers, Duration::from_secs(600));
    let options = QueryOptions { max_results: 100_000, ..QueryOptions::default() };
    patient.query_stream(query, Vec::new(), options).await.unwrap()
}

/// Returns the number of the remaining items, and their bytes.
async fn drain(stream: &mut QueryStream) -> (usize, usize) {
    let mut items = 0;
    let mut bytes = 0;
    while let Some(item) = stream.next().await.unwrap() {
        items += 1;
        bytes += item.text.len();
    }
    (items, bytes)
}

async fn a_query_stops_at_its_deadline(servers: &Servers) {
    let hasty = client_with_timeout(servers, Duration::from_millis(200));
    let endless = "for $d in collection('c') return sum(for $i in 1 to 100000000000 return $i mod 7)";
    // On a busy machine, the deadline can pass before a shard has begun.
    until("a shard is cut short", || async {
        hasty.query(endless).await.unwrap_err();
        until("the work has stopped", || async { total(servers, RUNNING).await == 0.0 }).await;
        total(servers, "phoenixmldb_fragments_cut_short_total").await > 0.0
    })
    .await;
}

async fn a_large_result_passes_in_bounded_memory(servers: &Servers) {
    // Reading the documents needs memory too, for caches and for one document per shard. This query has it allocated
    // before the measurement.
    assert_eq!(texts(&servers.client, "count(collection('c')//e)").await, [(documents() * ELEMENTS).to_string()]);
    let pids: Vec<u32> = servers.cluster.nodes.iter().map(|node| node.pid().unwrap()).collect();
    let before: Vec<u64> = pids.iter().map(|pid| status_mib(*pid, "VmRSS:")).collect();
    for pid in &pids {
        // Resets the peak: proc_pid_clear_refs(5).
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    }
    let times = drill_size(2, 16);
    let query = format!("for $d in collection('c')/d for $time in 1 to {times} return $d");
    let (items, bytes) = drain(&mut stream(servers, &query).await).await;
    assert_eq!(items, documents() * times);
    assert!(bytes > items * 1_000_000);
    for (pid, before) in pids.iter().zip(before) {
        let grown = status_mib(*pid, "VmHWM:").saturating_sub(before);
        assert!(grown < 256, "{grown} MiB more for a result of {bytes} bytes");
    }
}

/// The large result is larger and starts later. Had the shards not waited, the paused query would have ended before it.
async fn the_shards_wait_for_a_paused_reader_and_serve_others(servers: &Servers) {
    let mut paused = stream(servers, "collection('c')//e").await;
    paused.next().await.unwrap().unwrap();
    step(a_large_result_passes_in_bounded_memory(servers)).await;
    assert!(total(servers, RUNNING).await > 0.0, "the shards go on although nobody reads");
    let held = total(servers, "phoenixmldb_memory_requests_bytes").await;
    assert!(held < (documents() << 20) as f64 / 2.0, "{held} bytes are held while nobody reads");
    assert_eq!(1 + drain(&mut paused).await.0, documents() * ELEMENTS);
    assert_eq!(paused.summary().unwrap().items, (documents() * ELEMENTS) as u64);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_stops_at_its_deadline_and_waits_for_its_reader() {
    let _turn = turn().await;
    // With one replica, results cross the network although each document is stored only once.
    let servers = &Servers::steady(3, &["--replicas", "1"]).await;
    create(&servers.client, "c", "", &[]).await;
    let filler = "x".repeat(1_000);
    let elements: String = (0..ELEMENTS).map(|n| format!("<e n='{n}'>{filler}</e>")).collect();
    for number in 0..documents() {
        load(&servers.client, "c", [document(format!("{number:02}.xml"), format!("<d>{elements}</d>"))]).await;
    }
    step(a_query_stops_at_its_deadline(servers)).await;
    step(the_shards_wait_for_a_paused_reader_and_serve_others(servers)).await;
}
