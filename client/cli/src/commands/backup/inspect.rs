//! `backup ls` and `backup verify`: look at archives, without a cluster.

use super::containers::settings_of;
use super::new_file::PARTIAL;
use super::{open, open_on, refused};
use crate::commands::container::add_settings;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use crate::table::table;
use bytesize::ByteSize;
use phoenixmldb_backup::{Archive, Manifest};
use phoenixmldb_status::format::plural;
use serde_json::{Value, json};
use std::path::Path;

/// Opens an archive, and reads every byte of it. Error: something is missing or damaged.
pub(crate) fn open_whole(file: &Path, base: Option<&Path>) -> Result<Archive<fs_err::File>, CliError> {
    let archive = open_on(file, base)?;
    archive.complete().map_err(refused)?;
    for document in archive.all_documents() {
        document.map_err(refused)?;
    }
    Ok(archive)
}

/// Says whether an archive is whole.
pub(super) fn verify(out: &Out, file: &Path, base: Option<&Path>) -> Result<Exit, CliError> {
    let archive = open_whole(file, base)?;
    let manifest = archive.manifest();
    if out.json() {
        out.value("BackupCheck", &summary(file, manifest))?;
    } else {
        let documents = plural(manifest.documents() as usize, "document");
        let containers = plural(manifest.containers.len(), "container");
        out.line(&format!("{} is intact: {documents} in {containers}", file.display()))?;
    }
    Ok(Exit::Ok)
}

/// Lists the containers of an archive, or the archives of a folder.
pub(super) fn list(out: &Out, path: &Path) -> Result<Exit, CliError> {
    if path.is_dir() { list_folder(out, path) } else { list_containers(out, path, open(path)?.manifest()) }
}

fn summary(file: &Path, manifest: &Manifest) -> Value {
    let source = &manifest.source;
    json!({
        "file": file.display().to_string(),
        "timestamp": source.timestamp.to_string(),
        "time": source.time,
        "cluster": source.cluster_id,
        "incarnation": source.incarnation,
        "release": source.release,
        "containers": manifest.containers.len(),
        "documents": manifest.documents(),
        "bytes": manifest.bytes(),
        "hasSecrets": manifest.secrets.is_some(),
        "incremental": manifest.since.is_some(),
        "baseTime": manifest.since.as_ref().map(|since| &since.time),
    })
}

fn list_containers(out: &Out, file: &Path, manifest: &Manifest) -> Result<Exit, CliError> {
    if out.json() {
        let container = |container: &phoenixmldb_backup::Container| {
            let mut value = json!({ "name": container.name, "documents": container.documents, "bytes": container.bytes, "stripWhitespace": container.strip_whitespace, "shardKeyPath": container.shard_key_path, "indexes": container.indexes });
            add_settings(&mut value, settings_of(container));
            value
        };
        let mut value = summary(file, manifest);
        value["containers"] = manifest.containers.iter().map(container).collect();
        out.value("BackupContents", &value)?;
        return Ok(Exit::Ok);
    }
    out.note(&format!("snapshot of cluster {} at {}", manifest.source.cluster_id, manifest.source.time));
    if let Some(since) = &manifest.since {
        out.note(&format!("incremental backup, based on the full backup of {}", since.time));
    }
    let mut rows = vec![["CONTAINER", "DOCUMENTS", "BYTES"].map(str::to_owned).to_vec()];
    rows.extend(manifest.containers.iter().map(|container| {
        vec![container.name.to_string(), container.documents.to_string(), container.bytes.to_string()]
    }));
    out.text(&table(&rows))?;
    Ok(Exit::Ok)
}

/// Archives are sorted by the time that they show. Files that are no archives are left out, unless they end in `.tar`
/// or `.partial`.
fn list_folder(out: &Out, folder: &Path) -> Result<Exit, CliError> {
    let io = |error| CliError::io(&error);
    let (mut found, mut refused) = (Vec::new(), Vec::new());
    for entry in fs_err::read_dir(folder).map_err(io)? {
        let path = entry.map_err(io)?.path();
        if !path.is_file() {
            continue;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.ends_with(PARTIAL) {
            refused.push((name, "unfinished; delete it unless a command is still writing it".to_owned()));
            continue;
        }
        let read = fs_err::File::open(&path).map_err(Into::into).and_then(Archive::open);
        match read {
            Ok(archive) => {
                let bytes = fs_err::metadata(&path).map_err(io)?.len();
                found.push((archive.manifest().source.timestamp, name, path, archive.manifest().clone(), bytes));
            }
            Err(error) if name.ends_with(".tar") => refused.push((name, error.to_string())),
            Err(_) => {}
        }
    }
    found.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
    refused.sort();
    if out.json() {
        let mut values: Vec<Value> = found.iter().map(|(_, _, path, manifest, _)| summary(path, manifest)).collect();
        values.extend(
            refused
                .iter()
                .map(|(name, why)| json!({ "file": folder.join(name).display().to_string(), "refused": why })),
        );
        out.value("BackupList", &values)?;
        return Ok(Exit::Ok);
    }
    let header = ["FILE", "TIME", "CLUSTER", "CONTAINERS", "DOCUMENTS", "SIZE", "KIND", "BASE"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    rows.extend(found.into_iter().map(|(_, name, _, manifest, bytes)| {
        let (containers, documents) = (manifest.containers.len().to_string(), manifest.documents().to_string());
        let (kind, base) = manifest.since.map_or(("full", "-".to_owned()), |since| ("incremental", since.time));
        let size = ByteSize(bytes).to_string();
        vec![name, manifest.source.time, manifest.source.cluster_id, containers, documents, size, kind.to_owned(), base]
    }));
    out.text(&table(&rows))?;
    refused.iter().for_each(|(name, why)| out.note(&format!("{name}: {why}")));
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incremental_backup_shows_the_time_of_its_base() {
        let [full, changes] = ["format-1.tar", "format-1-changes.tar"].map(|name| {
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../backup/golden").join(name);
            let archive = open(&file).unwrap();
            summary(&file, archive.manifest())
        });
        assert_eq!((&full["incremental"], &full["baseTime"]), (&json!(false), &Value::Null));
        assert_eq!((&changes["incremental"], &changes["baseTime"]), (&json!(true), &full["time"]));
    }
}
