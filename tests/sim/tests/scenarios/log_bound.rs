//! A follower that is down does not make the leader's log grow without bound.

use crate::operated::{nodes, operate};
use phoenixmldb_sim::ClusterConfig;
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
