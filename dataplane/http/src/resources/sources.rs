//! `/v1/modules` and `/v1/endpoints`. Both are documents, so the permissions on their containers apply.

use super::documents::{decode_page_token, delete_named, encode_page_token, put_request};
use crate::body::RequestBody;
use crate::conditions::{check_read, exists_as_precondition, set_etag};
use crate::context::Context;
use crate::endpoints::catalog::Endpoint;
use crate::endpoints::definition::{self, Definition, ENDPOINTS_CONTAINER, is_required};
use crate::endpoints::stored_source::{self, is_missing, to_document};
use crate::endpoints::template::Template;
use crate::json::{self, without_nulls};
use crate::limits::ENDPOINTS_MAX;
use crate::media::{ContentType, XQUERY};
use crate::parameters::{quoted, wrong_value};
use crate::views::non_empty;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    CreateContainerRequest, DocumentInfo, ExternalVariable, PutDocumentRequest, PutDocumentsRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::xquery_module::{self, MODULES_CONTAINER};
use serde_json::{Value, json};
use std::sync::Arc;

/// Where the module or endpoint of a request is stored.
struct Location {
    kind: &'static str,
    container: &'static str,
    document: String,
}

impl Location {
    fn of_module(context: &Context) -> Result<Self, Problem> {
        let namespace = context.name();
        let document = xquery_module::document_of(&namespace)
            .map_err(|_| wrong_value("namespace", &namespace, "a shorter URI"))?;
        Ok(Self { kind: "module", container: MODULES_CONTAINER, document: document.to_string() })
    }

    fn of_endpoint(context: &Context) -> Result<Self, Problem> {
        let name = context.name();
        let expected = "up to 128 letters, digits, hyphens and underscores, beginning with a letter or digit";
        let document = definition::document_of(&name).ok_or_else(|| wrong_value("name", &name, expected))?;
        Ok(Self { kind: "endpoint", container: ENDPOINTS_CONTAINER, document })
    }

    fn not_found(&self, context: &Context) -> Problem {
        Problem::new(Code::DocumentNotFound, format!("the {} {} does not exist", self.kind, quoted(&context.name())))
            .help(format!("GET /v1/{0}s lists the {0}s", self.kind))
    }

    async fn get(self, context: &Context) -> Result<Response, Problem> {
        let source = stored_source::read(&context.services, self.container, self.document.clone()).await?;
        let source = source.ok_or_else(|| self.not_found(context))?;
        let mut response = ([(header::CONTENT_TYPE, "application/xquery; charset=utf-8")], source.text).into_response();
        check_read(context, &mut response, source.version, "")?;
        Ok(response)
    }

    async fn put(
        self,
        context: &Context,
        content: String,
        view: impl FnOnce(&DocumentInfo) -> Value,
    ) -> Result<Response, Problem> {
        let request = put_request(context, self.container.to_owned(), self.document).await?;
        let request = PutDocumentRequest { content: content.into(), ..request };
        let mut documents = context.services.documents();
        let mut outcome = documents.put_document(request.clone()).await.map_err(Problem::from);
        // Only the first put needs the permission to create the container.
        if outcome.as_ref().is_err_and(|problem| problem.error.code == Code::ContainerNotFound) {
            create_container(context, self.container).await?;
            outcome = documents.put_document(request).await.map_err(Problem::from);
        }
        let outcome = outcome.map_err(exists_as_precondition)?.into_inner();
        let info = outcome.document.unwrap_or_default();
        let mut response =
            json::respond(if outcome.created { StatusCode::CREATED } else { StatusCode::OK }, &view(&info));
        set_etag(&mut response, info.version, "");
        Ok(response)
    }

    async fn delete(self, context: &Context) -> Result<Response, Problem> {
        match delete_named(context, self.container.to_owned(), self.document.clone()).await {
            Err(problem) if is_missing(&problem) && context.parameters.flag("ifExists")? => {
                Ok(json::ok(&json!({ "deleted": false })))
            }
            Err(problem) if is_missing(&problem) => Err(self.not_found(context)),
            outcome => outcome,
        }
    }
}

async fn create_container(context: &Context, name: &str) -> Result<(), Problem> {
    let create = CreateContainerRequest { name: name.to_owned(), if_not_exists: true, ..Default::default() };
    context.services.containers().create_container(create).await?;
    Ok(())
}

/// Fails as a put would if the caller may not store endpoints.
async fn check_may_store_endpoints(context: &Context) -> Result<(), Problem> {
    let nothing = PutDocumentsRequest { container: ENDPOINTS_CONTAINER.to_owned(), ..PutDocumentsRequest::default() };
    let Err(status) = context.services.documents().put_documents(nothing).await else { return Ok(()) };
    let problem = Problem::from(status);
    if problem.error.code == Code::ContainerNotFound {
        create_container(context, ENDPOINTS_CONTAINER).await?;
    }
    Err(problem)
}

async fn read_source(context: &Context, body: &mut RequestBody) -> Result<String, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, &[XQUERY])?;
    body.read_text(&kind).await
}

fn module_view(namespace: &str, info: &DocumentInfo) -> Value {
    json!({ "namespace": namespace, "version": info.version.to_string(), "modifiedMs": info.modified_ms })
}

pub(crate) async fn list_modules(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let token = decode_page_token(context.parameters.text("pageToken").unwrap_or_default())?;
    let page = stored_source::list_page(&context.services, MODULES_CONTAINER, token).await?;
    let modules =
        page.documents.iter().filter_map(|info| Some(module_view(&xquery_module::namespace_of(&info.name)?, info)));
    let next_token = encode_page_token(&page.next_page_token);
    let listing = json!({ "modules": modules.collect::<Value>(), "nextPageToken": non_empty(&next_token) });
    Ok(json::ok(&without_nulls(listing)))
}

pub(crate) async fn get_module(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Location::of_module(&context)?.get(&context).await
}

pub(crate) async fn put_module(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let location = Location::of_module(&context)?;
    let namespace = context.name();
    let source = read_source(&context, &mut body).await?;
    let declared = context.services.compile(&source).await?.library_namespace;
    if declared.is_empty() {
        let problem = Problem::invalid("the body is a query, not a library module");
        return Err(problem.help("a module begins with: module namespace shop = \"urn:shop\";"));
    }
    if declared != namespace {
        let message =
            format!("the module declares the namespace {}, but the URL has {}", quoted(&declared), quoted(&namespace));
        return Err(Problem::invalid(message));
    }
    let content = to_document("module", "namespace", &namespace, &source)?;
    location.put(&context, content, |info| module_view(&namespace, info)).await
}

pub(crate) async fn delete_module(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Location::of_module(&context)?.delete(&context).await
}

fn parameter_view(variable: &ExternalVariable) -> Value {
    let declared = format!("{}{}", variable.item_type, variable.occurrence);
    let declared = if declared == "item()*" { "" } else { &declared };
    json!({ "name": variable.name, "type": declared, "required": is_required(variable) })
}

fn endpoint_view(endpoint: &Endpoint) -> Value {
    let definition = endpoint.definition.as_deref().ok();
    without_nulls(json!({
        "name": endpoint.name,
        "version": endpoint.version.to_string(),
        "path": format!("/app/{}", endpoint.name),
        "template": definition.and_then(|it| it.template.as_ref()).map(|it| format!("/app{}", it.as_str())),
        "methods": definition.map(Definition::methods).unwrap_or_default(),
        "mediaType": definition.map_or("", |definition| &definition.media_type),
        "parameters": definition.iter().flat_map(|it| &it.variables).map(parameter_view).collect::<Value>(),
        "error": endpoint.definition.as_ref().err().map(|problem| &problem.error.message),
    }))
}

pub(crate) async fn list_endpoints(context: Context, _: RequestBody) -> Result<Response, Problem> {
    // The catalog ignores permissions, so the caller's own listing decides whether to show it.
    let is_visible = !stored_source::list(&context.services, ENDPOINTS_CONTAINER).await?.is_empty();
    let endpoints = if is_visible { context.catalog.all().await? } else { Vec::new() };
    Ok(json::ok(&json!({ "endpoints": endpoints.iter().map(endpoint_view).collect::<Value>() })))
}

pub(crate) async fn get_endpoint(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Location::of_endpoint(&context)?.get(&context).await
}

/// The paths of an endpoint: its name and its template.
fn paths(name: &str, definition: Option<&Definition>) -> Vec<Template> {
    let template = definition.and_then(|definition| definition.template.clone());
    Template::parse(&format!("/{name}")).into_iter().chain(template).collect()
}

fn check_fits(name: &str, definition: &Definition, mut others: Vec<Endpoint>) -> Result<(), Problem> {
    others.retain(|other| other.name != name);
    if others.len() >= ENDPOINTS_MAX {
        return Err(Problem::new(Code::Refused, format!("a cluster can have at most {ENDPOINTS_MAX} endpoints")));
    }
    let own = paths(name, Some(definition));
    for other in &others {
        let taken = paths(&other.name, other.definition.as_deref().ok());
        if let Some(path) = own.iter().find(|path| taken.iter().any(|taken| taken.clashes_with(path))) {
            let message = format!("the endpoint {} already serves /app{}", other.name, path.as_str());
            return Err(Problem::new(Code::Refused, message).help("choose another path, or delete that endpoint"));
        }
    }
    Ok(())
}

pub(crate) async fn put_endpoint(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let location = Location::of_endpoint(&context)?;
    let name = context.name();
    let source = read_source(&context, &mut body).await?;
    let compiled = context.services.compile(&source).await?;
    let content = to_document("endpoint", "name", &name, &source)?;
    let definition = Definition::new(source, compiled)?;
    if let Err(clash) = check_fits(&name, &definition, context.catalog.all().await?) {
        // The catalog ignores permissions, and the error names another endpoint.
        check_may_store_endpoints(&context).await?;
        return Err(clash);
    }
    let definition = Ok(Arc::new(definition));
    location.put(&context, content, |info| endpoint_view(&Endpoint { name, version: info.version, definition })).await
}

pub(crate) async fn delete_endpoint(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Location::of_endpoint(&context)?.delete(&context).await
}
