//! Where the bytes of a file are: on disk, packed, in an archive, or on standard input.

use crate::archive::Archive;
use crate::compression::Compression;
use crate::limits::{HEAD_BYTES, PEEKED_BYTES_MAX};
use phoenixmldb_xdm::json::is_json;
use std::fmt;
use std::io::{BufRead, BufReader, Cursor, Error, Read, Result};
use std::path::{Path, PathBuf};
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

/// Keeps a copy of what is read from an input that cannot be read again.
struct Peeking {
    from: Box<dyn Read + Send>,
    copy: Vec<u8>,
}

impl Read for Peeking {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        if self.copy.len() > PEEKED_BYTES_MAX {
            return Err(Error::other(format!("its first {PEEKED_BYTES_MAX} bytes do not show its format")));
        }
        let read = self.from.read(into)?;
        self.copy.extend_from_slice(&into[..read]);
        Ok(read)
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
    /// What another file holds.
    Compressed(Box<Place>, Compression),
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(path) => write!(f, "{}", path.display()),
            Self::Archive(_, number) => write!(f, "file {number} of an archive"),
            Self::Once(_) => f.write_str("standard input"),
            Self::Compressed(place, compression) => write!(f, "{place:?}, in {compression:?}"),
        }
    }
}

impl Place {
    /// What can be read once, from its beginning on.
    pub(crate) fn once(from: impl Read + Send + 'static) -> Self {
        Self::Once(Arc::new(Mutex::new(Some(Box::new(from)))))
    }

    pub(crate) fn is_read_once(&self) -> bool {
        match self {
            Self::Disk(_) | Self::Archive(..) => false,
            Self::Once(_) => true,
            Self::Compressed(place, _) => place.is_read_once(),
        }
    }

    /// The file on disk, if this is one or what one holds.
    pub(crate) fn file(&self) -> Option<&Path> {
        match self {
            Self::Disk(path) => Some(path),
            Self::Archive(..) | Self::Once(_) => None,
            Self::Compressed(place, _) => place.file(),
        }
    }

    /// Without a counter, the file is only looked at, and can be read again.
    fn open(&self, counter: Option<&Counter>, with: &mut dyn FnMut(&mut dyn BufRead) -> Result<()>) -> Result<()> {
        let whole = "no thread panics while it holds the lock";
        let mut counted = |file: &mut dyn Read| match counter {
            Some(counter) => with(&mut BufReader::new(counter.count(file))),
            None => with(&mut BufReader::new(file)),
        };
        match self {
            Self::Disk(path) => counted(&mut fs_err::File::open(path)?),
            Self::Archive(archive, number) => archive.lock().expect(whole).read(*number, counted)?,
            Self::Once(slot) => {
                let mut slot = slot.lock().expect(whole);
                let mut from = slot.take().ok_or_else(|| Error::other("it can be read only once"))?;
                if counter.is_some() {
                    return counted(&mut from);
                }
                let mut peeking = Peeking { from, copy: Vec::new() };
                let peeked = counted(&mut peeking);
                *slot = Some(Box::new(Cursor::new(peeking.copy).chain(peeking.from)));
                peeked
            }
            Self::Compressed(place, compression) => {
                place.open(counter, &mut |file| with(&mut BufReader::new(compression.decompress(file)?)))
            }
        }
    }

    fn result_of<T>(&self, counter: Option<&Counter>, with: impl FnOnce(&mut dyn BufRead) -> T) -> Result<T> {
        let (mut with, mut result) = (Some(with), None);
        self.open(counter, &mut |file| {
            result = with.take().map(|with| with(file));
            Ok(())
        })?;
        Ok(result.expect("a file that was opened has been passed on"))
    }

    /// Reads the file from its beginning, and counts its bytes as they are stored.
    pub(crate) fn read<T>(&self, counter: &Counter, with: impl FnOnce(&mut dyn BufRead) -> T) -> Result<T> {
        self.result_of(Some(counter), with)
    }

    /// Reads the beginning of the file, or one that is not counted.
    pub(crate) fn peek<T>(&self, with: impl FnOnce(&mut dyn BufRead) -> T) -> Result<T> {
        self.result_of(None, with)
    }

    /// The first bytes of the file that show what it holds. White space before them is left out.
    pub(crate) fn head(&self) -> Result<Vec<u8>> {
        self.peek(|file| {
            let mut head = Vec::new();
            loop {
                let bytes = file.fill_buf()?;
                let count = bytes.len().min(HEAD_BYTES - head.len());
                head.extend_from_slice(&bytes[..count]);
                file.consume(count);
                if head.len() == HEAD_BYTES && head.trim_ascii().is_empty() {
                    head.clear();
                } else if count == 0 || head.len() == HEAD_BYTES || is_json(&head) {
                    // A pipe may deliver JSON one value at a time.
                    return Ok(head);
                }
            }
        })?
    }
}
