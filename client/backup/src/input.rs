//! Where an archive is read from: a file, an object in a bucket, or the decryption of either.

use std::fmt;
use std::io::{self, Read, Seek, SeekFrom};

trait Seekable: Read + Seek + Send {}

impl<T: Read + Seek + Send> Seekable for T {}

/// Marks its errors, so that the readers of tar, zstd and JSON do not report them as a damaged archive.
pub struct Input {
    source: Box<dyn Seekable>,
    is_decrypted: bool,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadFailure {
    #[error("{0}")]
    Storage(#[source] io::Error),
    #[error("the encrypted data fails authentication, so it is damaged or truncated")]
    Decryption,
}

impl Input {
    pub fn new(source: impl Read + Seek + Send + 'static) -> Self {
        Self { source: Box::new(source), is_decrypted: false }
    }

    pub(crate) fn decrypted(source: impl Read + Seek + Send + 'static) -> Self {
        Self { source: Box::new(source), is_decrypted: true }
    }

    fn marked(&self, error: io::Error) -> io::Error {
        if error.kind() == io::ErrorKind::Interrupted || error.get_ref().is_some_and(|cause| cause.is::<ReadFailure>())
        {
            return error;
        }
        io::Error::other(if self.is_decrypted { ReadFailure::Decryption } else { ReadFailure::Storage(error) })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.source.read(buffer).map_err(|error| self.marked(error))
    }
}

impl Seek for Input {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        self.source.seek(target).map_err(|error| self.marked(error))
    }
}

impl fmt::Debug for Input {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Input").field("is_decrypted", &self.is_decrypted).finish_non_exhaustive()
    }
}
