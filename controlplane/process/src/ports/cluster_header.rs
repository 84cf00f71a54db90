//! The `Phoenixml-Cluster` header, which keeps a client from using another cluster behind an address that it has discovered.
//! A response names the node's incarnation, and a request may name the one that it is meant for.

use super::browsers;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, header};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;

pub(super) const CLUSTER_HEADER: &str = "phoenixml-cluster";

/// The response to a request that is meant for an incarnation other than `own`.
pub(super) fn refuse<B>(own: &HeaderValue, request: &Request<B>) -> Option<Response<Body>> {
    let headers = request.headers();
    if headers.get_all(CLUSTER_HEADER).iter().all(|wanted| wanted.as_bytes().eq_ignore_ascii_case(own.as_bytes())) {
        return None;
    }
    let own = own.to_str().unwrap_or_default();
    let message = format!("the request is meant for another cluster; this node belongs to incarnation {own}");
    let help = "check the node's address; behind a tunnel or port mapping, disable the client's discovery";
    let error = PublicError::new(Code::WrongCluster, message).help(help).with("incarnation", own);
    if headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
        && !super::http::is_api_path(request.uri().path())
    {
        return Some(tonic::Status::from(error).into_http());
    }
    let mut response = Problem::from(error).into_response().map(Body::from);
    browsers::protect(response.headers_mut(), true);
    // A browser sends this header across origins only after a preflight request, which has checked the origin.
    if let Some(origin) = headers.get(header::ORIGIN) {
        browsers::share_with(response.headers_mut(), origin.clone());
    }
    Some(response)
}
