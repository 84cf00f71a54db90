//! What systemd and Kubernetes rely on: nodes that secure, join and restart without an operator.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Code, Credentials, Tls};
use phoenixmldb_cluster_tests::http::until_ok;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, write_private};
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, client_without_retries, drill_size, formed, signal, turn, until};
use phoenixmldb_drills::load::{Load, Shape};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports, sibling};
use phoenixmldb_tls::Certificate;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use tokio::net::UnixDatagram;

async fn until_caught_up(node: &LocalNode) {
    until_ok(&node.client, "/ready?caught-up").await;
}

async fn until_logged(folder: &Path, node: &str, text: &str) {
    let log = folder.join(format!("{node}.log"));
    until(text, || async { std::fs::read_to_string(&log).unwrap().contains(text) }).await;
}

fn encrypted(node: &LocalNode, folder: &Path, credentials: Option<Credentials>) -> Client {
    let tls = Some(Tls { ca: Some(folder.join("node1/tls/ca.crt")), ..Tls::default() });
    let nodes = vec![node.client.clone()];
    Client::new(ClusterClientOptions { nodes, tls, credentials, ..ClusterClientOptions::default() }).unwrap()
}

fn admin(node: &LocalNode, folder: &Path) -> Client {
    encrypted(node, folder, Some(Credentials::Password { user: "admin".into(), password: PASSWORD.into() }))
}

/// The names in the certificate of a node.
fn hosts(folder: &Path, node: &str) -> Vec<String> {
    let text = std::fs::read_to_string(folder.join(node).join("tls/node.pem")).unwrap();
    Certificate::from_text(&text).unwrap().hosts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_secures_itself_and_admits_a_node_once_it_has_a_token() {
    let _turn = turn().await;
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let password = write_private(&folder.join("password"), &format!("{PASSWORD}\n"));
    let tokens = folder.join("tokens");
    std::fs::create_dir(&tokens).unwrap();
    let own = ["--secure-with", &password, "--join-token-file", tokens.to_str().unwrap(), "--shards", "2"];
    let flags = [&own[..], &["--tls-name", "DB.example.com", "--tls-name", "192.0.2.1"], PATIENT_TIMEOUTS].concat();
    let mut cluster = LocalCluster::combined(folder, 3, &flags).unwrap();
    cluster.start().unwrap();
    for node in &cluster.nodes {
        until_caught_up(node).await;
    }
    let first = &cluster.nodes[0];
    let admin = admin(first, folder);
    assert_eq!(admin.get_security().await.unwrap().level, "clients");
    assert_eq!(refusal(client_without_retries(cluster.endpoints()).get_cluster().await).code, Code::TlsRequired);
    until("logins are required", || async { admin.who_am_i().await.unwrap().login_required }).await;
    assert_eq!(refusal(encrypted(first, folder, None).get_cluster().await).code, Code::Unauthenticated);
    for node in &cluster.nodes {
        let log = std::fs::read_to_string(folder.join(format!("{}.log", node.name))).unwrap();
        assert!(!log.contains("incomplete: the certificate authorities are shared only"), "{log}");
    }

    // A data node cannot sign, so it has to request its names from a controller.
    let ports = free_ports(2).unwrap();
    let flags = [&["--cluster", "--roles", "data", "--peers", &first.peer], &flags[..]].concat();
    let mut fourth = LocalNode::new("phoenixmldb-server", "node4", folder, (ports[0], ports[1]), &flags).unwrap();
    fourth.start().unwrap();
    until_logged(folder, "node4", "token --for NODE").await;
    write_private(&tokens.join("node4"), &admin.create_join_token("node5").await.unwrap());
    until_logged(folder, "node4", "this token was issued for node5, not for node4").await;
    write_private(&tokens.join("node4"), &admin.create_join_token("node4").await.unwrap());
    until_caught_up(&fourth).await;
    for node in ["node1", "node2", "node3", "node4"] {
        let has_names =
            || ["192.0.2.1", "db.example.com"].iter().all(|name| hosts(folder, node).contains(&name.to_string()));
        until(&format!("the certificate of {node} has the names"), || async { has_names() }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_restricts_keys_and_does_not_secure_the_cluster_again() {
    let _turn = turn().await;
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let password = write_private(&folder.join("password"), PASSWORD);
    let mut node = LocalNode::single(folder, free_ports(1).unwrap()[0]).unwrap();
    node.set_arg("--data", folder.join("node1").to_str().unwrap());
    node.add_args(&["--secure-with", &password, "--shards", "1"]);
    node.start().unwrap();
    until_caught_up(&node).await;
    let admin = admin(&node, folder);
    admin.lower_security_level("peers").await.unwrap();
    admin.require_login(false).await.unwrap();
    admin.remove_user("admin").await.unwrap();
    node.stop().unwrap();

    // As Kubernetes does when it applies `fsGroup`.
    let keys = ["node.pem", "authorities.json"].map(|name| folder.join("node1/tls").join(name));
    for key in &keys {
        std::fs::set_permissions(key, std::fs::Permissions::from_mode(0o660)).unwrap();
    }
    std::fs::remove_file(&password).unwrap();
    node.add_args(&["--tls-name", "later.example.com"]);
    node.start().unwrap();
    until_caught_up(&node).await;
    until_logged(folder, "local", "node.pem was accessible to other users").await;
    assert_eq!(keys.map(|key| key.metadata().unwrap().permissions().mode() & 0o777), [0o600; 2]);
    let plain = client_without_retries(vec![node.client.clone()]);
    assert!(plain.who_am_i().await.unwrap().open);
    assert_eq!(plain.get_security().await.unwrap().level, "peers");
    until("the certificate is reissued", || async { hosts(folder, "node1").contains(&"later.example.com".to_owned()) })
        .await;
}

async fn applied(node: &LocalNode) -> f64 {
    let metrics = scrape(&node.client, "/metrics").await;
    metrics.value("phoenixmldb_raft_applied_index", &[("group", "shard-0")]).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_has_caught_up_only_with_the_writes_it_missed() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::combined(folder.path(), 3, &[&["--shards", "1"], PATIENT_TIMEOUTS].concat()).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    cluster.nodes[2].stop().unwrap();
    let padding = "<line>padding</line>".repeat(5_000);
    for number in 0..drill_size(20, 100) {
        client
            .put_document("drill", &format!("missed{number}.xml"), format!("<o n='{number}'>{padding}</o>"))
            .await
            .unwrap();
    }
    let missed = applied(&cluster.nodes[0]).await;

    // The node has to catch up although its leader's commit index never stands still.
    let load = Load::start(&client, "drill", Shape::gentle(1));
    cluster.nodes[2].start().unwrap();
    until_caught_up(&cluster.nodes[2]).await;
    let reached = applied(&cluster.nodes[2]).await;
    load.stop().await;
    assert!(reached >= missed, "it reported success at entry {reached} of {missed}");
}

async fn expect(manager: &UnixDatagram, assignment: &str) {
    let received = async {
        let mut message = [0; 4_096];
        loop {
            let length = manager.recv(&mut message).await.unwrap();
            if String::from_utf8_lossy(&message[..length]).lines().any(|line| line == assignment) {
                return;
            }
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), received).await.is_ok(), "{assignment} was not sent");
}

/// Ends the process if the test fails.
struct Running(std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_servers_notify_the_service_manager() {
    let _turn = turn().await;
    let controller = ["--node-id", "c1", "--raft-port", "0"];
    for (program, flags) in [("phoenixmldb-server", &[][..]), ("phoenixmldb-controller", &controller[..])] {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("notify");
        let manager = UnixDatagram::bind(&socket).unwrap();
        let mut command = std::process::Command::new(sibling(program).unwrap());
        command.args(["--bind", "127.0.0.1", "--port", "0", "--log", "error"]).args(flags);
        command.arg("--data").arg(folder.path().join("data")).env("NOTIFY_SOCKET", &socket);
        let server = Running(command.spawn().unwrap());
        expect(&manager, "READY=1").await;
        expect(&manager, "STATUS=ready").await;
        signal("HUP", &[server.0.id()]);
        expect(&manager, "RELOADING=1").await;
        expect(&manager, "READY=1").await;
        signal("TERM", &[server.0.id()]);
        expect(&manager, "STOPPING=1").await;
    }
}
