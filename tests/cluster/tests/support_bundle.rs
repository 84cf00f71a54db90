//! `support-bundle` on a secured cluster, while it is healthy and after it has lost its quorum.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials, Tls};
use phoenixmldb_cluster_tests::http::until_ok;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, cli, ok, refused, turn, until};
use phoenixmldb_local::LocalCluster;
use serde_json::Value;
use std::path::Path;
use std::process::Command;

const PLANTED: &str = "planted-secret";

/// The concatenated files of an archive whose paths end with `name`.
fn unpack(archive: &Path, name: &str) -> String {
    let mut tar = Command::new("tar");
    ok(&tar.arg("-xzOf").arg(archive).args(["--wildcards", &format!("*{name}")]).output().unwrap())
}

fn json(archive: &Path, name: &str) -> Value {
    serde_json::from_str(&unpack(archive, name)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bundle_has_no_secrets_and_survives_the_loss_of_the_quorum() {
    let _turn = turn().await;
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let password = write_private(&folder.join("password"), PASSWORD);
    let flags = [&["--secure-with", &password, "--shards", "2", "--slow-query", "1ms"], PATIENT_TIMEOUTS].concat();
    let mut cluster = LocalCluster::combined(folder, 3, &flags).unwrap();
    cluster.start().unwrap();
    for node in &cluster.nodes {
        until_ok(&node.client, "/ready?caught-up").await;
    }
    let endpoints = cluster.endpoints();
    let ca = folder.join("node1/tls/ca.crt");
    let client = |user: &str| {
        let tls = Some(Tls { ca: Some(ca.clone()), ..Tls::default() });
        let credentials = Some(Credentials::Password { user: user.into(), password: PASSWORD.into() });
        let options = ClusterClientOptions { nodes: endpoints.clone(), tls, credentials, ..Default::default() };
        Client::new(options).unwrap()
    };
    let run = |user: &str, args: &[&str]| {
        let login = ["--tls-ca", ca.to_str().unwrap(), "--user", user, "--secret-file", &password];
        tokio::task::block_in_place(|| cli(&endpoints, &[&login[..], args].concat()))
    };

    let admin = client("admin");
    for role in ["monitor", "reader"] {
        admin.add_user(&format!("a-{role}"), Some(PASSWORD), vec![role.into()]).await.unwrap();
    }
    admin.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    admin.put_document("orders", "a.xml", format!("<a>{PLANTED}</a>")).await.unwrap();
    admin.query(&format!("collection('orders')/a[. = '{PLANTED}']")).await.unwrap();
    admin.query(&format!("error((), '{PLANTED}')")).await.unwrap_err();
    let key = ok(&run("admin", &["key", "create", "a-reader"]));
    let token = admin.create_join_token("node4").await.unwrap();
    client(PLANTED).get_cluster().await.unwrap_err();
    until("the failed login is in the cluster's view", || async {
        let details = admin.get_cluster().await.unwrap().security_details.unwrap_or_default();
        details.refusals.iter().any(|refusal| refusal.user == PLANTED)
    })
    .await;
    drop(ok(&run("admin", &["config", "set", "sharding.repairAfter=17min"])));

    let archive = folder.join("bundle.tar.gz");
    let bundle = ["support-bundle", "--to", archive.to_str().unwrap()];
    assert!(refused(&run("a-reader", &bundle)).1.contains("needs monitor") && !archive.exists());
    drop(ok(&run("a-monitor", &bundle)));
    assert!(refused(&run("a-monitor", &bundle)).1.contains("--overwrite"));
    assert_eq!(json(&archive, "manifest.json")["missing"], serde_json::json!([]));
    assert!(unpack(&archive, "events.json").contains("repairAfter"));
    assert!(json(&archive, "versions.json")["nodes"]["node3"].as_str().unwrap().contains("commit"));
    let configuration = json(&archive, "node2/configuration.json");
    let origin = |key: &str| {
        let mut settings = configuration["items"].as_array().unwrap().iter();
        settings.find(|setting| setting["key"] == key).unwrap()["origin"].clone()
    };
    assert_eq!([origin("server.slowQuery"), origin("sharding.repairAfter")], ["flag --slow-query", "cluster"]);
    let everything = unpack(&archive, "");
    let key = key.split_whitespace().find(|word| word.starts_with("pxk_")).unwrap();
    let token = token.lines().rev().find(|line| line.len() >= 60).unwrap();
    for secret in [PLANTED, PASSWORD, key, token, "PRIVATE KEY", "$argon2"] {
        assert!(!everything.contains(secret), "{secret}");
    }

    let again = [&bundle[..], &["--overwrite"]].concat();
    for node in &mut cluster.nodes[..2] {
        node.kill().unwrap();
    }
    drop(ok(&run("a-monitor", &again)));
    let manifest = unpack(&archive, "manifest.json");
    assert!(manifest.contains("configuration of node1"), "{manifest}");
    assert!(unpack(&archive, "node3/metrics.txt").contains("phoenixmldb_"));
    assert!(unpack(&archive, "events.json").contains("repairAfter"));
    assert!(unpack(&archive, "status.txt").contains("my-cluster"));

    cluster.nodes[2].kill().unwrap();
    drop(ok(&run("a-monitor", &again)));
    assert!(unpack(&archive, "manifest.json").contains("no endpoint has answered"));
}
