//! The documents that a query holds on this node.
//!
//! A document has one tree for as long as any value of the query refers to it, however the query has asked for it, so that
//! node identity holds and all updates of a document change the same tree. When the last reference goes, so does the
//! tree, which lets a scan stream a container of any size.

use crate::limits::{MEMORY_PER_PINNED_BYTES, PINNED_DOCUMENTS_BYTES_MAX};
use parking_lot::Mutex;
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerId, ContainerName, Timestamp};
use phoenixmldb_xdm::{Node, Tree};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

/// The stored document that a tree stands for.
pub(crate) struct Origin {
    pub(crate) key: DocumentKey,
    pub(crate) container: ContainerName,
    /// The blocks of a long document, for an update that leaves most of them as they are.
    pub(crate) content: Option<EncodedDocument>,
}

impl Origin {
    /// `None` for a tree that the query has constructed.
    pub(crate) fn of(tree: &Tree) -> Option<&Self> {
        tree.owner()?.downcast_ref()
    }
}

#[derive(Default)]
struct Trees {
    by_key: HashMap<DocumentKey, Weak<Tree>>,
    /// Earlier versions, by the timestamp that the query has asked for.
    versions: HashMap<(DocumentKey, Timestamp), Weak<Tree>>,
    /// The number of entries at which those of dropped trees are removed.
    sweep_at: usize,
    ranks: HashMap<ContainerId, u64>,
    /// Trees that stay although the query does not refer to them, the oldest first, and their size.
    pinned: VecDeque<Arc<Tree>>,
    pinned_bytes: u64,
}

impl Trees {
    fn sweep(&mut self) {
        if self.by_key.len() + self.versions.len() >= self.sweep_at {
            self.by_key.retain(|_, tree| tree.strong_count() > 0);
            self.versions.retain(|_, tree| tree.strong_count() > 0);
            self.sweep_at = 2 * (self.by_key.len() + self.versions.len()) + 1_024;
        }
    }
}

/// How the documents of a query have to behave.
#[derive(Clone, Copy, Default)]
pub(crate) struct Retention {
    /// The documents of a container are in name order. Otherwise documents are in the order in which they are read.
    pub(crate) is_ordered_by_name: bool,
    /// No document may be loaded a second time.
    pub(crate) keeps_all: bool,
}

pub(crate) struct HeldDocuments {
    retention: Retention,
    trees: Mutex<Trees>,
}

impl HeldDocuments {
    pub(crate) fn new(retention: Retention) -> Self {
        Self { retention, trees: Mutex::default() }
    }

    pub(crate) fn get(&self, key: &DocumentKey) -> Option<Node> {
        self.trees.lock().by_key.get(key)?.upgrade().as_ref().map(Node::root_of)
    }

    /// Makes a tree, which may be shared with other queries, the one of a document. Returns its root.
    pub(crate) fn add(&self, tree: &Arc<Tree>, origin: Origin) -> Node {
        let mut trees = self.trees.lock();
        let key = origin.key.clone();
        let rank =
            self.retention.is_ordered_by_name.then(|| *trees.ranks.entry(key.container).or_insert_with(Tree::new_rank));
        let handle = tree.handle(rank, Some(Arc::new(origin)));
        trees.sweep();
        trees.by_key.insert(key, Arc::downgrade(&handle));
        if self.retention.keeps_all {
            trees.pinned.push_back(handle.clone());
        }
        Node::root_of(&handle)
    }

    pub(crate) fn version(&self, key: DocumentKey, at: Timestamp) -> Option<Node> {
        self.trees.lock().versions.get(&(key, at))?.upgrade().as_ref().map(Node::root_of)
    }

    /// Holds an earlier version as long as a result of `fn:doc`. It has no [`Origin`], so its updates are not stored.
    pub(crate) fn add_version(&self, key: DocumentKey, at: Timestamp, tree: &Arc<Tree>) -> Node {
        let root = Node::root_of(&tree.handle(None, None));
        self.pin(&root);
        let mut trees = self.trees.lock();
        trees.sweep();
        trees.versions.insert((key, at), Arc::downgrade(&root.tree));
        if self.retention.keeps_all {
            trees.pinned.push_back(root.tree.clone());
        }
        root
    }

    /// The documents that are kept for a while, the oldest first.
    pub(crate) fn pinned(&self) -> Vec<Node> {
        self.trees.lock().pinned.iter().map(Node::root_of).collect()
    }

    /// Keeps a document for a while, because the query is likely to ask for it again.
    pub(crate) fn pin(&self, root: &Node) {
        if self.retention.keeps_all {
            return;
        }
        let bytes_max =
            PINNED_DOCUMENTS_BYTES_MAX.min(phoenixmldb_memory::request_bytes_max() / MEMORY_PER_PINNED_BYTES);
        let mut trees = self.trees.lock();
        while trees.pinned_bytes > bytes_max
            && let Some(oldest) = trees.pinned.pop_front()
        {
            trees.pinned_bytes -= oldest.bytes() as u64;
        }
        trees.pinned_bytes += root.tree.bytes() as u64;
        trees.pinned.push_back(root.tree.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::trees::without_content;
    use phoenixmldb_types::DocumentName;

    fn add(held: &HeldDocuments, name: &str) -> (DocumentKey, Node) {
        let name = DocumentName::parse(name).unwrap();
        let key = DocumentKey { container: ContainerId(1), name: name.clone() };
        let origin = Origin { key: key.clone(), container: ContainerName::parse("c").unwrap(), content: None };
        (key, held.add(&without_content("c", &name), origin))
    }

    #[test]
    fn a_document_keeps_its_identity_while_it_is_used() {
        let held = HeldDocuments::new(Retention { is_ordered_by_name: true, keeps_all: false });
        let (key, second) = add(&held, "b.xml");
        let (_, first) = add(&held, "a.xml");
        assert!(first.document_order(&second).is_lt());
        assert_eq!(held.get(&key), Some(second.clone()));
        drop(second);
        assert_eq!(held.get(&key), None);
    }
}
