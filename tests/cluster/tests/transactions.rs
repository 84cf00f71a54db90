//! Transactions over four shards on three nodes: isolation, conflicts, limits, and the command line.

use crate::shared::{Servers, step};
use phoenixmldb_client::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_client::v1::{BeginTransactionRequest, Consistency, ContainerOptions, Isolation};
use phoenixmldb_client::{
    Client, ClientError, ClusterClientOptions, Code, RetryPolicy, Transaction, TransactionOptions,
};
use phoenixmldb_cluster_tests::{
    cli, client_without_retries, drill_size, ok, on_two_shards, refused, stored, turn, until,
};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::Timestamp;
use serde_json::Value;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The limit on the changes of one transaction. A long run has the default.
fn transaction_bytes_max() -> usize {
    drill_size(1, 64) << 20
}

fn refusal<T: std::fmt::Debug>(result: Result<T, ClientError>) -> phoenixmldb_client::ClientError {
    result.unwrap_err()
}

/// The code of a refusal, and one of its fields.
fn code<T: std::fmt::Debug>(result: Result<T, ClientError>, field: &str) -> (Code, String) {
    match refusal(result) {
        ClientError::Refused { error, .. } => (error.code, error.get(field).unwrap_or_default().to_owned()),
        other => panic!("{other}"),
    }
}

async fn text(txn: &Transaction, container: &str, name: &str) -> String {
    String::from_utf8(txn.get(container, name).await.unwrap().content.to_vec()).unwrap()
}

async fn begin(client: &Client, isolation: Isolation) -> Transaction {
    client.begin(TransactionOptions { isolation, ..TransactionOptions::default() }).await.unwrap()
}

async fn query_one(client: &Client, query: &str) -> String {
    let result = client.query(query).await.unwrap();
    assert_eq!(result.items.len(), 1, "{query}");
    result.items[0].text.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_keep_their_promises() {
    let _turn = turn().await;
    let servers = Servers::steady(4, &["--txn-max-bytes", &transaction_bytes_max().to_string()]).await;
    let client = &servers.client;
    let cluster = &servers.cluster;
    for container in ["orders", "inventory"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
    }
    step(begin_reports_start_and_deadline(client, cluster)).await;
    step(writes_are_seen_inside_at_once_and_outside_after_the_commit(client)).await;
    step(the_first_committer_wins(client)).await;
    step(a_serializable_read_of_a_missing_document_is_validated(client)).await;
    step(ends_and_limits(client, cluster)).await;
    step(updates_over_many_shards(client)).await;
    step(on_the_command_line(client, cluster)).await;
    step(deletions_and_rollbacks_on_the_command_line(client, cluster)).await;
    until("nothing is left behind", || async {
        let left = client.list_transactions(false).await.unwrap();
        left.transactions.iter().all(|info| info.locks == 0 && info.state == "open") && left.missing_nodes.is_empty()
    })
    .await;
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 4, "{checked}");
}

/// A 64-bit number in the JSON of the command line, which may be in quotes.
fn number(value: &Value) -> u64 {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or_else(|| panic!("{value} is no number"))
}

/// The answer to `begin` has the start timestamp and the deadline, both comparable with commit timestamps.
async fn begin_reports_start_and_deadline(client: &Client, cluster: &LocalCluster) {
    let put = || async { client.put_document("orders", "t.xml", "<t/>").await.unwrap().document.unwrap().version };
    let before = put().await;
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    let after = put().await;
    let info = txn.info();
    assert!((before..after).contains(&info.start_timestamp), "{before} {info:?} {after}");
    assert_eq!((info.isolation(), info.read_only, info.timeout_ms), (Isolation::Serializable, false, 60_000));
    assert_eq!(Timestamp(info.deadline_timestamp), Timestamp(info.start_timestamp).plus_ms(60_000));
    for (args, isolation, open_ms) in
        [(&[][..], "serializable", 60_000), (&["--isolation", "snapshot", "--open-for", "2m"], "snapshot", 120_000)]
    {
        let begun = ok(&cli(&cluster.endpoints(), &[&["txn", "begin", "--json"], args].concat()));
        let begun: Value = serde_json::from_str(&begun).unwrap();
        let [start, deadline] = ["startTimestamp", "deadlineTimestamp"].map(|name| Timestamp(number(&begun[name])));
        assert!(start > Timestamp(after), "{begun}");
        assert_eq!((begun["isolation"].as_str(), deadline), (Some(isolation), start.plus_ms(open_ms)), "{begun}");
    }
}

/// A transaction sees its own writes. Others see them after the commit, and then all of them.
async fn writes_are_seen_inside_at_once_and_outside_after_the_commit(client: &Client) {
    client.put_document("inventory", "i1.xml", "<item left='12'/>").await.unwrap();
    let txn = begin(client, Isolation::Snapshot).await;
    txn.put("orders", "o1.xml", "<order item='i1'/>").await.unwrap();
    txn.put("inventory", "i1.xml", "<item left='11'/>").await.unwrap();
    assert_eq!(text(&txn, "inventory", "i1.xml").await, "<item left=\"11\"/>");
    let counted = txn.execute("count(collection('orders')//order)").await.unwrap();
    assert_eq!(counted.items[0].text, "1");
    let left = txn.execute("string(doc('inventory/i1.xml')/item/@left)").await.unwrap();
    assert_eq!(left.items[0].text, "11");
    assert_eq!(stored(client, "orders", "o1.xml").await, None);
    assert_eq!(stored(client, "inventory", "i1.xml").await.unwrap(), "<item left=\"12\"/>");
    // An unknown container fails the call, and the transaction goes on.
    assert_eq!(code(txn.put("nowhere", "a.xml", "<a/>").await, "").0, Code::ContainerNotFound);
    // The transaction does not see what others commit in the meantime.
    client.put_document("orders", "o2.xml", "<order/>").await.unwrap();
    assert_eq!(txn.execute("count(collection('orders')//order)").await.unwrap().items[0].text, "1");
    let done = txn.commit().await.unwrap();
    assert_eq!(done.documents, 2);
    assert_eq!(stored(client, "inventory", "i1.xml").await.unwrap(), "<item left=\"11\"/>");
    let at =
        |timestamp| async move { client.get_document_at("orders", "o1.xml", timestamp, Consistency::Strong).await };
    assert!(at(done.commit_timestamp).await.is_ok());
    assert_eq!(code(at(done.commit_timestamp - 1).await, "").0, Code::DocumentNotFound);

    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    assert!(txn.delete("orders", "o1.xml", false).await.unwrap());
    assert_eq!(code(txn.get("orders", "o1.xml").await, "").0, Code::DocumentNotFound);
    assert_eq!(code(txn.delete("orders", "o1.xml", false).await, "").0, Code::DocumentNotFound);
    assert_eq!(txn.execute("count(collection('orders')//order)").await.unwrap().items[0].text, "1");
    txn.commit().await.unwrap();
    assert_eq!(stored(client, "orders", "o1.xml").await, None);
}

/// Of two transactions that change the same document, the first to commit wins. The other one fails as a whole, and its
/// error names the document and the winner.
async fn the_first_committer_wins(client: &Client) {
    client.put_document("orders", "c.xml", "<c/>").await.unwrap();
    let first = client.begin(TransactionOptions::default()).await.unwrap();
    let second = client.begin(TransactionOptions::default()).await.unwrap();
    let winner = first.id().to_owned();
    // First both write to several shards, further down to one.
    for (txn, value) in [(&first, 1), (&second, 2)] {
        txn.put("orders", "c.xml", format!("<c>{value}</c>")).await.unwrap();
        txn.put("inventory", &format!("c{value}.xml"), format!("<c>{value}</c>")).await.unwrap();
    }
    first.commit().await.unwrap();
    let lost = second.commit().await;
    assert_eq!(code(lost, "winner"), (Code::TxnConflict, winner.clone()));
    assert_eq!(stored(client, "inventory", "c2.xml").await, None);
    let late = client.begin(TransactionOptions::default()).await.unwrap();
    let early = client.begin(TransactionOptions::default()).await.unwrap();
    late.put("orders", "c.xml", "<c>3</c>").await.unwrap();
    early.put("orders", "c.xml", "<c>4</c>").await.unwrap();
    let winner = early.id().to_owned();
    early.commit().await.unwrap();
    let error = refusal(late.commit().await);
    assert!(error.to_string().contains("orders/c.xml") && error.to_string().contains(&winner), "{error}");
    assert_eq!(stored(client, "orders", "c.xml").await.unwrap(), "<c>4</c>");
    // A write on its own also wins, and has no transaction id to name.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    txn.put("orders", "c.xml", "<c>5</c>").await.unwrap();
    client.put_document("orders", "c.xml", "<c>6</c>").await.unwrap();
    assert_eq!(code(txn.commit().await, "winner"), (Code::TxnConflict, String::new()));
    // The client runs the closure again after a conflict.
    let rounds = &AtomicU64::new(0);
    client
        .transaction(|txn| async move {
            let seen = text(&txn, "orders", "c.xml").await;
            if rounds.fetch_add(1, Ordering::Relaxed) == 0 {
                client.put_document("orders", "c.xml", "<c>7</c>").await?;
            }
            txn.put("orders", "c.xml", format!("<w>{seen}</w>")).await
        })
        .await
        .unwrap();
    assert_eq!(stored(client, "orders", "c.xml").await.unwrap(), "<w><c>7</c></w>");
    assert_eq!(rounds.load(Ordering::Relaxed), 2);
}

/// A document that appears in the meantime is a conflict. The simulation tests write skew and lost updates.
async fn a_serializable_read_of_a_missing_document_is_validated(client: &Client) {
    let absent = begin(client, Isolation::Serializable).await;
    assert_eq!(code(absent.get("orders", "ghost.xml").await, "").0, Code::DocumentNotFound);
    absent.put("inventory", "seen.xml", "<no-ghost/>").await.unwrap();
    client.put_document("orders", "ghost.xml", "<ghost/>").await.unwrap();
    assert_eq!(code(absent.commit().await, "document"), (Code::TxnConflict, "ghost.xml".to_owned()));
}

/// How transactions end, and their limits.
async fn ends_and_limits(client: &Client, cluster: &LocalCluster) {
    // A dropped transaction is rolled back. Its own time limit is beyond that of the wait.
    let options = TransactionOptions { timeout: Some(Duration::from_secs(600)), ..TransactionOptions::default() };
    let dropped = client.begin(options).await.unwrap();
    dropped.put("orders", "dropped.xml", "<d/>").await.unwrap();
    let id = dropped.transaction_id().to_owned();
    drop(dropped);
    until("the rollback of a transaction that was dropped", || async {
        client.get_transaction(&id, false).await.is_ok_and(|info| info.state == "aborted")
    })
    .await;
    assert_eq!(code(client.resume(&id).commit().await, "").0, Code::TxnAborted);
    assert_eq!(stored(client, "orders", "dropped.xml").await, None);
    // A commit can be repeated and has the same answer, and any node can report it.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    let mut shards = Vec::new();
    let both = on_two_shards(client, "orders").await;
    for name in &both {
        txn.put("orders", name, "<a/>").await.unwrap();
        shards.push(client.locate("orders", name).await.unwrap().shard);
    }
    shards.sort_unstable();
    let (id, named) = (txn.id().to_owned(), txn.transaction_id().to_owned());
    let open = client.get_transaction(&named, false).await.unwrap();
    assert_eq!((open.state.as_str(), &open.shards), ("open", &shards));
    let done = txn.commit().await.unwrap();
    assert_eq!(client.resume(&named).commit().await.unwrap().commit_timestamp, done.commit_timestamp);
    assert_eq!(code(client.resume(&named).rollback().await, "").0, Code::Refused);
    assert_eq!(code(client.resume(&named).put("orders", "late.xml", "<l/>").await, "").0, Code::Refused);
    for node in &cluster.nodes {
        let told = client_without_retries(vec![node.client.clone()]).get_transaction(&id, false).await.unwrap();
        assert_eq!((told.state.as_str(), told.commit_timestamp), ("committed", done.commit_timestamp));
        assert_eq!(told.shards, shards);
    }
    assert_eq!(code(client.get_transaction("1", false).await, "").0, Code::TxnNotFound);
    assert_eq!(code(client.get_transaction("nonsense", false).await, "").0, Code::InvalidArgument);
    // A read-only transaction refuses writes at once.
    let options = TransactionOptions { read_only: true, ..TransactionOptions::default() };
    let reading = client.begin(options).await.unwrap();
    assert_eq!(text(&reading, "orders", &both[0]).await, "<a/>");
    assert_eq!(code(reading.put("orders", &both[0], "<b/>").await, "").0, Code::Refused);
    assert_eq!(code(reading.execute("delete node collection('orders')//a/@x").await, "").0, Code::Refused);
    assert_eq!(reading.commit().await.unwrap().documents, 0);
    // A transaction has a time limit.
    let options = TransactionOptions { timeout: Some(Duration::from_millis(50)), ..TransactionOptions::default() };
    let slow = client.begin(options).await.unwrap();
    slow.put("orders", "slow.xml", "<s/>").await.ok();
    until("its time is up", || async {
        let again = client.resume(slow.transaction_id()).put("orders", "slow.xml", "<s/>").await;
        again.is_err_and(|error| error.code() == Some(Code::TxnTimeout))
    })
    .await;
    assert_eq!(code(slow.commit().await, "").0, Code::TxnTimeout);
    assert_eq!(stored(client, "orders", "slow.xml").await, None);
    for timeout in [Duration::ZERO, Duration::from_secs(601)] {
        let options = TransactionOptions { timeout: Some(timeout), ..TransactionOptions::default() };
        assert_eq!(code(client.begin(options).await, "").0, Code::InvalidArgument);
    }
    // An unknown isolation is refused with the list of known ones.
    let mut raw = TransactionServiceClient::connect(format!("http://{}", cluster.nodes[0].client)).await.unwrap();
    let request = BeginTransactionRequest { isolation: 7, ..BeginTransactionRequest::default() };
    let status = raw.begin_transaction(request).await.unwrap_err();
    assert!(status.message().contains("snapshot or serializable"), "{status}");
    // A write that makes the transaction too large is refused. The earlier writes can still be committed.
    let large = client.begin(TransactionOptions::default()).await.unwrap();
    let content = format!("<l>{}</l>", "x".repeat(transaction_bytes_max() * 5 / 8));
    large.put("orders", "l1.xml", content.clone()).await.unwrap();
    assert_eq!(code(large.put("orders", "l2.xml", content).await, "").0, Code::TooLarge);
    large.put("orders", "l1.xml", "<l/>").await.unwrap();
    large.commit().await.unwrap();
    assert_eq!(stored(client, "orders", "l1.xml").await.unwrap(), "<l/>");
    assert_eq!(stored(client, "orders", "l2.xml").await, None);
}

/// An updating query changes documents on many shards in one transaction.
async fn updates_over_many_shards(client: &Client) {
    client.create_container("stock", ContainerOptions::default(), false).await.unwrap();
    for number in 0..40 {
        let text = format!("<item n='{number}'><left>{number}</left></item>");
        client.put_document("stock", &format!("{number:02}.xml"), text).await.unwrap();
    }
    let done = client
        .execute("for $i in collection('stock')/item[@n mod 2 = 0] return (insert node <seen/> into $i, replace value of node $i/left with $i/left + 100)")
        .await
        .unwrap();
    assert_eq!(done.summary.documents_changed, 20);
    assert_eq!(query_one(client, "count(collection('stock')/item/seen)").await, "20");
    let sum: u32 = (0..40).map(|n| if n % 2 == 0 { n + 100 } else { n }).sum();
    assert_eq!(query_one(client, "sum(collection('stock')/item/left)").await, sum.to_string());
    // Two paths to the same document lead to one change of it.
    client
        .execute(
            "let $a := doc('stock/01.xml')/item, $b := collection('stock')/item[@n = 1] return (insert node <a/> into $a, insert node <b/> into $b)",
        )
        .await
        .unwrap();
    let text = stored(client, "stock", "01.xml").await.unwrap();
    assert!(text.contains("<a/>") && text.contains("<b/>"), "{text}");
    // In a transaction, the update is seen before the commit, and a rollback undoes it.
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    let deleted = txn.execute("delete node collection('stock')/item/seen").await.unwrap();
    assert_eq!(deleted.summary.documents_changed, 20);
    assert_eq!(txn.execute("count(collection('stock')/item/seen)").await.unwrap().items[0].text, "0");
    txn.rollback().await.unwrap();
    assert_eq!(query_one(client, "count(collection('stock')/item/seen)").await, "20");
    // fn:put stores a document.
    let put = "fn:put(<made by='query'/>, 'stock/new.xml')";
    assert_eq!(client.execute(put).await.unwrap().summary.documents_changed, 1);
    assert_eq!(stored(client, "stock", "new.xml").await.unwrap(), "<made by=\"query\"/>");
    // An update that leaves no valid document is refused and changes nothing.
    let error = refusal(client.execute("delete node doc('stock/new.xml')/made").await);
    assert!(error.to_string().contains("stock/new.xml"), "{error}");
    assert!(stored(client, "stock", "new.xml").await.is_some());
    // The query service refuses updates outside a transaction, because a repeated call would update twice.
    assert_eq!(code(client.query("delete node doc('stock/new.xml')/made/@by").await, "xquery_code").1, "XUST0001");
    // Concurrent updates of one document: none is lost.
    client.put_document("stock", "counter.xml", "<n>0</n>").await.unwrap();
    let patient = RetryPolicy { max_retries: 40, retry_delay: Duration::from_millis(20), exponential_backoff: false };
    let many = ClusterClientOptions { retry_policy: patient, ..client.options().clone() };
    let many = Client::new(many).unwrap();
    let tasks: Vec<_> = (0..8)
        .map(|_| {
            let many = many.clone();
            tokio::spawn(async move {
                for _ in 0..5 {
                    let add = "replace value of node doc('stock/counter.xml')/n with doc('stock/counter.xml')/n + 1";
                    many.execute(add).await.unwrap();
                }
            })
        })
        .collect();
    for task in tasks {
        task.await.unwrap();
    }
    assert_eq!(stored(client, "stock", "counter.xml").await.unwrap(), "<n>40</n>");
}

/// The commands of a transaction, each sent to any node.
async fn on_the_command_line(client: &Client, cluster: &LocalCluster) {
    let at = cluster.endpoints();
    let id = ok(&cli(&at, &["-q", "txn", "begin", "--open-for", "2m"])).trim().to_owned();
    assert!(id.contains('@'), "{id}");
    let file = temporary_file("<order by='hand'/>");
    let path = file.path().to_str().unwrap();
    assert_eq!(ok(&cli(&at, &["txn", "put", &id, "orders", "hand.xml", path])), "");
    assert_eq!(ok(&cli(&at, &["txn", "get", &id, "orders", "hand.xml"])), "<order by=\"hand\"/>\n");
    assert_eq!(ok(&cli(&at, &["txn", "query", &id, "count(collection('orders')/order[@by = 'hand'])"])), "1\n");
    let listed = ok(&cli(&at, &["txn", "list"]));
    let short = id.split('@').next().unwrap();
    assert!(listed.lines().any(|line| line.starts_with(short) && line.contains(" open ")), "{listed}");
    let shown = ok(&cli(&at, &["txn", "show", &id]));
    let shard = client.locate("orders", "hand.xml").await.unwrap().shard;
    assert!(shown.contains("State: open\n") && shown.contains("Documents written: 1\n"), "{shown}");
    assert!(shown.contains(&format!("Shards: {shard}\n")), "{shown}");
    let committed = ok(&cli(&at, &["txn", "commit", &id, "--json"]));
    assert!(committed.contains("\"kind\":\"Commit\"") && committed.contains("\"documents\":1"), "{committed}");
    assert!(ok(&cli(&at, &["txn", "show", short])).contains("State: committed\n"));
    assert_eq!(stored(client, "orders", "hand.xml").await.unwrap(), "<order by=\"hand\"/>");

    let (first, second) = (begin(client, Isolation::Snapshot).await, begin(client, Isolation::Snapshot).await);
    let (lost, won) = (first.transaction_id().to_owned(), second.transaction_id().to_owned());
    for id in [&lost, &won] {
        assert_eq!(ok(&cli(&at, &["txn", "put", id, "orders", "hand.xml", path])), "");
    }
    assert!(ok(&cli(&at, &["txn", "commit", &won])).starts_with("committed at "));
    let (exit, why) = refused(&cli(&at, &["txn", "commit", &lost]));
    let winner = won.split('@').next().unwrap();
    assert_eq!((exit, why.lines().count()), (1, 3), "{why}");
    assert!(why.contains("orders/hand.xml") && why.contains(winner), "{why}");
    assert_eq!(refused(&cli(&at, &["txn", "begin", "--retry-of", "nonsense"])).0, 2);
    let aborted = ok(&cli(&at, &["-q", "txn", "begin", "--retry-of", &lost])).trim().to_owned();
    assert_eq!(aborted.split('@').nth(1), lost.split('@').nth(1), "a retry begins where its conflict is known");
    assert!(ok(&cli(&at, &["txn", "get", &aborted, "orders", "hand.xml", "--for-update"])).contains("hand"));
    assert_eq!(ok(&cli(&at, &["txn", "abort", aborted.split('@').next().unwrap()])), "rolled back\n");
    assert_eq!(refused(&cli(&at, &["txn", "commit", &aborted])).0, 1);
    assert_eq!(refused(&cli(&at, &["txn", "show", "1"])).0, 1);

    let output = cli(&at, &["query", "insert node <note/> into doc('orders/hand.xml')/order"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("1 document changed"), "{output:?}");
    assert_eq!(stored(client, "orders", "hand.xml").await.unwrap(), "<order by=\"hand\"><note/></order>");
}

/// Deleting a document in a transaction, and rolling back.
async fn deletions_and_rollbacks_on_the_command_line(client: &Client, cluster: &LocalCluster) {
    let at = cluster.endpoints();
    client.put_document("orders", "gone.xml", "<order/>").await.unwrap();
    let begin = || ok(&cli(&at, &["-q", "txn", "begin"])).trim().to_owned();
    let delete = |id: &str, more: &[&str]| cli(&at, &[&["txn", "delete", id, "orders", "gone.xml"], more].concat());
    for (end, told, is_there) in [("rollback", "rolled back\n", true), ("commit", "committed at ", false)] {
        let id = begin();
        assert_eq!(ok(&delete(&id, &[])), "");
        let (exit, why) = refused(&delete(&id, &[]));
        assert!(exit == 1 && why.contains("orders/gone.xml"), "{why}");
        let again = ok(&delete(&id, &["--if-exists", "--json"]));
        assert_eq!(serde_json::from_str::<Value>(&again).unwrap()["deleted"], false, "{again}");
        assert_eq!(refused(&cli(&at, &["txn", "get", &id, "orders", "gone.xml"])).0, 1);
        assert!(stored(client, "orders", "gone.xml").await.is_some(), "nobody else sees it yet");
        assert!(ok(&cli(&at, &["txn", end, &id])).starts_with(told));
        assert_eq!(stored(client, "orders", "gone.xml").await.is_some(), is_there, "{end}");
        let (_, why) = refused(&delete(&id, &[]));
        assert!(why.contains(id.split('@').next().unwrap()), "{why}");
    }
    let id = begin();
    for rolled_back in [true, false] {
        let told = ok(&cli(&at, &["txn", "rollback", &id, "--json"]));
        assert_eq!(serde_json::from_str::<Value>(&told).unwrap()["rolledBack"], rolled_back, "{told}");
    }
}

fn temporary_file(text: &str) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    file
}
