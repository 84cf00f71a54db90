//! The routing table. Paths, methods and parameter names come from the OpenAPI document, so the two cannot disagree.

use crate::body::RequestBody;
use crate::context::Context;
use crate::parameters::{Parameters, decode, quoted};
use crate::resources::{
    access, applications, batch, bulk_update, changes, cluster, containers, deletions, documents, indexes, metadata,
    patch, queries, query_statistics, rules, sources, structure, transactions, transform,
};
use axum::http::{Method, StatusCode};
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use phoenixmldb_proto::problem::Problem;
use serde_json::Value;

type Handler = fn(Context, RequestBody) -> BoxFuture<'static, Result<Response, Problem>>;

macro_rules! handlers {
    ($($id:literal => $handler:path,)*) => { &[$(($id, |context, body| $handler(context, body).boxed()),)*] };
}

/// The handler of each `operationId`.
const HANDLERS: &[(&str, Handler)] = handlers! {
    "listContainers" => containers::list,
    "getContainer" => containers::get,
    "createContainer" => containers::create,
    "deleteContainer" => deletions::delete_container,
    "renameContainer" => containers::rename,
    "updateContainer" => containers::update,
    "listDeletedContainers" => deletions::list,
    "undeleteContainer" => deletions::undelete,
    "describeContainer" => structure::describe,
    "getSchemas" => rules::schemas,
    "validateDocuments" => rules::validate,
    "listChanges" => changes::list,
    "listVersions" => changes::history,
    "listDocuments" => documents::list,
    "loadDocuments" => documents::post,
    "getDocument" => transform::get,
    "headDocument" => transform::get,
    "putDocument" => documents::put,
    "patchDocument" => patch::document,
    "deleteDocument" => deletions::delete_document,
    "getMetadata" => metadata::get,
    "replaceMetadata" => metadata::replace,
    "patchMetadata" => metadata::patch,
    "listIndexes" => indexes::list,
    "createIndex" => indexes::create,
    "dropIndex" => indexes::delete,
    "getQuery" => queries::query,
    "query" => queries::query,
    "update" => queries::update,
    "bulkUpdate" => bulk_update::run,
    "prepareBulkUpdate" => bulk_update::prepare,
    "explain" => queries::explain,
    "listQueries" => queries::list,
    "listQueryStatistics" => query_statistics::list,
    "killQuery" => queries::kill,
    "batch" => batch::apply,
    "listTransactions" => transactions::list,
    "beginTransaction" => transactions::begin,
    "getTransaction" => transactions::get,
    "rollbackTransaction" => transactions::rollback,
    "commitTransaction" => transactions::commit,
    "listModules" => sources::list_modules,
    "getModule" => sources::get_module,
    "putModule" => sources::put_module,
    "deleteModule" => sources::delete_module,
    "listEndpoints" => sources::list_endpoints,
    "describeEndpoints" => sources::describe_endpoints,
    "getEndpoint" => sources::get_endpoint,
    "putEndpoint" => sources::put_endpoint,
    "deleteEndpoint" => sources::delete_endpoint,
    "listApplications" => applications::list,
    "deployApplication" => applications::deploy,
    "deleteApplication" => applications::undeploy,
    "getCluster" => cluster::status,
    "listEvents" => cluster::events,
    "getMetricsHistory" => cluster::metrics_history,
    "getTopology" => cluster::topology,
    "whoAmI" => cluster::who_am_i,
    "listUsers" => access::list_users,
    "addUser" => access::add_user,
    "updateUser" => access::update_user,
    "deleteUser" => access::delete_user,
    "listRoles" => access::list_roles,
    "putRole" => access::put_role,
    "deleteRole" => access::delete_role,
    "listKeys" => access::list_keys,
    "createKey" => access::create_key,
    "deleteKey" => access::delete_key,
    "listProviders" => access::list_providers,
    "putProvider" => access::put_provider,
    "deleteProvider" => access::delete_provider,
    "mapGroup" => access::map_group,
    "unmapGroup" => access::unmap_group,
    "checkToken" => access::check_token,
    "getSignIn" => access::sign_in,
    "getOpenApi" => cluster::openapi,
};

/// The operations that take `var.NAME` parameters, which OpenAPI cannot describe.
const TAKE_VARIABLES: &[&str] =
    &["getQuery", "query", "update", "bulkUpdate", "prepareBulkUpdate", "explain", "getDocument", "headDocument"];

pub(crate) struct Operation {
    pub(crate) handler: Handler,
    id: String,
    method: Method,
    url_parameters: Vec<String>,
    /// The request headers that the operation declares.
    pub(crate) headers: Vec<String>,
}

impl Operation {
    fn new(method: &str, description: &Value, document: &Value) -> Option<Self> {
        let id = description["operationId"].as_str()?;
        let names = |location: &str| {
            let parameters = description["parameters"].as_array().into_iter().flatten();
            let resolved = parameters.filter_map(|parameter| match parameter["$ref"].as_str() {
                Some(reference) => document.pointer(reference.strip_prefix('#')?),
                None => Some(parameter),
            });
            let located = resolved.filter(|parameter| parameter["in"] == location);
            located.filter_map(|parameter| parameter["name"].as_str()).map(str::to_owned).collect()
        };
        Some(Self {
            handler: HANDLERS.iter().find(|(known, _)| *known == id)?.1,
            id: id.to_owned(),
            method: method.to_ascii_uppercase().parse().ok()?,
            url_parameters: names("query"),
            headers: names("header"),
        })
    }

    /// Rejects parameters that the operation would otherwise ignore.
    pub(crate) fn check_parameters(&self, parameters: &Parameters) -> Result<(), Problem> {
        parameters.check_names(&self.url_parameters, TAKE_VARIABLES.contains(&self.id.as_str()))
    }
}

pub(crate) enum Lookup<'a> {
    /// The operation, and the decoded variable segments of the path.
    Found(&'a Operation, Vec<String>),
    /// The methods that the path does have.
    OtherMethods(Vec<&'a str>),
}

pub(crate) struct Routes(matchit::Router<Vec<Operation>>);

impl Routes {
    pub(crate) fn new() -> Self {
        let document: Value = serde_json::from_str(cluster::OPENAPI).expect("the OpenAPI document is valid JSON");
        let mut router = matchit::Router::new();
        for (path, methods) in document["paths"].as_object().into_iter().flatten() {
            let operations = methods.as_object().into_iter().flatten().map(|(method, description)| {
                Operation::new(method, description, &document).expect("every operation has a handler")
            });
            // Document names and namespaces may contain slashes.
            let pattern = path.replace("/{name}", "/{*name}").replace("/{namespace}", "/{*namespace}");
            router.insert(pattern, operations.collect()).expect("the paths do not overlap");
        }
        Self(router)
    }

    pub(crate) fn find(&self, method: &Method, path: &str) -> Result<Lookup<'_>, Problem> {
        let found = self.0.at(path).map_err(|_| {
            Problem::invalid(format!("there is no resource at {}", quoted(path)))
                .help("/v1/openapi.json lists all paths")
                .with_status(StatusCode::NOT_FOUND)
        })?;
        let with_method = |method: &Method| found.value.iter().find(|operation| operation.method == method);
        let operation = with_method(method).or_else(|| with_method(&Method::GET).filter(|_| method == Method::HEAD));
        let Some(operation) = operation else {
            let allowed: Vec<&str> = found.value.iter().map(|operation| operation.method.as_str()).collect();
            return Ok(Lookup::OtherMethods(allowed));
        };
        let arguments = found.params.iter().map(|(_, segment)| decode(segment)).collect::<Result<_, _>>()?;
        Ok(Lookup::Found(operation, arguments))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_handlers_are_exactly_the_documented_operations() {
        let document: Value = serde_json::from_str(cluster::OPENAPI).unwrap();
        let operations = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap());
        let documented: BTreeSet<&str> = operations.map(|(_, it)| it["operationId"].as_str().unwrap()).collect();
        assert_eq!(documented, HANDLERS.iter().map(|(id, _)| *id).collect());
        assert_eq!(document["info"]["version"], env!("CARGO_PKG_VERSION"));
    }

    #[test]
    fn a_document_name_takes_plain_and_encoded_slashes() {
        let routes = Routes::new();
        for path in ["/v1/containers/c/documents/2026/a%20b+c.xml", "/v1/containers/c/documents/2026%2Fa%20b+c.xml"] {
            let Ok(Lookup::Found(operation, arguments)) = routes.find(&Method::PUT, path) else { panic!("{path}") };
            assert_eq!(operation.id, "putDocument");
            assert_eq!(arguments, ["c", "2026/a b+c.xml"]);
        }
    }
}
