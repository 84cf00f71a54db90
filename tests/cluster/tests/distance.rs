//! A coordinator without replicas of the documents reads ahead, and its guesses never reach a result.

use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::http::request;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, turn, until};
use phoenixmldb_local::{LocalCluster, Relay};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn loops_over_distant_documents_are_prefetched() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let flags = [LONG_TIMEOUTS, &["--replicas", "1", "--shards", "3"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &flags).unwrap();
    let relay = Relay::default();
    relay.set_round_trip_ms(20);
    relay.separate(&mut cluster).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("d", ContainerOptions::default(), false).await.unwrap();
    let document = |n: u32| NewDocument {
        name: n.to_string(),
        content: format!("<n>{n}</n>").into(),
        metadata: None,
        label: None,
    };
    assert!(client.put_documents("d", (1..=200).map(document).collect()).await.unwrap().iter().all(Result::is_ok));
    let reads = async || {
        let pages = futures::future::join_all(cluster.nodes.iter().map(|node| scrape(&node.client, "/metrics"))).await;
        pages.iter().map(|page| page.sum("phoenixmldb_shard_requests_total")).sum::<f64>()
    };
    until("the nodes have measured their distance, and a scout reads past the end of its query", || async {
        let before = reads().await;
        client.query("for $i in 1 to 200 return 1 idiv (doc('d/' || $i)/n - 40)").await.unwrap_err();
        reads().await - before > 100.0
    })
    .await;

    let ask = async |query: &str| client.query(query).await.unwrap().items.remove(0).text;
    client
        .execute("for $i in 1 to 200 let $n := doc('d/' || $i)/n return replace value of node $n with $n * 2")
        .await
        .unwrap();
    assert_eq!(ask("count((1 to 200)[doc('d/' || .)/n = 2 * .])").await, "200");
    client.execute("(1 to 20) ! dbxml:delete('d/' || .)").await.unwrap();
    let deletes = Vec::from_iter(
        (11..=180).map(|n| json!({"op": "delete", "container": "d", "name": n.to_string(), "ifExists": true})),
    );
    let batch = request(&cluster.nodes[0].client, "POST /v1/batch")
        .body("application/json", json!({"operations": deletes}).to_string());
    assert_eq!(batch.send().await.status, 200);
    assert_eq!(ask("count((1 to 200)[doc-available('d/' || .)])").await, "20");

    let module = "module namespace m = 'urn:m'; declare function m:least() { min((181 to 200) ! doc('d/' || .)/n) };";
    request(&cluster.nodes[0].client, "PUT /v1/modules/urn:m").body("application/xquery", module).send().await;
    let least = "import module namespace m = 'urn:m'; m:least()";
    assert_eq!(ask(least).await, "362");
    client.put_document(phoenixmldb_types::xquery_module::MODULES_CONTAINER, "d/199", "<n>1</n>").await.unwrap();
    assert_eq!(ask(least).await, "1", "a document beside the modules takes precedence");
}
