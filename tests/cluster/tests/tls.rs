//! Encrypted connections: a port with given certificates, and the mutual TLS between nodes.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, Tls};
use phoenixmldb_cluster_tests::http::{get, until_ok};
use phoenixmldb_cluster_tests::load::PacedLoad;
use phoenixmldb_cluster_tests::secrets::write_private;
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, client, client_without_retries, formed, healthy, ok, refused, run_server, small_single, turn,
    until, without_retries,
};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use phoenixmldb_tls::{Authority, JoinToken, Signs, Subject, new_key};
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{ClusterId, Identity, NodeName, RaftId};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Writes the certificate of a new authority, and a pair that it has signed: `ca.crt`, `server.crt`, `server.key`.
fn write_pair(folder: &Path) -> [PathBuf; 3] {
    let (cluster, now_ms) = (ClusterId::parse("c").unwrap(), SystemClock.wall_ms());
    let authority = Authority::new(&cluster, Signs::Nodes, now_ms).unwrap();
    let (key, public) = new_key().unwrap();
    let identity = Identity::Node { name: NodeName::parse("local").unwrap(), raft_id: RaftId(1) };
    let certificate = authority.sign(&Subject { cluster, identity }, &[], &public, now_ms).unwrap();
    let files = ["ca.crt", "server.crt", "server.key"].map(|name| folder.join(name));
    for (file, text) in files.iter().zip([authority.certificate(), &certificate, &key]) {
        write_private(file, text);
    }
    files
}

fn encrypted(nodes: Vec<String>, ca: &Path) -> Client {
    let tls = Some(Tls { ca: Some(ca.to_owned()), ..Tls::default() });
    Client::new(ClusterClientOptions { tls, ..without_retries(nodes) }).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_port_serves_plain_and_encrypted_clients() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let [ca, certificate, key] = write_pair(folder.path());
    let (mut node, _) = small_single(folder.path()).await;
    let at = vec![node.client.clone()];
    node.stop().unwrap();
    node.add_args(&["--tls-cert", certificate.to_str().unwrap(), "--tls-key", key.to_str().unwrap()]);
    node.start().unwrap();
    let (plain, tls) = (client_without_retries(at.clone()), encrypted(at.clone(), &ca));
    healthy(&plain).await;
    plain.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    tls.put_document("orders", "o1.xml", "<o/>").await.unwrap();
    plain.put_document("orders", "o2.xml", "<o/>").await.unwrap();
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    assert_eq!(ok(&run(&["get", "orders", "o1.xml", "--tls-ca", &ca.display().to_string()])), "<o/>\n");

    // An authority that has not signed the certificate.
    let elsewhere = tempfile::tempdir().unwrap();
    let [other, ..] = write_pair(elsewhere.path());
    let (code, error) = refused(&run(&["get", "orders", "o1.xml", "--tls-ca", &other.display().to_string()]));
    assert!(code == 6 && error.contains("was not issued by a trusted CA"), "{code} {error}");
    assert!(error.contains("next: pass the cluster's current CA"), "{error}");

    node.stop().unwrap();
    node.add_args(&["--require-tls"]);
    node.start().unwrap();
    until_ok(&node.client, "/ready").await;
    let page = get(&node.client, "/metrics").await;
    assert_eq!((page.status, page.body.contains("https://127.0.0.1:")), (400, true), "{}", page.body);
    match plain.put_document("orders", "o3.xml", "<o/>").await {
        Err(ClientError::Refused { error, .. }) => assert_eq!(error.code, Code::TlsRequired),
        other => panic!("{other:?}"),
    }
    assert!(plain.is_ready().await.unwrap(), "health checks come without encryption");
    tls.put_document("orders", "o3.xml", "<o/>").await.unwrap();
    a_server_does_not_start_with_a_key_that_others_can_read();
}

fn a_server_does_not_start_with_a_key_that_others_can_read() {
    let folder = tempfile::tempdir().unwrap();
    let [_, certificate, key] = write_pair(folder.path());
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).unwrap();
    let (data, port) = (folder.path().join("d").display().to_string(), free_ports(1).unwrap()[0].to_string());
    let (certificate, key) = (certificate.display().to_string(), key.display().to_string());
    let args = ["--data", &data, "--bind", "127.0.0.1", "--port", &port, "--tls-cert", &certificate, "--tls-key", &key];
    let (code, error) = run_server("phoenixmldb-server", &args);
    assert!(code == 1 && error.contains(&format!("next: chmod 600 {key}")), "{code} {error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_has_mutual_tls_and_keeps_it() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    let (at, peer) = (cluster.endpoints(), cluster.nodes[0].peer.clone());
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let ca = folder.path().join("ca.crt");
    let saved = run(&["secure", "--ca", &ca.display().to_string()]);
    assert!(ok(&saved).starts_with("Level: peers ") && ok(&saved).contains("unless they are named like"), "{saved:?}");
    assert!(encrypted(at.clone(), &ca).is_ready().await.unwrap(), "clients may encrypt");
    assert!(ok(&run(&["secure", "tls"])).starts_with("Level: peers "), "asking for less changes nothing");
    let (code, error) = refused(&run(&["secure", "tls", "--undo"]));
    assert!(code == 8 && error.contains("cannot be turned off"), "{code} {error}");

    let load = PacedLoad::start(&client, "drill").await;
    assert!(ok(&run(&["secure", "peers"])).contains("New nodes: need a join token\n"));
    let (code, error) = refused(&run(&["join", "--node-id", "node4", "--bootstrap-peer", &peer]));
    assert!(code != 0 && error.contains("token --for node4"), "{code} {error}");

    // A node without its certificate is shut out, until the operator admits named nodes again.
    let node3 = cluster.node("node3").unwrap();
    node3.stop().unwrap();
    std::fs::remove_dir_all(folder.path().join("node3/tls")).unwrap();
    node3.start().unwrap();
    let misses = |shown: &str| shown.contains("it is not responding");
    until("the others miss it", || async { misses(&ok(&run(&["secure"]))) }).await;
    let (code, error) = refused(&run(&["secure", "--new-authority"]));
    assert!(code == 8 && error.contains("node3") && error.contains("the CA was not changed"), "{code} {error}");
    assert!(ok(&run(&["secure", "peers", "--undo"])).starts_with("Level: peers "));
    until("it has a new certificate", || async {
        client.get_security().await.is_ok_and(|security| security.nodes.iter().all(|node| node.obstacle.is_empty()))
    })
    .await;
    healthy(&client).await;
    load.finish().await;
}

/// A cluster of one node, closed to nodes without a certificate. Returns it with the file that clients verify it by.
async fn closed_to_strangers(folder: &Path) -> (LocalCluster, Client, PathBuf) {
    let mut cluster = LocalCluster::combined(folder, 1, SMALL_CLUSTER).unwrap();
    let data = folder.join("node1").display().to_string();
    drop(ok(&cli(&[], &["init", "--node-id", "node1", "--cluster-id", "my-cluster", "--data", &data])));
    cluster.start().unwrap();
    let (client, at) = (client(cluster.endpoints()), cluster.endpoints());
    // A call of the client would count as that of an application without TLS, whereas a probe does not.
    until("the node is ready", || async {
        tokio::net::TcpStream::connect(&at[0]).await.is_ok() && get(&at[0], "/ready").await.status == 200
    })
    .await;
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let ca = folder.join("ca.crt");
    drop(ok(&run(&["secure", "peers", "--ca", &ca.display().to_string()])));
    (cluster, client, ca)
}

/// Nodes join a cluster that requires nodes to present a certificate, each with a token of its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_a_closed_cluster_with_a_token() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut cluster, client, _) = closed_to_strangers(folder.path()).await;
    let (at, peer) = (cluster.endpoints(), cluster.nodes[0].peer.clone());
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let token =
        |node: &str| write_private(&folder.path().join(format!("{node}.token")), &ok(&run(&["token", "--for", node])));
    let ports = free_ports(4).unwrap();
    let start = |name: &str, ports: &[u16], args: &[&str]| {
        let args = [&["--cluster"], args, SMALL_CLUSTER].concat();
        LocalNode::new("phoenixmldb-server", name, folder.path(), (ports[0], ports[1]), &args).unwrap()
    };

    // Without a token the node says what it lacks.
    let mut node2 = start("node2", &ports[..2], &["--peers", &peer]);
    node2.start().unwrap();
    until("the node says that it needs a token", || async {
        tokio::net::TcpStream::connect(&node2.client).await.is_ok()
            && get(&node2.client, "/ready").await.body.contains("phoenixmldb-cluster token --for NODE")
    })
    .await;
    node2.kill().unwrap();

    // The token of another node does not help.
    let (for_node2, for_node3) = (token("node2"), token("node3"));
    let data = folder.path().join("node2").display().to_string();
    let wrong = [
        "--bind",
        "127.0.0.1",
        "--port",
        "0",
        "--raft-port",
        "0",
        "--cluster",
        "--node-id",
        "node2",
        "--data",
        &data,
        "--peers",
        &peer,
        "--join-token-file",
        &for_node3,
    ];
    let (code, error) = run_server("phoenixmldb-server", &wrong);
    assert!(code == 1 && error.contains("this token was issued for node3, not for node2"), "{code} {error}");

    // Nor does one that has ended, or one of another cluster: then the node trusts nobody here.
    let (ours, name, now_ms) =
        (ClusterId::parse("my-cluster").unwrap(), NodeName::parse("node2").unwrap(), SystemClock.wall_ms());
    let other = Authority::new(&ours, Signs::Nodes, now_ms).unwrap();
    let made = |at_ms| JoinToken::make(&other, &[other.certificate().to_owned()], (&ours, &name), at_ms).unwrap();
    let old = write_private(&folder.path().join("old.token"), &made(now_ms - 61 * 60 * 1_000));
    let mut server = std::process::Command::new(phoenixmldb_local::sibling("phoenixmldb-server").unwrap());
    let (code, error) =
        refused(&server.args(&wrong[..wrong.len() - 2]).env("PHOENIXMLDB_JOIN_TOKEN_FILE", old).output().unwrap());
    assert!(code == 1 && error.contains("this token has expired"), "{code} {error}");
    let foreign = write_private(&folder.path().join("foreign.token"), &made(now_ms));
    let mut misled = start("node2", &ports[..2], &["--peers", &peer, "--join-token-file", &foreign]);
    misled.start().unwrap();
    until("the node says that it does not trust its peer", || async {
        tokio::net::TcpStream::connect(&misled.client).await.is_ok()
            && get(&misled.client, "/ready").await.body.contains("was not issued by a trusted CA")
    })
    .await;
    misled.kill().unwrap();
    assert!(!folder.path().join("node2/tls").exists() && client.get_cluster().await.unwrap().nodes.len() == 1);

    node2.add_args(&["--join-token-file", &for_node2]);
    node2.start().unwrap();
    // `join` leaves the token in the folder, and the node removes it.
    let data = folder.path().join("node3");
    let join = ["join", "--node-id", "node3", "--bootstrap-peer", &peer, "--data", &data.display().to_string()];
    let mut joining = std::process::Command::new(phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap());
    joining.args(join).args(["--token-file", "-"]).stdin(std::fs::File::open(&for_node3).unwrap());
    let recorded = ok(&joining.env("HOME", folder.path()).output().unwrap());
    assert!(recorded.starts_with("node3 is recorded with its token"), "{recorded}");
    let mut node3 = start("node3", &ports[2..], &[]);
    node3.start().unwrap();
    cluster.nodes.extend([node2, node3]);
    until("three nodes", || async { client.get_cluster().await.is_ok_and(|cluster| cluster.nodes.len() == 3) }).await;
    healthy(&client).await;
    assert!(!data.join("join-token.pem").exists());
    until("all have certificates for a year", || async {
        let security = client.get_security().await.unwrap();
        let half_a_year = SystemClock.wall_ms() + 180 * 24 * 60 * 60 * 1_000;
        security.nodes.len() == 3 && security.nodes.iter().all(|node| node.ends_ms > half_a_year)
    })
    .await;

    // A used token lets no other disk in.
    cluster.nodes[1].kill().unwrap();
    std::fs::remove_dir_all(folder.path().join("node2")).unwrap();
    cluster.nodes[1].start().unwrap();
    until("the used token is refused", || async {
        let log = std::fs::read_to_string(folder.path().join("node2.log")).unwrap();
        log.contains("node2 is already a member with a different disk: the token has been used")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_clients_are_shut_out_and_authorities_replaced() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (cluster, plain, ca) = closed_to_strangers(folder.path()).await;
    let (at, tls) = (cluster.endpoints(), encrypted(cluster.endpoints(), &ca));
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let trusting = |args: &[&str]| run(&[args, &["--tls-ca", &ca.display().to_string()]].concat());
    // The earlier steps were plain calls too, but do not block the last one.
    assert!(ok(&run(&["secure", "clients"])).starts_with("Level: clients "));
    until("a plain command exits with status 4", || async { run(&["secure"]).status.code() == Some(4) }).await;
    drop(ok(&trusting(&["secure", "clients", "--undo"])));
    until("plain commands are served", || async { run(&["secure"]).status.success() }).await;
    plain.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    until("its clients are known", || async { ok(&run(&["secure"])).contains("in the last hour: 127.0.0.1") }).await;
    let (code, error) = refused(&trusting(&["secure", "clients"]));
    assert!(code == 8 && error.contains("these clients recently connected without TLS: 127.0.0.1"), "{error}");
    assert!(ok(&trusting(&["secure", "clients", "--yes"])).starts_with("Level: clients "));
    until("plain clients are refused", || async {
        let refused = client_without_retries(at.clone()).put_document("orders", "o.xml", "<o/>").await;
        refused.is_err_and(|error| error.code() == Some(Code::TlsRequired))
    })
    .await;
    tls.put_document("orders", "o.xml", "<o/>").await.unwrap();
    assert_eq!(get(&at[0], "/ready").await.status, 200, "probes come without encryption");

    // Who trusts only the first authority goes on after the change.
    let shown = ok(&trusting(&["secure", "--new-authority"]));
    assert!(shown.contains("node1  until "), "{shown}");
    let after = encrypted(at.clone(), &ca);
    after.put_document("orders", "o.xml", "<o/>").await.unwrap();
    let both = folder.path().join("both.crt");
    drop(ok(&trusting(&["secure", "--ca", &both.display().to_string()])));
    assert_eq!(std::fs::read_to_string(&both).unwrap().matches("BEGIN CERTIFICATE").count(), 2);
    assert!(ok(&trusting(&["secure", "clients", "--undo"])).starts_with("Level: peers "));
    until("plain clients are served", || async { plain.put_document("orders", "p.xml", "<o/>").await.is_ok() }).await;
}
