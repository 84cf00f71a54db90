//! Library modules that are stored in the cluster, and imported by their namespaces.

use crate::coordinator::Coordinator;
use crate::error::CoordinatorError;
use crate::query::uris::document_uri;
use crate::shards::transport::ReadConsistency;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, document_of};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xquery::Resolver;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Handle;
use tokio::time::Instant;

/// Finds the modules that a query imports. Blocks the query's thread, which is not a thread of the runtime.
pub(crate) struct StoredModules {
    pub(crate) coordinator: Coordinator,
    pub(crate) consistency: ReadConsistency,
    /// The timestamp at which the query reads, if it is given.
    pub(crate) at: Option<u64>,
    pub(crate) deadline: Instant,
    pub(crate) runtime: Handle,
    /// Whether the compiler has asked for a module.
    pub(crate) was_asked: AtomicBool,
}

impl StoredModules {
    /// The text of a module; `None`: there is none for this namespace.
    async fn text(&self, document: &str) -> std::result::Result<Option<String>, CoordinatorError> {
        let limit = self.deadline.saturating_duration_since(Instant::now());
        let (consistency, at) = (self.consistency, self.at);
        let found = self.coordinator.get_document(MODULES_CONTAINER, document, consistency, at, true, limit).await;
        let content = match found {
            Err(CoordinatorError::ContainerNotFound { .. }) => None,
            found => found?.document.and_then(|(_, content)| content),
        };
        let tree = content.map(|content| content.to_tree(None)).transpose();
        let damaged = |error: phoenixmldb_store::DecodeError| CoordinatorError::Internal {
            what: "reading a stored module",
            reason: error.to_string(),
        };
        Ok(tree.map_err(damaged)?.map(|tree| tree.string_value(0).to_owned()))
    }
}

impl Resolver for StoredModules {
    /// Locations have no meaning in a cluster: the namespace is enough.
    fn module(&self, namespace: &str, _: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        self.was_asked.store(true, Ordering::Relaxed);
        let wrong = |why: &dyn std::fmt::Display| fail("XQST0059", format!("namespace {namespace}: {why}"));
        let document = document_of(namespace).map_err(|error| wrong(&error))?;
        let text = self.runtime.block_on(self.text(document.as_str())).map_err(|error| wrong(&error))?;
        let text =
            text.ok_or_else(|| wrong(&"no module is stored for this namespace; phoenixmldb-cluster module put FILE"))?;
        Ok(vec![(Some(Str::from(document_uri(MODULES_CONTAINER, document.as_str()))), text)])
    }
}
