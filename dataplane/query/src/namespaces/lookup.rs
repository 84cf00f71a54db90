//! Finds the default namespaces of a request in the cluster map.

use crate::coordinator::QueryCoordinator;
use crate::namespaces::defaults::DefaultNamespaces;
use crate::namespaces::mentions::Mentions;
use crate::request::QueryRequest;
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_coordinator::limits::QUERY_BYTES_MAX;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::uris::path_of;
use phoenixmldb_types::MapContainer;
use std::sync::Arc;

impl QueryCoordinator {
    /// An endpoint gets none, like a library module: stored code must mean what it meant when it was checked.
    pub(crate) async fn default_namespaces(
        &self,
        request: &QueryRequest,
    ) -> Result<DefaultNamespaces, CoordinatorError> {
        let applies = request.invocation.is_none() && request.text.len() <= QUERY_BYTES_MAX;
        let has_any = |container: &MapContainer| !container.rules.namespaces.is_empty();
        let Some(map) = self.router().map().ok().filter(|map| applies && map.containers.iter().any(has_any)) else {
            return Ok(DefaultNamespaces::default());
        };
        let mentions = match self.query_mentions().get(&request.text) {
            Some(cached) => cached,
            None => {
                let text = request.text.clone();
                let found = run_engine(move || Mentions::of(&text).map_err(|error| engine_error(&error, &text)));
                let found = Arc::new(found.await??);
                self.query_mentions().put(&request.text, &found);
                found
            }
        };
        let default = path_of(&request.default_container).filter(|_| mentions.may_read_default).unwrap_or_default();
        let is_read = |name: &str| {
            (mentions.containers.contains(name) || default.split('/').next() == Some(name))
                // A hidden container must look like a missing one.
                && !matches!(self.call().caller.check_container(name, self.call().needed), Ok(false))
        };
        let read = map.containers.iter().filter(|container| is_read(container.name.as_str()));
        let containers =
            read.map(|container| (container.name.to_string(), container.rules.namespaces.clone())).collect();
        DefaultNamespaces::merge(containers, mentions)
    }
}
