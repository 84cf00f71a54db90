//! Has the node run the steps of one request in a transaction of their own.

use crate::context::Context;
use crate::results::{self, ResultWriter};
use crate::services::Services;
use crate::write_id;
use axum::http::HeaderValue;
use axum::response::Response;
use phoenixmldb_proto::local::{Committed, Output, Script, Step};
use phoenixmldb_proto::problem::Problem;
use prost::Message;

/// A retry may reach a node of another release, so the bytes that are hashed must not change.
fn fingerprint(step: &Step) -> bytes::Bytes {
    let (kind, request) = match step {
        Step::Put(request) => ("put".to_owned(), request.encode_to_vec()),
        Step::Delete(request) => ("delete".to_owned(), request.encode_to_vec()),
        Step::Execute(request) => ("execute".to_owned(), request.encode_to_vec()),
        Step::Rewrite { fingerprint, .. } => ("patch".to_owned(), fingerprint.to_vec()),
        Step::SetMetadata(request, None) => ("metadata None".to_owned(), request.encode_to_vec()),
        Step::SetMetadata(request, Some(it)) => (format!("metadata Some({})", it.text), request.encode_to_vec()),
    };
    write_id::digest([kind.into_bytes(), request])
}

/// Runs a script with the write id and the timeout of the request.
pub(crate) async fn run(context: &Context, script: Script) -> Result<Committed, Problem> {
    run_with(&context.services, Script { write_id: write_id::of(context).await?, ..script }).await
}

/// As [`run`], with the script's own write id.
pub(crate) async fn run_with(services: &Services, mut script: Script) -> Result<Committed, Problem> {
    if script.write_id.is_some() {
        script.request_digest = write_id::digest(script.steps.iter().map(fingerprint));
    }
    script.timeout = services.timeout().unwrap_or(script.timeout);
    services.run(script).await.map_err(results::with_http_advice)
}

/// Adds the headers that mark the response to a retry, and a write with schema warnings.
pub(crate) fn describe(committed: &Committed, response: &mut Response) {
    if !committed.warnings.is_empty() {
        response.headers_mut().insert("phoenixml-schema-warnings", committed.warnings.len().into());
    }
    let marks = [
        ("phoenixml-replayed", committed.commit.replayed),
        ("phoenixml-result-omitted", matches!(committed.output, Output::Omitted)),
    ];
    for (name, _) in marks.into_iter().filter(|(_, applies)| *applies) {
        response.headers_mut().insert(name, HeaderValue::from_static("true"));
    }
}

pub(crate) async fn respond(mut committed: Committed, writer: ResultWriter) -> Result<Response, Problem> {
    let mut response = writer.respond_whole(committed.take_messages()).await?;
    describe(&committed, &mut response);
    Ok(response)
}
