//! Prevents and undoes the loss of a container's documents by mistake, or makes a deletion final.

use super::time;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::v1::DeletedContainer;
use phoenixmldb_client::{Client, ClientError, Code, ErrorClass};
use serde_json::json;

pub(super) async fn list_deleted(out: &Out, client: &Client) -> Result<(), CliError> {
    let deleted = client.list_deleted_containers().await?;
    if out.json() {
        let value = |one: &DeletedContainer| json!({ "name": one.name, "id": one.id, "deletedMs": one.deleted_ms, "retainedUntilMs": one.retained_until_ms });
        return out.value("DeletedContainerList", &deleted.iter().map(value).collect::<Vec<_>>());
    }
    let mut rows = vec![["NAME", "ID", "DELETED", "RETAINED UNTIL"].map(str::to_owned).to_vec()];
    rows.extend(
        deleted
            .into_iter()
            .map(|one| vec![one.name, one.id.to_string(), time(one.deleted_ms), time(one.retained_until_ms)]),
    );
    out.text(&table(&rows))
}

pub(super) async fn undelete(
    out: &Out,
    client: &Client,
    name: &str,
    new_name: &str,
    id: Option<u64>,
) -> Result<(), CliError> {
    let mut deleted = client.list_deleted_containers().await?;
    deleted.retain(|one| one.name == name && id.is_none_or(|id| id == one.id));
    let Some(DeletedContainer { id, deleted_timestamp, deleted_ms, .. }) = deleted.pop() else {
        let next =
            "phoenixmldb-cluster container ls --deleted; if it was purged or its retention has ended, restore a backup";
        return Err(CliError::new(
            Exit::Failed,
            "no such deleted container is retained, or you have no permission on it",
        )
        .next(next));
    };
    client.undelete_container(id, new_name).await.map_err(|error| match error.code() {
        Some(Code::ContainerExists) => {
            CliError::from(error).next(format!("choose another name: --as {new_name}-undeleted"))
        }
        _ => error.into(),
    })?;
    if !deleted.is_empty() {
        out.note(&format!(
            "undeleted the container with ID {id}, which was deleted last, at {}; for the others of that name, see: \
             phoenixmldb-cluster container ls --deleted",
            time(deleted_ms)
        ));
    }
    if client
        .get_cluster()
        .await
        .is_ok_and(|seen| seen.data_losses.iter().any(|loss| loss.resumed_timestamp > deleted_timestamp))
    {
        out.note(&format!(
            "the cluster has lost data since the deletion, so {new_name} may lack documents; compare it with a backup"
        ));
    }
    if out.json() {
        out.value("Container", &json!({ "name": new_name, "id": id, "undeleted": true }))?;
    }
    Ok(())
}

/// Asks the operator if the cluster has refused settings because they delete existing data. Returns whether it has.
pub(super) fn confirm_refused<T>(
    global: &Global,
    name: &str,
    answer: &Result<T, ClientError>,
) -> Result<bool, CliError> {
    match answer {
        Err(ClientError::Refused { error, .. }) if error.class() == Some(ErrorClass::ConfirmationRequired) => {
            global.confirm("container", name, error.get("consequence").unwrap_or("deletes existing data"))?;
            Ok(true)
        }
        Ok(_) | Err(_) => Ok(false),
    }
}
