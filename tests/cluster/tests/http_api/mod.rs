//! The HTTP API. Each test shares one cluster among the checks of several files.

mod applications;
mod approvals;
mod bad_input;
mod binary;
mod browsers;
mod changes;
mod cluster_header;
mod completeness;
mod documents;
mod endpoints;
mod hints;
mod interfaces;
mod namespaces;
mod numbers;
mod ported;
mod queries;
mod revocation;
mod roles;
mod structure;
mod transactions;
mod transform;
mod validation;
mod visitors;

use phoenixmldb_cluster_tests::http::{self, Page, Request};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, single_with, turn};
use phoenixmldb_local::LocalCluster;
use serde_json::Value;

const JSON: &str = "application/json";
const NDJSON: &str = "application/x-ndjson";
const XQUERY: &str = "application/xquery";

/// Every shard costs CPU time, even when idle.
const FEW_SHARDS: &[&str] = &["--shards", "3"];

/// The client port of one node.
struct Api(String);

impl Api {
    fn request(&self, line: &str) -> Request {
        http::request(&self.0, line)
    }

    async fn send(&self, line: &str) -> Page {
        self.request(line).send().await
    }

    async fn put(&self, path: &str, body: impl Into<Vec<u8>>) -> Page {
        self.request(&format!("PUT {path}")).body("", body).send().await
    }

    async fn post(&self, path: &str, body: &Value) -> Page {
        self.request(&format!("POST {path}")).body(JSON, body.to_string()).send().await
    }

    async fn xquery(&self, path: &str, query: &str) -> Page {
        self.request(&format!("POST {path}")).body(XQUERY, query).send().await
    }

    /// Returns the path of the new container's documents.
    async fn container(&self, name: &str) -> String {
        expect(201, self.send(&format!("PUT /v1/containers/{name}")).await);
        format!("/v1/containers/{name}/documents")
    }
}

#[track_caller]
fn expect(status: u16, page: Page) -> Page {
    assert_eq!(page.status, status, "{page:?}");
    page
}

#[track_caller]
fn json(status: u16, page: Page) -> Value {
    serde_json::from_str(&expect(status, page).body).unwrap()
}

/// Checks that a response is a problem document that mentions `cause`, and returns it.
#[track_caller]
fn problem(status: u16, cause: &str, page: Page) -> Value {
    assert_eq!(page.headers.get("content-type").map(String::as_str), Some("application/problem+json"), "{page:?}");
    let document = json(status, page);
    assert_eq!(document["status"], status);
    let text = ["code", "detail", "help"].map(|member| document[member].as_str().unwrap_or_default()).join(" ");
    assert!(text.contains(cause), "{cause:?} is missing from {document}");
    document
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, bytes).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn documents_queries_and_endpoints_work_over_http() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), FEW_SHARDS).await;
    let api = Api(node.client.clone());
    every_documented_operation_is_routed(&api).await;
    documents::check(&api).await;
    queries::check(&api).await;
    endpoints::check(&api).await;
    Box::pin(numbers::check(&api)).await;
    Box::pin(structure::check(&api)).await;
    Box::pin(hints::check(&api)).await;
    Box::pin(completeness::check(&api)).await;
    Box::pin(changes::check(&api)).await;
    Box::pin(namespaces::check(&api, &client)).await;
}

#[tokio::test]
async fn a_query_means_the_same_in_every_interface() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), FEW_SHARDS).await;
    Box::pin(interfaces::check(&Api(node.client.clone()), &client)).await;
}

#[tokio::test]
async fn bad_and_cross_site_requests_are_rejected_and_store_nothing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, _) = single_with(folder.path(), &[FEW_SHARDS, browsers::FLAGS].concat()).await;
    let api = Api(node.client.clone());
    bad_input::check(&api).await;
    browsers::check(&api).await;
    cluster_header::check(&api).await;
    Box::pin(binary::check(&api)).await;
}

#[tokio::test]
async fn every_role_gets_the_same_verdict_over_http_as_over_grpc() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, open) = single_with(folder.path(), FEW_SHARDS).await;
    Box::pin(roles::check(&Api(node.client.clone()), &open)).await;
}

#[tokio::test]
async fn each_visitor_gets_an_intact_response_of_their_own() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, open) = single_with(folder.path(), FEW_SHARDS).await;
    Box::pin(visitors::check(&Api(node.client.clone()), &open)).await;
}

#[tokio::test]
async fn a_contended_public_endpoint_keeps_its_role_and_its_request() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, FEW_SHARDS].concat()).unwrap();
    let open = formed(&mut cluster).await;
    let nodes: Vec<Api> = cluster.endpoints().into_iter().map(Api).collect();
    Box::pin(visitors::check_contention(&nodes, &open)).await;
}

#[tokio::test]
async fn transactions_retries_and_applications_work_through_any_node() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, FEW_SHARDS].concat()).unwrap();
    formed(&mut cluster).await;
    let nodes: Vec<Api> = cluster.endpoints().into_iter().map(Api).collect();
    transactions::check(&nodes).await;
    ported::check(&nodes).await;
    // Last, because it secures the cluster.
    applications::check(&nodes).await;
}

#[tokio::test]
async fn stylesheets_run_with_the_snapshot_and_the_permissions_of_their_caller() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, FEW_SHARDS].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let nodes: Vec<Api> = cluster.endpoints().into_iter().map(Api).collect();
    transform::check(&nodes, &client).await;
}

/// An operation checks its parameters before it does anything, and only a routed request gets that far.
async fn every_documented_operation_is_routed(api: &Api) {
    let document = json(200, api.send("GET /v1/openapi.json").await);
    let paths = document["paths"].as_object().unwrap();
    assert!(paths.len() > 20);
    for (template, operations) in paths {
        let path = template.replace(['{', '}'], "");
        for method in ["get", "put", "post", "patch", "delete"] {
            let page = api.send(&format!("{} {path}?probe", method.to_uppercase())).await;
            match operations.get(method) {
                Some(_) => problem(400, "unknown parameter \"probe\"", page),
                None => problem(405, "does not support the method", page),
            };
        }
    }
    problem(404, "/v1/openapi.json", api.send("GET /v1/collections").await);
}
