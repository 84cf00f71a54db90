//! Links that stay broken while the heartbeats of a leader still reach a majority.

use super::steps::{LIMIT, coordinator, put, replica, store_on};
use crate::world::{CONTAINER, World};
use phoenixmldb_types::ShardId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Service has to be back this long after a fault has begun.
const RECOVERY: Duration = Duration::from_secs(10);

pub(super) async fn a_leader_whose_large_packets_vanish_is_replaced(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    let large = format!("<a>{}</a>", (0..2_000).map(|number| format!("{number} ")).collect::<String>());
    world.network.lose_large_packets(1);
    // This entry never reaches a follower, so none of them can take over with the whole log.
    coordinator(&world, 1).put_document(put(CONTAINER, &name, &large, true), RECOVERY / 2).await.unwrap_err();
    sleep(RECOVERY / 2).await;
    coordinator(&world, 5).put_document(put(CONTAINER, &name, &large, true), LIMIT / 5).await.unwrap();
    assert!(world.running(0).unwrap().groups.reason_not_to_serve().is_some());
}

pub(super) async fn leaders_stay_where_every_node_reaches_them(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    world.network.cut(1, 5);
    world.network.cut(5, 1);
    sleep(RECOVERY).await;
    let term = || replica(&world, 2, ShardId(0)).status().term;
    let settled_term = term();
    for _ in 0..100 {
        coordinator(&world, 5).put_document(put(CONTAINER, &name, "<b/>", true), LIMIT / 5).await.unwrap();
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(term(), settled_term);
}
