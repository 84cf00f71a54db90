//! Operators see what each query shape and endpoint has cost on all nodes, and none of their values.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_client::v1::{ContainerOptions, QueryOrder, ShapeStatistics};
use phoenixmldb_client::{Client, ClusterClientOptions, Code};
use phoenixmldb_cluster_tests::http::get;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, turn};
use phoenixmldb_local::LocalCluster;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};

fn only(node: &str) -> Client {
    Client::new(ClusterClientOptions { nodes: vec![node.to_owned()], no_discovery: true, ..Default::default() })
        .unwrap()
}

async fn first_by(client: &Client, order: QueryOrder) -> ShapeStatistics {
    let mut shapes = client.list_query_statistics(order, 1).await.unwrap().shapes;
    assert_eq!(shapes.len(), 1);
    shapes.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shapes_are_summed_over_all_nodes_without_their_values() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "3"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let nodes = cluster.endpoints();
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    for name in ["a.xml", "b.xml"] {
        client.put_document("c", name, "<d>1</d>").await.unwrap();
    }

    for (number, node) in nodes.iter().enumerate() {
        let query = format!("for $d in collection('c')/d return <r>secret {{$d + {number}}}</r>");
        assert_eq!(only(node).query(&query).await.unwrap().items.len(), 2);
    }
    let scan = first_by(&client, QueryOrder::Documents).await;
    assert_eq!(scan.shape, "for $d in collection('c')/d return <r>?{$d + ?}</r>");
    assert_eq!((scan.calls, scan.documents_read, scan.errors), (3, 6, 0), "{scan:?}");
    assert!(0 < scan.max_time_us && scan.max_time_us < scan.total_time_us, "{scan:?}");

    // Another user's namespace must neither reach the operator's shell nor appear beside the shape that hides it.
    let odd = r#"declare namespace x = "urn:secret'$(id)'"; collection('c')/d[x:mail = 'm']"#;
    let explained = ok(&cli(&nodes, &["query", "--explain", odd]));
    let word = r"index create c '/d/Q{urn:secret'\''$(id)'\''}mail'";
    assert!(explained.contains(&format!("{word}\n")) && explained.contains(&format!("{word} --global")), "{explained}");
    client.query(odd).await.unwrap();
    let shapes = client.list_query_statistics(QueryOrder::Documents, 10).await.unwrap().shapes;
    let advice = shapes.iter().find(|one| one.shape.contains("x:mail")).map(|one| one.advice.as_str());
    assert_eq!(advice, Some("if few documents have each value, index create c /d/mail --global"));

    for query in ["error((), 'secret')", "error((), 'secret too')", "a secret that is not a query"] {
        client.query(query).await.unwrap_err();
    }
    let failing = first_by(&client, QueryOrder::Errors).await;
    assert_eq!((failing.shape.as_str(), failing.calls, failing.errors), ("error((), ?)", 2, 2));

    // The first attempt loses against a put, and the client retries it.
    let is_first = AtomicBool::new(true);
    let update = client.transaction(|txn| {
        let (client, is_first) = (&client, &is_first);
        async move {
            txn.execute("replace value of node doc('c/a.xml')/d with 2").await?;
            if is_first.swap(false, Ordering::Relaxed) {
                client.put_document("c", "a.xml", "<d>3</d>").await?;
            }
            Ok(())
        }
    });
    Box::pin(update).await.unwrap();
    let retried = first_by(&client, QueryOrder::Conflicts).await;
    assert_eq!((retried.calls, retried.conflicts, retried.errors), (1, 1, 0), "{retried:?}");

    let endpoint = folder.path().join("page.xq");
    std::fs::write(&endpoint, "<p>secret</p>").unwrap();
    ok(&cli(&nodes, &["endpoint", "put", endpoint.to_str().unwrap()])).clear();
    for node in nodes.iter().chain(&nodes) {
        assert_eq!(get(node, "/app/page").await.status, 200);
    }
    let page = get(&nodes[1], "/v1/query-statistics?sort=calls").await;
    assert!(!page.body.contains("secret"), "{}", page.body);
    let page: Value = serde_json::from_str(&page.body).unwrap();
    assert_eq!((&page["shapes"][0]["endpoint"], &page["shapes"][0]["calls"]), (&"page".into(), &6.into()), "{page}");
    assert_eq!(page["contendedDocuments"], serde_json::json!([{"container": "c", "name": "a.xml", "conflicts": 1}]));
    assert!(ok(&cli(&nodes, &["queries", "--top"])).contains("endpoint page"));
    assert!(ok(&cli(&nodes, &["dashboard", "--once", "--screen", "queries"])).contains("endpoint page"));

    for parameter in ["sort=speed", "limit=0", "limit=10001", "order=time"] {
        assert_eq!(get(&nodes[0], &format!("/v1/query-statistics?{parameter}")).await.status, 400, "{parameter}");
    }
    let too_many = client.list_query_statistics(QueryOrder::Time, 10_001).await.unwrap_err();
    assert_eq!(too_many.code(), Some(Code::InvalidArgument));

    cluster.nodes[2].kill().unwrap();
    let partial = only(&nodes[0]).list_query_statistics(QueryOrder::Documents, 0).await.unwrap();
    assert_eq!((partial.missing_nodes, partial.shapes[0].calls), (vec!["node3".to_owned()], 2));
}
