//! Copies of shards move to other nodes, when their node is lost and when it is removed.

use phoenixmldb_client::admin_v1::{ClusterSnapshot, ShardView};
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, cli, client as cluster_client, formed, ok, refused, turn, until, within,
};
use phoenixmldb_local::LocalCluster;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The number of voting copies on nodes that are alive.
fn live_voters(shard: &ShardView) -> usize {
    let is_alive = |state: &str| matches!(state, "healthy" | "lagging");
    shard.replicas.iter().filter(|copy| copy.role != "learner" && is_alive(&copy.state)).count()
}

/// Whether every shard has all its copies on other nodes than this one, and so has the clock group.
fn is_replicated_without(cluster: &ClusterSnapshot, node: &str) -> bool {
    let is_elsewhere =
        |shard: &ShardView| shard.replicas.len() == 3 && shard.replicas.iter().all(|copy| copy.node != node);
    cluster.shards.iter().all(|shard| live_voters(shard) == 3 && is_elsewhere(shard))
        && !cluster.clock_nodes.iter().any(|name| name == node)
}

#[tokio::test]
async fn copies_of_a_lost_node_are_made_again_elsewhere() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    // A node that comes back stays empty until another one is lost.
    let args = [LONG_TIMEOUTS, &["--repair-after", "5s", "--rebalance-threshold", "100%"]].concat();
    let mut cluster = LocalCluster::split(folder.path(), 1, 4, &args).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let names = client.get_cluster().await.unwrap().clock_nodes;
    let [first, second] = [names[0].clone(), names[1].clone()];

    // Two nodes die, one after the other, and both belong to the clock group. Without a repair in between, the second
    // loss would cost some shards their quorum.
    cluster.node(&first).unwrap().kill().unwrap();
    write(&client, 2).await;
    let limit = Duration::from_secs(90);
    within(limit, "the copies of the first are elsewhere", || async {
        client.get_cluster().await.is_ok_and(|seen| is_replicated_without(&seen, &first))
    })
    .await;
    let at: Vec<String> = cluster.endpoints();
    let events = ok(&cli(&at, &["events"]));
    assert!(events.contains(&format!("copies leave {first}: no heartbeat for 5 s")), "{events}");
    let equal = ok(&cli(&at, &["check", "--shards"]));
    assert_eq!(equal.matches("3 equal").count(), 16, "{equal}");
    cluster.node(&second).unwrap().kill().unwrap();
    write(&client, 3).await;

    // The first node returns without copies, and gets those of the second.
    cluster.node(&first).unwrap().start().unwrap();
    within(limit, "the copies of the second are on the first", || async {
        client.get_cluster().await.is_ok_and(|seen| is_replicated_without(&seen, &second))
    })
    .await;
    check_documents(&client, 3).await;
    let equal = ok(&cli(&at, &["check", "--shards"]));
    assert_eq!(equal.matches("3 equal").count(), 16, "{equal}");
    cluster.node(&second).unwrap().start().unwrap();
    until("the second is back, without copies", || async {
        let seen = client.get_cluster().await.unwrap();
        seen.nodes.iter().any(|node| node.name == second && node.state == "healthy" && node.shard_copies == 0)
    })
    .await;
    check_documents(&client, 3).await;
}

#[tokio::test]
async fn removing_a_node_never_costs_a_shard_a_copy() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 5, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let at: Vec<String> = cluster.endpoints();

    // A dead node: its copies are made again from the other copies.
    let dead = client.get_cluster().await.unwrap().clock_nodes[1].clone();
    cluster.node(&dead).unwrap().kill().unwrap();
    let removed = ok(&cli(&at, &["remove-node", &dead, "--timeout", "60s"]));
    assert_eq!(removed, format!("{dead} is removed\n"));
    until("the clock has an odd number of votes", || async {
        client.get_cluster().await.unwrap().clock_nodes.len() == 3
    })
    .await;
    check_documents(&client, 1).await;

    // A working node, while clients write.
    let leaves = client.get_cluster().await.unwrap().clock_nodes[0].clone();

    let stop = Arc::new(AtomicBool::new(false));
    let watching = {
        let (client, stop) = (client.clone(), stop.clone());
        tokio::spawn(async move {
            // A copy that has just got its vote is unknown until the next heartbeat of its node, which is up.
            let votes = |shard: &ShardView| {
                shard.replicas.iter().filter(|copy| copy.role != "learner" && copy.state != "down").count()
            };
            let mut lacking = Vec::new();
            while !stop.load(Ordering::Relaxed) {
                let seen = client.get_cluster().await.unwrap();
                lacking.extend(seen.shards.into_iter().filter(|shard| votes(shard) < 3));
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            lacking
        })
    };
    let removing = {
        let (at, leaves) = (at.clone(), leaves.clone());
        std::thread::spawn(move || cli(&at, &["remove-node", &leaves]))
    };
    let mut round = 1;
    while !removing.is_finished() {
        round += 1;
        write(&client, round).await;
    }
    let removed = removing.join().unwrap();
    let steps = String::from_utf8_lossy(&removed.stderr).into_owned();
    assert_eq!(ok(&removed), format!("{leaves} is removed\n"));
    assert!(steps.contains(&format!("{leaves}: ")) && steps.contains("replicas left"), "{steps}");
    stop.store(true, Ordering::Relaxed);
    assert_eq!(watching.await.unwrap(), [], "shards with fewer than three copies");
    assert!(is_replicated_without(&client.get_cluster().await.unwrap(), &leaves));
    check_documents(&client, round).await;

    // Three nodes have to hold three copies, so no other node can be removed.
    let other = client.get_cluster().await.unwrap().clock_nodes[0].clone();
    let (code, error) = refused(&cli(&at, &["remove-node", &other]));
    assert_eq!(code, 8, "{error}");
    assert!(error.contains("next: add a data node first: phoenixmldb-cluster join"), "{error}");
}

#[tokio::test]
async fn several_nodes_leave_together_or_none_of_them() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 5, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let at = cluster.endpoints();

    // That would leave two nodes for three copies. Those that were accepted before the refusal stay.
    let (code, error) = refused(&cli(&at, &["remove-node", "node1", "node2", "node3"]));
    assert_eq!(code, 8, "{error}");
    let seen = client.get_cluster().await.unwrap();
    assert!(seen.nodes.iter().all(|node| node.state != "draining"), "{:?}", seen.nodes);

    let removed = ok(&cli(&at[2..], &["remove-node", "node1", "node2", "--timeout", "60s"]));
    assert_eq!(removed, "node1 is removed\nnode2 is removed\n");
    let left = cluster_client(at[2..].to_vec());
    assert!(left.get_cluster().await.unwrap().shards.iter().all(|shard| live_voters(shard) == 3));
    check_documents(&left, 1).await;
}
