//! The description of a container as the HTTP API and the CLI write it.

use crate::v1::{DescribeContainerResponse, DescriptionView, HistogramBucket, PathDescription, ValueCount, ValueRange};
use serde_json::{Map, Value, json};

fn counts(all: &[ValueCount]) -> Value {
    all.iter().map(|ValueCount { value, count }| json!({ "value": value, "count": count })).collect()
}

fn range(range: &ValueRange) -> Value {
    let bucket =
        |HistogramBucket { from, to, count }: &HistogramBucket| json!({ "from": from, "to": to, "count": count });
    let histogram: Value = range.histogram.iter().map(bucket).collect();
    json!({ "type": range.r#type, "min": range.min, "max": range.max, "histogram": histogram })
}

fn path(path: &PathDescription) -> Value {
    let types: Map<_, _> = path.types.iter().map(|found| (found.value.clone(), found.count.into())).collect();
    let mut view = json!({
        "path": path.path,
        "name": path.name,
        "namespace": path.namespace,
        "attribute": path.attribute,
        "depth": path.depth,
        "count": path.count,
        "documents": path.documents,
        "minPerParent": path.min_per_parent,
        "maxPerParent": path.max_per_parent,
        "types": types,
        "longValues": path.long_values,
        "distinctValues": path.distinct_values,
        "values": counts(&path.values),
        "distinctNames": path.distinct_names,
        "names": counts(&path.names),
        "truncated": path.truncated,
        "estimated": path.estimated,
    });
    if let Some(found) = &path.range {
        view["range"] = range(found);
    }
    // Every name has a parent, and no path has.
    if !path.parents.is_empty() {
        view["parents"] = counts(&path.parents);
        view["children"] = counts(&path.children);
    }
    view
}

impl DescriptionView {
    /// Reads `paths`, `names` or `auto`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "paths" => Some(Self::Paths),
            "names" => Some(Self::Names),
            "auto" => Some(Self::Auto),
            _ => None,
        }
    }
}

impl DescribeContainerResponse {
    /// The `ContainerDescription` of the OpenAPI document.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut view = json!({
            "container": self.container,
            "documents": self.documents,
            "readTimestamp": self.read_timestamp.to_string(),
            "namespaces": self.namespaces,
            "view": if self.view() == DescriptionView::Names { "names" } else { "paths" },
            // Releases up to 0.6.0 do not send it.
            "pathCount": if self.view() == DescriptionView::Names { self.path_count } else { self.paths.len() as u64 },
        });
        // The macro would copy them.
        view["paths"] = self.paths.iter().map(path).collect();
        view
    }
}
