//! `/v1/deleted-containers`, and the deletion of containers and documents.

use super::{containers, documents};
use crate::body::RequestBody;
use crate::context::{Context, not_in_transaction};
use crate::json;
use crate::parameters::number;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::purge_history_request::Documents;
use phoenixmldb_proto::v1::{
    DeletedContainer, ListDeletedContainersRequest, ListVersionsRequest, PurgeContainerRequest, PurgeHistoryRequest,
    UndeleteContainerRequest,
};
use phoenixmldb_types::Code;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct Undelete {
    name: String,
}

fn view(deleted: &DeletedContainer) -> Value {
    json!({
        "name": deleted.name,
        "id": deleted.id.to_string(),
        "createdMs": deleted.created_ms,
        "deletedMs": deleted.deleted_ms,
        "retainedUntilMs": deleted.retained_until_ms,
    })
}

async fn retained(context: &Context) -> Result<Vec<DeletedContainer>, Problem> {
    let listed = context.services.list_deleted_containers(ListDeletedContainersRequest {}).await?;
    Ok(listed.into_inner().containers)
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let containers: Value = retained(&context).await?.iter().map(view).collect();
    Ok(json::ok(&json!({ "containers": containers })))
}

/// The path has the ID and not the name, so that a retry cannot bring back a second container.
pub(crate) async fn undelete(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let id = number("id", &context.name())?;
    let Undelete { name } = context.read_options::<Undelete>(&mut body).await?;
    context.services.undelete_container(UndeleteContainerRequest { id, name: name.clone() }).await?;
    Ok(json::ok(&json!({ "name": name, "id": id.to_string() })))
}

pub(crate) async fn delete_container(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(json::ok(&match context.parameters.flag("purge")? {
        true => Box::pin(purge_container(&context)).await?,
        false => containers::delete_named(&context).await?,
    }))
}

pub(crate) async fn delete_document(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(json::ok(&match context.parameters.flag("purge")? {
        true => Box::pin(purge_document(&context)).await?,
        false => documents::delete_named(&context, context.container(), context.name()).await?,
    }))
}

fn unfinished(status: tonic::Status) -> Problem {
    let mut problem = Problem::from(status);
    problem.error.message = format!("the deletion is done, but the purge is not: {}", problem.error.message);
    problem
}

/// Deletes a container unless it is already deleted, and erases all deleted containers of its name.
async fn purge_container(context: &Context) -> Result<Value, Problem> {
    let name = context.container();
    let is_retained = retained(context).await?.iter().any(|deleted| deleted.name == name);
    let outcome = match containers::delete_named(context).await {
        Err(problem) if problem.error.code == Code::ContainerNotFound && is_retained => json!({ "deleted": false }),
        outcome => outcome?,
    };
    context.services.purge_container(PurgeContainerRequest { name }).await.map_err(unfinished)?;
    Ok(outcome)
}

async fn has_history(context: &Context) -> Result<bool, Problem> {
    let request = ListVersionsRequest { container: context.container(), name: context.name(), before: None, limit: 1 };
    let listed = context.services.list_versions(request).await?;
    Ok(!listed.into_inner().versions.is_empty())
}

/// Deletes a document unless it is already deleted, and erases its history.
async fn purge_document(context: &Context) -> Result<Value, Problem> {
    if context.transaction()?.is_some() {
        return Err(not_in_transaction("purge").help("commit the deletion, then repeat it with purge=true"));
    }
    let request =
        PurgeHistoryRequest { container: context.container(), documents: Some(Documents::Name(context.name())) };
    // While the document exists, a permitted purge is refused. So one that is denied deletes nothing.
    if let Err(problem) = context.services.purge_history(request.clone()).await.map_err(Problem::from)
        && matches!(problem.error.code, Code::PermissionDenied | Code::Unsupported)
    {
        return Err(problem);
    }
    let outcome = match documents::delete_named(context, context.container(), context.name()).await {
        // A mistyped name must not pass for an erased document.
        Err(problem) if problem.error.code == Code::DocumentNotFound && has_history(context).await? => {
            json!({ "deleted": false })
        }
        outcome => outcome?,
    };
    context.services.purge_history(request).await.map_err(unfinished)?;
    Ok(outcome)
}
