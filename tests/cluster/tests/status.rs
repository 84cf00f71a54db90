//! `status` is right just after a node has stopped, and if no quorum is left.

use phoenixmldb_client::Client;
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, formed, healthy, http, ok, signal, turn, until};
use phoenixmldb_local::LocalCluster;
use std::collections::BTreeMap;
use std::path::Path;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_never_shows_an_absent_node_as_healthy() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    a_leader_without_quorum_shows_its_last_view_as_old(&cluster, &client).await;
    // The nodes that were paused may have been logged as down already.
    let log_bytes = |name: &str| std::fs::metadata(folder.path().join(format!("{name}.log"))).unwrap().len() as usize;
    let logged = BTreeMap::from_iter(cluster.nodes.iter().map(|node| (node.name.clone(), log_bytes(&node.name))));
    let stopped = a_node_that_was_just_stopped_is_not_healthy(&mut cluster, &client).await;
    dead_nodes_are_never_shown_as_healthy_without_quorum(folder.path(), &logged, &mut cluster, &client, &stopped).await;
}

/// Waits until a node knows that there is no control leader, and checks what it says then.
async fn check_view_when_cut_off(name: &str, address: &str) {
    let at = [address.to_owned()];
    until("the node says that its view is old", || async { ok(&cli(&at, &["status"])).contains(" old, no quorum)") })
        .await;
    let text = ok(&cli(&at, &["status"]));
    let mark = format!("Cluster: my-cluster (view from {name}, ");
    assert!(text.starts_with(&mark) && text.contains("\nLeader: none (no quorum for "), "{text}");
    assert!(text.contains(&format!("Attention: {name} sees no control leader")), "{text}");
    assert!(text.contains("  node1: ") && text.contains("  node3: "), "the last known view has all nodes: {text}");
    let json: serde_json::Value = serde_json::from_str(&ok(&cli(&at, &["status", "--json"]))).unwrap();
    assert_eq!((&json["quorum"], &json["leader"]), (&false.into(), &"".into()), "{json}");
    assert_eq!((&json["viewFrom"], &json["health"]), (&name.into(), &"unavailable".into()), "{json}");
    assert!(json["viewAgeMs"].as_u64().unwrap() > 0 && json["leaderlessMs"].as_u64().unwrap() > 3_000, "{json}");
    assert_eq!(json["nodes"].as_array().unwrap().len(), 3, "{json}");
    // The groups notice the loss one after the other, and until the last has, the page names single shards.
    until("load balancers are told that the node is cut off", || async {
        let page = http::get(address, "/ready").await;
        page.status == 503 && page.body.starts_with("cut off: no quorum of any group within reach")
    })
    .await;
}

/// A control leader that is cut off believes for a while that it still leads.
async fn a_leader_without_quorum_shows_its_last_view_as_old(cluster: &LocalCluster, client: &Client) {
    let name = client.get_cluster().await.unwrap().leader;
    let at = [cluster.nodes.iter().find(|node| node.name == name).unwrap().client.clone()];
    let others = Vec::from_iter(cluster.nodes.iter().filter(|node| node.name != name).map(|node| node.pid().unwrap()));
    // Stopped instead of killed: their ports accept connections, but nothing answers.
    signal("STOP", &others);
    check_view_when_cut_off(&name, &at[0]).await;
    signal("CONT", &others);
    healthy(client).await;
    until("the view is fresh again", || async {
        ok(&cli(&at, &["status"])).starts_with("Cluster: my-cluster\nLeader: node")
    })
    .await;
    http::until_ok(&at[0], "/ready").await;
}

/// A script that restarts one node after the other waits with `status`, so that must not answer from the heartbeats of a process
/// that has ended. Returns the name of the stopped node.
async fn a_node_that_was_just_stopped_is_not_healthy(cluster: &mut LocalCluster, client: &Client) -> String {
    let leader = client.get_cluster().await.unwrap().leader;
    let at = [cluster.node(&leader).unwrap().client.clone()];
    let follower = cluster.nodes.iter_mut().find(|node| node.name != leader).unwrap();
    follower.stop().unwrap();
    let asked = cli(&at, &["status", "--check"]);
    let text = String::from_utf8_lossy(&asked.stdout);
    // On a slow machine, the node may be down already.
    let shows = |state: &str| text.contains(&format!("  {}: {state} ", follower.name));
    assert!((shows("suspect") && text.contains("it was stopped")) || shows("down"), "{text}");
    assert!(!asked.status.success(), "{text}");
    follower.name.clone()
}

/// The node `first` is already gone, and the control leader follows it.
async fn dead_nodes_are_never_shown_as_healthy_without_quorum(
    folder: &Path,
    earlier_log_bytes: &BTreeMap<String, usize>,
    cluster: &mut LocalCluster,
    client: &Client,
    first: &str,
) {
    let second = client.get_cluster().await.unwrap().leader;
    let last = cluster.nodes.iter().find(|node| node.name != first && node.name != second).unwrap();
    let at = [last.client.clone()];
    let last = last.name.clone();
    let until_logged = async |node: &str, text: String| {
        let log = folder.join(format!("{node}.log"));
        let is_logged = || std::fs::read_to_string(&log).unwrap()[earlier_log_bytes[node]..].contains(&text);
        until(&format!("{node} logs {text}"), || async { is_logged() }).await;
    };
    for node in [&second, &last] {
        until_logged(node, format!("{first} is down: no heartbeat for ")).await;
    }
    cluster.node(&second).unwrap().kill().unwrap();
    for _ in 0..2 {
        let asked = cli(&at, &["status", "--check"]);
        let text = String::from_utf8_lossy(&asked.stdout).into_owned();
        assert!(text.starts_with(&format!("Cluster: my-cluster (view from {last}, ")), "{text}");
        assert!(text.contains("\nLeader: none ("), "{text}");
        assert!(
            text.contains(&format!("  {first}: down ")) && text.contains(&format!("  {second}: suspect ")),
            "{text}"
        );
        assert!(text.contains(&format!(", not responding to {last})\n")), "{text}");
        assert!(text.contains(&format!("  {last}: healthy (")), "{text}");
        assert!(text.contains("\nShards: 3 (3 unavailable)\n"), "{text}");
        assert_eq!(asked.status.code(), Some(5), "{text}");
    }
    check_view_when_cut_off(&last, &at[0]).await;
    cluster.start().unwrap();
    until_logged(&last, format!("{first} is back")).await;
}
