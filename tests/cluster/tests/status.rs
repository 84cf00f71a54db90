//! `status` is right even if the first node that it asks is cut off, and if no quorum is left.

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, skipped, turn, until};
use phoenixmldb_local::LocalCluster;

/// A host beside the nodes that reaches all of them.
const OPERATOR: u32 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_shows_the_majority_even_if_a_cut_off_node_is_asked() {
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(OPERATOR) else { return skipped("it needs root and network namespaces") };
    for node in 1..=3 {
        hosts.start(node, &format!("{} {}", server_command(node, 3), LONG_TIMEOUTS.join(" ")));
    }
    hosts.healthy().await;
    for other in [2, 3] {
        hosts.drop_packets(1, Some(other), 100);
        hosts.drop_packets(other, Some(1), 100);
    }
    let status = |nodes: &str, more: &str| {
        hosts.run(OPERATOR, &format!("phoenixmldb-cluster --endpoint {nodes} status {more} --timeout 20s"))
    };
    // Asked alone, the cut-off node returns its last view and says that it is old.
    until("node1 knows that it is cut off", || async { status("node1", "").1.contains(" old, no quorum)") }).await;
    let all = "node1,node2,node3";
    until("the others miss it", || async { status(all, "").1.contains("  node1: down ") }).await;
    for _ in 0..3 {
        let (code, text, error) = status(all, "--check");
        assert!(text.starts_with("Cluster: default\nLeader: node"), "{text}{error}");
        assert!(text.contains("\nShards: 16 (16 under-replicated: 2 of 3 copies)\n"), "{text}");
        assert_eq!(code, 5, "a node is missing: {text}{error}");
    }
    for node in 1..=3 {
        hosts.heal(node);
    }
    hosts.healthy().await;
    assert_eq!(status(all, "--check").0, 0);
}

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
