//! Indexes are added to containers with documents, while clients write and nodes are restarted.

use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, ok, refused, single, small_single, turn, until};
use phoenixmldb_local::LocalCluster;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Documents that are there before the index. With more, the shards would get columns, which can answer in its place.
const OLD: u64 = 600;

/// Enough for a build to take a while, and for a search to deserve an automatic index.
const MANY: u64 = 3_000;

fn order(number: u64) -> String {
    format!("<order id='{number}'><total>{}</total><line><price>{number}</price></line></order>", number % 100)
}

async fn create_orders(client: &Client, count: u64) {
    create(client, "orders", "", &[]).await;
    load(client, "orders", (0..count).map(|number| document(format!("{number}.xml"), order(number)))).await;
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
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "4"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    create_orders(&client, OLD).await;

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
    let query = "count(collection('orders')//order[@id > 590 and @id < 600])";
    assert_eq!(client.query(query).await.unwrap().items[0].text, "9");
    let rebuilt = ok(&cli(&endpoints, &["index", "rebuild", "orders"]));
    assert_eq!(rebuilt, "index total of orders is complete\nindex numbers of orders is complete\n");
    assert_eq!(count(&client, 7).await.0, expected(7));
    assert_eq!(ok(&cli(&endpoints, &["index", "drop", "orders", "total"])), "");
    assert_eq!(count(&client, 7).await.0, expected(7));
    let (code, error) = refused(&cli(&endpoints, &["index", "drop", "orders", "total"]));
    assert!(code == 1 && error.contains("its indexes: numbers"), "{error}");

    // All replicas are equal, and a cluster that starts anew still has the index.
    let checked = ok(&cli(&endpoints, &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 4, "{checked}");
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
async fn repeated_searches_get_indexes_that_survive_a_restart() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single(folder.path()).await;
    create_orders(&client, MANY).await;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_build_that_was_cancelled_goes_on() {
    let _turn = turn().await;
    let servers = Servers::start(1, 16, &[]).await;
    let client = &servers.client;
    let endpoints = client.nodes();
    create_orders(client, MANY).await;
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
    assert_eq!(count(client, 7).await.0, MANY / 100);
    let rebuilt = ok(&cli(&endpoints, &["index", "rebuild", "orders"]));
    assert_eq!(rebuilt, "index total of orders is complete\n");
    assert_eq!(count(client, 7).await.0, MANY / 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_placement_namespaces_and_a_unique_index() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = small_single(folder.path()).await;
    let run = |line: &str| cli(std::slice::from_ref(&node.client), &Vec::from_iter(line.split('|')));
    _ = ok(&run("container|create|teams|--compact|--shard-key-path|/team/@id"));
    _ = ok(&run(
        "container|create|users|--colocate-with|teams|--shard-key-path|/u/@team|--namespace|m=urn:m|--index|mails: m:mail unique",
    ));
    let user = |mail: u64| format!("<u team='{}'><mail xmlns='urn:m'>{mail}</mail></u>", mail % 7);
    load(&client, "users", (0..300).map(|number| document(format!("{number}.xml"), user(number)))).await;

    let archive = folder.path().join("backup.tar");
    _ = ok(&run(&format!("backup|--to|{}", archive.display())));
    _ = ok(&run(&format!("restore|--from|{}|--container|users|--as|copy", archive.display())));
    let info = ok(&run("container|info|copy"));
    assert!(info.contains("Placement: compact") && info.contains("Co-located with: teams, users"), "{info}");
    let mut versions = BTreeSet::new();
    for number in 0..20 {
        let found = client.get_document("copy", &format!("{number}.xml"), Consistency::Strong).await.unwrap();
        versions.insert(found.document.unwrap().version);
    }
    assert!(versions.len() <= 3, "the documents are restored in batches");
    for container in ["users", "copy"] {
        let error = client.put_document(container, "new.xml", user(5)).await.unwrap_err();
        assert_eq!(error.code(), Some(phoenixmldb_client::Code::UniqueViolation), "{error}");
        client.put_document(container, "new.xml", user(300)).await.unwrap();
    }
    _ = ok(&run("check"));
}
