//! Data directories and backups of released commits open with everything in them, and can be changed.
//!
//! `released/<commit>` has the data folders of three nodes as the programs of that commit left them, and the checksums
//! of their exported documents. One node was killed. The data of 9d9188e has XML with indexes, a container with a shard key, JSON,
//! metadata, a deleted container, and transactions that were open at the end. That of dd45701 adds typed and full-text
//! indexes, shared blocks, a stored module, a user, and a full and an incremental backup.

use phoenixmldb_client::v1::Consistency;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, single, turn, until};
use phoenixmldb_local::LocalCluster;
use std::path::Path;
use std::process::Command;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_the_first_release_opens_whole() {
    let _turn = turn().await;
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released/9d9188e");
    let folder = tempfile::tempdir().unwrap();
    let archive = released.join("data.tar.gz");
    drop(ok(&Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).output().unwrap()));
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_arg("--cluster-id", "compat"));
    let client = formed(&mut cluster).await;

    let at = cluster.endpoints();
    let exported = folder.path().join("exported");
    for container in ["orders", "customers", "products"] {
        drop(ok(&cli(&at, &["export", container, exported.join(container).to_str().unwrap()])));
    }
    let sums = released.join("exported.sha256");
    let compare = ["--check", "--strict", "--quiet"];
    drop(ok(&Command::new("sha256sum").args(compare).arg(&sums).current_dir(&exported).output().unwrap()));
    let expected = std::fs::read_to_string(&sums).unwrap();
    for container in ["orders", "customers", "products"] {
        let files = expected.lines().filter(|line| line.contains(&format!("./{container}/"))).count();
        let counted = ok(&cli(&at, &["query", &format!("count(collection('{container}'))")]));
        assert_eq!(counted.trim(), files.to_string(), "documents of {container}");
    }
    let metadata = ok(&cli(&at, &["metadata", "get", "orders", "o0001.xml"]));
    assert!(metadata.contains("billing:who") && metadata.contains("anna"), "{metadata}");
    assert!(metadata.contains("status") && metadata.contains("paid"), "{metadata}");

    // The data can be changed too, and all copies stay equal.
    client.put_document("orders", "o0001.xml", "<order><total>1</total></order>").await.unwrap();
    let changed = client.get_document("orders", "o0001.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&changed.content[..], b"<order><total>1</total></order>");
    let checked = ok(&cli(&at, &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}

/// Exports the containers of dd45701, and compares them with what that release exported.
fn check_export(at: &[String], released: &Path, into: &Path) {
    for container in ["orders", "customers", "products", "books"] {
        drop(ok(&cli(at, &["export", container, into.join(container).to_str().unwrap()])));
    }
    let compare = ["--check", "--strict", "--quiet"];
    let sums = released.join("exported.sha256");
    drop(ok(&Command::new("sha256sum").args(compare).arg(sums).current_dir(into).output().unwrap()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_and_backups_of_the_second_release_open_whole() {
    let _turn = turn().await;
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released/dd45701");
    let folder = tempfile::tempdir().unwrap();
    let archive = released.join("data.tar.gz");
    drop(ok(&Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).output().unwrap()));
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_arg("--cluster-id", "compat"));
    formed(&mut cluster).await;
    let at = cluster.endpoints();
    check_export(&at, &released, &folder.path().join("exported"));
    for line in std::fs::read_to_string(released.join("queries.tsv")).unwrap().lines() {
        let (expected, query) = line.split_once('\t').unwrap();
        assert_eq!(ok(&cli(&at, &["query", query])).trim(), expected, "{query}");
    }
    until("every data directory is marked as upgraded", || async {
        let identity = |node| std::fs::read_to_string(folder.path().join(node).join("node.json")).unwrap();
        ["node1", "node2", "node3"].into_iter().all(|node| identity(node).contains(r#""format": 2"#))
    })
    .await;
    drop(cluster);

    let fresh = tempfile::tempdir().unwrap();
    let (node, _) = single(fresh.path()).await;
    let at = [node.client.clone()];
    let [since, full] = ["since.tar", "full.tar"].map(|file| released.join(file).display().to_string());
    drop(ok(&cli(&at, &["restore", "--from", &since, "--base", &full])));
    check_export(&at, &released, &fresh.path().join("exported"));
}
