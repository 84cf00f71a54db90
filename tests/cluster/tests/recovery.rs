//! What can be done when most nodes are lost for good, or all of them.

use phoenixmldb_client::admin_v1::cluster_service_client::ClusterServiceClient;
use phoenixmldb_client::admin_v1::{GetTopologyRequest, Topology, WatchTopologyRequest};
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, client_without_retries, formed, http, ok, refused, turn, until, until_replicas_are_equal,
};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::Timestamp;
use std::time::Duration;
use tokio::time::timeout;

/// The first map that a node sends to a client that has one of this epoch already.
async fn first_map(node: &str, after_epoch: u64, incarnation: &str) -> Topology {
    let mut client = ClusterServiceClient::connect(format!("http://{node}")).await.unwrap();
    let request = WatchTopologyRequest { after_epoch, incarnation: incarnation.to_owned() };
    let mut maps = client.watch_topology(request).await.unwrap().into_inner();
    maps.message().await.unwrap().unwrap().topology.unwrap()
}

#[tokio::test]
async fn a_restored_node_gets_only_the_changes_from_its_peers() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    client.create_container("texts", ContainerOptions::default(), false).await.unwrap();
    let mut noise = 1_u64;
    for number in 0..20 {
        let values = (0..3_300).map(|_| {
            noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            format!("{noise:x}")
        });
        let text = format!("<t>{}</t>", values.collect::<String>());
        client.put_document("texts", &format!("{number}.xml"), text).await.unwrap();
    }
    let at = cluster.endpoints();
    let file = folder.path().join("backup.tar").display().to_string();
    let said = ok(&cli(&at, &["backup", "--to", &file]));
    assert!(said.starts_with("80 documents"), "{said}");
    write(&client, 2).await;
    drop(ok(&cli(&at, &["rm", "texts", "7.xml"])));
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
    let restored = cli(&at, &["restore-node", "node3", "--from", &file, "--timeout", "60s", "--json"]);
    let said = ok(&restored);
    let report: serde_json::Value = serde_json::from_str(&said).unwrap();
    let report = report.get("data").unwrap_or(&report);
    let from_backup = report["bytesFromBackup"].as_u64().unwrap();
    assert!(from_backup > 1_000_000, "{said} {}", String::from_utf8_lossy(&restored.stderr));
    assert!(report["bytesFromNodes"].as_u64().unwrap() < from_backup / 10, "{said}");
    until_replicas_are_equal(&at).await;
    // The leaders still have their whole logs, and must not have sent them after all.
    let page = http::get(&at[2], "/metrics").await.body;
    let logged = page.lines().find(|line| line.starts_with("phoenixmldb_raft_log_bytes_total")).unwrap();
    let logged: f64 = logged.rsplit(' ').next().unwrap().parse().unwrap();
    assert!(logged < from_backup as f64 / 10.0, "{logged}");
    check_documents(&client, 2).await;
    assert_eq!(ok(&cli(&at, &["query", "count(collection('texts'))"])), "19\n");

    // A node that is running with its disk is restored too, after a confirmation.
    let again = ["restore-node", "node3", "--from", &file, "--timeout", "60s", "--json"];
    let (code, error) = refused(&cli(&at, &again));
    assert!(code == 8 && error.contains("add --yes"), "{error}");
    write(&client, 3).await;
    let said = ok(&cli(&at, &[&again[..], &["--yes"]].concat()));
    let report: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert!(report["bytesFromBackup"].as_u64().unwrap() > 1_000_000, "{said}");
    until_replicas_are_equal(&at).await;
    check_documents(&client, 3).await;
}

#[tokio::test]
async fn what_is_left_of_a_lost_majority_goes_into_a_new_cluster() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| folder.path().join(name));
    [&old, &new].into_iter().for_each(|folder| std::fs::create_dir(folder).unwrap());
    let mut old = LocalCluster::combined(&old, 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut old).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let survivor = old.nodes[1].client.clone();
    let mut asked = ClusterServiceClient::connect(format!("http://{survivor}")).await.unwrap();
    let known = asked.get_topology(GetTopologyRequest {}).await.unwrap().into_inner().topology.unwrap();
    // The replicas on the survivor resolve a timestamp a moment later than those that lead.
    let at = [survivor.clone()];
    let written_ms = client.get_cluster().await.unwrap().taken_ms;
    let only_survivor = client_without_retries(at.to_vec());
    for number in 0..60 {
        until("the survivor has resolved the writes", || async {
            let found = only_survivor.get_document("orders", &format!("{number}.xml"), Consistency::Stale).await;
            let read = found.ok().and_then(|found| found.read);
            read.is_some_and(|read| read.node == "node2" && Timestamp(read.read_timestamp).ms() > written_ms)
        })
        .await;
    }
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
    old.nodes[1].stop().unwrap();
    old.nodes[1].start().unwrap();
    let again = format!("{file}.again");
    until("a survivor that has restarted gives the same backup", || async {
        cli(&at, &["backup", "--to", &again, "--stale", "--overwrite"]).stdout.starts_with(b"60 documents")
    })
    .await;

    let mut new = LocalCluster::split(&new, 1, 1, SMALL_CLUSTER).unwrap();
    let client = formed(&mut new).await;
    let said = ok(&cli(&new.endpoints(), &["restore", "--from", &file]));
    assert!(said.contains("60"), "{said}");
    check_documents(&client, 1).await;

    // A program that has a map of the old cluster does not wait until the new one has changed as often.
    let node = &new.endpoints()[0];
    let later = known.epoch + 100;
    let found = timeout(Duration::from_secs(60), first_map(node, later, &known.incarnation)).await.unwrap();
    assert!(found.incarnation != known.incarnation && found.epoch < later, "{found:?}");
    let newer = timeout(Duration::from_millis(500), first_map(node, later, &found.incarnation)).await;
    assert!(newer.is_err(), "a program that has a map of this cluster waits for a newer one");
}
