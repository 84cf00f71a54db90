//! Keeps the node's copy of the cluster map: first stores a newer map, then publishes it.
//!
//! ```text
//!  offer ─► the newest map waits ─► one task: store ─► publish
//!                                               └── fails or hangs: only its access rules are published
//! ```
//!
//! Offering never waits, so a disk that hangs holds up neither heartbeats nor later maps.

use super::client::ControlClient;
use crate::limits::CALL_TIMEOUT_MS;
use futures::future::BoxFuture;
use phoenixmldb_raft::Addresses;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, RaftId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// Makes a map durable, or says why it cannot. It must not block the calling thread.
pub type MapStore = Arc<dyn Fn(Arc<ClusterMap>) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Wait for the disk after which the access rules of a map apply without it, in milliseconds: a sound disk needs a few.
const ACCESS_DELAY_MS_MAX: u64 = CALL_TIMEOUT_MS / 2;

#[derive(Default)]
struct Queue {
    waiting: Option<Arc<ClusterMap>>,
    /// The task that stores maps is running. There is only one, so that an older map never replaces a newer one on the disk.
    is_busy: bool,
    /// The version of the newest map that was accepted, including one that could not be stored.
    newest_version: u64,
}

pub(super) struct MapKeeper {
    own: RaftId,
    map: watch::Sender<Option<Arc<ClusterMap>>>,
    queue: watch::Sender<Queue>,
    store: MapStore,
    client: Arc<ControlClient>,
    addresses: Addresses,
    /// Notified when the control leader waits for this node to confirm a change.
    news: Arc<Notify>,
}

/// Gives the addresses of a newer map to Raft. Unchanged ones are left out, because a greeting may have brought a newer
/// address since.
fn redirect(addresses: &Addresses, known: Option<&ClusterMap>, newer: &ClusterMap) {
    for node in &newer.nodes {
        let before = known.and_then(|known| known.node(&node.name));
        if before.is_none_or(|before| (before.raft_id, &before.peer_address) != (node.raft_id, &node.peer_address)) {
            addresses.learn(node.raft_id.0, &node.peer_address);
        }
    }
}

fn has_other_access(one: &ClusterMap, other: &ClusterMap) -> bool {
    one.access != other.access || one.security != other.security
}

fn with_access_of(map: &ClusterMap, newer: &ClusterMap) -> Arc<ClusterMap> {
    Arc::new(ClusterMap { access: newer.access.clone(), security: newer.security.clone(), ..map.clone() })
}

impl MapKeeper {
    pub(super) fn new(
        own: RaftId,
        stored: Option<ClusterMap>,
        store: MapStore,
        client: Arc<ControlClient>,
        addresses: Addresses,
        news: Arc<Notify>,
    ) -> Arc<Self> {
        if let Some(map) = &stored {
            client.update(map);
            redirect(&addresses, None, map);
        }
        let map = watch::Sender::new(stored.map(Arc::new));
        Arc::new(Self { own, map, queue: watch::Sender::default(), store, client, addresses, news })
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Arc<ClusterMap>>> {
        self.map.subscribe()
    }

    pub(super) fn current(&self) -> Option<Arc<ClusterMap>> {
        self.map.borrow().clone()
    }

    /// Has a map stored and published in the background, if it is newer than the known one.
    pub(super) fn offer(self: &Arc<Self>, map: ClusterMap) {
        if !self.is_acceptable(&map) {
            return;
        }
        let mut was_busy = false;
        self.queue.send_modify(|queue| {
            was_busy = std::mem::replace(&mut queue.is_busy, true);
            if queue.waiting.as_ref().is_none_or(|waiting| waiting.version < map.version) {
                queue.waiting = Some(Arc::new(map));
            }
        });
        if !was_busy {
            tokio::spawn(self.clone().store_waiting_maps());
        }
    }

    /// As [`Self::offer`], and waits until the map is published, or has been rejected or could not be stored. Cancel safe.
    pub(super) async fn accept(self: &Arc<Self>, map: ClusterMap) {
        let version = map.version;
        self.offer(map);
        let is_published = || self.current().is_some_and(|known| known.version >= version);
        let mut queue = self.queue.subscribe();
        // This cannot fail: the sender lives as long as `self`.
        drop(queue.wait_for(|queue| !queue.is_busy || is_published()).await);
    }

    /// Waits until no map is being stored.
    pub(super) async fn settled(&self) {
        drop(self.queue.subscribe().wait_for(|queue| !queue.is_busy).await);
    }

    fn is_acceptable(&self, map: &ClusterMap) -> bool {
        // Following it would delete replicas that may hold the only copy of the last writes. The node stops instead.
        if map.shards.abandoned.contains(&self.own) {
            return false;
        }
        let known = self.current();
        if known.as_ref().is_some_and(|known| map.overlooks(known)) {
            static REPORTED: std::sync::Once = std::sync::Once::new();
            REPORTED.call_once(|| {
                tracing::error!(
                    "the control group was recovered without this node, which has a newer cluster map and keeps its \
                     replicas; save them with backup --stale through this node, then empty its data directory"
                );
            });
            return false;
        }
        let is_new = map.is_newer_than(known.as_deref()) && map.version >= self.queue.borrow().newest_version;
        is_new || planted::on(Bug::AcceptOlderMap)
    }

    async fn store_waiting_maps(self: Arc<Self>) {
        loop {
            let mut next = None;
            self.queue.send_modify(|queue| {
                next = queue.waiting.take();
                queue.is_busy = next.is_some();
            });
            let Some(map) = next else { return };
            // Another map may have been published since this one was offered.
            if self.is_acceptable(&map) {
                self.queue.send_modify(|queue| queue.newest_version = map.version);
                self.store_and_publish(map).await;
            }
        }
    }

    async fn store_and_publish(&self, map: Arc<ClusterMap>) {
        let mut storing = (self.store)(map.clone());
        // The map whose access rules apply.
        let mut newest = map.clone();
        let stored = loop {
            if let Ok(stored) = timeout(Duration::from_millis(ACCESS_DELAY_MS_MAX), &mut storing).await {
                break stored;
            }
            let waiting = self.queue.borrow().waiting.clone();
            newest = waiting.filter(|waiting| waiting.version > newest.version).unwrap_or(newest);
            self.queue.send_modify(|queue| queue.newest_version = newest.version);
            self.publish_access(&newest);
        };
        if let Err(error) = stored
            && !planted::on(Bug::UseUnstoredMap)
        {
            // Without it on the disk, this node would have an older map after a restart, and delete replicas that it got
            // since. The next heartbeat fetches the map again.
            tracing::warn!(%error, "cannot store the cluster map; continuing with the current map");
            return self.publish_access(&newest);
        }
        let map = if has_other_access(&map, &newest) { with_access_of(&map, &newest) } else { map };
        let known = self.current();
        self.client.update(&map);
        redirect(&self.addresses, known.as_deref(), &map);
        // Such a change returns to its caller only when every node has confirmed it.
        let is_awaited = known.is_some_and(|known| has_other_access(&known, &map));
        self.map.send_replace(Some(map));
        if is_awaited {
            self.news.notify_one();
        }
    }

    /// Revoked credentials and certificates must stop working even on a disk that is full or hangs.
    fn publish_access(&self, newer: &ClusterMap) {
        if let Some(known) = self.current().filter(|known| has_other_access(known, newer)) {
            self.map.send_replace(Some(with_access_of(&known, newer)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::client::tests::client;
    use futures::FutureExt;
    use phoenixmldb_types::shard_map::ShardMap;
    use phoenixmldb_types::{ClusterId, Settings};
    use tokio::sync::Semaphore;

    fn map(version: u64) -> ClusterMap {
        ClusterMap {
            cluster_id: ClusterId::parse("c").unwrap(),
            incarnation: "i".to_owned(),
            version,
            shards: ShardMap::default(),
            nodes: Vec::new(),
            containers: Vec::new(),
            next_container: 1,
            removed: [].into(),
            settings: Settings::default(),
            security: Default::default(),
            site: Default::default(),
            access: Arc::default(),
            restores: Default::default(),
            deleted: Default::default(),
            generation: phoenixmldb_types::GENERATION,
        }
    }

    fn with_login(version: u64) -> ClusterMap {
        let access = Arc::new(phoenixmldb_types::Access { requires_login: true, ..Default::default() });
        ClusterMap { access, ..map(version) }
    }

    fn keeper(store: MapStore) -> Arc<MapKeeper> {
        MapKeeper::new(RaftId(1), Some(map(2)), store, Arc::new(client(&[], &[])), Addresses::default(), Arc::default())
    }

    fn published(keeper: &MapKeeper) -> (u64, bool) {
        keeper.current().map(|map| (map.version, map.access.requires_login)).unwrap()
    }

    #[tokio::test]
    async fn access_rules_apply_even_if_the_map_cannot_be_stored() {
        let keeper = keeper(Arc::new(|_| std::future::ready(Err("the disk is full".to_owned())).boxed()));
        keeper.accept(with_login(4)).await;
        keeper.accept(map(3)).await;
        assert_eq!(published(&keeper), (2, true));
    }

    #[tokio::test]
    async fn only_newer_maps_are_accepted_and_stored() {
        let (stored, versions) = std::sync::mpsc::channel();
        let keeper = keeper(Arc::new(move |map| {
            std::future::ready(stored.send(map.version).map_err(|error| error.to_string())).boxed()
        }));
        for (version, known) in [(1, 2), (3, 3), (2, 3)] {
            keeper.accept(map(version)).await;
            assert_eq!(published(&keeper).0, known);
        }
        assert_eq!(Vec::from_iter(versions.try_iter()), [3]);
    }

    #[tokio::test(start_paused = true)]
    async fn access_rules_apply_while_the_disk_hangs_and_never_go_back() {
        let disk = Arc::new(Semaphore::new(0));
        let writes = disk.clone();
        let keeper = keeper(Arc::new(move |_| {
            let writes = writes.clone();
            async move { writes.acquire().await.map(|write| write.forget()).map_err(|error| error.to_string()) }.boxed()
        }));
        let mut maps = keeper.subscribe();
        timeout(Duration::from_secs(1), keeper.accept(map(3))).await.unwrap_err();
        keeper.offer(with_login(4));
        for expected in [(2, true), (3, true), (4, true)] {
            maps.changed().await.unwrap();
            assert_eq!(published(&keeper), expected);
            disk.add_permits(1);
        }
    }
}
