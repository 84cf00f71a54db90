//! Where a node keeps the trees of large documents for the queries that run on it.

use phoenixmldb_types::{ContainerId, DocumentName, Timestamp};
use phoenixmldb_xdm::Tree;
use std::sync::Arc;

/// A cache: it may drop any tree, and the reader has to check that the version is the one that it sees.
pub trait KeptTrees: Send + Sync + 'static {
    fn get(&self, container: ContainerId, name: &DocumentName) -> Option<(Timestamp, Arc<Tree>)>;
    fn put(&self, container: ContainerId, name: &DocumentName, version: Timestamp, tree: Arc<Tree>);
}
