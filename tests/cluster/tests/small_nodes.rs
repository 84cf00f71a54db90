//! A node with little memory survives what its users send, and tells them what to do.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{client_without_retries, healthy, left_to_ci, skipped, turn, until};
use phoenixmldb_local::{LocalNode, free_ports, sibling};
use phoenixmldb_types::Code;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const MEMORY_MIB: u64 = 384;

/// A node that reads [`MEMORY_MIB`] as the memory of its machine. Nothing but the node itself enforces it.
async fn small_node(folder: &Path) -> Option<(LocalNode, Client)> {
    if left_to_ci("root") {
        return None;
    }
    if !Command::new("unshare").args(["-m", "true"]).output().is_ok_and(|output| output.status.success()) {
        skipped("a mount namespace needs root");
        return None;
    }
    let (meminfo, launcher) = (folder.join("meminfo"), folder.join("launcher"));
    std::fs::write(&meminfo, format!("MemTotal: {} kB\n", MEMORY_MIB << 10)).unwrap();
    let server = sibling("phoenixmldb-server").unwrap();
    let mount = r#"mount --bind "$0" /proc/meminfo && exec "$@""#;
    std::fs::write(&launcher, format!("#!/bin/sh\nexec unshare -m sh -c '{mount}' {meminfo:?} {server:?} \"$@\"\n"))
        .unwrap();
    std::fs::set_permissions(&launcher, PermissionsExt::from_mode(0o755)).unwrap();
    let mut node = LocalNode::single(folder, free_ports(1).unwrap()[0]).unwrap();
    node.set_program(launcher);
    node.start().unwrap();
    let client = client_without_retries(vec![node.client.clone()]);
    healthy(&client).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    Some((node, client))
}

/// The peak of the node's resident memory must be within its limit, apart from the pages of the program.
fn assert_fits(node: &LocalNode) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid().unwrap())).unwrap();
    let mib = |name: &str| {
        let line = status.lines().find(|line| line.starts_with(name)).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
    };
    let peak_mib = mib("VmHWM:") - mib("RssFile:");
    assert!(peak_mib < MEMORY_MIB, "the node has used {peak_mib} MiB");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn greedy_queries_end_with_a_reason_and_the_node_stays_small() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let Some((node, client)) = small_node(folder.path()).await else { return };
    client.put_document("c", "a.xml", "<a><b/></a>").await.unwrap();
    let trees = "let $text := '<a>' || string-join((1 to 1000) ! 'some words ') || '</a>' \
                 return count(reverse((1 to 1000000) ! parse-xml($text))/a)";
    let recursion = "declare function local:up($n) { 1 + local:up($n/..) }; count(collection('c')/a[local:up(b) > 2])";
    for query in [trees, recursion] {
        let alone = client.query(query).await.unwrap_err();
        assert!(alone.code() == Some(Code::QueryLimit) && alone.to_string().contains(" MiB"), "{alone}");
        for crowded in futures::future::join_all((0..12).map(|_| client.query(query))).await {
            let error = crowded.unwrap_err();
            assert!(matches!(error.code(), Some(Code::QueryLimit | Code::Overloaded)), "{error}");
        }
    }
    assert_eq!(client.query("count(collection('c')//b)").await.unwrap().items[0].text, "1");
    assert_fits(&node);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_that_has_been_short_meets_the_same_limits() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let Some((node, client)) = small_node(folder.path()).await else { return };
    let text = format!("'{}'", "some words ".repeat(100));
    let on_shards = format!("collection('c')/n ! string-length(string-join((1 to .) ! {text}))");
    let here = format!("string-length(string-join((1 to doc('c/n.xml')/n) ! {text}))");
    let attempts = async || scrape(&node.client, "/metrics").await.sum("phoenixmldb_inline_attempts_total");
    for query in [on_shards, here] {
        client.put_document("c", "n.xml", "<n>1</n>").await.unwrap();
        let before = attempts().await;
        until("the query is attempted inline", || async {
            assert_eq!(client.query(&query).await.unwrap().items[0].text, "1100");
            attempts().await > before + 2.0
        })
        .await;
        client.put_document("c", "n.xml", "<n>1000000</n>").await.unwrap();
        let error = client.query(&query).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::QueryLimit), "{error}");
    }
    assert_fits(&node);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_that_nobody_reads_give_way_to_other_requests() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let Some((node, client)) = small_node(folder.path()).await else { return };
    let body = "let $line := string-join((1 to 1000) ! '0123456789') return string-join((1 to 1500) ! $line)";
    let request = format!(
        "POST /v1/query HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/xquery\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stalled = Vec::new();
    for _ in 0..40 {
        let mut connection = TcpStream::connect(&node.client).await.unwrap();
        connection.write_all(request.as_bytes()).await.unwrap();
        connection.peek(&mut [0]).await.unwrap();
        stalled.push(connection);
    }
    let metric = async |name| scrape(&node.client, "/metrics").await.value(name, &[]).unwrap();
    until("a response is given up", || async { metric("phoenixmldb_stalled_responses_total").await > 0.0 }).await;
    assert_eq!(client.query("1 + 1").await.unwrap().items[0].text, "2");
    assert_fits(&node);
    drop(stalled);
    until("the memory is free", || async { metric("phoenixmldb_memory_requests_bytes").await < 1e6 }).await;
}
