//! Plain HTTP on the client port: `/health`, `/ready`, `/metrics`, `/cluster/metrics`.

use crate::readiness::{NOT_INITIALISED, Readiness};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use phoenixmldb_controller::time_span::span;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use phoenixmldb_types::exposition::{self, Family};
use std::fmt::Write;
use std::sync::Arc;

/// The result of a scrape.
#[derive(Clone, Debug, Default)]
pub struct Scraped {
    pub families: Vec<Family>,
    /// The last entry that the control leader had applied, for metrics of the cluster.
    pub control_applied: Option<u64>,
}

pub type Scrape = Arc<dyn Fn() -> futures::future::BoxFuture<'static, Scraped> + Send + Sync>;

/// Collects the metrics that the data role adds to those of the process.
pub type MoreMetrics = Arc<dyn Fn() -> Vec<Family> + Send + Sync>;

/// The pages of the client port, with their purpose.
const PAGES: &[(&str, &str)] = &[
    ("/health", "liveness: whether the process is running"),
    ("/live", "same as /health"),
    ("/ready", "readiness: whether the node is serving requests, and if not, why"),
    ("/metrics", "metrics of this process"),
    ("/cluster/metrics", "metrics of the whole cluster"),
];

#[derive(Clone)]
struct Pages {
    readiness: Readiness,
    metrics: Scrape,
    cluster_metrics: Scrape,
}

/// The pages of a node that belongs to a cluster.
pub fn routes(readiness: Readiness, metrics: Scrape, cluster_metrics: Scrape) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/live", get(health))
        .route("/ready", get(ready))
        .route("/metrics", get(|State(pages): State<Pages>| async move { scraped((pages.metrics)().await) }))
        .route(
            "/cluster/metrics",
            get(|State(pages): State<Pages>| async move { scraped((pages.cluster_metrics)().await) }),
        )
        .with_state(Pages { readiness, metrics, cluster_metrics })
}

/// The answer to a request while the node belongs to no cluster: `FORMING` or `NOT_INITIALISED`, with the reason.
fn forming(readiness: &Readiness, request: &Request) -> Response {
    let reason = readiness.reason().unwrap_or_else(|| "starting".to_owned());
    let error = if reason == NOT_INITIALISED {
        PublicError::new(Code::NotInitialised, reason)
            .help("phoenixmldb-cluster init --help, or phoenixmldb-cluster join --help")
    } else {
        PublicError::new(Code::Forming, reason).help("phoenixmldb-cluster status")
    };
    let error = error.with("waiting_ms", readiness.waiting_ms());
    let error = match readiness.cluster_id() {
        Some(cluster_id) => error.with("cluster_id", cluster_id),
        None => error,
    };
    if is_grpc(request) {
        return tonic::Status::from(error).into_http();
    }
    Problem::from(error).into_response().into_response()
}

/// The pages of a node that belongs to no cluster yet.
pub fn forming_routes(readiness: Readiness) -> Router {
    let nothing: Scrape = Arc::new(|| futures::FutureExt::boxed(async { Scraped::default() }));
    let shown = readiness.clone();
    let calls = Router::new().fallback(move |request: Request| std::future::ready(forming(&shown, &request)));
    routes(readiness, nothing.clone(), nothing).merge(calls)
}

async fn health(State(pages): State<Pages>) -> Response {
    let body = serde_json::json!({
        "status": "healthy",
        "version": env!("CARGO_PKG_VERSION"),
        "uptime": span(pages.readiness.uptime_s()),
    });
    ([(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

/// The cluster map, as an extension of the requests for the pages.
pub(crate) type MapWatch = tokio::sync::watch::Receiver<Option<Arc<phoenixmldb_types::ClusterMap>>>;

async fn ready(State(pages): State<Pages>, map: Option<axum::Extension<MapWatch>>, uri: Uri) -> Response {
    // Some probes and proxies rewrite a bare parameter as `caught-up=`.
    let wants = |key: &str| uri.query().unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some(key));
    let reason = if wants("caught-up") { pages.readiness.caught_up_reason() } else { pages.readiness.reason() };
    let is_deposed =
        |site: &phoenixmldb_types::site::Site| site.fence.as_ref().is_some_and(|it| it.successor.is_some());
    let site = map.and_then(|map| Some(map.0.borrow().as_ref()?.site.clone()));
    let is_standby = site.is_some_and(|site| site.standby.is_some() || is_deposed(&site));
    match reason.or_else(|| (is_standby && wants("primary")).then(|| "this cluster is a standby".to_owned())) {
        None => (StatusCode::OK, "ready\n").into_response(),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

fn scraped(scraped: Scraped) -> Response {
    let body = exposition::text(&scraped.families);
    let mut response = ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], body).into_response();
    if let Some(applied) = scraped.control_applied {
        response.headers_mut().insert("x-control-applied", HeaderValue::from(applied));
    }
    response
}

pub(crate) fn is_grpc<B>(request: &Request<B>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// The answer of the peer port to clients, which have to use the client port.
pub async fn wrong_port(request: Request) -> Response {
    let what = "this is the Raft port, which is for other nodes; clients use the client port (5432)";
    if is_grpc(&request) {
        let error = PublicError::new(Code::Unsupported, what).help("--endpoint host:5432");
        return tonic::Status::from(error).into_http();
    }
    (StatusCode::NOT_FOUND, format!("{what}\n")).into_response()
}

/// Answers greetings only. Other calls from nodes are told that this node is not ready yet, and clients that they use
/// the wrong port.
pub fn greetings_only(greetings: Router, readiness: Readiness) -> Router {
    greetings.fallback(move |request: Request| async move {
        let is_for_nodes = request.uri().path().starts_with("/phoenixmldb.internal.");
        if is_for_nodes { forming(&readiness, &request) } else { wrong_port(request).await }
    })
}

pub(super) fn is_page(path: &str) -> bool {
    PAGES.iter().any(|(page, _)| path == *page)
}

/// Whether a path belongs to the HTTP API or to a stored endpoint.
pub(super) fn is_api_path(path: &str) -> bool {
    path == "/v1" || path.starts_with("/v1/") || path.starts_with("/app/")
}

pub(super) fn is_console_path(path: &str) -> bool {
    path == "/ui" || path.starts_with("/ui/")
}

/// Lists all pages, for a path that has none.
pub(super) fn page_not_found(path: &str) -> Response {
    let mut body = format!("page {path} not found; available pages:\n");
    let of_data_nodes = [("/ui", "the web console"), ("/v1/openapi.json", "the description of the HTTP API")];
    for (path, what) in PAGES.iter().chain(&of_data_nodes) {
        writeln!(body, "  {path:<18}{what}").expect("a string takes everything");
    }
    (StatusCode::NOT_FOUND, body).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readiness::Milestone;

    #[tokio::test]
    async fn only_the_caught_up_check_waits_for_milestones() {
        let readiness = Readiness::new("starting", Arc::new(phoenixmldb_types::clock::SystemClock));
        let pages = forming_routes(readiness.clone());
        let status = async |path: &str| {
            let request = Request::builder().uri(path).body(axum::body::Body::empty()).unwrap();
            tower::ServiceExt::oneshot(pages.clone(), request).await.unwrap().status().as_u16()
        };
        readiness.set_pending(Milestone::CaughtUp, "catching up");
        readiness.set_ready();
        for (path, expected) in
            [("/ready", 200), ("/ready?other", 200), ("/ready?caught-up", 503), ("/ready?a&caught-up=", 503)]
        {
            assert_eq!(status(path).await, expected, "{path}");
        }
        readiness.set_reached(Milestone::CaughtUp);
        assert_eq!(status("/ready?caught-up").await, 200);
        readiness.set_waiting("shutting down");
        assert_eq!(status("/ready?caught-up").await, 503);
    }

    #[tokio::test]
    async fn a_starting_node_tells_nodes_and_clients_what_to_do() {
        let clock = Arc::new(phoenixmldb_types::clock::SystemClock);
        let early = greetings_only(Router::new(), Readiness::new("starting", clock));
        let ask = |path: &str| {
            let request = Request::builder().uri(path).header(header::CONTENT_TYPE, "application/grpc");
            let answer = tower::ServiceExt::oneshot(early.clone(), request.body(axum::body::Body::empty()).unwrap());
            async { tonic::Status::from_header_map(answer.await.unwrap().headers()).unwrap().message().to_owned() }
        };
        assert_eq!(ask("/phoenixmldb.internal.v1.ShardService/Hash").await, "starting");
        assert!(ask("/phoenixmldb.v1.DocumentService/PutDocument").await.starts_with("this is the Raft port"));
    }
}
