//! With `--log-format json`, every line that a server writes is one JSON object.

use phoenixmldb_cluster_tests::{run_server, single_with, turn};
use serde_json::Value;

fn entries(log: &str) -> Vec<Value> {
    let entry = |line: &str| {
        let entry: Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert!(["timestamp", "level", "target"].iter().all(|member| entry[member].is_string()), "{line}");
        entry
    };
    log.lines().map(entry).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_logs_only_json_from_its_start_to_its_end() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config.json");
    std::fs::write(&config, r#"{"logging": {"format": "json", "level": "info,a[=debug", "two\nlines": 1}}"#).unwrap();
    let (mut node, _) = single_with(folder.path(), &["--shards", "1", "--config", config.to_str().unwrap()]).await;
    node.stop().unwrap();
    let entries = entries(&std::fs::read_to_string(folder.path().join("local.log")).unwrap());
    for expected in ["ignoring \"a[=debug\"", "logging.two\nlines has no effect", "listening on", "shutting down"] {
        let has_it = |entry: &Value| entry["message"].as_str().is_some_and(|message| message.starts_with(expected));
        assert!(entries.iter().any(has_it), "{expected}: {entries:?}");
    }
}

#[test]
fn every_fatal_error_of_both_servers_is_json() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for program in ["phoenixmldb-server", "phoenixmldb-controller"] {
        // A mistyped flag, an empty configuration file, and a file in place of the data directory.
        for (args, status) in [(["--prot", "0"], 2), (["--config", path], 2), (["--log", "off"], 1)] {
            let common = ["--node-id", "node1", "--data", path, "--log-format", "json"];
            let (code, log) = run_server(program, &[&args[..], &common].concat());
            let entries = entries(&log);
            assert_eq!((code, entries.len()), (status, 1), "{log}");
            assert_eq!(entries[0]["message"], format!("cannot run {program}"));
            assert!(["why", "next"].iter().all(|part| entries[0][part].as_str().unwrap().len() > 1), "{log}");
        }
    }
}
