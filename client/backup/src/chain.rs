//! Joins a full backup and any number of incremental ones, each based on the one before.
//!
//! Reading needs a decoder and an open file for every archive. Runs of incremental backups are therefore merged into
//! temporary archives, and runs of those again, so that the number grows with the logarithm of the chain's length.

use crate::content::{Content, Entry};
use crate::document::Document;
use crate::error::BackupError;
use crate::input::Input;
use crate::limits::{CHUNK_BYTES, MERGED_ARCHIVES_MAX};
use crate::read::Archive;
use crate::write::Writer;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

pub struct Chain {
    full: Archive<Input>,
    /// Oldest first, each with the number of merges that have led to it.
    increments: Vec<(u32, Archive<Input>)>,
    scratch_folder: PathBuf,
}

impl Chain {
    /// Merged archives are unnamed files in `scratch_folder`.
    #[must_use]
    pub fn new(full: Archive<Input>, scratch_folder: &Path) -> Self {
        Self { full, increments: Vec::new(), scratch_folder: scratch_folder.to_owned() }
    }

    pub fn push(&mut self, increment: Archive<Input>) -> Result<(), BackupError> {
        self.increments.push((0, increment));
        while let Some(first) = self.increments.len().checked_sub(MERGED_ARCHIVES_MAX)
            && let Some(&(merges, _)) = self.increments.last()
            && self.increments[first].0 == merges
        {
            let mut run = self.increments.drain(first..).map(|(_, archive)| archive);
            let oldest = run.next().expect("a run is not empty");
            let stacked = run.try_fold(oldest, |older, newer| newer.on(older))?;
            drop(run);
            self.increments.push((merges + 1, merge(&stacked, &self.scratch_folder)?));
        }
        Ok(())
    }

    /// The backup that was pushed last, with all of its documents. Error: one is not the base of the next.
    pub fn finish(self) -> Result<Archive<Input>, BackupError> {
        self.increments.into_iter().try_fold(self.full, |older, (_, newer)| newer.on(older))
    }
}

/// Rewrites an archive with one layer for each container.
fn merge(stacked: &Archive<Input>, scratch_folder: &Path) -> Result<Archive<Input>, BackupError> {
    let located = |error: io::Error| {
        let why = format!("failed to create a temporary file in {}: {error}", scratch_folder.display());
        io::Error::new(error.kind(), why)
    };
    let manifest = stacked.manifest().clone();
    let file = tempfile::tempfile_in(scratch_folder).map_err(located)?;
    let mut writer = Writer::new(file, 0)
        .with_scratch_folder(scratch_folder)
        .with_configuration(manifest.configuration)
        .with_secrets(manifest.secrets);
    for (place, container) in manifest.containers.iter().enumerate() {
        writer.begin(container.clone())?;
        for entry in stacked.changes(place) {
            copy(entry?, &mut writer)?;
        }
        writer.begin_history(container)?;
        for entry in stacked.history(place) {
            copy(entry?, &mut writer)?;
        }
    }
    let (file, _) = writer.finish(manifest.source, manifest.since, manifest.containers)?;
    Ok(Archive::open(Input::new(file))?.standing_for(stacked))
}

fn copy(mut entry: Entry<Input>, writer: &mut Writer<impl Write>) -> Result<(), BackupError> {
    if !matches!(entry.content, Content::Large(_)) {
        return writer.add(&entry.load()?);
    }
    let content = std::mem::replace(&mut entry.content, Content::Text(String::new()));
    let head: Document = entry.load()?;
    let is_binary = head.media_type.is_some();
    let mut document = writer.add_streamed(head)?;
    let mut reader = content.reader()?;
    let mut chunk = Vec::new();
    while reader.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
        let used = if is_binary {
            document.append_binary(&chunk)?;
            chunk.len()
        } else {
            // A chunk may end within a character. The content was validated when its entry was read.
            let text = chunk.utf8_chunks().next().map_or("", |text| text.valid());
            document.append(text)?;
            text.len()
        };
        chunk.drain(..used);
    }
    if chunk.is_empty() { document.finish() } else { Err(BackupError::damaged("a document", "it is not valid UTF-8")) }
}
