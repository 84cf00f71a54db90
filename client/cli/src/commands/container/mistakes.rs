//! Prevents and undoes the loss of a container's documents by mistake, or makes a deletion final.

use super::time;
use crate::commands::rm::page;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::v1::DeletedContainer;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::units::period_text;
use serde_json::json;

/// Most pages of a listing that are searched for documents about to expire, in pages: the operator is waiting.
const EXPIRY_PAGES_MAX: usize = 100;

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

/// Asks before an expiry that deletes existing documents. Scripts are not asked.
pub(super) async fn confirm_expiry(
    global: &Global,
    client: &Client,
    name: &str,
    period_ms: u64,
) -> Result<(), CliError> {
    if period_ms == 0 || global.yes || !global.can_ask() {
        return Ok(());
    }
    let mut seen = 0;
    let mut expired = 0;
    let mut token = String::new();
    let unchanged = format!("have not changed for {}", period_text(period_ms));
    for _ in 0..EXPIRY_PAGES_MAX {
        let page = match page(client, name, "", token).await {
            Err(error) if error.code() == Some(Code::PermissionDenied) => break,
            page => page?,
        };
        let now = Timestamp(page.read.unwrap_or_default().read_timestamp);
        seen += page.documents.len();
        expired += page.documents.iter().filter(|info| now.ms_since(Timestamp(info.version)) >= period_ms).count();
        token = page.next_page_token;
        if token.is_empty() {
            let consequence = format!("deletes {expired} of {seen} documents now, because they {unchanged}");
            return if expired == 0 { Ok(()) } else { global.confirm("container", name, &consequence) };
        }
    }
    global.confirm("container", name, &format!("deletes all documents that {unchanged}"))
}
