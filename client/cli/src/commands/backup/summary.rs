//! Tells the user about a finished backup.

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Out, complain, document};
use bytesize::ByteSize;
use phoenixmldb_backup::storage::is_dash;
use phoenixmldb_backup::take::{Taken, Written};
use phoenixmldb_backup::volume::folder_of;
use phoenixmldb_status::format::plural;
use serde_json::json;
use std::time::Duration;

pub(super) fn tell(out: &Out, taken: Taken, took: Duration) -> Result<Exit, CliError> {
    let Taken { path, written: Written { manifest, file_bytes, .. }, expired, failure } = taken;
    let failure = failure.map(CliError::from);
    let file_bytes = file_bytes + manifest.volume_bytes();
    let timestamp = manifest.source.timestamp;
    if out.json() {
        let mut value = json!({
            "file": path.display().to_string(),
            "timestamp": timestamp.to_string(),
            "time": manifest.source.time,
            "containers": manifest.containers.len(),
            "documents": manifest.documents(),
            "bytes": manifest.bytes(),
            "fileBytes": file_bytes,
        });
        if !manifest.volumes.is_empty() {
            value["volumes"] = manifest.volumes.len().into();
        }
        if let Some(expired) = expired {
            value["incremental"] = manifest.since.is_some().into();
            value["expired"] = expired.into();
        }
        if is_dash(&path) {
            complain(&format!("{}\n", document("Backup", &value)?));
        } else {
            out.value("Backup", &value)?;
        }
        return failure.map_or(Ok(Exit::Ok), Err);
    }
    let summary = format!(
        "{} in {} backed up, {} in {} ms; file size {}; timestamp {timestamp}",
        plural(manifest.documents() as usize, "document"),
        plural(manifest.containers.len(), "container"),
        ByteSize(manifest.bytes()),
        took.as_millis(),
        ByteSize(file_bytes),
    );
    if is_dash(&path) {
        out.note(&summary);
    } else {
        out.line(&summary)?;
    }
    if !manifest.volumes.is_empty() {
        out.note(&format!(
            "the documents are in {}, in {}",
            plural(manifest.volumes.len(), "volume"),
            folder_of(&path).display()
        ));
    }
    if let Some(expired) = expired {
        let kind = if manifest.since.is_some() { "incremental" } else { "full" };
        let deleted =
            if expired > 0 { format!("; {} deleted", plural(expired, "expired backup")) } else { String::new() };
        out.line(&format!("{kind} backup {}{deleted}", path.display()))?;
    }
    failure.map_or(Ok(Exit::Ok), Err)
}
