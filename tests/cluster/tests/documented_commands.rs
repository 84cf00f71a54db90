//! The commands of the documentation, as they are printed there, on three hosts with their own addresses, names and
//! folders.
//!
//! The hosts are network namespaces and need root and `ip`. Where these are missing, the tests are skipped with a
//! message.

use phoenixmldb_cluster_tests::hosts::Hosts;
use phoenixmldb_cluster_tests::{documented_status, left_to_ci, skipped, turn, until};
use std::path::Path;

/// The first block of the documentation, for the first node.
const INIT: &str = "phoenixmldb-cluster init \\
    --node-id node1 \\
    --cluster-id my-cluster \\
    --peers node2:5433,node3:5433";

/// The second block, for another node.
const JOIN: &str = "phoenixmldb-cluster join \\
    --node-id node2 \\
    --cluster-id my-cluster \\
    --bootstrap-peer node1:5433";

/// The third block, which starts a server.
const SERVER: &str = "phoenixmldb-server \\
    --cluster \\
    --node-id node1 \\
    --data /data/node1 \\
    --port 5432 \\
    --raft-port 5433";

/// The third block for a node. The environment sets election timeouts that a busy machine does not reach.
fn server(n: u32) -> String {
    format!("env PHOENIXMLDB_RAFT_PROFILE=wan {}", SERVER.replace("node1", &format!("node{n}")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_documented_commands_form_the_documented_cluster() {
    if left_to_ci("root, for network namespaces") {
        return;
    }
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(3) else {
        skipped("network namespaces cannot be made here (needs root and ip)");
        return;
    };
    let (code, out, error) = hosts.run(1, INIT);
    assert_eq!(code, 0, "{error}");
    assert!(out.contains("phoenixmldb-server --cluster --node-id node1 --data /data/node1"), "{out}");
    let (code, _, error) = hosts.run(1, INIT);
    assert_eq!(code, 1);
    assert!(error.contains("already initialized (cluster my-cluster"), "{error}");
    for n in [2, 3] {
        let (code, _, error) = hosts.run(n, &JOIN.replace("node2", &format!("node{n}")));
        assert_eq!(code, 0, "{error}");
    }
    // Nodes may start in any order.
    hosts.start(3, &server(3));
    hosts.start(1, &server(1));
    until("a node that waits says for whom", || async {
        hosts.run(1, "phoenixmldb-cluster status").1.contains("Cluster: my-cluster (forming, 2/3, waiting for node2)")
    })
    .await;
    hosts.start(2, &server(2));
    let status = hosts.healthy().await;
    assert_eq!(status, documented_status("my-cluster", &status));
    let (code, metrics, error) = hosts.run(3, "curl -s http://node1:5432/cluster/metrics");
    assert_eq!(code, 0, "{error}");
    assert!(metrics.contains("phoenixmldb_node_up{node=\"node3\"} 1"), "{metrics}");

    let (code, _, error) = hosts.run(2, "phoenixmldb-cluster container create orders");
    assert_eq!(code, 0, "{error}");
    let (code, _, error) = hosts.run(1, "echo '<a>1</a>' | phoenixmldb-cluster --endpoint node3:5432 put orders a.xml");
    assert_eq!(code, 0, "{error}");
    assert_eq!(hosts.run(2, "phoenixmldb-cluster get orders a.xml").1, "<a>1</a>\n");

    // After an election node2 may lead already, and the command would have nothing to transfer.
    let to = if hosts.healthy().await.contains("Leader: node2\n") { "node3" } else { "node2" };
    let (code, out, error) = hosts.run(1, &format!("phoenixmldb-cluster transfer-leadership --to {to}"));
    assert_eq!((code, out), (0, format!("Leader: {to}\n")), "{error}");
}

/// The configuration file of the documentation.
fn documented_file() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../dataplane/server/tests/files/page.json");
    path.canonicalize().unwrap().display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_documented_file_equals_the_documented_flags() {
    if left_to_ci("root, for network namespaces") {
        return;
    }
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(3) else {
        skipped("network namespaces cannot be made here (needs root and ip)");
        return;
    };
    hosts.start(1, &format!("phoenixmldb-server --config {} --data /data/node1", documented_file()));
    for (n, peers) in [(2, "10.0.0.1:5433,10.0.0.3:5433"), (3, "10.0.0.1:5433,10.0.0.2:5433")] {
        hosts.start(n, &format!("phoenixmldb-server --cluster --node-id node{n} --peers {peers}"));
    }
    let status = hosts.healthy().await;
    assert_eq!(status, documented_status("my-cluster", &status));
}
