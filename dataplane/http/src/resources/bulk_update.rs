//! `/v1/bulk-update`: runs an updating query in batches, and streams its progress as NDJSON.
//!
//! The status is sent before the first batch, so only the last line tells whether the update is complete. It has the member
//! `summary` or `error`, as that of a query result does.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use crate::media::{self, ContentType, JSON, NDJSON, XQUERY};
use crate::parameters::{isolation, wrong_value};
use crate::spool::SelfDelimiting;
use crate::variables;
use axum::body::Body;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use futures::StreamExt;
use phoenixmldb_proto::local::AdmittedMessages;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BulkUpdate, BulkUpdateProgress, BulkUpdateState, Isolation, PrepareBulkUpdateRequest, PrepareBulkUpdateResponse,
    RunBulkUpdateRequest,
};
use phoenixmldb_status::bulk_update::progress_json;
use phoenixmldb_types::Code;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// A JSON request. Its members override the URL parameters.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Members {
    query: String,
    variables: Option<Box<RawValue>>,
    container: Option<String>,
    shard_key: Option<String>,
    start_after: Option<String>,
    token: Option<String>,
    batch_size: Option<u64>,
    isolation: Option<String>,
}

struct Request {
    update: BulkUpdate,
    token: Option<String>,
    batch_size: Option<u32>,
}

impl Request {
    async fn read(context: &Context, body: &mut RequestBody) -> Result<Self, Problem> {
        for name in ["Idempotency-Key", "Phoenixml-Write-Id"] {
            if context.header(name)?.is_some() {
                return Err(Problem::invalid(format!("a bulk update does not support the header {name}"))
                    .help("get a token from POST /v1/bulk-update/prepare, and send it with every attempt"));
            }
        }
        let kind = ContentType::of(&context.headers);
        kind.require(&context.method, &[XQUERY, JSON])?;
        let text = body.read_text(&kind).await?;
        let members: Members = match kind.is_json() {
            true => json::parse(&text, "the request body")?,
            false => Members { query: text, ..Members::default() },
        };
        let url = &context.parameters;
        let positive = |size: u64| {
            let valid = u32::try_from(size).ok().filter(|size| *size > 0);
            valid.ok_or_else(|| wrong_value("batchSize", &size.to_string(), "a number of documents, at least 1"))
        };
        let update = BulkUpdate {
            query: members.query,
            variables: variables::from_request(members.variables.as_deref(), url.variables())?,
            default_container: members.container.or(url.string("container")).unwrap_or_default(),
            shard_key: members.shard_key.or(url.string("shardKey")),
            start_after: members.start_after.or(url.string("startAfter")).unwrap_or_default(),
            snapshot_isolation: isolation(members.isolation.as_deref().or(url.text("isolation")))?
                == Isolation::Snapshot,
        };
        let batch_size = members.batch_size.or(url.number("batchSize")?).map(positive).transpose()?;
        Ok(Self { update, token: members.token.or(url.string("token")), batch_size })
    }

    async fn prepare(&self, context: &Context) -> Result<PrepareBulkUpdateResponse, Problem> {
        let request = PrepareBulkUpdateRequest { update: Some(self.update.clone()) };
        Ok(context.services.prepare_bulk_update(request).await?.into_inner())
    }
}

/// The next line of the response, and whether more follow.
async fn next_line(messages: &mut AdmittedMessages<BulkUpdateProgress>, token: &str) -> (Value, bool) {
    let problem = match messages.message().await {
        Ok(Some(progress)) if progress.state() == BulkUpdateState::Complete => {
            // The audit log records a call as cancelled unless its stream is read to the end.
            drop(messages.message().await);
            return (json!({ "summary": progress_json(token, &progress) }), false);
        }
        Ok(Some(progress)) => return (json!({ "progress": progress_json(token, &progress) }), true),
        Ok(None) => Problem::new(Code::Internal, "the bulk update ended before it was complete")
            .help("repeat the request with its token"),
        Err(status) => Problem::from(status),
    };
    (json!({ "error": problem.with("token", token).to_json() }), false)
}

pub(crate) async fn prepare(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let request = Request::read(&context, &mut body).await?;
    if request.token.is_some() {
        return Err(Problem::invalid("an update with a token is already prepared").help("send it to /v1/bulk-update"));
    }
    let prepared = request.prepare(&context).await?;
    Ok(json::ok(&json!({ "token": prepared.token, "container": prepared.container })))
}

pub(crate) async fn run(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let request = Request::read(&context, &mut body).await?;
    media::negotiate(&context.headers, &[NDJSON])?;
    let token = match &request.token {
        Some(token) => token.clone(),
        None => request.prepare(&context).await?.token,
    };
    let request = RunBulkUpdateRequest {
        update: Some(request.update),
        token: token.clone(),
        batch_size: request.batch_size.unwrap_or(0),
    };
    let messages = context.services.run_bulk_update(request).await?.into_inner();
    let lines = futures::stream::unfold(Some((messages, token)), |state| async move {
        let (mut messages, token) = state?;
        let (line, has_more) = next_line(&mut messages, &token).await;
        Some((format!("{line}\n"), has_more.then_some((messages, token))))
    });
    let mut response = Response::new(Body::from_stream(lines.fuse().map(Ok::<_, !>)));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(NDJSON));
    // nginx would otherwise hold back the token and the progress.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response.extensions_mut().insert(SelfDelimiting);
    Ok(response)
}
