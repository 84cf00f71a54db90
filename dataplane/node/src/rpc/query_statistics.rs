//! `ListQueryStatistics`: ranks the query shapes and the contended documents of all nodes.

use super::context::for_caller;
use super::wire::invalid;
use crate::error::status;
use crate::limits::{STATISTICS_ROWS_DEFAULT, STATISTICS_ROWS_MAX};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::{
    ContendedDocument, ListQueryStatisticsRequest, ListQueryStatisticsResponse, QueryOrder, ShapeStatistics,
};
use phoenixmldb_protocol::query_totals::ShapeTotals;
use phoenixmldb_query::QueryCoordinator;
use std::cmp::Reverse;
use tonic::{Request, Response, Status};

fn figure(shape: &ShapeStatistics, order: QueryOrder) -> u64 {
    match order {
        QueryOrder::Unspecified | QueryOrder::Time => shape.total_time_us,
        QueryOrder::Calls => shape.calls,
        QueryOrder::Documents => shape.documents_read,
        QueryOrder::Memory => shape.peak_memory_bytes,
        QueryOrder::Conflicts => shape.conflicts,
        QueryOrder::Errors => shape.errors,
        QueryOrder::Overloaded => shape.overloaded,
    }
}

fn shape_to_wire((id, ShapeTotals { endpoint, shape, costs, advice, idle_ms }): (u64, ShapeTotals)) -> ShapeStatistics {
    ShapeStatistics {
        id: format!("{id:016x}"),
        endpoint,
        shape,
        calls: costs.calls,
        total_time_us: costs.total_time_us,
        max_time_us: costs.max_time_us,
        documents_read: costs.documents_read,
        shards_visited: costs.shards_visited,
        advice,
        peak_memory_bytes: costs.peak_memory_bytes,
        conflicts: costs.conflicts,
        errors: costs.errors,
        overloaded: costs.overloaded,
        commits: costs.commits,
        committed_shards: costs.committed_shards,
        idle_ms,
    }
}

pub(super) async fn list(
    coordinator: &QueryCoordinator,
    request: Request<ListQueryStatisticsRequest>,
) -> Result<Response<ListQueryStatisticsResponse>, Status> {
    let order = QueryOrder::try_from(request.get_ref().order).map_err(|_| invalid("order", "is not a known order"))?;
    let rows = match request.get_ref().limit as usize {
        0 => STATISTICS_ROWS_DEFAULT,
        rows @ ..=STATISTICS_ROWS_MAX => rows,
        _ => return Err(invalid("limit", format_args!("must be at most {STATISTICS_ROWS_MAX}"))),
    };
    let coordinator = coordinator.with(for_caller(coordinator, &request)?);
    let (totals, missing) = coordinator.all_query_totals(limit(&request)).await.map_err(status)?;
    let total_shapes = totals.shapes.len() as u64;
    let mut shapes: Vec<ShapeStatistics> = totals.shapes.into_iter().map(shape_to_wire).collect();
    shapes.sort_by_key(|shape| Reverse((figure(shape, order), shape.total_time_us)));
    shapes.truncate(rows);
    let documents = totals.conflicts.into_iter();
    let mut contended_documents: Vec<ContendedDocument> =
        documents.map(|((container, name), conflicts)| ContendedDocument { container, name, conflicts }).collect();
    contended_documents.sort_by_key(|document| Reverse(document.conflicts));
    contended_documents.truncate(rows);
    Ok(Response::new(ListQueryStatisticsResponse {
        shapes,
        contended_documents,
        missing_nodes: missing.iter().map(ToString::to_string).collect(),
        total_shapes,
        evicted_shapes: totals.evicted_shapes,
    }))
}
