//! The documents that a planned query holds, as on a coordinator: projected, and the same tree only while it is in use.

use phoenixmldb_xdm::{Node, Tree};
use phoenixmldb_xquery::PlannedQuery;
use phoenixmldb_xquery::distribute::projection::TreeProjector;
use phoenixmldb_xquery::shards::DocumentAddress;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

pub(crate) struct Fetched {
    projector: Option<TreeProjector>,
    trees: HashMap<DocumentAddress, Weak<Tree>>,
    /// Set if the query can tell a document that has been read again from the first one.
    kept: Option<Vec<Arc<Tree>>>,
    /// Each tree has a reference to this, so their number is known.
    alive: Arc<()>,
    /// The most documents that the query has held at one time.
    pub(crate) held_max: usize,
    /// The most nodes in one of them.
    pub(crate) nodes_max: u32,
}

struct Origin {
    address: DocumentAddress,
    _alive: Arc<()>,
}

impl Fetched {
    pub(crate) fn new(planned: &PlannedQuery) -> Self {
        Self {
            projector: planned.collection_parts().cloned().map(TreeProjector::new),
            trees: HashMap::new(),
            kept: planned.generates_ids().then(Vec::new),
            alive: Arc::default(),
            held_max: 0,
            nodes_max: 0,
        }
    }

    /// The query's root for a stored document.
    pub(crate) fn root(&mut self, address: DocumentAddress, stored: &Node) -> Node {
        if let Some(tree) = self.trees.get(&address).and_then(Weak::upgrade) {
            return Node::root_of(&tree);
        }
        let tree =
            self.projector.as_mut().map_or_else(|| stored.tree.clone(), |projector| projector.project(&stored.tree));
        let origin = Origin { address: address.clone(), _alive: self.alive.clone() };
        let tree = tree.handle(Some(stored.tree.rank()), Some(Arc::new(origin)));
        self.trees.insert(address, Arc::downgrade(&tree));
        self.kept.iter_mut().for_each(|kept| kept.push(tree.clone()));
        self.held_max = self.held_max.max(Arc::strong_count(&self.alive) - 1);
        self.nodes_max = self.nodes_max.max(tree.len());
        Node::root_of(&tree)
    }
}

pub(crate) fn address_of(tree: &Tree) -> Option<DocumentAddress> {
    tree.owner()?.downcast_ref::<Origin>().map(|origin| origin.address.clone())
}
