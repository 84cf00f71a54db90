//! The HTTP API under `/v1`, stored endpoints under `/app`, and the web console under `/ui`.
//!
//! ```text
//!  request ─► browser guards (process) ─► routes ─► resources ─► services ─► gate (process) ─► services of this node
//! ```
//!
//! Handlers call the same services as gRPC clients do, through the same gate and with the caller's credentials. Permissions, the
//! audit log, limits and metrics therefore apply alike.
//!
//! | file | what |
//! |---|---|
//! | `routes` | the routing table, built from the OpenAPI document |
//! | `resources` | one handler for each operation |
//! | `endpoints` | the stored code that is served under `/app` |
//! | `applications` | changes to that code, and the gRPC service for them |
//! | `console` | the embedded files of the console |
//! | `metrics_history` | the last hour of a few metrics, for the console's charts |
//! | `context`, `parameters`, `media`, `headers`, `conditions`, `write_id` | the head of a request |
//! | `body`, `memory`, `digests`, `document_text`, `json`, `variables` | the body of a request |
//! | `document_patch` | a merge patch as a step of a transaction |
//! | `prefix` | the path prefix of a proxy |
//! | `binary` | which uploads are binary documents; ranges |
//! | `services`, `auto_commit` | calls of the services; transactions that last for one request |
//! | `views`, `results`, `item_joiner`, `delivery`, `gzip`, `spool` | responses |
//! | `session_seal` | encrypts and authenticates stored sessions, so that permissions on documents neither reveal nor forge them |
//! | `sessions` | the sessions of visitors |

#![allow(missing_docs)] // only our own server imports this crate

mod applications;
mod auto_commit;
mod binary;
mod body;
mod conditions;
mod console;
mod context;
mod delivery;
mod digests;
mod document_patch;
mod document_text;
mod endpoints;
mod gzip;
mod headers;
mod item_joiner;
mod json;
pub mod limits;
mod media;
mod memory;
mod metrics_history;
mod parameters;
mod prefix;
mod resources;
mod results;
mod routes;
mod services;
mod session_seal;
mod sessions;
mod spool;
mod variables;
mod views;
mod write_id;

use applications::service::ApplicationRpc;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::Response;
use body::RequestBody;
use context::Context;
use delivery::Delivery;
use endpoints::catalog::Catalog;
use futures::FutureExt;
use futures::future::BoxFuture;
use memory::MemoryBudget;
use parameters::Parameters;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::application_service_server::{ApplicationServiceServer, SERVICE_NAME};
use phoenixmldb_proto::{CrossSite, EndpointAtRoot};
use phoenixmldb_types::ClusterMap;
use prefix::PathPrefix;
use routes::{Lookup, Routes};
use services::Services;
use std::sync::Arc;
use tokio::sync::watch;

pub use applications::folder::media_type_of;
pub use metrics_history::{LocalRequests, MetricsHistory};
pub use services::Backend;
pub use spool::{CreateFile, TemporaryFile};

/// What the API may use of its node's memory and disk.
pub struct NodeResources {
    /// The memory of all request bodies together, with their copies.
    pub bodies_bytes_max: usize,
    pub create_file: CreateFile,
}

/// Serves `/v1`, `/app` and `/ui` on a data node.
pub struct HttpApi {
    routes: Routes,
    backend: Arc<Backend>,
    catalog: Arc<Catalog>,
    budget: Arc<MemoryBudget>,
    create_file: CreateFile,
}

fn is_console(path: &str) -> bool {
    path == "/ui" || path.starts_with("/ui/")
}

impl HttpApi {
    #[must_use]
    pub fn new(backend: Backend, map: watch::Receiver<Option<Arc<ClusterMap>>>, resources: NodeResources) -> Self {
        let backend = Arc::new(backend);
        let catalog = Arc::new(Catalog::new(Services::internal(backend.clone()), map));
        let budget = MemoryBudget::new(resources.bodies_bytes_max);
        Self { routes: Routes::new(), backend, catalog, budget, create_file: resources.create_file }
    }

    /// The gRPC services that this crate implements. The caller puts them behind the gate.
    pub fn grpc_services(&self) -> Router {
        let rpc = ApplicationRpc { backend: self.backend.clone(), catalog: self.catalog.clone() };
        let service = ApplicationServiceServer::new(rpc).max_decoding_message_size(limits::DEPLOY_BYTES_MAX);
        let service = service.accept_compressed(tonic::codec::CompressionEncoding::Zstd);
        Router::new().route_service(&format!("/{SERVICE_NAME}/{{*method}}"), service)
    }

    /// Handles one request. Dropping the future or the response body cancels its work.
    pub fn handle(self: Arc<Self>, request: Request) -> BoxFuture<'static, Response> {
        async move {
            let mut response =
                self.respond(request).await.unwrap_or_else(|problem| problem.into_response().map(Body::from));
            response
                .headers_mut()
                .entry(header::CACHE_CONTROL)
                .or_insert(HeaderValue::from_static("private, no-cache"));
            response
        }
        .boxed()
    }

    /// Runs a request, and brings its response into the form in which it is sent.
    async fn respond(&self, request: Request) -> Result<Response, Problem> {
        let (head, body) = request.into_parts();
        let prefix = PathPrefix::of(&head.headers)?;
        let delivery = Delivery::new(&head, self.create_file.clone());
        let is_endpoint = head.uri.path().starts_with("/app/") || head.extensions.get::<EndpointAtRoot>().is_some();
        let mut response = if is_endpoint && !is_console(head.uri.path()) {
            self.invoke(head, body, delivery).await?
        } else {
            let response = self.dispatch(head, body).await?;
            delivery.finish(response).await?
        };
        prefix.add_to(response.headers_mut());
        Ok(response)
    }

    /// An endpoint finishes its own response, because that step can fail with details that a visitor must not see.
    async fn invoke(&self, head: Parts, body: Body, delivery: Delivery) -> Result<Response, Problem> {
        let body = RequestBody::new(body, &head.headers, self.budget.reservation())?;
        let parameters = Parameters::parse(head.uri.query().unwrap_or_default())?;
        let services = Services::for_caller(self.backend.clone(), &head, None);
        let cross_site = head.extensions.get::<CrossSite>().cloned();
        let context = Context::new(head, Vec::new(), parameters, services, self.catalog.clone());
        resources::app::invoke(context, body, delivery, cross_site).boxed().await
    }

    async fn dispatch(&self, head: Parts, body: Body) -> Result<Response, Problem> {
        let path = head.uri.path();
        if is_console(path) {
            return Ok(match head.method {
                Method::GET | Method::HEAD => console::serve(path, &head.headers, &self.catalog.access())?,
                _ => resources::method_not_allowed(&head.method, &["GET"]),
            });
        }
        let mut body = RequestBody::new(body, &head.headers, self.budget.reservation())?;
        let parameters = Parameters::parse(head.uri.query().unwrap_or_default())?;
        let (operation, arguments) = match self.routes.find(&head.method, path)? {
            Lookup::Found(operation, arguments) => (operation, arguments),
            Lookup::OtherMethods(allowed) => return Ok(resources::method_not_allowed(&head.method, &allowed)),
        };
        operation.check_parameters(&parameters)?;
        headers::check_write(&head.method, &head.headers, body.declared_bytes(), &operation.headers)?;
        let timeout = parameters.timeout()?;
        body.limit_silence(timeout);
        let services = Services::for_caller(self.backend.clone(), &head, timeout);
        if !body.is_empty() {
            services.authenticate().await?;
        }
        (operation.handler)(Context::new(head, arguments, parameters, services, self.catalog.clone()), body).await
    }
}
