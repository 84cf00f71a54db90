//! One client's queries never block or fail the writes and queries of another client of the same node.

use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::query::QueryStream;
use phoenixmldb_client::v1::{Consistency, QueryOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, RetryPolicy};
use phoenixmldb_cluster_tests::{drill_size, turn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

/// Six shards for each of the three nodes to lead.
const SHARDS: u32 = 18;

/// A client of one node, with its own connection and without retries.
fn client_of(node: &str) -> Client {
    Client::new(ClusterClientOptions {
        nodes: vec![node.to_owned()],
        no_discovery: true,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        request_timeout: Duration::from_secs(300),
        ..ClusterClientOptions::default()
    })
    .unwrap()
}

/// A query whose client stops reading after the first result.
async fn start_and_pause_query(node: &str) -> Result<(Client, QueryStream), ClientError> {
    let reader = client_of(node);
    let strong = QueryOptions { consistency: Consistency::Strong.into(), ..QueryOptions::default() };
    let mut stream = reader.query_stream("for $a in collection('read')/a return $a", Vec::new(), strong).await?;
    stream.next().await?.expect("there are documents");
    Ok((reader, stream))
}

async fn paused_readers_do_not_block_writes(servers: &Servers) {
    for container in ["read", "written"] {
        create(&servers.client, container, "", &[]).await;
    }
    // Each shard has more results than the buffers on the way to a client hold.
    let text = format!("<a>{}</a>", "x".repeat(40_000));
    load(&servers.client, "read", (0..250).map(|number| document(format!("{number}.xml"), text.as_str()))).await;
    let node = &servers.cluster.nodes[0].client;
    let mut readers = Vec::new();
    for number in 0..40 {
        let begun = tokio::time::timeout(Duration::from_secs(60), start_and_pause_query(node)).await;
        readers.push(begun.unwrap_or_else(|_| panic!("query {number} does not begin")).unwrap());
    }
    let writer = client_of(node);
    for number in 0..60 {
        let name = format!("{number}.xml");
        let written = writer.put_document("written", &name, "<w/>");
        let written = tokio::time::timeout(Duration::from_secs(60), written).await;
        written.unwrap_or_else(|_| panic!("write {number} is not answered")).unwrap();
    }
    assert_eq!(writer.query("count(collection('written')/w)").await.unwrap().items[0].text, "60");
    // The paused queries go on where they were.
    let readers_per_resumed = readers.len() / drill_size(4, readers.len());
    for (_, stream) in readers.iter_mut().step_by(readers_per_resumed) {
        let mut rest = 0;
        while stream.next().await.unwrap().is_some() {
            rest += 1;
        }
        assert_eq!(rest, 249);
    }
}

async fn cancelled_queries_do_not_fail_others(servers: &Servers) {
    for container in ["read", "written"] {
        create(&servers.client, container, "", &[]).await;
    }
    load(&servers.client, "read", (0..100).map(|number| document(format!("{number}.xml"), "<a>1</a>"))).await;
    let (node, enough) = (servers.cluster.nodes[0].client.clone(), Arc::new(AtomicBool::new(false)));
    let mut others = JoinSet::new();
    for number in 0..4 {
        let (writer, enough) = (client_of(&node), enough.clone());
        others.spawn(async move {
            for count in 0.. {
                writer.put_document("written", &format!("{number}-{}.xml", count % 50), "<w/>").await.unwrap();
                if enough.load(Ordering::Relaxed) {
                    break;
                }
            }
        });
    }
    let (reader, stop) = (client_of(&node), enough.clone());
    others.spawn(async move {
        loop {
            let found = reader.query("for $a in collection('read')/a order by $a return $a").await.unwrap();
            assert_eq!(found.items.len(), 100);
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
    });
    let mut impatient = JoinSet::new();
    for _ in 0..8 {
        let client = client_of(&node);
        impatient.spawn(async move {
            for number in 0..drill_size(30, 100) as u64 {
                let query = client.query("for $a in collection('read')/a order by $a return $a");
                // The query is cancelled at any moment, from before its arrival to after its end.
                drop(tokio::time::timeout(Duration::from_millis(2 + number * 7 % 29), query).await);
            }
        });
    }
    impatient.join_all().await;
    enough.store(true, Ordering::Relaxed);
    others.join_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queries_of_one_client_neither_block_nor_fail_another() {
    let _turn = turn().await;
    let servers = &Servers::steady(SHARDS, &[]).await;
    servers.step(cancelled_queries_do_not_fail_others(servers)).await;
    servers.step(paused_readers_do_not_block_writes(servers)).await;
}
