//! Saves the commits that a former primary has and the promoted cluster lacks.

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_client::changes::{WatchOptions, WatchStart};
use phoenixmldb_client::v1::ChangeKind;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_import::Export;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

#[derive(Default, serde::Serialize)]
pub(super) struct Saved {
    pub(super) documents: usize,
    pub(super) deletions: usize,
}

/// Exports the documents written after `common` to `documents/CONTAINER`, and lists those deleted since in `deleted.json`.
pub(super) async fn divergent_writes(
    out: &Out,
    client: &Client,
    common: u64,
    folder: &Path,
) -> Result<Saved, CliError> {
    let mut saved = Saved::default();
    let mut deleted = BTreeMap::new();
    for container in client.list_containers(false).await? {
        let export = Export {
            container: container.name.clone(),
            folder: folder.join("documents").join(&container.name),
            prefix: String::new(),
            stale: true,
            at: None,
            since: Some(common),
        };
        let exported = export.run(out, client).await?;
        if let Some(refusal) = exported.refused.first() {
            let why = format!("{}/{} was not saved: {}", container.name, refusal.what, refusal.why);
            return Err(CliError::new(Exit::Partial, why).next("repeat the command with another directory"));
        }
        saved.documents += exported.documents as usize;
        match deleted_since(client, &container.name, common).await {
            Ok(names) if names.is_empty() => {}
            Ok(names) => {
                saved.deletions += names.len();
                deleted.insert(container.name, names);
            }
            Err(error) if error.code() == Some(Code::TimestampTooOld) => {
                out.note(&format!("the deletions in {} are no longer known, and are not listed", container.name));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let write = || {
        std::fs::create_dir_all(folder)?;
        let mut file = std::fs::File::create_new(folder.join("deleted.json"))?;
        writeln!(file, "{:#}", json!(deleted))?;
        file.sync_all()
    };
    write().map(|()| saved).map_err(|error| CliError::io(&error).next("repeat the command with a new directory"))
}

/// The documents whose last change after `common` is a deletion.
async fn deleted_since(client: &Client, container: &str, common: u64) -> Result<BTreeSet<String>, ClientError> {
    let options =
        WatchOptions { start: WatchStart::Since(common), wait: Some(Duration::ZERO), ..WatchOptions::default() };
    let mut feed = client.watch(container, options).await?;
    let mut names = BTreeSet::new();
    loop {
        let page = feed.next_page().await?;
        for change in page.events.into_iter().filter_map(|event| event.change) {
            if change.kind() == ChangeKind::Delete {
                names.insert(change.name)
            } else {
                names.remove(&change.name)
            };
        }
        if !page.more {
            return Ok(names);
        }
    }
}
