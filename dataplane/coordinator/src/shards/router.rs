//! Which shard holds a document, and who leads that shard, as far as this node knows.
//!
//! The shard map comes from the control plane. The leaders come from the answers of the replicas, which know an
//! election's result before the control plane does, and still know it while the control plane is down.

use crate::limits::{PROBE_REUSE_MS, QUORUM_LOSS_REMEMBERED_MS, SILENCE_REMEMBERED_MS};
use crate::shards::shared_probe::SharedProbe;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::shard_map::{Shard, document_hash};
use phoenixmldb_types::{
    ClusterMap, ContainerId, ContainerName, DocumentName, Epoch, HashRange, MapContainer, MapNode, NodeName, ShardId,
    Split,
};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

pub struct Router {
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    leaders: Mutex<HashMap<ShardId, Leader>>,
    sealed: Mutex<SealedSplits>,
    quorum_losses: Mutex<HashMap<ShardId, QuorumLoss>>,
    /// When each node was last overtaken by another replica that was asked later.
    silences: Mutex<HashMap<NodeName, Instant>>,
    /// The nodes that neither answer probes nor send heartbeats.
    down: Mutex<BTreeSet<NodeName>>,
    leader_probe: SharedProbe<Option<NodeName>>,
    majority_probe: SharedProbe<Option<BTreeSet<NodeName>>>,
    /// The state of [`Router::jitter`].
    jitter: AtomicU64,
    own: NodeName,
}

/// Splits whose parents have answered that they are sealed. Their children serve, although the control plane may not know yet.
#[derive(Default)]
struct SealedSplits {
    epochs: BTreeSet<Epoch>,
    /// The newest map with any of them, as it will be when they have finished.
    finished: Option<Arc<ClusterMap>>,
}

struct Leader {
    name: NodeName,
    /// When it last served a request. `None`: another replica has named it.
    answered_at: Option<Instant>,
}

/// A majority of a shard's replicas does not answer.
#[derive(Clone, Copy)]
struct QuorumLoss {
    since: Instant,
    last_noticed: Instant,
}

impl Router {
    /// A router that follows the node's copy of the cluster map.
    #[must_use]
    pub fn new(own: NodeName, map: watch::Receiver<Option<Arc<ClusterMap>>>) -> Self {
        let seed = own.as_str().bytes().fold(0, |seed: u64, byte| seed.wrapping_mul(31).wrapping_add(u64::from(byte)));
        Self {
            map,
            leaders: Mutex::default(),
            sealed: Mutex::default(),
            quorum_losses: Mutex::default(),
            silences: Mutex::default(),
            down: Mutex::default(),
            leader_probe: SharedProbe::default(),
            majority_probe: SharedProbe::default(),
            jitter: AtomicU64::new(seed),
            own,
        }
    }

    pub(crate) fn leader_probe(&self) -> &SharedProbe<Option<NodeName>> {
        &self.leader_probe
    }

    pub(crate) fn watch_map(&self) -> watch::Receiver<Option<Arc<ClusterMap>>> {
        self.map.clone()
    }

    pub(crate) fn majority_probe(&self) -> &SharedProbe<Option<BTreeSet<NodeName>>> {
        &self.majority_probe
    }

    /// Shortens a pause by up to a quarter, so that requests that fail together do not retry together. The sequence is
    /// deterministic, as the simulation requires.
    pub(crate) fn jitter(&self, pause: Duration) -> Duration {
        // Knuth, TAOCP vol. 3, 6.4: the golden ratio spreads consecutive numbers over the whole range.
        let spread = self.jitter.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        pause - pause * u32::from(spread.to_be_bytes()[0]) / 1_024
    }

    /// The name of this node.
    #[must_use]
    pub fn own(&self) -> &NodeName {
        &self.own
    }

    /// The present map, with the children of a sealed shard in its place. Error: [`CoordinatorError::Forming`] until shards
    /// have been placed.
    pub fn map(&self) -> Result<Arc<ClusterMap>, CoordinatorError> {
        let map = self.published_map()?;
        if map.shards.splits.is_empty() {
            return Ok(map);
        }
        let sealed = &mut *self.sealed.lock();
        let is_sealed = |split: &Split| sealed.epochs.contains(&split.epoch);
        if !map.shards.splits.iter().any(is_sealed) {
            return Ok(map);
        }
        let finish = || Arc::new(ClusterMap { shards: map.shards.after_splits(is_sealed), ..ClusterMap::clone(&map) });
        sealed.finished.take_if(|finished| finished.version != map.version);
        Ok(sealed.finished.get_or_insert_with(finish).clone())
    }

    /// Remembers that the parent of the split that began in `epoch` is sealed.
    pub(crate) fn record_seal(&self, epoch: Epoch) {
        let map = self.published_map();
        let mut sealed = self.sealed.lock();
        if sealed.epochs.insert(epoch) {
            sealed.finished = None;
        }
        if let Ok(map) = map {
            let is_running = |epoch: &Epoch| map.shards.splits.iter().any(|split| split.epoch == *epoch);
            sealed.epochs.retain(|epoch| *epoch > map.shards.epoch || is_running(epoch));
        }
    }

    /// Whether this node is the last known leader of the shard.
    pub fn leads(&self, shard: ShardId) -> bool {
        self.leader(shard).as_ref() == Some(self.own())
    }

    /// Whether this node has a replica of the shard.
    pub fn hosts(&self, shard: ShardId) -> bool {
        self.candidates(shard).iter().any(|node| node.name == *self.own())
    }

    pub(crate) fn is_retired(&self, shard: ShardId) -> bool {
        self.map().is_ok_and(|map| map.shards.retired.contains_key(&shard))
    }

    /// Whether the shard is gone with all of its transaction records and locks.
    #[must_use]
    pub fn is_discarded(&self, shard: ShardId) -> bool {
        self.map().is_ok_and(|map| map.shards.is_discarded(shard))
    }

    /// The shards that have the documents of this one now: itself, unless it has been split.
    #[must_use]
    pub fn successors(&self, shard: ShardId) -> Vec<ShardId> {
        self.map().map_or_else(|_| vec![shard], |map| map.shards.successors(shard))
    }

    /// Whether the shards are the same, or one was split into the other.
    pub fn are_related(&self, one: ShardId, other: ShardId) -> bool {
        one == other || self.map().is_ok_and(|map| map.shards.are_related(one, other))
    }

    fn published_map(&self) -> Result<Arc<ClusterMap>, CoordinatorError> {
        let forming = |waiting: &str| CoordinatorError::Forming { waiting: waiting.to_owned() };
        match &*self.map.borrow() {
            None => Err(forming("no shard map yet")),
            Some(map) if !map.shards.is_formed() => Err(forming("shards have not been placed yet")),
            Some(map) => Ok(map.clone()),
        }
    }

    pub fn shards(&self) -> Result<Vec<ShardId>, CoordinatorError> {
        Ok(self.map()?.shards.shards.iter().map(|shard| shard.id).collect())
    }

    /// The shards that can have documents of a container, or of its directories. All, if the map lacks it.
    pub fn shards_of(&self, container: ContainerId) -> Result<Vec<ShardId>, CoordinatorError> {
        self.shards_within(container, HashRange::ALL)
    }

    /// Those of the container's shards that can have its documents with hashes in a range.
    pub(crate) fn shards_within(
        &self,
        container: ContainerId,
        range: HashRange,
    ) -> Result<Vec<ShardId>, CoordinatorError> {
        let map = self.map()?;
        let known = map.containers.iter().find(|known| known.id == container.base());
        let range = known.map_or(HashRange::ALL, |known| known.partitioner().range()).intersection(range);
        Ok(range.into_iter().flat_map(|range| map.shards.overlapping(range)).map(|shard| shard.id).collect())
    }

    /// Whether this node has every replica. Its reads then need no other node, so none has to be stale.
    pub(crate) fn has_all_replicas(&self) -> bool {
        self.map().is_ok_and(|map| {
            map.site.standby.is_none()
                && map.shards.groups().flat_map(|(_, replicas)| replicas).all(|replica| replica.node == self.own)
        })
    }

    /// The container with this name in the present map.
    pub fn container(&self, name: &ContainerName) -> Result<MapContainer, CoordinatorError> {
        let map = self.map()?;
        let container = map.container(name);
        container.cloned().ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })
    }

    /// The shard of a document's name. In a container with a shard key path this shard holds the directory entry, not
    /// the document.
    pub fn locate(&self, container: &MapContainer, document: &DocumentName) -> Result<Shard, CoordinatorError> {
        self.locate_hash(container.partitioner().hash(document.as_str()))
    }

    /// As [`Self::locate`], for a document that was looked up earlier in the container `known_as`. That name may stand
    /// for another container by now, so it counts only if the container is deleted, which any shard will report.
    pub(crate) fn locate_by_id(
        &self,
        id: ContainerId,
        document: &DocumentName,
        known_as: &ContainerName,
    ) -> Result<Shard, CoordinatorError> {
        let map = self.map()?;
        let container = map.containers.iter().find(|container| container.id == id);
        self.locate_hash(
            container
                .map_or_else(|| document_hash(known_as, document), |known| known.partitioner().hash(document.as_str())),
        )
    }

    /// The shard whose range contains a hash.
    pub fn locate_hash(&self, hash: u64) -> Result<Shard, CoordinatorError> {
        let map = self.map()?;
        let shard = map.shards.locate(hash);
        Ok(shard.expect("the ranges of a formed map cover every hash").clone())
    }

    /// The shard that will hold a document with this content.
    pub fn locate_document(
        &self,
        container: &MapContainer,
        name: &DocumentName,
        content: &EncodedDocument,
    ) -> Result<Shard, CoordinatorError> {
        match content.placement {
            Some(placement) => self.locate_hash(placement.hash),
            None => self.locate(container, name),
        }
    }

    /// The nodes with a replica of the shard, in the order in which to ask them: the leader if it is known, then this
    /// node, then the others in the map's order of preference, with those that were recently silent last.
    #[must_use]
    pub fn candidates(&self, shard: ShardId) -> Vec<MapNode> {
        let Ok(map) = self.published_map() else { return Vec::new() };
        let Some(placed) = map.shards.placed(shard) else { return Vec::new() };
        let leader = self.leader(shard);
        let mut nodes: Vec<MapNode> =
            placed.replicas.iter().filter_map(|replica| map.node(&replica.node).cloned()).collect();
        let mut silences = self.silences.lock();
        silences.retain(|_, at| at.elapsed() < Duration::from_millis(SILENCE_REMEMBERED_MS));
        nodes.sort_by_key(|node| {
            (Some(&node.name) != leader.as_ref(), node.name != self.own, silences.contains_key(&node.name))
        });
        nodes
    }

    /// Remembers that a node has kept a request waiting, or would, so that no shard is first looked for there.
    pub fn record_silence(&self, node: &NodeName) {
        if *node != self.own {
            self.leaders.lock().retain(|_, leader| leader.name != *node);
            self.silences.lock().insert(node.clone(), Instant::now());
        }
    }

    /// Replaces the set of nodes that are known to be down.
    pub fn set_down(&self, nodes: BTreeSet<NodeName>) {
        *self.down.lock() = nodes;
    }

    pub(crate) fn is_down(&self, node: &NodeName) -> bool {
        self.down.lock().contains(node)
    }

    /// Remembers what a replica said about the shard's leader; `None`: nobody is known to lead.
    pub fn set_leader(&self, shard: ShardId, leader: Option<NodeName>) {
        let mut leaders = self.leaders.lock();
        match leader {
            Some(name) => drop(leaders.insert(shard, Leader { name, answered_at: None })),
            None => drop(leaders.remove(&shard)),
        }
    }

    /// The shard's leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self, shard: ShardId) -> Option<NodeName> {
        self.leaders.lock().get(&shard).map(|leader| leader.name.clone())
    }

    /// Whether the shard's leader has served a request so recently that a probe would add nothing.
    pub(crate) fn has_just_answered(&self, shard: ShardId) -> bool {
        let answered_at = self.leaders.lock().get(&shard).and_then(|leader| leader.answered_at);
        answered_at.is_some_and(|at| at.elapsed() < Duration::from_millis(PROBE_REUSE_MS))
    }

    /// Remembers that a replica has answered as the shard's leader.
    pub fn record_leader_answer(&self, shard: ShardId, leader: NodeName) {
        self.leaders.lock().insert(shard, Leader { name: leader, answered_at: Some(Instant::now()) });
        self.record_quorum(shard);
    }

    /// Whether a majority of the shard's replicas was silent when this node last asked them.
    pub(crate) fn has_lost_quorum(&self, shard: ShardId) -> bool {
        self.quorum_losses.lock().contains_key(&shard)
    }

    /// Remembers that a majority of the shard's replicas answers.
    pub(crate) fn record_quorum(&self, shard: ShardId) {
        let mut losses = self.quorum_losses.lock();
        if !losses.is_empty() {
            losses.remove(&shard);
        }
    }

    /// Remembers that a majority of the shard's replicas was silent from `begun` until now. Returns since when the
    /// majority has been silent, as far as this node knows. `cut_off`: a replica answered that it has lost its group,
    /// so the loss is older than `begun`.
    pub(crate) fn record_quorum_loss(&self, shard: ShardId, begun: Instant, cut_off: bool) -> Instant {
        let now = Instant::now();
        // A replica says that it is cut off only after two election timeouts without its group.
        let noticed_after_ms = self.map().map_or(0, |map| map.settings.election_timeout_max_ms) * 2;
        let before = if cut_off { Duration::from_millis(noticed_after_ms) } else { Duration::ZERO };
        let since = begun.checked_sub(before).unwrap_or(begun);
        let mut losses = self.quorum_losses.lock();
        let known = losses
            .get(&shard)
            .filter(|loss| now - loss.last_noticed < Duration::from_millis(QUORUM_LOSS_REMEMBERED_MS));
        let since = known.map_or(since, |loss| loss.since.min(since));
        losses.insert(shard, QuorumLoss { since, last_noticed: now });
        since
    }

    /// Waits until the map is new enough to list a container. Cancel safe.
    pub async fn wait_for_container(&self, id: ContainerId) {
        self.wait_for_map(|map| map.next_container > id.0).await;
    }

    /// Waits until the map is new enough to have listed a container, and no longer lists it. Cancel safe.
    pub async fn wait_for_deletion(&self, id: ContainerId) {
        let lists = |map: &ClusterMap| map.containers.iter().any(|container| container.id == id);
        self.wait_for_map(|map| map.next_container > id.0 && !lists(map)).await;
    }

    async fn wait_for_map(&self, is_reached: impl Fn(&ClusterMap) -> bool) {
        let mut map = self.map.clone();
        // Cannot fail: the sender lives as long as the node.
        drop(map.wait_for(|map| map.as_ref().is_some_and(|map| is_reached(map))).await);
    }

    /// Waits until the map has reached an epoch; false if `limit` was too short. Cancel safe.
    pub async fn wait_epoch(&self, epoch: Epoch, limit: Duration) -> bool {
        let mut map = self.map.clone();
        let reached = |map: &Option<Arc<ClusterMap>>| map.as_ref().is_some_and(|map| map.shards.epoch >= epoch);
        tokio::time::timeout(limit, map.wait_for(reached)).await.is_ok_and(|waited| waited.is_ok())
    }
}
