//! Snapshots bound the log of a leader, even while a follower is down.

use crate::operated::{nodes, operate};
use crate::{LIMIT, eventually, put};
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::{GroupId, ShardId};

#[test]
fn a_long_absent_follower_catches_up_by_snapshot() {
    operate(ClusterConfig { shards: 1, snapshot_threshold: 100, max_log_entries: 300, ..nodes(3) }, async |cluster| {
        let group = GroupId::shard(ShardId(0));
        cluster.stop("node3").await;
        for _ in 0..15 {
            cluster.write().await;
        }
        cluster.until_down("node3").await;
        // A leader shortens its log when it next tries to reach the follower.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let log = cluster.world.leader_of(group).unwrap().status();
        assert!(log.last_index > 600 && log.last_index - log.purged <= cluster.world.config.max_log_entries, "{log:?}");
        cluster.start("node3").await;
        cluster.settled().await;
        let returned = cluster.world.running(2).unwrap().groups.get(group).unwrap();
        assert!(returned.metrics().snapshots_installed_total > 0);
    });
}

#[test]
fn snapshots_are_taken_at_the_configured_threshold() {
    let config = ClusterConfig { shards: 1, copies: 1, snapshot_threshold: 200, max_log_entries: 1_000, ..nodes(1) };
    operate(config, async |cluster| {
        let (here, group) = (cluster.through("node1"), cluster.world.leader_of(GroupId::shard(ShardId(0))).unwrap());
        let write_up_to = async |index: u64| {
            while group.status().last_index < index {
                here.put_document(put(CONTAINER, "a.xml", "<a/>", true), LIMIT).await.unwrap();
            }
        };
        for _ in 0..2 {
            let (count, at) = (group.metrics().snapshots_built_total, group.status().snapshot);
            write_up_to(at + 180).await;
            assert_eq!(group.metrics().snapshots_built_total, count, "not before");
            write_up_to(at + 201).await;
            eventually(|| std::future::ready((group.status().snapshot > at).then_some(()))).await;
            assert_eq!(group.metrics().snapshots_built_total, count + 1);
            assert!(at == 0 || (200..220).contains(&(group.status().snapshot - at)), "{:?}", group.status());
        }
    });
}
