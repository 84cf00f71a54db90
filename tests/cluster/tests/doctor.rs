//! A cluster of six nodes in three zones: what `doctor` says about it, and a drill that kills a whole zone.

use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::drills::StartedByDrills;
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, cli, formed, ok, refused, turn, until, within};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

const ZONES: [&str; 3] = ["a", "b", "c"];

/// Time for a slow machine to give three more nodes their share.
const LIMIT: Duration = Duration::from_secs(240);

/// Two nodes in each zone. Those of the first three have votes.
async fn in_zones(folder: &Path) -> (LocalCluster, Client) {
    let mut cluster = LocalCluster::combined(folder, 3, &[PATIENT_TIMEOUTS, &["--shards", "4"]].concat()).unwrap();
    for (node, zone) in cluster.nodes.iter_mut().zip(ZONES) {
        node.add_args(&["--zone", zone]);
    }
    let client = formed(&mut cluster).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let peer = cluster.nodes[0].peer.clone();
    for (number, zone) in (4..).zip(ZONES) {
        let (name, ports) = (format!("node{number}"), free_ports(2).unwrap());
        let data = folder.join(&name).display().to_string();
        drop(ok(&cli(&[], &["join", "--node-id", &name, "--bootstrap-peer", &peer, "--data", &data])));
        let args = [&["--cluster", "--zone", zone], PATIENT_TIMEOUTS].concat();
        let mut node = LocalNode::new("phoenixmldb-server", &name, folder, (ports[0], ports[1]), &args).unwrap();
        node.start().unwrap();
        cluster.nodes.push(node);
    }
    within(LIMIT, "six nodes are even", || async {
        let seen = client.get_cluster().await.unwrap();
        let has_share = seen.nodes.iter().filter(|node| node.shard_copies == 2).count() == 6;
        has_share && seen.balance.as_ref().is_some_and(|balance| balance.balanced) && seen.moves.is_empty()
    })
    .await;
    (cluster, client)
}

/// What `doctor` says, and its exit code.
fn doctor(at: &[String]) -> (Option<i32>, Value) {
    let ended = cli(at, &["doctor", "--json"]);
    let said = serde_json::from_slice(&ended.stdout);
    (ended.status.code(), said.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&ended.stderr))))
}

/// The names of the checks that have found something, without those that measure the speed of this machine.
fn found(diagnosis: &Value) -> Vec<&str> {
    let findings = diagnosis["findings"].as_array().unwrap().iter();
    let checks = findings.map(|finding| finding["check"].as_str().unwrap());
    checks.filter(|check| !["round-trip", "sync"].contains(check)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_in_three_zones_survives_the_loss_of_one() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut cluster, client) = in_zones(folder.path()).await;
    let at = cluster.endpoints();
    until("only a backup is missing", || async { found(&doctor(&at).1) == ["backups"] }).await;
    drop(ok(&cli(&at, &["backup", "--to", &folder.path().join("monday.tar").display().to_string()])));
    let (mut code, mut well) = (None, Value::Null);
    until("nothing is found", || {
        (code, well) = doctor(&at);
        std::future::ready(found(&well).is_empty())
    })
    .await;
    assert_eq!(code, Some(if well["findings"] == serde_json::json!([]) { 0 } else { 5 }), "{well}");
    assert_eq!(
        (&well["survives"]["node"]["survives"], &well["survives"]["zone"]["survives"]),
        (&true.into(), &true.into())
    );
    let shown = ok(&cli(&at, &["status", "--verbose"]));
    assert!(shown.contains("\nSurvives the loss of any one zone: yes\n"), "{shown}");

    let (data, reports) = (folder.path().display().to_string(), folder.path().join("reports").display().to_string());
    let _started = StartedByDrills(folder.path());
    let drill = ["drill", "run", "zone-loss", "--yes", "--json", "--reports", &reports, "--data", &data];
    let report: Value = serde_json::from_str(&ok(&cli(&at, &drill))).unwrap();
    println!("{report}");
    for (field, expected) in [("lostWrites", 0), ("staleReads", 0), ("fewestCopies", 2), ("copies", 3)] {
        assert_eq!(report[field], expected, "{field}: {report}");
    }
    assert!(report["acknowledgedWrites"].as_u64().unwrap() > 0, "{report}");

    let at_work = cluster.nodes.iter_mut().position(|node| node.ended().is_none()).unwrap();
    let victim = &mut cluster.nodes[at_work];
    victim.kill().unwrap();
    let name = victim.name.clone();
    until("its loss shows", || async {
        client
            .get_cluster()
            .await
            .is_ok_and(|seen| seen.nodes.iter().any(|node| node.name == name && node.state == "down"))
    })
    .await;
    let (code, ill) = doctor(&at);
    assert_eq!((code, found(&ill)[..2].to_vec()), (Some(5), vec!["nodes", "survival"]), "{ill}");
    assert!(ill["survives"]["node"]["why"].as_str().unwrap().contains(&name), "{ill}");
    assert_eq!(refused(&cli(&at, &["doctor"])).0, 5);
}
