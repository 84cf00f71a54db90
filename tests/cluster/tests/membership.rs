//! Who belongs to a cluster: joining, leaving, names, and nodes of other clusters.

use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClusterClientOptions, RetryPolicy};
use phoenixmldb_cluster_tests::{
    PATIENT_TIMEOUTS, SMALL_CLUSTER, cli, client, formed, healthy, http, metrics, ok, refused, run_server, turn, until,
    until_replicas_are_equal,
};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;
use std::time::Duration;

/// Runs `join` for a node whose folder is below `folder`.
fn join(folder: &Path, node: &str, peer: &str, more: &[&str]) -> std::process::Output {
    let data = folder.join(node).display().to_string();
    let args = [&["join", "--node-id", node, "--bootstrap-peer", peer, "--data", &data], more].concat();
    cli(&[], &args)
}

#[tokio::test]
async fn joins_are_checked_before_anything_changes() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    // Nodes that join stay empty.
    let args = [SMALL_CLUSTER, &["--rebalance-threshold", "100%"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &args).unwrap();
    let _client = formed(&mut cluster).await;
    let at = cluster.endpoints();
    let (peer, third) = (cluster.nodes[0].peer.clone(), cluster.nodes[2].peer.clone());
    let home = folder.path();

    let (code, error) = refused(&join(home, "node4", &peer, &["--cluster-id", "x"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("the peer has \"my-cluster\", the request has \"x\""), "{error}");
    let (code, error) = refused(&join(home, "stranger/node2", &peer, &[]));
    assert_eq!(code, 2, "a name is no path: {error}");
    let data = home.join("other").display().to_string();
    let taken = ["join", "--node-id", "node2", "--bootstrap-peer", &peer, "--data", &data];
    let (code, error) = refused(&cli(&[], &taken));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains(&format!("node id \"node2\" is already a member at {}", cluster.nodes[1].peer)), "{error}");
    let (code, error) = refused(&join(home, "node4", &at[0], &[]));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("that is the client port; use the raft port (5433)"), "{error}");
    assert!(!home.join("node4").exists(), "what is refused leaves nothing behind");

    // Any member can announce a new one.
    let told = ok(&join(home, "node4", &third, &[]));
    assert!(told.contains("node4 is known to cluster my-cluster"), "{told}");
    let members = ok(&cli(&at, &["members"]));
    assert!(members.contains("joining (not started)"), "{members}");
    // An election leaves the cluster unbalanced for a moment.
    until("the cluster is healthy and balanced with an announced node", || async {
        let checked = cli(&at, &["status", "--check"]);
        let status = String::from_utf8_lossy(&checked.stdout).into_owned();
        checked.status.success() && status.contains("  node4: joining (not started)\n") && status.contains("(balanced)")
    })
    .await;
    assert_eq!(ok(&cli(&at, &["remove-node", "node4"])), "node4 is removed\n");
    assert!(!ok(&cli(&at, &["members"])).contains("node4"));
    let (code, error) = refused(&cli(&at, &["remove-node", "node4"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("node \"node4\" does not exist; known nodes: node1, node2, node3"), "{error}");

    // `init` checks with its peers as `join` does, and a refusal leaves nothing behind either.
    let data = home.join("node5").display().to_string();
    let init = |cluster: &str, peers: &str| {
        let args = ["init", "--node-id", "node5", "--cluster-id", cluster, "--peers", peers, "--data", &data];
        refused(&cli(&[], &args))
    };
    let (code, error) = init("my-cluster", &peer);
    assert_eq!(code, 1, "{error}");
    assert!(error.contains(&format!("node1 ({peer}) is already a member of cluster \"my-cluster\"")), "{error}");
    let next = format!("next: phoenixmldb-cluster join --node-id node5 --bootstrap-peer {peer}\n");
    assert!(error.ends_with(&next), "{error}");
    let (code, error) = init("x", &format!("{third},127.0.0.1:1"));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("the peer has \"my-cluster\", the request has \"x\""), "{error}");
    let (code, error) = init("my-cluster", &at[0]);
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("that is the client port; use the raft port (5433)"), "{error}");
    assert!(!home.join("node5").exists(), "what is refused leaves nothing behind");

    // Waiting for a node that is never started ends in time.
    std::fs::remove_dir_all(home.join("node4")).unwrap();
    let waited = join(home, "node4", &third, &["--wait", "1s"]);
    let (code, error) = refused(&waited);
    assert_eq!(code, 7, "{error}");
    assert!(error.contains("why:  timed out waiting for the node; node4: not started\n"), "{error}");
    std::fs::remove_dir_all(home.join("node4")).unwrap();

    let ports = free_ports(2).unwrap();
    let waiting = {
        let (home, third) = (home.to_owned(), third.clone());
        std::thread::spawn(move || join(&home, "node4", &third, &["--wait", "--timeout", "60s"]))
    };
    let recorded = home.join("node4/bootstrap.json");
    until("the join is recorded", || async { recorded.exists() }).await;
    let mut fourth = LocalNode::new(
        "phoenixmldb-server",
        "node4",
        home,
        (ports[0], ports[1]),
        &[&["--cluster"], SMALL_CLUSTER].concat(),
    )
    .unwrap();
    fourth.start().unwrap();
    until("node4 joins", || async {
        String::from_utf8_lossy(&cli(&at, &["status"]).stdout).contains("  node4: healthy (data)\n")
    })
    .await;
    // A member without a vote refers to the controllers.
    let told = ok(&join(home, "node5", &fourth.peer, &[]));
    assert!(told.contains("node5 is known to cluster my-cluster"), "{told}");
    ok(&cli(&at, &["remove-node", "node5"])).clear();
    let waited = waiting.join().unwrap();
    let steps = String::from_utf8_lossy(&waited.stderr).into_owned();
    assert_eq!(waited.status.code(), Some(0), "{steps}");
    let steps: Vec<&str> = steps.lines().filter(|line| line.starts_with("node4: ")).collect();
    assert_eq!(steps.first(), Some(&format!("node4: waiting for {third}").as_str()));
    assert_eq!(steps.last(), Some(&"node4: joined (non-voter), 0 of 0 shards received"), "{steps:?}");
    assert_eq!(ok(&cli(&at, &["remove-node", "node4"])), "node4 is removed\n");
    let (code, error) = refused(&cli(&at, &["remove-node", "node3"]));
    assert_eq!(code, 8, "{error}");
    assert!(error.contains("next: add a data node first: phoenixmldb-cluster join"), "{error}");
    assert_eq!(ok(&cli(&at, &["remove-node", "node4"])), "node4 was already removed\n");
    until("node4 says that it was removed", || async {
        http::get(&fourth.client, "/ready").await.body.contains("was removed from the cluster with this disk")
    })
    .await;
    until("so does its log", || async {
        std::fs::read_to_string(home.join("node4.log")).unwrap().contains("was removed from the cluster with this disk")
    })
    .await;
}

#[tokio::test]
async fn a_cluster_keeps_its_settings_and_members_wherever_they_listen() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("node3.json");
    std::fs::write(&file, r#"{"sharding":{"shardCount":32}}"#).unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, PATIENT_TIMEOUTS).unwrap();
    cluster.nodes[..2].iter_mut().for_each(|node| node.add_args(&["--shards", "3"]));
    cluster.nodes[2].add_args(&["--config", file.to_str().unwrap()]);
    let client = formed(&mut cluster).await;
    the_cluster_settings_override_those_of_a_node(folder.path(), &cluster, &file).await;
    nodes_are_found_again_after_their_ports_change(&mut cluster, &client).await;
    nodes_of_other_clusters_are_refused_and_counted(folder.path(), &mut cluster).await;
}

async fn the_cluster_settings_override_those_of_a_node(folder: &Path, cluster: &LocalCluster, file: &Path) {
    let at = cluster.endpoints();
    let line = format!("  node3: sharding.shardCount 32 (file {}) is ignored; the cluster uses 3\n", file.display());
    until("the difference is shown", || async { ok(&cli(&at, &["status", "--verbose"])).contains(&line) }).await;
    until("there are 3 shards", || async { ok(&cli(&at, &["status"])).contains("Shards: 3 (balanced)\nAttention: ") })
        .await;
    let log = std::fs::read_to_string(folder.join("node3.log")).unwrap();
    assert!(log.contains("is ignored; the cluster uses 3"), "{log}");

    // The settings of the cluster change while it runs.
    let (code, error) = refused(&cli(&at, &["config", "set", "sharding.shardCount=32"]));
    assert_eq!(code, 2, "{error}");
    assert!(error.contains("the initial number of shards"), "{error}");
    assert!(ok(&cli(&at, &["config", "show"])).contains("sharding.shardCount"));
    let told = ok(&cli(&at, &["config", "set", "sharding.repairAfter=10min"]));
    assert!(told.contains("5min -> 10min"), "{told}");
}

async fn nodes_are_found_again_after_their_ports_change(cluster: &mut LocalCluster, client: &Client) {
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();

    // One node moves. It tells the control leader, which tells the others.
    let ports = free_ports(2).unwrap();
    cluster.nodes[2].stop().unwrap();
    cluster.nodes[2].move_to((ports[0], ports[1]));
    cluster.nodes[2].start().unwrap();
    for number in 0..20 {
        client.put_document("orders", &format!("{number}.xml"), "<o/>").await.unwrap();
    }
    let at = cluster.endpoints();
    until_replicas_are_equal(&at).await;
    let events = ok(&cli(&at, &["events"]));
    assert!(events.contains("node3") && events.contains(&format!("to {}", cluster.nodes[2].peer)), "{events}");

    // All nodes move at once. Only their new --peers say where the others are.
    cluster.nodes.iter_mut().for_each(|node| node.kill().unwrap());
    let ports = free_ports(6).unwrap();
    for (node, pair) in cluster.nodes.iter_mut().zip(ports.chunks(2)) {
        node.move_to((pair[0], pair[1]));
    }
    let peers: Vec<String> = cluster.nodes.iter().map(|node| node.peer.clone()).collect();
    for node in &mut cluster.nodes {
        let others: Vec<String> = peers.iter().filter(|peer| **peer != node.peer).cloned().collect();
        node.set_arg("--peers", &others.join(","));
    }
    let client = formed(cluster).await;
    client.put_document("orders", "after.xml", "<o/>").await.unwrap();
    until_replicas_are_equal(&cluster.endpoints()).await;
    assert_eq!(client.get_container("orders").await.unwrap().documents, 21);
}

async fn nodes_of_other_clusters_are_refused_and_counted(folder: &Path, cluster: &mut LocalCluster) {
    let (peer, at) = (cluster.nodes[0].peer.clone(), cluster.nodes[0].client.clone());
    let other = folder.join("other").display().to_string();
    let new = |more: &[&str]| {
        let args = ["--cluster", "--data", &other, "--bind", "127.0.0.1", "--port", "0", "--raft-port", "0"];
        run_server("phoenixmldb-server", &[&args, more].concat())
    };
    let (code, error) = new(&["--node-id", "node9", "--cluster-id", "other", "--peers", &peer]);
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("my-cluster") && error.contains("other"), "{error}");
    let metrics = http::get(&at, "/metrics").await.body;
    let counted = metrics.lines().find_map(|line| line.strip_prefix("phoenixmldb_rejected_cluster_id_total "));
    assert!(counted.unwrap().parse::<u64>().unwrap() > 0, "{metrics}");

    let own = folder.join("node1").display().to_string();
    cluster.nodes[0].kill().unwrap();
    let (code, error) =
        run_server("phoenixmldb-server", &["--cluster", "--node-id", "node9", "--data", &own, "--port", "0"]);
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("this data directory belongs to node1"), "{error}");
    let restart = ["--cluster", "--node-id", "node1", "--data", &own, "--bind", "127.0.0.1", "--port", "0"];
    let (code, error) =
        run_server("phoenixmldb-server", &[&restart[..], &["--raft-port", "0", "--shards", "32"]].concat());
    assert_eq!(code, 1, "{error}");
    assert!(
        error.contains(
            "sharding.shardCount was fixed at 3 when the cluster was bootstrapped, but flag --shards specifies 32"
        ),
        "{error}"
    );

    // The peer has another name than the configuration file says.
    let file = folder.join("cluster.json");
    let second = &cluster.nodes[1].peer;
    let text =
        format!(r#"{{"cluster":{{"enabled":true,"nodeId":"node9","peers":[{{"id":"node7","address":"{second}"}}]}}}}"#);
    std::fs::write(&file, text).unwrap();
    let (code, error) = new(&["--config", file.to_str().unwrap()]);
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("identifies itself as node2, but the configuration expects node7"), "{error}");

    // A node that joins gets the cluster's settings at its first start, and refuses flags that contradict them.
    let late = folder.join("late").display().to_string();
    let args = ["--cluster", "--node-id", "node8", "--data", &late, "--bind", "127.0.0.1", "--port", "0"];
    let (code, error) = run_server(
        "phoenixmldb-server",
        &[&args[..], &["--raft-port", "0", "--peers", second, "--shards", "32"]].concat(),
    );
    assert_eq!(code, 1, "{error}");
    assert!(
        error.contains(
            "sharding.shardCount was fixed at 3 when the cluster was bootstrapped, but flag --shards specifies 32"
        ),
        "{error}"
    );
}

#[tokio::test]
async fn clusters_with_the_same_id_never_touch_each_other() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let one_replica = [SMALL_CLUSTER, &["--replicas", "1"]].concat();
    let mut cluster = LocalCluster::split(folder.path(), 1, 2, &one_replica).unwrap();
    let seen = formed(&mut cluster).await.get_cluster().await.unwrap();
    // The node that does not give out timestamps dies, and a node of another cluster with the same id takes over its
    // address.
    let names = ["node1", "node2"];
    let (gone, stays) = if seen.clock_nodes == names[..1] { (names[1], names[0]) } else { (names[0], names[1]) };
    let port = |address: &str| address.rsplit_once(':').unwrap().1.parse::<u16>().unwrap();
    let node = cluster.node(gone).unwrap();
    let pair = (port(&node.client), port(&node.peer));
    node.kill().unwrap();
    let home = folder.path().join("elsewhere");
    let data = home.join("other1").display().to_string();
    let init = ["init", "--node-id", "other1", "--cluster-id", "demo", "--replicas", "1", "--data", &data];
    ok(&cli(&[], &init)).clear();
    let args = [&["--cluster"], SMALL_CLUSTER].concat();
    let mut other = LocalNode::new("phoenixmldb-server", "other1", &home, pair, &args).unwrap();
    other.start().unwrap();
    let theirs = client(vec![other.client.clone()]);
    healthy(&theirs).await;
    theirs.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for number in 0..30 {
        theirs.put_document("orders", &format!("{number}.xml"), "<theirs/>").await.unwrap();
    }

    // Our cluster has a container with the same number, writes to all its shards, and deletes it.
    let nodes = vec![cluster.node(stays).unwrap().client.clone()];
    let (request_timeout, retry_policy) =
        (Duration::from_secs(2), RetryPolicy { max_retries: 0, ..RetryPolicy::default() });
    let options =
        ClusterClientOptions { nodes, request_timeout, retry_policy, no_discovery: true, ..Default::default() };
    let ours = Client::new(options).unwrap();
    // Both calls fail because some shards have no replica left. Only what they did to the other cluster matters here.
    drop(ours.create_container("ours", ContainerOptions::default(), false).await);
    until("the shards that are left take writes", || async {
        let names = Vec::from_iter((0..30).map(|number| format!("{number}.xml")));
        let answers =
            futures::future::join_all(names.iter().map(|name| ours.put_document("ours", name, "<ours/>"))).await;
        let written = answers.iter().filter(|answer| answer.is_ok()).count();
        assert!(written < 30, "some documents belong to the lost shards");
        written > 0
    })
    .await;
    drop(ours.delete_container("ours", false).await);

    for number in 0..30 {
        let found = theirs.get_document("orders", &format!("{number}.xml"), Consistency::Strong).await.unwrap();
        assert_eq!(&found.content[..], b"<theirs/>", "{number}.xml");
    }
    let refused = metrics::scrape(&other.client, "/metrics").await;
    assert!(refused.sum("phoenixmldb_rejected_shard_requests_total") < 1.0, "no request gets past the handshake");

    // Nor do they merge if one is told that the other is its peer.
    other.stop().unwrap();
    let meets = ["--cluster", "--node-id", "other1", "--data", &data, "--bind", "127.0.0.1", "--port", "0"];
    let peer = ["--raft-port", "0", "--peers", &cluster.nodes[0].peer];
    let (code, error) = run_server("phoenixmldb-server", &[&meets[..], &peer].concat());
    assert!(code == 1 && error.contains("two different incarnations: control1 ("), "{code} {error}");
    assert_eq!(ours.get_cluster().await.unwrap().leader, "control1");
}

#[tokio::test]
async fn joined_controllers_vote_and_replace_the_first() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let ports = free_ports(6).unwrap();
    let start = |program: &str, name: &str, pair: &[u16], more: &[&str]| {
        let args = [more, SMALL_CLUSTER].concat();
        let mut node = LocalNode::new(program, name, home, (pair[0], pair[1]), &args).unwrap();
        node.start().unwrap();
        node
    };
    let data = home.join("node1").display().to_string();
    ok(&cli(&[], &["init", "--node-id", "node1", "--cluster-id", "c", "--data", &data])).clear();
    let mut first = start("phoenixmldb-server", "node1", &ports[..2], &["--cluster"]);
    healthy(&client(vec![first.client.clone()])).await;

    let joined = join(home, "node2", &first.peer, &["--as-controller"]);
    let warned = String::from_utf8_lossy(&joined.stderr).into_owned();
    assert!(warned.contains("warning: 2 controllers tolerate no more failures than 1; use 1, 3 or 5\n"), "{warned}");
    ok(&joined).clear();
    let second = start("phoenixmldb-server", "node2", &ports[2..4], &["--cluster"]);
    // A controller always votes, so this `join` does not ask for it.
    ok(&join(home, "c3", &first.peer, &[])).clear();
    let third = start("phoenixmldb-controller", "c3", &ports[4..], &[]);
    let at = [second.client.clone(), third.client.clone()];
    until("both vote", || async {
        String::from_utf8_lossy(&cli(&at, &["status"]).stdout).matches("healthy (follower)").count() == 2
    })
    .await;

    first.kill().unwrap();
    until("one of the others leads", || async {
        let status = String::from_utf8_lossy(&cli(&at, &["status"]).stdout).into_owned();
        status.contains("healthy (leader)") && status.contains("healthy (follower)")
    })
    .await;
}

#[tokio::test]
async fn an_unreachable_node_is_told_so_and_stays_out() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let mut cluster = LocalCluster::split(home, 1, 1, SMALL_CLUSTER).unwrap();
    let _client = formed(&mut cluster).await;
    let (at, peer) = (cluster.endpoints(), cluster.nodes[0].peer.clone());
    let ports = free_ports(2).unwrap();
    let args = ["--controllers", &peer, "--advertise-raft", "127.0.0.1:1"];
    let mut lost = LocalNode::new("phoenixmldb-server", "node2", home, (ports[0], ports[1]), &args).unwrap();
    lost.start().unwrap();
    // The reason is only in the leader's log: a stranger must not learn which addresses answer inside the network.
    let why = "control1 cannot reach node2 at 127.0.0.1:1; specify an address that other nodes can reach: --advertise HOST, or \
               --advertise-raft HOST:PORT\n";
    until("node2 says so", || async {
        let up = std::net::TcpStream::connect(&lost.client).is_ok();
        up && http::get(&lost.client, "/ready").await.body == why
    })
    .await;
    let log = || std::fs::read_to_string(home.join("node2.log")).unwrap();
    until("so does its log", || async { log().contains("control1 cannot reach node2") }).await;
    let leader = std::fs::read_to_string(home.join("control1.log")).unwrap();
    assert!(leader.contains("at its advertised address 127.0.0.1:1: Connection refused"), "{leader}");
    assert!(!ok(&cli(&at, &["members"])).contains("node2"));
    lost.stop().unwrap();
    lost.set_arg("--advertise-raft", "127.0.0.1");
    lost.start().unwrap();
    until("node2 is a member", || async { ok(&cli(&at, &["status"])).contains("  node2: healthy (data)\n") }).await;
}
