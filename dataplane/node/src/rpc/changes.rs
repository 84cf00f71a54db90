//! `ChangeService`: change feeds and document histories.

use super::context::{for_caller, note_document};
use super::wire::{document_text, invalid, metadata_to_wire};
use crate::error::status;
use crate::limits::FEED_RESPONSE_BYTES_MAX;
use crate::metrics::counters::{Method, NodeCounters};
use phoenixmldb_access::Caller;
use phoenixmldb_coordinator::{Coordinator, FeedEvent, FeedPage, FeedRequest, FeedStart, VersionsRequest};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::change_service_server::ChangeService;
use phoenixmldb_proto::v1::{
    ChangeContent, ChangeEvent, ChangeKind, DocumentFormat, DocumentVersion, ListChangesRequest, ListChangesResponse,
    ListVersionsRequest, ListVersionsResponse,
};
use phoenixmldb_protocol::transport::Stored;
use phoenixmldb_protocol::transport::Version;
use phoenixmldb_runtime::blocking::{catch_panic_async, run_blocking};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::clock::Clock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

pub(crate) struct ChangeRpc {
    pub(crate) coordinator: Coordinator,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) counters: Arc<NodeCounters>,
}

pub(super) fn version_to_wire(version: &Version, container: &str, caller: &Caller) -> DocumentVersion {
    let put = version.as_put();
    let (Version::Put(Stored { label, author, .. }) | Version::Delete { label, author, .. }) = version;
    DocumentVersion {
        label: (!label.is_none()).then(|| label.to_string()),
        author: super::wire::author_to_wire(author.as_ref(), container, caller),
        kind: if put.is_some() { ChangeKind::Put } else { ChangeKind::Delete }.into(),
        name: version.name().to_string(),
        version: version.at().0,
        modified_ms: version.at().ms(),
        expired: matches!(version, Version::Delete { is_expiry: true, .. }).then_some(true),
        bytes: put.map_or(0, |stored| stored.bytes),
        content_hash: put.map_or(0, |stored| stored.content_hash),
        media_type: put.and_then(|stored| stored.media_type.as_ref()).map(ToString::to_string).unwrap_or_default(),
    }
}

fn events_to_wire(events: Vec<FeedEvent>, container: &str, caller: &Caller) -> Result<Vec<ChangeEvent>, Status> {
    // The page is limited by the size of the documents as they were put, but their serialization can be longer.
    let mut bytes = 0;
    let to_wire = |event: FeedEvent| {
        let mut content = None;
        if let Some(document) = event.content.filter(|_| bytes <= FEED_RESPONSE_BYTES_MAX) {
            let (text, format) = document_text(&document, event.version.name().as_str(), DocumentFormat::Unspecified)?;
            bytes += text.len();
            content = Some(ChangeContent {
                content: text.into(),
                format: format.into(),
                metadata: Some(metadata_to_wire(&document)),
            });
        }
        Ok(ChangeEvent {
            change: Some(version_to_wire(&event.version, container, caller)),
            cursor: event.cursor,
            ends_commit: event.ends_commit,
            content: content.filter(|_| bytes <= FEED_RESPONSE_BYTES_MAX),
            filter_error: event.filter_error.unwrap_or_default(),
        })
    };
    events.into_iter().map(to_wire).collect()
}

impl ChangeRpc {
    async fn changes(&self, request: Request<ListChangesRequest>) -> Result<Response<ListChangesResponse>, Status> {
        let begun = Instant::now();
        let limit = limit(&request);
        let coordinator = for_caller(&self.coordinator, &request)?;
        let request = request.into_inner();
        let start = match (request.after.as_str(), request.since_timestamp) {
            ("", None) => FeedStart::Now,
            ("", Some(since)) => FeedStart::Since(Timestamp(since)),
            (cursor, None) => FeedStart::After(cursor),
            (_, Some(_)) => {
                return Err(invalid("since_timestamp", "cannot be combined with a cursor; omit one of them"));
            }
        };
        let request = FeedRequest {
            container: &request.container,
            start,
            prefix: &request.prefix,
            filter: &request.filter,
            with_content: request.with_content,
            count: request.limit,
            wait: Duration::from_millis(request.wait_ms.into()),
        };
        let FeedPage { events, cursor, complete, more, waited } =
            coordinator.list_changes(request, limit).await.map_err(status)?;
        let bytes = events.iter().filter_map(|event| Some(event.content.as_ref()?.encoded_bytes())).sum();
        let events = run_blocking(bytes, || events_to_wire(events, request.container, coordinator.caller()))?;
        self.counters.change_events.fetch_add(events.len() as u64, Ordering::Relaxed);
        self.counters.record_answered(Method::Changes, begun.elapsed().saturating_sub(waited));
        let lag_ms = self.clock.wall_ms().saturating_sub(complete.ms());
        Ok(Response::new(ListChangesResponse { events, cursor, complete_timestamp: complete.0, lag_ms, more }))
    }

    async fn versions(&self, request: Request<ListVersionsRequest>) -> Result<Response<ListVersionsResponse>, Status> {
        note_document(&request, |request| (&request.container, &request.name));
        let coordinator = for_caller(&self.coordinator, &request)?;
        let ListVersionsRequest { container, name, before, limit: count } = request.get_ref();
        let wanted = VersionsRequest { container, name, before: before.map(Timestamp), count: *count };
        let page = coordinator.list_versions(wanted, limit(&request)).await.map_err(status)?;
        Ok(Response::new(ListVersionsResponse {
            versions: page
                .versions
                .iter()
                .map(|version| version_to_wire(version, container, coordinator.caller()))
                .collect(),
            more: page.more,
            safe_timestamp: page.safe_time.map(|at| at.0),
        }))
    }
}

#[phoenixmldb_types::boxed]
impl ChangeService for ChangeRpc {
    async fn list_changes(
        &self,
        request: Request<ListChangesRequest>,
    ) -> Result<Response<ListChangesResponse>, Status> {
        let answer = catch_panic_async("serving a request", self.changes(request)).await;
        answer.map_err(status).flatten().inspect_err(|status| self.counters.record_refused(Method::Changes, status))
    }

    async fn list_versions(
        &self,
        request: Request<ListVersionsRequest>,
    ) -> Result<Response<ListVersionsResponse>, Status> {
        self.counters.observe(Method::List, self.versions(request)).await
    }
}
