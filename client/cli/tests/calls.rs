//! The list of commands names the remote calls of each command. Here the examples of all commands run against a node
//! that records them.

use crate::common;
use crate::node;
use crate::node::DocumentNode;
use crate::node::cluster::{Cluster, check};
use phoenixmldb_cli::args::{COMMANDS, grammar};
use phoenixmldb_cli::command::Row;
use phoenixmldb_proto::admin::ContainerView;
use phoenixmldb_proto::admin::access_service_server::AccessServiceServer;
use phoenixmldb_proto::admin::cluster_service_server::ClusterServiceServer;
use phoenixmldb_proto::v1::application_service_server::ApplicationServiceServer;
use phoenixmldb_proto::v1::change_service_server::ChangeServiceServer;
use phoenixmldb_proto::v1::container_service_server::ContainerServiceServer;
use phoenixmldb_proto::v1::document_service_server::DocumentServiceServer;
use phoenixmldb_proto::v1::index_service_server::IndexServiceServer;
use phoenixmldb_proto::v1::rule_service_server::RuleServiceServer;
use phoenixmldb_proto::v1::transaction_service_server::TransactionServiceServer;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::Server;
use tower::util::MapRequestLayer;

type Calls = Arc<Mutex<BTreeSet<String>>>;

/// Calls that the client makes by itself, for any command: it learns the nodes, asks a silent one whether it is there,
/// and opens a stream after several calls.
const OF_THE_CLIENT: [&str; 3] = ["Multiplex", "GetTopology", "Check"];

/// Serves a node that records the names of its calls, and returns its address.
async fn recording(calls: Calls, row: &Row) -> String {
    let record = move |request: Request<Body>| {
        let name = request.uri().path().rsplit('/').next().unwrap_or_default();
        calls.lock().unwrap().insert(name.to_owned());
        request
    };
    let (address, connections) = node::port().await;
    let mut cluster = common::snapshot();
    // Some commands call a particular node.
    cluster.nodes.iter_mut().for_each(|node| node.client_address.clone_from(&address));
    // The one that the document service has, too.
    cluster.containers = vec![ContainerView { name: "orders".into(), id: 3, ..ContainerView::default() }];
    cluster.standby = (row.name == "standby").then(Default::default);
    // Only a backup needs answers from this service to get to its other calls.
    let access = (row.name == "backup").then(|| AccessServiceServer::new(Cluster(cluster.clone(), Vec::new(), &[])));
    let services = Server::builder()
        .layer(MapRequestLayer::new(record))
        .add_service(ClusterServiceServer::new(Cluster(cluster, vec![check(0), check(7)], &[])))
        .add_optional_service(access)
        .add_service(ApplicationServiceServer::new(DocumentNode))
        .add_service(DocumentServiceServer::new(DocumentNode))
        .add_service(ContainerServiceServer::new(DocumentNode))
        .add_service(ChangeServiceServer::new(DocumentNode))
        .add_service(RuleServiceServer::new(DocumentNode))
        .add_service(IndexServiceServer::new(DocumentNode))
        .add_service(TransactionServiceServer::new(DocumentNode));
    tokio::spawn(services.serve_with_incoming(connections));
    address
}

/// The files that examples read.
fn prepare(folder: &Path) {
    std::fs::create_dir_all(folder.join("orders")).unwrap();
    std::fs::create_dir_all(folder.join("more")).unwrap();
    std::fs::create_dir_all(folder.join("shop")).unwrap();
    for (name, text) in [
        ("order.xml", "<order/>"),
        ("password.txt", "correct horse battery"),
        ("old.txt", "correct horse"),
        ("key.txt", "pxk_a_b"),
        ("token.txt", "a.b.c"),
        ("orders/o1.xml", "<order/>"),
        ("user.json", "{}"),
        // Enough records for a batch, however fast the first ones are sent.
        ("users.ndjson", &"{}\n".repeat(500)),
        ("more/*.json", "{}"),
        ("feed.xml", "<feed><entry/></feed>"),
        ("orders.zip", "<order id='o1'/>"),
        ("shop.xqm", "module namespace shop = 'urn:shop';"),
        ("shop/home.xq", "<html/>"),
        ("migrate.xq", "delete nodes collection('orders')/order/note"),
        ("report.xq", "declare variable $year external; $year"),
    ] {
        std::fs::write(folder.join(name), text).unwrap();
    }
    let backup = Path::new(env!("CARGO_MANIFEST_DIR")).join("../backup/golden/format-1.tar");
    std::fs::copy(backup, folder.join("backup.tar")).unwrap();
}

fn start(words: &[String], address: &str, folder: &Path) -> Child {
    let transaction = |word: &String| word.replace("$TXN", node::NAMED[0].1);
    Command::new(env!("CARGO_BIN_EXE_phoenixmldb-cluster"))
        .args(words[1..].iter().map(transaction))
        .current_dir(folder)
        .env_clear()
        .env("HOME", folder)
        .env("PHOENIXMLDB_ENDPOINTS", address)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// Waits until the process ends. Some examples go on for ever: they are stopped a second after all calls of their
/// command were recorded.
async fn wait(mut process: Child, row: &Row, calls: &Calls) {
    let mut deadline = Instant::now() + Duration::from_secs(60);
    while process.try_wait().unwrap().is_none() {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if row.calls.iter().all(|call| calls.lock().unwrap().contains(*call)) {
            deadline = deadline.min(Instant::now() + Duration::from_secs(1));
        }
        if Instant::now() > deadline {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

async fn assert_calls(row: &'static Row) {
    let folder = tempfile::tempdir().unwrap();
    prepare(folder.path());
    if row.name == "backup" {
        // Its examples write this file, and must not replace the backup of another cluster.
        std::fs::remove_file(folder.path().join("backup.tar")).unwrap();
    }
    let calls = Calls::default();
    let address = recording(calls.clone(), row).await;
    let mut examples = common::examples(grammar().find_subcommand(row.name).unwrap());
    // An example with an address of its own would call another node than the recording one.
    examples.retain(|words| !words.iter().any(|word| word == "--endpoint"));
    for words in examples {
        wait(start(&words, &address, folder.path()), row, &calls).await;
    }
    let mut made = calls.lock().unwrap().clone();
    made.retain(|call| row.calls.contains(&call.as_str()) || !OF_THE_CLIENT.contains(&call.as_str()));
    let listed: BTreeSet<String> = row.calls.iter().map(|&call| call.to_owned()).collect();
    assert_eq!(
        made, listed,
        "calls of {:?}: on the left those of its examples, on the right those of its row",
        row.name
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_names_the_calls_of_every_command() {
    let asking = COMMANDS.iter().filter(|row| !row.calls.is_empty());
    // All at once would starve the recording nodes, and `ready` tries only once.
    let turns = Arc::new(tokio::sync::Semaphore::new(4));
    let mut running = Vec::new();
    for row in asking {
        let turn = turns.clone().acquire_owned().await.unwrap();
        running.push(tokio::spawn(async move {
            assert_calls(row).await;
            drop(turn);
        }));
    }
    for row in running {
        row.await.unwrap();
    }
}
