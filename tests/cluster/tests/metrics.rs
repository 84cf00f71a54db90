//! A running cluster exports exactly the metrics that the documentation lists, in a valid format and with true values.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::LastBackup;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::http::get;
use phoenixmldb_cluster_tests::metrics::{MetricsPage, scrape};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, client_without_retries, formed, turn, until};
use phoenixmldb_local::LocalCluster;
use std::collections::{BTreeMap, BTreeSet};

/// The documented metrics of a page, by name, with type and labels.
fn documented(page: &str) -> BTreeMap<String, (String, BTreeSet<String>)> {
    let text = include_str!("../../../docs/reference/metrics.md");
    let chapter = text.split("\n## ").find(|chapter| chapter.lines().next().unwrap().contains(page)).unwrap();
    let rows = chapter.lines().filter_map(|line| line.strip_prefix("| `")).map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let labels = cells[2].split(", ").filter(|label| !label.is_empty()).map(str::to_owned).collect();
        (cells[0].trim_end_matches('`').to_owned(), (cells[1].to_owned(), labels))
    });
    rows.collect()
}

/// The exported metrics, by name, with type and labels.
fn exported(scraped: &MetricsPage) -> BTreeMap<String, (String, BTreeSet<String>)> {
    let families = scraped.families.iter().map(|(name, kind)| {
        let own = scraped.samples.iter().filter(|(known, _, _)| {
            let suffix = known.strip_prefix(name.as_str());
            suffix == Some("") || (kind == "histogram" && matches!(suffix, Some("_bucket" | "_sum" | "_count")))
        });
        let labels =
            own.flat_map(|(_, labels, _)| labels).map(|(label, _)| label.clone()).filter(|label| label != "le");
        (name.clone(), (kind.clone(), labels.collect::<BTreeSet<_>>()))
    });
    families.collect()
}

/// For each node, how many requests of a method it has answered with success, and how many it has timed.
async fn requests(nodes: &[String], method: &str) -> Vec<(f64, f64)> {
    let mut counts = Vec::new();
    for node in nodes {
        let page = scrape(node, "/metrics").await;
        let answered = page.value("phoenixmldb_grpc_server_handled_total", &[("method", method), ("code", "OK")]);
        let timed = page.value("phoenixmldb_request_seconds_count", &[("method", method)]);
        counts.push((answered.unwrap_or(0.0), timed.unwrap_or(0.0)));
    }
    counts
}

/// The same, less the counts of an earlier time.
async fn requests_since(nodes: &[String], method: &str, before: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    let now = requests(nodes, method).await;
    now.into_iter().zip(before).map(|(now, before)| (now.0 - before.0, now.1 - before.1)).collect()
}

async fn every_request_is_counted_once_on_the_node_that_was_asked(client: &Client, nodes: &[String]) {
    let seen = client.get_cluster().await.unwrap();
    let puts = requests(nodes, "put").await;
    let gets = requests(nodes, "get").await;
    let mut expected = vec![(0.0, 0.0); nodes.len()];
    for number in 0..30 {
        let name = format!("{number}.xml");
        let leader = client.locate("orders", &name).await.unwrap().leader;
        let at = seen.nodes.iter().position(|node| node.name == leader).unwrap();
        // A client of several nodes would send its request to a second one while the first is slow.
        let only = client_without_retries(vec![nodes[at].clone()]);
        only.put_document("orders", &name, format!("<o n='{number}'/>")).await.unwrap();
        only.get_document("orders", &name, Consistency::Strong).await.unwrap();
        expected[at].0 += 1.0;
        expected[at].1 += 1.0;
    }
    assert_eq!(requests_since(nodes, "put", puts).await, expected);
    assert_eq!(requests_since(nodes, "get", gets).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exported_metrics_match_the_documentation() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    let nodes = cluster.endpoints();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    every_request_is_counted_once_on_the_node_that_was_asked(&client, &nodes).await;
    client.query("collection('orders')//o/@n/string()").await.unwrap();
    let at_ms = client.get_cluster().await.unwrap().taken_ms;
    client.record_backup(LastBackup { at_ms, documents: 30, bytes: 300 }).await.unwrap();

    // Checks both pages of every node.
    for node in &nodes {
        let process = scrape(node, "/metrics").await;
        let mut expected = documented("/metrics`");
        // It has one sample for each provider, and this cluster has none.
        expected.get_mut("phoenixmldb_provider_keys_failing").unwrap().1.clear();
        assert_eq!(exported(&process), expected, "the process page of {node}");
        // During an election a shard has no leader.
        until("the cluster page shows a healthy cluster", || async {
            let whole = scrape(node, "/cluster/metrics").await;
            whole.sum("phoenixmldb_node_up") == 3.0
                && whole.value("phoenixmldb_cluster_view_age_seconds", &[]) == Some(0.0)
                && whole.sum("phoenixmldb_shard_leader") == 3.0
                && whole.value("phoenixmldb_shards", &[("state", "ok")]) == Some(3.0)
        })
        .await;
        let whole = scrape(node, "/cluster/metrics").await;
        let mut expected = documented("/cluster/metrics");
        // They have no samples without a standby.
        expected
            .iter_mut()
            .filter(|(name, _)| name.starts_with("phoenixmldb_standby"))
            .for_each(|(_, it)| it.1.clear());
        assert_eq!(exported(&whole), expected, "the cluster page of {node}");
    }

    // Load and document counts arrive with the heartbeats.
    until("the documents are counted", || async {
        let whole = scrape(&nodes[0], "/cluster/metrics").await;
        whole.sum("phoenixmldb_shard_documents") == 30.0 && whole.sum("phoenixmldb_node_memory_bytes") > 0.0
    })
    .await;
    let seen = client.get_cluster().await.unwrap();
    assert_eq!(seen.containers[0].documents, 30);
    let loads: Vec<_> = seen.nodes.iter().map(|node| node.load.unwrap()).collect();
    assert!(loads.iter().all(|load| load.disk_total_bytes > load.disk_used_bytes), "{loads:?}");
    assert_eq!(loads.iter().map(|load| load.documents).sum::<u64>(), 30);

    until("every node reports the round-trip time to both of its peers", || async {
        let seen = client.get_cluster().await.unwrap();
        seen.nodes.iter().all(|node| node.round_trips.iter().filter(|trip| trip.time_ms > 0.0).count() == 2)
    })
    .await;

    // An unknown page lists the known ones.
    let page = get(&nodes[0], "/cluster/metric").await;
    assert_eq!(page.status, 404);
    assert!(page.body.contains("/cluster/metrics") && page.body.contains("/ready"), "{}", page.body);
    assert!(get(&nodes[0], "/cluster/metrics").await.headers["x-control-applied"].parse::<u64>().unwrap() > 0);
}
