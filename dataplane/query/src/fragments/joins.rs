//! Decides where a join runs: within each shard, on the shards with a copy of the other side, or on the coordinator.

use crate::coordinator::QueryCoordinator;
use crate::fragments::pruning::key_path;
use crate::fragments::requests::Target;
use crate::resolver::reader::ClusterReader;
use phoenixmldb_protocol::limits::JOINED_BYTES_MAX;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::{ContainerName, MapContainer, ShardKeyPath};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xquery::fragment::KeyPath;
use phoenixmldb_xquery::shards::ShardRequest;
use tokio::time::Instant;

/// A JSON number equals several texts of an XML document, which are placed apart.
pub(crate) fn has_json_key(container: &MapContainer) -> bool {
    container.shard_key_path.as_ref().is_some_and(ShardKeyPath::may_be_json)
}

/// Whether a request to `container` compares the shard key of `other` with its own shard key. `None` if it does not join by that key at all.
pub(crate) fn joined_key(request: &ShardRequest, container: &MapContainer, other: &MapContainer) -> Option<bool> {
    let path = key_path(other)?;
    let own = key_path(container).filter(|_| has_json_key(container) == has_json_key(other));
    let is_key = |key: &KeyPath, compared: &KeyPath| key.covers(&compared.steps, compared.is_attribute);
    let joins =
        request.key_joins.iter().filter(|join| join.collection == other.name.as_str() && is_key(&path, &join.other));
    joins.map(|join| own.as_ref().zip(join.own.as_ref()).is_some_and(|(key, compared)| is_key(key, compared))).max()
}

impl ClusterReader {
    /// `None` unless the shards can join these containers, and that moves less data than fetching the target. Otherwise whether the
    /// other side is a co-located container.
    pub(crate) async fn may_join_on_shards(&self, target: &Target, joined: &[String]) -> Option<bool> {
        if self.scope.shard_key.is_some()
            || self.scope.allow_partial
            || !matches!(self.scope.read, Read::At(_) | Read::Snapshot(_))
        {
            return None;
        }
        let bytes_max = self.joined_bytes_max();
        let router = self.coordinator.router();
        let mut bytes = 0;
        for name in joined {
            let container = self.find_container(&ContainerName::parse(name).ok()?).await.ok()?;
            let on_both_keys = joined_key(&target.request, &target.container, &container);
            let fits_shards = async || {
                let shards = router.shards_of(container.id).ok()?.len() as u64;
                (self.container_bytes(name).await? <= bytes_max.saturating_mul(shards)).then_some(())
            };
            // A shard declines if it has an unusual spelling of a JSON number, so none may be left out.
            let is_pruned = target.keys.is_some() || target.index.is_some();
            if container.id == target.container.id {
                (target.folder.is_empty() && on_both_keys == Some(true) && target.index.is_none()).then_some(())?;
                (!target.keys.iter().flatten().any(|key| json_number::is_valid(key))).then_some(())?;
                // A shard itself declines only at the limit of the largest nodes.
                if bytes_max < JOINED_BYTES_MAX {
                    fits_shards().await?;
                }
                continue;
            }
            // The few documents of the target are better followed by lookups, which ask only the shards of their keys.
            (!is_pruned || on_both_keys.is_none()).then_some(())?;
            // The engine reports only the collections that it reads on this node.
            self.scope.namespaces.suit(name, &container.rules.namespaces).then_some(())?;
            (!self.is_written(&container, "")).then_some(())?;
            if joined.len() == 1 && on_both_keys == Some(true) && container.is_colocated_with(&target.container) {
                return fits_shards().await.map(|()| true);
            }
            bytes += self.container_bytes(name).await?;
        }
        // The size of a folder is not known, and counting its container would make the query depend on that size.
        if !target.folder.is_empty() {
            return (bytes <= bytes_max).then_some(false);
        }
        (bytes == 0 || bytes <= bytes_max.min(self.container_bytes(target.container.name.as_str()).await?))
            .then_some(false)
    }

    /// The approximate size of a container's documents, which is found once for each query. It only chooses plans: whoever fetches
    /// documents enforces the limits.
    pub(crate) async fn container_bytes(&self, name: &str) -> Option<u64> {
        if let Some(known) = self.container_bytes.lock().get(name) {
            return *known;
        }
        let container = self.find_container(&ContainerName::parse(name).ok()?).await.ok()?;
        let mut bytes = self.coordinator.extrapolated_bytes(&container);
        // Only leaders count, and a stale read must not wait for one.
        if bytes.is_none() && !self.scope.read.is_stale() {
            let limit = self.scope.deadline.saturating_duration_since(Instant::now());
            bytes = self.coordinator.container(name, limit).await.ok().map(|(_, (_, bytes))| bytes);
        }
        self.container_bytes.lock().insert(name.to_owned(), bytes);
        bytes
    }
}

impl QueryCoordinator {
    /// The size of a container as the replicas on this node suggest it. `None` if it has none of the container.
    pub(crate) fn extrapolated_bytes(&self, container: &MapContainer) -> Option<u64> {
        let router = self.router();
        let map = router.map().ok()?;
        let range = container.partitioner().range();
        let own =
            map.shards.overlapping(range).filter(|shard| shard.replicas.iter().any(|one| one.node == *router.own()));
        let (mut bytes, mut width) = (0, 0);
        for shard in own {
            if let Some(found) = self.transport().local_bytes(shard.id, container.id) {
                bytes += u128::from(found);
                width += shard.range.intersection(range)?.width();
            }
        }
        u64::try_from(bytes.checked_mul(range.width())?.checked_div(width)?).ok()
    }
}
