//! Keeps the documents of a query small, and reads those again that its sorts and joins have released.

use crate::limits::{
    MEMORY_PER_BROADCAST_BYTES, MEMORY_PER_HELD_BYTES, PROJECTED_BYTES_MAX, PROJECTED_NODES_MIN, RELOADED_DOCUMENTS_MAX,
};
use crate::resolver::held_documents::Origin;
use crate::resolver::reader::{ClusterReader, Fetched};
use parking_lot::Mutex;
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_protocol::limits::JOINED_BYTES_MAX;
use phoenixmldb_protocol::transport::Stored;
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_types::{ContainerId, DocumentName, MapContainer, ShardId};
use phoenixmldb_xdm::{Node, Tree};
use phoenixmldb_xquery::distribute::projection::TreeProjector;
use phoenixmldb_xquery::shards::DocumentAddress;
use std::collections::{BTreeMap, BTreeSet};

impl ClusterReader {
    /// The documents that one operator should hold, in bytes of their text.
    pub(crate) fn held_bytes_max(&self) -> u64 {
        phoenixmldb_memory::request_bytes_max() / MEMORY_PER_HELD_BYTES
    }

    /// The documents that a node should hold for the other side of a join, in bytes of their text.
    pub(crate) fn joined_bytes_max(&self) -> u64 {
        JOINED_BYTES_MAX.min(phoenixmldb_memory::request_bytes_max() / MEMORY_PER_BROADCAST_BYTES)
    }

    /// `None` if the query gets the whole document. The answer must be the same each time that the document is read.
    pub(crate) fn projector_for(&self, stored: &Stored) -> Option<&Mutex<TreeProjector>> {
        self.projector.as_ref().filter(|_| stored.nodes >= PROJECTED_NODES_MIN && stored.bytes <= PROJECTED_BYTES_MAX)
    }

    /// `None` unless reading the document again is certain to give the same version, in the same place of document order.
    pub(crate) fn address_of(&self, tree: &Tree) -> Option<DocumentAddress> {
        let planned = &self.scope.query.as_ref()?.planned;
        let key = &Origin::of(tree)?.key;
        let is_repeatable = self.scope.read.timestamp().is_some()
            && planned.mentions_collections()
            && !planned.generates_ids()
            && !self.scope.allow_partial
            && !self.scope.writes.contains_key(key);
        let name = tree.facts().filter(|_| is_repeatable)?.name.clone();
        Some(DocumentAddress { container: key.container.0, name })
    }

    /// The roots of these documents, in the same order. Blocks the thread.
    pub(crate) fn reload(&self, addresses: &[&DocumentAddress]) -> Fetched<Vec<Node>> {
        let key = |address: &&DocumentAddress| {
            let name = DocumentName::parse(address.name.as_str())?;
            Fetched::Ok(DocumentKey { container: ContainerId(address.container), name })
        };
        let mut roots = Vec::with_capacity(addresses.len());
        for addresses in addresses.chunks(RELOADED_DOCUMENTS_MAX) {
            let keys = addresses.iter().map(key).collect::<Fetched<Vec<_>>>()?;
            let mut missing: BTreeMap<ContainerId, Vec<&DocumentName>> = BTreeMap::new();
            // These keep the trees alive until they have been put in order.
            let mut found = Vec::with_capacity(keys.len());
            for key in &keys {
                match self.held.get(key) {
                    Some(root) => found.push(root),
                    None => missing.entry(key.container).or_default().push(&key.name),
                }
            }
            for (container, names) in missing {
                found.extend(self.read_again(container, &names)?);
            }
            for key in &keys {
                let lost = || unreadable(format!("{} is no longer available to the query", key.name));
                roots.push(self.held.get(key).ok_or_else(lost)?);
            }
            drop(found);
        }
        Ok(roots)
    }

    fn read_again(&self, container: ContainerId, names: &[&DocumentName]) -> Fetched<Vec<Node>> {
        // By its identifier, because the container may have been renamed.
        let map = self.coordinator.router().map()?;
        let Some(container) = map.containers.iter().find(|known| known.id == container) else { return Ok(Vec::new()) };
        let mut by_shard: BTreeMap<ShardId, BTreeSet<DocumentName>> = BTreeMap::new();
        for name in names {
            for shard in self.possible_shards(container, name)? {
                by_shard.entry(shard).or_default().insert((*name).clone());
            }
        }
        let documents = self.runtime.block_on(self.documents_by_shard(container, by_shard))?;
        let roots = documents.into_iter().map(|(shard, document)| self.root_of_selected(container, shard, document));
        roots.filter_map(Result::transpose).collect()
    }

    /// The name of a document does not tell where its shard key has placed it.
    fn possible_shards(&self, container: &MapContainer, name: &DocumentName) -> Fetched<Vec<ShardId>> {
        let router = self.coordinator.router();
        if !container.is_keyed() {
            return Ok(vec![router.locate(container, name)?.id]);
        }
        self.restricted_shard(container)?.map_or_else(|| router.shards_of(container.id), |shard| Ok(vec![shard]))
    }
}
