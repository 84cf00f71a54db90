//! Servers whose write-ahead log was deleted. The protocol is tested in the simulation.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, formed, healthy, http, ok, refused, small_single, stored, turn, until, until_replicas_are_equal,
};
use phoenixmldb_local::LocalCluster;
use std::path::Path;
use std::process::{Command, Output};

pub(crate) fn delete_logs(data: &Path) {
    let files = std::fs::read_dir(data.join("raftdb")).unwrap().map(|entry| entry.unwrap().path());
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "log")) {
        std::fs::remove_file(file).unwrap();
    }
}

fn admin(verb: &str, data: &Path) -> Output {
    Command::new(phoenixmldb_local::sibling("phoenixmldb-admin").unwrap()).arg(verb).arg(data).output().unwrap()
}

#[tokio::test]
async fn a_standalone_server_needs_its_log_until_the_loss_is_accepted() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("local");
    let (mut node, client) = small_single(folder.path()).await;
    ok(&cli(std::slice::from_ref(&node.client), &["container", "create", "c"])).clear();
    client.put_document("c", "flushed.xml", "<a/>").await.unwrap();
    node.stop().unwrap();
    assert_eq!(refused(&admin("accept-log-loss", &data)).0, 8, "nothing is lost yet");
    node.start().unwrap();
    healthy(&client).await;
    ok(&cli(std::slice::from_ref(&node.client), &["container", "create", "later"])).clear();
    client.put_document("later", "logged.xml", "<a/>").await.unwrap();
    node.kill().unwrap();
    delete_logs(&data);

    assert_eq!(refused(&admin("check", &data)).0, 5);
    for _attempt in 0..2 {
        node.start().unwrap();
        until("the server exits", || std::future::ready(node.ended().is_some())).await;
    }
    let log = std::fs::read_to_string(folder.path().join("local.log")).unwrap();
    assert!(log.contains("restore a backup") && log.contains("accept-log-loss"), "{log}");

    ok(&admin("accept-log-loss", &data)).clear();
    node.start().unwrap();
    healthy(&client).await;
    assert_eq!(stored(&client, "c", "flushed.xml").await.as_deref(), Some("<a/>"));
    client.put_document("later", "new.xml", "<b/>").await.unwrap();

    // A running server repairs its log. It also survives a record of `init` that a power failure has emptied.
    delete_logs(&data);
    let is_reported =
        || ok(&cli(std::slice::from_ref(&node.client), &["status"])).contains("write-ahead log was deleted");
    until("the loss is reported", || std::future::ready(is_reported())).await;
    node.kill().unwrap();
    std::fs::write(data.join("bootstrap.json"), "").unwrap();
    node.start().unwrap();
    healthy(&client).await;
    assert_eq!(stored(&client, "later", "new.xml").await.as_deref(), Some("<b/>"));
}

#[tokio::test]
async fn an_only_replica_keeps_what_was_moved_to_it_when_its_log_is_lost() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 2, &["--replicas", "1", "--shards", "2"]).unwrap();
    let client = formed(&mut cluster).await;
    ok(&cli(&cluster.endpoints(), &["container", "create", "c"])).clear();
    let names = Vec::from_iter((0..20).map(|number| format!("{number}.xml")));
    for name in &names {
        client.put_document("c", name, "<a/>").await.unwrap();
    }
    // This moves one shard and the timestamp oracle.
    let source = client.get_cluster().await.unwrap().clock_nodes.remove(0);
    let node = cluster.node(if source == "node1" { "node2" } else { "node1" }).unwrap();
    ok(&cli(std::slice::from_ref(&node.client), &["remove-node", &source])).clear();

    let data = folder.path().join(&node.name);
    node.kill().unwrap();
    delete_logs(&data);
    ok(&admin("accept-log-loss", &data)).clear();
    node.start().unwrap();
    until("every shard serves", || async { client.query("count(collection('c'))").await.is_ok() }).await;
    for name in &names {
        assert_eq!(stored(&client, "c", name).await.as_deref(), Some("<a/>"), "{name}");
    }
    client.put_document("c", "new.xml", "<b/>").await.unwrap();
}

#[tokio::test]
async fn a_node_without_its_log_catches_up_from_the_others() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    ok(&cli(&cluster.endpoints(), &["container", "create", "c"])).clear();
    client.put_document("c", "a.xml", "<a/>").await.unwrap();
    // The founder must not bootstrap the cluster again.
    let node = cluster.node("node1").unwrap();
    node.kill().unwrap();
    delete_logs(&folder.path().join("node1"));
    node.start().unwrap();
    http::until_ok(&node.client, "/ready?caught-up").await;
    until_replicas_are_equal(&cluster.endpoints()).await;
    cluster.node("node2").unwrap().kill().unwrap();
    client.put_document("c", "b.xml", "<b/>").await.unwrap();
    assert_eq!(stored(&client, "c", "a.xml").await.as_deref(), Some("<a/>"));
    let log = std::fs::read_to_string(folder.path().join("node1.log")).unwrap();
    assert!(log.contains("was deleted, cut short or damaged"), "{log}");
}
