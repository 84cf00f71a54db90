//! `/v1/containers/{container}/indexes`.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json::{self, without_nulls};
use crate::write_id::call_id;
use axum::http::StatusCode;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{CreateIndexRequest, DropIndexRequest, IndexInfo, ListIndexesRequest};
use phoenixmldb_types::IndexScope;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct Options {
    definition: Option<String>,
}

fn view(info: &IndexInfo) -> Value {
    without_nulls(json!({
        "name": info.name,
        "definition": info.definition,
        "state": info.state,
        "failure": Some(&info.failure).filter(|failure| !failure.is_empty()),
        "version": info.version.to_string(),
        "unfit": info.unfit,
        "unspecific": info.unspecific,
        "automatic": info.automatic.then_some(true),
        "outdated": info.outdated.then_some(true),
        "enforced": info.enforced.then_some(true),
    }))
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let with_counts = context.parameters.flag("counts")?;
    let request = ListIndexesRequest { container: context.container(), with_counts, with_automatic: true };
    let listed = context.services.list_indexes(request).await?.into_inner();
    Ok(json::ok(&json!({ "indexes": listed.indexes.iter().map(view).collect::<Value>() })))
}

pub(crate) async fn create(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let options: Options = context.read_options(&mut body).await?;
    let name = context.name();
    let definition = match options.definition {
        Some(definition) if IndexScope::split_off(&definition).0 == name => definition,
        Some(definition) if definition != name => format!("{name}: {definition}"),
        _ => name,
    };
    let mut request =
        CreateIndexRequest { container: context.container(), definition, if_not_exists: true, call_id: None };
    request.call_id = call_id(&context, &request).await?;
    let outcome = context.services.create_index(request).await?.into_inner();
    let status = if outcome.created { StatusCode::ACCEPTED } else { StatusCode::OK };
    Ok(json::respond(status, &view(&outcome.index.unwrap_or_default())))
}

pub(crate) async fn delete(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let if_exists = context.parameters.flag("ifExists")?;
    let mut request =
        DropIndexRequest { container: context.container(), name: context.name(), if_exists, call_id: None };
    request.call_id = call_id(&context, &request).await?;
    let outcome = context.services.drop_index(request).await?.into_inner();
    Ok(json::ok(&json!({ "deleted": outcome.dropped })))
}
