//! How nodes start and what they answer before they serve.

use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, client, formed, healthy, http, ok, refused, skipped, turn, until};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};

#[tokio::test]
async fn an_uninitialised_node_waits_and_says_so() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let ports = free_ports(2).unwrap();
    let pair = (ports[0], ports[1]);
    let args = ["--cluster", "--shards", "4"];
    let mut node = LocalNode::new("phoenixmldb-server", "node1", folder.path(), pair, &args).unwrap();
    node.start().unwrap();
    let at = [node.client.clone()];
    until("the port answers", || async { std::net::TcpStream::connect(&at[0]).is_ok() }).await;
    assert_eq!(http::get(&at[0], "/health").await.status, 200);
    assert_eq!(http::get(&at[0], "/live").await.status, 200);
    until("it says why it waits", || async {
        let page = http::get(&at[0], "/ready").await;
        (page.status, page.body.as_str()) == (503, "not initialised: run init or join\n")
    })
    .await;
    let starting = http::get(&at[0], "/v1/containers").await;
    assert!(starting.status == 503 && starting.body.contains(r#""code":"NOT_INITIALISED""#), "{starting:?}");
    let (code, error) = refused(&cli(&at, &["status"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("not initialised: run init or join") && error.contains("init --help"), "{error}");
    let (code, error) = refused(&cli(&at, &["ready"]));
    assert!(code == 1 && error.contains("not initialised"), "{code} {error}");
    let data = folder.path().join("node1");
    let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(&data).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o700, "a new folder is its owner's alone");
    // The running node finds the file that `init` writes into its folder.
    let init = ["init", "--node-id", "node1", "--cluster-id", "c", "--replicas", "1", "--shards", "8", "--data"];
    assert!(cli(&[], &[&init[..], &[data.to_str().unwrap()]].concat()).status.success());
    healthy(&client(at.to_vec())).await;
    until("it serves", || async { http::get(&at[0], "/ready").await.status == 200 }).await;
    assert!(cli(&at, &["ready"]).status.success());
    // Flags override what `init` recorded, at the first start and at later ones.
    let check_status = || {
        let status = ok(&cli(&at, &["status"]));
        assert!(status.starts_with("Cluster: c\n") && status.ends_with("Shards: 4 (balanced)\n"), "{status}");
    };
    check_status();
    node.stop().unwrap();
    node.start().unwrap();
    healthy(&client(at.to_vec())).await;
    check_status();
}

#[tokio::test]
async fn shards_are_placed_once_fewer_data_nodes_are_expected() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let ports = free_ports(4).unwrap();
    let start = |program: &str, name: &str, pair: &[u16], more: &[&str]| {
        let args = [more, SMALL_CLUSTER].concat();
        let mut node = LocalNode::new(program, name, folder.path(), (pair[0], pair[1]), &args).unwrap();
        node.start().unwrap();
        node
    };
    let mut control = start("phoenixmldb-controller", "control1", &ports[..2], &[]);
    let data = start("phoenixmldb-server", "node1", &ports[2..], &["--controllers", &control.peer]);
    let at = [control.client.clone()];
    let status = || async { String::from_utf8_lossy(&cli(&at, &["status"]).stdout).into_owned() };
    until("it says for whom it waits, and what else can be done", || async {
        let text = status().await;
        text.contains("waiting for 2 more data nodes") && text.contains("--expect-data-nodes")
    })
    .await;
    control.stop().unwrap();
    control.add_args(&["--expect-data-nodes", "1"]);
    control.start().unwrap();
    healthy(&client(vec![data.client.clone()])).await;
}

#[tokio::test]
async fn a_waiting_node_says_for_whom_and_why() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let ports = free_ports(2).unwrap();
    let args = ["--cluster", "--cluster-id", "c", "--peers", "nobody.invalid:5433"];
    let mut node = LocalNode::new("phoenixmldb-server", "node1", folder.path(), (ports[0], ports[1]), &args).unwrap();
    node.start().unwrap();
    let at = [node.client.clone()];
    let log = || std::fs::read_to_string(folder.path().join("node1.log")).unwrap();
    until("the log says why", || async { log().contains("nobody.invalid:5433 is not responding: ") }).await;
    until("it says for whom", || async {
        http::get(&at[0], "/ready").await.body == "forming, 1/2, waiting for nobody.invalid\n"
    })
    .await;
    assert!(log().contains("not ready: forming, 1/2, waiting for nobody.invalid"), "{}", log());
    let status = cli(&at, &["status"]);
    let text = String::from_utf8_lossy(&status.stdout).into_owned();
    assert_eq!(status.status.code(), Some(0), "{text}");
    assert!(text.starts_with("Cluster: c (forming, 1/2, waiting for nobody.invalid)\nLeader: none\n"), "{text}");
    assert!(text.contains("Attention: not serving requests yet, for ") && text.contains("--peers"), "{text}");
    assert_eq!(cli(&at, &["status", "--check"]).status.code(), Some(5));

    let (code, error) = refused(&cli(std::slice::from_ref(&node.peer), &["status"]));
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("this is the Raft port") && error.contains("next: --endpoint host:5432"), "{error}");
    let page = http::get(&node.peer, "/ready").await;
    assert!(page.status == 404 && page.body.contains("clients use the client port (5432)"), "{}", page.body);
}

#[tokio::test]
async fn a_cluster_works_on_ipv6_only() {
    let _turn = turn().await;
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        skipped("this machine has no IPv6");
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let on_ipv6 = |address: &str| address.replace("127.0.0.1", "[::1]");
    let peers: Vec<String> = cluster.nodes.iter().map(|node| on_ipv6(&node.peer)).collect();
    for node in &mut cluster.nodes {
        (node.client, node.peer) = (on_ipv6(&node.client), on_ipv6(&node.peer));
        let others: Vec<String> = peers.iter().filter(|peer| **peer != node.peer).cloned().collect();
        node.set_arg("--bind", "::1");
        node.set_arg("--peers", &others.join(","));
    }
    formed(&mut cluster).await;
    let members = ok(&cli(&cluster.endpoints(), &["members"]));
    assert!(peers.iter().all(|peer| members.contains(peer)), "{members}");
}
