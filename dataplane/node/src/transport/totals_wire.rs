//! The query statistics of one node as a message between nodes, and back.

use phoenixmldb_proto::internal::{ContentionInfo, QueryTotalsResponse, ShapeTotalsInfo};
use phoenixmldb_protocol::query_totals::{QueryCosts, QueryTotals, ShapeTotals};

pub(crate) fn to_wire(totals: QueryTotals) -> QueryTotalsResponse {
    let shapes = totals.shapes.into_iter().map(|(id, ShapeTotals { endpoint, shape, costs, advice, idle_ms })| {
        ShapeTotalsInfo {
            id,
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
            idle_ms,
        }
    });
    let documents = totals.conflicts.into_iter().map(|((container, name), conflicts)| ContentionInfo {
        container,
        name,
        conflicts,
    });
    QueryTotalsResponse {
        shapes: shapes.collect(),
        contended_documents: documents.collect(),
        evicted_shapes: totals.evicted_shapes,
    }
}

pub(super) fn from_wire(response: QueryTotalsResponse) -> QueryTotals {
    let shapes = response.shapes.into_iter().map(|info| {
        let costs = QueryCosts {
            calls: info.calls,
            total_time_us: info.total_time_us,
            max_time_us: info.max_time_us,
            documents_read: info.documents_read,
            shards_visited: info.shards_visited,
            peak_memory_bytes: info.peak_memory_bytes,
            conflicts: info.conflicts,
            errors: info.errors,
            overloaded: info.overloaded,
        };
        (
            info.id,
            ShapeTotals {
                endpoint: info.endpoint,
                shape: info.shape,
                costs,
                advice: info.advice,
                idle_ms: info.idle_ms,
            },
        )
    });
    let conflicts = response.contended_documents.into_iter().map(|info| ((info.container, info.name), info.conflicts));
    QueryTotals { shapes: shapes.collect(), conflicts: conflicts.collect(), evicted_shapes: response.evicted_shapes }
}
