//! Adapts a compiled query, which many requests share, to a request that the shards cannot serve as planned.

use crate::query::compiled::CompiledQuery;
use crate::query::request::QueryRequest;
use phoenixmldb_types::{ClusterMap, Feature};
use phoenixmldb_xquery::distribute::Plan;

fn keep_on_coordinator(compiled: &mut CompiledQuery, reason: &'static str) {
    if !matches!(compiled.plan, Plan::Here(_)) || !compiled.joins.is_empty() {
        compiled.plan = Plan::Here(reason);
        compiled.joins.clear();
    }
}

pub(super) fn adapt_to_request(mut compiled: CompiledQuery, request: &QueryRequest, map: &ClusterMap) -> CompiledQuery {
    if request.style.is_auto() {
        compiled.style = request.style.clone();
        if !map.supports(Feature::AutoSerialization) {
            keep_on_coordinator(&mut compiled, "the method auto is pushed down only when every node is upgraded");
        }
    }
    if !request.structured_variables.is_empty() {
        keep_on_coordinator(&mut compiled, "an external variable contains a node, map or array");
        // These would be evaluated without the variable, and so with its default value.
        compiled.filters = Vec::new().into();
        compiled.only_key = None;
    }
    compiled
}
