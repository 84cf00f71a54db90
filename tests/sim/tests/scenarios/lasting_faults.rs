//! While some links, a disk or a node stay half broken, every node that calls itself ready serves, and `status` names the culprit.

use crate::operated::{Cluster, SHARDS, node, nodes, operate, operate_with_seed};
use crate::{put, text};
use phoenixmldb_coordinator::ReadConsistency;
use phoenixmldb_coordinator::documents::PutRequest;
use phoenixmldb_raft::RaftGroup;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_scale::{drill_size, is_ci_run, is_long_run};
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_sim::{ClusterConfig, cores, run_in_order};
use phoenixmldb_status::{healthy, render};
use phoenixmldb_types::SessionId;
use std::panic::catch_unwind;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Service has to be back this long after a fault has begun.
const RECOVERY: Duration = Duration::from_secs(10);

/// The time that a process takes to report that it cannot serve.
const UNREADY_AFTER: Duration = Duration::from_secs(2);

const REQUEST_LIMIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
enum Fault {
    BrokenLink,
    OneWayLink,
    WrongMtu,
    SlowNode,
    LossyNode,
    HungDisk,
    Firewall,
    SlowDisk,
    /// Several links, each with a fault of a random kind.
    Matrix,
}

const FAULTS: [Fault; 9] = [
    Fault::BrokenLink,
    Fault::OneWayLink,
    Fault::WrongMtu,
    Fault::SlowNode,
    Fault::HungDisk,
    Fault::Firewall,
    Fault::SlowDisk,
    Fault::Matrix,
    Fault::LossyNode,
];

/// Damages up to three links. Those of `spared` stay intact, so one node is able to serve throughout.
fn damage_links(cluster: &Cluster, spared: u64, dice: &mut Dice) {
    let network = &cluster.world.network;
    let others = Vec::from_iter((1..=cluster.world.nodes.len() as u64).filter(|id| *id != spared));
    let count = others.len() as u64;
    for _ in 0..dice.between(2, 3) {
        let first = dice.between(0, count - 1);
        let one = others[first as usize];
        let other = others[((first + dice.between(1, count - 1)) % count) as usize];
        match dice.between(0, 3) {
            0 => [(one, other), (other, one)].into_iter().for_each(|(from, to)| network.cut(from, to)),
            1 => network.cut(one, other),
            2 => network.narrow_link(one, other),
            _ => network.slow_down_link(one, other, dice.between(20, 250)),
        }
    }
}

impl Fault {
    fn begin(self, cluster: &Cluster, victim: u64, peer: u64, dice: &mut Dice) {
        let network = &cluster.world.network;
        match self {
            Self::BrokenLink => {
                network.cut(victim, peer);
                network.cut(peer, victim);
            }
            Self::OneWayLink => network.cut(victim, peer),
            Self::WrongMtu => network.lose_large_packets(victim),
            Self::SlowNode => network.slow_down(victim, 250),
            Self::LossyNode => network.lose_packets(victim, dice.between(100, 200)),
            Self::HungDisk => cluster.world.nodes[victim as usize - 1].log.set_hanging(true),
            Self::Firewall => network.firewall(victim),
            Self::SlowDisk => cluster.world.nodes[victim as usize - 1].log.set_sync_ms((100, 400)),
            Self::Matrix => damage_links(cluster, peer, dice),
        }
    }

    /// How the line of `status` about it begins, if there has to be one.
    fn diagnosis(self, victim: u64, peer: u64) -> Option<String> {
        Some(match self {
            Self::SlowDisk | Self::Matrix => return None,
            Self::BrokenLink | Self::OneWayLink => {
                format!("node{}: cannot reach node{}", victim.min(peer), victim.max(peer))
            }
            Self::WrongMtu => format!("node{victim}: loses large packets"),
            Self::SlowNode | Self::LossyNode => format!("node{victim}: responds slowly"),
            Self::HungDisk => format!("node{victim}: disk not responding"),
            Self::Firewall => format!("node{victim}: cannot reach"),
        })
    }
}

/// Larger than a packet, also when it is compressed.
fn document(dice: &mut Dice) -> String {
    format!("<a>{}</a>", (0..300).map(|_| format!("{:x} ", dice.roll())).collect::<String>())
}

fn is_ready(cluster: &Cluster, id: u64) -> bool {
    let groups = cluster.world.running(id as usize - 1).unwrap().groups.clone();
    groups.reason_not_to_serve().is_none() && !groups.all().iter().all(RaftGroup::is_cut_off)
}

fn survive(seed: u64) {
    let fault = FAULTS[seed as usize % FAULTS.len()];
    let size = if seed.is_multiple_of(2) { 3 } else { 5 };
    let mut dice = Dice::new(seed);
    let victim = dice.between(1, size);
    let peer = (victim + dice.between(0, size - 2)) % size + 1;
    let case = format!("seed {seed}: {fault:?} at node{victim} and node{peer} of {size}");
    operate_with_seed(seed, nodes(size), async |cluster| {
        // Its rules expect every fault to end soon.
        cluster.stop_monitor();
        fault.begin(cluster, victim, peer, &mut dice);
        for (id, number) in (1..=size).cycle().zip(0..2 * SHARDS) {
            let coordinator = cluster.through(&format!("node{id}"));
            let content = document(&mut dice);
            tokio::spawn(async move {
                drop(
                    coordinator
                        .put_document(put(CONTAINER, &format!("early{number}.xml"), &content, true), RECOVERY)
                        .await,
                );
            });
        }
        let watch_advice = async {
            loop {
                let status = render(&cluster.view().await);
                assert!(!status.contains("restart the node"), "{case}: {status}");
                sleep(Duration::from_millis(250)).await;
            }
        };
        timeout(RECOVERY - UNREADY_AFTER, watch_advice).await.unwrap_err();
        let ready = Vec::from_iter((1..=size).filter(|id| is_ready(cluster, *id)));
        let may_be_unready = |id: u64| match fault {
            Fault::Matrix => id != peer,
            // Each end misses the shards of the other until that has handed them over.
            Fault::BrokenLink | Fault::OneWayLink => id == victim || id == peer,
            _ => id == victim,
        };
        assert!((1..=size).all(|id| may_be_unready(id) || ready.contains(&id)), "{case}: only {ready:?} are ready");
        sleep(UNREADY_AFTER).await;

        let clients = ready.iter().map(|id| {
            let coordinator = cluster.through(&format!("node{id}"));
            let content = document(&mut dice);
            let case = &case;
            async move {
                for sequence in 1..=u64::from(2 * SHARDS) {
                    let name = format!("{id}-{sequence}.xml");
                    // As in the client libraries. Without it, a write that meets a late handover can be in doubt.
                    let stamp = Some(SessionStamp::new(SessionId(u128::from(*id)), sequence, sequence));
                    let request = PutRequest { stamp, ..put(CONTAINER, &name, &content, true) };
                    let stored = coordinator.put_document(request, REQUEST_LIMIT).await;
                    assert!(stored.is_ok(), "{case}: through node{id}: {:?}", stored.err());
                    let found = text(&coordinator, CONTAINER, &name).await;
                    assert!(found.as_ref().is_ok_and(Option::is_some), "{case}: through node{id}: {found:?}");
                    sleep(Duration::from_millis(200)).await;
                }
            }
        });
        futures::future::join_all(clients).await;
        assert!(is_ready(cluster, peer), "{case}: node{peer} has not become ready again");

        let diagnosis = fault.diagnosis(victim, peer).unwrap_or_default();
        let status = render(&cluster.until(&case, |seen| render(seen).contains(&diagnosis)).await);
        assert!(!status.contains("restart the node") && !status.contains("data-loss"), "{case}: {status}");
        cluster.world.network.heal();
        cluster.world.nodes[victim as usize - 1].log.set_hanging(false);
        cluster.world.nodes[victim as usize - 1].log.set_sync_ms((1, 2));
        cluster.until(&case, healthy).await;
        cluster.check().await;
    });
}

#[test]
fn ready_nodes_serve_while_any_fault_lasts() {
    let first =
        std::env::var("PHOENIXMLDB_SEED").ok().filter(|_| is_long_run()).map_or(0, |seed| seed.parse().unwrap());
    let count = drill_size(if is_ci_run() { 2 } else { 1 } * FAULTS.len(), 500) as u64;
    let mut failed = Vec::new();
    let run = |seed: u64| catch_unwind(|| survive(seed)).is_err().then_some(seed);
    run_in_order(Vec::from_iter(first..first + count), cores(), run, |seed| failed.extend(seed));
    assert_eq!(failed, [0; 0]);
}

#[test]
fn the_replicas_on_a_hung_disk_are_replaced() {
    let config = ClusterConfig { settings: |settings| settings.repair_after_ms = 10_000, ..nodes(4) };
    operate(config, async |cluster| {
        cluster.stop_monitor();
        cluster.world.nodes[0].log.set_hanging(true);
        cluster.write().await;
        cluster.until_down("node1").await;
        let refused = cluster.world.operator.replace_disk("node1").await.unwrap_err();
        assert!(refused.message.contains("still running"), "{refused:?}");
        cluster.until("the node has no replicas", |seen| node(seen, "node1").shard_copies == 0).await;
        cluster.check().await;
    });
}

#[test]
fn nobody_is_demoted_when_all_nodes_are_slow() {
    let patient = |settings: &mut phoenixmldb_types::Settings| {
        settings.election_timeout_min_ms = 2_000;
        settings.election_timeout_max_ms = 3_000;
    };
    operate(ClusterConfig { settings: patient, ..nodes(3) }, async |cluster| {
        let terms = async || Vec::from_iter(cluster.view().await.shards.iter().map(|shard| shard.term));
        let before = terms().await;
        (1..=3).for_each(|id| cluster.world.network.slow_down(id, 200));
        sleep(Duration::from_secs(40)).await;
        assert_eq!(terms().await, before);
    });
}

#[test]
fn a_node_without_a_replica_is_as_patient_as_the_election_timeout() {
    let patient = |settings: &mut phoenixmldb_types::Settings| {
        settings.election_timeout_min_ms = 5_000;
        settings.election_timeout_max_ms = 7_000;
        settings.heartbeat_ms = 1_000;
    };
    operate(ClusterConfig { settings: patient, ..nodes(9) }, async |cluster| {
        cluster.stop_monitor();
        (1..=9).for_each(|id| cluster.world.network.slow_down(id, 400));
        let read = async |id: u64, number: u64| {
            let through = cluster.through(&format!("node{id}"));
            let name = format!("{number}.xml");
            let read = through.get_document(CONTAINER, &name, ReadConsistency::Strong, None, false, 6 * REQUEST_LIMIT);
            let now = through.now(6 * REQUEST_LIMIT);
            let (read, now) = futures::join!(read, now);
            [read.err(), now.err()].into_iter().flatten().map(move |error| format!("node{id}: {error}"))
        };
        let reads = (1..=9).flat_map(|id| (0..8).map(move |number| (id, number))).map(|(id, number)| read(id, number));
        assert_eq!(Vec::from_iter(futures::future::join_all(reads).await.into_iter().flatten()), [""; 0]);
    });
}

#[test]
fn no_request_waits_to_learn_that_a_slow_node_has_handed_over() {
    operate(nodes(7), async |cluster| {
        let slowest_read = async || {
            let mut slowest = Duration::ZERO;
            for (id, number) in (1..=6).flat_map(|id| (0..32).map(move |number| (id, number))) {
                let begun = tokio::time::Instant::now();
                text(&cluster.through(&format!("node{id}")), CONTAINER, &format!("{number}.xml")).await.unwrap();
                slowest = slowest.max(begun.elapsed());
            }
            slowest
        };
        assert!(cluster.view().await.shards.iter().any(|shard| shard.leader == "node7"));
        slowest_read().await;
        cluster.world.network.slow_down(7, 200);
        sleep(2 * RECOVERY).await;
        let slowest = slowest_read().await;
        assert!(slowest < Duration::from_millis(200), "a read took {slowest:?}");
    });
}
