//! `/v1/query-statistics`: the most expensive query shapes and endpoints of all nodes.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json;
use crate::parameters::wrong_value;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::ListQueryStatisticsRequest;
use phoenixmldb_status::query_statistics::{ORDERS, order_named, to_json};

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let sort = context.parameters.text("sort").unwrap_or("time");
    let unknown = || wrong_value("sort", sort, &format!("one of {}", ORDERS.map(|(name, _)| name).join(", ")));
    let order = order_named(sort).ok_or_else(unknown)?;
    let request = ListQueryStatisticsRequest { order: order.into(), limit: context.parameters.page_size()? };
    let statistics = context.services.list_query_statistics(request).await?.into_inner();
    Ok(json::ok(&to_json(&statistics)))
}
