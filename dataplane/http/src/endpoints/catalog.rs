//! Finds endpoints by name or by path. Every lookup reads the current versions, so a change takes effect on all nodes at
//! once; only the compiled interfaces are cached.

use super::definition::{Definition, ENDPOINTS_CONTAINER, document_of, name_of};
use super::stored_source::{self, StoredSource};
use crate::limits::ENDPOINTS_MAX;
use crate::services::Services;
use parking_lot::Mutex;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) name: String,
    pub(crate) version: u64,
    /// An error if the query no longer compiles, for example because a module was deleted.
    pub(crate) definition: Result<Arc<Definition>, Problem>,
}

/// The endpoint of a path, with the values of its template's variables.
pub(crate) struct Match {
    pub(crate) endpoint: Endpoint,
    pub(crate) bindings: Vec<(String, String)>,
}

pub(crate) struct Catalog {
    services: Services,
    compiled: Mutex<BTreeMap<String, Endpoint>>,
}

impl Catalog {
    /// `services` must be allowed to read the endpoints and the modules that they import.
    pub(crate) fn new(services: Services) -> Self {
        Self { services, compiled: Mutex::default() }
    }

    fn cached(&self, name: &str, version: u64) -> Option<Endpoint> {
        self.compiled.lock().get(name).filter(|endpoint| endpoint.version == version).cloned()
    }

    async fn by_name(&self, name: &str) -> Result<Option<Endpoint>, Problem> {
        let Some(document) = document_of(name) else { return Ok(None) };
        let Some(StoredSource { text, version }) =
            stored_source::read(&self.services, ENDPOINTS_CONTAINER, document).await?
        else {
            return Ok(None);
        };
        if let Some(endpoint) = self.cached(name, version) {
            return Ok(Some(endpoint));
        }
        let definition = match self.services.compile(&text).await {
            Err(problem) if !matches!(problem.error.code, Code::QueryStatic | Code::QueryDynamic | Code::TooLarge) => {
                return Err(problem);
            }
            compiled => compiled.and_then(|compiled| Definition::new(text, compiled)).map(Arc::new),
        };
        let endpoint = Endpoint { name: name.to_owned(), version, definition };
        // A failure is not cached, because storing the missing module fixes it.
        if endpoint.definition.is_ok() {
            let mut compiled = self.compiled.lock();
            if compiled.len() >= ENDPOINTS_MAX && !compiled.contains_key(name) {
                compiled.pop_first();
            }
            compiled.insert(name.to_owned(), endpoint.clone());
        }
        Ok(Some(endpoint))
    }

    /// All endpoints, in name order.
    pub(crate) async fn all(&self) -> Result<Vec<Endpoint>, Problem> {
        let documents = stored_source::list(&self.services, ENDPOINTS_CONTAINER).await?;
        let mut endpoints = Vec::new();
        for document in documents.iter().take(ENDPOINTS_MAX) {
            let Some(name) = name_of(&document.name) else { continue };
            match self.cached(name, document.version) {
                Some(endpoint) => endpoints.push(endpoint),
                None => endpoints.extend(self.by_name(name).await?),
            }
        }
        Ok(endpoints)
    }

    /// Looks up the decoded segments of a path below `/app`. A name takes precedence over templates.
    pub(crate) async fn find(&self, path: &[String]) -> Result<Option<Match>, Problem> {
        if let [name] = path
            && let Some(endpoint) = self.by_name(name).await?
        {
            return Ok(Some(Match { endpoint, bindings: Vec::new() }));
        }
        let matches = self.all().await?.into_iter().filter_map(|endpoint| {
            let template = endpoint.definition.as_ref().ok()?.template.as_ref()?;
            Some((template.precedence(), Match { bindings: template.bind(path)?, endpoint }))
        });
        Ok(matches.min_by(|a, b| a.0.cmp(&b.0)).map(|(_, found)| found))
    }
}
