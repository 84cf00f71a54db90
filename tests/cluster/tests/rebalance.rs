//! The output and exit status of `rebalance`. The simulation tests how a cluster evens itself out.

use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, cli, formed, ok, refused, turn, until};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;

/// Starts a node that joins the cluster through its first member.
fn join(folder: &Path, cluster: &mut LocalCluster, name: &str) {
    let (ports, peer) = (free_ports(2).unwrap(), cluster.nodes[0].peer.clone());
    let data = folder.join(name).display().to_string();
    drop(ok(&cli(&[], &["join", "--node-id", name, "--bootstrap-peer", &peer, "--data", &data])));
    let args = [&["--cluster"], PATIENT_TIMEOUTS].concat();
    let mut node = LocalNode::new("phoenixmldb-server", name, folder, (ports[0], ports[1]), &args).unwrap();
    node.start().unwrap();
    cluster.nodes.push(node);
}

/// Replicas and leaders of each node.
fn load(cluster: &ClusterSnapshot) -> Vec<(u32, u32)> {
    cluster.nodes.iter().map(|node| (node.shard_copies, node.shard_leaders)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_plan_pause_and_begin_the_rebalancing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [PATIENT_TIMEOUTS, &["--shards", "4", "--rebalance-threshold", "50%"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &args).unwrap();
    let client = formed(&mut cluster).await;
    assert_eq!(ok(&cli(&cluster.endpoints(), &["rebalance"])), "already balanced\n");
    join(folder.path(), &mut cluster, "node4");
    let at = cluster.endpoints();
    let waits = "Shards: 4 (unbalanced 33%: the imbalance of 33.3% does not exceed the threshold of 50%)\n";
    until("node4 stays empty", || async { ok(&cli(&at, &["status"])).ends_with(waits) }).await;

    let advice = String::from_utf8(cli(&at, &["status"]).stderr).unwrap();
    assert!(advice.starts_with("4 shards cannot spread the load evenly over 4 data nodes"), "{advice}");
    assert!(advice.contains("phoenixmldb-cluster split-shard --total "), "{advice}");

    let epoch = client.get_cluster().await.unwrap().epoch;
    let plan = ok(&cli(&at, &["rebalance", "--dry-run"]));
    assert_eq!((plan.matches("  copy  ").count(), plan.lines().count()), (3, 6), "{plan}");
    assert!(plan.lines().last().unwrap().starts_with("Estimated time: about "), "{plan}");
    let why = ok(&cli(&at, &["rebalance", "--explain"]));
    assert!(
        why.starts_with(
            "Imbalance: replicas 33.3%, leaders 0%, bytes 0%, requests 0%; automatic rebalancing starts above 50%\n"
        ),
        "{why}"
    );
    assert!(why.contains("Blocked: the imbalance of 33.3% does not exceed the threshold of 50%\n"), "{why}");
    assert_eq!(ok(&cli(&at, &["rebalance", "--pause"])), "rebalancing is paused\n");
    assert!(
        ok(&cli(&at, &["status"])).ends_with("Shards: 4 (unbalanced 33%: rebalancing was paused by an operator)\n")
    );
    let (code, error) = refused(&cli(&at, &["rebalance"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.ends_with("next: phoenixmldb-cluster rebalance --resume\n"), "{error}");
    assert_eq!(ok(&cli(&at, &["rebalance", "--resume"])), "rebalancing is resumed\n");
    assert_eq!(client.get_cluster().await.unwrap().epoch, epoch, "nothing has moved");

    let done = ok(&cli(&at, &["rebalance", "--max-concurrent", "8", "--timeout", "60s"]));
    assert_eq!(done, "balanced after 4 steps\n");
    assert_eq!(load(&client.get_cluster().await.unwrap()), [(3, 1); 4]);

    assert!(ok(&cli(&at, &["status", "--wait", "balanced"])).ends_with("Shards: 4 (balanced)\n"));

    // Leaders stay where an operator has put them, until an operator asks for a rebalance.
    let led = ok(&cli(&at, &["transfer-leadership", "--to", "node2", "--shards"]));
    assert!(led.starts_with("node2 leads shards "), "{led}");
    let status = ok(&cli(&at, &["status"]));
    assert!(status.contains("%: an operator has pinned leaders for another "), "{status}");
    let plan = ok(&cli(&at, &["rebalance", "--dry-run"]));
    assert!(plan.contains("  leader  "), "{plan}");
    let done = ok(&cli(&at, &["rebalance", "--timeout", "60s"]));
    assert!(done.starts_with("balanced"), "{done}");
    assert_eq!(load(&client.get_cluster().await.unwrap()), [(3, 1); 4]);
}
