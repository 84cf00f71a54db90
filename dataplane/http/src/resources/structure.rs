//! `/v1/containers/{container}/structure`: the paths of a container.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::DescribeContainerRequest;

pub(crate) async fn describe(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let prefix = context.parameters.string("prefix").unwrap_or_default();
    let request = DescribeContainerRequest { container: context.container(), prefix };
    Ok(json::ok(&context.services.describe_container(request).await?.into_inner().to_json()))
}
