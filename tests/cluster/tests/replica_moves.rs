//! The output and exit status of `remove-node`. The simulation tests how replicas move.

use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, formed, ok, refused, turn};
use phoenixmldb_local::LocalCluster;

#[tokio::test]
async fn several_nodes_leave_together_or_none_of_them() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::split(folder.path(), 1, 4, &[SMALL_CLUSTER, &["--replicas", "2"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();

    // That would leave one node for two replicas.
    let (code, error) = refused(&cli(&at, &["remove-node", "node1", "node2", "node3"]));
    assert!(code == 8 && error.contains("next: add a data node first: phoenixmldb-cluster join"), "{error}");
    let seen = client.get_cluster().await.unwrap();
    assert!(seen.nodes.iter().all(|node| node.state != "draining"), "{:?}", seen.nodes);

    let removed = cli(&at[2..], &["remove-node", "node1", "node2", "--timeout", "60s"]);
    assert_eq!(ok(&removed), "node1 is removed\nnode2 is removed\n");
    let steps = String::from_utf8_lossy(&removed.stderr);
    assert!(steps.contains("node1: ") && steps.contains(" left"), "{steps}");
}
