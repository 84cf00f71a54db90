//! `backup ls` and `backup verify`: look at archives, without a cluster.

use crate::commands::container::add_settings;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Out, shown};
use crate::table::table;
use bytesize::ByteSize;
use phoenixmldb_backup::job::{rules, settings_of};
use phoenixmldb_backup::repository::Record;
use phoenixmldb_backup::storage::{Inventory, ListedBackup, Origin, RepositoryCheck, Storage, UnusableFile};
use phoenixmldb_backup::tasks::Context;
use phoenixmldb_backup::{Archive, Input, restore};
use phoenixmldb_client::Client;
use phoenixmldb_status::format::plural;
use serde_json::{Value, json};
use std::path::Path;

fn record_of(archive: &Archive<Input>) -> Record {
    Record::of(archive.manifest(), archive.sha256())
}

/// Says whether an archive, or a backup of a repository, is whole.
pub(super) fn verify(out: &Out, storage: &Storage, file: &Path, origin: &Origin) -> Result<Exit, CliError> {
    let archive = origin.open(out, storage, file)?;
    storage.read_whole(&archive)?;
    tell_intact(out, file, &archive)
}

/// As [`verify`], with the nodes reading the volumes.
pub(super) async fn verify_via_nodes(
    out: &Out,
    client: &Client,
    storage: &Storage,
    file: &Path,
    origin: &Origin,
) -> Result<Exit, CliError> {
    let archive = origin.open(out, storage, file)?;
    restore::verify(Context { client, storage, observer: out }, &archive).await?;
    tell_intact(out, file, &archive)
}

fn tell_intact(out: &Out, file: &Path, archive: &Archive<Input>) -> Result<Exit, CliError> {
    let record = record_of(archive);
    if out.json() {
        out.value("BackupCheck", &summary(file, &record))?;
    } else {
        let documents = plural(record.documents() as usize, "document");
        let containers = plural(record.containers.len(), "container");
        out.line(&format!("{} is intact: {documents} in {containers}", file.display()))?;
    }
    Ok(Exit::Ok)
}

/// Compares every archive of a repository with its record, which needs no key.
pub(super) fn verify_all(out: &Out, storage: &Storage, folder: &Path, origin: &Origin) -> Result<Exit, CliError> {
    let RepositoryCheck { backups, problems } = storage.check_repository(folder, origin)?;
    if out.json() {
        let value = json!({ "repository": folder.display().to_string(), "backups": backups, "problems": problems });
        out.value("RepositoryCheck", &value)?;
    } else if problems.is_empty() {
        out.line(&format!("{} is intact: {}", folder.display(), plural(backups, "backup")))?;
    } else {
        problems.iter().try_for_each(|problem| out.line(problem))?;
    }
    if problems.is_empty() {
        return Ok(Exit::Ok);
    }
    let next = "take a backup with --full; backups that depend on a damaged one cannot be restored";
    Err(CliError::new(Exit::Failed, format!("the repository has {}", plural(problems.len(), "problem"))).next(next))
}

/// Lists the containers of an archive, or the archives of a directory or a prefix.
pub(super) fn list(out: &Out, storage: &Storage, path: &Path) -> Result<Exit, CliError> {
    match storage.inventory(path)? {
        Some(inventory) => list_folder(out, path, inventory),
        None => list_containers(out, path, &storage.open(path)?),
    }
}

fn summary(file: &Path, record: &Record) -> Value {
    json!({
        "file": file.display().to_string(),
        "timestamp": record.timestamp.to_string(),
        "time": record.time,
        "cluster": record.cluster_id,
        "incarnation": record.incarnation,
        "release": record.release,
        "containers": record.containers.len(),
        "documents": record.documents(),
        "bytes": record.bytes(),
        "hasSecrets": record.has_secrets,
        "incremental": record.base_time.is_some(),
        "baseTime": record.base_time,
    })
}

fn list_containers(out: &Out, file: &Path, archive: &Archive<Input>) -> Result<Exit, CliError> {
    let manifest = archive.manifest();
    if out.json() {
        let container = |container: &phoenixmldb_backup::Container| {
            let mut value = json!({ "name": container.name, "documents": container.documents, "bytes": container.bytes, "stripWhitespace": container.strip_whitespace, "shardKeyPath": container.shard_key_path, "indexes": container.indexes });
            add_settings(&mut value, settings_of(container));
            rules::change_of(container.rules.clone()).rules.unwrap_or_default().add_to(&mut value);
            value
        };
        let mut value = summary(file, &record_of(archive));
        value["containers"] = manifest.containers.iter().map(container).collect();
        out.value("BackupContents", &value)?;
        return Ok(Exit::Ok);
    }
    out.note(&format!("snapshot of cluster {} at {}", manifest.source.cluster_id, manifest.source.time));
    if let Some(since) = &manifest.since {
        out.note(&format!("incremental backup, based on the backup of {}", since.time));
    }
    let mut rows = vec![["CONTAINER", "DOCUMENTS", "BYTES"].map(str::to_owned).to_vec()];
    rows.extend(manifest.containers.iter().map(|container| {
        vec![container.name.to_string(), container.documents.to_string(), container.bytes.to_string()]
    }));
    out.text(&table(&rows))?;
    Ok(Exit::Ok)
}

fn list_folder(out: &Out, folder: &Path, inventory: Inventory) -> Result<Exit, CliError> {
    let Inventory { found, refused } = inventory;
    if out.json() {
        let mut values: Vec<Value> =
            found.iter().map(|backup| summary(&folder.join(&backup.name), &backup.record)).collect();
        values.extend(refused.iter().map(
            |UnusableFile { name, why }| json!({ "file": folder.join(name).display().to_string(), "refused": why }),
        ));
        out.value("BackupList", &values)?;
        return Ok(Exit::Ok);
    }
    let header = ["FILE", "TIME", "CLUSTER", "CONTAINERS", "DOCUMENTS", "SIZE", "KIND", "BASE"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    rows.extend(found.into_iter().map(|ListedBackup { name, bytes, record }| {
        let counts = [record.containers.len() as u64, record.documents()].map(|count| count.to_string());
        let [containers, documents] = counts;
        let (kind, base) = record.base_time.map_or(("full", "-".to_owned()), |time| ("incremental", time));
        let size = ByteSize(bytes).to_string();
        vec![name, record.time, record.cluster_id, containers, documents, size, kind.to_owned(), base]
    }));
    out.text(&table(&rows))?;
    refused.iter().for_each(|UnusableFile { name, why }| out.note(&format!("{}: {why}", shown(name))));
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incremental_backup_shows_the_time_of_its_base() {
        let [full, changes] = ["format-1.tar", "format-1-changes.tar"].map(|name| {
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../backup/golden").join(name);
            let archive = Archive::open(Input::new(fs_err::File::open(&file).unwrap())).unwrap();
            summary(&file, &record_of(&archive))
        });
        assert_eq!((&full["incremental"], &full["baseTime"]), (&json!(false), &Value::Null));
        assert_eq!((&changes["incremental"], &changes["baseTime"]), (&json!(true), &full["time"]));
    }
}
