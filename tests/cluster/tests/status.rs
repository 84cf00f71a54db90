//! `status` is right just after a node has stopped, and if no quorum is left.

use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, turn, until};
use phoenixmldb_local::LocalCluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_nodes_are_never_shown_as_healthy_without_quorum() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    cluster.nodes[0].kill().unwrap();
    // The log of every node says when another node went down.
    for node in ["node2", "node3"] {
        let log = folder.path().join(format!("{node}.log"));
        until(&format!("{node} logs that node1 is down"), || async {
            std::fs::read_to_string(&log).unwrap().contains("node1 is down: no heartbeat for ")
        })
        .await;
    }
    cluster.nodes[1].kill().unwrap();
    let last = [cluster.nodes[2].client.clone()];
    for _ in 0..4 {
        let asked = cli(&last, &["status", "--check"]);
        let text = String::from_utf8_lossy(&asked.stdout).into_owned();
        assert!(text.starts_with("Cluster: my-cluster (view from node3, "), "{text}");
        assert!(text.contains("\nLeader: none ("), "{text}");
        assert!(text.contains("  node1: down ") && text.contains("  node2: suspect "), "{text}");
        assert!(text.contains(", not responding to node3)\n") && text.contains("  node3: healthy ("), "{text}");
        assert!(text.contains("\nShards: 16 (16 unavailable)\n"), "{text}");
        assert_eq!(asked.status.code(), Some(5), "{text}");
    }
    cluster.start().unwrap();
    healthy(&client).await;
    until("node3 logs that node1 is back", || async {
        std::fs::read_to_string(folder.path().join("node3.log")).unwrap().contains("node1 is back")
    })
    .await;
}

/// A script that restarts one node after the other waits with `status`, so that must not answer from the heartbeats of a process that has
/// ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_just_stopped_is_not_healthy() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let leader = formed(&mut cluster).await.get_cluster().await.unwrap().leader;
    let at = [cluster.nodes.iter().find(|node| node.name == leader).unwrap().client.clone()];
    let follower = cluster.nodes.iter_mut().find(|node| node.name != leader).unwrap();
    follower.stop().unwrap();
    let asked = cli(&at, &["status", "--check"]);
    let text = String::from_utf8_lossy(&asked.stdout);
    assert!(text.contains(&format!("  {}: suspect ", follower.name)) && text.contains("it was stopped"), "{text}");
    assert!(!asked.status.success(), "{text}");
}
