//! Metadata and indexes: every way to write and read metadata, and queries that use an index.

use phoenixmldb_client::documents::{MetadataChange, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, single, turn};
use phoenixmldb_local::LocalCluster;
use std::collections::BTreeMap;

fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn set(pairs: &[(&str, &str)]) -> MetadataChange {
    MetadataChange { set: values(pairs), ..MetadataChange::default() }
}

async fn metadata_of(client: &Client, name: &str, at_timestamp: Option<u64>) -> BTreeMap<String, String> {
    let options = ReadOptions { consistency: Consistency::Strong, at_timestamp, ..ReadOptions::default() };
    client.get_document_with("orders", name, options).await.unwrap().metadata.unwrap_or_default().values
}

async fn query_texts(client: &Client, query: &str) -> Vec<String> {
    client.query(query).await.unwrap().items.into_iter().map(|item| item.text).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_belongs_to_the_version_of_its_document() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    // With a shard key, documents move to other shards when the key changes.
    let options = ContainerOptions { shard_key_path: "/order/@key".into(), ..ContainerOptions::default() };
    client.create_container("orders", options, false).await.unwrap();
    let order = |key: u32| format!("<order key='{key}'/>");
    let with = |pairs| PutOptions { metadata: Some(values(pairs)), ..PutOptions::default() };

    client.put_document_with("orders", "o1.xml", order(1), with(&[("status", "new")])).await.unwrap();
    let version = client.get_document("orders", "o1.xml", Consistency::Strong).await.unwrap().document.unwrap().version;
    client.set_metadata("orders", "o1.xml", set(&[("billing:status", "open"), ("status", "paid")])).await.unwrap();
    let now = values(&[("billing:status", "open"), ("status", "paid")]);
    for key in 1..8 {
        client.put_document("orders", "o1.xml", order(key)).await.unwrap();
        assert_eq!(metadata_of(&client, "o1.xml", None).await, now, "under key {key}");
    }
    assert_eq!(metadata_of(&client, "o1.xml", Some(version)).await, values(&[("status", "new")]), "as it was");
    client.execute("insert node <note/> into doc('orders/o1.xml')/order").await.unwrap();
    assert_eq!(metadata_of(&client, "o1.xml", None).await, now, "an update is of the content");

    client.put_document("orders", "o2.xml", order(2)).await.unwrap();
    let paid = "collection('orders')/order[dbxml:metadata('status') = 'paid']/dbxml:metadata(., 'dbxml:name')";
    assert_eq!(query_texts(&client, paid).await, ["o1.xml"]);
    let here = "let $o := doc('orders/o1.xml') return (dbxml:metadata($o, 'dbxml:content-type'), map:size(dbxml:metadata($o)))";
    assert_eq!(query_texts(&client, here).await, ["application/xml", "2"]);
    let times = "collection('orders')[dbxml:metadata('dbxml:created') <= dbxml:metadata('dbxml:modified')] => count()";
    assert_eq!(query_texts(&client, times).await, ["2"]);

    // A transaction sees its own changes of metadata, and others see them after the commit.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    txn.set_metadata("orders", "o2.xml", set(&[("status", "paid")])).await.unwrap();
    txn.put("orders", "o2.xml", order(3)).await.unwrap();
    txn.put("orders", "o1.xml", order(9)).await.unwrap();
    assert_eq!(txn.get("orders", "o1.xml").await.unwrap().metadata.unwrap().values, now);
    assert_eq!(txn.execute(paid).await.unwrap().items.len(), 2);
    txn.delete("orders", "o2.xml", false).await.unwrap();
    txn.put("orders", "o2.xml", order(3)).await.unwrap();
    assert_eq!(txn.get("orders", "o2.xml").await.unwrap().metadata.unwrap().values, values(&[]), "a new life");
    assert_eq!(query_texts(&client, paid).await, ["o1.xml"], "nobody else sees it yet");
    txn.commit().await.unwrap();
    assert_eq!(metadata_of(&client, "o1.xml", None).await, now);
    assert_eq!(metadata_of(&client, "o2.xml", None).await, values(&[]));

    let refused = client.set_metadata("orders", "o1.xml", set(&[("dbxml:name", "x")])).await.unwrap_err();
    assert_eq!(refused.code(), Some(Code::InvalidArgument), "{refused}");
    let large = "x".repeat(1 << 20);
    let refused = client.set_metadata("orders", "o1.xml", set(&[("k", &large)])).await.unwrap_err();
    assert_eq!(refused.code(), Some(Code::TooLarge), "{refused}");
    let remove = MetadataChange { remove: vec!["status".into()], ..MetadataChange::default() };
    assert_eq!(client.set_metadata("orders", "o1.xml", remove).await.unwrap(), values(&[("billing:status", "open")]));
}

/// The result of a query, and the number of documents that it read.
async fn result_and_reads(client: &Client, query: &str) -> (Vec<String>, u64) {
    let result = client.query(query).await.unwrap();
    let documents = result.summary.shards.iter().map(|shard| shard.documents).sum();
    (result.items.into_iter().map(|item| item.text).collect(), documents)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_saves_reads_and_changes_no_result() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single(folder.path()).await;
    let indexes = vec!["total".to_owned(), "@status".to_owned()];
    client.create_container("with", ContainerOptions { indexes, ..Default::default() }, false).await.unwrap();
    client.create_container("without", ContainerOptions::default(), false).await.unwrap();
    for container in ["with", "without"] {
        for number in 0..60 {
            let status = if number % 10 == 0 { "open" } else { "paid" };
            let order = format!("<order status='{status}'><total>{number}.5</total></order>");
            client.put_document(container, &format!("{number}.xml"), order).await.unwrap();
        }
        // The document loses one indexed value and gets another.
        client.put_document(container, "59.xml", "<order status='open'><total>-1</total></order>").await.unwrap();
        client.execute(&format!("replace value of node doc('{container}/58.xml')/order/total with 100")).await.unwrap();
        client.delete_document(container, "57.xml", false).await.unwrap();
    }
    // Documents that are looked at with an index, and without one. There the first query that compares a name reads all, and
    // the nodes remember its values.
    for (query, looked_at) in [
        ("for $o in collection('C')//order where $o/total > 54 return string($o/total)", (5, 59)),
        ("collection('C')/order[total < 0 and @status = 'open']/total/string()", (1, 1)),
        ("count(collection('C')//order[@status = 'open'])", (7, 59)),
        ("sum(collection('C')//order[total = 7.5]/total)", (1, 1)),
        ("count(collection('C')//order[@status = 'none'])", (0, 0)),
        (
            "for $o in collection('C')//order[@status >= 'paid'] order by number($o/total) return string($o/total)",
            (53, 52),
        ),
    ] {
        let with = result_and_reads(&client, &query.replace('C', "with")).await;
        let without = result_and_reads(&client, &query.replace('C', "without")).await;
        // The index also leads to documents that once had the value, which the query then leaves out.
        assert_eq!((with.1, without.1), looked_at, "{query}");
        assert_eq!(with.0, without.0, "{query}");
    }
    let plan = ok(&cli(&client.nodes(), &["query", "--explain", "collection('with')//order[total = 5]"]));
    assert!(plan.contains("total: uses index total"), "{plan}");
    // A value that is no number is an error, with or without an index.
    client.put_document("with", "bad.xml", "<order><total>n/a</total></order>").await.unwrap();
    let error = client.query("collection('with')//order[total > 1000]").await.unwrap_err();
    assert!(error.to_string().contains("n/a"), "{error}");
}
