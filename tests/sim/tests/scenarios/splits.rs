//! Splits that an operator requests.

use crate::operated::{SHARDS, nodes, operate};
use phoenixmldb_proto::admin::SplitShardRequest;

#[test]
fn nodes_that_once_lost_their_logs_vote_in_new_shards() {
    operate(nodes(3), async |cluster| {
        for at in 0..3 {
            cluster.world.restart_without_log(at, None).await;
            cluster.write().await;
            cluster.settled().await;
        }
        let request = SplitShardRequest { shard: Some(0), ..SplitShardRequest::default() };
        cluster.world.operator.split_shard(&request).await.unwrap();
        cluster.until("the shard is split", |seen| seen.shards.len() > SHARDS as usize).await;
        cluster.check().await;
    });
}
