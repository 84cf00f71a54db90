//! The dashboard on a terminal, while its cluster loses a node.

use crate::pty::{Pty, and_then_modes};
use phoenixmldb_cluster_tests::{SHARDS, SMALL_CLUSTER, cli, formed, healthy, ok, turn};
use phoenixmldb_local::{LocalCluster, sibling};

/// The row of a node in the table or on the map: the name, followed by a gap.
fn row(screen: &str, node: &str) -> String {
    let begins = |line: &&str| line.trim_start_matches(['│', ' ', '>', '!', '~']).starts_with(&format!("{node}  "));
    screen.lines().find(begins).unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dashboard_shows_a_lost_node_and_the_new_leaders() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    let program = sibling("phoenixmldb-cluster").unwrap();
    let line = format!("{} --endpoint {} dashboard", program.display(), cluster.endpoints().join(","));
    let mut pty = Pty::start(&and_then_modes(&line), (140, 40), &[]);
    let names: Vec<String> = cluster.nodes.iter().map(|node| node.name.clone()).collect();
    pty.until("all nodes healthy", |screen| {
        screen.contains("All good. 3 shards x3, 3 nodes.")
            && names.iter().all(|name| row(screen, name).contains("healthy"))
    });

    // Kills the first node that the dashboard was given, so that it has to find another one.
    let victim = names[0].clone();
    cluster.nodes[0].kill().unwrap();
    pty.until("the node is down", |screen| {
        row(screen, &victim).contains("DOWN") && screen.contains(&format!("{victim} down; restart"))
    });
    pty.press("2");
    // Every shard has a leader again, and it is another node. A frame may arrive in pieces, so all rows are awaited.
    pty.until("other leaders", |screen| {
        let cells = row(screen, &victim);
        let leaders: usize = names[1..].iter().map(|name| row(screen, name).matches('L').count()).sum();
        screen.contains("Shard map")
            && cells.matches("fx").count() == SHARDS
            && !cells.contains('L')
            && leaders == SHARDS
    });

    cluster.nodes[0].start().unwrap();
    healthy(&client).await;
    pty.press("1");
    pty.until("healthy again", |screen| names.iter().all(|name| row(screen, name).contains("healthy")));
    pty.press("q");
    let pty = pty.end();
    assert!(pty.text().contains("code=0"), "{}", pty.text());
    pty.assert_restored();

    // Without a terminal, the dashboard prints one frame of text, or JSON.
    let text = ok(&cli(&cluster.endpoints(), &["dashboard"]));
    assert!(text.contains("> Overview") && !text.contains('\u{1b}'), "{text}");
    let json = ok(&cli(&cluster.endpoints(), &["top", "--json"]));
    assert!(json.starts_with(r#"{"apiVersion":"phoenixmldb.io/v1","kind":"ClusterSnapshot","data":{"#), "{json}");
}
