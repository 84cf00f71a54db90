//! A node with an empty data directory says what to do, and `rebuild-node` brings it back. The simulation tests the rebuild.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, client, formed, healthy, http, ok, refused, turn, until};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;

#[tokio::test]
async fn an_emptied_node_needs_only_rebuild_node_with_or_without_peers() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let ports = free_ports(6).unwrap();
    let flags = [&["--cluster"], SMALL_CLUSTER].concat();
    let node = |n: usize| {
        let pair = (ports[n * 2 - 2], ports[n * 2 - 1]);
        LocalNode::new("phoenixmldb-server", &format!("node{n}"), folder.path(), pair, &flags).unwrap()
    };
    let mut cluster = LocalCluster { nodes: (1..=3).map(node).collect() };
    let peers: Vec<String> = cluster.nodes.iter().map(|node| node.peer.clone()).collect();
    let data = |name: &str| folder.path().join(name).display().to_string();
    let join = |name: &str, more: &[&str]| {
        cli(&[], &[&["join", "--node-id", name, "--bootstrap-peer", &peers[0], "--data", &data(name)], more].concat())
    };
    let ready = async |address: &str| match std::net::TcpStream::connect(address) {
        Ok(_) => http::get(address, "/ready").await.body,
        Err(_) => String::new(),
    };
    let others = peers[1..].join(",");
    ok(&cli(&[], &["init", "--node-id", "node1", "--cluster-id", "c", "--peers", &others, "--data", &data("node1")]))
        .clear();
    assert!(ok(&join("node2", &[])).contains("when it starts"));
    let at = cluster.endpoints();
    cluster.nodes[2].start().unwrap();
    until("node3 is waiting", || async { ready(&at[2]).await.starts_with("not initialised") }).await;
    let told = ok(&join("node3", &["--zone", "b"]));
    assert!(told.contains("its server is running") && !told.contains("phoenixmldb-server"), "{told}");
    let writer = formed(&mut cluster).await;
    writer.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&writer, 1).await;

    cluster.nodes[2].kill().unwrap();
    std::fs::remove_dir_all(data("node3")).unwrap();
    cluster.nodes[2].start().unwrap();
    let lost = "identity lost: run rebuild-node";
    until("node3 says what to do", || async { ready(&at[2]).await.starts_with(lost) }).await;
    until("so does status", || async {
        let status = String::from_utf8_lossy(&cli(&at[..2], &["status"]).stdout).into_owned();
        status.contains(lost) && status.contains("phoenixmldb-cluster rebuild-node node3")
    })
    .await;
    let (_, error) = refused(&join("node3", &[]));
    assert!(error.contains("phoenixmldb-cluster rebuild-node node3"), "{error}");
    assert!(!folder.path().join("node3/membership.json").exists(), "it joins only after rebuild-node");

    assert_eq!(ok(&cli(&at[..2], &["rebuild-node", "node3", "--timeout", "60s"])), "node3 is rebuilt\n");
    let reader = client(at.clone());
    healthy(&reader).await;
    until("node3 votes again, in its zone", || async {
        let nodes = reader.get_cluster().await.unwrap().nodes;
        nodes.iter().any(|node| node.name == "node3" && node.control_role != "data" && node.zone == "b")
    })
    .await;
    check_documents(&reader, 1).await;
    rebuild_node_brings_back_the_first_node(folder.path(), &mut cluster, &reader).await;
}

async fn rebuild_node_brings_back_the_first_node(folder: &Path, cluster: &mut LocalCluster, client: &Client) {
    let at = cluster.endpoints();
    let (code, error) = refused(&cli(&at, &["rebuild-node", "node2"]));
    assert_eq!(code, 8, "{error}");
    assert!(
        error.contains("node2 is still running with its disk")
            && error.contains("next: stop node2, empty its data directory"),
        "{error}"
    );
    let (code, error) = refused(&cli(&at, &["rebuild-node", "node9"]));
    assert_eq!(code, 1, "{error}");

    let others = format!("{},{}", cluster.nodes[1].peer, cluster.nodes[2].peer);
    let node = cluster.node("node1").unwrap();
    node.kill().unwrap();
    std::fs::remove_dir_all(folder.join("node1")).unwrap();
    // With these flags and no disk, it could take itself for the founder of a new cluster.
    node.add_args(&["--cluster-id", "c", "--peers", &others]);
    node.start().unwrap();
    let page = node.client.clone();
    until("the node says what to do", || async {
        let up = std::net::TcpStream::connect(&page).is_ok();
        up && http::get(&page, "/ready").await.body.contains("phoenixmldb-cluster rebuild-node node1")
    })
    .await;
    let begun = ok(&cli(&at, &["rebuild-node", "node1", "--no-wait"]));
    assert!(begun.ends_with(" replicas of node1\n"), "it is running already: {begun}");
    until("it has caught up", || async { http::get(&page, "/ready?caught-up").await.status == 200 }).await;
    let running = ok(&cli(&at, &["ops", "ls"]));
    assert!(!running.contains("rebuild-"), "it is caught up only after the rebuild: {running}");
    healthy(client).await;
}
