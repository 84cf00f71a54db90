//! Sends each request on the client port to gRPC, to a health or metrics page, or to the HTTP API, after the guards of
//! `browsers`.

use super::browsers::{self, BrowserGuard};
use super::health::DataNodes;
use super::http::{is_api_path, is_console_path, is_grpc, is_page, page_not_found};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use futures::future::BoxFuture;
use phoenixmldb_proto::local::{AdminServices, Gate};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::{CrossSite, EndpointAtRoot};
use phoenixmldb_types::{Access, ClusterMap};
use std::sync::Arc;
use tokio::sync::watch;

/// Serves `/v1`, `/app` and `/ui`.
pub type HttpHandler = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// What the data role builds on the services of its node.
pub struct HttpServices {
    pub handler: HttpHandler,
    /// Further gRPC services, which the gate has yet to guard.
    pub grpc: Router,
}

/// What the HTTP API and backups need besides the services of the data role.
pub struct LocalServices {
    /// The gRPC services of the client port, behind the gate.
    pub calls: Router,
    pub admin: Arc<dyn AdminServices>,
    pub gate: Arc<dyn Gate>,
    pub map: watch::Receiver<Option<Arc<ClusterMap>>>,
}

pub(crate) struct Dispatcher {
    pub(crate) guard: BrowserGuard,
    pub(crate) map: watch::Receiver<Option<Arc<ClusterMap>>>,
    /// `None` on a node without the data role.
    pub(crate) api: Option<HttpHandler>,
    pub(crate) data_nodes: DataNodes,
}

fn respond(problem: Problem) -> Response {
    problem.into_response().map(Body::from)
}

impl Dispatcher {
    fn access(&self) -> Arc<Access> {
        self.map.borrow().as_ref().map(|map| map.access.clone()).unwrap_or_default()
    }

    async fn serve_api(&self, mut request: Request) -> Response {
        let access = self.access();
        let origin = self.guard.allowed_origin(&request, &access);
        let mut site = self.guard.check_site(&request, &access);
        // Only the API knows which sites an application admits.
        if (request.uri().path().starts_with("/app/") || request.extensions().get::<EndpointAtRoot>().is_some())
            && self.api.is_some()
            && let Err(refusal) = std::mem::replace(&mut site, Ok(()))
        {
            request.extensions_mut().insert(CrossSite(refusal));
        }
        let mut response = match (self.guard.check_host(&request, &access).and(site), &self.api) {
            (Err(error), _) => respond(error.into()),
            (Ok(()), _) if origin.is_some() && browsers::is_preflight(&request) => browsers::preflight_response(),
            (Ok(()), Some(api)) => api(request).await,
            (Ok(()), None) => respond(self.data_nodes.redirect().into()),
        };
        if let Some(origin) = origin {
            browsers::share_with(response.headers_mut(), origin);
        }
        response
    }
}

pub(crate) async fn dispatch(State(dispatcher): State<Arc<Dispatcher>>, mut request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let is_for_api = is_api_path(path) || is_console_path(path);
    let is_app_host = dispatcher.guard.is_app_host(&request);
    if is_grpc(&request) && !is_for_api && !is_app_host {
        if request.headers().contains_key(header::ORIGIN)
            && let Err(error) = dispatcher.guard.check_grpc(&request, &dispatcher.access())
        {
            return tonic::Status::from(error).into_http();
        }
        return next.run(request).await;
    }
    let accept = request.headers().get(header::ACCEPT);
    let is_endpoint = path.starts_with("/app/");
    let mut response = if is_app_host && !is_endpoint && !["/health", "/live", "/ready"].contains(&path) {
        if is_for_api || is_page(path) {
            let problem = Problem::invalid("this host name serves only the endpoints under /app/");
            respond(problem.with_status(StatusCode::NOT_FOUND))
        } else {
            request.extensions_mut().insert(EndpointAtRoot);
            dispatcher.serve_api(request).await
        }
    } else if is_for_api {
        dispatcher.serve_api(request).await
    } else if is_page(path) {
        next.run(request).await
    } else if path == "/" && accept.is_some_and(|accept| accept.as_bytes().starts_with(b"text/html")) {
        Redirect::temporary("ui/").into_response()
    } else {
        page_not_found(path)
    };
    if is_endpoint && !is_app_host {
        // A policy of the endpoint's own would take the place of the sandbox.
        response.headers_mut().remove(header::CONTENT_SECURITY_POLICY);
    }
    browsers::protect(response.headers_mut(), !is_app_host);
    response
}
