//! A cluster evens itself out: when a node joins, when an operator asks for it, and not against an operator's will.

use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ShardView};
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, refused, turn, until, within};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

/// Time for all moves of a small cluster on a slow machine.
const LIMIT: Duration = Duration::from_secs(180);

const DOCUMENTS: u32 = 40;

/// Starts a node that joins the cluster through its first member.
fn join(folder: &Path, cluster: &mut LocalCluster, name: &str) {
    let (ports, peer) = (free_ports(2).unwrap(), cluster.nodes[0].peer.clone());
    let data = folder.join(name).display().to_string();
    drop(ok(&cli(&[], &["join", "--node-id", name, "--bootstrap-peer", &peer, "--data", &data])));
    let args = [&["--cluster"], LONG_TIMEOUTS].concat();
    let mut node = LocalNode::new("phoenixmldb-server", name, folder, (ports[0], ports[1]), &args).unwrap();
    node.start().unwrap();
    cluster.nodes.push(node);
}

/// Copies and leaderships of each node.
fn load(cluster: &ClusterSnapshot) -> Vec<(u32, u32)> {
    cluster.nodes.iter().map(|node| (node.shard_copies, node.shard_leaders)).collect()
}

/// A replica that has just become a voter is "unknown" until the next heartbeat of its node, and counts as alive.
fn live_voters(shard: &ShardView) -> usize {
    shard.replicas.iter().filter(|copy| copy.role != "learner" && copy.state != "down").count()
}

/// Counts the votes of all shards ten times a second until `stop`. Returns the fewest that a shard had.
async fn fewest_votes(client: Client, stop: Arc<AtomicBool>) -> usize {
    let mut fewest = usize::MAX;
    while !stop.load(Ordering::Relaxed) {
        let seen = client.get_cluster().await.unwrap();
        fewest = fewest.min(seen.shards.iter().map(live_voters).min().unwrap());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    fewest
}

/// Writes all documents again and again until `stop`. `round` is the last round that was acknowledged as a whole.
async fn write(client: Client, round: Arc<AtomicU32>, stop: Arc<AtomicBool>) {
    while !stop.load(Ordering::Relaxed) {
        let next = round.load(Ordering::Relaxed) + 1;
        for number in 0..DOCUMENTS {
            client.put_document("orders", &format!("{number}.xml"), format!("<o>{next}</o>")).await.unwrap();
        }
        round.store(next, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fourth_node_gets_its_share_while_clients_write() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let at = cluster.endpoints();
    assert_eq!(ok(&cli(&at, &["rebalance"])), "already balanced\n");

    let (stop, round) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
    let writing = tokio::spawn(write(client.clone(), round.clone(), stop.clone()));
    let watching = tokio::spawn(fewest_votes(client.clone(), stop.clone()));
    join(folder.path(), &mut cluster, "node4");
    within(LIMIT, "node4 has its share", || async {
        let seen = client.get_cluster().await.unwrap();
        load(&seen) == [(12, 4); 4] && seen.balance.is_some_and(|balance| balance.balanced)
    })
    .await;
    stop.store(true, Ordering::Relaxed);
    writing.await.unwrap();
    assert_eq!(watching.await.unwrap(), 3, "copies of the shard that had the fewest");

    let last = round.load(Ordering::Relaxed);
    for number in 0..DOCUMENTS {
        let found = client.get_document("orders", &format!("{number}.xml"), Consistency::Strong).await.unwrap();
        assert_eq!(&found.content[..], format!("<o>{last}</o>").as_bytes(), "{number}.xml");
    }
    assert_eq!(ok(&cli(&at, &["check", "--shards"])).matches("3 equal").count(), 16);
    assert!(ok(&cli(&at, &["status", "--wait", "balanced"])).ends_with("Shards: 16 (balanced)\n"));
    let events = ok(&cli(&at, &["events"]));
    assert!(events.contains("rebalancing begins: one node has 16 replicas, another 0"), "{events}");
    assert!(events.contains("rebalancing ends"), "{events}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_plan_pause_and_begin_the_rebalancing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [LONG_TIMEOUTS, &["--rebalance-threshold", "50%"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &args).unwrap();
    let client = formed(&mut cluster).await;
    join(folder.path(), &mut cluster, "node4");
    let at = cluster.endpoints();
    let waits = "Shards: 16 (unbalanced 33%: the imbalance of 33.3% does not exceed the threshold of 50%)\n";
    until("node4 stays empty", || async { ok(&cli(&at, &["status"])).ends_with(waits) }).await;

    let epoch = client.get_cluster().await.unwrap().epoch;
    let plan = ok(&cli(&at, &["rebalance", "--dry-run"]));
    assert_eq!((plan.matches("  copy  ").count(), plan.lines().count()), (12, 18), "{plan}");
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
        ok(&cli(&at, &["status"])).ends_with("Shards: 16 (unbalanced 33%: rebalancing was paused by an operator)\n")
    );
    let (code, error) = refused(&cli(&at, &["rebalance"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.ends_with("next: phoenixmldb-cluster rebalance --resume\n"), "{error}");
    assert_eq!(ok(&cli(&at, &["rebalance", "--resume"])), "rebalancing is resumed\n");
    assert_eq!(client.get_cluster().await.unwrap().epoch, epoch, "nothing has moved");

    let done = ok(&cli(&at, &["rebalance", "--max-concurrent", "8", "--timeout", "60s"]));
    assert_eq!(done, "balanced after 16 steps\n");
    assert_eq!(load(&client.get_cluster().await.unwrap()), [(12, 4); 4]);

    // Leaders stay where an operator has put them, until an operator asks for a rebalance.
    let led = ok(&cli(&at, &["transfer-leadership", "--to", "node2", "--shards"]));
    assert!(led.starts_with("node2 leads shards "), "{led}");
    let status = ok(&cli(&at, &["status"]));
    assert!(status.contains("%: an operator has pinned leaders for another "), "{status}");
    let plan = ok(&cli(&at, &["rebalance", "--dry-run"]));
    assert!(plan.contains("  leader  "), "{plan}");
    let done = ok(&cli(&at, &["rebalance", "--timeout", "60s"]));
    assert!(done.starts_with("balanced"), "{done}");
    assert_eq!(load(&client.get_cluster().await.unwrap()), [(12, 4); 4]);
}
