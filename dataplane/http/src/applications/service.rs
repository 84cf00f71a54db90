//! `ApplicationService`: what the HTTP API offers for stored code, over gRPC.

use super::Author;
use crate::endpoints::catalog::{Catalog, compiling};
use crate::endpoints::source::{self, SourceId, is_missing};
use crate::endpoints::views;
use crate::services::{Backend, Services};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::application_service_server::ApplicationService;
use phoenixmldb_proto::v1::{
    DeleteDocumentRequest, DeleteEndpointRequest, DeleteEndpointResponse, DeleteModuleRequest, DeleteModuleResponse,
    DeployRequest, DeployResponse, GetEndpointRequest, GetEndpointResponse, ListApplicationsRequest,
    ListApplicationsResponse, ListEndpointsRequest, ListEndpointsResponse, PutDocumentRequest, PutEndpointRequest,
    PutEndpointResponse, PutModuleRequest, PutModuleResponse, UndeployRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::xquery_module::MODULES_CONTAINER;
use phoenixmldb_xquery::syntax::ast::ModuleKind;
use phoenixmldb_xquery::syntax::parse_module;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ApplicationRpc {
    pub(crate) backend: Arc<Backend>,
    pub(crate) catalog: Arc<Catalog>,
}

impl ApplicationRpc {
    async fn serve<T, R, F: Future<Output = Result<R, Problem>>>(
        &self,
        request: Request<T>,
        handle: impl FnOnce(Author, T) -> F,
    ) -> Result<Response<R>, Status> {
        let services = Services::for_call(self.backend.clone(), &request);
        let handled = async { handle(Author::new(&services, &self.catalog).await?, request.into_inner()).await };
        Box::pin(handled).await.map(Response::new).map_err(|problem: Problem| problem.error.into())
    }
}

async fn delete(author: &Author, id: &SourceId, if_exists: bool) -> Result<bool, Problem> {
    let container = id.container().to_owned();
    let request = DeleteDocumentRequest { container, name: id.document(), ..DeleteDocumentRequest::default() };
    match author.services.delete_document(request).await.map_err(Problem::from) {
        Err(problem) if is_missing(&problem) && if_exists => Ok(false),
        Err(problem) if is_missing(&problem) => Err(id.not_found()),
        deleted => deleted.map(|_| true),
    }
}

/// The namespace of a library module, and whether it imports others. `None`: it is a main module, or does not parse.
fn library(text: &str) -> Option<(String, bool)> {
    let module = parse_module(text, None).ok()?;
    let ModuleKind::Library { uri, .. } = &module.kind else { return None };
    let is_import = |it: &phoenixmldb_xquery::syntax::ast::Declaration| {
        matches!(it.kind, phoenixmldb_xquery::syntax::ast::DeclarationKind::ImportModule(_))
    };
    Some((uri.to_string(), module.prolog.iter().any(is_import)))
}

async fn put_module(author: Author, request: PutModuleRequest) -> Result<PutModuleResponse, Problem> {
    let PutModuleRequest { source, allow_incomplete } = request;
    author.require(MODULES_CONTAINER, Permissions::of(&[Permission::Put]))?;
    let text = source.clone();
    let parsed = compiling(move || library(&text)).await?;
    let allows_incomplete = allow_incomplete && parsed.as_ref().is_some_and(|(_, has_imports)| *has_imports);
    // This checks that the caller may read the imports, and words the errors as for any query.
    let compiled = author.services.compile(&source).await;
    if let Err(problem) = &compiled
        && !(allows_incomplete && matches!(problem.error.code, Code::QueryStatic | Code::PermissionDenied))
        && !(parsed.is_some() && problem.error.code == Code::TooLarge)
    {
        return Err(problem.clone());
    }
    let (namespace, _) = parsed.ok_or_else(crate::resources::sources::not_a_library)?;
    // A module that compiles is complete, so what remains are faults in its annotations.
    let change =
        author.prepare_put(SourceId::module(&namespace)?, &source, allows_incomplete && compiled.is_err()).await?;
    let created = change.put(&author, PutDocumentRequest::default()).await?.created;
    let broken_endpoints = change.broken(&author);
    Ok(PutModuleResponse { namespace, created, broken_endpoints, warning: change.warning.unwrap_or_default() })
}

#[phoenixmldb_types::boxed]
impl ApplicationService for ApplicationRpc {
    async fn deploy(&self, request: Request<DeployRequest>) -> Result<Response<DeployResponse>, Status> {
        self.serve(request, |author, it| async move {
            if it.list_obstacles {
                author.list_obstacles(it.name, it.files).await
            } else {
                author.deploy(it.name, it.files, it.dry_run).await
            }
        })
        .await
    }

    async fn undeploy(&self, request: Request<UndeployRequest>) -> Result<Response<DeployResponse>, Status> {
        self.serve(request, |author, it| async move { author.undeploy(&it.name, it.dry_run).await }).await
    }

    async fn list_applications(
        &self,
        request: Request<ListApplicationsRequest>,
    ) -> Result<Response<ListApplicationsResponse>, Status> {
        self.serve(request, |author, _| async move {
            Ok(ListApplicationsResponse { applications: views::applications(&*author.visible_table().await?) })
        })
        .await
    }

    async fn list_endpoints(
        &self,
        request: Request<ListEndpointsRequest>,
    ) -> Result<Response<ListEndpointsResponse>, Status> {
        self.serve(request, |author, _| async move {
            let table = author.visible_table().await?;
            let endpoints = table.endpoints.iter().map(|it| views::endpoint(&table, it, &author.access)).collect();
            Ok(ListEndpointsResponse { endpoints })
        })
        .await
    }

    async fn get_endpoint(
        &self,
        request: Request<GetEndpointRequest>,
    ) -> Result<Response<GetEndpointResponse>, Status> {
        self.serve(request, |author, GetEndpointRequest { name }| async move {
            let id = author.source_of_endpoint(&name).await?;
            let source = source::read(&author.services, &id, None).await?.ok_or_else(|| id.not_found())?;
            let table = author.visible_table().await?;
            let endpoint = table.endpoints.iter().find(|endpoint| endpoint.name == name);
            let endpoint = endpoint.map(|endpoint| views::endpoint(&table, endpoint, &author.access));
            Ok(GetEndpointResponse { endpoint, source: source.text.to_string() })
        })
        .await
    }

    async fn put_endpoint(
        &self,
        request: Request<PutEndpointRequest>,
    ) -> Result<Response<PutEndpointResponse>, Status> {
        self.serve(request, |author, PutEndpointRequest { name, source }| async move {
            let id = SourceId::endpoint(&name)?;
            author.services.compile(&source).await?;
            let change = author.prepare_put(id, &source, false).await?;
            let stored = change.put(&author, PutDocumentRequest::default()).await?;
            let endpoint = change.endpoint(&author, stored.document.map_or(0, |info| info.version));
            Ok(PutEndpointResponse { endpoint: Some(endpoint), created: stored.created })
        })
        .await
    }

    async fn delete_endpoint(
        &self,
        request: Request<DeleteEndpointRequest>,
    ) -> Result<Response<DeleteEndpointResponse>, Status> {
        self.serve(request, |author, DeleteEndpointRequest { name, if_exists }| async move {
            let id = crate::resources::sources::deletable_endpoint(&name)?;
            Ok(DeleteEndpointResponse { deleted: delete(&author, &id, if_exists).await? })
        })
        .await
    }

    async fn put_module(&self, request: Request<PutModuleRequest>) -> Result<Response<PutModuleResponse>, Status> {
        self.serve(request, put_module).await
    }

    async fn delete_module(
        &self,
        request: Request<DeleteModuleRequest>,
    ) -> Result<Response<DeleteModuleResponse>, Status> {
        self.serve(request, |author, DeleteModuleRequest { namespace, if_exists }| async move {
            let id = SourceId::module(&namespace)?;
            let broken_endpoints = author.prepare_delete(id.clone()).await?;
            Ok(DeleteModuleResponse { deleted: delete(&author, &id, if_exists).await?, broken_endpoints })
        })
        .await
    }
}
