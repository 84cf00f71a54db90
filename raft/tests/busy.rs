//! Overloaded machines: slow disks, and threads that get no time. Neither may cost a group its leader.

use crate::common::sim::{Shape, Sim, pass};
use crate::common::{Node, Settings, Toy, leader, until};
use bytes::Bytes;
use phoenixmldb_raft::{GroupMetrics, MemoryLog, Peer, Timing};
use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

#[tokio::test(start_paused = true)]
async fn disks_slower_than_an_election_timeout_keep_their_leader() {
    for seed in 1..=10 {
        let sim = Sim::start(seed, Shape { sync_ms: (300, 500), ..Shape::default() }).await;
        let at = sim.leader().await;
        let term = sim.group(at).status().term;
        assert!(term <= 6, "{term} elections");
        for number in 0..20 {
            sim.group(at).propose(Bytes::from(number.to_string())).await.unwrap();
            sim.group(at).read_barrier().await.unwrap();
        }
        assert_eq!((sim.leader().await, sim.group(at).status().term), (at, term));
        sim.assert_no_faults();
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_stays() {
    let sim = Sim::start(72, Shape::default()).await;
    let at = sim.leader().await;
    let term = sim.group(at).status().term;
    pass(600_000).await;
    assert_eq!((sim.leader().await, sim.group(at).status().term), (at, term));
    sim.assert_no_faults();
}

/// Starts three nodes with one Raft thread each, as on a small machine.
fn cluster(groups: &[GroupId]) -> Vec<(Runtime, Node)> {
    let start = |id| {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let settings = Settings { timing: Timing::default(), ..Settings::default() };
        // Tasks that a worker starts stay on it.
        let node = runtime.spawn(async move { Node::start(id, None, Arc::new(MemoryLog::default()), &settings).await });
        let node = runtime.block_on(node).unwrap();
        (runtime, node)
    };
    let mut nodes: Vec<(Runtime, Node)> = (1..=3).map(start).collect();
    let members: BTreeMap<u64, Peer> = nodes.iter().map(|(_, node)| (node.peer.raft_id, node.peer.clone())).collect();
    for (runtime, node) in &mut nodes {
        for group in groups {
            drop(runtime.block_on(node.open(*group, Toy::default())));
        }
    }
    let (runtime, first) = &nodes[0];
    for group in groups {
        runtime.block_on(first.groups.get(*group).unwrap().initialize(members.clone())).unwrap();
    }
    nodes
}

#[test]
fn a_leader_with_a_busy_thread_is_not_replaced() {
    let group = GroupId(16);
    let (runtimes, nodes): (Vec<Runtime>, Vec<Node>) = cluster(&[group]).into_iter().unzip();
    let test = Builder::new_current_thread().enable_all().build().unwrap();
    let at = test.block_on(leader(&nodes, group));
    let open = |at: usize| nodes[at].groups.get(group).unwrap();
    let term = open(at).status().term;
    for busy in [at, (at + 1) % 3] {
        // The sleep blocks the only worker, so no Raft task of the node runs meanwhile.
        let work = runtimes[busy].spawn(async { std::thread::sleep(Duration::from_millis(700)) });
        test.block_on(work).unwrap();
        test.block_on(async {
            let written = || async { open(at).propose(Bytes::from("after")).await };
            until("it serves", || open(at).leadership().is_some()).await;
            written().await.unwrap();
        });
    }
    let elections: u64 = (0..3).map(|at| open(at).metrics().elections_total).sum();
    assert_eq!((open(at).status().term, elections), (term, term), "nobody else has stood since");
    runtimes.into_iter().for_each(Runtime::shutdown_background);
}

#[test]
fn heartbeats_do_not_grow_with_the_number_of_groups() {
    let groups: Vec<GroupId> = (16..36).map(GroupId).collect();
    let (runtimes, nodes): (Vec<Runtime>, Vec<Node>) = cluster(&groups).into_iter().unzip();
    let test = Builder::new_current_thread().enable_all().build().unwrap();
    let at: Vec<usize> = groups.iter().map(|group| test.block_on(leader(&nodes, *group))).collect();
    let frames = |lane: &str| -> u64 {
        let sent = nodes.iter().flat_map(|node| node.groups.traffic());
        sent.filter(|sent| sent.lane == lane).map(|sent| sent.frames_total).sum()
    };
    let heard = |metrics: GroupMetrics| metrics.heartbeats_sent.values().sum::<u64>();
    let heartbeats = || -> u64 {
        groups.iter().zip(&at).map(|(group, at)| heard(nodes[*at].groups.get(*group).unwrap().metrics())).sum()
    };
    test.block_on(until("all groups have begun", || {
        groups.iter().all(|group| nodes.iter().all(|node| node.groups.get(*group).unwrap().leader().is_some()))
    }));
    let (sent, urgent, before) = (frames("pulse"), frames("urgent"), heartbeats());
    test.block_on(until("a hundred heartbeats", || frames("pulse") >= sent + 100));
    let (messages, led) = (frames("pulse") - sent, heartbeats() - before);
    assert!(led >= 5 * messages, "{led} heartbeats of groups in {messages} messages");
    assert!(frames("urgent") - urgent <= 40, "{} messages of single groups", frames("urgent") - urgent);
    runtimes.into_iter().for_each(Runtime::shutdown_background);
}

#[test]
#[cfg(target_os = "linux")]
fn threads_of_raised_threads_are_raised_no_further() {
    let raised = || {
        phoenixmldb_raft::raise_priority();
        rustix::process::getpriority_process(None).unwrap()
    };
    let of_both = std::thread::spawn(move || (raised(), std::thread::spawn(raised).join().unwrap())).join().unwrap();
    assert_eq!(of_both.0, of_both.1);
}
