//! `phoenixmldb-admin` restores and checks the data directory of a server that is not running.

use phoenixmldb_cluster_tests::{cli, ok, refused, single, small_single, turn};
use phoenixmldb_engine::RocksEngine;
use phoenixmldb_store::{Batch, Cf, Kv};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn admin(verb: &str, data: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(phoenixmldb_local::sibling("phoenixmldb-admin").unwrap());
    // The settings of a real server must not reach the temporary one.
    command.arg(verb).arg(data).args(flags).env("PHOENIXMLDB_CLUSTER", "true").output().unwrap()
}

/// The largest file with this extension.
fn largest(folder: &Path, extension: &str) -> PathBuf {
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|found| found == extension));
    files.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
}

fn flip_a_bit(file: &Path, offset: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[offset] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// Damages a copy of a data directory, and returns the report of `check`.
fn check_damaged(data: &Path, damage: impl FnOnce(&Path)) -> String {
    let folder = tempfile::tempdir().unwrap();
    let copy = folder.path().join("copy");
    assert!(Command::new("cp").arg("-r").arg(data).arg(&copy).status().unwrap().success());
    damage(&copy);
    let output = admin("check", &copy, &[]);
    let (code, error) = refused(&output);
    assert_eq!(code, 5, "{error}");
    assert!(error.contains("phoenixmldb-admin restore"), "{error}");
    String::from_utf8(output.stdout).unwrap()
}

fn damage_is_reported(data: &Path) {
    let report = check_damaged(data, |copy| std::fs::write(copy.join("map.json"), "{").unwrap());
    assert!(report.contains("map.json: damaged") && report.contains("datadb: ok"), "{report}");
    let report = check_damaged(data, |copy| std::fs::remove_file(copy.join("node.json")).unwrap());
    assert!(report.contains("node.json: damaged: it is missing"), "{report}");
    let report = check_damaged(data, |copy| flip_a_bit(&copy.join("control.state"), 20));
    assert!(report.contains("control.state: damaged"), "{report}");
    let report = check_damaged(data, |copy| std::fs::remove_file(copy.join("raftdb/CURRENT")).unwrap());
    assert!(report.contains("raftdb: damaged"), "{report}");
    let report = check_damaged(data, |copy| std::fs::remove_dir_all(copy.join("datadb")).unwrap());
    assert!(report.contains("datadb: damaged: it is missing"), "{report}");
    let report = check_damaged(data, |copy| std::fs::remove_file(largest(&copy.join("datadb"), "sst")).unwrap());
    assert!(report.contains("datadb: damaged"), "{report}");
    let report = check_damaged(data, |copy| flip_a_bit(&largest(&copy.join("datadb"), "sst"), 10));
    assert!(report.contains("datadb: damaged") && report.contains("checksum"), "{report}");
    let report = check_damaged(data, |copy| {
        let engine = RocksEngine::open(&copy.join("datadb")).unwrap();
        let (key, _) = engine.snapshot().scan(Cf::Block, vec![0]..vec![1]).next().unwrap().unwrap();
        let mut batch = Batch::default();
        batch.delete(Cf::Block, key.to_vec());
        engine.write(batch).unwrap();
        engine.flush().unwrap();
    });
    assert!(report.contains("datadb: ok") && report.matches(": damaged (").count() == 1, "{report}");
    assert!(report.contains("  orders, \"o") && report.contains("it is missing"), "{report}");
}

#[tokio::test]
async fn a_backup_is_restored_and_checked_without_a_server() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut source, _) = small_single(folder.path()).await;
    let at = [source.client.clone()];
    let path = |name: &str| folder.path().join(name).display().to_string();
    ok(&cli(&at, &["container", "create", "orders", "--index", "total"])).clear();
    for number in 1..=4 {
        std::fs::write(path("order.xml"), format!("<order><total>{number}</total></order>")).unwrap();
        ok(&cli(&at, &["put", "orders", &format!("o{number}.xml"), &path("order.xml")])).clear();
    }
    ok(&cli(&at, &["backup", "--to", &path("backup.tar")])).clear();
    let used = folder.path().join("local");
    let (code, error) = refused(&admin("check", &used, &[]));
    assert!(code == 8 && error.contains("is in use by pid"), "{error}");
    source.kill().unwrap();
    ok(&admin("check", &used, &[])).clear();
    let (code, error) = refused(&admin("restore", &used, &["--from", &path("backup.tar")]));
    assert!(code == 8 && error.contains("is not empty"), "{error}");

    let target = tempfile::tempdir().unwrap();
    let data = target.path().join("local");
    assert_eq!(refused(&admin("check", &data, &[])).0, 1);
    assert!(!data.exists(), "check creates nothing");
    std::fs::write(path("cut.tar"), &std::fs::read(path("backup.tar")).unwrap()[..700]).unwrap();
    assert_eq!(refused(&admin("restore", &data, &["--from", &path("cut.tar"), "--shards", "2"])).0, 1);
    assert_eq!(std::fs::read_dir(&data).unwrap().count(), 1, "only the lock file remains");
    ok(&admin("restore", &data, &["--from", &path("backup.tar"), "--shards", "2", "--data-only"])).clear();

    let report: Value = serde_json::from_str(&ok(&admin("check", &data, &["--json"]))).unwrap();
    let shards = report["shards"].as_array().unwrap();
    let versions: u64 = shards.iter().map(|shard| shard["versions"].as_u64().unwrap()).sum();
    assert!(report["ok"] == true && shards.len() == 2 && versions == 4, "{report}");
    damage_is_reported(&data);

    let (restored, client) = single(target.path()).await;
    assert!(!client.get_security().await.unwrap().adopting_hosts, "the database has documents");
    let at = [restored.client.clone()];
    assert_eq!(ok(&cli(&at, &["query", "sum(collection('orders')/order/total)"])), "10\n");
    let info: Value =
        serde_json::from_str(&ok(&cli(&at, &["container", "info", "orders", "--shards", "--json"]))).unwrap();
    assert_eq!(info["averageDocumentBytes"], "<order><total>1</total></order>".len());
    assert!(info["modifiedMs"].as_u64().unwrap() >= info["createdMs"].as_u64().unwrap(), "{info}");
    for field in ["documents", "nodes", "storageBytes", "indexBytes"] {
        let sum: u64 = info["shards"].as_array().unwrap().iter().map(|shard| shard[field].as_u64().unwrap()).sum();
        assert!(sum > 0 && info[field] == sum, "{field}: {info}");
    }
}
