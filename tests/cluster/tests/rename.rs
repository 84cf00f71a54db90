//! A renamed container keeps its documents, wherever they are placed, and its previous name can be reused.

use phoenixmldb_client::documents::{PutOptions, ReadOptions};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_cluster_tests::{cli, ok, single_with, stored, turn};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

const DOCUMENTS: usize = 20;

fn order(number: usize) -> String {
    format!("<order><customer>c{number}</customer></order>")
}

async fn assert_orders(client: &Client, container: &str) {
    for number in 0..DOCUMENTS {
        assert_eq!(stored(client, container, &format!("o{number}")).await, Some(order(number)), "{container}");
    }
    let query = format!("collection('{container}')[order/customer = 'c3'] ! string(document-uri(.))");
    let found = client.query(&query).await.unwrap();
    let uris: Vec<&str> = found.items.iter().map(|item| item.text.as_str()).collect();
    assert_eq!(uris, [format!("phoenixmldb:///{container}/o3")]);
}

/// The document is larger than what the node and the connection buffer, so blocks are fetched after the rename.
async fn a_download_outlasts_a_rename(client: &Client) {
    let mut content = vec![0_u8; 32 << 20];
    SmallRng::seed_from_u64(1).fill_bytes(&mut content);
    client.create_container("films", ContainerOptions::default(), false).await.unwrap();
    client.put_binary("films", "a.mp4", "video/mp4", content.clone(), PutOptions::default()).await.unwrap();
    let download = client.stream_document("films", "a.mp4", ReadOptions::default()).await.unwrap();
    client.rename_container("films", "videos").await.unwrap();
    client.create_container("films", ContainerOptions::default(), false).await.unwrap();
    assert!(download.whole().await.unwrap().content[..] == content[..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_swap_names_between_a_full_and_an_incremental_backup() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), &["--shards", "3"]).await;
    let at = [node.client.clone()];
    let [full, changes] = ["full.tar", "changes.tar"].map(|name| folder.path().join(name).display().to_string());
    for (name, path) in [("plain", ""), ("keyed", "/order/customer")] {
        let options = ContainerOptions { shard_key_path: path.to_owned(), ..ContainerOptions::default() };
        client.create_container(name, options, false).await.unwrap();
        for number in 0..DOCUMENTS {
            client.put_document(name, &format!("o{number}"), order(number)).await.unwrap();
        }
        assert_orders(&client, name).await;
    }
    drop(ok(&cli(&at, &["backup", "--to", &full])));
    for (name, new_name, code) in [
        ("none", "other", Code::ContainerNotFound),
        ("plain", "keyed", Code::ContainerExists),
        ("plain", "no name", Code::InvalidArgument),
        ("plain", "xquery-modules", Code::InvalidArgument),
        ("xquery-endpoints", "other", Code::InvalidArgument),
    ] {
        assert_eq!(client.rename_container(name, new_name).await.unwrap_err().code(), Some(code), "{new_name}");
    }

    let transaction = client.begin(TransactionOptions::default()).await.unwrap();
    transaction.put("plain", "pending", "<pending/>").await.unwrap();
    drop(ok(&cli(&at, &["container", "rename", "plain", "spare"])));
    assert_eq!(client.get_container("plain").await.unwrap_err().code(), Some(Code::ContainerNotFound));
    client.rename_container("keyed", "plain").await.unwrap();
    assert_eq!(client.rename_container("spare", "keyed").await.unwrap().name, "keyed");
    transaction.commit().await.unwrap();
    assert_eq!(client.original_container_name("keyed").await.unwrap(), "plain");
    drop(ok(&cli(&at, &["backup", "--to", &changes, "--since", &full])));

    let other_folder = tempfile::tempdir().unwrap();
    let (empty, restored) = single_with(other_folder.path(), &["--shards", "2"]).await;
    drop(ok(&cli(std::slice::from_ref(&empty.client), &["restore", "--from", &changes, "--base", &full])));
    for client in [&client, &restored] {
        assert_orders(client, "plain").await;
        assert_orders(client, "keyed").await;
        assert_eq!(stored(client, "keyed", "pending").await.as_deref(), Some("<pending/>"));
        assert_eq!(stored(client, "plain", "pending").await, None);
    }
    Box::pin(a_download_outlasts_a_rename(&client)).await;
}
