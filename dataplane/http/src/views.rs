//! The JSON forms of messages that several resources return. Timestamps and versions are strings.

use crate::json::without_nulls;
use axum::http::HeaderValue;
use axum::response::Response;
use phoenixmldb_proto::v1::{
    Author, CommitTransactionResponse, Consistency, DocumentInfo, QueryHint, QuerySummary, ReadInfo, ShardStats,
};
use phoenixmldb_proto::violations::with_list;
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

pub(crate) fn author(author: &Author) -> Value {
    without_nulls(json!({ "id": author.id, "name": non_empty(&author.name) }))
}

/// `container` and `name` are omitted if they are empty.
pub(crate) fn document(info: &DocumentInfo) -> Value {
    let view = without_nulls(json!({
        "container": non_empty(&info.container),
        "name": non_empty(&info.name),
        "version": info.version.to_string(),
        "createdMs": info.created_ms,
        "modifiedMs": info.modified_ms,
        "bytes": info.bytes,
        "nodes": info.nodes,
        "mediaType": non_empty(&info.media_type),
        "contentHash": format!("{:016x}", info.content_hash),
        "shard": info.shard,
        "label": non_empty(info.label()),
        "author": info.author.as_ref().map(author),
    }));
    with_list(view, "warnings", &info.warnings)
}

fn stale_ms(read: &ReadInfo) -> Option<u64> {
    (read.consistency() == Consistency::Stale).then_some(read.age_ms)
}

pub(crate) fn read(read: &ReadInfo) -> Value {
    without_nulls(json!({
        "timestamp": read.read_timestamp.to_string(),
        "consistency": if stale_ms(read).is_some() { "stale" } else { "strong" },
        "staleMs": stale_ms(read),
        "node": read.node,
    }))
}

pub(crate) fn set_read_headers(response: &mut Response, read: Option<&ReadInfo>) {
    let Some(read) = read else { return };
    response.headers_mut().insert("phoenixml-read-timestamp", HeaderValue::from(read.read_timestamp));
    if let Some(age_ms) = stale_ms(read) {
        response.headers_mut().insert("phoenixml-stale-ms", HeaderValue::from(age_ms));
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shard<'a> {
    shard: u32,
    node: &'a str,
    documents: u64,
    items: u64,
    bytes: u64,
    elapsed_us: u64,
    found_by: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_documents: Option<u64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    read_reason: &'a str,
}

/// Every query has one, with an entry for each shard, so those are written without building a [`Value`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    #[serde(flatten)]
    before_shards: Value,
    shards: Vec<Shard<'a>>,
    #[serde(flatten)]
    after_shards: Value,
}

fn shard(stats: &ShardStats) -> Shard<'_> {
    let ShardStats { shard, documents, items, bytes, elapsed_us, expected_documents, .. } = *stats;
    Shard {
        shard,
        node: &stats.node,
        documents,
        items,
        bytes,
        elapsed_us,
        found_by: &stats.found_by,
        expected_documents,
        read_reason: &stats.read_reason,
    }
}

fn hint(QueryHint { code, message, help, line, column, namespace }: &QueryHint) -> Value {
    without_nulls(json!({
        "code": code,
        "message": message,
        "help": help,
        "line": line,
        "column": column,
        "namespace": non_empty(namespace),
    }))
}

pub(crate) fn summary(summary: &QuerySummary, commit_timestamp: Option<u64>) -> impl Serialize {
    let before_shards = without_nulls(json!({
        "items": summary.items,
        "truncated": summary.truncated,
        "elapsedUs": summary.elapsed_us,
        "shardsQueried": summary.shards_queried,
        "shardsTotal": summary.shards_total,
        "restrictedBy": non_empty(&summary.restricted_by),
        "missingShards": summary.missing_shards,
        "read": summary.read.as_ref().map(read),
    }));
    let after_shards = without_nulls(json!({
        "documentsChanged": summary.documents_changed,
        "hints": (!summary.hints.is_empty()).then(|| Value::from_iter(summary.hints.iter().map(hint))),
        "commitTimestamp": commit_timestamp.map(|timestamp| timestamp.to_string()),
        "home": summary.home.map(|hash| hash.to_string()),
    }));
    let after_shards = with_list(after_shards, "warnings", &summary.warnings);
    Summary { before_shards, shards: summary.shards.iter().map(shard).collect(), after_shards }
}

pub(crate) fn commit(commit: &CommitTransactionResponse) -> Value {
    without_nulls(json!({
        "commitTimestamp": commit.commit_timestamp.to_string(),
        "documents": commit.documents,
        "shards": commit.shards,
        "home": commit.home.map(|hash| hash.to_string()),
    }))
}
