//! Where the bytes of a file are: on disk, packed, in an archive, or on standard input.

use crate::archive::Archive;
use crate::limits::HEAD_BYTES;
use std::fmt;
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// Counts the bytes that have been read, for a progress bar. Clones count together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counter(Arc<AtomicU64>);

impl Counter {
    #[must_use]
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// A reader whose bytes are counted.
    pub(crate) fn count<R: Read>(&self, from: R) -> Counted<R> {
        Counted { from, counter: self.clone() }
    }
}

pub(crate) struct Counted<R> {
    from: R,
    counter: Counter,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let read = self.from.read(into)?;
        self.counter.0.fetch_add(read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

/// What a decoder unpacks. Decoders have no words of their own for a file that was not copied as a whole.
pub(crate) struct Unpacked<R>(pub R);

impl<R: Read> Read for Unpacked<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        self.0.read(into).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => Error::new(error.kind(), "the compressed data is truncated"),
            _ => error,
        })
    }
}

/// Where a file is.
#[derive(Clone)]
pub(crate) enum Place {
    Disk(PathBuf),
    /// In an archive, by its number there.
    Archive(Arc<Mutex<Archive>>, usize),
    /// What can be read once, such as standard input.
    Once(Arc<Mutex<Option<Box<dyn Read + Send>>>>),
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(path) => write!(f, "{}", path.display()),
            Self::Archive(_, number) => write!(f, "file {number} of an archive"),
            Self::Once(_) => f.write_str("standard input"),
        }
    }
}

impl Place {
    /// What can be read once, from its beginning on.
    pub(crate) fn once(from: impl Read + Send + 'static) -> Self {
        Self::Once(Arc::new(Mutex::new(Some(Box::new(from)))))
    }

    /// Reads the file from its beginning, and counts its bytes. What can be read once was counted before.
    pub(crate) fn read<T>(&self, counter: &Counter, with: impl FnOnce(&mut dyn BufRead) -> T) -> Result<T> {
        let whole = "no thread panics while it holds the lock";
        match self {
            Self::Disk(path) => Ok(with(&mut BufReader::new(counter.count(fs_err::File::open(path)?)))),
            Self::Archive(archive, number) => {
                let mut archive = archive.lock().expect(whole);
                archive.read(*number, |file| with(&mut BufReader::new(counter.count(file))))
            }
            Self::Once(from) => {
                let from = from.lock().expect(whole).take();
                let from = from.ok_or_else(|| Error::other("it can be read only once"))?;
                Ok(with(&mut BufReader::new(from)))
            }
        }
    }

    /// The first bytes of the file that show what it holds. White space before them is left out.
    pub(crate) fn head(&self) -> Result<Vec<u8>> {
        self.read(&Counter::default(), |file| {
            loop {
                let mut head = Vec::new();
                let read = (&mut *file).take(HEAD_BYTES as u64).read_to_end(&mut head)?;
                if read < HEAD_BYTES || !head.trim_ascii().is_empty() {
                    return Ok(head);
                }
            }
        })?
    }
}
