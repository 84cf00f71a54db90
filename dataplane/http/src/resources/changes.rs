//! `/v1/containers/{container}/changes`, as a long poll and as server-sent events, and `…/history/{name}`.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use crate::limits::{CHANGES_WAIT_MS_MAX, PROGRESS_INTERVAL_MS_MAX, PROGRESS_INTERVAL_MS_MIN};
use crate::media::{EVENT_STREAM, JSON, negotiate};
use crate::parameters::wrong_value;
use crate::services::Services;
use crate::spool::SelfDelimiting;
use crate::views::non_empty;
use axum::body::{Body, Bytes};
use axum::http::{Extensions, HeaderValue, Method, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::StreamExt;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ChangeEvent, ChangeKind, DocumentFormat, DocumentVersion, ListChangesRequest, ListChangesResponse,
    ListVersionsRequest,
};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use phoenixmldb_types::{Timestamp, units};
use serde_json::{Value, json};
use std::time::Duration;

fn version_view(version: &DocumentVersion) -> Value {
    json::without_nulls(json!({
        "type": if version.kind() == ChangeKind::Delete { "delete" } else { "put" },
        "name": version.name,
        "version": version.version.to_string(),
        "modifiedMs": version.modified_ms,
        "bytes": version.bytes,
        "contentHash": format!("{:016x}", version.content_hash),
        "mediaType": non_empty(&version.media_type),
        "expired": version.expired,
        "label": non_empty(version.label()),
        "author": version.author.as_ref().map(crate::views::author),
    }))
}

fn event_view(event: ChangeEvent, with_content: bool) -> Value {
    let change = event.change.unwrap_or_default();
    let mut view = version_view(&change);
    view["endsCommit"] = event.ends_commit.into();
    view["cursor"] = event.cursor.into();
    if let Some(document) = event.content {
        let text = || String::from_utf8_lossy(&document.content).into_owned();
        let (format, member, content) = match document.format() {
            DocumentFormat::Unspecified | DocumentFormat::Xml => ("xml", "content", text()),
            DocumentFormat::Json => ("json", "content", text()),
            DocumentFormat::Binary => ("binary", "contentBase64", STANDARD.encode(&document.content)),
        };
        view["format"] = format.into();
        view[member] = content.into();
        view["metadata"] = json!(document.metadata.unwrap_or_default().values);
    } else if with_content && change.kind() == ChangeKind::Put {
        view["contentOmitted"] = true.into();
    }
    if !event.filter_error.is_empty() {
        view["filterError"] = event.filter_error.into();
    }
    view
}

fn progress_view(page: &ListChangesResponse) -> Value {
    json!({
        "cursor": page.cursor,
        "completeTimestamp": page.complete_timestamp.to_string(),
        "lagMs": page.lag_ms,
        "more": page.more,
    })
}

fn parse_since(text: &str) -> Result<u64, Problem> {
    let time = || {
        let ms = u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()?;
        Some(Timestamp::end_of_ms(ms).0)
    };
    let timestamp = text.parse::<u64>().ok().or_else(time);
    timestamp.ok_or_else(|| wrong_value("since", text, "now, a timestamp, or a time such as 2026-01-31T12:00:00Z"))
}

fn parse_wait_ms(text: &str) -> Result<u32, Problem> {
    let ms = units::duration(text).ok().and_then(|wait| u32::try_from(wait.as_millis()).ok());
    ms.filter(|ms| *ms <= CHANGES_WAIT_MS_MAX).ok_or_else(|| wrong_value("wait", text, "a duration from 0 to 60s"))
}

/// The request for the first page, without a wait.
fn first_request(context: &Context) -> Result<ListChangesRequest, Problem> {
    let parameters = &context.parameters;
    // A browser reconnects with the original URL, and adds how far it has come.
    let resumed = context.header("Last-Event-ID")?.and_then(non_empty);
    let (after, since_timestamp) = match (resumed, parameters.text("after"), parameters.text("since")) {
        // A consumer that has lost its cursor must not skip to the present unnoticed.
        (None, Some(""), _) => {
            return Err(wrong_value("after", "", "a cursor").help("to start a new feed, send since=now instead"));
        }
        (None, Some(_), Some(_)) => return Err(Problem::invalid("send after or since, not both")),
        (Some(cursor), _, _) | (None, Some(cursor), None) => (cursor, None),
        (None, None, None | Some("now")) => ("", None),
        (None, None, Some(since)) => ("", Some(parse_since(since)?)),
    };
    Ok(ListChangesRequest {
        container: context.container(),
        after: after.to_owned(),
        since_timestamp,
        prefix: parameters.string("prefix").unwrap_or_default(),
        filter: parameters.string("where").unwrap_or_default(),
        with_content: parameters.flag("content")?,
        limit: parameters.page_size()?,
        wait_ms: 0,
    })
}

/// A page, with the extensions of the response that it came in. They keep its memory reserved until it has been sent.
struct Held<T> {
    page: T,
    memory: Extensions,
}

impl AsRef<[u8]> for Held<Vec<u8>> {
    fn as_ref(&self) -> &[u8] {
        &self.page
    }
}

/// A position in a change feed. Each page is a call of its own, so the caller's permissions are checked again.
struct Feed {
    services: Services,
    request: ListChangesRequest,
}

impl Feed {
    async fn next_page(&mut self, wait_ms: u32) -> Result<Held<ListChangesResponse>, Problem> {
        // The service waits for at most half of the deadline.
        let default = Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT + 2 * u64::from(wait_ms));
        let services = self.services.with_timeout(self.services.timeout().unwrap_or(default));
        let request = ListChangesRequest { wait_ms, ..self.request.clone() };
        let (_, page, memory) = services.list_changes(request).await?.into_parts();
        self.request.after.clone_from(&page.cursor);
        self.request.since_timestamp = None;
        Ok(Held { page, memory })
    }

    /// The next page as server-sent events. The progress event also keeps an idle connection open.
    async fn next_events(&mut self, wait_ms: u32) -> Result<Bytes, Problem> {
        let Held { page, memory } = self.next_page(wait_ms).await?;
        let progress = progress_view(&page);
        let mut text = Vec::new();
        for event in page.events {
            let fields = format!("id: {}", event.cursor);
            write_event(&mut text, &fields, &event_view(event, self.request.with_content));
        }
        write_event(&mut text, &format!("event: progress\nid: {}", page.cursor), &progress);
        Ok(Bytes::from_owner(Held { page: text, memory }))
    }
}

fn write_event(text: &mut Vec<u8>, fields: &str, data: &Value) {
    text.extend_from_slice(fields.as_bytes());
    text.extend_from_slice(b"\ndata: ");
    serde_json::to_writer(&mut *text, data).expect("a JSON value can be serialized");
    text.extend_from_slice(b"\n\n");
}

/// A page is fetched only when the connection has room for it, so a slow client does not accumulate pages.
async fn stream(mut feed: Feed, wait_ms: u32, is_head: bool) -> Result<Response, Problem> {
    // An invalid request gets its status at once, and the start is fixed before the client sees the response.
    let first = feed.next_events(0).await?;
    let rest = futures::stream::unfold((!is_head).then_some(feed), move |feed: Option<Feed>| async move {
        let mut feed = feed?;
        match feed.next_events(wait_ms).await {
            Ok(text) => Some((text, Some(feed))),
            Err(problem) => {
                let mut text = Vec::new();
                write_event(&mut text, "event: error", &problem.to_json());
                Some((text.into(), None))
            }
        }
    });
    let chunks = futures::stream::iter([first]).chain(rest).map(Ok::<Bytes, !>);
    let mut response = Response::new(Body::from_stream(chunks));
    response.extensions_mut().insert(SelfDelimiting);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let wait_ms = context.parameters.text("wait").map(parse_wait_ms).transpose()?;
    let is_head = context.method == Method::HEAD;
    let mut feed = Feed { services: context.services.clone(), request: first_request(&context)? };
    let mut response = if negotiate(&context.headers, &[JSON, EVENT_STREAM])? == EVENT_STREAM {
        let wait_ms = wait_ms.unwrap_or(PROGRESS_INTERVAL_MS_MAX);
        stream(feed, wait_ms.clamp(PROGRESS_INTERVAL_MS_MIN, PROGRESS_INTERVAL_MS_MAX), is_head).await?
    } else {
        let Held { page, memory } = feed.next_page(wait_ms.filter(|_| !is_head).unwrap_or(0)).await?;
        let mut view = progress_view(&page);
        view["events"] = page.events.into_iter().map(|event| event_view(event, feed.request.with_content)).collect();
        let mut text = view.to_string().into_bytes();
        text.push(b'\n');
        ([(header::CONTENT_TYPE, JSON)], Bytes::from_owner(Held { page: text, memory })).into_response()
    };
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

pub(crate) async fn history(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = ListVersionsRequest {
        container: context.container(),
        name: context.name(),
        before: context.parameters.number("before")?,
        limit: context.parameters.page_size()?,
    };
    let page = context.services.list_versions(request).await?.into_inner();
    let versions: Value = page.versions.iter().map(version_view).collect();
    Ok(json::ok(&json!({ "versions": versions, "more": page.more })))
}
