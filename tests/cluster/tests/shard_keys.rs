//! Containers with a shard key: documents with the same key share a shard, names are unique over all shards, and a
//! document whose key changes is always in exactly one place, even if nodes die.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the test prints figures

use phoenixmldb_client::documents::{PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Client, ClientError, Code, TransactionOptions};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, ok, refused, turn, until};
use phoenixmldb_local::LocalCluster;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const PATH: &str = "/order/customerId";

fn order(customer: &str, total: u64) -> String {
    format!("<order><customerId>{customer}</customerId><total>{total}</total></order>")
}

async fn create_keyed_container(client: &Client, container: &str) {
    let options = ContainerOptions { shard_key_path: PATH.to_owned(), ..ContainerOptions::default() };
    client.create_container(container, options, false).await.unwrap();
}

fn code_and_message(error: &ClientError) -> (Code, String) {
    match error {
        ClientError::Refused { error, .. } => (error.code, error.message.clone()),
        other => panic!("{other}"),
    }
}

/// A customer whose orders are on another shard than those of `customer`.
async fn customer_on_another_shard(client: &Client, container: &str, customer: &str) -> String {
    let shard = client.locate_key(container, customer).await.unwrap().shard;
    for number in 0.. {
        let other = format!("{customer}-{number}");
        if client.locate_key(container, &other).await.unwrap().shard != shard {
            return other;
        }
    }
    unreachable!("customers are spread over all shards")
}

async fn query_text(client: &Client, query: &str) -> String {
    let items = client.query(query).await.unwrap().items;
    items.into_iter().map(|item| item.text).collect::<Vec<_>>().join(" ")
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents_with_the_same_shard_key_share_a_shard() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();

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
    assert!(shards.len() > 5, "{shards:?}");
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
    assert!(one.items[0].text.parse::<u32>().unwrap() >= 100);
    let after = requests_by_shard(&at).await;
    let asked: BTreeSet<u32> = after.keys().copied().filter(|shard| after.get(shard) != before.get(shard)).collect();
    let d7 = client.locate_key("orders", "D7").await.unwrap().shard;
    assert_eq!(asked, BTreeSet::from([shard, d7]), "{before:?} {after:?}");
    let all = client.query("count(collection('orders')//order[customerId = 'C123'])").await.unwrap();
    assert_eq!((all.items[0].text.as_str(), all.summary.shards_queried), ("100", 16), "orders could be nested");
    let error = by_key("C123", "collection('nowhere')//order").await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::ContainerNotFound, "{error}");
    let error = by_key("", "collection('orders')//order").await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::InvalidArgument, "{error}");
    let plan = ok(&cli(&at, &["query", "--explain", "collection('orders')/order[customerId = 'C123']"]));
    assert!(plan.contains("key C123") && plan.contains("shards_queried=1 of 16, restricted_by=shard_key"), "{plan}");

    // The node keeps the compiled query. Its shard still follows the variable, and the container that has the name now.
    let of_customer = async |container: &str, customer: &str| {
        let query = "declare variable $c external; count(collection()/order[customerId = $c])";
        let values = vec![TypedValue { value: customer.to_owned(), ..TypedValue::default() }];
        let options = QueryOptions { default_container: container.to_owned(), ..QueryOptions::default() };
        let result = client.query_with(query, vec![Variable { name: "c".to_owned(), values }], options).await.unwrap();
        (result.items[0].text.parse::<u32>().unwrap(), result.summary.shards_queried)
    };
    create_keyed_container(&client, "again").await;
    for (container, customer, orders) in [("orders", "C123", 100), ("orders", "D7", 1), ("again", "D7", 0)].repeat(4) {
        assert_eq!(of_customer(container, customer).await, (orders, 1), "{customer} in {container}");
    }
    client.delete_container("again", false).await.unwrap();
    client.create_container("again", ContainerOptions::default(), false).await.unwrap();
    client.put_document("again", "o.xml", order("D7", 1)).await.unwrap();
    assert_eq!(of_customer("again", "D7").await, (1, 16));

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
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_shard_key_moves_the_document() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    create_keyed_container(&client, "orders").await;
    let other = customer_on_another_shard(&client, "orders", "C1").await;
    let (name, put) = ("o1.xml", |xml: String, options| client.put_document_with("orders", "o1.xml", xml, options));

    let first = put(order("C1", 1), PutOptions::default()).await.unwrap().document.unwrap();
    let second = put(order(&other, 2), PutOptions::default()).await.unwrap().document.unwrap();
    assert_ne!(first.shard, second.shard);
    assert_eq!(first.created_ms, second.created_ms, "it is the same document");
    let got = client.get_document("orders", name, Consistency::Strong).await.unwrap();
    assert_eq!(&got.content[..], order(&other, 2).as_bytes());
    let before = client.get_document_at("orders", name, first.version, Consistency::Strong).await.unwrap();
    assert_eq!(&before.content[..], order("C1", 1).as_bytes(), "as it was, where it was");
    assert_eq!(query_text(&client, "count(collection('orders'))").await, "1");
    assert_eq!(client.list_documents("orders", "", 0, "").await.unwrap().documents.len(), 1);

    // Conditions hold, whether the key stays or changes.
    let absent = PutOptions { no_overwrite: true, ..PutOptions::default() };
    let version = |version| PutOptions { if_version: Some(version), ..PutOptions::default() };
    for customer in ["C1", &other] {
        let (found, message) = code_and_message(&put(order(customer, 3), absent.clone()).await.unwrap_err());
        assert_eq!(found, Code::DocumentExists, "{message}");
        let (found, message) = code_and_message(&put(order(customer, 3), version(first.version)).await.unwrap_err());
        assert_eq!(found, Code::VersionConflict, "{message}");
    }
    let back = put(order("C1", 4), version(second.version)).await.unwrap().document.unwrap();
    let same = put(order("C1", 5), version(back.version)).await.unwrap().document.unwrap();
    assert_eq!(same.shard, first.shard);
    assert!(client.delete_document("orders", name, false).await.unwrap().deleted);
    assert!(!client.delete_document("orders", name, true).await.unwrap().deleted);
    let (found, _) = code_and_message(&client.delete_document("orders", name, false).await.unwrap_err());
    assert_eq!(found, Code::DocumentNotFound);
    assert!(!client.document_exists("orders", name).await.unwrap());
    put(order(&other, 6), absent).await.unwrap();

    // A transaction sees its own move at once. Others see it after the commit, and then all of it.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    txn.put("orders", name, order("C1", 7)).await.unwrap();
    txn.put("orders", "o2.xml", order("C2", 8)).await.unwrap();
    assert_eq!(&txn.get("orders", name).await.unwrap().content[..], order("C1", 7).as_bytes());
    let seen = txn.execute("for $o in collection('orders')/order return string($o/customerId)").await.unwrap();
    assert_eq!(seen.items.iter().map(|item| item.text.as_str()).collect::<Vec<_>>(), ["C1", "C2"]);
    assert_eq!(query_text(&client, "string(collection('orders')/order/customerId)").await, other);
    txn.commit().await.unwrap();
    assert_eq!(query_text(&client, "collection('orders')/order/customerId/string()").await, "C1 C2");
    assert_eq!(query_text(&client, "collection('orders')/order[customerId = 'C1']/total/string()").await, "7");

    // An updating query can change the key too.
    let update = format!("replace value of node doc('orders/o1.xml')/order/customerId with '{other}'");
    client.execute(&update).await.unwrap();
    let moved = client.get_document("orders", name, Consistency::Strong).await.unwrap();
    assert_eq!(&moved.content[..], order(&other, 7).as_bytes());
    assert_eq!(moved.document.unwrap().shard, second.shard);
    let error = client.execute("delete node doc('orders/o1.xml')/order/customerId").await.unwrap_err();
    assert_eq!(code_and_message(&error).0, Code::ShardKeyMissing, "{error}");
    assert_eq!(query_text(&client, "count(collection('orders'))").await, "2");

    // Two transactions move the same document. The first to commit wins.
    let (one, two) =
        (client.begin(TransactionOptions::default()).await, client.begin(TransactionOptions::default()).await);
    let (one, two) = (one.unwrap(), two.unwrap());
    one.put("orders", name, order("C3", 9)).await.unwrap();
    two.put("orders", name, order("C4", 9)).await.unwrap();
    one.commit().await.unwrap();
    assert_eq!(code_and_message(&two.commit().await.unwrap_err()).0, Code::TxnConflict);
    assert_eq!(query_text(&client, "collection('orders')/order/customerId/string()").await, "C3 C2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_stay_unique_while_documents_move_and_a_node_dies() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    create_keyed_container(&client, "orders").await;

    // Clients put the same new name with different keys at the same time. One document results, with the newest
    // version.
    for round in 0..10 {
        let name = format!("new/{round}.xml");
        let puts = (0..4).map(|writer| {
            let (client, name) = (client.clone(), name.clone());
            tokio::spawn(async move { client.put_document("orders", &name, order(&format!("W{writer}"), round)).await })
        });
        let mut versions = Vec::new();
        for put in puts.collect::<Vec<_>>() {
            versions.push(put.await.unwrap().unwrap().document.unwrap().version);
        }
        let got = client.get_document("orders", &name, Consistency::Strong).await.unwrap().document.unwrap();
        assert_eq!(Some(&got.version), versions.iter().max(), "{name}");
        let page = client.list_documents("orders", &name, 0, "").await.unwrap();
        assert_eq!(page.documents.len(), 1, "{name}: {:?}", page.documents);
    }

    // Clients change the keys of documents again and again, others read them by name, and a node dies.
    let names: Vec<String> = (0..3).map(|number| format!("moving/{number}.xml")).collect();
    for name in &names {
        client.put_document("orders", name, order("M0", 0)).await.unwrap();
    }
    let stop = Arc::new(AtomicBool::new(false));
    let movers: Vec<_> = names
        .iter()
        .cloned()
        .map(|name| {
            let (client, stop) = (client.clone(), stop.clone());
            tokio::spawn(async move {
                let mut moves = 0;
                while !stop.load(Ordering::Relaxed) {
                    moves += 1;
                    client.put_document("orders", &name, order(&format!("M{moves}"), moves)).await.unwrap();
                }
                moves
            })
        })
        .collect();
    let readers: Vec<_> = names
        .iter()
        .cloned()
        .map(|name| {
            let (client, stop) = (client.clone(), stop.clone());
            tokio::spawn(async move {
                let (mut newest, mut reads) = (0, 0);
                while !stop.load(Ordering::Relaxed) {
                    let got = client.get_document("orders", &name, Consistency::Strong).await.unwrap();
                    let version = got.document.unwrap().version;
                    assert!(version >= newest, "{name} went back");
                    newest = version;
                    let page = client.list_documents("orders", &name, 0, "").await.unwrap();
                    assert_eq!(page.documents.len(), 1, "{name}: {:?}", page.documents);
                    reads += 1;
                }
                reads
            })
        })
        .collect();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    cluster.nodes[1].kill().unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    stop.store(true, Ordering::Relaxed);
    for (name, mover) in names.iter().zip(movers) {
        let moves = mover.await.unwrap();
        let got = client.get_document("orders", name, Consistency::Strong).await.unwrap();
        assert_eq!(&got.content[..], order(&format!("M{moves}"), moves).as_bytes(), "{name}");
        println!("{name}: {moves} moves");
    }
    for reader in readers {
        println!("{} reads", reader.await.unwrap());
    }
    cluster.nodes[1].start().unwrap();
    healthy(&client).await;
    assert_eq!(query_text(&client, "count(collection('orders'))").await, "13");
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}
