//! Shards are split while clients use them. The protocol is tested in simulation; these tests cover its wiring.

use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_cluster_tests::{
    PATIENT_TIMEOUTS, cli, formed, healthy, ok, refused, single_with, stored, turn, until,
};
use phoenixmldb_local::LocalCluster;
use std::collections::BTreeSet;

const DOCUMENTS: usize = 60;

fn order(customer: usize, note: &str) -> String {
    format!("<order><customer>{customer}</customer><note>{note}</note></order>")
}

async fn answers(client: &Client) -> Vec<String> {
    let query = "for $container in ('plain', 'keyed') return (count(collection($container))), \
                 count(collection('plain')/order[note contains text 'red']), \
                 count(collection('plain')/order[customer = '7']), \
                 count(collection('keyed')/order[customer = '7'])";
    client.query(query).await.unwrap().items.into_iter().map(|item| item.text).collect()
}

async fn shard_count(client: &Client) -> usize {
    client.get_cluster().await.unwrap().shards.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_carry_on_across_splits_and_a_restart() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::combined(folder.path(), 3, &[PATIENT_TIMEOUTS, &["--shards", "2"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();
    let indexes = vec!["customer".to_owned(), "note as text".to_owned()];
    let plain = ContainerOptions { indexes, ..ContainerOptions::default() };
    client.create_container("plain", plain, false).await.unwrap();
    let keyed = ContainerOptions { shard_key_path: "/order/customer".to_owned(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    for number in 0..DOCUMENTS {
        let text = order(number % 10, if number % 3 == 0 { "a red one" } else { "a blue one" });
        for container in ["plain", "keyed"] {
            client.put_document(container, &format!("{number}.xml"), text.clone()).await.unwrap();
        }
    }
    let old = client.put_document("plain", "1.xml", order(1, "old")).await.unwrap().document.unwrap();
    client.put_document("plain", "1.xml", order(1, "new")).await.unwrap();
    let expected = ["60", "60", "20", "6", "6"];
    assert_eq!(answers(&client).await, expected);

    let page = |page_token| ListOptions { page_size: 40, page_token, ..ListOptions::default() };
    let first_page = client.list_documents_with("plain", page(String::new())).await.unwrap();
    let open = client.begin(TransactionOptions::default()).await.unwrap();
    for number in [2, 4, 5, 8] {
        open.put("keyed", &format!("{number}.xml"), order(100 + number, "moved")).await.unwrap();
    }

    for (arguments, status, words) in [
        (&["split-shard", "9"][..], 2, "shard 9"),
        (&["split-shard", "0", "--into", "1"], 2, "2 to 16"),
        (&["split-shard", "--total", "1"], 2, "2 shards"),
    ] {
        let (exit, error) = refused(&cli(&at, arguments));
        assert!(exit == status && error.contains(words), "{arguments:?}: {exit}: {error}");
    }
    assert!(ok(&cli(&at, &["split-shard", "--total", "6", "--dry-run"])).contains("Shards: 2 -> 6"));
    assert_eq!(shard_count(&client).await, 2);
    assert!(ok(&cli(&at, &["split-shard", "--total", "6"])).contains("the cluster has 6 shards"));

    open.commit().await.unwrap();
    let last_page = client.list_documents_with("plain", page(first_page.next_page_token)).await.unwrap();
    let listed: BTreeSet<_> = first_page.documents.iter().chain(&last_page.documents).map(|it| &it.name).collect();
    assert_eq!((listed.len(), last_page.documents.len()), (DOCUMENTS, 20));
    let then = client.get_document_at("plain", "1.xml", old.version, Consistency::Strong).await.unwrap();
    assert_eq!(then.content, order(1, "old").as_bytes());
    assert_eq!(answers(&client).await, expected);

    cluster.nodes[2].kill().unwrap();
    let is_down = || async { cli(&at[..2], &["split-shard", "2", "--dry-run"]).status.code() == Some(8) };
    until("a split is refused while a replica is down", is_down).await;
    for node in &mut cluster.nodes[..2] {
        node.kill().unwrap();
    }
    cluster.start().unwrap();
    healthy(&client).await;
    assert_eq!(shard_count(&client).await, 6);
    assert_eq!(answers(&client).await, expected);
    assert_eq!(stored(&client, "keyed", "8.xml").await, Some(order(108, "moved")));
    ok(&cli(&at, &["check"])).clear();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_shard_splits_itself_unless_one_key_fills_it() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single_with(folder.path(), &["--shards", "1", "--max-shard-bytes", "1MB"]).await;
    let text = order(7, &"word ".repeat(20_000));
    client.create_container("plain", ContainerOptions::default(), false).await.unwrap();
    for number in 0..12 {
        client.put_document("plain", &format!("{number}.xml"), text.clone()).await.unwrap();
    }
    until("the shard is split", || async { shard_count(&client).await > 1 }).await;
    assert_eq!(client.get_container("plain").await.unwrap().documents, 12);

    let keyed = ContainerOptions { shard_key_path: "/order/customer".to_owned(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    for number in 0..30 {
        client.put_document("keyed", &format!("{number}.xml"), text.clone()).await.unwrap();
    }
    let is_reported = || async {
        let cluster = client.get_cluster().await.unwrap();
        cluster.operations.is_empty() && cluster.problems.iter().any(|problem| problem.kind == "shard-size")
    };
    until("the shard of the large key is reported", is_reported).await;
    assert_eq!(client.get_container("keyed").await.unwrap().documents, 30);
}
