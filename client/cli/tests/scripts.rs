//! Golden scripts of the command line: what is printed where, and how it ends.
//!
//! The scripts in `alone` need no cluster. Those in the other folders run against services in this process with
//! fixed answers, so that every state can be shown. Tests with real processes check that clusters answer like this.

use crate::common::snapshot;
use crate::node;
use crate::node::cluster::{Cluster, DIFFERENCE, check, unanswered};
use crate::node::queries::RunningQueries;
use crate::node::{DocumentNode, serve};
use phoenixmldb_proto::admin::cluster_service_server::ClusterServiceServer;
use phoenixmldb_proto::admin::{ClusterSnapshot, ShardCheck};
use phoenixmldb_proto::v1::application_service_server::ApplicationServiceServer;
use phoenixmldb_proto::v1::change_service_server::ChangeServiceServer;
use phoenixmldb_proto::v1::container_service_server::ContainerServiceServer;
use phoenixmldb_proto::v1::document_service_server::DocumentServiceServer;
use phoenixmldb_proto::v1::index_service_server::IndexServiceServer;
use phoenixmldb_proto::v1::query_service_server::QueryServiceServer;
use phoenixmldb_proto::v1::rule_service_server::RuleServiceServer;
use phoenixmldb_proto::v1::transaction_service_server::TransactionServiceServer;
use phoenixmldb_script::{Setting, run_all};
use std::path::{Path, PathBuf};
use tonic::transport::Server;

fn setting() -> Setting {
    let program = Path::new(env!("CARGO_BIN_EXE_phoenixmldb-cluster"));
    let commit = phoenixmldb_usage::version().split_once("(commit ").unwrap().1.split(',').next().unwrap();
    Setting {
        programs: vec![program.parent().unwrap().to_owned()],
        env: vec![("COLUMNS".into(), "100".into())],
        replace: vec![(format!("commit {commit}"), "commit [COMMIT]".into())],
    }
}

fn scripts(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(folder)
}

#[test]
fn alone() {
    run_all(&scripts("alone"), &setting());
}

async fn serve_cluster(cluster: Cluster) -> String {
    let services = Server::builder().add_service(ClusterServiceServer::new(cluster));
    serve(services.add_service(ContainerServiceServer::new(DocumentNode))).await
}

async fn fixed(cluster: ClusterSnapshot, checks: Vec<ShardCheck>) -> String {
    serve_cluster(Cluster(cluster, checks, &[])).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents() {
    let services = Server::builder().add_service(DocumentServiceServer::new(DocumentNode));
    let services = services.add_service(ContainerServiceServer::new(DocumentNode));
    let services =
        services.add_service(ChangeServiceServer::new(DocumentNode)).add_service(RuleServiceServer::new(DocumentNode));
    let services = services.add_service(IndexServiceServer::new(DocumentNode));
    let services = services.add_service(QueryServiceServer::new(RunningQueries));
    let at = serve(services.add_service(TransactionServiceServer::new(DocumentNode))).await;
    let mut setting = setting();
    setting.env.push(("PHOENIXMLDB_ENDPOINTS".into(), at));
    let named = node::NAMED.into_iter().chain(node::queries::NAMED);
    setting.env.extend(named.map(|(name, id)| (name.to_owned(), id.to_owned())));
    tokio::task::spawn_blocking(move || run_all(&scripts("documents"), &setting)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applications() {
    let at = serve(Server::builder().add_service(ApplicationServiceServer::new(DocumentNode))).await;
    let mut setting = setting();
    setting.env.push(("PHOENIXMLDB_ENDPOINTS".into(), at.clone()));
    setting.replace.push((at, "[NODE]".into()));
    tokio::task::spawn_blocking(move || run_all(&scripts("applications"), &setting)).await.unwrap();
}

fn in_zones(zones: [&str; 3]) -> ClusterSnapshot {
    let mut cluster = ClusterSnapshot { warnings: Vec::new(), ..snapshot() };
    cluster.clock_nodes = (1..=3).map(|n| format!("node{n}")).collect();
    cluster.nodes.iter_mut().zip(zones).for_each(|(node, zone)| node.zone = zone.into());
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor() {
    let mut ill = in_zones(["a", "a", "c"]);
    ill.nodes[2].version = "0.2.0".into();
    let mut setting = setting();
    setting.env.push(("WELL".into(), serve_cluster(Cluster(in_zones(["a", "b", "c"]), Vec::new(), &[4, 4, 4])).await));
    setting.env.push(("ILL".into(), serve_cluster(Cluster(ill, Vec::new(), &[4, 130])).await));
    tokio::task::spawn_blocking(move || run_all(&scripts("doctor"), &setting)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster() {
    let well = snapshot();
    let mut differs = snapshot();
    (differs.shards[1].state, differs.shards[1].inconsistency) = ("inconsistent".into(), DIFFERENCE.into());
    let mut cut = snapshot();
    (cut.view_from, cut.view_age_ms, cut.leaderless_ms) = ("node3".into(), 41_200, 41_600);
    (cut.quorum, cut.leader) = (false, String::new());
    let mut elects = snapshot();
    (elects.view_from, elects.view_age_ms, elects.leaderless_ms) = ("node3".into(), 300, 400);
    (elects.quorum, elects.leader) = (false, String::new());
    let at = fixed(well.clone(), vec![check(0), check(1)]).await;
    let mut setting = setting();
    setting.env.push(("PHOENIXMLDB_ENDPOINTS".into(), at.clone()));
    for (name, node) in [
        ("AT", at),
        ("DIFFERS", fixed(differs, Vec::new()).await),
        ("CUT", fixed(cut, Vec::new()).await),
        ("ELECTS", fixed(elects, Vec::new()).await),
        ("SHORT", fixed(well, vec![check(0), unanswered(1)]).await),
    ] {
        setting.env.push((name.into(), node.clone()));
        setting.replace.push((node, format!("[{name}]")));
    }
    tokio::task::spawn_blocking(move || run_all(&scripts("cluster"), &setting)).await.unwrap();
}
