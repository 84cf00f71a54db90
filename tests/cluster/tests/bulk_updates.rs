//! A bulk update changes each selected document exactly once, whatever interrupts it.

use crate::shared::{document, load, step};
use phoenixmldb_client::v1::{BulkUpdate, ContainerOptions};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, cli_command, formed, http, ok, refused, signal, turn};
use phoenixmldb_local::LocalCluster;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

const DOCUMENTS: u64 = 600;

/// Selects half of the documents, and is not idempotent.
const INCREMENT: &str = "for $o in collection('c')/o[@even = 'true'] return replace value of node $o/@n with $o/@n + 1";

fn update(query: &str) -> BulkUpdate {
    BulkUpdate { query: query.to_owned(), ..BulkUpdate::default() }
}

async fn value(client: &Client, query: &str) -> String {
    client.query(query).await.unwrap().items.remove(0).text
}

async fn assert_increments(client: &Client, expected: u32) {
    let query =
        "string-join(for $even in ('true', 'false') return distinct-values(collection('c')/o[@even = $even]/@n), ' ')";
    assert_eq!(value(client, query).await, format!("{expected} 0"));
}

/// The status and the lines of a response.
async fn post(node: &str, parameters: &str, query: &str) -> (u16, Vec<Value>) {
    let request = http::request(node, &format!("POST /v1/bulk-update{parameters}"));
    let page = request.body("application/xquery", query).send().await;
    (page.status, page.body.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
}

async fn an_interrupted_command_is_resumed_on_another_node(client: &Client, at: &[String]) {
    let mut command = cli_command(&at[..1], &["query", "--bulk", "--json", "--batch-size", "1", INCREMENT]);
    let mut process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let mut lines = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let progress = lines.find(|line| line["batches"].as_u64() >= Some(3)).unwrap();
    let token = progress["token"].as_str().unwrap();
    signal("INT", &[process.id()]);
    let (status, told) = refused(&process.wait_with_output().unwrap());
    assert!(status == 130 && told.contains(&format!("--resume {token}")), "{status}: {told}");

    let other_query = INCREMENT.replace("+ 1", "+ 2");
    let (status, told) = refused(&cli(&at[1..2], &["query", "--bulk", "--resume", token, &other_query]));
    assert!(status == 2 && told.contains("belongs to another query"), "{status}: {told}");
    for node in at[1..].chunks(1) {
        assert_eq!(ok(&cli(node, &["query", "--bulk", "--resume", token, INCREMENT])), "300 documents changed\n");
    }
    assert_increments(client, 1).await;
}

async fn concurrent_runs_and_writers_lose_nothing(client: &Client) {
    let increment = update(INCREMENT);
    let token = client.prepare_bulk_update(&increment).await.unwrap().token;
    let run = |batch_size| client.run_bulk_update(&increment, &token, Some(batch_size), |_| {});
    let writes = async {
        for number in (0..DOCUMENTS).step_by(20) {
            Box::pin(client.execute(&format!("insert node <w/> into doc('c/{}')/o", 1_000 + number))).await.unwrap();
        }
    };
    let (first, second, ()) = tokio::join!(Box::pin(run(7)), Box::pin(run(11)), writes);
    assert_eq!([first.unwrap().documents_changed, second.unwrap().documents_changed], [DOCUMENTS / 2; 2]);
    assert_increments(client, 2).await;
    assert_eq!(value(client, "count(collection('c')/o/w)").await, "30");
}

async fn queries_that_depend_on_the_batches_change_nothing(node: &str) {
    for (query, reason) in [
        ("delete node (collection('c')/o)[1]/@n", "single loop"),
        ("for $o in collection('c')/o[@n < avg(collection('c')/o/@n)] return delete node $o/@n", "other documents"),
        ("for $o in collection('c')/o return delete node $o[doc(string-join(('c', 1000), '/'))]/@n", "other documents"),
        ("for $d in collection('c') return dbxml:move($d, document-uri($d) || '.old')", "only the document"),
    ] {
        let (_, lines) = post(node, "", query).await;
        let last = lines.last().unwrap();
        let problem = last.get("error").unwrap_or(last);
        assert!(problem["code"] == "INVALID_ARGUMENT" && problem["detail"].to_string().contains(reason), "{problem}");
    }
}

async fn a_failed_response_ends_with_its_token(client: &Client, node: &str) {
    let set = |n: &str| format!("replace value of node doc('c/1400')/o/@n with '{n}'");
    Box::pin(client.execute(&set("two"))).await.unwrap();
    let (status, lines) = post(node, "?batchSize=50", INCREMENT).await;
    let error = &lines.last().unwrap()["error"];
    assert!(status == 200 && error["code"] == "QUERY_DYNAMIC", "{lines:?}");
    Box::pin(client.execute(&set("2"))).await.unwrap();
    let (_, lines) = post(node, &format!("?token={}", error["metadata"]["token"].as_str().unwrap()), INCREMENT).await;
    assert!(lines[0]["progress"]["documentsChanged"].as_u64() > Some(0), "{lines:?}");
    assert_eq!(lines.last().unwrap()["summary"]["documentsChanged"], DOCUMENTS / 2);
    assert_increments(client, 3).await;
}

async fn an_update_outlives_its_coordinator(client: &Client, cluster: &mut LocalCluster) {
    let increment = update(INCREMENT);
    let token = client.prepare_bulk_update(&increment).await.unwrap().token;
    let (sender, mut batches) = tokio::sync::watch::channel(0);
    let run =
        client.run_bulk_update(&increment, &token, Some(3), |progress| sender.send_modify(|n| *n = progress.batches));
    let crash = async {
        batches.wait_for(|batches| *batches >= 3).await.unwrap();
        let running = client.list_queries().await.unwrap().queries.remove(0);
        cluster.node(&running.node).unwrap().kill().unwrap();
    };
    let (done, ()) = tokio::join!(Box::pin(run), Box::pin(crash));
    assert_eq!(done.unwrap().documents_changed, DOCUMENTS / 2);
    assert_increments(client, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bulk_update_changes_each_document_exactly_once() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let flags = [LONG_TIMEOUTS, &["--shards", "3", "--txn-max-bytes", "64KiB"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &flags).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let text = |number: u64| format!("<o even='{}' n='0'>{}</o>", number.is_multiple_of(2), "text ".repeat(100));
    load(&client, "c", (0..DOCUMENTS).map(|number| document((1_000 + number).to_string(), text(number)))).await;

    let error = Box::pin(client.execute(INCREMENT)).await.unwrap_err();
    assert!(error.code() == Some(Code::TooLarge) && format!("{error:?}").contains("query --bulk"), "{error:?}");
    step(an_interrupted_command_is_resumed_on_another_node(&client, &at)).await;
    step(concurrent_runs_and_writers_lose_nothing(&client)).await;
    step(queries_that_depend_on_the_batches_change_nothing(&at[0])).await;
    step(a_failed_response_ends_with_its_token(&client, &at[1])).await;
    step(an_update_outlives_its_coordinator(&client, &mut cluster)).await;

    let deleted = ok(&cli(&at, &["query", "--bulk", "delete nodes collection('c')/o[@even = 'false']/root()"]));
    assert_eq!(deleted, "300 documents changed\n");
    assert_eq!(value(&client, "count(collection('c'))").await, "300");
}
