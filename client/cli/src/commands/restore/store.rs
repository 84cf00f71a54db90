//! Creates the containers of a backup, and stores their documents.

use super::targets::{Target, options};
use crate::commands::backup::calls::Calls;
use crate::commands::backup::progress::Progress;
use crate::commands::backup::refused;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_backup::{Archive, Document};
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::ContainerName;
use serde_json::json;
use std::io::{Read, Seek};
use std::time::Duration;

/// Most documents that are named when the cluster refuses them, in documents: the rest is only counted.
const NAMED_MAX: usize = 20;

/// What became of the documents.
#[derive(Default)]
pub(super) struct Done {
    containers: usize,
    documents: u64,
    bytes: u64,
    /// Documents that were there already.
    there: u64,
    refused: u64,
    /// The first refused ones, with the reason.
    named: Vec<(String, String)>,
}

enum Stored {
    Now(u64),
    Before,
    Refused { what: String, why: String },
}

/// Stores everything. Error: the cluster takes no documents at all any more.
pub(super) async fn run<R: Read + Seek>(
    client: &Client,
    archive: &mut Archive<R>,
    targets: &[Target],
    progress: &mut Progress<'_>,
) -> Result<Done, CliError> {
    let mut done = Done::default();
    for target in targets {
        let options = options(&archive.manifest().containers[target.place]);
        client.create_container(target.name.as_str(), options, true).await?;
        done.containers += 1;
        let mut calls = Calls::new();
        for document in archive.documents(target.place) {
            let document = document.map_err(refused)?;
            let bytes = document.content.len() as u64;
            progress.add(bytes);
            while !calls.has_room(bytes) {
                if let Some(stored) = calls.next().await {
                    done.add(stored?);
                }
            }
            calls.add(bytes, store(client, &target.name, document, target.exists));
        }
        while let Some(stored) = calls.next().await {
            done.add(stored?);
        }
    }
    Ok(done)
}

/// Stores a document unless there is one of its name. In a container that existed before, that one is known to be
/// equal.
async fn store(
    client: &Client,
    container: &ContainerName,
    document: Document,
    may_be_there: bool,
) -> Result<Stored, CliError> {
    let (bytes, name) = (document.content.len() as u64, document.name);
    let options = PutOptions { no_overwrite: true, metadata: Some(document.metadata), ..PutOptions::default() };
    match client.put_document_with(container.as_str(), name.as_str(), document.content, options).await {
        Ok(_) => Ok(Stored::Now(bytes)),
        Err(error) if may_be_there && error.code() == Some(Code::DocumentExists) => Ok(Stored::Before),
        Err(ClientError::Refused { error, .. }) if error.code.concerns_one_document() => {
            Ok(Stored::Refused { what: format!("{container}/{name}"), why: error.message })
        }
        Err(error) => Err(error.into()),
    }
}

impl Done {
    fn add(&mut self, stored: Stored) {
        match stored {
            Stored::Now(bytes) => (self.documents, self.bytes) = (self.documents + 1, self.bytes + bytes),
            Stored::Before => self.there += 1,
            Stored::Refused { what, why } => {
                self.refused += 1;
                if self.named.len() < NAMED_MAX {
                    self.named.push((what, why));
                }
            }
        }
    }

    pub(super) fn tell(self, out: &Out, took: Duration) -> Result<Exit, CliError> {
        let Self { containers, documents, bytes, there, refused, named } = self;
        if out.json() {
            let named: Vec<_> = named.iter().map(|(what, why)| json!({ "what": what, "why": why })).collect();
            out.value(
                "Restore",
                &json!({ "containers": containers, "documents": documents, "bytes": bytes, "there": there, "refused": refused, "named": named }),
            )?;
        } else {
            named.iter().for_each(|(what, why)| out.note(&format!("rejected: {what}: {why}")));
            let before = if there > 0 { format!("; {there} already present") } else { String::new() };
            let lost = if refused > 0 { format!("; {refused} rejected") } else { String::new() };
            let (size, ms) = (bytesize::ByteSize(bytes), took.as_millis());
            let (documents, containers) = (plural(documents as usize, "document"), plural(containers, "container"));
            out.line(&format!("{documents} in {containers} restored, {size} in {ms} ms{before}{lost}"))?;
        }
        Ok(if refused == 0 { Exit::Ok } else { Exit::Partial })
    }
}
