//! `PATCH /v1/containers/{container}/documents/{name}`: changes a JSON document with a merge patch.

use crate::auto_commit;
use crate::body::RequestBody;
use crate::conditions::{EntityTags, set_etag};
use crate::context::Context;
use crate::document_patch::{DocumentPatch, rejected};
use crate::json;
use crate::media::{ContentType, JSON, MERGE_PATCH, unsupported};
use crate::write_id;
use axum::http::StatusCode;
use axum::response::Response;
use phoenixmldb_proto::local::Script;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Isolation, SchemaViolation};
use phoenixmldb_proto::violations::with_list;
use phoenixmldb_xquery::merge_patch::MergePatch;

fn patched(warnings: &[SchemaViolation]) -> Response {
    if !warnings.is_empty() {
        return json::ok(&with_list(serde_json::json!({}), "warnings", warnings));
    }
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

pub(crate) async fn document(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, &[MERGE_PATCH, JSON])?;
    let text = body.read_text(&kind).await?;
    // As a merge patch, the list of operations of RFC 6902 would replace the document.
    if kind.essence != MERGE_PATCH && text.trim_start().starts_with('[') {
        let problem = unsupported("the body is an array, but JSON Patch is not supported".to_owned());
        return Err(problem.help(
            "send a merge patch, which is an object with the members to change, or replace the document with PUT",
        ));
    }
    let patch = DocumentPatch {
        container: context.container(),
        name: context.name(),
        patch: MergePatch::parse(&text).map_err(|error| rejected(&error))?,
        condition: EntityTags::required(&context),
    };
    if let Some(transaction_id) = context.transaction()? {
        let warnings = patch.run(&context.services, transaction_id, write_id::of(&context).await?).await?;
        return Ok(patched(&warnings));
    }
    let committed = auto_commit::run(&context, Script::single(patch.into_step(), Isolation::Snapshot)).await?;
    let mut response = patched(&committed.warnings);
    auto_commit::describe(&committed, &mut response);
    set_etag(&mut response, committed.commit.commit_timestamp, "");
    Ok(response)
}
