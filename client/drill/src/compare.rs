//! The drill `restore`: backs up the container of the load while it is written, restores it under another name, and
//! compares the documents with those of the moment that the backup shows.

use crate::error::DrillError;
use crate::load::lost;
use crate::stage::{Stage, Undo};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::{ListOptions, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, DocumentInfo};
use serde_json::Value;
use std::collections::BTreeMap;

/// A document that is neither XML nor without metadata.
const OTHER: &str = "other.json";

pub(crate) async fn act(stage: &Stage<'_>) -> Result<(), DrillError> {
    let (client, container) = (stage.client, stage.container);
    let metadata = Some(BTreeMap::from([("status".to_owned(), "kept".to_owned())]));
    let options = PutOptions { metadata, ..PutOptions::default() };
    client.put_document_with(container, OTHER, r#"{"a":[1,null,"b"]}"#, options).await?;
    // The backup has to have all of these, and may have later ones.
    let acknowledged = stage.load.seen().acknowledged;
    let folder = tempfile::tempdir().map_err(DrillError::io("the backup directory"))?;
    let file = folder.path().join("backup.tar").display().to_string();
    let told = stage.program.run(&["backup", "--to", &file, "--container", container, "--json"]).await?;
    let at = serde_json::from_str::<Value>(&told).ok().and_then(|told| told["timestamp"].as_str()?.parse().ok());
    let at: u64 = at.ok_or_else(|| DrillError::Program { line: "phoenixmldb-cluster backup".into(), why: told })?;
    (stage.tell)("the container is backed up");
    let replica = format!("{container}-restored");
    stage.undo_later(Undo::Container(replica.clone()));
    stage.program.run(&["restore", "--from", &file, "--container", container, "--as", &replica]).await?;
    let differs = |why: String| Err(DrillError::Differs(why));
    match lost(client, &replica, &acknowledged).await {
        Ok(0) => {}
        Ok(lost) => return differs(format!("acknowledged writes from before the backup are missing: {lost}")),
        Err(why) => return differs(why),
    }
    let (original, restored) = (list(client, container, Some(at)).await?, list(client, &replica, None).await?);
    if original.len() != restored.len() {
        return differs(format!("its document count is {} instead of {}", restored.len(), original.len()));
    }
    for (one, other) in original.iter().zip(&restored) {
        if one.name != other.name || read(client, one, Some(at)).await? != read(client, other, None).await? {
            return differs(format!("document {}", one.name));
        }
    }
    let noun = if restored.len() == 1 { "document" } else { "documents" };
    (stage.tell)(&format!("{} {noun} restored and verified", restored.len()));
    Ok(())
}

/// All documents of a container. A drill has fewer than a page.
async fn list(client: &Client, container: &str, at_timestamp: Option<u64>) -> Result<Vec<DocumentInfo>, DrillError> {
    let options = ListOptions { at_timestamp, consistency: Consistency::Strong, ..ListOptions::default() };
    Ok(client.list_documents_with(container, options).await?.documents)
}

type Content = (Vec<u8>, BTreeMap<String, String>);

async fn read(client: &Client, document: &DocumentInfo, at_timestamp: Option<u64>) -> Result<Content, DrillError> {
    let options = ReadOptions { at_timestamp, consistency: Consistency::Strong, ..ReadOptions::default() };
    let found = client.get_document_with(&document.container, &document.name, options).await?;
    Ok((found.content.to_vec(), found.metadata.unwrap_or_default().values))
}
