//! A cluster of the previous release is upgraded node by node, or rolled back, and its clients notice nothing.

use phoenixmldb_client::admin_v1::UpgradeView;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, IndexInfo};
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_cluster_tests::http::request;
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, alone, cli, formed, healthy, left_to_long, ok, on_two_shards, stored, until,
};
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::{LocalCluster, LocalNode, sibling};
use phoenixmldb_types::generation::BASELINE_GENERATION;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Rounds of transactions and queries that each mix of releases has to serve.
const ROUNDS_PER_MIX: u64 = 10;

/// Writes the same number to two shards, and reads it back in several ways.
async fn round(client: &Client, names: &[String; 2], number: u64) -> Result<(), ClientError> {
    let document = &format!("<pair n='{number}'/>");
    let write_both = client.transaction(|txn| async move {
        for name in names {
            txn.put("pairs", name, document.clone()).await?;
        }
        Ok(())
    });
    write_both.await?;
    for query in [
        format!("count(collection('pairs')/pair[@n = {number}])"),
        "for $p in collection('pairs')/pair group by $n := $p/@n return count($p)".to_owned(),
        "count(for $a in collection('pairs')/pair, $b in collection('pairs')/pair where $a/@n = $b/@n return 1) idiv 2"
            .to_owned(),
    ] {
        let texts: Vec<String> = client.query(&query).await?.items.into_iter().map(|item| item.text).collect();
        assert_eq!(texts, ["2"], "{query}");
    }
    client.get_document("pairs", "old.xml", Consistency::Stale).await.map(drop)
}

/// Documents that `export` and `backup` read in one batch, on every shard.
const ARCHIVED_DOCUMENTS: usize = 100;

/// Exports and backs up through each node, whose release may differ from that of the shards.
fn check_bulk_reads(endpoints: &[String]) {
    for endpoint in endpoints.chunks(1) {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let expected = format!("{ARCHIVED_DOCUMENTS} documents");
        for command in [
            vec!["export", "archive", &path("files")],
            vec!["backup", "--container", "archive", "--to", &path("backup.tar")],
        ] {
            let summary = ok(&cli(endpoint, &command));
            assert!(summary.contains(&expected), "{summary}");
        }
    }
}

/// Changes a container through each node, whose release may differ from that of the control leader.
fn check_container_changes(endpoints: &[String]) {
    for endpoint in endpoints.chunks(1) {
        let name = &format!("c{}", rand::random::<u32>());
        let new_name = &format!("{name}-renamed");
        for command in [
            &["container", "create", name][..],
            &["index", "create", name, "total"],
            &["container", "rename", name, new_name],
            &["container", "delete", new_name, "--yes"],
        ] {
            drop(ok(&cli(endpoint, command)));
        }
    }
}

/// The server of the previous release, which `tests/cluster/released-servers` builds. `None`: the test is skipped.
fn released_server() -> Option<PathBuf> {
    if left_to_long("upgrades") {
        return None;
    }
    let directory = std::env::var_os("PHOENIXMLDB_RELEASED_SERVERS")
        .expect("./check --long upgrades provides the previous release");
    Some(PathBuf::from(directory).join("0.6.0").join("phoenixmldb-server"))
}

fn restart(node: &mut LocalNode, program: &Path) {
    tokio::task::block_in_place(|| node.stop().unwrap());
    node.set_program(program.to_owned());
    node.start().unwrap();
}

async fn until_refused(node: &mut LocalNode, folder: &Path) {
    until("the node has exited", || std::future::ready(node.ended().is_some())).await;
    let log = std::fs::read_to_string(folder.join(format!("{}.log", node.name))).unwrap();
    assert!(log.contains("rolling upgrades require a cluster that has reached 0.6.0"), "{log}");
    assert!(log.contains("stop all nodes and start them with this version"), "{log}");
    assert!(log.contains("upgrade every node to 0.6.0, and run: phoenixmldb-cluster finalize"), "{log}");
}

/// The previous release stays below the baseline on the data of its own predecessor, as long as that upgrade is held.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_upgrade_below_the_baseline_is_refused_with_steps_that_work() {
    let Some(previous) = released_server() else { return };
    let current = sibling("phoenixmldb-server").unwrap();
    let _turn = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/released/8a11daa7/data.tar.gz");
    drop(ok(&Command::new("tar").args(["-xzf", archive, "-C"]).arg(folder.path()).output().unwrap()));
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    for node in &mut cluster.nodes {
        node.set_program(previous.clone());
        node.set_arg("--cluster-id", "compat");
        node.set_variable("PHOENIXMLDB_HOLD_GENERATION", "true");
    }
    let client = formed(&mut cluster).await;
    client.put_document("orders", "old.xml", "<old/>").await.unwrap();
    let is_marked = |node: &str| {
        let identity = std::fs::read_to_string(folder.path().join(node).join("node.json")).unwrap();
        identity.contains(&format!(r#""generation": {BASELINE_GENERATION}"#))
    };
    restart(&mut cluster.nodes[0], &current);
    until_refused(&mut cluster.nodes[0], folder.path()).await;
    assert!(!is_marked("node1"), "the node can still be rolled back");
    restart(&mut cluster.nodes[0], &previous);
    healthy(&client).await;

    // The order in which the releases start does not matter.
    cluster.stop().unwrap();
    restart(&mut cluster.nodes[1], &current);
    until("the node has passed its check", || std::future::ready(is_marked("node2"))).await;
    restart(&mut cluster.nodes[2], &previous);
    until_refused(&mut cluster.nodes[1], folder.path()).await;

    cluster.stop().unwrap();
    cluster.nodes[1].set_program(previous);
    let client = formed(&mut cluster).await;
    drop(ok(&cli(&cluster.endpoints(), &["finalize", "--yes"])));
    for node in &mut cluster.nodes {
        restart(node, &current);
        healthy(&client).await;
    }
    assert_eq!(stored(&client, "orders", "old.xml").await.as_deref(), Some("<old/>"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_upgrade_is_rolled_back_and_finalized_unnoticed() {
    let Some(previous) = released_server() else { return };
    let _turn = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    for node in &mut cluster.nodes {
        node.set_program(previous.clone());
        // A new cluster ignores the hold, so it stays set throughout.
        node.set_variable("PHOENIXMLDB_HOLD_GENERATION", "true");
        node.set_variable("PHOENIXMLDB_TRUSTED_PROXIES", "127.0.0.1");
    }
    let client = formed(&mut cluster).await;
    for container in ["drill", "pairs", "archive"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
    }
    for number in 0..ARCHIVED_DOCUMENTS {
        client.put_document("archive", &format!("{number}.xml"), "<a/>").await.unwrap();
    }
    client.put_document("pairs", "old.xml", "<old/>").await.unwrap();
    let is_visible = || async { client.get_document("pairs", "old.xml", Consistency::Stale).await.is_ok() };
    until("a stale read finds the document", is_visible).await;
    let names = on_two_shards(&client, "pairs").await;

    // A held upgrade restarts nodes nine times, and each step is slow on a saturated machine.
    let load = Load::start(&client, "drill", Shape::gentle(16));
    let rounds = Arc::new(AtomicU64::new(0));
    let is_done = Arc::new(AtomicBool::new(false));
    let application = tokio::spawn({
        let (client, rounds, is_done) = (client.clone(), rounds.clone(), is_done.clone());
        async move {
            let mut errors = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                let number = rounds.fetch_add(1, Ordering::Relaxed);
                errors.extend(round(&client, &names, number).await.err().map(|error| error.to_string()));
            }
            errors
        }
    });
    let serve_rounds = async || {
        let wanted = rounds.load(Ordering::Relaxed) + ROUNDS_PER_MIX;
        let has_served = || async { application.is_finished() || rounds.load(Ordering::Relaxed) >= wanted };
        until("the application has made progress", has_served).await;
    };
    serve_rounds().await;
    let endpoints = cluster.endpoints();
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&endpoints, args));
    drop(ok(&run(&["index", "create", "pairs", "@n"])));
    let index = async || client.list_indexes("pairs").await.unwrap().remove(0);
    let released = index().await;
    let mut roll_out = async |program: PathBuf| {
        for node in &mut cluster.nodes {
            tokio::task::block_in_place(|| check_bulk_reads(&endpoints));
            tokio::task::block_in_place(|| check_container_changes(&endpoints));
            restart(node, &program);
            healthy(&client).await;
            serve_rounds().await;
        }
    };
    let until_upgrade_is = async |state: &str| {
        let is_reached = |upgrade: UpgradeView| upgrade.state == state && upgrade.waiting_for.is_empty();
        until(state, || async { client.get_cluster().await.is_ok_and(|seen| seen.upgrade.is_some_and(is_reached)) })
            .await;
    };
    let status_for = async |host: &str| {
        request(&endpoints[0], "GET /v1/containers").header("X-Forwarded-For", host).send().await.status
    };
    let current = sibling("phoenixmldb-server").unwrap();
    roll_out(current.clone()).await;
    until_upgrade_is("held").await;
    assert_eq!([status_for("10.0.0.7").await, status_for("203.0.113.7").await], [200, 403]);
    until("the host is listed", || async { ok(&run(&["allow"])) == "10.0.0.7\n" }).await;
    assert!(
        ok(&run(&["status"]))
            .contains(&format!("Upgrade: held at generation {BASELINE_GENERATION}; roll back, or run:"))
    );
    let any_word = "collection('archive')[ft:contains(., 'a b', map { 'any-word': true() })]";
    for unknown in [&["index", "create", "archive", "v as vector(2)"][..], &["query", any_word]] {
        let refusal = String::from_utf8(run(unknown).stderr).unwrap();
        assert!(refusal.contains("finalize"), "{refusal}");
    }
    // The previous release has to read what this one writes to the control log and to the indexes.
    drop(ok(&run(&["index", "create", "archive", "a"])));
    serve_rounds().await;

    roll_out(previous).await;
    assert!(ok(&run(&["finalize", "--yes"])).starts_with("nothing to finalize"));
    roll_out(current).await;
    until_upgrade_is("held").await;
    assert_eq!(index().await, IndexInfo { outdated: true, ..released.clone() });
    assert!(ok(&run(&["finalize", "--yes"])).starts_with("the upgrade is finalized"));
    until_upgrade_is("finalized").await;
    until("the index has been rebuilt", || async {
        let current = index().await;
        current.version > released.version && current.state == "complete" && !current.outdated
    })
    .await;
    until("the nodes require mutual TLS", || async { client.get_security().await.unwrap().level == "peers" }).await;
    assert_eq!(status_for("10.0.0.8").await, 403);
    assert_eq!(status_for("10.0.0.7").await, 200);
    // Features behind the generation gate become available during these rounds.
    serve_rounds().await;

    is_done.store(true, Ordering::Relaxed);
    assert_eq!(application.await.unwrap(), Vec::<String>::new());
    let seen = load.stop().await;
    assert_eq!(seen.errors.first, Vec::<String>::new());
    assert_eq!(seen.stale.first, Vec::<String>::new());
    assert_eq!(lost(&client, "drill", &seen.acknowledged).await, Ok(0));
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}
