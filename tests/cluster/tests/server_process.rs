//! How a server process handles signals, file descriptors and the permissions of its folder.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_cluster_tests::{client, client_without_retries, drill_size, healthy, signal, stored, turn, until};
use phoenixmldb_local::{free_ports, sibling};
use phoenixmldb_types::Code;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// Starts a database in `folder`, which logs to `folder/log`. The same shell runs `before` first.
fn start(folder: &Path, port: u16, before: &str) -> Child {
    let program = sibling("phoenixmldb-server").unwrap();
    let (program, folder) = (program.display(), folder.display());
    let line = format!(
        "{before} exec {program} --data {folder}/data --shards 2 --bind 127.0.0.1 --port {port} 2>>{folder}/log"
    );
    Command::new("sh").args(["-c", &line]).stdout(Stdio::null()).spawn().unwrap()
}

/// Waits until the server has ended.
async fn wait_for_end(server: &mut Child, what: &str) -> ExitStatus {
    let mut ended = None;
    until(what, || {
        ended = server.try_wait().unwrap();
        std::future::ready(ended.is_some())
    })
    .await;
    ended.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signal_ends_a_server_at_any_step_of_its_start() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports(1).unwrap()[0];
    let signals = drill_size(6, 24) as u64;
    for delay_ms in (0..signals).map(|number| number * 480 / signals) {
        let mut server = start(folder.path(), port, "");
        // Hits another step of the start each time.
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        signal("TERM", &[server.id()]);
        wait_for_end(&mut server, &format!("the end of a server that got a signal after {delay_ms} ms")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_transactions_can_finish_within_the_shutdown_timeout() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports(1).unwrap()[0];
    let nodes = vec![format!("127.0.0.1:{port}")];
    let log = || std::fs::read_to_string(folder.path().join("log")).unwrap();
    let mut server = start(folder.path(), port, "export PHOENIXMLDB_SHUTDOWN_TIMEOUT=1h;");
    let before = client(nodes.clone());
    healthy(&before).await;
    before.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let open = before.begin(TransactionOptions::default()).await.unwrap();
    signal("TERM", &[server.id()]);
    until("it waits for the transaction", || std::future::ready(log().contains("for open transactions"))).await;
    let rejected = client_without_retries(nodes.clone()).begin(TransactionOptions::default()).await;
    assert_eq!(rejected.err().and_then(|error| error.code()), Some(Code::ShuttingDown));
    open.put("orders", "1.xml", "<order/>").await.unwrap();
    open.commit().await.unwrap();
    assert_eq!(wait_for_end(&mut server, "the end after the commit").await.code(), Some(0), "{}", log());

    let mut server = start(folder.path(), port, "export PHOENIXMLDB_SHUTDOWN_TIMEOUT=500ms;");
    let after = client(nodes);
    healthy(&after).await;
    assert!(stored(&after, "orders", "1.xml").await.is_some());
    after.begin(TransactionOptions::default()).await.unwrap().keep();
    signal("TERM", &[server.id()]);
    assert_eq!(wait_for_end(&mut server, "the end after the timeout").await.code(), Some(0), "{}", log());
    assert!(log().contains("rolling back the transactions that are still open"), "{}", log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_logging_and_query_sections_of_the_file_take_effect() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports(1).unwrap()[0];
    let config = folder.path().join("config.json");
    let log_file = folder.path().join("logs/server.log");
    let sections = serde_json::json!({
        "storage": {"mapSize": "1GB"},
        "logging": {"level": "Warning", "file": log_file},
        "query": {"defaultTimeout": "2s", "maxResults": 10},
    });
    std::fs::write(&config, sections.to_string()).unwrap();
    let mut server = start(folder.path(), port, &format!("export PHOENIXMLDB_CONFIG={};", config.display()));
    let client = client(vec![format!("127.0.0.1:{port}")]);
    healthy(&client).await;
    let too_many = client.query("1 to 20").await.err().and_then(|error| error.code());
    let too_slow = client.query("sum(for $i in 1 to 100000000000 return $i mod 7)").await.err();
    signal("TERM", &[server.id()]);
    assert_eq!(wait_for_end(&mut server, "its end").await.code(), Some(0));
    assert_eq!(too_many, Some(Code::TooManyResults));
    assert_eq!(too_slow.and_then(|error| error.code()), Some(Code::DeadlineExceeded));
    let log = std::fs::read_to_string(log_file).unwrap();
    assert!(log.contains("storage.mapSize has no effect") && !log.contains(" INFO "), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_raises_its_file_limit_and_protects_its_files() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports(1).unwrap()[0];
    // A folder with the usual permissions, and a low soft limit, as services get it.
    let data = folder.path().join("data");
    std::fs::create_dir(&data).unwrap();
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o755)).unwrap();
    let server = start(folder.path(), port, "umask 022; ulimit -Sn 64;");
    let client = client(vec![format!("127.0.0.1:{port}")]);
    healthy(&client).await;
    // A node can report healthy shards shortly before it declares itself ready.
    until("the node is ready", || async { client.is_ready().await.unwrap() }).await;
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", server.id())).unwrap();
    let files: Vec<&str> =
        limits.lines().find(|line| line.starts_with("Max open files")).unwrap().split_whitespace().collect();
    assert_eq!(files[3], files[4], "soft and hard limit: {limits}");
    let log = std::fs::read_to_string(folder.path().join("log")).unwrap();
    assert!(log.contains("is readable by every user of this machine"), "{log}");
    let mode = |name: &str| data.join(name).metadata().unwrap().permissions().mode() & 0o077;
    assert_eq!((mode("node.json"), mode("raftdb"), mode("datadb/CURRENT")), (0, 0, 0));
    // The health check of the image takes the port from the same variable as the server.
    let command = sibling("phoenixmldb-cluster").unwrap();
    let mut ready = Command::new(command);
    ready.args(["--endpoint", "127.0.0.1", "ready"]).env("PHOENIXMLDB_PORT", port.to_string());
    assert_eq!(ready.output().unwrap().stdout, b"ready\n");
    a_second_signal_ends_a_busy_server_at_once(folder.path(), server, client).await;
}

async fn a_second_signal_ends_a_busy_server_at_once(folder: &Path, mut server: Child, client: Client) {
    let querying = client.clone();
    let busy = tokio::spawn(async move { querying.query("sum(for $i in 1 to 100000000000 return $i mod 7)").await });
    let log = || std::fs::read_to_string(folder.join("log")).unwrap();
    // A stopping server waits only for a query that has arrived.
    until("the query runs", || async { !client.list_queries().await.unwrap().queries.is_empty() }).await;
    signal("TERM", &[server.id()]);
    until("it shuts down", || std::future::ready(log().contains("shutting down: "))).await;
    signal("TERM", &[server.id()]);
    assert_eq!(wait_for_end(&mut server, "the end after a second signal").await.code(), Some(130), "{}", log());
    assert!(busy.await.unwrap().is_err());
}
