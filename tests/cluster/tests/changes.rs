//! The change feed, history and expiry through the command line. Simulation covers their behavior under faults.

use phoenixmldb_client::Client;
use phoenixmldb_client::changes::WatchOptions;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::{ChangeKind, Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, ok, refused, stored, turn};
use phoenixmldb_local::LocalCluster;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

const SMALL: &str = "<order><total>5</total></order>";
const LARGE: &str = "<order><total>500</total></order>";
const DAY_MS: u64 = 86_400_000;

/// The JSON lines of a command that has to succeed.
fn run(at: &[String], args: &[&str]) -> Vec<Value> {
    ok(&cli(at, &[args, &["--json"]].concat())).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap()
}

fn changes(events: &[Value]) -> Vec<String> {
    events.iter().map(|event| format!("{} {}", text(event, "type"), text(event, "name"))).collect()
}

async fn write_orders(client: &Client) {
    client.put_document("orders", "a.xml", SMALL).await.unwrap();
    let paid = PutOptions { metadata: Some([("status".to_owned(), "paid".to_owned())].into()), ..Default::default() };
    client.put_document_with("orders", "a.xml", LARGE, paid).await.unwrap();
    client.put_binary("orders", "img/logo", "image/png", vec![0_u8, 255], PutOptions::default()).await.unwrap();
    client.delete_document("orders", "a.xml", false).await.unwrap();
}

fn check_feed(at: &[String], since: &str, folder: &Path) {
    let all = run(at, &["watch", "orders", "--since", since, "--until", "now", "--content"]);
    assert_eq!(changes(&all), ["put a.xml", "put a.xml", "put img/logo", "delete a.xml"]);
    assert_eq!(all[0]["content"], SMALL);
    assert_eq!(all[1]["metadata"], json!({ "status": "paid" }));
    assert_eq!(all[2]["contentBase64"], "AP8=");

    // A fixed end spares each command the wait for the present to be resolved.
    let bounded = ["watch", "orders", "--until", text(&all[3], "version")];
    let watch = |node: usize, flags: &[&str]| changes(&run(&at[node..=node], &[&bounded[..], flags].concat()));
    assert_eq!(watch(0, &["--since", since, "--prefix", "img/"]), ["put img/logo"]);
    for filter in ["/order/total > 100", "declare variable $least := 100; /order[total > $least]"] {
        assert_eq!(watch(1, &["--since", since, "--where", filter]), ["put a.xml", "delete a.xml"], "{filter}");
    }
    let verbose = "error((), string-join((1 to 10000) ! 'é'))";
    let failed = run(at, &[&bounded[..], &["--since", since, "--where", verbose]].concat());
    assert!((1_000..=1_024).contains(&text(&failed[0], "filterError").len()));
    let failed = run(at, &[&bounded[..], &["--since", since, "--where", "doc('orders/exported.xml')"]].concat());
    assert_eq!(failed[0]["filterError"], "FODC0002: a filter cannot read other documents");
    let cursor = text(&all[1], "cursor");
    assert_eq!(watch(2, &["--after", cursor]), changes(&all[2..]));
    let file = folder.join("cursor").display().to_string();
    assert_eq!(watch(0, &["--since", since, "--cursor-file", &file, "--count", "1"]), changes(&all[..1]));
    assert_eq!(watch(1, &["--since", since, "--cursor-file", &file]), changes(&all[1..]));
    assert!(watch(2, &["--since", since, "--cursor-file", &file]).is_empty());

    for (flags, expected) in [
        (["--where", "/order["], "XPST0003"),
        (["--after", "nonsense"], "cursor"),
        (["--after", &cursor[..cursor.len() / 3]], "cursor"),
        (["--after", ""], "cursor"),
    ] {
        let (_, error) = refused(&cli(at, &[&bounded[..], &flags[..]].concat()));
        assert!(error.contains(expected), "{flags:?}: {error}");
    }
}

fn check_earlier_version_is_a_copy(at: &[String], version: &str) {
    let old = format!("dbxml:doc-at('orders/a.xml', {version})");
    for query in [
        format!("generate-id({old}) = generate-id({old})"),
        format!("{old} is dbxml:doc-at('phoenixmldb:///orders/a.xml', {version})"),
        format!("({old} << doc('orders/a.xml')) != (doc('orders/a.xml') << {old})"),
    ] {
        assert_eq!(ok(&cli(at, &["query", &query])).trim(), "true", "{query}");
    }
    for update in ["delete(.)", "copy(., 'orders/z.xml')", "move(., 'orders/z.xml')", "set-metadata(., 'k', 1)"] {
        let (_, error) = refused(&cli(at, &["query", &format!("{old} ! dbxml:{update}")]));
        assert!(error.contains("FOUP0002"), "{update}: {error}");
    }
}

async fn check_history(at: &[String], client: &Client) {
    let versions = run(at, &["history", "orders", "a.xml"]);
    assert_eq!(changes(&versions), ["delete a.xml", "put a.xml", "put a.xml"]);
    assert_eq!(run(at, &["history", "orders", "a.xml", "--limit", "2"]), &versions[..2]);
    let first = text(&versions[2], "version");
    assert_eq!(ok(&cli(at, &["get", "orders", "a.xml", "--at", first])).trim(), SMALL);
    assert_eq!(ok(&cli(at, &["query", "sum(collection('orders')//total)", "--at", first])).trim(), "5");
    assert_eq!(ok(&cli(at, &["query", &format!("string(dbxml:doc-at('orders/a.xml', {first}))")])).trim(), "5");

    assert_eq!(run(at, &["revert", "orders", "a.xml"])[0]["revertedTo"], versions[1]["version"]);
    let undeleted = run(at, &["get", "orders", "a.xml"]).remove(0);
    assert_eq!(undeleted["content"], LARGE);
    assert_eq!(undeleted["metadata"], json!({ "status": "paid" }));
    check_earlier_version_is_a_copy(at, first);
    run(at, &["revert", "orders", "a.xml", "--to", first]);
    let original = run(at, &["get", "orders", "a.xml"]).remove(0);
    assert_eq!(original["content"], SMALL);
    assert_eq!(original["metadata"], json!({}));
    let (_, error) = refused(&cli(at, &["revert", "orders", "a.xml", "--to", text(&versions[0], "version")]));
    assert!(error.contains("not exist"), "{error}");

    client.put_document("orders", "img/logo", "<svg/>").await.unwrap();
    assert_eq!(client.revert("orders", "img/logo", None).await.unwrap().document.media_type, "image/png");
    let logo = client.get_document("orders", "img/logo", Consistency::Strong).await.unwrap();
    assert_eq!(logo.content, vec![0_u8, 255]);
}

fn check_settings_are_copied(at: &[String], export: &str, folder: &Path) {
    let backup = folder.join("backup.tar").display().to_string();
    let summary = ok(&cli(at, &["backup", "--to", &backup, "--container", "orders"]));
    assert!(summary.contains(text(&run(at, &["backup", "ls", &backup])[0], "timestamp")), "{summary}");
    run(at, &["restore", "--from", &backup, "--container", "orders", "--as", "restored"]);
    run(at, &["import", "imported", export]);
    for container in ["restored", "imported"] {
        let info = run(at, &["container", "info", container]).remove(0);
        assert_eq!(info["historyMs"], 90 * DAY_MS, "{container}");
        assert_eq!(info["expireAfterMs"], 30 * DAY_MS, "{container}");
    }
    run(at, &["container", "set", "restored", "--expire-after", "off"]);
    let info = ok(&cli(at, &["container", "info", "restored"]));
    assert!(info.contains("History: 90d\n") && !info.contains("Expire after"), "{info}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_can_be_watched_listed_and_reverted() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "3"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let at = cluster.endpoints();
    for container in ["orders", "sessions"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
    }
    // The session expires while the other checks run.
    let mut sessions = client.watch("sessions", WatchOptions::default()).await.unwrap();
    client.put_document("sessions", "s1", "<session/>").await.unwrap();
    run(&at, &["container", "set", "sessions", "--expire-after", "1s", "--yes"]);

    run(&at, &["container", "set", "orders", "--history", "90d", "--expire-after", "30d"]);
    client.put_document("orders", "exported.xml", "<order/>").await.unwrap();
    let export = folder.path().join("export").display().to_string();
    let exported = run(&at, &["export", "orders", &export]).remove(0);
    Box::pin(write_orders(&client)).await;
    check_feed(&at, text(&exported, "timestamp"), folder.path());
    Box::pin(check_history(&at, &client)).await;
    check_settings_are_copied(&at, &export, folder.path());

    for kind in [ChangeKind::Put, ChangeKind::Delete] {
        let event = tokio::time::timeout(Duration::from_secs(60), sessions.next()).await.unwrap().unwrap();
        assert_eq!(event.change.unwrap().kind(), kind);
    }
    assert_eq!(stored(&client, "sessions", "s1").await, None);
}
