//! Serves a snapshot with many reads from the followers on this node, so that its round trips do not grow with its documents.
//!
//! The followers are prepared in the background, and the leader remains the fallback, so no read ever waits for them.

use crate::coordinator::Coordinator;
use crate::limits::LOCAL_READ_PREPARATION_MS_MAX;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Read, TransportError};
use phoenixmldb_types::{MapNode, NodeName, ShardId, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// The timestamp of a read that followers may serve. One that the client has chosen may precede a purge that they lack.
    pub fn snapshot_of(&self, read: Read) -> Option<Timestamp> {
        if let (Read::At(at) | Read::Snapshot(at), None) = (read, self.given_timestamp()) { Some(at) } else { None }
    }

    pub fn follows(&self, shard: ShardId) -> bool {
        !self.router().leads(shard) && self.router().hosts(shard)
    }

    pub fn own_node(&self) -> Option<MapNode> {
        self.router().map().ok()?.node(self.router().own()).cloned()
    }

    /// Counts a round trip of a snapshot, and prepares the followers if it has made several.
    pub fn record_remote_read(&self, at: Timestamp) {
        if !self.remote_reads().record(at) {
            return;
        }
        let mut by_leader: BTreeMap<NodeName, (MapNode, Vec<ShardId>)> = BTreeMap::new();
        let is_unprepared = |shard: &ShardId| self.follows(*shard) && !self.transport().may_read_locally(*shard, at);
        for shard in self.router().shards().unwrap_or_default().into_iter().filter(is_unprepared) {
            if let Some(node) =
                self.router().candidates(shard).into_iter().find(|node| node.name != *self.router().own())
            {
                by_leader.entry(node.name.clone()).or_insert((node, Vec::new())).1.push(shard);
            }
        }
        for (node, shards) in by_leader.into_values() {
            let transport = self.transport().clone();
            let reads = self.remote_reads().clone();
            tokio::spawn(async move {
                let limit = Duration::from_millis(LOCAL_READ_PREPARATION_MS_MAX);
                if transport.prepare_local_reads(&node, &shards, at, limit).await.is_ok() {
                    reads.prepared.notify_waiters();
                }
            });
        }
    }

    /// As [`Self::ask_reader`], but the follower on this node answers if it is prepared, or becomes so first. `ask` is told how to
    /// read.
    pub async fn ask_nearest<T, F, Fut>(
        &self,
        shard: ShardId,
        deadline: Instant,
        read: Read,
        ask: F,
    ) -> Result<T, CoordinatorError>
    where
        F: Fn(MapNode, Read, Duration) -> Fut,
        Fut: Future<Output = Result<T, TransportError>>,
    {
        let remote = self.ask_reader(shard, deadline, read, |node, left| ask(node, read, left));
        let Some(at) = self.snapshot_of(read).filter(|_| self.follows(shard)) else { return remote.await };
        let local = Box::pin(async {
            loop {
                let prepared = self.remote_reads().prepared.notified();
                if self.transport().may_read_locally(shard, at) {
                    break;
                }
                prepared.await;
            }
            let answer = ask(self.own_node()?, Read::StaleAt(at), deadline.saturating_duration_since(Instant::now()));
            // A purge may have been applied in the meantime.
            answer.await.ok().filter(|_| self.transport().may_read_locally(shard, at))
        });
        tokio::select! {
            biased;
            Some(answer) = local => Ok(answer),
            answer = remote => answer,
        }
    }
}
