//! What a write changes, and on which shards.
//!
//! ```text
//!  name places the document    the document's shard: Document
//!  a shard key places it       the document's shard: Document, or MoveIn if another shard has it
//!                              the old shard:        MoveOut
//!                              the name's shard:     DirectoryEntry, where a name is looked up
//! ```

use crate::shards::router::Router;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::{Change, Dates};
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::{Actor, Author, ContainerId, ContainerName, DocumentName, MapContainer, ShardId, Timestamp};
use std::collections::BTreeMap;

/// Identifies a document as the shards do.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DocumentKey {
    pub container: ContainerId,
    pub name: DocumentName,
}

impl DocumentKey {
    /// Whether the document is in a folder, or anywhere in the container if `folder` is empty.
    pub(crate) fn is_in(&self, container: ContainerId, folder: &str) -> bool {
        self.container == container && self.name.as_str().starts_with(folder)
    }

    /// The key of the document's entry in the name directory.
    pub(crate) fn directory_entry(&self) -> Self {
        Self { container: self.container.directory(), name: self.name.clone() }
    }

    /// The container in which the document was found by the name `known_as`. Error: it has since been deleted or
    /// renamed. The indexes and the shard key of its successor must not be applied to the document.
    pub fn present_container(
        &self,
        router: &Router,
        known_as: &ContainerName,
    ) -> Result<MapContainer, CoordinatorError> {
        let present = router.container(known_as)?;
        if present.id != self.container {
            return Err(CoordinatorError::ContainerDropped { container: self.container });
        }
        Ok(present)
    }
}

/// A change of one document that waits for its commit.
#[derive(Clone, Debug)]
pub struct Write {
    /// The name by which the container was found, and on which the caller needs permissions.
    pub container: ContainerName,
    pub change: Change,
    /// The hash of the shard key to which its query was restricted. It must not replace a document that the query could not see.
    pub restricted_to: Option<u64>,
    /// It is set when a transaction takes the write, because the calls of one transaction can have different rights.
    pub actor: Actor,
}

/// What a version was in the cluster of its backup.
#[derive(Clone, Debug)]
pub struct Original {
    pub dates: Dates,
    pub author: Option<Author>,
}

pub(crate) const fn permission_for(change: &Change) -> Permission {
    match change {
        Change::Put(_) => Permission::Put,
        Change::Delete | Change::Expire => Permission::Delete,
    }
}

impl Write {
    #[must_use]
    pub fn new(container: ContainerName, change: Change) -> Self {
        Self { container, change, restricted_to: None, actor: Actor::default() }
    }
}

pub type Writes = BTreeMap<DocumentKey, Write>;

/// One shard's part of a change to a document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ShardChange {
    /// Puts or deletes the document where it is.
    Document(DocumentKey),
    /// Puts the document, which comes from another shard. The timestamp is the document's first version.
    MoveIn(DocumentKey, Timestamp),
    /// Removes the document, which is deleted or goes to another shard.
    MoveOut(DocumentKey),
    /// Sets the directory's entry of the document; `None` removes the entry.
    DirectoryEntry(DocumentKey, Option<Placement>),
    /// Changes an entry of a value directory, which is given by its place in the commit's list.
    ValueEntry(usize),
}

impl ShardChange {
    pub(crate) const fn is_directory_entry(&self) -> bool {
        matches!(self, Self::DirectoryEntry(..))
    }

    /// The document or directory entry that it changes. `None` for an entry of a value directory.
    pub(crate) fn key(&self) -> Option<DocumentKey> {
        match self {
            Self::Document(key) | Self::MoveIn(key, _) | Self::MoveOut(key) => Some(key.clone()),
            Self::DirectoryEntry(key, _) => Some(key.directory_entry()),
            Self::ValueEntry(_) => None,
        }
    }
}

/// The one shard on which the data model keeps the documents of a request, so that similar requests should go to its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Home {
    pub hash: u64,
    /// A request with another shard key has another home.
    pub is_by_key: bool,
}

/// The parts of a write by shard, the document itself first. `entry` is what the container's directory says before the
/// write. Not for deletions in a container without a directory: such a deletion is one [`ShardChange::Document`].
pub(crate) fn shard_changes(
    router: &Router,
    key: &DocumentKey,
    write: &Write,
    entry: Option<Placement>,
) -> Result<Vec<(ShardId, ShardChange)>, CoordinatorError> {
    let directory = router.locate_by_id(key.container, &key.name, &write.container)?.id;
    let shard = |placement: Placement| Ok::<_, CoordinatorError>(router.locate_hash(placement.hash)?.id);
    let (document, move_out) = (|| ShardChange::Document(key.clone()), || ShardChange::MoveOut(key.clone()));
    let directory_entry = |entry| (directory, ShardChange::DirectoryEntry(key.clone(), entry));
    Ok(match (&write.change, entry) {
        (Change::Put(EncodedDocument { placement: None, .. }), _) => vec![(directory, document())],
        (Change::Put(EncodedDocument { placement: Some(to), .. }), None) => {
            vec![(shard(*to)?, document()), directory_entry(Some(*to))]
        }
        (Change::Put(EncodedDocument { placement: Some(to), .. }), Some(from)) => {
            let (old_shard, new_shard) = (shard(from)?, shard(*to)?);
            let moves = old_shard != new_shard;
            let put = if moves { ShardChange::MoveIn(key.clone(), from.created_ts) } else { document() };
            let mut changes = vec![(new_shard, put)];
            if from.hash != to.hash {
                changes.push(directory_entry(Some(*to)));
            }
            if moves {
                changes.push((old_shard, move_out()));
            }
            changes
        }
        // Without a document the entry is deleted all the same, so that this write conflicts with one that creates the
        // document.
        (Change::Delete | Change::Expire, None) => vec![directory_entry(None)],
        (Change::Delete | Change::Expire, Some(from)) => vec![directory_entry(None), (shard(from)?, move_out())],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::shard_map::{Epoch, HashRange, Shard, ShardMap};
    use phoenixmldb_types::{ClusterId, ClusterMap, NodeName, Settings};
    use phoenixmldb_xdm::ParseOptions;
    use std::sync::Arc;
    use tokio::sync::watch;

    /// Four shards. The top two bits of a hash are the number of its shard.
    fn router() -> Router {
        router_with(Vec::new())
    }

    fn router_with(containers: Vec<MapContainer>) -> Router {
        let shard = |(id, range)| Shard { id: ShardId(id), range, replicas: Vec::new(), epoch: Epoch(1) };
        let map = ClusterMap {
            cluster_id: ClusterId::parse("c").unwrap(),
            incarnation: String::new(),
            version: 1,
            shards: ShardMap {
                epoch: Epoch(1),
                shards: (0..).zip(HashRange::even(4)).map(shard).collect(),
                ..ShardMap::default()
            },
            nodes: Vec::new(),
            containers,
            next_container: 1,
            removed: [].into(),
            settings: Settings::default(),
            security: Default::default(),
            site: Default::default(),
            access: Arc::default(),
            restores: Default::default(),
            deleted: Default::default(),
            generation: phoenixmldb_types::GENERATION,
        };
        Router::new(NodeName::parse("n").unwrap(), watch::Sender::new(Some(Arc::new(map))).subscribe())
    }

    #[test]
    fn a_reused_container_name_does_not_redirect_an_earlier_write() {
        let name = |text: &str| ContainerName::parse(text).unwrap();
        let router = router_with(vec![MapContainer {
            name: name("orders"),
            id: ContainerId(2),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: Default::default(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: Some(name("staging")),
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        }]);
        let found = |id: u64, known_as: &str| {
            let key = DocumentKey { container: ContainerId(id), name: DocumentName::parse("o1.xml").unwrap() };
            key.present_container(&router, &name(known_as)).map(|container| container.id)
        };
        assert!(matches!(found(2, "orders"), Ok(ContainerId(2))));
        assert!(matches!(found(1, "orders"), Err(CoordinatorError::ContainerDropped { container: ContainerId(1) })));
        assert!(matches!(found(2, "staging"), Err(CoordinatorError::ContainerNotFound { .. })));
    }

    fn at(shard: u64, low: u64) -> Placement {
        Placement { hash: shard << 62 | low, created_ts: Timestamp(7) }
    }

    fn put(placement: Option<Placement>) -> Change {
        let document = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        Change::Put(EncodedDocument { placement, ..document })
    }

    #[track_caller]
    fn check(
        change: Change,
        entry: Option<Placement>,
        expected: impl Fn(ShardId, DocumentKey) -> Vec<(ShardId, ShardChange)>,
    ) {
        let (router, write) = (router(), Write::new(ContainerName::parse("orders").unwrap(), change));
        let key = DocumentKey { container: ContainerId(1), name: DocumentName::parse("o1.xml").unwrap() };
        let directory = router.locate_by_id(key.container, &key.name, &write.container).unwrap().id;
        let found = shard_changes(&router, &key, &write, entry).unwrap();
        assert_eq!(found, expected(directory, key));
    }

    #[test]
    fn a_put_changes_the_entry_with_the_key_and_the_old_shard_with_a_move() {
        check(put(None), None, |directory, key| vec![(directory, ShardChange::Document(key))]);
        let (here, other, there) = (at(2, 5), at(2, 6), at(3, 5));
        check(put(Some(here)), None, |directory, key| {
            vec![
                (ShardId(2), ShardChange::Document(key.clone())),
                (directory, ShardChange::DirectoryEntry(key, Some(here))),
            ]
        });
        check(put(Some(here)), Some(here), |_, key| vec![(ShardId(2), ShardChange::Document(key))]);
        check(put(Some(other)), Some(here), |directory, key| {
            vec![
                (ShardId(2), ShardChange::Document(key.clone())),
                (directory, ShardChange::DirectoryEntry(key, Some(other))),
            ]
        });
        check(put(Some(there)), Some(here), |directory, key| {
            vec![
                (ShardId(3), ShardChange::MoveIn(key.clone(), Timestamp(7))),
                (directory, ShardChange::DirectoryEntry(key.clone(), Some(there))),
                (ShardId(2), ShardChange::MoveOut(key)),
            ]
        });
    }

    #[test]
    fn a_deletion_always_changes_the_directory_entry() {
        check(Change::Delete, None, |directory, key| vec![(directory, ShardChange::DirectoryEntry(key, None))]);
        check(Change::Delete, Some(at(1, 9)), |directory, key| {
            vec![(directory, ShardChange::DirectoryEntry(key.clone(), None)), (ShardId(1), ShardChange::MoveOut(key))]
        });
    }
}
