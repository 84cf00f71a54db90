//! The commands that accept the loss of data. The simulation tests how shards go on without their majority.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions};
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, cli, formed, healthy, ok, refused, stored, turn, until};
use phoenixmldb_local::LocalCluster;
use std::path::Path;

#[tokio::test]
async fn shards_without_any_replica_are_refilled_or_begin_again() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [PATIENT_TIMEOUTS, &["--shards", "4", "--replicas", "1"]].concat();
    let mut cluster = LocalCluster::split(folder.path(), 1, 2, &args).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let refilled = lost_shards_are_refilled_from_a_backup(folder.path(), &mut cluster, &client).await;
    healthy(&client).await;
    // Naming a shard that was restarted repeats the earlier acceptance, which is not an error.
    let intact = (0..4).find(|shard| !refilled.contains(shard)).unwrap();
    lost_shards_begin_again_without_documents(&mut cluster, &client, intact).await;
}

/// The data node that gives out no timestamps, and the shards whose only replica it has.
async fn victim(client: &Client) -> (String, Vec<u32>) {
    let seen = client.get_cluster().await.unwrap();
    let name = ["node1", "node2"].map(str::to_owned).into_iter().find(|name| !seen.clock_nodes.contains(name)).unwrap();
    let shards = seen.shards.iter().filter(|shard| shard.replicas[0].node == name).map(|shard| shard.id).collect();
    (name, shards)
}

/// Returns the shards that were lost.
async fn lost_shards_are_refilled_from_a_backup(
    folder: &Path,
    cluster: &mut LocalCluster,
    client: &Client,
) -> Vec<u32> {
    let keyed = ContainerOptions { shard_key_path: "/k/@key".to_owned(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    let put_keyed = async |round: u32| {
        for number in 0..20 {
            let text = format!("<k key=\"{number}\">{round}</k>");
            client.put_document("keyed", &format!("{number}.xml"), text).await.unwrap();
        }
    };
    write(client, 1).await;
    put_keyed(1).await;
    let at = cluster.endpoints();
    let file = folder.join("backup.tar").display().to_string();
    drop(ok(&cli(&at, &["backup", "--to", &file])));
    write(client, 2).await;
    put_keyed(2).await;

    let (dead, lost) = victim(client).await;
    cluster.node(&dead).unwrap().kill().unwrap();
    std::fs::remove_dir_all(folder.join(&dead)).unwrap();
    until("the node is down", || async { ok(&cli(&at, &["status"])).contains(&format!("{dead}: down")) }).await;
    cluster.node(&dead).unwrap().start().unwrap();
    let typed = lost.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let said = ok(&cli(&at, &["restore-node", &dead, "--from", &file, "--accept-data-loss", &typed]));
    assert!(said.starts_with(&format!("shards {typed} reflect the backup of 20")), "{said}");

    // Documents of the lost shards are those of the backup, and all others are current.
    let round_on = |shard: u32| if lost.contains(&shard) { 1 } else { 2 };
    for number in 0..20 {
        let name = format!("{number}.xml");
        let round = round_on(client.locate("orders", &name).await.unwrap().shard);
        assert_eq!(stored(client, "orders", &name).await, Some(format!("<o>{round}</o>")));
        let round = round_on(client.locate_key("keyed", &number.to_string()).await.unwrap().shard);
        assert_eq!(stored(client, "keyed", &name).await, Some(format!("<k key=\"{number}\">{round}</k>")));
    }
    assert_eq!(ok(&cli(&at, &["query", "count(collection('keyed'))"])), "20\n");

    // A repeated refill respects what clients have deleted since.
    ok(&cli(&at, &["rm", "keyed", "--prefix", "", "--purge", "--yes"])).clear();
    let said = ok(&cli(&at, &["restore-node", &dead, "--from", &file, "--refill", &typed]));
    assert!(said.contains(": 0 documents restored"), "{said}");

    // A successor of a container is not refilled, and that does not go unnoticed.
    ok(&cli(&at, &["container", "delete", "keyed", "--purge", "--yes"])).clear();
    client.create_container("keyed", ContainerOptions::default(), false).await.unwrap();
    let skipped = cli(&at, &["restore-node", &dead, "--from", &file, "--refill", &typed]);
    let said = String::from_utf8_lossy(&skipped.stderr);
    assert!(skipped.status.code() == Some(9) && said.contains("container keyed: it was restored"), "{said}");
    lost
}

async fn lost_shards_begin_again_without_documents(cluster: &mut LocalCluster, client: &Client, intact: u32) {
    let (dead, missing) = victim(client).await;
    let lost = missing.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let accept =
        |shards: &str| refused(&cli(&cluster.endpoints(), &["remove-node", &dead, "--accept-data-loss", shards]));
    let (code, error) = accept(&format!("shard={intact}"));
    assert!(code == 8 && error.contains(&format!("shard {intact} still has a quorum")), "{code} {error}");
    let (code, error) = accept("shard=99");
    assert!(code == 2 && error.contains("shard 99 does not exist; the shard count is 4"), "{code} {error}");
    cluster.node(&dead).unwrap().kill().unwrap();
    let at: Vec<String> =
        cluster.nodes.iter().filter(|node| node.name != dead).map(|node| node.client.clone()).collect();
    let partial =
        QueryOptions { allow_partial: true, consistency: Consistency::Strong.into(), ..QueryOptions::default() };
    // The first runs on the shards, and the second on the coordinator.
    for count in ["count(collection('orders')//o)", "count((collection('orders'), ())/o)"] {
        until("a partial query lists the lost shards", || async {
            let found = client.query_with(count, Vec::new(), partial.clone()).await;
            found.is_ok_and(|found| found.summary.missing_shards == missing)
        })
        .await;
    }
    until("the node is down, and what was only there is given up", || async {
        cli(&at, &["remove-node", &dead, "--accept-data-loss", &lost, "--timeout", "60s"]).status.success()
    })
    .await;
    until("every shard answers", || async {
        let count = client.query("count(collection('orders')//o)").await;
        count.is_ok_and(|found| found.items[0].text.parse::<u64>().is_ok_and(|left| left < 60))
    })
    .await;
    write(client, 2).await;
    check_documents(client, 2).await;
}
