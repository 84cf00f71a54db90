//! The Raft timeouts of a cluster change while it runs.

use crate::operated::{nodes, operate};
use phoenixmldb_proto::admin::{ChangeSettingsRequest, ClusterSnapshot};
use phoenixmldb_types::GroupId;
use std::time::Duration;
use tokio::time::sleep;

fn terms(seen: &ClusterSnapshot) -> Vec<u64> {
    seen.shards.iter().map(|shard| shard.term).chain([seen.control_term]).collect()
}

#[test]
fn new_timeouts_take_effect_without_a_restart_or_an_election() {
    operate(nodes(3), async |cluster| {
        let before = cluster.settled().await;
        let changes = [("raft.electionTimeout", "2-4s"), ("raft.heartbeatInterval", "500ms")];
        let changes = changes.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        cluster.world.operator.change_settings(&ChangeSettingsRequest { changes }).await.unwrap();
        sleep(Duration::from_secs(15)).await;

        let leader = cluster.world.leader_of(GroupId::CONTROL).unwrap();
        let sent = || *leader.metrics().heartbeats_sent.values().max().unwrap();
        let earlier = sent();
        sleep(Duration::from_secs(10)).await;
        assert!((15..25).contains(&(sent() - earlier)), "{}", sent() - earlier);
        assert_eq!(terms(&cluster.view().await), terms(&before));
    });
}
