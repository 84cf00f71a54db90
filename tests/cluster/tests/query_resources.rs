//! Queries use bounded time and memory: they stop at their deadline, and wait when nobody reads their results.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the tests print figures

use phoenixmldb_client::v1::{ContainerOptions, QueryOptions};
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, alone, formed, is_long_run, single, until};
use phoenixmldb_local::LocalCluster;
use std::time::Duration;

/// A number from a process's status, in MiB.
fn status_mib(pid: u32, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

/// A result of 64 MB, or of one gigabyte with `PHOENIXMLDB_LONG=1`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_result_passes_in_bounded_memory() {
    let _alone = alone().await;
    let (documents, times) = if is_long_run() { (64, 16) } else { (16, 4) };
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let filler = "x".repeat(1_000);
    let large: String = (0..1_000).map(|n| format!("<e n='{n}'>{filler}</e>")).collect();
    for number in 0..documents {
        client.put_document("c", &format!("{number:02}.xml"), format!("<d>{large}</d>")).await.unwrap();
    }
    // Reading the documents needs memory too, for caches and for one document per shard. This query has it allocated
    // before the measurement.
    let counted = client.query("count(collection('c')//e)").await.unwrap().items;
    assert_eq!((counted.len(), counted[0].text.clone()), (1, (documents * 1_000).to_string()));
    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid().unwrap()).collect();
    let before: Vec<u64> = pids.iter().map(|pid| status_mib(*pid, "VmRSS:")).collect();
    for pid in &pids {
        // Resets the peak: proc_pid_clear_refs(5).
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    }
    let query = format!("for $d in collection('c')/d for $time in 1 to {times} return $d");
    // A gigabyte may take longer than the default timeout of a query.
    let (nodes, request_timeout) = (cluster.endpoints(), Duration::from_secs(600));
    let options = ClusterClientOptions { nodes, request_timeout, ..ClusterClientOptions::default() };
    let patient = Client::new(options).unwrap();
    let mut result = patient.query_stream(&query, Vec::new(), QueryOptions::default()).await.unwrap();
    let (mut items, mut bytes) = (0, 0);
    while let Some(item) = result.next().await.unwrap() {
        (items, bytes) = (items + 1, bytes + item.text.len());
    }
    assert_eq!(items, documents * times);
    assert!(bytes > items * 1_000_000);
    for (pid, before) in pids.iter().zip(before) {
        let grown = status_mib(*pid, "VmHWM:").saturating_sub(before);
        println!("a result of {} MB: at most {grown} MiB more than {before} MiB", bytes / 1_000_000);
        assert!(grown < 256, "{grown} MiB more for a result of {bytes} bytes");
    }
}

/// CPU time of a process, in milliseconds.
fn cpu_ms(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    // After the name in parentheses, utime and stime are the 14th and 15th field, in hundredths of a second.
    let fields: Vec<&str> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
    fields[11..13].iter().map(|ticks| ticks.parse::<u64>().unwrap() * 10).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_stops_at_its_deadline_and_waits_for_its_reader() {
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single(folder.path()).await;
    let address = node.client.clone();
    client.create_container("c", ContainerOptions::default(), true).await.unwrap();
    // 64 documents of one megabyte.
    let filler = "x".repeat(1_000);
    let large: String = (0..1_000).map(|n| format!("<e n='{n}'>{filler}</e>")).collect();
    for number in 0..64 {
        client.put_document("c", &format!("{number:02}.xml"), format!("<d>{large}</d>")).await.unwrap();
    }
    let running = || async { scrape(&address, "/metrics").await.value("phoenixmldb_fragments_running", &[]).unwrap() };

    // A client whose queries run out of time.
    let hasty = Client::new(ClusterClientOptions {
        nodes: vec![address.clone()],
        request_timeout: Duration::from_millis(50),
        ..ClusterClientOptions::default()
    })
    .unwrap();
    let slow = "for $d in collection('c') return sum(for $i in 1 to 100000000 return $i mod 7)";
    let mut spent_ms = Vec::new();
    for _ in 0..9 {
        hasty.query(slow).await.unwrap_err();
        let before = cpu_ms(node.pid().unwrap());
        until("the work has stopped", || async { running().await == 0.0 }).await;
        spent_ms.push(cpu_ms(node.pid().unwrap()) - before);
    }
    // The limit is what two CPUs do in 100 ms. A busy machine delays the end, but hardly adds CPU time.
    spent_ms.sort_unstable();
    println!("worked on after the deadline for {spent_ms:?} ms of the processor");
    assert!(spent_ms[spent_ms.len() / 2] < 200, "{spent_ms:?}");
    assert!(scrape(&address, "/metrics").await.value("phoenixmldb_fragments_cut_short_total", &[]).unwrap() > 0.0);

    // When a reader stops reading, the shards wait. Results do not pile up in memory.
    let pid = node.pid().unwrap();
    let resident = || status_mib(pid, "VmRSS:");
    // Reading the documents needs memory too, for caches and for one document per shard. This query has it allocated
    // before the measurement.
    client.query("for $d in collection('c') return count($d//e)").await.unwrap();
    let before = resident();
    let options = QueryOptions { max_results: 100_000, ..QueryOptions::default() };
    let mut stream = client.query_stream("collection('c')//e", Vec::new(), options).await.unwrap();
    stream.next().await.unwrap().unwrap();
    let documents =
        || async { scrape(&address, "/metrics").await.value("phoenixmldb_fragment_documents_total", &[]).unwrap() };
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    let mut last = -1.0;
    while last < documents().await {
        assert!(tokio::time::Instant::now() < deadline, "the shards go on although nobody reads");
        last = documents().await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let grown = resident().saturating_sub(before);
    println!("a reader that waits: {grown} MiB more resident");
    assert!(running().await > 0.0, "the query is not over");
    assert!(grown < 64, "{grown} MiB more while nobody reads");
    // The waiting query does not block others either, because it holds no CPU slot.
    let others = client.query("for $d in collection('c') order by document-uri($d) return count($d//e)").await.unwrap();
    assert_eq!(others.items.len(), 64);
    let mut items = 1;
    while stream.next().await.unwrap().is_some() {
        items += 1;
    }
    assert_eq!(items, 64_000);
    assert_eq!(stream.summary().unwrap().items, 64_000);
}
