//! Compares a stored object with what was written, through the reader that a restore uses.

use crate::bucket::Bucket;
use crate::error::{BucketError, is_denied};
use crate::limits::{RANGE_BYTES_MIN, SAMPLE_BYTES};
use crate::reader::ObjectReader;
use crate::retry::Backoff;
use md5::{Digest, Md5};
use object_store::path::Path;
use std::collections::VecDeque;
use std::io::{self, Read, Seek, SeekFrom, Write};
use xxhash_rust::xxh3::Xxh3;

/// Identifies the bytes written to it, in bounded memory.
#[derive(Default)]
pub(crate) struct Fingerprint {
    bytes: u64,
    head: Vec<u8>,
    tail: VecDeque<u8>,
    hash: Xxh3,
}

#[derive(Clone, Copy)]
pub(crate) enum Extent {
    /// The size, the beginning and the end.
    Sample,
    Whole,
}

pub(crate) enum Comparison {
    Equal,
    Different,
    Missing,
    /// The credentials or the storage class allow no reads.
    Denied(BucketError),
}

impl Write for Fingerprint {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes += bytes.len() as u64;
        self.hash.update(bytes);
        self.head.extend(&bytes[..bytes.len().min(SAMPLE_BYTES - self.head.len())]);
        self.tail.extend(&bytes[bytes.len().saturating_sub(SAMPLE_BYTES)..]);
        self.tail.drain(..self.tail.len().saturating_sub(SAMPLE_BYTES));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Fingerprint {
    fn matches(&self, mut reader: ObjectReader, extent: Extent) -> io::Result<bool> {
        let size = reader.size();
        let mut sample = |offset| -> io::Result<Vec<u8>> {
            let mut content = Vec::new();
            reader.seek(SeekFrom::Start(offset))?;
            reader.by_ref().take(SAMPLE_BYTES as u64).read_to_end(&mut content)?;
            Ok(content)
        };
        if size != self.bytes || self.head != sample(0)? || self.tail != sample(size - self.tail.len() as u64)? {
            return Ok(false);
        }
        if matches!(extent, Extent::Sample) {
            return Ok(true);
        }
        let mut stored = Self::default();
        reader.rewind()?;
        io::copy(&mut reader, &mut stored)?;
        Ok(stored.hash.digest128() == self.hash.digest128())
    }
}

impl Bucket {
    pub(crate) fn compare(&self, key: &Path, written: &Fingerprint, extent: Extent) -> Result<Comparison, BucketError> {
        let reader = match self.response("read", key, self.beginning(key, RANGE_BYTES_MIN))? {
            Ok(Some(piece)) => self.reader(piece),
            Ok(None) => return Ok(Comparison::Missing),
            Err(error) if is_denied(&error) => return Ok(Comparison::Denied(self.failed("read", key, &error))),
            Err(error) => return Err(self.failed("read", key, &error)),
        };
        match written.matches(reader, extent) {
            Ok(true) => Ok(Comparison::Equal),
            Ok(false) => Ok(Comparison::Different),
            Err(error) => Err(error.downcast().unwrap_or_else(|error| self.failed("read", key, &error))),
        }
    }

    /// Recognizes an object without reading it. After a single PUT, most servers use the MD5 digest as its ETag.
    pub(crate) fn is_listed_with(&self, key: &Path, content: &[u8]) -> bool {
        let digest = hex::encode(Md5::digest(content));
        let listed = self.wait("list", key, self.listing(key.as_ref())).unwrap_or_default();
        let tag = listed.into_iter().find(|object| object.location == *key).and_then(|object| object.e_tag);
        tag.is_some_and(|tag| tag.trim_matches('"') == digest)
    }

    /// Checks an object that the server has accepted. `Some`: why reading it is not allowed.
    pub(crate) fn read_back(&self, key: &Path, written: &Fingerprint) -> Result<Option<BucketError>, BucketError> {
        let unreadable = |error: BucketError| BucketError {
            why: format!("the upload was accepted, but cannot be read back: {}", error.why),
            ..error
        };
        let mut backoff = Backoff::new(self.patience);
        loop {
            let fault = match self.compare(key, written, Extent::Sample).map_err(unreadable)? {
                Comparison::Equal => return Ok(None),
                Comparison::Denied(denial) => return Ok(Some(denial)),
                Comparison::Different => "differs from what was uploaded",
                Comparison::Missing => "is missing, although its upload was accepted",
            };
            // An eventually consistent server shows the previous state for a while.
            if !self.response("read", key, backoff.pause())? {
                let next = "check the server, any proxy, and other jobs that write to this path; then delete the \
                            object, and take a full backup";
                return Err(BucketError::new(format!("{} {fault}", self.url(key)), next));
            }
        }
    }
}
