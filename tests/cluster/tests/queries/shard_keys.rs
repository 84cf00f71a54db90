//! Containers with a shard key: documents with the same key share a shard, and a query for one key asks only that shard.
//! The simulation tests how documents move when their key changes.

use super::SHARDS;
use crate::shared::{Servers, create};
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Client, ClientError, Code, TransactionOptions};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{cli, ok, refused, until};
use std::collections::{BTreeMap, BTreeSet};

const PATH: &str = "/order/customerId";

fn order(customer: &str, total: u64) -> String {
    format!("<order><customerId>{customer}</customerId><total>{total}</total></order>")
}

fn code_and_message(error: &ClientError) -> (Code, String) {
    match error {
        ClientError::Refused { error, .. } => (error.code, error.message.clone()),
        other => panic!("{other}"),
    }
}

/// The number of requests of each shard, over all nodes.
async fn requests_by_shard(nodes: &[String]) -> BTreeMap<u32, u64> {
    let mut requests = BTreeMap::new();
    for node in nodes {
        for (name, labels, value) in scrape(node, "/metrics").await.samples {
            if name == "phoenixmldb_shard_requests_total" {
                *requests.entry(labels[0].1.parse().unwrap()).or_default() += value as u64;
            }
        }
    }
    requests
}

pub(super) async fn documents_with_the_same_shard_key_share_a_shard(servers: &Servers) {
    let client = &servers.client;
    let at = servers.endpoints();

    for (path, words) in [
        ("order/customerId", "character 1: the path is relative"),
        ("/order[1]/customerId", "character 7: predicates are not allowed"),
        ("/o:order/id", "Q{namespace-uri}name"),
    ] {
        let (exit, error) = refused(&cli(&at, &["container", "create", "orders", "--shard-key-path", path]));
        assert_eq!(exit, 2, "{error}");
        assert!(error.contains(words) && error.contains("/order/customerId"), "{error}");
    }
    ok(&cli(&at, &["container", "create", "orders", "--shard-key-path", PATH])).clear();
    let again = ["container", "create", "orders", "--if-not-exists", "--shard-key-path"];
    ok(&cli(&at, &[&again[..], &[PATH]].concat())).clear();
    let (_, error) = refused(&cli(&at, &[&again[..], &["/order/@id"]].concat()));
    assert!(error.contains("exists"), "{error}");
    assert!(ok(&cli(&at, &["container", "info", "orders"])).contains("Shard key: /order/customerId\n"));

    // A hundred documents of one customer, and some of others.
    let mut shards = BTreeSet::new();
    for number in 0..100 {
        let name = format!("c123/{number:03}.xml");
        let put = client.put_document("orders", &name, order("C123", number)).await.unwrap().document.unwrap();
        shards.insert(put.shard);
        assert_eq!(client.locate("orders", &name).await.unwrap().shard, put.shard);
    }
    assert_eq!(shards.len(), 1, "{shards:?}");
    let shard = *shards.first().unwrap();
    for what in [&["locate", "orders", "c123/042.xml"][..], &["locate", "orders", "--shard-key", "C123"]] {
        let told = ok(&cli(&at, what));
        assert!(told.contains(&format!("Shard: {shard}\n")), "{told}");
    }
    for number in 0..40 {
        let name = format!("other/{number}.xml");
        let put = client.put_document("orders", &name, order(&format!("D{number}"), 1)).await.unwrap();
        shards.insert(put.document.unwrap().shard);
    }
    assert_eq!(shards.len(), SHARDS as usize, "{shards:?}");
    assert_eq!(client.get_container("orders").await.unwrap().documents, 140, "entries of the directory are none");

    // Documents are found by name alone, and by name and key. With a wrong key they are not found.
    let got = client.get_document("orders", "c123/007.xml", Consistency::Strong).await.unwrap();
    assert_eq!((&got.content[..], got.document.unwrap().shard), (order("C123", 7).as_bytes(), shard));
    let with = |key: &str| ReadOptions { shard_key: Some(key.to_owned()), ..ReadOptions::default() };
    let got = client.get_document_with("orders", "c123/007.xml", with("C123")).await.unwrap();
    assert_eq!(&got.content[..], order("C123", 7).as_bytes());
    let error = client.get_document_with("orders", "c123/007.xml", with("D1")).await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::DocumentNotFound);

    // Names are listed in order, each once.
    let page = client.list_documents("orders", "c123/", 0, "").await.unwrap();
    let names: Vec<_> = page.documents.iter().map(|info| info.name.clone()).collect();
    assert_eq!(names, (0..100).map(|number| format!("c123/{number:03}.xml")).collect::<Vec<_>>());

    // A query for one key asks one shard only, whether the query compares the key or an option names it.
    until("what the puts have locked is free", || async {
        client.list_transactions(false).await.unwrap().transactions.is_empty()
    })
    .await;
    let before = requests_by_shard(&at).await;
    for (query, expected) in [
        ("count(collection('orders')/order[customerId = 'C123'])", "100"),
        ("sum(for $o in collection('orders')/order where $o/customerId = 'C123' return xs:integer($o/total))", "4950"),
        (
            "for $o in collection('orders')/order where $o/customerId = 'D7' order by $o/total return string($o/customerId)",
            "D7",
        ),
    ] {
        let result = client.query(query).await.unwrap();
        assert_eq!(result.items[0].text, expected, "{query}");
        let summary = result.summary;
        assert_eq!((summary.shards_queried, summary.restricted_by.as_str()), (1, "shard_key"), "{query}");
    }
    let by_key = |key: &str, query| {
        let options = QueryOptions { shard_key: Some(key.to_owned()), ..QueryOptions::default() };
        client.query_with(query, Vec::new(), options)
    };
    let one = by_key("C123", "count(collection('orders')//order)").await.unwrap();
    assert_eq!((one.summary.shards_queried, one.summary.restricted_by.as_str()), (1, "shard_key"));
    assert_eq!(one.items[0].text, "100");
    let after = requests_by_shard(&at).await;
    let asked: BTreeSet<u32> = after.keys().copied().filter(|shard| after.get(shard) != before.get(shard)).collect();
    let d7 = client.locate_key("orders", "D7").await.unwrap().shard;
    assert_eq!(asked, BTreeSet::from([shard, d7]), "{before:?} {after:?}");
    let all = client.query("count(collection('orders')//order[customerId = 'C123'])").await.unwrap();
    assert_eq!((all.items[0].text.as_str(), all.summary.shards_queried), ("100", SHARDS), "orders could be nested");
    let error = by_key("C123", "collection('nowhere')//order").await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::ContainerNotFound, "{error}");
    a_restricted_update_replaces_no_document_of_another_key(client).await;
    let error = by_key("", "collection('orders')//order").await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::InvalidArgument, "{error}");
    let plan = ok(&cli(&at, &["query", "--explain", "collection('orders')/order[customerId = 'C123']"]));
    assert!(
        plan.contains("key C123") && plan.contains(&format!("shards_queried=1 of {SHARDS}, restricted_by=shard_key")),
        "{plan}"
    );

    // The node keeps the compiled query. Its shard still follows the variable, and the container that has the name now.
    let of_customer = async |container: &str, customer: &str| {
        let query = "declare variable $c external; count(collection()/order[customerId = $c])";
        let values = vec![TypedValue { value: customer.to_owned(), ..TypedValue::default() }];
        let options = QueryOptions { default_container: container.to_owned(), ..QueryOptions::default() };
        let result = client.query_with(query, vec![Variable { name: "c".to_owned(), values }], options).await.unwrap();
        (result.items[0].text.parse::<u32>().unwrap(), result.summary.shards_queried)
    };
    create(client, "again", PATH, &[]).await;
    for (container, customer, orders) in [("orders", "C123", 100), ("orders", "D7", 1), ("again", "D7", 0)].repeat(4) {
        assert_eq!(of_customer(container, customer).await, (orders, 1), "{customer} in {container}");
    }
    client.delete_container("again", false).await.unwrap();
    client.create_container("again", ContainerOptions::default(), false).await.unwrap();
    client.put_document("again", "o.xml", order("D7", 1)).await.unwrap();
    assert_eq!(of_customer("again", "D7").await, (1, SHARDS));

    // A document without a key or with two keys is refused. The error names document and path.
    for (xml, refusal) in [
        ("<order><total>1</total></order>", Code::ShardKeyMissing),
        ("<order><customerId/></order>", Code::ShardKeyMissing),
        ("<order><customerId>a</customerId><customerId>b</customerId></order>", Code::ShardKeyAmbiguous),
    ] {
        let (found, message) = code_and_message(&client.put_document("orders", "bad.xml", xml).await.unwrap_err());
        assert_eq!(found, refusal, "{message}");
        assert!(message.contains("orders/bad.xml") && message.contains(PATH), "{message}");
    }
    assert!(!client.document_exists("orders", "bad.xml").await.unwrap());

    // An updating query can change the key, but cannot remove it.
    let key = "doc('orders/other/7.xml')/order/customerId";
    client.execute(&format!("replace value of node {key} with 'C123'")).await.unwrap();
    let moved = client.get_document("orders", "other/7.xml", Consistency::Strong).await.unwrap();
    assert_eq!((&moved.content[..], moved.document.unwrap().shard), (order("C123", 1).as_bytes(), shard));
    let error = client.execute(&format!("delete node {key}")).await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::ShardKeyMissing, "{error}");
    assert_eq!(client.query("count(collection('orders'))").await.unwrap().items[0].text, "140");

    // A query in a transaction finds a document that the transaction has moved, and finds it once.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    txn.put("orders", "other/7.xml", order("D7", 777)).await.unwrap();
    let seen =
        txn.execute("count(collection('orders')), collection('orders')/order[total = 777]/customerId/string()").await;
    assert_eq!(Vec::from_iter(seen.unwrap().items.into_iter().map(|item| item.text)), ["140", "D7"]);
    txn.rollback().await.unwrap();
}

pub(super) async fn two_document_types_share_a_key_and_a_unique_index(servers: &Servers) {
    let (client, at) = (&servers.client, servers.endpoints());
    let run = |line: &str| ok(&cli(&at, &Vec::from_iter(line.split('|'))));
    run("container|create|billing|--namespace|b=urn:b|--shard-key-path|/*/b:Customer").clear();
    assert_eq!(run("index|create|billing|/*/b:ID|--unique"), "index /*/b:ID of billing is complete\n");
    assert!(run("container|info|billing").contains("Shard key: /*/b:Customer\nIndexes: /*/b:ID unique\n"));
    let put = async |root: &str, uri: &str, id: u32| {
        let text = format!(
            "<{root} xmlns='urn:{root}' xmlns:b='{uri}'><b:ID>{id}</b:ID><b:Customer>c{}</b:Customer></{root}>",
            id % 3
        );
        client.put_document("billing", &format!("{root}{id}"), text).await
    };
    for id in 0..9 {
        put(if id < 5 { "Invoice" } else { "CreditNote" }, "urn:b", id).await.unwrap();
    }
    assert_eq!(code_and_message(&put("CreditNote", "urn:b", 1).await.unwrap_err()).0, Code::UniqueViolation);
    let (code, message) = code_and_message(&put("Invoice", "urn:other", 20).await.unwrap_err());
    assert!(code == Code::ShardKeyMissing && message.contains(r#"in the namespace "urn:other""#), "{message}");

    for (root, count) in [("*", "3"), ("Q{urn:Invoice}Invoice", "2")] {
        let result = client.query(&format!("count(collection('billing')/{root}[b:Customer = 'c1'])")).await.unwrap();
        assert_eq!((&*result.items[0].text, result.summary.shards_queried), (count, 1), "{root}");
    }
    assert_eq!(run("query|--shard-key|c1|sum(collection('billing')//b:ID)"), "12\n");
    let names = run("container|describe|billing|--view|names|--path|/*/b:ID");
    assert!(names.starts_with("9 documents, 1 element name\n") && names.contains("\nb:ID "), "{names}");
    run(r#"query|replace value of node doc("billing/Invoice1")/*/b:ID with 77"#).clear();
    let diff = run("diff|billing|Invoice1");
    let changed = |mark: char, text: &str| diff.lines().any(|line| line.starts_with(mark) && line.contains(text));
    assert!(changed('-', ">1</b:ID>") && changed('+', ">77</b:ID>"), "{diff}");

    run("index|create|billing|(b:Customer, b:ID)").clear();
    run("index|drop|billing|b:Customer+b:ID").clear();
    run("index|drop|billing|/*/b:ID").clear();
    assert_eq!(run("index|ls|billing"), "no indexes\n");
}

async fn a_restricted_update_replaces_no_document_of_another_key(client: &Client) {
    let keyed = ContainerOptions { shard_key_path: "/a/@k".into(), ..ContainerOptions::default() };
    client.create_container("accounts", keyed, false).await.unwrap();
    let with = |key: &str| QueryOptions { shard_key: Some(key.to_owned()), ..QueryOptions::default() };
    let put = |key: &str| format!("dbxml:put('accounts/a.xml', <a k='{key}'/>)");
    let stored = async || client.query("string(doc('accounts/a.xml')/a/@k)").await.unwrap().items[0].text.clone();
    client.execute_with(&put("one"), Vec::new(), with("one")).await.unwrap();
    let error = client.execute_with(&put("two"), Vec::new(), with("two")).await.unwrap_err();
    assert_eq!((error.code(), stored().await.as_str()), (Some(Code::DocumentExists), "one"));

    let twice = client.begin(Default::default()).await.unwrap();
    for _ in 0..2 {
        twice.execute_with(&put("two"), Vec::new(), with("two")).await.unwrap();
    }
    assert_eq!(twice.commit().await.unwrap_err().code(), Some(Code::DocumentExists));

    let moving = client.begin(Default::default()).await.unwrap();
    moving.execute_with(&put("two"), Vec::new(), with("one")).await.unwrap();
    let error = moving.execute_with(&put("one"), Vec::new(), with("one")).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::DocumentExists));
    client.execute_with(&put("two"), Vec::new(), with("one")).await.unwrap();
    assert_eq!(stored().await, "two");
}
