//! Shards whose majority is lost for good go on with what is left, once an operator has typed that this may cost data.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, cli, formed, ok, refused, stored, turn, two_with_common_shards, until, until_copies_are_equal,
};
use phoenixmldb_local::LocalCluster;

#[tokio::test]
async fn dead_nodes_are_removed_with_the_majority_of_some_shards() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 5, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let at = cluster.endpoints();
    let equal = ok(&cli(&at, &["check", "--shards"]));
    assert_eq!(equal.matches("3 equal").count(), 16, "every copy has every document: {equal}");
    let ([a, b], lost) = two_with_common_shards(&client.get_cluster().await.unwrap());
    let typed = lost.iter().map(|shard| format!("shard={shard}")).collect::<Vec<_>>().join(",");

    let (code, error) = refused(&cli(&at, &["remove-node", &a, "--accept-data-loss", "shard=0"]));
    assert!(code == 8 && error.contains("shard 0 still has a quorum"), "{code} {error}");
    let (code, error) = refused(&cli(&at, &["remove-node", &a, "--accept-data-loss", "shard=99"]));
    assert!(code == 2 && error.contains("shard 99 does not exist; the shard count is 16"), "{code} {error}");

    for victim in [&a, &b] {
        cluster.node(victim).unwrap().kill().unwrap();
    }
    until("both are down", || async {
        let status = ok(&cli(&at, &["status"]));
        [&a, &b].iter().all(|name| status.contains(&format!("{name}: down")))
    })
    .await;
    // A leader that is left says with a later heartbeat that nobody follows it.
    until("a refusal says what to type", || async {
        let (code, error) = refused(&cli(&at, &["remove-node", &a]));
        code == 8 && error.contains("has no quorum without") && error.contains(&format!("--accept-data-loss {typed}\n"))
    })
    .await;
    let removed = cli(&at, &["remove-node", &a, &b, "--accept-data-loss", &typed, "--timeout", "60s"]);
    assert_eq!(ok(&removed), format!("{a} is removed\n{b} is removed\n"));
    let notes = String::from_utf8_lossy(&removed.stderr).into_owned();
    assert!(notes.contains(&format!("shard {} recovers from its replica on node", lost[0])), "{notes}");

    // What the copies that are left had is all there, and every shard gets its three copies again.
    check_documents(&client, 1).await;
    write(&client, 2).await;
    until_copies_are_equal(&at).await;
    check_documents(&client, 2).await;

    // A shard goes on alone once, and not again whenever its node starts.
    let mut restarted = Vec::new();
    for node in
        cluster.nodes.iter_mut().filter(|node| node.name.starts_with("node") && node.name != a && node.name != b)
    {
        node.kill().unwrap();
        node.start().unwrap();
        restarted.push([node.client.clone()]);
    }
    // The retries of a client do not outlast the start of all nodes.
    until("the nodes are ready", || async { restarted.iter().all(|node| cli(node, &["ready"]).status.success()) })
        .await;
    check_documents(&client, 2).await;
    until_copies_are_equal(&at).await;
}

#[tokio::test]
async fn a_shard_without_any_copy_begins_again_without_documents() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [LONG_TIMEOUTS, &["--replicas", "1"]].concat();
    let mut cluster = LocalCluster::split(folder.path(), 1, 4, &args).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&client, 1).await;
    let seen = client.get_cluster().await.unwrap();
    let dead = (1..=4).map(|number| format!("node{number}")).find(|name| !seen.clock_nodes.contains(name)).unwrap();
    let lost = seen.shards.iter().filter(|shard| shard.replicas[0].node == dead).map(|shard| shard.id.to_string());
    let lost = lost.collect::<Vec<_>>().join(",");
    let before: u64 = seen.shards.iter().map(|shard| shard.documents).sum();
    cluster.node(&dead).unwrap().kill().unwrap();
    let at: Vec<String> =
        cluster.nodes.iter().filter(|node| node.name != dead).map(|node| node.client.clone()).collect();
    until("the node is down, and what was only there is given up", || async {
        cli(&at, &["remove-node", &dead, "--accept-data-loss", &lost, "--timeout", "60s"]).status.success()
    })
    .await;
    until("every shard answers", || async {
        let count = client.query("count(collection('orders')//o)").await;
        count.is_ok_and(|found| found.items[0].text.parse::<u64>().is_ok_and(|left| left < 60))
    })
    .await;
    assert!(before <= 60);
    write(&client, 2).await;
    check_documents(&client, 2).await;
}

#[tokio::test]
async fn shards_without_any_replica_are_refilled_from_a_backup() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [LONG_TIMEOUTS, &["--replicas", "1"]].concat();
    let mut cluster = LocalCluster::split(folder.path(), 1, 4, &args).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let keyed = ContainerOptions { shard_key_path: "/k/@key".to_owned(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    let put_keyed = async |round: u32| {
        for number in 0..40 {
            let text = format!("<k key=\"{number}\">{round}</k>");
            client.put_document("keyed", &format!("{number}.xml"), text).await.unwrap();
        }
    };
    write(&client, 1).await;
    put_keyed(1).await;
    let at = cluster.endpoints();
    let file = folder.path().join("backup.tar").display().to_string();
    drop(ok(&cli(&at, &["backup", "--to", &file])));
    write(&client, 2).await;
    put_keyed(2).await;

    let seen = client.get_cluster().await.unwrap();
    let dead = (1..=4).map(|number| format!("node{number}")).find(|name| !seen.clock_nodes.contains(name)).unwrap();
    let lost: Vec<u32> =
        seen.shards.iter().filter(|shard| shard.replicas[0].node == dead).map(|shard| shard.id).collect();
    cluster.node(&dead).unwrap().kill().unwrap();
    std::fs::remove_dir_all(folder.path().join(&dead)).unwrap();
    until("the node is down", || async { ok(&cli(&at, &["status"])).contains(&format!("{dead}: down")) }).await;
    cluster.node(&dead).unwrap().start().unwrap();
    let typed = lost.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let said = ok(&cli(&at, &["restore-node", &dead, "--from", &file, "--accept-data-loss", &typed]));
    assert!(said.starts_with(&format!("shards {typed} reflect the backup of 20")), "{said}");

    // Documents of the lost shards are those of the backup, and all others are current.
    let round_on = |shard: u32| if lost.contains(&shard) { 1 } else { 2 };
    for number in 0..40 {
        let name = format!("{number}.xml");
        let round = round_on(client.locate("orders", &name).await.unwrap().shard);
        assert_eq!(stored(&client, "orders", &name).await, Some(format!("<o>{round}</o>")));
        let round = round_on(client.locate_key("keyed", &number.to_string()).await.unwrap().shard);
        assert_eq!(stored(&client, "keyed", &name).await, Some(format!("<k key=\"{number}\">{round}</k>")));
    }
    assert_eq!(ok(&cli(&at, &["query", "count(collection('keyed'))"])), "40\n");
}
