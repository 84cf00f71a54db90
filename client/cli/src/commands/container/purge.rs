//! `container delete --purge`. A name can stand for several containers, so each one is listed before it is erased.

use super::time;
use crate::commands::rm::documents;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_status::format::bytes;
use serde::Serialize;
use serde_json::json;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Doomed {
    id: u64,
    /// `None`: the container is not deleted yet.
    deleted_ms: Option<u64>,
    /// `None`: a shard is unavailable. That must not prevent the purge.
    documents: Option<u64>,
    bytes: Option<u64>,
}

impl Doomed {
    fn describe(&self) -> String {
        let state = self.deleted_ms.map_or_else(|| "in use".to_owned(), |ms| format!("deleted at {}", time(ms)));
        match self.documents.zip(self.bytes) {
            Some((count, size)) => format!("ID {} ({state}, {}, {})", self.id, documents(count), bytes(size)),
            None => format!("ID {} ({state}, size unknown)", self.id),
        }
    }
}

/// The containers of a name, or the one of them with this ID.
async fn find(client: &Client, name: &str, id: Option<u64>) -> Result<Vec<Doomed>, CliError> {
    let is_meant = |found: u64| id.is_none_or(|id| id == found);
    let mut doomed = Vec::new();
    for deleted in client.list_deleted_containers().await?.iter().filter(|one| one.name == name && is_meant(one.id)) {
        let size = client.deleted_container_size(deleted.id).await.ok();
        doomed.push(Doomed {
            id: deleted.id,
            deleted_ms: Some(deleted.deleted_ms),
            documents: size.map(|size| size.documents),
            bytes: size.map(|size| size.bytes),
        });
    }
    for live in client.list_containers(false).await?.iter().filter(|one| one.name == name && is_meant(one.id)) {
        let info = client.get_container(name).await.ok();
        doomed.push(Doomed {
            id: live.id,
            deleted_ms: None,
            documents: info.as_ref().map(|info| info.documents),
            bytes: info.as_ref().map(|info| info.bytes),
        });
    }
    Ok(doomed)
}

pub(super) async fn run(
    global: &Global,
    client: &Client,
    name: &str,
    id: Option<u64>,
    if_exists: bool,
) -> Result<(), CliError> {
    let out = global.out()?;
    let doomed = find(client, name, id).await?;
    let list = Vec::from_iter(doomed.iter().map(Doomed::describe)).join("; ");
    let consequence = match doomed.len() {
        0 => "erases the container, its documents and their history for good".to_owned(),
        1 => format!("erases the container, its documents and their history for good: {list}"),
        count => format!("erases {count} containers named {name} for good, of which --id selects one: {list}"),
    };
    global.confirm("container", name, &consequence)?;
    let existed = match (id, doomed.first()) {
        (None, _) => {
            let is_retained = doomed.iter().any(|one| one.deleted_ms.is_some());
            let was_listed = client.delete_container(name, if_exists || is_retained).await?;
            client.purge_container(name).await?;
            was_listed || is_retained
        }
        (Some(id), Some(one)) => {
            // A node that cannot purge by ID says so here, before anything is deleted.
            if !client.purge_deleted_container(id).await? && one.deleted_ms.is_none() {
                match client.delete_container(name, false).await {
                    Err(error) if error.code() != Some(Code::ContainerNotFound) => return Err(error.into()),
                    _ => drop(client.purge_deleted_container(id).await?),
                }
            }
            true
        }
        (Some(_), None) if if_exists => false,
        (Some(id), None) => {
            let why = format!("no container named {name} has the ID {id}");
            return Err(CliError::new(Exit::Failed, why).next("phoenixmldb-cluster container ls --deleted"));
        }
    };
    if out.json() {
        return out.value("Container", &json!({ "name": name, "deleted": existed, "purged": doomed }));
    }
    doomed.iter().for_each(|one| out.note(&format!("erased {name}, {}", one.describe())));
    Ok(())
}
