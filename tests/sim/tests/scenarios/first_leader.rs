//! The first moments of a group. Shard 0 is on the nodes 1 to 3.

use crate::{eventually, with_cluster};
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_types::{GroupId, ShardId};
use std::future::ready;
use std::time::Duration;

#[test]
fn a_group_begins_although_its_first_leader_loses_its_log() {
    with_cluster(|world| async move {
        let group = GroupId::shard(ShardId(0));
        let replica = |at: usize| world.running(at)?.groups.get(group);
        let has_voted = |at: usize| replica(at).is_some_and(|replica| replica.status().term > 0);
        world.network.set_weather(Weather { delay_ms: (20, 20), ..Weather::default() });
        while !has_voted(1) || !has_voted(2) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        world.restart_without_log(0, None).await;
        assert!([1, 2].into_iter().all(|at| !replica(at).unwrap().has_members()), "no entry has left node 1");
        eventually(|| ready(world.leader_of(group))).await;
    });
}
