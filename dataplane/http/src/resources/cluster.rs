//! The state of the cluster, the caller's identity, and the OpenAPI document.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use crate::media::JSON;
use crate::prefix::PathPrefix;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use phoenixmldb_proto::admin::{GetClusterRequest, GetTopologyRequest, ListEventsRequest};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_status::Report;
use serde_json::json;

pub(crate) const OPENAPI: &str = include_str!("../../../../proto/public/openapi.json");

/// The same document as `phoenixmldb-cluster status --json`.
pub(crate) async fn status(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let snapshot = context.services.get_cluster(GetClusterRequest {}).await?.into_inner().cluster;
    let mut report = json!(Report::new(&snapshot.unwrap_or_default()));
    report["apiVersion"] = json!("phoenixmldb.io/v1");
    report["kind"] = json!("ClusterStatus");
    Ok(json::ok(&report))
}

pub(crate) async fn events(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let after_id = context.parameters.number("after")?.unwrap_or(0);
    let request = ListEventsRequest { after_id, limit: context.parameters.page_size()? };
    Ok(json::ok(&json!(context.services.list_events(request).await?.into_inner())))
}

pub(crate) async fn metrics_history(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(json::ok(&context.services.metrics_history().await?.to_json()))
}

pub(crate) async fn topology(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let response = context.services.get_topology(GetTopologyRequest {}).await?.into_inner();
    let mut topology = json!(response.topology.unwrap_or_default());
    topology["originalNames"] = json!(response.original_names);
    topology["compactContainers"] = json!(response.compact_containers);
    for shard in topology["shards"].as_array_mut().into_iter().flatten() {
        for hash in ["hashFirst", "hashLast"] {
            shard[hash] = json!(shard[hash].to_string());
        }
    }
    Ok(json::ok(&topology))
}

pub(crate) async fn who_am_i(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(json::ok(&json!(context.services.authenticate().await?)))
}

pub(crate) async fn openapi(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(([(header::CONTENT_TYPE, JSON)], PathPrefix::of(&context.headers)?.in_openapi(OPENAPI)).into_response())
}
