//! Compiles a query, decides where it runs, and finds the containers and shards that it reads.

use crate::coordinator::Coordinator;
use crate::error::{CoordinatorError, engine_error};
use crate::limits::QUERY_BYTES_MAX;
use crate::query::compiled::{CompileKey, CompiledQuery};
use crate::query::request::QueryRequest;
use crate::shards::items::{OutputForm, Style};
use crate::transactions::active::ActiveTransaction;
use phoenixmldb_types::shard_map::key_hash;
use phoenixmldb_types::{
    ClusterMap, ContainerId, ContainerName, DocumentName, KeyName, MapContainer, ShardId, ShardKeyPath,
};
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::distribute::document_filters::document_filters;
use phoenixmldb_xquery::distribute::joins::join_plans;
use phoenixmldb_xquery::distribute::projection::{Parts, Projected, document_parts, projected};
use phoenixmldb_xquery::distribute::shard_pruning::{KeyPath, only_value};
use phoenixmldb_xquery::distribute::sources::{Sources, sources};
use phoenixmldb_xquery::distribute::{Fragment, Plan, Source, split};
use phoenixmldb_xquery::functions::parsing::has_parameter_document;
use phoenixmldb_xquery::syntax::{normalize_lines, parse_module};
use phoenixmldb_xquery::{NoResolver, Options, Query, Resolver};
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

/// Gives each line of a query a single character as its end. The parser does the same, so that places in the query are
/// the same.
pub(crate) fn with_line_ends(mut request: QueryRequest) -> QueryRequest {
    if let Cow::Owned(text) = normalize_lines(&request.text) {
        request.text = text;
    }
    request
}

pub(crate) fn compile_key(request: &QueryRequest, map: &ClusterMap) -> CompileKey {
    let with_path =
        |known: &MapContainer| known.shard_key_path.clone().map(|path| (known.id, known.name.clone(), path));
    let keyed = map.containers.iter().filter_map(with_path).collect();
    CompileKey { default_container: request.default_container.clone(), style: request.style.clone(), keyed }
}

/// The shard key paths of containers, by their names.
fn key_paths(key: &CompileKey) -> HashMap<&str, (ContainerId, KeyPath)> {
    key.keyed.iter().map(|(id, name, path)| (name.as_str(), (*id, key_path(path)))).collect()
}

/// The value of [`CompiledQuery::only_key`] for a query that compiles, with the variables of the request.
pub(crate) fn only_key(request: &QueryRequest, key: &CompileKey) -> Option<(ContainerId, String)> {
    let module = parse_module(&request.text, None).ok()?;
    let source = Source { text: &request.text, module: &module, default_container: &key.default_container };
    only_key_of(&source, &key_paths(key), &request.variables)
}

fn only_key_of(
    source: &Source<'_>,
    keyed: &HashMap<&str, (ContainerId, KeyPath)>,
    variables: &[(QName, Vec<Atomic>)],
) -> Option<(ContainerId, String)> {
    if keyed.is_empty() {
        return None;
    }
    let (container, value) = only_value(source, &|container| keyed.get(container).map(|(_, path)| path), variables)?;
    Some((keyed.get(container.as_str())?.0, value))
}

/// Compiles a query. Its `only_key` is that of a request without variables. `modules` finds what it imports.
pub(crate) fn compile(
    request: &QueryRequest,
    key: &CompileKey,
    modules: &dyn Resolver,
) -> Result<CompiledQuery, CoordinatorError> {
    if request.text.len() > QUERY_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the query", bytes: request.text.len(), max: QUERY_BYTES_MAX });
    }
    let fail = |error: Box<phoenixmldb_xdm::Error>| engine_error(&error, &request.text, None);
    let module = parse_module(&request.text, None).map_err(fail)?;
    let query = Query::compile(&request.text, &Options::default(), modules).map_err(fail)?;
    let source = Source { text: &request.text, module: &module, default_container: &key.default_container };
    let (mut style, mut form, mut joins) = (key.style.clone(), None, Vec::new());
    let keyed = key_paths(key);
    let path_of = |container: &str| keyed.get(container).map(|(_, path)| path);
    let (mut read, mut parts) = (Sources::Unknown, None);
    let plan = if query.is_updating() {
        Plan::Here("it is an updating query")
    } else if has_parameter_document(query.static_context()) {
        Plan::Here("the query reads its serialization parameters from a document")
    } else {
        let parameters = style.parameters(&query, &NoResolver).map_err(fail)?;
        // Shards of the first releases look only at the style, and not at what the query declares.
        style = Style { method: parameters.method.name().to_owned(), indent: parameters.indent };
        (form, read) = (OutputForm::of(&parameters), sources(&source));
        match split(&source) {
            plan if plan.fragments().any(|part| ContainerName::parse(&part.container).is_err()) => {
                Plan::Here("the query identifies its collection by a URI or by an invalid container name")
            }
            plan @ Plan::Here(_) => {
                joins = join_plans(&source, &path_of);
                parts = document_parts(&source).map(Arc::new);
                plan
            }
            plan => plan,
        }
    };
    let filters = document_filters(&source, &|name| ContainerName::parse(name).is_ok()).into();
    let only_key = only_key_of(&source, &keyed, &[]);
    Ok(CompiledQuery { query: Arc::new(query), plan, joins, only_key, style, form, sources: read, parts, filters })
}

/// A shard key path in the engine's type.
fn key_path(path: &ShardKeyPath) -> KeyPath {
    let name = |name: &KeyName| QName::new("", name.uri.as_str(), name.local.as_str());
    KeyPath { elements: path.elements().iter().map(name).collect(), attribute: path.attribute().map(name) }
}

/// A line for `explain` that names the parts of documents which the shards keep for such queries; empty if the fragment may
/// need whole documents.
pub(crate) fn describe_parts(fragment: &Fragment) -> String {
    let Some(Projected { parts, .. }) = projected(&fragment.text) else { return String::new() };
    format!("\nprojection cached on the shards: {}", list_parts(&parts))
}

/// A line for `explain` that names what a query needs of the documents that it gets from `doc()`; empty if it may need all.
pub(crate) fn describe_document_parts(compiled: &CompiledQuery) -> String {
    let describe = |parts: &Arc<Parts>| format!("\nprojection read from large documents: {}", list_parts(parts));
    compiled.parts.as_ref().map(describe).unwrap_or_default()
}

fn list_parts(parts: &Parts) -> String {
    let places = parts.places.iter().map(QName::to_string);
    let contents = parts.contents.iter().map(|name| format!("{name} with its content"));
    let attributes = parts.attributes.iter().map(|name| format!("@{name}"));
    let all: Vec<String> = places.chain(contents).chain(attributes).collect();
    if all.is_empty() { "the document node".to_owned() } else { all.join(", ") }
}

/// Restricts a query to the shard of a shard key or, where names place documents, to the shard of a document's name.
#[derive(Clone, Debug)]
pub(crate) struct ShardRestriction {
    pub(crate) key: String,
    /// The only container that is restricted, if the key comes from the query's conditions. `None`: the client has
    /// given the key, which restricts all containers.
    pub(crate) container: Option<ContainerId>,
}

/// The key that the client has given to restrict the query.
pub(crate) fn requested_key(request: &QueryRequest) -> Result<Option<String>, CoordinatorError> {
    match request.shard_key.as_deref() {
        Some("") => {
            let rule = "must not be empty; specify a shard key, or a document name if the container is sharded by name";
            Err(CoordinatorError::Field { field: "shard_key", rule: rule.to_owned() })
        }
        key => Ok(key.map(str::to_owned)),
    }
}

impl Coordinator {
    /// The only shard that a restricted query reads of a container; `None`: all shards.
    pub(crate) async fn restricted_shard(
        &self,
        container: &ContainerName,
        restriction: Option<&ShardRestriction>,
    ) -> Result<Option<ShardId>, CoordinatorError> {
        let Some(restriction) = restriction else { return Ok(None) };
        let container = self.find_container(container).await?;
        // If the key comes from the conditions of the query, it was meant for the container that had this name then.
        if restriction.container.is_some_and(|restricted| restricted != container.id) {
            return Ok(None);
        }
        let shard = match container.is_keyed() {
            true => self.router().locate_hash(key_hash(&container.name, &restriction.key)),
            false => self.router().locate(&container.name, &DocumentName::parse(&restriction.key)?),
        };
        Ok(Some(shard?.id))
    }

    /// The container that `collection()` names in a query. Error: also the query's own error that there is no such
    /// collection.
    pub(crate) async fn find_collection(
        &self,
        transaction: Option<&ActiveTransaction>,
        name: &str,
    ) -> Result<MapContainer, CoordinatorError> {
        let missing = || CoordinatorError::Query {
            code: "FODC0002".to_owned(),
            message: format!("collection {name:?} does not exist"),
            place: None,
        };
        let name = ContainerName::parse(name).map_err(|_| missing())?;
        match self.find_container_in(transaction, &name).await {
            Err(CoordinatorError::ContainerNotFound { .. }) => Err(missing()),
            found => found,
        }
    }
}
