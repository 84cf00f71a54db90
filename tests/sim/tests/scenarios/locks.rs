//! Locks of transactions whose coordinator has died.

use super::{decide, holders, leader, prepare, with_cluster};
use phoenixmldb_types::ShardId;
use std::time::Duration;

#[test]
fn an_unreachable_shard_holds_up_only_its_own_transactions() {
    with_cluster(|world| async move {
        let (anchor, other) = (ShardId(0), ShardId(2));
        let waiting = prepare(&world, "waiting.xml", &[anchor, other]).await;
        let committed = decide(&world, waiting).await;
        // The other shard loses its quorum before it learns of the commit.
        world.crash(3).await;
        world.crash(4).await;
        let dead = prepare(&world, "dead.xml", &[anchor]).await;
        tokio::time::sleep(Duration::from_millis(1_000 + 5_000)).await;
        let left = holders(&world, anchor).await;
        assert!(!left.contains(&dead), "its time was up five seconds ago: {left:?}");
        let (status, _) = leader(&world, anchor).await.replicas.transaction(anchor, waiting).await.unwrap();
        assert_eq!(status, committed, "the other shard will ask for it");
    });
}
