//! `/v1/containers/{container}/structure`: the paths or element names of a container.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use crate::parameters::wrong_value;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{DescribeContainerRequest, DescriptionView};

pub(crate) async fn describe(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let prefix = context.parameters.string("prefix").unwrap_or_default();
    let path = context.parameters.string("path").unwrap_or_default();
    let view = context.parameters.text("view").unwrap_or("paths");
    let view = DescriptionView::parse(view).ok_or_else(|| wrong_value("view", view, "paths, names or auto"))?;
    let request = DescribeContainerRequest { container: context.container(), prefix, path, view: view.into() };
    Ok(json::ok(&context.services.describe_container(request).await?.into_inner().to_json()))
}
