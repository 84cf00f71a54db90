//! The handlers of the operations in the OpenAPI document, and of stored endpoints.

pub(crate) mod access;
pub(crate) mod app;
pub(crate) mod applications;
pub(crate) mod batch;
pub(crate) mod bulk;
pub(crate) mod bulk_update;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod containers;
pub(crate) mod deletions;
pub(crate) mod documents;
pub(crate) mod indexes;
pub(crate) mod metadata;
pub(crate) mod patch;
pub(crate) mod queries;
pub(crate) mod query_statistics;
pub(crate) mod rules;
pub(crate) mod sources;
pub(crate) mod structure;
pub(crate) mod transactions;
pub(crate) mod transform;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;

/// Sets a header whose value is percent-encoded, and therefore valid.
fn with_header(mut response: Response, name: HeaderName, value: &str) -> Response {
    response.headers_mut().extend(HeaderValue::try_from(value).ok().map(|value| (name, value)));
    response
}

/// HEAD is allowed wherever GET is.
pub(crate) fn method_not_allowed(method: &Method, allowed: &[&str]) -> Response {
    let others = allowed.iter().filter(|method| **method != "HEAD");
    let allowed =
        others.map(|&method| if method == "GET" { "GET, HEAD" } else { method }).collect::<Vec<_>>().join(", ");
    let problem = Problem::invalid(format!("this resource does not support the method {method}"))
        .help(format!("use one of: {allowed}"))
        .with_status(StatusCode::METHOD_NOT_ALLOWED);
    with_header(problem.into_response().map(Body::from), header::ALLOW, &allowed)
}
