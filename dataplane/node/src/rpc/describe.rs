//! `DescribeContainer`: the paths of a container.

use super::query_limits::QueryLimits;
use super::wire::{for_caller, peer_address};
use phoenixmldb_coordinator::{Coordinator, DescribeRequest};
use phoenixmldb_proto::v1::{
    DescribeContainerRequest, DescribeContainerResponse, HistogramBucket, PathDescription, ValueCount, ValueRange,
};
use phoenixmldb_structure::{self as structure, Bucket};
use tonic::{Request, Response, Status};

fn counts(all: impl IntoIterator<Item = (impl Into<String>, u64)>) -> Vec<ValueCount> {
    all.into_iter().map(|(value, count)| ValueCount { value: value.into(), count }).collect()
}

fn range_to_wire(structure::ValueRange { of, min, max, histogram }: structure::ValueRange) -> ValueRange {
    let histogram = histogram.into_iter().map(|Bucket { from, to, count }| HistogramBucket { from, to, count });
    ValueRange { r#type: of.to_owned(), min, max, histogram: histogram.collect() }
}

fn path_to_wire(path: structure::PathDescription) -> PathDescription {
    let names = path.names.unwrap_or_default();
    let figures = [
        ("documents", path.has_estimated_documents),
        ("distinctValues", path.values.is_estimate),
        ("values", path.values.is_estimate),
        ("distinctNames", names.is_estimate),
        ("names", names.is_estimate),
    ];
    PathDescription {
        path: path.path,
        name: path.name,
        namespace: path.namespace,
        attribute: path.is_attribute,
        depth: path.depth,
        count: path.count,
        documents: path.documents,
        min_per_parent: path.min_per_parent,
        max_per_parent: path.max_per_parent,
        types: counts(path.types),
        long_values: path.long_values,
        distinct_values: path.values.distinct,
        values: counts(path.values.top),
        range: path.range.map(range_to_wire),
        distinct_names: names.distinct,
        names: counts(names.top),
        truncated: path.is_truncated,
        estimated: figures
            .into_iter()
            .filter(|(_, is_estimate)| *is_estimate)
            .map(|(name, _)| name.to_owned())
            .collect(),
    }
}

pub(super) async fn describe(
    coordinator: &Coordinator,
    limits: QueryLimits,
    now_ms: u64,
    request: Request<DescribeContainerRequest>,
) -> Result<Response<DescribeContainerResponse>, Status> {
    let coordinator = for_caller(coordinator, &request)?;
    let DescribeContainerRequest { container, prefix } = request.get_ref();
    let asked = DescribeRequest { container, prefix, peer_address: &peer_address(&request), now_ms };
    let described = coordinator.describe(asked, limits.time_for(&request)).await;
    let (description, at) = described.map_err(|error| limits.status(error))?;
    Ok(Response::new(DescribeContainerResponse {
        container: container.clone(),
        documents: description.documents,
        read_timestamp: at.0,
        namespaces: description.namespaces,
        paths: description.paths.into_iter().map(path_to_wire).collect(),
    }))
}
