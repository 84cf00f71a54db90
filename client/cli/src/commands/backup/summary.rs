//! Tells the cluster and the user about a finished backup.

use super::What;
use super::overwrite::unfinished_restores;
use super::pipes::is_dash;
use super::take::{Taken, Written};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Out, complain, document};
use bytesize::ByteSize;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::LastBackup;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::Timestamp;
use serde_json::json;
use std::time::Duration;

/// Records a backup of all containers in the cluster, whose monitoring knows the age of the last one.
pub(super) async fn record(out: &Out, client: &Client, what: &What, written: &Written) {
    let Written { manifest, cluster, .. } = written;
    if let Some(containers) = unfinished_restores(cluster) {
        complain(&format!(
            "warning: the restore of {containers} is unfinished, so this backup may lack documents; keep the earlier \
             backups\n"
        ));
    } else if what.containers.is_empty() && !what.stale {
        let backup = LastBackup {
            at_ms: Timestamp(manifest.source.timestamp).ms(),
            documents: manifest.documents(),
            bytes: manifest.bytes(),
        };
        // The backup is whole, whatever the cluster says. An older release does not know the call.
        if let Err(error) = client.record_backup(backup).await {
            out.note(&format!("the backup could not be recorded in the cluster: {error}"));
        }
    }
}

pub(super) fn tell(out: &Out, taken: Taken, took: Duration) -> Result<Exit, CliError> {
    let Taken { path, written: Written { manifest, file_bytes, .. }, expired, failure } = taken;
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
    if let Some(expired) = expired {
        let kind = if manifest.since.is_some() { "incremental" } else { "full" };
        let deleted =
            if expired > 0 { format!("; {} deleted", plural(expired, "expired backup")) } else { String::new() };
        out.line(&format!("{kind} backup {}{deleted}", path.display()))?;
    }
    failure.map_or(Ok(Exit::Ok), Err)
}
