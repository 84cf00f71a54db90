//! A cluster without a quorum still serves reads and says how old they are, refuses writes, and never accepts a
//! write that was not agreed on. How soon it answers is tested in the simulation.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints times

use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, RetryPolicy};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, alone, cli, formed, healthy, ok, two_with_common_shards, until};
use phoenixmldb_local::LocalCluster;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// A client of one node, without retries.
fn client_of(node: &str) -> Client {
    Client::new(ClusterClientOptions {
        nodes: vec![node.to_owned()],
        no_discovery: true,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        ..ClusterClientOptions::default()
    })
    .unwrap()
}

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
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[]).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for number in 0..40 {
        client.put_document("orders", &format!("{number:02}.xml"), format!("<o>{number}</o>")).await.unwrap();
    }
    // Before every write is resolved everywhere, a stale read may miss the newest ones.
    let last = client_of(&cluster.nodes[2].client);
    until("node3 has resolved every write", || async {
        let read =
            last.query_with("count(collection('orders')//o)", Vec::new(), with_consistency(Consistency::Stale)).await;
        read.is_ok_and(|found| found.items[0].text == "40")
    })
    .await;
    for victim in 0..2 {
        cluster.nodes[victim].kill().unwrap();
    }
    let since = Instant::now();

    // First right after the loss, while the node still tries to elect leaders.
    let read = last.get_document("orders", "07.xml", Consistency::Unspecified).await.unwrap();
    assert_eq!((&read.content[..], read.read.unwrap().consistency()), (&b"<o>7</o>"[..], Consistency::Stale));
    // Then when the node is certain of the loss, and later.
    for pause_ms in [1_500, 3_000] {
        tokio::time::sleep_until(since + Duration::from_millis(pause_ms)).await;
        // The node measures the age at some moment between the request and the response.
        let asked_ms = u64::try_from(since.elapsed().as_millis()).unwrap();
        let read = last.get_document("orders", "07.xml", Consistency::Unspecified).await.unwrap();
        assert_eq!(&read.content[..], b"<o>7</o>");
        let info = read.read.unwrap();
        assert_eq!(info.consistency(), Consistency::Stale);
        let lost_ms = u64::try_from(since.elapsed().as_millis()).unwrap();
        assert!(
            info.age_ms + 100 >= asked_ms && info.age_ms < lost_ms + 10_000,
            "{info:?} {lost_ms} ms after the loss"
        );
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
        let strong =
            last.query_with("collection('orders')//o", Vec::new(), with_consistency(Consistency::Strong)).await;
        assert!(matches!(refused(strong).0, Code::NoQuorum | Code::ClockUnavailable));

        for query in ["count(collection('orders')//o)", "count((collection('orders'), ())/o)"] {
            let found = last.query(query).await.unwrap();
            assert_eq!(found.items[0].text, "40");
            let info = found.summary.read.unwrap();
            assert_eq!(info.consistency(), Consistency::Stale);
            assert!(info.age_ms + 100 >= lost_ms, "{info:?}");
        }
    }
    let exists = last.document_exists_with("orders", "07.xml", Consistency::Unspecified).await;
    assert!(exists.unwrap().exists);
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_over_lost_shards_are_stale_or_marked_partial() {
    let _alone = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 5, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for number in 0..200 {
        client.put_document("orders", &format!("{number:03}.xml"), format!("<o>{number}</o>")).await.unwrap();
    }
    let count = "count(collection('orders')//o)";
    // The copies that stay must have resolved every write, not only the leaders: they hear of a commit with the next entry, so a
    // later timestamp has to be resolved as well.
    let first = AtomicU64::new(0);
    until("every copy has resolved every write", || async {
        let read = client.query_with(count, Vec::new(), with_consistency(Consistency::Stale)).await;
        let whole = read.ok().filter(|found| found.items[0].text == "200");
        let at = whole.and_then(|found| found.summary.read).map_or(0, |info| info.read_timestamp);
        at > 0 && first.compare_exchange(0, at, Ordering::Relaxed, Ordering::Relaxed).is_err_and(|first| at > first)
    })
    .await;

    let ([a, b], lost) = two_with_common_shards(&client.get_cluster().await.unwrap());
    println!("{a} and {b} are killed; shards {lost:?} have one copy of three left");
    // The last copy of one such shard leads it, and takes a write that can never be decided. No reader may wait for that.
    let seen = client.get_cluster().await.unwrap();
    let copies = &seen.shards.iter().find(|shard| shard.id == lost[0]).unwrap().replicas;
    let last = copies.iter().map(|copy| copy.node.clone()).find(|node| *node != a && *node != b).unwrap();
    let mut number = 0;
    while client.locate("orders", &format!("{number:03}.xml")).await.unwrap().shard != lost[0] {
        number += 1;
    }
    let transfer = ["transfer-leadership", "--to", &last, "--shard", &lost[0].to_string()];
    ok(&tokio::task::block_in_place(|| cli(&client.nodes(), &transfer))).clear();
    for victim in [&a, &b] {
        cluster.node(victim).unwrap().kill().unwrap();
    }
    let of_last = client_of(&cluster.node(&last).unwrap().client);
    of_last.put_document("orders", &format!("{number:03}.xml"), format!("<o>{number}</o>")).await.unwrap_err();
    let names: Vec<String> = (1..=5).map(|number| format!("node{number}")).collect();
    let survivor = names.iter().find(|name| **name != a && **name != b).unwrap();
    let asked = client_of(&cluster.node(survivor).unwrap().client);
    let some = QueryOptions { allow_partial: true, consistency: Consistency::Strong.into(), ..QueryOptions::default() };
    until("the other shards have leaders", || async {
        let partial = asked.query_with(count, Vec::new(), some.clone()).await;
        partial.is_ok_and(|found| found.summary.missing_shards == lost)
    })
    .await;

    // A strong query fails and names a lost shard. A partial query leaves the lost shards out and lists them. By
    // default, a query is complete and stale.
    let (code, message, _, shard) =
        refused(asked.query_with(count, Vec::new(), with_consistency(Consistency::Strong)).await);
    assert!(matches!(code, Code::NoQuorum | Code::ShardUnavailable), "{message}");
    assert!(lost.contains(&shard.parse().unwrap()), "{message}");
    for query in [count, "count((collection('orders'), ())/o)"] {
        let partial = asked.query_with(query, Vec::new(), some.clone()).await.unwrap();
        assert_eq!(partial.summary.missing_shards, lost, "{query}");
        assert_eq!(partial.summary.read.unwrap().consistency(), Consistency::Strong);
        assert!(partial.items[0].text.parse::<u32>().unwrap() < 200, "{query}");
        let whole = asked.query(query).await.unwrap();
        assert_eq!(whole.items[0].text, "200", "{query}");
        assert_eq!(whole.summary.read.unwrap().consistency(), Consistency::Stale);
        assert_eq!(whole.summary.missing_shards, [0; 0]);
    }

    // A query that needs one healthy shard only is not affected, if its key or its document tells the shard.
    let names: Vec<String> = (0..200).map(|number| format!("{number:03}.xml")).collect();
    let mut whole = None;
    for name in names {
        let place = client.locate("orders", &name).await.unwrap();
        if !lost.contains(&place.shard) {
            whole = Some((name, place.shard));
            break;
        }
    }
    let (name, shard) = whole.unwrap();
    let key = QueryOptions {
        shard_key: Some(name.clone()),
        consistency: Consistency::Strong.into(),
        ..QueryOptions::default()
    };
    let found = asked.query_with("collection('orders')//o/string()", Vec::new(), key.clone()).await.unwrap();
    assert_eq!((found.summary.shards_queried, found.summary.shards_total), (1, 16));
    assert_eq!(found.summary.restricted_by, "shard_key");
    assert_eq!(found.summary.shards.iter().map(|stats| stats.shard).collect::<Vec<_>>(), [shard]);
    let number: u32 = name[..3].parse().unwrap();
    assert!(found.items.iter().any(|item| item.text == number.to_string()));
    let named = format!("doc('orders/{name}')/o/string()");
    let found = asked.query_with(&named, Vec::new(), with_consistency(Consistency::Strong)).await.unwrap();
    assert_eq!((found.summary.shards_queried, found.summary.restricted_by.as_str()), (1, "document"));
    assert_eq!(found.items[0].text, number.to_string());

    // Invalid shard keys.
    let with = |key: &str| QueryOptions { shard_key: Some(key.to_owned()), ..QueryOptions::default() };
    assert_eq!(refused(asked.query_with(count, Vec::new(), with("")).await).0, Code::InvalidArgument);
    let unknown = asked.query_with("collection('nothing')//o", Vec::new(), with("k")).await;
    assert_eq!(refused(unknown).0, Code::ContainerNotFound);
}
