//! Operators see the running queries of all nodes, and end them on all shards.

use phoenixmldb_client::v1::{ContainerOptions, RunningQuery};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, PublicError, TransactionOptions};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, on_two_shards, refused, stored, turn, until};
use phoenixmldb_local::LocalCluster;
use std::time::Duration;

/// Work for minutes, on the shards of the two documents.
const ON_SHARDS: &str = "for $d in collection('c')\nreturn sum(for $i in 1 to 1000000000 return $i mod 7)";
/// The same on the node that was asked.
const HERE: &str = "let $c := collection('c') return sum(for $i in 1 to 1000000000 return count($c) + $i mod 7)";
const UPDATING: &str = "let $sum := sum(for $i in 1 to 1000000000 return $i mod 7) \
                        return for $d in collection('c')/* return insert node <n>{$sum}</n> into $d";

/// A client that calls one node, and waits for ten minutes.
fn patient(node: &str) -> Client {
    let (nodes, request_timeout) = (vec![node.to_owned()], Duration::from_secs(600));
    Client::new(ClusterClientOptions { nodes, request_timeout, no_discovery: true, ..Default::default() }).unwrap()
}

/// The only running query, as this client's node lists it.
async fn only_query(client: &Client) -> RunningQuery {
    until("the query is listed", || async { client.list_queries().await.unwrap().queries.len() == 1 }).await;
    let mut listed = client.list_queries().await.unwrap();
    assert_eq!(listed.missing_nodes, [""; 0]);
    listed.queries.pop().expect("it runs for minutes")
}

fn refusal(error: ClientError) -> PublicError {
    match error {
        ClientError::Refused { error, .. } => *error,
        other => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_query_is_seen_from_every_node_and_ended_on_all_shards() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "3"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let names = on_two_shards(&client, "c").await;
    for name in &names {
        client.put_document("c", name, "<d/>").await.unwrap();
    }
    let at = cluster.endpoints();
    let idle = || async {
        let mut running = 0.0;
        for node in &at {
            running += scrape(node, "/metrics").await.value("phoenixmldb_fragments_running", &[]).unwrap();
        }
        running == 0.0 && client.list_queries().await.unwrap().queries.is_empty()
    };

    // Asked of node1, listed by node2, ended through node3.
    let (first, second) = (patient(&at[0]), patient(&at[1]));
    for query in [ON_SHARDS, HERE] {
        let asks = tokio::spawn({
            let first = first.clone();
            async move { first.query(query).await }
        });
        let seen = only_query(&second).await;
        assert_eq!((seen.node.as_str(), seen.text.as_str(), seen.timeout_ms), ("node1", query, 600_000));
        assert!(seen.peer_address.starts_with("127.0.0.1:"), "{}", seen.peer_address);
        let table = ok(&cli(&at[1..2], &["queries"]));
        let row = table.lines().nth(1).unwrap();
        assert!(row.starts_with(&seen.id) && row.contains(&query[..20]), "{table}");
        assert_eq!(table.lines().count(), 2, "a query takes one line: {table}");

        assert_eq!(ok(&cli(&at[2..], &["kill", &seen.id])), format!("{} canceled\n", seen.id));
        let told = refusal(asks.await.unwrap().unwrap_err());
        assert_eq!((told.code, told.message.as_str()), (Code::QueryKilled, "the query was killed by an operator"));
        assert!(told.help.contains("contact the cluster operator"), "{}", told.help);
        until("the shards have stopped", idle).await;
        // Repeating it is no error.
        ok(&cli(&at[2..], &["kill", &seen.id])).clear();
    }

    // The transaction of a query that was ended can go on, and the query has changed nothing.
    let txn = first.begin(TransactionOptions::default()).await.unwrap();
    txn.put("c", &names[0], "<d>1</d>").await.unwrap();
    let (ended, seen) = tokio::join!(txn.execute(UPDATING), async {
        let seen = only_query(&second).await;
        second.kill_query(&seen.id).await.unwrap();
        seen
    });
    assert_eq!(refusal(ended.unwrap_err()).code, Code::QueryKilled);
    assert_eq!(seen.transaction_id, txn.info().transaction_id);
    txn.commit().await.unwrap();
    assert_eq!(stored(&client, "c", &names[0]).await.unwrap(), "<d>1</d>");
    assert_eq!(stored(&client, "c", &names[1]).await.unwrap(), "<d/>");

    // A query that has ended by itself, and a node that is not there.
    let quick = tokio::spawn(async move { first.query("1 + 1").await });
    quick.await.unwrap().unwrap();
    for (id, code, why) in [
        ("1@node2", 1, "query 1@node2 is not running"),
        ("1@node9", 1, "query 1@node9 is not running"),
        ("17", 2, "is not a valid query ID"),
    ] {
        let (exit, text) = refused(&cli(&at, &["kill", id]));
        assert!(exit == code && text.contains(why), "{id}: {exit} {text}");
    }
    cluster.nodes[2].kill().unwrap();
    let (exit, text) = refused(&cli(&at[..1], &["kill", "1@node3"]));
    assert!(exit == 8 && text.contains("node3, the coordinator of query 1@node3, is not responding"), "{exit} {text}");
    assert_eq!(second.list_queries().await.unwrap().missing_nodes, ["node3"]);
}
