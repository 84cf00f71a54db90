//! `DescribeContainer`: the paths of a container.

use super::context::RequestContext;
use super::query_limits::QueryLimits;
use super::wire::invalid;
use phoenixmldb_proto::v1::{
    DescribeContainerRequest, DescribeContainerResponse, DescriptionView, HistogramBucket, PathDescription, ValueCount,
    ValueRange,
};
use phoenixmldb_query::{DescribeRequest, DescribeView, Described, QueryCoordinator};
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
        ("count", path.has_estimated_count),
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
        parents: counts(path.parents),
        children: counts(path.children),
        estimated: figures
            .into_iter()
            .filter(|(_, is_estimate)| *is_estimate)
            .map(|(name, _)| name.to_owned())
            .collect(),
    }
}

pub(super) async fn describe(
    coordinator: &QueryCoordinator,
    limits: QueryLimits,
    now_ms: u64,
    request: Request<DescribeContainerRequest>,
) -> Result<Response<DescribeContainerResponse>, Status> {
    let context = RequestContext::of(coordinator, &request)?;
    let DescribeContainerRequest { container, prefix, path, view } = request.get_ref();
    let view = match DescriptionView::try_from(*view).map_err(|_| invalid("view", "must be paths, names or auto"))? {
        DescriptionView::Unspecified | DescriptionView::Paths => DescribeView::Paths,
        DescriptionView::Names => DescribeView::Names,
        DescriptionView::Auto => DescribeView::Auto,
    };
    let asked = DescribeRequest { container, prefix, path, view, peer_address: &context.client_address(), now_ms };
    let described =
        coordinator.with(context.coordinator.clone()).describe(asked, limits.time_for(context.timeout)).await;
    let (Described { description, is_by_name, paths }, at) = described.map_err(|error| limits.status(error))?;
    Ok(Response::new(DescribeContainerResponse {
        container: container.clone(),
        documents: description.documents,
        read_timestamp: at.0,
        namespaces: description.namespaces,
        paths: description.paths.into_iter().map(path_to_wire).collect(),
        view: if is_by_name { DescriptionView::Names } else { DescriptionView::Paths }.into(),
        path_count: paths as u64,
    }))
}
