//! What operators begin is an operation that outlives the command and the control leader; and a node in maintenance leads
//! nothing.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, ok, refused, turn, until};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::time::Duration;

/// How many groups the node leads, that of the clock and that of the control plane included.
async fn led(client: &Client, node: &str) -> usize {
    let seen = client.get_confirmed_cluster().await.unwrap();
    let shards = seen.shards.iter().filter(|shard| shard.leader == node).count();
    shards + usize::from(seen.leader == node) + usize::from(seen.clock_nodes.first().is_some_and(|first| first == node))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_maintenance_can_be_restarted_without_a_failed_write() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    let at = cluster.endpoints();
    // The leader of the control group.
    let name = client.get_cluster().await.unwrap().leader;
    let load = Load::start(&client, "drill", Shape::full(16, 0));
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));

    let drained = ok(&run(&["node", "drain", &name, "--timeout", "60s"]));
    assert_eq!(drained, format!("{name} holds no leadership and can be stopped\n"));
    let seen = client.get_confirmed_cluster().await.unwrap();
    assert!(seen.leader != name && seen.shards.iter().all(|shard| shard.leader != name), "{seen:?}");
    // Until the new leader of the clock group has sent a heartbeat, any member may be listed first.
    let leads_nothing = || async { led(&client, &name).await == 0 };
    until("another node leads the clock group", leads_nothing).await;
    let is_in_maintenance = || async { ok(&run(&["status"])).contains(&format!("  {name}: maintenance ")) };
    until("status shows the maintenance", is_in_maintenance).await;
    let others: Vec<String> =
        cluster.nodes.iter().map(|node| node.name.clone()).filter(|other| *other != name).collect();
    let (code, error) = refused(&run(&["node", "drain", &others[0], &others[1]]));
    assert!(code == 8 && error.contains("can lead"), "{code} {error}");
    let (code, error) = refused(&run(&["transfer-leadership", "--to", &name]));
    assert!(code == 8 && error.contains(&format!("next: phoenixmldb-cluster node resume {name}")), "{code} {error}");

    tokio::task::block_in_place(|| cluster.node(&name).unwrap().stop().unwrap());
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.node(&name).unwrap().start().unwrap();
    until("it follows again", is_in_maintenance).await;
    for _ in 0..10 {
        tokio::time::sleep(Duration::from_millis(300)).await;
        // A node in maintenance can win an election, and then hands the group over.
        until("it stays in maintenance", leads_nothing).await;
    }
    let seen = load.stop().await;
    assert_eq!((seen.errors.first, seen.stale.first), (Vec::<String>::new(), Vec::<String>::new()));
    assert_eq!(lost(&client, "drill", &seen.acknowledged).await, Ok(0));

    let id = format!("maintenance-{name}");
    let listed = ok(&run(&["ops", "ls"]));
    assert!(listed.contains(&format!("{id}  ready ")), "{listed}");
    assert_eq!(ok(&run(&["ops", "cancel", &id])), format!("{name} is back in service\n"));
    until("it leads shards again", || async { led(&client, &name).await > 1 }).await;
    healthy(&client).await;
    let events = ok(&run(&["events"]));
    assert!(events.contains(&format!("(unverified) asked for: node drain {name}; accepted")), "{events}");
    assert!(events.contains(&format!("asked for: node drain {} {}; refused: ", others[0], others[1])), "{events}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_goes_on_after_the_control_leader_was_killed() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let ports = free_ports(2).unwrap();
    let peers = cluster.nodes[0].peer.clone();
    let args = [&["--cluster", "--peers", &peers], LONG_TIMEOUTS].concat();
    let mut fourth = LocalNode::new("phoenixmldb-server", "node4", folder.path(), (ports[0], ports[1]), &args).unwrap();
    fourth.start().unwrap();
    let at = [cluster.endpoints(), vec![fourth.client.clone()]].concat();
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let has_share = || async {
        let seen = client.get_cluster().await.unwrap();
        seen.nodes.iter().any(|node| node.name == "node4" && node.shard_copies == 12)
    };
    until("node4 has its share", has_share).await;
    healthy(&client).await;

    // The copies of node4 need each of the other nodes, so that nothing can end while one of them is away.
    let leader = client.get_cluster().await.unwrap().leader;
    cluster.node(&leader).unwrap().kill().unwrap();
    until("another one leads", || async {
        let seen = client.get_confirmed_cluster().await.unwrap();
        seen.quorum && seen.leader != leader
    })
    .await;
    let begun = ok(&run(&["remove-node", "node4", "--no-wait"]));
    assert!(begun.starts_with("node4 will be removed after moving "), "{begun}");
    let waiting = {
        let at = at.clone();
        std::thread::spawn(move || cli(&at, &["ops", "wait", "remove-node4", "--timeout", "60s"]))
    };
    let why = format!("{leader} is not responding");
    until("it says why it waits", || async { ok(&run(&["ops", "ls"])).contains(&why) }).await;
    // Only the first step that waits is named, and the moves that can finish also wait at times.
    until("a wait that times out says why", || async {
        let (code, error) = refused(&run(&["ops", "wait", "remove-node4", "--timeout", "1s"]));
        assert_eq!(code, 7, "{error}");
        error.contains(&why)
    })
    .await;

    // The next leader goes too, as soon as the first one is back.
    let second = client.get_confirmed_cluster().await.unwrap().leader;
    cluster.node(&leader).unwrap().start().unwrap();
    until("the first one votes again", || async {
        let seen = client.get_confirmed_cluster().await.unwrap();
        seen.nodes.iter().any(|node| node.name == leader && node.state != "down")
    })
    .await;
    cluster.node(&second).unwrap().kill().unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.node(&second).unwrap().start().unwrap();
    let ended = tokio::task::block_in_place(|| waiting.join().unwrap());
    assert_eq!(ok(&ended), "node4 is not a member\n");
    assert!(String::from_utf8_lossy(&ended.stderr).contains(" of 1"), "it has told how far it was: {ended:?}");
    // The removal can leave the leaders uneven, which starts a rebalance.
    until("all operations have ended", || async { ok(&run(&["ops", "ls"])) == "no operations are running\n" }).await;
    check_documents(&client, 1).await;

    let (code, error) = refused(&run(&["ops", "cancel", "remove-node4"]));
    assert!(code == 1 && error.contains("remove-node4 is not running"), "{code} {error}");
}
