//! Disks that hang, on one node or on all at once, and reads beside a node that is known to be down.

use crate::operated::{Cluster, node, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, coordinator, eventually, leader, put, store_on, write};
use phoenixmldb_coordinator::ReadConsistency;
use phoenixmldb_proto::admin::ClusterSnapshot;
use phoenixmldb_raft::testing::set_apply_delay;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_status::{healthy, render};
use phoenixmldb_types::{ContainerOptions, GroupId, ShardId, ShardKeyPath};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Part of what `status` says about a node whose disk works again.
const RECOVERED: &str = "takes over leadership only if no other node can, because its disk stalled recently";

fn led_groups(cluster: &Cluster, id: usize) -> usize {
    cluster.world.running(id - 1).unwrap().groups.all().iter().filter(|group| group.leadership().is_some()).count()
}

/// Lets the disks of these nodes hang for three seconds, and waits until `status` shows them as recovered.
async fn stall(cluster: &Cluster, ids: &[usize]) {
    let set_hanging = |hangs| ids.iter().for_each(|id| cluster.world.nodes[id - 1].log.set_hanging(hangs));
    set_hanging(true);
    let recover = async {
        sleep(3 * SECOND).await;
        set_hanging(false);
    };
    tokio::join!(recover, cluster.write());
    let recovered = |seen: &ClusterSnapshot| seen.problems.iter().filter(|one| one.text.contains(RECOVERED)).count();
    cluster.until("the disks have recovered", |seen| healthy(seen) && recovered(seen) == ids.len()).await;
}

#[test]
fn leadership_can_be_handed_over_after_all_disks_have_stalled() {
    operate(nodes(3), async |cluster| {
        stall(cluster, &[1, 2, 3]).await;
        assert!((1..=3).all(|id| led_groups(cluster, id) > 0), "no node is demoted");
        let drained = ["node1".to_owned()];
        cluster.world.operator.set_maintenance(&drained, true).await.unwrap();
        let leads_nothing = eventually(|| async { (led_groups(cluster, 1) == 0).then_some(()) });
        timeout(5 * SECOND, leads_nothing).await.unwrap();
        cluster.world.operator.set_maintenance(&drained, false).await.unwrap();
        let kept = cluster.world.running(1).unwrap().groups.resign(3 * SECOND).await;
        assert_eq!(kept, []);
        cluster.check().await;
    });
}

#[test]
fn a_sound_successor_is_preferred_to_one_that_has_recovered() {
    operate(nodes(3), async |cluster| {
        stall(cluster, &[3]).await;
        assert_eq!(cluster.world.running(0).unwrap().groups.resign(3 * SECOND).await, []);
        sleep(SECOND).await;
        assert_eq!([1, 3].map(|id| led_groups(cluster, id)), [0, 0]);
    });
}

#[test]
fn a_stopping_leader_hands_over_to_nodes_whose_disks_are_full() {
    operate(nodes(3), async |cluster| {
        let groups = |at| cluster.world.running(at).unwrap().groups.clone();
        (0..3).for_each(|at| groups(at).set_disk_full(true, false));
        assert_eq!(groups(0).resign(3 * SECOND).await, []);
    });
}

#[test]
fn a_node_reports_its_hung_disk_while_it_cannot_store_the_map() {
    operate(nodes(3), async |cluster| {
        let disk = &cluster.world.nodes[2].log;
        disk.hang_in_unsynced_write();
        eventually(|| async { disk.is_hanging().then_some(()) }).await;
        let (here, options) = (cluster.through("node1"), ContainerOptions::default());
        eventually(|| async { here.create_container("new", &options, true, None, LIMIT).await.ok() }).await;
        sleep(10 * SECOND).await;
        let status = render(&cluster.view().await);
        assert!(status.contains("node3: disk not responding") && !status.contains("restart the node"), "{status}");
        let has_new_map = || {
            let map = cluster.world.nodes[2].map.borrow().clone().unwrap();
            map.containers.iter().any(|container| container.name.as_str() == "new")
        };
        assert!(!has_new_map());
        disk.set_hanging(false);
        eventually(|| async { has_new_map().then_some(()) }).await;
    });
}

/// Reads documents with a shard key through every other node, once node 7 has been down for a while. Time is simulated.
fn no_read_waits_after(fault: fn(&Cluster)) {
    const ORDERS: u32 = 16;
    operate(nodes(7), async |cluster| {
        cluster.stop_monitor();
        let here = cluster.through("node1");
        let shard_key_path = Some(ShardKeyPath::parse("/o/c").unwrap());
        let options = ContainerOptions { shard_key_path, ..ContainerOptions::default() };
        here.create_container("sales", &options, false, None, LIMIT).await.unwrap();
        for number in 0..ORDERS {
            let (name, order) = (format!("{number}.xml"), format!("<o><c>c{number}</c></o>"));
            here.put_document(put("sales", &name, &order, true), LIMIT).await.unwrap();
        }
        sleep(3 * SECOND).await;
        assert!(node(&cluster.view().await, "node7").shard_leaders > 0);
        fault(cluster);
        let writing = timeout(3 * SECOND, cluster.writing("node1", async { sleep(SECOND).await }));
        drop(writing.await);
        cluster.until_down("node7").await;
        sleep(5 * SECOND).await;
        // Stale reads come first, because strong ones would teach the nodes where the leaders are.
        for consistency in [ReadConsistency::Stale, ReadConsistency::Strong] {
            for (id, number) in (1..=6).flat_map(|id| (0..ORDERS).map(move |number| (id, number))) {
                let (through, name) = (cluster.through(&format!("node{id}")), format!("{number}.xml"));
                let begun = Instant::now();
                let found = through.get_document("sales", &name, consistency, None, true, LIMIT).await.unwrap();
                assert!(found.document.is_some());
                if number == 0 {
                    let counted = query(&through, request("count(collection('sales'))", consistency)).await.unwrap();
                    assert_eq!(counted.0, ORDERS.to_string());
                }
                let took = begun.elapsed();
                assert!(took < SECOND / 5, "{consistency:?} reads of {name} through node{id} took {took:?}");
            }
        }
    });
}

#[test]
fn no_read_waits_for_a_node_that_is_known_to_be_unreachable() {
    no_read_waits_after(|cluster| cluster.world.network.isolate(&[7]));
}

#[test]
fn no_read_waits_for_a_node_whose_disk_is_known_to_hang() {
    no_read_waits_after(|cluster| cluster.world.nodes[6].log.set_hanging(true));
}

#[test]
fn a_new_replica_that_lags_leaves_stale_reads_to_the_voters() {
    super::with_cluster(|world| async move {
        leader(&world, ShardId(0)).await;
        let name = store_on(&world, ShardId(0)).await;
        sleep(3 * SECOND).await;
        let replace = async |content| {
            write(&world, &name, content).await;
            sleep(3 * SECOND).await;
        };
        let group = GroupId::shard(ShardId(0));
        world.move_replicas(group, world.nodes[..4].iter().map(|node| node.replica()).collect(), &mut || 0);
        let learner = eventually(|| async { world.running(3).unwrap().groups.get(group) }).await;
        // Without a control plane, nobody repeats this call, which would promote it.
        let voters = [0, 1, 3].map(|at| world.nodes[at].peer());
        assert!(!world.leader_of(group).unwrap().change_members(&voters).await.unwrap());
        replace("<b/>").await;
        assert!(learner.applied() > 0);
        set_apply_delay(&learner, Duration::from_secs(60));
        replace("<c/>").await;
        let here = coordinator(&world, 4);
        let found = here.get_document(CONTAINER, &name, ReadConsistency::Stale, None, true, LIMIT).await.unwrap();
        assert_eq!(found.document.unwrap().1.unwrap().to_xml().unwrap(), "<c/>");
    });
}
