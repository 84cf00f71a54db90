//! Indexes are added to containers with documents, while clients write and nodes are restarted.

use crate::index_equivalence::answer;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::{NewDocument, PutOptions};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, ok, refused, single, turn, until};
use phoenixmldb_local::LocalCluster;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Documents that are there before the index.
const OLD: u64 = 3_000;

fn order(number: u64) -> String {
    format!("<order id='{number}'><total>{}</total><line><price>{number}</price></line></order>", number % 100)
}

async fn put_many(client: &Client, numbers: impl Iterator<Item = u64>) {
    let new = |number| NewDocument { name: format!("{number}.xml"), content: order(number).into(), metadata: None };
    let documents: Vec<NewDocument> = numbers.map(new).collect();
    for page in documents.chunks(500) {
        for answer in client.put_documents("orders", page.to_vec()).await.unwrap() {
            answer.unwrap();
        }
    }
}

/// The number of orders with a total, and how many documents were looked at for it.
async fn count(client: &Client, total: u64) -> (u64, u64) {
    let result = client.query(&format!("count(collection('orders')//order[total = {total}])")).await.unwrap();
    let looked_at = result.summary.shards.iter().map(|shard| shard.documents).sum();
    (result.items[0].text.parse().unwrap(), looked_at)
}

/// Puts new orders until `stop` is set, and returns how many there are.
async fn write(client: Client, stop: Arc<AtomicBool>) -> u64 {
    for number in OLD.. {
        if stop.load(Ordering::Relaxed) {
            return number;
        }
        client.put_document("orders", &format!("{number}.xml"), order(number)).await.unwrap();
    }
    unreachable!("the numbers do not end")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_is_built_while_clients_write_and_a_node_restarts() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    put_many(&client, 0..OLD).await;

    let stop = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn(write(client.clone(), stop.clone()));
    assert!(client.create_index("orders", "total", false).await.unwrap().created);
    cluster.node("node2").unwrap().kill().unwrap();
    cluster.node("node2").unwrap().start().unwrap();
    let endpoints = cluster.endpoints();
    let ended = ok(&cli(&endpoints, &["ops", "wait", "index-orders", "--timeout", "60s"]));
    assert_eq!(ended, "no index of orders is being built\n");
    stop.store(true, Ordering::Relaxed);
    let orders = writer.await.unwrap();
    healthy(&client).await;

    // A node uses the index once its own copy of the cluster map lists it as complete. Explaining runs no query.
    for endpoint in &endpoints {
        let explain = ["query", "--explain", "collection('orders')//order[total = 5]"];
        until(&format!("{endpoint} uses the index"), || async {
            ok(&cli(std::slice::from_ref(endpoint), &explain)).contains("total: uses index total")
        })
        .await;
    }

    let expected = |total: u64| (0..orders).filter(|number| number % 100 == total).count() as u64;
    for total in [7, 99, 100] {
        // Before any query has learned the values. Writes of a node that had not heard of the index are looked at as well.
        let (found, looked_at) = count(&client, total).await;
        assert_eq!(found, expected(total), "total {total}");
        assert!(looked_at < orders / 4, "{looked_at} of {orders} documents were looked at");
    }

    // An index of its own name over elements and attributes, built anew, and gone.
    let created = ok(&cli(&endpoints, &["index", "create", "orders", "numbers: price, @id"]));
    assert_eq!(created, "index numbers of orders is complete\n");
    let query = "count(collection('orders')//order[@id > 2990 and @id < 3000])";
    assert_eq!(client.query(query).await.unwrap().items[0].text, "9");
    let rebuilt = ok(&cli(&endpoints, &["index", "rebuild", "orders"]));
    assert_eq!(rebuilt, "index total of orders is complete\nindex numbers of orders is complete\n");
    assert_eq!(count(&client, 7).await.0, expected(7));
    assert_eq!(ok(&cli(&endpoints, &["index", "drop", "orders", "total"])), "");
    assert_eq!(count(&client, 7).await.0, expected(7));
    let (code, error) = refused(&cli(&endpoints, &["index", "drop", "orders", "total"]));
    assert!(code == 1 && error.contains("its indexes: numbers"), "{error}");

    // All copies are equal, and a cluster that starts anew still has the index.
    let checked = ok(&cli(&endpoints, &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
    cluster.stop().unwrap();
    cluster.start().unwrap();
    healthy(&client).await;
    until("the indexes are listed", || async {
        let listed = client.list_indexes("orders").await.unwrap_or_default();
        listed.iter().map(|index| (index.name.as_str(), index.state.as_str())).eq([("numbers", "complete")])
    })
    .await;
    assert_eq!(client.query(query).await.unwrap().items[0].text, "9");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_building_that_was_cancelled_goes_on() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    let endpoints = cluster.endpoints();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    put_many(&client, 0..OLD).await;
    client.create_index("orders", "total", false).await.unwrap();
    // A node whose cluster map is older lists no index yet.
    let is = async |state: &str| client.list_indexes("orders").await.unwrap().iter().any(|index| index.state == state);
    until("a build is listed as cancelled", || async {
        // An index becomes complete if all shards have built it before they learn of the cancellation.
        if is("complete").await {
            client.rebuild_indexes("orders", None).await.unwrap();
        }
        client.cancel_index_build("orders").await.unwrap();
        is("cancelled").await && ok(&cli(&endpoints, &["ops", "ls"])).contains("the build was canceled")
    })
    .await;
    assert_eq!(count(&client, 7).await.0, OLD / 100);
    let rebuilt = ok(&cli(&endpoints, &["index", "rebuild", "orders"]));
    assert_eq!(rebuilt, "index total of orders is complete\n");
    assert_eq!(count(&client, 7).await.0, OLD / 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_searches_get_indexes_that_survive_a_restart() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single(folder.path()).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    put_many(&client, 0..OLD).await;
    let endpoints = [node.client.clone()];
    let run = |args: &[&str]| tokio::task::block_in_place(|| ok(&cli(&endpoints, args)));
    let lookup = "collection('orders')/order[@id contains text '77'][line/price >= 0]/total/string()";
    let by_text = "count(collection('orders')/order[*:total/text() contains text '7'])";
    let complete = async || {
        let listed = client.list_all_indexes("orders", false).await.unwrap_or_default();
        let complete = listed.into_iter().filter(|index| index.state == "complete");
        complete.map(|index| index.definition).collect::<BTreeSet<String>>()
    };
    let expected = ["auto-id: order/@id as text", "auto-total: order/total as text"].map(str::to_owned);
    until("the selective conditions, and only they, have indexes", || async {
        client.query(lookup).await.unwrap();
        client.query("collection('orders')/order[@id = '78']").await.unwrap();
        client.query(by_text).await.unwrap();
        complete().await == expected.clone().into()
    })
    .await;
    assert!(run(&["index", "ls", "orders"]).contains("order/@id as text (automatic)"));
    assert!(run(&["index", "ls", "orders", "--json"]).contains("\"automatic\""));
    assert_eq!(client.list_indexes("orders").await.unwrap(), []);
    assert!(!run(&["container", "info", "orders", "--json"]).contains("auto-"), "backups copy these options");
    client.put_document("orders", "mixed.xml", "<order><total xmlns='u'>7<!---->1</total></order>").await.unwrap();

    node.kill().unwrap();
    node.start().unwrap();
    healthy(&client).await;
    for (query, result, documents) in [(lookup, "77", 1), (by_text, "31", 31)] {
        // Every search reads the last document until it is in a segment of the index.
        until("only the matches are read", || async {
            let found = client.query(query).await.unwrap();
            assert_eq!(found.items[0].text, result, "{query}");
            let looked_at: u64 = found.summary.shards.iter().map(|shard| shard.documents).sum();
            assert!(looked_at <= documents + 1, "{query} has read {looked_at} documents");
            looked_at == documents
        })
        .await;
    }

    let taken_over = client.create_index("orders", "order/@id as text", false).await.unwrap().index.unwrap();
    assert_eq!((taken_over.state.as_str(), taken_over.automatic), ("complete", false));
    run(&["index", "drop", "orders", "auto-total"]);
    // The dropped index would be back no later than another condition gets its first.
    let expected = ["order/@id as text", "auto-price: line/price as text"].map(str::to_owned);
    until("a new condition has an index, and the dropped one has none", || async {
        client.query(by_text).await.unwrap();
        client.query("collection('orders')/order[line/price contains text '5']").await.unwrap();
        complete().await == expected.clone().into()
    })
    .await;
}

/// Values of every kind, also some that are none of the type of their index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn typed_indexes_change_no_result_and_no_error() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single(folder.path()).await;
    for container in ["with", "without"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
        for number in 0..200_u64 {
            let day = 1 + number % 28;
            let (paid, zone) = (number % 3 == 0, ["", "Z", "+14:00", "-11:30"][number as usize % 4]);
            let order = format!(
                "<order paid='{paid}'><day>2026-05-{day:02}{zone}</day><at>2026-05-{day:02}T23:30:00{zone}</at>\
                 <line><price>{}</price></line><price>{number}</price></order>",
                number % 7
            );
            let status = ["new", "paid", "7"][number as usize % 3];
            let options = PutOptions {
                metadata: Some([("status".to_owned(), status.to_owned())].into()),
                ..PutOptions::default()
            };
            client.put_document_with(container, &format!("{number}.xml"), order, options).await.unwrap();
        }
        // Keeps its metadata.
        client.put_document(container, "3.xml", "<order><price>1000</price></order>").await.unwrap();
    }
    let endpoints = [node.client.clone()];
    for definition in [
        "day as date",
        "at as dateTime",
        "@paid as boolean",
        "prices: line/price as number",
        "/order/price as string",
        "metadata(status)",
    ] {
        let created = ok(&cli(&endpoints, &["index", "create", "with", definition]));
        assert!(created.ends_with("of with is complete\n"), "{created}");
    }
    let queries = [
        "count(collection('C')//order[day = xs:date('2026-05-07')])",
        "count(collection('C')//order[day < xs:date('2026-05-03Z')])",
        "count(collection('C')//order[xs:dateTime('2026-05-20T00:00:00-05:00') <= at])",
        "count(collection('C')//order[@paid = false()])",
        "for $o in collection('C')/order where $o/line/price > 5 return document-uri(root($o)) => replace('.*/', '')",
        "collection('C')/order[price = '1000']/price/string()",
        "count(collection('C')/order[dbxml:metadata('status') = 'paid'])",
        "count(collection('C')/order[dbxml:metadata('status') = 7])",
        "for $o in collection('C')/order[dbxml:metadata('status') = 'new'] order by $o/price return string($o/price)",
    ];
    for round in ["all values fit", "some do not"] {
        for query in queries {
            let (with, without) = (query.replace('C', "with"), query.replace('C', "without"));
            assert_eq!(answer(&client, &with).await.0, answer(&client, &without).await.0, "{query}, {round}");
        }
        for container in ["with", "without"] {
            let odd = "<order paid='perhaps'><day>7 May</day><at/><line><price>n/a</price></line></order>";
            client.put_document(container, "odd.xml", odd).await.unwrap();
        }
    }
    let listed = client.list_indexes_with_counts("with").await.unwrap();
    let unfit: Vec<_> = listed.iter().map(|index| (index.name.as_str(), index.unfit.unwrap())).collect();
    let expected = [("day", 1), ("at", 1), ("@paid", 1), ("prices", 1), ("/order/price", 0), ("metadata(status)", 0)];
    assert_eq!(unfit, expected);
    let (code, error) = refused(&cli(&endpoints, &["index", "create", "with", "price as money"]));
    assert!(code == 2 && error.contains("string, number, date, dateTime, boolean, text"), "{code} {error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_finds_metadata_that_a_document_has_inherited() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single(folder.path()).await;
    let keyed = ContainerOptions { shard_key_path: "/o/@key".to_owned(), ..ContainerOptions::default() };
    client.create_container("c", keyed, false).await.unwrap();
    let endpoints = [node.client.clone()];
    drop(ok(&cli(&endpoints, &["index", "create", "c", "metadata(case)"])));
    let case = |value: &str| PutOptions {
        metadata: Some([("case".to_owned(), value.to_owned())].into()),
        ..PutOptions::default()
    };
    for number in 0..8 {
        let name = format!("moved-{number}.xml");
        client.put_document_with("c", &name, "<o key='first'/>", case("moved")).await.unwrap();
        client.put_document("c", &name, format!("<o key='{number}'/>")).await.unwrap();
    }
    let txn = client.begin(Default::default()).await.unwrap();
    for name in ["put.xml", "updated.xml"] {
        txn.put_with("c", name, "<o key='first'/>", case("rewritten")).await.unwrap();
    }
    txn.put("c", "put.xml", "<o key='first'>again</o>").await.unwrap();
    txn.execute("insert node <note/> into doc('c/updated.xml')/o").await.unwrap();
    txn.commit().await.unwrap();
    for (value, expected) in [("moved", "8"), ("rewritten", "2")] {
        let query = format!("count(collection('c')/o[dbxml:metadata('case') = '{value}'])");
        let result = client.query(&query).await.unwrap();
        assert_eq!(result.items[0].text, expected, "{value}");
        assert!(result.summary.shards.iter().any(|shard| shard.found_by.contains("the index")), "{value}");
    }
}
