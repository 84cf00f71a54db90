//! Library modules that are stored in the cluster, and imported by their namespaces.

use crate::compile::compiled::ModuleVersion;
use crate::coordinator::QueryCoordinator;
use parking_lot::Mutex;
use phoenixmldb_access::{Denied, Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_protocol::uris::document_uri;
use phoenixmldb_runtime::threads::Runtime;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, document_of};
use phoenixmldb_types::{Code, Retry};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xquery::Resolver;
use phoenixmldb_xquery::web::EndpointCode;
use std::sync::Arc;
use tokio::time::Instant;

/// Finds the modules that a query imports. Blocks the query's thread, which is not a thread of the runtime.
pub(crate) struct StoredModules {
    pub(crate) coordinator: QueryCoordinator,
    pub(crate) consistency: ReadConsistency,
    /// The timestamp at which the query reads, if it is given.
    pub(crate) at: Option<u64>,
    pub(crate) deadline: Instant,
    pub(crate) runtime: Runtime,
    /// The modules that the compiler has read.
    pub(crate) versions: Mutex<Vec<ModuleVersion>>,
    /// Why the cluster could not deliver a module. The query is not to blame, and a client may succeed on another node.
    pub(crate) failure: Mutex<Option<CoordinatorError>>,
    /// The modules of an endpoint, which take the place of the stored ones.
    pub(crate) endpoint_code: Option<Arc<EndpointCode>>,
}

impl QueryCoordinator {
    /// The name of the container is fixed and public, so hiding it would protect nothing.
    pub(crate) fn check_may_import(&self) -> std::result::Result<(), Denied> {
        self.call().caller.check_container_right(MODULES_CONTAINER, Permissions::of(&[Permission::Query]))
    }
}

impl StoredModules {
    /// Replaces the error about a missing module if the caller may not read any, or if the cluster is unavailable.
    pub(crate) fn explain(&self, error: CoordinatorError) -> CoordinatorError {
        let is_import = matches!(&error, CoordinatorError::Query { code, .. } if code == "XQST0059");
        match self.coordinator.check_may_import() {
            Err(denied) if is_import && self.endpoint_code.is_none() => denied.into(),
            Ok(()) | Err(_) => self.failure.lock().take().unwrap_or(error),
        }
    }

    /// Whether the caller would read these versions now. After an error, compiling again reports it.
    pub(crate) async fn are_current(&self, modules: &[ModuleVersion]) -> bool {
        let limit = self.deadline.saturating_duration_since(Instant::now());
        let read = |module: &ModuleVersion| {
            let ModuleVersion { document, version } = module.clone();
            async move {
                let found = self
                    .coordinator
                    .get_document(MODULES_CONTAINER, &document, self.consistency, self.at, false, limit)
                    .await;
                found.is_ok_and(|found| found.document.is_some_and(|(info, _)| info.stored.version == version))
            }
        };
        futures::future::join_all(modules.iter().map(read)).await.into_iter().all(|is_current| is_current)
    }

    /// The text of a module; `None`: there is none for this namespace.
    async fn text(&self, document: &str) -> std::result::Result<Option<String>, CoordinatorError> {
        let limit = self.deadline.saturating_duration_since(Instant::now());
        let (consistency, at) = (self.consistency, self.at);
        let found = self.coordinator.get_document(MODULES_CONTAINER, document, consistency, at, true, limit).await;
        let content = match found {
            Err(CoordinatorError::ContainerNotFound { .. }) => None,
            found => found?.document.and_then(|(info, content)| {
                self.versions
                    .lock()
                    .push(ModuleVersion { document: document.to_owned(), version: info.stored.version });
                content
            }),
        };
        if let Some(media_type) = content.as_ref().and_then(|content| content.media_type.as_ref()) {
            let rule = format!(
                "{MODULES_CONTAINER}/{document} is a binary document ({media_type}); store the module with: phoenixmldb-cluster module put FILE"
            );
            return Err(CoordinatorError::Field { field: "module", rule });
        }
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
        let wrong = |why: &dyn std::fmt::Display| fail("XQST0059", format!("namespace {namespace}: {why}"));
        let document = document_of(namespace).map_err(|error| wrong(&error))?;
        let text = match &self.endpoint_code {
            Some(code) => code.modules.get(namespace).map(ToString::to_string),
            None => self.runtime.block_on(self.text(document.as_str())).map_err(|error| {
                let shown = wrong(&error);
                if error.code().retry() != Retry::Never || error.code() == Code::DeadlineExceeded {
                    *self.failure.lock() = Some(error);
                }
                shown
            })?,
        };
        let text =
            text.ok_or_else(|| wrong(&"no module is stored for this namespace; phoenixmldb-cluster module put FILE"))?;
        Ok(vec![(Some(Str::from(document_uri(MODULES_CONTAINER, document.as_str()))), text)])
    }
}
