//! The commands that prevent and undo deletions, or make them final. Simulation covers retention and splits.

use crate::pty::Pty;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_cluster_tests::{cli, ok, refused, single_with, stored, turn};

#[tokio::test]
async fn deletions_are_undone_confirmed_or_made_final() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), &["--shards", "2"]).await;
    let run = |line: &str| cli(&client.nodes(), &line.split(' ').collect::<Vec<_>>());
    ok(&run("container create c")).clear();
    for name in ["kept.xml", "secret.xml"] {
        client.put_document("c", name, "<a/>").await.unwrap();
    }
    let before = client.get_document("c", "secret.xml", Consistency::Strong).await.unwrap().document.unwrap().version;

    ok(&run("container delete c --yes")).clear();
    ok(&run("container create c")).clear();
    assert!(ok(&run("container ls --deleted")).contains("\nc "));
    assert!(refused(&run("container undelete c")).1.contains("--as c-undeleted"));
    assert!(refused(&run("container undelete c --as xquery-modules")).1.contains("system container"));
    ok(&run("container undelete c --as old")).clear();

    ok(&run("rm old secret.xml")).clear();
    let read_earlier = || run(&format!("get old secret.xml --at {before}")).status.success();
    assert!(read_earlier());
    ok(&run("rm old secret.xml --purge --yes")).clear();
    assert!(!read_earlier());

    assert!(refused(&run("container set old --expire-after 1s")).1.contains("add --yes"));
    let program = phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap();
    let line = format!("{} container set old --expire-after 1s", program.display());
    let mut terminal = Pty::start(&line, (200, 20), &[("PHOENIXMLDB_ENDPOINTS", &node.client)]);
    terminal.until("the question", |screen| screen.contains("deletes 1 existing document"));
    terminal.press("no\r");
    assert!(terminal.end().text().contains("does not match"));
    assert!(stored(&client, "old", "kept.xml").await.is_some());

    ok(&run("container delete old --purge --yes")).clear();
    assert!(refused(&run("container undelete old")).1.contains("no such deleted container"));
}
