//! The shard key option. In containers with a shard key path, a query sees only the documents with that key.
//!
//! Fragments get a condition on the key, and whatever reaches this node as a document is checked here, because a shard may select
//! too many. Hashes only rule documents out: in a compact container, they are too short to tell all keys apart.

use crate::fragments::pruning::key_path;
use crate::resolver::reader::ClusterReader;
use phoenixmldb_protocol::transport::Stored;
use phoenixmldb_types::{KeyStep, MapContainer, ShardKeyPath};
use phoenixmldb_xdm::json_escapes::escaped;
use phoenixmldb_xdm::{Atomic, NodeKind, Tree};
use phoenixmldb_xquery::fragment::{Fragment, key_variable};
use phoenixmldb_xquery::shards::ShardRequest;
use std::sync::Arc;

/// The text of the only node at the path.
fn key_of<'t>(tree: &'t Tree, path: &ShardKeyPath) -> Option<&'t str> {
    let kind = if path.attribute().is_some() { NodeKind::Attribute } else { NodeKind::Element };
    let is_key = |row: &u32| {
        let mut steps = path.elements().iter().chain(path.attribute()).rev();
        let step_up = |at: u32, wanted: &KeyStep| {
            tree.names()
                .get(tree.name_id(at))
                .filter(|name| wanted.accepts(&name.uri, &name.local))
                .and_then(|_| tree.parent(at))
        };
        tree.kind(*row) == kind && steps.try_fold(*row, step_up) == Some(0)
    };
    (0..tree.len()).find(is_key).map(|row| tree.string_value(row))
}

impl ClusterReader {
    /// The key to which the query is restricted in this container.
    pub(crate) fn key_in(&self, container: &MapContainer) -> Option<&str> {
        self.scope.shard_key.as_deref().filter(|_| container.is_keyed())
    }

    /// That key as it places documents: a JSON string does so in its stored form.
    pub(crate) fn stored_key_in(&self, container: &MapContainer) -> Option<String> {
        self.key_in(container).map(|key| escaped(key).unwrap_or_else(|| key.to_owned()))
    }

    /// Whether the query may see a document, as far as that is known without its content. The key of a binary document is its name.
    pub(crate) fn may_see(&self, container: &MapContainer, stored: &Stored) -> bool {
        self.stored_key_in(container).is_none_or(|key| match stored.media_type {
            Some(_) => stored.name.as_str() == key,
            None => stored.placed_by.is_none_or(|hash| hash == container.partitioner().hash(&key)),
        })
    }

    /// Whether the query sees the document with this whole tree.
    pub(crate) fn sees(&self, container: &MapContainer, tree: &Tree) -> bool {
        let restriction = self.key_in(container).zip(container.shard_key_path.as_ref());
        restriction.is_none_or(|(key, path)| key_of(tree, path) == Some(key))
    }

    /// The request as the shards of this container have to run it.
    pub(crate) fn restricted_request(&self, container: &MapContainer, request: &ShardRequest) -> ShardRequest {
        let mut request = request.clone();
        if let Some((key, path)) = self.key_in(container).and_then(|key| Some((key, key_path(container)?))) {
            let fragment = request.fragment.take().unwrap_or_else(|| Arc::new(Fragment::of_all_documents()));
            request.fragment = Some(Arc::new(fragment.restricted_to_key(&path)));
            request.variables.push((key_variable(), vec![Atomic::string(key)]));
        }
        request
    }
}
