//! Reads everything that is to be restored, before anything is written. Documents that are in the cluster already have
//! to be equal to those of the backup.

use super::targets::{Target, occupied};
use crate::commands::backup::calls::Calls;
use crate::commands::backup::progress::Progress;
use crate::commands::backup::refused;
use crate::error::CliError;
use phoenixmldb_backup::{Archive, Document};
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::ContainerName;
use std::io::{Read, Seek};

/// Counts the documents of each target that are there already. Errors: the backup is damaged; the cluster has a
/// document that is not in the backup, or is not equal to it.
pub(super) async fn run<R: Read + Seek>(
    client: &Client,
    archive: &mut Archive<R>,
    targets: &mut [Target],
    progress: &mut Progress<'_>,
) -> Result<(), CliError> {
    for target in targets {
        let mut calls = Calls::new();
        for document in archive.documents(target.place) {
            let document = document.map_err(refused)?;
            let bytes = document.content.len() as u64;
            progress.add(bytes);
            if !target.exists {
                // Lets an interruption be noticed.
                tokio::task::yield_now().await;
                continue;
            }
            while !calls.has_room(bytes) {
                target.there += u64::from(calls.next().await.unwrap_or(Ok(false))?);
            }
            calls.add(bytes, is_there(client, target.name.clone(), document));
        }
        while let Some(is_there) = calls.next().await {
            target.there += u64::from(is_there?);
        }
        if target.exists {
            let documents = client.get_container(target.name.as_str()).await?.documents;
            if documents > target.there {
                let how = format!("with {} not in the backup", plural((documents - target.there) as usize, "document"));
                return Err(occupied(&target.name, &how));
            }
        }
    }
    Ok(())
}

async fn is_there(client: &Client, container: ContainerName, document: Document) -> Result<bool, CliError> {
    let name = document.name.as_str();
    match client.get_document(container.as_str(), name, Consistency::Strong).await {
        Ok(found) => {
            let metadata = found.metadata.unwrap_or_default().values;
            if found.content == document.content.as_bytes() && metadata == document.metadata {
                return Ok(true);
            }
            Err(occupied(&container, &format!("and its document {name} differs from the backup")))
        }
        Err(error) if error.code() == Some(Code::DocumentNotFound) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
