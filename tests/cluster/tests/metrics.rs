//! A running cluster exports exactly the metrics that the documentation lists, in a valid format and with true values.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints times

use phoenixmldb_client::admin_v1::LastBackup;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::http::get;
use phoenixmldb_cluster_tests::metrics::{MetricsPage, scrape};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, alone, formed, until};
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exported_metrics_match_the_documentation() {
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    let nodes = cluster.endpoints();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    // While a node pauses, the client sends its request to a second node too. So only an undisturbed series counts.
    until("every request is counted once, on the node that was asked", || async {
        let (puts, gets) = (requests(&nodes, "put").await, requests(&nodes, "get").await);
        for number in 0..60 {
            client.put_document("orders", &format!("{number}.xml"), format!("<o n='{number}'/>")).await.unwrap();
            client.get_document("orders", &format!("{number}.xml"), Consistency::Strong).await.unwrap();
        }
        let (puts, gets) = (requests_since(&nodes, "put", puts).await, requests_since(&nodes, "get", gets).await);
        println!("answered and timed by each node: puts {puts:?}, gets {gets:?}");
        let is_exact = |counts: &[(f64, f64)]| {
            counts.iter().all(|(answered, timed)| answered == timed)
                && counts.iter().map(|(answered, _)| answered).sum::<f64>() == 60.0
        };
        // Strong reads and writes go to the leaders, except for the first, which are sent before the client knows them.
        is_exact(&puts) && is_exact(&gets) && gets.iter().zip(&puts).all(|(gets, puts)| (gets.0 - puts.0).abs() <= 3.0)
    })
    .await;
    client.query("collection('orders')//o/@n/string()").await.unwrap();
    let at_ms = client.get_cluster().await.unwrap().taken_ms;
    client.record_backup(LastBackup { at_ms, documents: 60, bytes: 600 }).await.unwrap();

    // Checks both pages of every node.
    for node in &nodes {
        let process = scrape(node, "/metrics").await;
        assert_eq!(exported(&process), documented("/metrics`"), "the process page of {node}");
        // During an election a shard has no leader.
        until("the cluster page shows a healthy cluster", || async {
            let whole = scrape(node, "/cluster/metrics").await;
            whole.sum("phoenixmldb_node_up") == 3.0
                && whole.value("phoenixmldb_cluster_view_age_seconds", &[]) == Some(0.0)
                && whole.sum("phoenixmldb_shard_leader") == 16.0
                && whole.value("phoenixmldb_shards", &[("state", "ok")]) == Some(16.0)
        })
        .await;
        let whole = scrape(node, "/cluster/metrics").await;
        assert_eq!(exported(&whole), documented("/cluster/metrics"), "the cluster page of {node}");
    }

    // Load and document counts arrive with the heartbeats.
    until("the documents are counted", || async {
        let whole = scrape(&nodes[0], "/cluster/metrics").await;
        whole.sum("phoenixmldb_shard_documents") == 60.0 && whole.sum("phoenixmldb_node_memory_bytes") > 0.0
    })
    .await;
    let seen = client.get_cluster().await.unwrap();
    assert_eq!(seen.containers[0].documents, 60);
    let loads: Vec<_> = seen.nodes.iter().map(|node| node.load.unwrap()).collect();
    assert!(loads.iter().all(|load| load.disk_total_bytes > load.disk_used_bytes), "{loads:?}");
    assert_eq!(loads.iter().map(|load| load.documents).sum::<u64>(), 60);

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
