//! Stores the documents of a backup in containers that exist.

use super::targets::Target;
use crate::commands::backup::calls::Calls;
use crate::commands::backup::progress::Progress;
use crate::commands::backup::refused;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_backup::{Archive, Container, Entry};
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use serde_json::json;
use std::io::{self, Read, Seek};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};

/// Most documents that are named when the cluster refuses them, in documents: the rest is only counted.
const NAMED_MAX: usize = 20;

/// What became of the documents.
#[derive(Default)]
pub(crate) struct Done {
    pub(crate) containers: usize,
    pub(crate) documents: u64,
    pub(crate) bytes: u64,
    /// Documents that were there already.
    pub(crate) there: u64,
    pub(crate) refused: u64,
    /// The first refused ones, with the reason.
    pub(crate) named: Vec<(String, String)>,
}

enum Stored {
    Now(u64),
    Before,
    Refused { what: String, why: String },
}

/// Lets a request read from an archive. The reads are local and short, so they may block.
struct Blocking<R>(R);

impl<R: Read + Unpin> AsyncRead for Blocking<R> {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = self.get_mut().0.read(buffer.initialize_unfilled());
        Poll::Ready(read.map(|bytes| buffer.advance(bytes)))
    }
}

impl Done {
    /// Stores the documents of the target that `accepts` selects, without replacing any. The container has to exist.
    /// Errors: the archive is damaged; the cluster accepts no documents at all any more.
    pub(crate) async fn store<R: Read + Seek>(
        &mut self,
        client: &Client,
        archive: &Archive<R>,
        target: &Target,
        mut accepts: impl FnMut(&Container, &Entry<R>) -> bool,
        progress: &mut Progress<'_>,
    ) -> Result<(), CliError> {
        let container = &archive.manifest().containers[target.place];
        self.containers += 1;
        let mut calls = Calls::new();
        for entry in archive.documents(target.place) {
            let entry = entry.map_err(refused)?;
            if !accepts(container, &entry) {
                // Lets an interruption be noticed.
                tokio::task::yield_now().await;
                continue;
            }
            let bytes = entry.content.bytes();
            progress.add(bytes);
            while !calls.has_room(bytes) {
                if let Some(stored) = calls.next().await {
                    self.add(stored?);
                }
            }
            calls.add(bytes, store(client, target, entry));
        }
        while let Some(stored) = calls.next().await {
            self.add(stored?);
        }
        Ok(())
    }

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

/// Stores a document unless there is one of its name, which is expected only in a container that existed before.
async fn store<R: Read + Seek>(client: &Client, target: &Target, entry: Entry<R>) -> Result<Stored, CliError> {
    let Entry { name, metadata, content, .. } = entry;
    let container = target.name.as_str();
    let bytes = content.bytes();
    let options = PutOptions { no_overwrite: true, metadata: Some(metadata), ..PutOptions::default() };
    // A node accepts only a few streams at a time, so one message is preferred.
    let stored = if bytes <= DOCUMENT_BYTES_MAX as u64 {
        let text = content.into_text().map_err(|error| CliError::io(&error))?;
        Box::pin(client.restore_document(container, name.as_str(), text, options)).await
    } else {
        let open = || content.reader().map(Blocking);
        Box::pin(client.restore_document_from(container, name.as_str(), open, options)).await
    };
    match stored {
        Ok(_) => Ok(Stored::Now(bytes)),
        Err(error) if target.exists && error.code() == Some(Code::DocumentExists) => Ok(Stored::Before),
        Err(ClientError::Refused { error, .. }) if error.code.concerns_one_document() => {
            Ok(Stored::Refused { what: format!("{container}/{name}"), why: error.message })
        }
        Err(error) => Err(error.into()),
    }
}
