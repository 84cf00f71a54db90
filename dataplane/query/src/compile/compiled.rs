//! A query as this node has compiled it.

use crate::namespaces::defaults::DefaultNamespaces;
use crate::request::QueryRequest;
use phoenixmldb_coordinator::limits::QUERY_BYTES_MAX;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_runtime::query_shape::QueryShape;
use phoenixmldb_runtime::threads::inline::History;
use phoenixmldb_types::Timestamp;
use phoenixmldb_xquery::syntax::normalize_lines;
use phoenixmldb_xquery::{Options, PlannedQuery, Resolver};
use std::borrow::Cow;
use std::sync::Arc;

/// The version of a module that a query was compiled with.
#[derive(Clone)]
pub(crate) struct ModuleVersion {
    pub(crate) document: String,
    pub(crate) version: Timestamp,
}

/// It depends on nothing but its text, namespaces and modules: shard keys and indexes are looked up when it runs.
#[derive(Clone)]
pub(crate) struct CompiledQuery {
    pub(crate) text: Arc<str>,
    pub(crate) shape: QueryShape,
    pub(crate) planned: Arc<PlannedQuery>,
    pub(crate) modules: Arc<[ModuleVersion]>,
    /// The digest of the modules of an endpoint, which did not come from their container.
    pub(crate) endpoint_code: Option<[u8; 32]>,
    /// The default namespaces of its containers.
    pub(crate) namespaces: Arc<DefaultNamespaces>,
    pub(crate) histories: Arc<Histories>,
}

/// How long the runs of a compiled query have taken, which decides on which threads the next one runs.
#[derive(Default)]
pub(crate) struct Histories {
    /// From its start to its summary, with all waits.
    pub(crate) whole: History,
    first_evaluation: History,
    replay: History,
}

impl Histories {
    /// A replay has answers of the shards to work on, and may take much longer than the evaluation that asked for them.
    pub(crate) const fn of_evaluation(&self, is_replay: bool) -> &History {
        if is_replay { &self.replay } else { &self.first_evaluation }
    }
}

/// Gives each line of a query a single character as its end. The parser does the same, so that places in the query are
/// the same.
pub(crate) fn with_line_ends(mut request: QueryRequest) -> QueryRequest {
    if let Cow::Owned(text) = normalize_lines(&request.text) {
        request.text = text;
    }
    request
}

/// Compiles and plans a query. `modules` finds what it imports.
pub(crate) fn plan(
    text: &str,
    options: &Options,
    modules: &dyn Resolver,
) -> Result<Arc<PlannedQuery>, CoordinatorError> {
    if text.len() > QUERY_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the query", bytes: text.len(), max: QUERY_BYTES_MAX });
    }
    PlannedQuery::compile(text, options, modules).map(Arc::new).map_err(|error| engine_error(&error, text))
}
