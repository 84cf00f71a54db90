//! Where a node keeps the trees of large documents for the queries that run on it.

use phoenixmldb_types::{ContainerId, DocumentName, Timestamp};
use phoenixmldb_xdm::Tree;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::sync::Arc;

#[derive(Clone)]
pub struct KeptTree {
    pub version: Timestamp,
    pub tree: Arc<Tree>,
    /// What it has of the document; `None`: all.
    pub parts: Option<Arc<Parts>>,
}

impl KeptTree {
    /// Whether it has what a query needs; `None` stands for the whole document.
    pub fn has(&self, needed: Option<&Parts>) -> bool {
        self.parts.as_ref().is_none_or(|parts| needed.is_some_and(|needed| parts.includes(needed)))
    }
}

/// A cache with one tree for each document. It may drop any, and the reader has to check that the version is the one that it sees.
pub trait KeptTrees: Send + Sync + 'static {
    fn get(&self, container: ContainerId, name: &DocumentName) -> Option<KeptTree>;
    fn put(&self, container: ContainerId, name: &DocumentName, tree: KeptTree);
}
