//! Which document versions a backup has already: from the archive on which it builds, or from its own earlier layers.
//!
//! The latter are kept in a temporary journal, so that an archive is never read back and can be written to a pipe.

use crate::error::BackupError;
use crate::files::{Scratch, Shared};
use crate::layers::Documents;
use crate::limits::CHUNK_BYTES;
use crate::read::Archive;
use phoenixmldb_types::DocumentName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;

/// One version of a document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Version {
    pub name: DocumentName,
    /// The commit timestamp of the version.
    pub version: u64,
}

/// The versions of a container's documents, in the order of their names.
pub type Versions<'a> = Box<dyn Iterator<Item = Result<Version, BackupError>> + Send + 'a>;

pub struct Earlier<R> {
    base: Option<Archive<R>>,
    journal: Shared<Scratch>,
    /// Where the journal has the last complete listing of each container, by the container's number.
    listings: BTreeMap<u64, Range<u64>>,
    /// The listing that is being recorded: what the journal has of it, and what has not been written yet.
    open: Range<u64>,
    pending: Vec<u8>,
}

impl<R: Read + Seek> Earlier<R> {
    /// A long journal moves to an unnamed file in `scratch_folder`.
    #[must_use]
    pub fn new(base: Option<Archive<R>>, scratch_folder: &Path) -> Self {
        let journal = Shared::new(Scratch::new(scratch_folder));
        Self { base, journal, listings: BTreeMap::new(), open: 0..0, pending: Vec::new() }
    }

    /// Returns what the backup has of a container, and begins to record what it will have after the next layer.
    pub fn begin<'a>(&mut self, container: u64) -> Versions<'a>
    where
        R: Send + 'a,
    {
        self.open.start = self.open.end;
        self.pending.clear();
        if let Some(listing) = self.listings.get(&container) {
            let journal = BufReader::new(self.journal.section(listing.clone()));
            let versions = serde_json::Deserializer::from_reader(journal).into_iter::<Version>();
            return Box::new(versions.map(|version| version.map_err(|error| BackupError::Io(error.into()))));
        }
        let layers = self.base.as_ref().map(|base| base.layers_of(container)).unwrap_or_default();
        let entries = Documents::new(layers, None);
        Box::new(entries.map(|entry| entry.map(|entry| Version { name: entry.name, version: entry.version })))
    }

    /// Records the next document of the container, whether or not it has changed.
    pub fn record(&mut self, version: &Version) -> Result<(), BackupError> {
        serde_json::to_writer(&mut self.pending, version).map_err(io::Error::from)?;
        if self.pending.len() as u64 >= CHUNK_BYTES { self.flush() } else { Ok(()) }
    }

    /// Makes what was recorded since [`Self::begin`] the listing of the container.
    pub fn end(&mut self, container: u64) -> Result<(), BackupError> {
        self.flush()?;
        self.listings.insert(container, self.open.clone());
        Ok(())
    }

    fn flush(&mut self) -> Result<(), BackupError> {
        let mut journal = self.journal.lock();
        journal.seek(SeekFrom::Start(self.open.end))?;
        journal.write_all(&self.pending)?;
        self.open.end += self.pending.len() as u64;
        self.pending.clear();
        Ok(())
    }
}
