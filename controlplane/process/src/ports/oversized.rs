//! Gives the error code and advice of the product to requests that tonic rejects for their size.

use axum::response::Response;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use tonic::Status;

/// How tonic begins the message for a request that exceeds the limit of its service.
const TONIC_PREFIX: &str = "Error, decoded message length too large: ";

/// Replaces tonic's bare `OUT_OF_RANGE` with `TOO_LARGE`. No handler sees such a request.
pub(crate) async fn explain(answer: Response) -> Response {
    let failed = answer.headers().get("grpc-status").is_some_and(|code| code != "0");
    let status = if failed { Status::from_header_map(answer.headers()) } else { None };
    let Some(sizes) = status.as_ref().and_then(|status| status.message().strip_prefix(TONIC_PREFIX)) else {
        return answer;
    };
    let error = PublicError::new(Code::TooLarge, format!("the request is too large for a single message: {sizes}"))
        .help("put a large document as a stream, with PutDocumentStream; split any other request into several");
    Status::from(error).into_http()
}
