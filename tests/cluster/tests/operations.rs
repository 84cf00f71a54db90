//! The output and exit status of `node drain` and `ops`. The simulation tests maintenance and removals under faults.

use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, cli, formed, ok, refused, turn, until};
use phoenixmldb_local::LocalCluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operations_are_listed_awaited_and_canceled() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::split(folder.path(), 1, 4, &[PATIENT_TIMEOUTS, &["--shards", "4"]].concat()).unwrap();
    formed(&mut cluster).await;
    let at = cluster.endpoints();
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));

    let drained = ok(&run(&["node", "drain", "node1", "--timeout", "60s"]));
    assert_eq!(drained, "node1 holds no leadership and can be stopped\n");
    until("status shows it", || async { ok(&run(&["status"])).contains("  node1: maintenance ") }).await;
    let (code, error) = refused(&run(&["node", "drain", "node2", "node3", "node4"]));
    assert!(code == 8 && error.contains("can lead"), "{code} {error}");
    let (code, error) = refused(&run(&["transfer-leadership", "--to", "node1", "--shards"]));
    assert!(code == 8 && error.contains("next: phoenixmldb-cluster node resume node1"), "{code} {error}");
    until("it is listed", || async { ok(&run(&["ops", "ls"])).contains("maintenance-node1  ready ") }).await;
    assert_eq!(ok(&run(&["ops", "cancel", "maintenance-node1"])), "node1 is back in service\n");
    let events = ok(&run(&["events"]));
    assert!(events.contains("(unverified) asked for: node drain node1; accepted"), "{events}");
    assert!(events.contains("asked for: node drain node2 node3 node4; refused: "), "{events}");

    // The replicas of node4 need each of the other nodes, so the removal cannot end while one of them is away.
    cluster.node("node2").unwrap().kill().unwrap();
    let begun = ok(&run(&["remove-node", "node4", "--no-wait"]));
    assert!(begun.starts_with("node4 will be removed after moving "), "{begun}");
    until("a wait that times out says why", || async {
        let (code, error) = refused(&run(&["ops", "wait", "remove-node4", "--timeout", "1s"]));
        assert_eq!(code, 7, "{error}");
        error.contains("node2 is not responding")
    })
    .await;
    cluster.node("node2").unwrap().start().unwrap();
    assert_eq!(ok(&run(&["ops", "wait", "remove-node4", "--timeout", "60s"])), "node4 is not a member\n");
    let (code, error) = refused(&run(&["ops", "cancel", "remove-node4"]));
    assert!(code == 1 && error.contains("remove-node4 is not running"), "{code} {error}");

    // The other nodes cannot stand in for one that never comes back.
    cluster.node("node3").unwrap().kill().unwrap();
    until("it is down", || async { ok(&run(&["status"])).contains("node3: down") }).await;
    ok(&run(&["rebuild-node", "node3", "--no-wait"])).clear();
    assert_eq!(refused(&run(&["ops", "wait", "rebuild-node3", "--timeout", "1s"])).0, 7);
}
