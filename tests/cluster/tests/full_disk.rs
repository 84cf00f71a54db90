//! A node whose disk is nearly full only reads, the others go on, and it catches up when there is room.

use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, left_to_ci, skipped, turn, until};
use std::process::Command;

/// Fills a host's disk up to its last megabytes, or takes back what that has used.
fn fill(hosts: &Hosts, host: u32, left: Option<u32>) {
    let data = format!("/proc/{}/root/data", hosts.pid(host));
    let script = match left {
        Some(left) => format!("fallocate -l $(($(stat -f -c '%a * %S' {data}) - ({left} << 20))) {data}/fill"),
        None => format!("rm {data}/fill"),
    };
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success(), "{script}");
}

#[tokio::test]
async fn a_full_disk_makes_a_node_read_only_until_there_is_room() {
    if left_to_ci("root, for namespaces and loop devices") {
        return;
    }
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(3).filter(|hosts| (1..=3).all(|n| hosts.make_disk(n))) else {
        return skipped("no hosts with disks of their own can be made here (needs root, ip and mkfs.ext4)");
    };
    for host in 1..=3 {
        hosts.start(host, &server_command(host, 3, SMALL_CLUSTER));
    }
    hosts.healthy().await;
    let cli =
        |host: u32, line: &str| hosts.run(host, &format!("phoenixmldb-cluster --endpoint node{host}:5432 {line}"));
    let query = |number: u32| format!("query \"put(<a>{number}</a>, 'c/{number}.xml')\"");
    let put = |host: u32, number: u32| cli(host, &format!("{} --timeout 5s", query(number)));
    let leaders = || -> Vec<String> {
        let shards = cli(1, "shards").1;
        shards.lines().filter_map(|line| line.split_whitespace().nth(2).map(str::to_owned)).collect()
    };
    assert_eq!(cli(1, "container create c").0, 0);
    assert_eq!(cli(1, "container create passages").0, 0);
    let load = "for \\$n in 1 to 30 return put(<p n='{\\$n}'><v>{\\$n} 1</v></p>, 'passages/' || \\$n)";
    assert_eq!(cli(1, &format!("query \"{load}\"")).0, 0);
    let nearest = "query \"string((for \\$p in collection('passages')/p order by dbxml:similarity(\\$p/v, [7, 1]) descending return \\$p/@n)[1])\"";
    until("node3 leads a shard", || async { leaders().contains(&"node3".to_owned()) }).await;

    fill(&hosts, 3, Some(10));
    until("others lead everything", || async { !leaders().contains(&"node3".to_owned()) }).await;
    until("status says why", || async { cli(1, "status").1.contains("node3: disk full, ") }).await;
    for number in 0..9 {
        let (code, _, error) = cli(1, &query(number));
        assert_eq!(code, 0, "{error}");
    }
    assert_eq!(cli(3, "query \"count(collection('c'))\"").1, "9\n", "it serves reads");
    assert_eq!(cli(1, "index create passages 'v as vector(2)'").0, 0);
    assert_eq!(cli(3, nearest).1, "7\n", "it searches without the segments that it could not store");

    fill(&hosts, 2, Some(10));
    until("two full disks of three are named", || async {
        let (code, _, error) = put(1, 40);
        code != 0 && error.contains("the disks of node2 and node3 are full")
    })
    .await;
    assert_eq!(cli(2, "query \"count(collection('c'))\" --consistency strong").0, 0);

    fill(&hosts, 1, Some(24));
    until("writes are refused with the reason", || async {
        let (code, _, error) = put(1, 41);
        code != 0 && error.contains("the disk of node") && error.contains("is full: the node is read-only")
    })
    .await;
    assert_eq!(cli(2, "query \"count(collection('c'))\" --consistency strong").0, 0);

    (1..=3).for_each(|host| fill(&hosts, host, None));
    until("writes are taken again", || async { put(2, 42).0 == 0 }).await;
    hosts.until_replicas_are_equal().await;
    assert_eq!(cli(3, nearest).1, "7\n");
    assert!((1..=3).all(|host| !hosts.has_ended(host)), "no process has ended");

    // The allocation fails, but only after it has taken all the space, including what is reserved for root.
    let filler = format!("/proc/{}/root/data/fill", hosts.pid(3));
    assert!(!Command::new("fallocate").args(["-l", "1G", &filler]).output().unwrap().status.success());
    hosts.kill(3);
    hosts.start(3, &server_command(3, 3, SMALL_CLUSTER));
    let get = "phoenixmldb-cluster --endpoint node3:5432 get c 42.xml --timeout 5s";
    until("a node that starts on a full disk serves reads", || async { hosts.run(3, get).0 == 0 }).await;
    fill(&hosts, 3, None);
    hosts.recovered().await;
}
