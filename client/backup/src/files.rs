//! Files that several readers share, and temporary files.

use crate::limits::SCRATCH_BYTES_MAX;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tempfile::SpooledTempFile;

/// A file whose users each keep their own position.
#[derive(Debug)]
pub(crate) struct Shared<F>(Arc<Mutex<F>>);

impl<F> Clone for Shared<F> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<F> Shared<F> {
    pub(crate) fn new(file: F) -> Self {
        Self(Arc::new(Mutex::new(file)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, F> {
        // Every user seeks first, so a panic leaves nothing inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn section(&self, left: Range<u64>) -> Section<F> {
        Section { file: self.clone(), left }
    }
}

/// Reads a range of a shared file.
#[derive(Debug)]
pub(crate) struct Section<F> {
    file: Shared<F>,
    left: Range<u64>,
}

impl<F> Clone for Section<F> {
    fn clone(&self) -> Self {
        self.file.section(self.left.clone())
    }
}

impl<F: Read + Seek> Read for Section<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(self.left.start))?;
        let read = Read::take(&mut *file, self.left.end - self.left.start).read(buffer)?;
        self.left.start += read as u64;
        Ok(read)
    }
}

/// Temporary data, which moves from memory to an unnamed file when it exceeds [`SCRATCH_BYTES_MAX`].
pub(crate) struct Scratch {
    file: SpooledTempFile,
    folder: PathBuf,
}

impl Scratch {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { file: tempfile::spooled_tempfile_in(SCRATCH_BYTES_MAX, folder), folder: folder.to_owned() }
    }

    fn located(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("failed to use a temporary file in {}: {error}", self.folder.display()))
    }
}

impl Read for Scratch {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).map_err(|error| self.located(&error))
    }
}

impl Write for Scratch {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).map_err(|error| self.located(&error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush().map_err(|error| self.located(&error))
    }
}

impl Seek for Scratch {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position).map_err(|error| self.located(&error))
    }
}
