//! The Rust client against real nodes: it finds all nodes through one, reports its attempts, does not repeat hopeless
//! calls, and never applies a repeated call twice.

use phoenixmldb_client::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_client::v1::{
    Consistency, ContainerOptions, TransactionExecuteRequest, TransactionPutRequest, WriteId,
};
use phoenixmldb_client::{
    Client, ClientError, ClusterClientOptions, Code, LoadBalancing, PublicError, RetryPolicy, TransactionOptions,
};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, client_without_retries, formed, http, turn, until};
use phoenixmldb_local::{LocalCluster, free_ports};
use std::time::Duration;

fn client_of(nodes: Vec<String>) -> Client {
    let retry_policy = RetryPolicy { retry_delay: Duration::from_millis(10), ..RetryPolicy::default() };
    Client::new(ClusterClientOptions { nodes, retry_policy, ..ClusterClientOptions::default() }).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_finds_all_nodes_through_one() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let all = formed(&mut cluster).await;
    all.create_container("c", ContainerOptions::default(), false).await.unwrap();
    a_late_duplicate_call_undoes_nothing(&cluster.nodes[0].client).await;
    transactions_begin_at_the_leader_of_their_shard_key(&all).await;
    let nowhere: Vec<String> = free_ports(2).unwrap().iter().map(|port| format!("127.0.0.1:{port}")).collect();

    let mut listed = nowhere.clone();
    listed.push(cluster.nodes[2].client.clone());
    // By default, reads go to the shard's leader, so that placement would decide whether a node is asked.
    let options = client_of(listed.clone()).options().clone();
    let client = Client::new(ClusterClientOptions { load_balancing: LoadBalancing::RoundRobin, ..options }).unwrap();
    client.put_document("c", "a.xml", "<a/>").await.unwrap();
    let known = client.nodes();
    assert!(cluster.endpoints().iter().all(|endpoint| known.contains(endpoint)), "{known:?}");

    // A malformed document stays malformed, so the client asks only once.
    let error = all.put_document("c", "bad.xml", "<a>").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::MalformedDocument));
    assert!(matches!(error, ClientError::Refused { attempts: 1, .. }), "{error:?}");

    // The node from the client's list dies. The client goes on with the nodes that it has learned of.
    cluster.nodes[2].kill().unwrap();
    let got = client.get_document("c", "a.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&got.content[..], b"<a/>");
    client.put_document("c", "b.xml", "<b/>").await.unwrap();

    // Without discovery, no node is left. The client makes one attempt and three retries, and lists the nodes that it
    // tried.
    let options =
        ClusterClientOptions { nodes: listed, no_discovery: true, ..client_of(vec!["x:1".into()]).options().clone() };
    let error = Client::new(options).unwrap().put_document("c", "c.xml", "<c/>").await.unwrap_err();
    let ClientError::Unreachable { tried } = error else { panic!("{error}") };
    assert_eq!(tried.len(), 4, "{tried:?}");

    // The client finds out by itself that a node is back.
    cluster.start().unwrap();
    let address = cluster.nodes[2].client.clone();
    http::until_ok(&address, "/ready").await;
    let asked = || async {
        let page = scrape(&address, "/metrics").await;
        page.value("phoenixmldb_request_seconds_count", &[("method", "get")]).unwrap()
    };
    let before = asked().await;
    until("the node is asked again", || async {
        for _ in &cluster.nodes {
            client.get_document("c", "a.xml", Consistency::Strong).await.unwrap();
        }
        asked().await > before
    })
    .await;
}

async fn transactions_begin_at_the_leader_of_their_shard_key(client: &Client) {
    let keyed = ContainerOptions { shard_key_path: "/a/@k".into(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    until("a whole round of transactions begins at the leaders", || async {
        let mut all_at_leader = true;
        for key in 0..12 {
            let options = TransactionOptions { shard_key: Some(key.to_string()), ..TransactionOptions::default() };
            let committed = client.transaction_with(options, |txn| async move {
                txn.put("keyed", &format!("{key}.xml"), format!("<a k='{key}'/>")).await?;
                Ok(txn.transaction_id().to_owned())
            });
            let id = committed.await.unwrap();
            let leader = client.locate_key("keyed", &key.to_string()).await.unwrap().leader;
            all_at_leader &= id.ends_with(&format!("@{leader}"));
        }
        all_at_leader
    })
    .await;
}

async fn a_late_duplicate_call_undoes_nothing(address: &str) {
    let client = client_without_retries(vec![address.to_owned()]);
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{address}")).unwrap().connect_lazy();
    let mut calls = TransactionServiceClient::new(channel);
    // The numbers that a client gives to calls that follow one another.
    let number = |sequence: u64| {
        Some(WriteId { session: vec![7; 16].into(), sequence, acknowledged_below: sequence, age_ms: 0, home: None })
    };
    let put = |sequence: u64, content: &'static str| TransactionPutRequest {
        transaction_id: txn.transaction_id().to_owned(),
        container: "c".into(),
        name: "d.xml".into(),
        content: content.into(),
        overwrite: Some(sequence > 1),
        write_id: number(sequence),
        ..TransactionPutRequest::default()
    };
    let first = calls.transaction_put(put(1, "<v>1</v>")).await.unwrap().into_inner();
    let repeated = calls.transaction_put(put(1, "<v>1</v>")).await.unwrap().into_inner();
    assert_eq!(repeated, first, "the document that it finds there is its own");
    calls.transaction_put(put(2, "<v>2</v>")).await.unwrap();
    let late = calls.transaction_put(put(1, "<v>1</v>")).await.unwrap_err();
    assert_eq!(PublicError::from(late).code, Code::OutcomeUnknown);

    let update = || TransactionExecuteRequest {
        transaction_id: txn.transaction_id().to_owned(),
        query: "insert node <n/> into doc('c/d.xml')/v".into(),
        write_id: number(3),
        ..TransactionExecuteRequest::default()
    };
    let mut answer = calls.transaction_execute(update()).await.unwrap().into_inner();
    while answer.message().await.unwrap().is_some() {}
    let repeated = calls.transaction_execute(update()).await.unwrap_err();
    assert_eq!(PublicError::from(repeated).code, Code::OutcomeUnknown);

    txn.commit().await.unwrap();
    let stored = client.get_document("c", "d.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&stored.content[..], b"<v>2<n/></v>");
}
