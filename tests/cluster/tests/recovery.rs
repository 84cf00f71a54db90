//! What can be done when most nodes are lost for good, or all of them.

use phoenixmldb_client::admin_v1::cluster_service_client::ClusterServiceClient;
use phoenixmldb_client::admin_v1::{GetTopologyRequest, Topology, WatchTopologyRequest};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, refused, turn, until};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::Timestamp;
use std::time::Duration;

/// The first map that a node sends to a client that has one of this epoch already. `None`: it waits for a newer one.
async fn first_map(node: &str, after_epoch: u64, incarnation: &str) -> Option<Topology> {
    let mut client = ClusterServiceClient::connect(format!("http://{node}")).await.unwrap();
    let request = WatchTopologyRequest { after_epoch, incarnation: incarnation.to_owned() };
    let mut maps = client.watch_topology(request).await.unwrap().into_inner();
    let next = tokio::time::timeout(Duration::from_secs(2), maps.message()).await.ok()?;
    next.unwrap().unwrap().topology
}

#[tokio::test]
async fn a_node_is_restored_with_a_backup_at_hand() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let at = cluster.endpoints();
    let file = folder.path().join("backup.tar").display().to_string();
    let said = ok(&cli(&at, &["backup", "--to", &file]));
    assert!(said.starts_with("60 documents"), "{said}");
    write(&client, 2).await;
    cluster.node("node3").unwrap().kill().unwrap();
    std::fs::remove_dir_all(folder.path().join("node3")).unwrap();

    // A wrong backup is found before the node is given up.
    let damaged = folder.path().join("damaged.tar").display().to_string();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes.truncate(bytes.len() / 2);
    std::fs::write(&damaged, bytes).unwrap();
    let (code, error) = refused(&cli(&at, &["restore-node", "node3", "--from", &damaged]));
    assert_eq!(code, 1, "{error}");
    assert!(client.get_cluster().await.unwrap().nodes.iter().all(|node| !node.name.contains("old")));

    cluster.node("node3").unwrap().start().unwrap();
    let said = ok(&cli(&at, &["restore-node", "node3", "--from", &file, "--timeout", "60s"]));
    assert!(said.starts_with("node3 is restored: 17 replicas (") && said.contains(&file), "{said}");
    check_documents(&client, 2).await;
}

#[tokio::test]
async fn what_is_left_of_a_lost_majority_goes_into_a_new_cluster() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| folder.path().join(name));
    [&old, &new].into_iter().for_each(|folder| std::fs::create_dir(folder).unwrap());
    let mut old = LocalCluster::combined(&old, 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut old).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let survivor = old.nodes[1].client.clone();
    let mut asked = ClusterServiceClient::connect(format!("http://{survivor}")).await.unwrap();
    let known = asked.get_topology(GetTopologyRequest {}).await.unwrap().into_inner().topology.unwrap();
    // The copies on the survivor resolve a timestamp a moment later than those that lead.
    let at = [survivor.clone()];
    let written_ms = client.get_cluster().await.unwrap().taken_ms;
    until("all documents are resolved everywhere", || async {
        let shards = client.get_cluster().await.unwrap().shards;
        shards.iter().all(|shard| Timestamp(shard.resolved_timestamp).ms() > written_ms + 3_000)
    })
    .await;
    for lost in ["node1", "node3"] {
        old.node(lost).unwrap().kill().unwrap();
    }

    let file = folder.path().join("rescue.tar").display().to_string();
    let (code, error) = refused(&cli(&at, &["backup", "--to", &file, "--timeout", "5s"]));
    // The cluster is not healthy, or its answer did not come in time.
    assert!([5, 7].contains(&code), "{code}: {error}");
    assert!(error.contains("next: ") && error.contains("--stale"), "{error}");
    let said = ok(&cli(&at, &["backup", "--to", &file, "--stale"]));
    assert!(said.starts_with("60 documents in 1 container backed up"), "{said}");

    let mut new = LocalCluster::split(&new, 1, 1, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut new).await;
    let said = ok(&cli(&new.endpoints(), &["restore", "--from", &file]));
    assert!(said.contains("60"), "{said}");
    check_documents(&client, 1).await;

    // A program that has a map of the old cluster does not wait until the new one has changed as often.
    let node = &new.endpoints()[0];
    let later = known.epoch + 100;
    let found = first_map(node, later, &known.incarnation).await.unwrap();
    assert!(found.incarnation != known.incarnation && found.epoch < later, "{found:?}");
    assert!(first_map(node, later, &found.incarnation).await.is_none());
}
