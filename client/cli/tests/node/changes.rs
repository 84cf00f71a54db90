//! A change feed of five events, and a document with three versions.

use super::{Answer, COMMITTED, DocumentNode, metadata};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::*;
use phoenixmldb_types::{Code, Timestamp};
use std::time::Duration;
use tonic::{Request, Response};

const NOW: u64 = COMMITTED + 9;

fn version(kind: ChangeKind, name: &str, version: u64) -> DocumentVersion {
    let modified_ms = Timestamp(version).ms();
    let bare = DocumentVersion { kind: kind.into(), name: name.into(), version, modified_ms, ..Default::default() };
    if kind == ChangeKind::Put { DocumentVersion { bytes: 8, content_hash: 0xabc, ..bare } } else { bare }
}

fn events(list: &ListChangesRequest) -> Vec<ChangeEvent> {
    let event = |change: DocumentVersion, content: Option<(DocumentFormat, &'static str)>| ChangeEvent {
        cursor: format!("c{}", change.version),
        ends_commit: true,
        content: content.filter(|_| list.with_content).map(|(format, text)| ChangeContent {
            content: text.into(),
            format: format.into(),
            metadata: Some(metadata()),
        }),
        filter_error: if change.name == "u1.json" && !list.filter.is_empty() {
            "FORG0001: the value is not a number".to_owned()
        } else {
            String::new()
        },
        change: Some(change),
    };
    let put = |name: &str, later: u64| version(ChangeKind::Put, name, COMMITTED + later);
    let logo = DocumentVersion { media_type: "image/gif".into(), ..put("logo.gif", 2) };
    vec![
        event(put("o1.xml", 0), Some((DocumentFormat::Xml, "<order/>"))),
        event(put("u1.json", 1), Some((DocumentFormat::Json, "{\"a\":[]}"))),
        event(logo, Some((DocumentFormat::Binary, "GIF89a\0\0"))),
        event(DocumentVersion { bytes: 20 << 20, ..put("large.xml", 3) }, None),
        event(version(ChangeKind::Delete, "o1.xml", COMMITTED + 4), None),
    ]
}

#[tonic::async_trait]
impl ChangeServiceStub for DocumentNode {
    /// Ignores the limit, so that the command has to stop within a page.
    async fn list_changes(&self, list: Request<ListChangesRequest>) -> Answer<ListChangesResponse> {
        let list = list.into_inner();
        let since = match list.after.strip_prefix('c').and_then(|number| number.parse::<u64>().ok()) {
            Some(since) => since,
            None if list.after.is_empty() => list.since_timestamp.unwrap_or(NOW),
            None => return Err(PublicError::new(Code::InvalidArgument, "the cursor is not valid").into()),
        };
        let mut events = events(&list);
        events.retain(|event| event.change.as_ref().is_some_and(|change| change.version > since));
        if events.is_empty() {
            tokio::time::sleep(Duration::from_millis(list.wait_ms.into())).await;
        }
        let cursor = format!("c{NOW}");
        Ok(Response::new(ListChangesResponse { events, cursor, complete_timestamp: NOW, ..Default::default() }))
    }

    /// Returns one version per page. `busy.xml` has changed by the time of a put, and `new.xml` has no earlier version.
    async fn list_versions(&self, list: Request<ListVersionsRequest>) -> Answer<ListVersionsResponse> {
        let ListVersionsRequest { name, before, .. } = list.into_inner();
        let put = |at| version(ChangeKind::Put, &name, at);
        let mut versions = match name.as_str() {
            "none.xml" => Vec::new(),
            "new.xml" => vec![put(COMMITTED)],
            "busy.xml" => vec![put(NOW), version(ChangeKind::Delete, &name, COMMITTED + 4), put(COMMITTED)],
            _ => vec![put(COMMITTED), version(ChangeKind::Delete, &name, COMMITTED - 5), put(COMMITTED - 9)],
        };
        versions.retain(|listed| before.is_none_or(|before| listed.version < before));
        let more = versions.len() > 1;
        versions.truncate(1);
        Ok(Response::new(ListVersionsResponse { versions, more, safe_timestamp: None }))
    }
}
