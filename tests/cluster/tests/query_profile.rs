//! What a query tells of how it ran: to who asks, and to the log when it is slow.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{cli, ok, refused, single_with, turn};
use std::collections::BTreeSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_shard_says_how_it_found_its_documents() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), &["--slow-query", "1ms"]).await;
    let options = ContainerOptions { indexes: vec!["total".into()], ..ContainerOptions::default() };
    client.create_container("orders", options, false).await.unwrap();
    let order = |n: u64| format!("<o id='c{n:02}'><total>{}</total></o>", 100 + n);
    for n in 0..40 {
        client.put_document("orders", &format!("o{n}.xml"), order(n)).await.unwrap();
    }
    let (one, all) = (order(0).len() as u64, 40 * order(0).len() as u64);
    let by_id = "collection('orders')/o[@id = 'c07']";
    for (query, found_by, expected, looked_at, bytes) in [
        ("collection('orders')/o[total = 107]", "the index total", Some(1), 1, one),
        (
            "<r>{collection('orders')/o[total = (107, 109)]}</r>",
            "the index total; matches sent to the coordinator",
            Some(2),
            2,
            2 * one,
        ),
        (by_id, "full scan", None, 40, all),
        (by_id, "cached values of @id", Some(1), 1, one),
        ("sum(collection('orders')/o/total)", "cached projection", None, 40, all),
        ("max(collection('orders')/o/total)", "cached projection", None, 0, 0),
        ("count(collection('orders'))", "document names only", None, 40, 0),
        ("count(uri-collection('orders'))", "document names only", None, 40, 0),
        ("reverse(collection('orders'))", "full scan; matches sent to the coordinator", None, 40, all),
    ] {
        let shards = client.query(query).await.unwrap().summary.shards;
        let ways: BTreeSet<&str> = shards.iter().map(|shard| shard.found_by.as_str()).collect();
        let sum = |of: fn(&phoenixmldb_client::v1::ShardStats) -> u64| shards.iter().map(of).sum::<u64>();
        let named: Option<u64> = shards.iter().map(|shard| shard.expected_documents).sum();
        let told = (ways, named, sum(|shard| shard.documents), sum(|shard| shard.bytes));
        assert_eq!(told, ([found_by].into(), expected, looked_at, bytes), "{query}");
    }

    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(std::slice::from_ref(&node.client), args));
    let profiled = run(&["query", "--profile", "collection('orders')/o[total = 107]/@id/string()"]);
    let profile = String::from_utf8_lossy(&profiled.stderr);
    assert_eq!(ok(&profiled), "c07\n");
    assert!(
        ["1 document read by the index total", "ACCESS PATH", " index total\n", "1 item in "]
            .iter()
            .all(|part| profile.contains(part)),
        "{profile}"
    );
    let explained = ok(&run(&["query", "--explain", "delete node collection('orders')/o[total = 107]/@id"]));
    assert!(explained.contains("filter on the shards:") && explained.contains("uses index total"), "{explained}");
    assert_eq!(refused(&run(&["query", "--profile", "--local", "1"])).0, 2);

    // Each takes far longer than the threshold. The line is written before the answer.
    for secret in ["4111", "4222"] {
        client.query(&format!("count((1 to 100000)[string(.) = '{secret}'])")).await.unwrap();
    }
    let log = std::fs::read_to_string(folder.path().join("local.log")).unwrap();
    assert_eq!(log.matches(r#"shape="count((? to ?)[string(.) = ?])""#).count(), 1, "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_auto_index_only_declared_indexes_spare_documents() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single_with(folder.path(), &["--no-auto-index"]).await;
    let options = ContainerOptions { indexes: vec!["total".into()], ..ContainerOptions::default() };
    client.create_container("orders", options, false).await.unwrap();
    for n in 0..40 {
        let order = format!("<o id='c{n}'><total>{n}</total></o>");
        client.put_document("orders", &format!("o{n}.xml"), order).await.unwrap();
    }
    for (query, result, looked_at) in [
        ("collection('orders')/o[total = 7]/@id/string()", "c7", 1),
        ("collection('orders')/o[@id = 'c7']/total/string()", "7", 40),
        ("sum(collection('orders')/o/total)", "780", 40),
        ("count(collection('orders')//total)", "40", 40),
    ] {
        for run in ["first", "second"] {
            let found = client.query(query).await.unwrap();
            let documents: u64 = found.summary.shards.iter().map(|shard| shard.documents).sum();
            assert_eq!((found.items[0].text.as_str(), documents), (result, looked_at), "{run} run of {query}");
        }
    }

    let largest = client.query("max(collection('orders')/o/total)").await.unwrap();
    assert_eq!(largest.items[0].text, "39");
    assert!(largest.summary.shards.iter().all(|shard| shard.documents <= 1), "{:?}", largest.summary);
    for (key, said) in [
        ("number($o/total[1]) descending", "order by total: uses index total"),
        ("xs:decimal($o/total) descending", "order by total: uses index total"),
        ("number($o/total)", "order by total: cannot use index total: documents without a value sort first"),
        ("xs:integer($o/total) descending", "order by total: cannot use an index: the index cannot tell which numbers"),
        ("$o/@id descending", "order by @id: no index; create one with phoenixmldb-cluster index create orders @id"),
    ] {
        let query = format!("head(for $o in collection('orders')/o order by {key} return $o)");
        let explained = ok(&tokio::task::block_in_place(|| cli(&client.nodes(), &["query", "--explain", &query])));
        assert!(explained.contains(said), "{explained}");
    }
    let search = "collection('orders')/o[total contains text '7']";
    let explained = ok(&tokio::task::block_in_place(|| cli(&client.nodes(), &["query", "--explain", search])));
    assert!(explained.contains("index create orders 'total2: total as text'"), "the name is taken: {explained}");
}
