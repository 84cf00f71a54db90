//! A cluster without a quorum still serves reads and says how old they are, refuses writes, and never accepts a
//! write that was not agreed on. How soon it answers is tested in the simulation.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions};
use phoenixmldb_client::{ClientError, Code};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, client_without_retries, formed, healthy, http, turn, until};
use phoenixmldb_local::LocalCluster;
use tokio::time::Instant;

/// Longest lease in a small cluster, in milliseconds. For that long after the loss, the last node may learn of newer timestamps.
const LEASE_MS_MAX: u64 = 1_000;

/// Code, message, help and shard of a refusal.
fn refused<T: std::fmt::Debug>(result: Result<T, ClientError>) -> (Code, String, String, String) {
    match result.unwrap_err() {
        ClientError::Refused { error, .. } => {
            let shard = error.get("shard").unwrap_or_default().to_owned();
            (error.code, error.message, error.help, shard)
        }
        other => panic!("{other}"),
    }
}

fn with_consistency(consistency: Consistency) -> QueryOptions {
    QueryOptions { consistency: consistency.into(), ..QueryOptions::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_nodes_serves_stale_reads_and_no_writes() {
    let _turn = turn().await;
    let begun = Instant::now();
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for number in 0..40 {
        client.put_document("orders", &format!("{number:02}.xml"), format!("<o>{number}</o>")).await.unwrap();
    }
    // Before every write is resolved everywhere, a stale read may miss the newest ones.
    let last = client_without_retries(vec![cluster.nodes[2].client.clone()]);
    until("node3 has resolved every write", || async {
        let read =
            last.query_with("count(collection('orders')//o)", Vec::new(), with_consistency(Consistency::Stale)).await;
        read.is_ok_and(|found| found.items[0].text == "40")
    })
    .await;
    // That query may have read a shard on another node, if the replica of node3 could not answer yet.
    for number in 0..40 {
        until("node3 answers from its own replica", || async {
            let found = last.get_document("orders", &format!("{number:02}.xml"), Consistency::Stale).await;
            found.is_ok_and(|found| found.read.unwrap().node == "node3")
        })
        .await;
    }
    for victim in &mut cluster.nodes[..2] {
        victim.kill().unwrap();
    }
    let since = Instant::now();

    until("the node is certain of the loss", || async {
        http::get(&cluster.nodes[2].client, "/ready").await.body.starts_with("cut off: no quorum of any group")
    })
    .await;
    // The node measures the age at some moment between the request and the response.
    let asked_ms = u64::try_from(since.elapsed().as_millis()).unwrap();
    let read = last.get_document("orders", "07.xml", Consistency::Unspecified).await.unwrap();
    assert_eq!(&read.content[..], b"<o>7</o>");
    let info = read.read.unwrap();
    assert_eq!(info.consistency(), Consistency::Stale);
    let lost_ms = u64::try_from(since.elapsed().as_millis()).unwrap();
    assert!(info.age_ms + LEASE_MS_MAX >= asked_ms, "{info:?} {asked_ms} ms after the loss");
    assert!(u128::from(info.age_ms) < begun.elapsed().as_millis(), "{info:?} is older than the cluster");
    assert!(info.applied_index > 0 && info.node == "node3", "{info:?}");

    let put = last.put_document("orders", "never.xml", "<never/>").await;
    let (code, message, help, shard) = refused(put);
    assert_eq!(code, Code::NoQuorum, "{message}");
    assert!(message.contains(&format!("shard {shard} has no quorum reachable from node3")), "{message}");
    assert!(message.contains("1 of 3 replicas responding (node3); read-only since 20"), "{message}");
    assert!(help.contains("node1 or node2"), "{help}");
    let deleted = last.delete_document("orders", "07.xml", false).await;
    assert_eq!(refused(deleted).0, Code::NoQuorum);

    let strong = last.get_document("orders", "07.xml", Consistency::Strong).await;
    assert_eq!(refused(strong).0, Code::NoQuorum);
    let strong = last.query_with("collection('orders')//o", Vec::new(), with_consistency(Consistency::Strong)).await;
    assert!(matches!(refused(strong).0, Code::NoQuorum | Code::ClockUnavailable));

    for query in ["count(collection('orders')//o)", "count((collection('orders'), ())/o)"] {
        let found = last.query(query).await.unwrap();
        assert_eq!(found.items[0].text, "40");
        let info = found.summary.read.unwrap();
        assert_eq!(info.consistency(), Consistency::Stale);
        assert!(info.age_ms + LEASE_MS_MAX >= lost_ms, "{info:?}");
    }
    let exists = last.document_exists_with("orders", "07.xml", Consistency::Unspecified).await;
    assert!(exists.unwrap().exists);
    // Neither answer could be marked as stale.
    assert_eq!(refused(last.document_exists("orders", "07.xml").await).0, Code::NoQuorum);
    assert_eq!(refused(last.get_document("orders", "none.xml", Consistency::Unspecified).await).0, Code::NoQuorum);
    let mut stream =
        last.query_stream("count(collection('orders'))", Vec::new(), QueryOptions::default()).await.unwrap();
    assert_eq!(stream.next().await.unwrap().unwrap().text, "40");
    last.put_document("orders", "never.xml", "<never/>").await.unwrap_err();
    let listed = last.list_documents("orders", "", 100, "").await.unwrap();
    assert_eq!((listed.documents.len(), listed.read.unwrap().consistency()), (40, Consistency::Stale));
    // Everything that the node has at a timestamp can be read on at that timestamp: the next page, queries and
    // documents.
    let first = last.list_documents("orders", "", 30, "").await.unwrap();
    let at = first.read.unwrap().read_timestamp;
    let rest = last.list_documents("orders", "", 0, &first.next_page_token).await.unwrap();
    assert_eq!((rest.documents.len(), rest.read.unwrap().read_timestamp), (10, at));
    let then = QueryOptions { at_timestamp: Some(at), ..QueryOptions::default() };
    let counted = last.query_with("count(collection('orders')//o)", Vec::new(), then).await.unwrap();
    assert_eq!((counted.items[0].text.as_str(), counted.summary.read.unwrap().read_timestamp), ("40", at));
    let got = last.get_document_at("orders", "07.xml", at, Consistency::Unspecified).await.unwrap();
    assert_eq!(got.read.unwrap().consistency(), Consistency::Stale);
    let stale = last.get_document("orders", "07.xml", Consistency::Stale).await.unwrap();
    assert_eq!(&stale.content[..], b"<o>7</o>");

    // The others return. Refused writes have not happened.
    cluster.start().unwrap();
    healthy(&client).await;
    let read = client.get_document("orders", "07.xml", Consistency::Unspecified).await.unwrap();
    assert_eq!(read.read.unwrap().consistency(), Consistency::Strong);
    assert!(!client.document_exists("orders", "never.xml").await.unwrap());
    assert_eq!(client.query("count(collection('orders')//o)").await.unwrap().items[0].text, "40");
}
