//! Every way to write and read metadata.

use crate::shared::{Servers, texts};
use phoenixmldb_client::documents::{MetadataChange, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, Code, TransactionOptions};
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

pub(super) async fn metadata_belongs_to_the_version_of_its_document(servers: &Servers) {
    let client = &servers.client;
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
        assert_eq!(metadata_of(client, "o1.xml", None).await, now, "under key {key}");
    }
    assert_eq!(metadata_of(client, "o1.xml", Some(version)).await, values(&[("status", "new")]), "as it was");
    client.execute("insert node <note/> into doc('orders/o1.xml')/order").await.unwrap();
    assert_eq!(metadata_of(client, "o1.xml", None).await, now, "an update is of the content");

    client.put_document("orders", "o2.xml", order(2)).await.unwrap();
    let paid = "collection('orders')/order[dbxml:metadata('status') = 'paid']/dbxml:metadata(., 'dbxml:name')";
    assert_eq!(texts(client, paid).await, ["o1.xml"]);
    let here = "let $o := doc('orders/o1.xml') return (dbxml:metadata($o, 'dbxml:content-type'), map:size(dbxml:metadata($o)))";
    assert_eq!(texts(client, here).await, ["application/xml", "2"]);
    let times = "collection('orders')[dbxml:metadata('dbxml:created') <= dbxml:metadata('dbxml:modified')] => count()";
    assert_eq!(texts(client, times).await, ["2"]);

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
    assert_eq!(texts(client, paid).await, ["o1.xml"], "nobody else sees it yet");
    txn.commit().await.unwrap();
    assert_eq!(metadata_of(client, "o1.xml", None).await, now);
    assert_eq!(metadata_of(client, "o2.xml", None).await, values(&[]));

    let refused = client.set_metadata("orders", "o1.xml", set(&[("dbxml:name", "x")])).await.unwrap_err();
    assert_eq!(refused.code(), Some(Code::InvalidArgument), "{refused}");
    let large = "x".repeat(1 << 20);
    let refused = client.set_metadata("orders", "o1.xml", set(&[("k", &large)])).await.unwrap_err();
    assert_eq!(refused.code(), Some(Code::TooLarge), "{refused}");
    let remove = MetadataChange { remove: vec!["status".into()], ..MetadataChange::default() };
    assert_eq!(client.set_metadata("orders", "o1.xml", remove).await.unwrap(), values(&[("billing:status", "open")]));
}
