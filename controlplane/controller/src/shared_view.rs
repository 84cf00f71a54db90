//! The view of the cluster that all nodes fetch in the background, built once for all of them.
//!
//! Its shards make up most of a large one. A node gets those only if their states have changed, or its figures have grown old.

use crate::limits::WHOLE_VIEW_BYTES_MAX;
use bytes::Bytes;
use phoenixmldb_proto::admin::{ClusterSnapshot, ShardView};
use phoenixmldb_proto::internal::GetSnapshotResponse;
use prost::Message;
use std::hash::Hash;
use std::time::Duration;
use xxhash_rust::xxh3::Xxh3;

#[derive(Clone)]
pub(crate) struct SharedView {
    /// When its leader began to confirm its quorum, on the monotonic clock.
    pub(crate) begun: Duration,
    /// The version of the replicated state.
    pub(crate) state_version: u64,
    whole: Bytes,
    /// Without the shards and the round trips; `None` if that saves little.
    summary: Option<Bytes>,
    shards_digest: u64,
}

/// Covers the states and the leaders, but no figures. It is never 0.
fn digest(shards: &[ShardView]) -> u64 {
    let mut hasher = Xxh3::new();
    for shard in shards {
        (shard.id, shard.epoch, &shard.leader, &shard.state).hash(&mut hasher);
        shard.replicas.iter().for_each(|replica| (&replica.node, &replica.role, &replica.state).hash(&mut hasher));
    }
    hasher.digest().max(1)
}

impl SharedView {
    pub(crate) fn new(mut cluster: ClusterSnapshot, begun: Duration, state_version: u64) -> Self {
        let whole = Bytes::from(cluster.encode_to_vec());
        let shards_digest = digest(&std::mem::take(&mut cluster.shards));
        cluster.nodes.iter_mut().for_each(|node| node.round_trips.clear());
        let summary = (whole.len() > WHOLE_VIEW_BYTES_MAX).then(|| cluster.encode_to_vec().into());
        Self { begun, state_version, whole, summary, shards_digest }
    }

    pub(crate) fn response(&self, known_digest: u64) -> GetSnapshotResponse {
        let summary = self.summary.clone().filter(|_| known_digest == self.shards_digest);
        GetSnapshotResponse {
            omits_shards: summary.is_some(),
            snapshot: summary.unwrap_or_else(|| self.whole.clone()),
            shards_digest: self.shards_digest,
        }
    }
}
