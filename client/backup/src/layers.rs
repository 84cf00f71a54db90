//! Reads the documents of a container from all of its layers, in the order of their names, and likewise its history.

use crate::content::Entry;
use crate::error::BackupError;
use crate::files::Section;
use crate::manifest::{MANIFEST, Part};
use crate::part::PartReader;
use phoenixmldb_types::DocumentName;
use std::io::{Read, Seek};

/// A file of documents, and where an archive has it.
#[derive(Debug)]
pub(crate) struct Stored<R> {
    pub(crate) part: Part,
    pub(crate) file: Section<R>,
    /// Its number, in an archive that holds the layers of several volumes.
    pub(crate) volume: usize,
}

impl<R> Clone for Stored<R> {
    fn clone(&self) -> Self {
        Self { part: self.part.clone(), file: self.file.clone(), volume: self.volume }
    }
}

/// The layers of a container, the oldest one first.
pub(crate) type Layers<R> = Vec<Vec<Stored<R>>>;

/// The documents of one container. The iterator ends after the first error.
pub struct Documents<R> {
    layers: Vec<Layer<R>>,
    /// How many there have to be, if that is known.
    expected: Option<u64>,
    /// Deletions are returned too.
    has_deletions: bool,
    read: u64,
    is_over: bool,
}

struct Layer<R> {
    volume: usize,
    files: std::vec::IntoIter<Stored<R>>,
    open: Option<PartReader<R>>,
    next: Option<Entry<R>>,
    last: Option<(DocumentName, u64)>,
    /// A name may have several lines, with ascending versions.
    is_history: bool,
}

impl<R: Read + Seek> Layer<R> {
    fn new(files: Vec<Stored<R>>, is_history: bool) -> Self {
        let volume = files.first().map_or(0, |first| first.volume);
        Self { volume, files: files.into_iter(), open: None, next: None, last: None, is_history }
    }

    /// Makes `next` the next document of the layer, unless it is set, or the layer is over.
    fn fill(&mut self) -> Result<(), BackupError> {
        while self.next.is_none() {
            let Some(open) = &mut self.open else {
                let Some(Stored { part, file, .. }) = self.files.next() else { return Ok(()) };
                self.open = Some(PartReader::open(part, file)?);
                continue;
            };
            let Some(document) = open.next_entry()? else {
                self.open = None;
                continue;
            };
            let line = (document.name.clone(), if self.is_history { document.version } else { 0 });
            if self.last.as_ref().is_some_and(|last| *last >= line) {
                let why = format!("document {} is duplicated or out of order", document.name);
                return Err(BackupError::foreign(&open.part.file, why));
            }
            self.last = Some(line);
            self.next = Some(document);
        }
        Ok(())
    }
}

impl<R: Read + Seek> Documents<R> {
    pub(crate) fn new(layers: Layers<R>, expected: Option<u64>) -> Self {
        Self {
            layers: layers.into_iter().map(|files| Layer::new(files, false)).collect(),
            expected,
            has_deletions: false,
            read: 0,
            is_over: false,
        }
    }

    pub(crate) fn with_deletions(layers: Layers<R>) -> Self {
        Self { has_deletions: true, ..Self::new(layers, None) }
    }

    fn read(&mut self) -> Result<Option<Entry<R>>, BackupError> {
        loop {
            for layer in &mut self.layers {
                layer.fill()?;
            }
            let waiting = self.layers.iter().filter_map(|layer| layer.next.as_ref());
            let Some(name) = waiting.map(|document| &document.name).min().cloned() else { break };
            // All layers go past the name, and the last one of them has what holds. A document whose shard key has changed is
            // deleted in one volume, and present in another.
            let mut latest = None;
            for layers in self.layers.chunk_by_mut(|one, next| one.volume == next.volume) {
                let same = layers.iter_mut().filter_map(|layer| layer.next.take_if(|next| next.name == name));
                latest = same.last().filter(|document| self.has_deletions || !document.deleted).or(latest);
            }
            if let Some(document) = latest {
                self.read += 1;
                return Ok(Some(document));
            }
        }
        match self.expected.filter(|expected| *expected != self.read) {
            Some(expected) => {
                let why = format!("a container has a document count of {}, expected {expected}", self.read);
                Err(BackupError::foreign(MANIFEST, why))
            }
            None => Ok(None),
        }
    }
}

impl<R: Read + Seek> Iterator for Documents<R> {
    type Item = Result<Entry<R>, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let read = self.read().transpose();
        self.is_over = !matches!(read, Some(Ok(_)));
        read
    }
}

/// The history of one container, by name and then oldest first. The iterator ends after the first error.
pub struct PastVersions<R> {
    layers: Vec<Layer<R>>,
    /// The name that is being read, and the deletion before which its history was purged.
    purged: Option<(DocumentName, u64)>,
}

impl<R: Read + Seek> PastVersions<R> {
    pub(crate) fn new(layers: Layers<R>) -> Self {
        Self { layers: layers.into_iter().map(|files| Layer::new(files, true)).collect(), purged: None }
    }

    fn read(&mut self) -> Result<Option<Entry<R>>, BackupError> {
        loop {
            self.layers.iter_mut().try_for_each(Layer::fill)?;
            let waiting = self.layers.iter().filter_map(|layer| layer.next.as_ref());
            let Some(first) = waiting.clone().min_by(|a, b| (&a.name, a.version).cmp(&(&b.name, b.version))) else {
                return Ok(None);
            };
            let (name, version) = (first.name.clone(), first.version);
            if self.purged.as_ref().is_none_or(|(known, _)| *known != name) {
                let marks = waiting.filter(|line| line.name == name && line.deleted);
                self.purged = Some((name.clone(), marks.map(|line| line.version).max().unwrap_or(0)));
            }
            let mut latest = None;
            for layer in &mut self.layers {
                latest = layer.next.take_if(|next| next.name == name && next.version == version).or(latest);
            }
            if self.purged.as_ref().is_some_and(|(_, before)| version >= *before) {
                return Ok(latest);
            }
        }
    }
}

impl<R: Read + Seek> Iterator for PastVersions<R> {
    type Item = Result<Entry<R>, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().inspect_err(|_| self.layers.clear()).transpose()
    }
}
