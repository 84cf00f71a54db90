//! The identity of nodes: copied data folders, host names that resolve to the host itself, and one name for all nodes.
//!
//! Needs network namespaces.

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, left_to_ci, skipped, turn, until, within};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Longest wait for steps that start processes or copy shards.
const LONG: Duration = Duration::from_secs(180);

/// `None`: the current test is skipped.
fn hosts(count: u32) -> Option<Hosts> {
    if left_to_ci("root, for network namespaces") {
        return None;
    }
    let hosts = Hosts::new(count);
    if hosts.is_none() {
        skipped("this machine has no network namespaces");
    }
    hosts
}

fn log(hosts: &Hosts, host: u32) -> String {
    std::fs::read_to_string(hosts.log(host)).unwrap_or_default()
}

fn files(folder: &Path) -> BTreeSet<String> {
    let name = |entry: std::io::Result<std::fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
    std::fs::read_dir(folder).unwrap().map(name).collect()
}

/// A shell command that starts a server with these lines in `/etc/hosts`.
fn with_host_names(names: &str, server: &str) -> String {
    let names = format!("127.0.0.1 localhost\\n{names}");
    format!("sh -c 'printf \"{names}\" > /data/hosts && mount --bind /data/hosts /etc/hosts && exec {server}'")
}

fn status(hosts: &Hosts) -> String {
    hosts.run(1, "phoenixmldb-cluster status").1
}

#[tokio::test]
async fn a_copied_data_folder_is_refused_before_it_votes() {
    let _turn = turn().await;
    let Some(mut hosts) = hosts(4) else { return };
    let line = |host: u32| server_command(host, 3, SMALL_CLUSTER);
    (1..=3).for_each(|host| hosts.start(host, &line(host)));
    let status = hosts.healthy().await;
    assert!(status.starts_with("Cluster: default\n"), "a list of peers is enough to form a cluster: {status}");
    hosts.kill(3);
    let folder = hosts.folder().to_owned();
    let data = |host: u32| folder.join(format!("data{host}/node3"));
    let logs = |host: u32| files(&data(host).join("raftdb"));
    let copy = |from: u32, to: u32| {
        drop(std::fs::remove_dir_all(data(to)));
        assert!(Command::new("cp").arg("-a").args([data(from), data(to)]).status().unwrap().success());
    };

    // The replica starts while the original runs.
    copy(3, 4);
    hosts.start(3, &line(3));
    // The last heartbeat of the killed process can still make the cluster look healthy.
    until("the original runs", || async { hosts.run(3, "phoenixmldb-cluster ready").0 == 0 }).await;
    hosts.recovered().await;
    let before = logs(4);
    hosts.start(4, &line(3));
    within(LONG, "the copy ends", || std::future::ready(hosts.has_ended(4))).await;
    let said = log(&hosts, 4);
    assert!(said.contains("node3 is already running at node3:5433: another process"), "{said}");
    assert_eq!(logs(4), before, "its Raft logs were opened");
    assert!(log(&hosts, 3).contains("another process at 10.0.0.4:5433 has the identity of node3"));
    hosts.recovered().await;

    // The replica starts together with the whole cluster, before there is a leader. The later of the two is refused.
    (1..=4).for_each(|host| hosts.kill(host));
    copy(3, 4);
    let before = logs(3);
    (1..=3).for_each(|host| hosts.start(host, &line(host)));
    hosts.start(4, &line(3));
    within(LONG, "one of them ends", || std::future::ready(hosts.has_ended(3) || hosts.has_ended(4))).await;
    let (late, stays) = if hosts.has_ended(4) { (4, 3) } else { (3, 4) };
    assert_eq!(logs(late), before, "its Raft logs were opened");
    hosts.recovered().await;
    assert!(!hosts.has_ended(stays));

    // When no other process has the identity, the disk may start at another address.
    hosts.kill(stays);
    hosts.kill(late);
    copy(stays, late);
    hosts.start(late, &line(3));
    let address = if late == 4 { "10.0.0.4:5433" } else { "node3:5433" };
    until("node3 is a member at its new address", || async {
        hosts.run(1, "phoenixmldb-cluster members -o wide").1.contains(address)
    })
    .await;
    hosts.recovered().await;
}

#[tokio::test]
async fn a_node_never_advertises_a_loopback_address() {
    let _turn = turn().await;
    let Some(mut hosts) = hosts(3) else { return };
    for host in 1..=3 {
        let peers: Vec<String> = (1..=3).filter(|n| *n != host).map(|n| format!("10.0.0.{n}:5433")).collect();
        let peers = peers.join(",");
        let server = format!(
            "phoenixmldb-server --cluster --node-id node{host} --peers {peers} --data /data/node{host} {}",
            SMALL_CLUSTER.join(" ")
        );
        hosts.start(host, &with_host_names(&format!("127.0.1.1 node{host}\\n"), &server));
    }
    hosts.healthy().await;
    let members = hosts.run(1, "phoenixmldb-cluster members -o wide").1;
    assert!((1..=3).all(|n| members.contains(&format!("10.0.0.{n}:5433"))), "{members}");
}

#[tokio::test]
async fn one_host_name_for_all_peers_forms_one_cluster() {
    let _turn = turn().await;
    let Some(mut hosts) = hosts(3) else { return };
    let start = |hosts: &mut Hosts, host: u32, names: &[u32]| {
        let names: String = names.iter().map(|n| format!("10.0.0.{n} all.test\\n")).collect();
        let server = format!(
            "phoenixmldb-server --cluster --node-id node{host} --peers all.test:5433 --data /data/node{host} {}",
            SMALL_CLUSTER.join(" ")
        );
        hosts.start(host, &with_host_names(&names, &server));
    };
    // The name resolves to this node alone at first.
    start(&mut hosts, 1, &[1]);
    until("it makes no cluster of one", || async {
        log(&hosts, 1).contains("all.test:5433 resolves only to this node")
    })
    .await;
    hosts.kill(1);
    (1..=3).for_each(|host| start(&mut hosts, host, &[1, 2, 3]));
    hosts.healthy().await;
    until("all of them vote", || async {
        let status = status(&hosts);
        status.contains("healthy (leader)") && status.matches("healthy (follower)").count() == 2
    })
    .await;
}
