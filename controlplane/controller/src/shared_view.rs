//! The view of the cluster that all nodes fetch in the background, built once for all of them.
//!
//! Its shards make up most of a large one. A node gets those only if their states have changed, or its figures have grown old.

use crate::controller::Controller;
use crate::limits::{SHARED_VIEW_AGE_MS_MAX, SMALL_CLUSTER_NODES_MAX, WHOLE_VIEW_BYTES_MAX};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{ClusterSnapshot, ShardView};
use phoenixmldb_proto::internal::GetSnapshotResponse;
use prost::Message;
use std::hash::Hash;
use std::time::Duration;
use xxhash_rust::xxh3::Xxh3;

#[derive(Clone)]
pub(crate) struct SharedView {
    /// When its leader began to confirm its quorum, on the monotonic clock.
    begun: Duration,
    /// The version of the replicated state.
    state_version: u64,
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

impl Controller {
    /// The view as of some moment after the call, which callers who arrive together share. A background refresh in a large
    /// cluster also takes a somewhat older one.
    pub(crate) async fn shared_view(&self, is_background: bool) -> Result<SharedView, PublicError> {
        let asked = self.clock.monotonic();
        let mut shared = self.shared_view.lock().await;
        let state = self.state.borrow().clone();
        let may_be_older =
            is_background && state.nodes.len() > SMALL_CLUSTER_NODES_MAX && self.group.leadership().is_some();
        let is_usable = |view: &&SharedView| {
            let is_recent = asked.saturating_sub(view.begun) < Duration::from_millis(SHARED_VIEW_AGE_MS_MAX);
            view.begun > asked || may_be_older && is_recent && view.state_version == state.version
        };
        if let Some(view) = shared.as_ref().filter(is_usable) {
            return Ok(view.clone());
        }
        let begun = self.clock.monotonic();
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        Ok(shared.insert(SharedView::new(self.snapshot(), begun, state.version)).clone())
    }
}
