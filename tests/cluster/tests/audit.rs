//! What a node writes down about its callers, and what operators see of them.

use crate::shared::step;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user};
use phoenixmldb_cluster_tests::{cli, http, ok, refused, single_with, turn, until};
use serde_json::Value;
use std::path::Path;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_log_has_reads_and_writes_where_they_are_wanted() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("server.json");
    std::fs::write(&config, r#"{"audit": {"reads": true}, "server": {"openMetrics": true}}"#).unwrap();
    let (node, open) =
        single_with(folder.path(), &["--shards", "1", "--audit-writes", "--config", &config.display().to_string()])
            .await;
    let at = vec![node.client.clone()];
    open.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    let forged = refusal(anna.add_user("eve\n{\"user\":\"anna\"}", None, vec!["reader".into()]).await);
    assert!(forged.code == phoenixmldb_client::Code::InvalidArgument && !forged.message.contains('\n'), "{forged:?}");
    anna.put_document("orders", "a.xml", "<card>4111</card>").await.unwrap();
    open.get_document("orders", "a.xml", Consistency::Strong).await.unwrap();
    // Its line is written when the result has ended, which may be after its summary has arrived.
    anna.query("collection('orders')/card[. = '4111']").await.unwrap();
    anna.set_role("anonymous", vec!["get".into()]).await.unwrap();
    refusal(open.query("collection(concat('ord', 'ers'))").await);
    // The line of an admin's call is on the disk before the answer, and so are all before it.
    anna.require_login(true).await.unwrap();

    let file = folder.path().join("local/audit.log");
    let log = std::fs::read_to_string(&file).unwrap();
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let line = |call: &str| {
        let line = lines.iter().find(|line| line["call"].as_str().unwrap().ends_with(call)).unwrap();
        format!("{} {} {}", line["user"], line["about"], line["outcome"])
    };
    assert_eq!(line("/PutDocument"), r#""anna" ["orders","orders/a.xml"] "OK""#);
    assert_eq!(line("/GetDocument"), r#""" ["orders","orders/a.xml"] "OK""#);
    assert!(line("/Execute").starts_with(r#""anna" ["sha256:"#) && line("/Execute").contains(r#""orders""#), "{log}");
    let is_denied = |line: &&Value| line["outcome"] == "PERMISSION_DENIED" && line["about"][1] == "orders";
    assert_eq!(lines.iter().filter(is_denied).count(), 1, "a refusal in the middle of a query: {log}");
    assert!(!log.contains("card"), "neither documents nor queries: {log}");

    // As after a rotation, and after somebody has changed a byte.
    let (older, newer) = log.split_at(log.find('\n').unwrap() + 1);
    let verify = |newer: &str| {
        let files = [("audit.1", older), ("audit.0", newer)].map(|(name, text)| {
            std::fs::write(folder.path().join(name), text).unwrap();
            folder.path().join(name).display().to_string()
        });
        cli(&[], &["audit", "verify", &files[0], &files[1]])
    };
    assert!(ok(&verify(newer)).starts_with(&format!("{} lines verified; the last is", lines.len())));
    let (code, error) = refused(&verify(&newer.replacen("anna", "anne", 1)));
    assert!(code == 1 && error.contains("line 2 has been modified"), "{code} {error}");

    // Operators see who calls without a login, and who was refused.
    assert_eq!(refusal(open.query("1").await).message, "this cluster requires authentication");
    until("the refusal is shown", || async {
        let seen = anna.get_cluster().await.unwrap().security_details.unwrap();
        let is_shown =
            seen.refusals.iter().any(|refused| (&*refused.call, &*refused.code) == ("Execute", "UNAUTHENTICATED"));
        is_shown && seen.nodes[0].anonymous_clients == ["127.0.0.1"]
    })
    .await;
    let metrics = http::get(&node.client, "/metrics").await;
    assert!(metrics.status == 200 && metrics.body.contains("phoenixmldb_callers{way=\"anonymous\"} 1"), "{metrics:?}");

    step(the_audit_log_names_only_the_containers_that_a_query_reads(&anna, &file)).await;
}

async fn the_audit_log_names_only_the_containers_that_a_query_reads(anna: &Client, file: &Path) {
    anna.create_container("archive", ContainerOptions::default(), false).await.unwrap();
    anna.set_role("clerk", vec!["query:orders".into()]).await.unwrap();
    anna.add_user("bob", Some(PASSWORD), vec!["clerk".into()]).await.unwrap();
    user(&anna.nodes(), "bob").query("count(collection('orders'))").await.unwrap();

    let entry = || {
        let log = std::fs::read_to_string(file).unwrap();
        let mut entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        entries.find(|entry| entry["user"] == "bob" && entry["call"].as_str().unwrap().ends_with("/Execute"))
    };
    until("the query is in the audit log", || async { entry().is_some() }).await;
    assert_eq!(entry().unwrap()["about"].as_array().unwrap()[1..], ["orders"]);
}
