//! Reads an object like a file, by requesting ranges that grow while the reads are sequential.

use crate::bucket::{Bucket, Piece, path};
use crate::error::BucketError;
use crate::limits::{CACHE_BYTES_MAX, RANGE_BYTES_MAX, RANGE_BYTES_MIN};
use object_store::ObjectMeta;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::{Arc, PoisonError};

/// Reads the version that the object had when it was opened, and fails if that has been replaced.
pub struct ObjectReader {
    bucket: Bucket,
    piece: Piece,
    position: u64,
}

fn tag(object: &ObjectMeta) -> Option<&str> {
    object.e_tag.as_deref().map(|tag| tag.trim_start_matches("W/").trim_matches('"')).filter(|tag| !tag.is_empty())
}

impl Piece {
    fn end(&self) -> u64 {
        self.offset + self.content.len() as u64
    }

    fn has(&self, position: u64) -> bool {
        (self.offset..self.end()).contains(&position)
    }
}

impl Bucket {
    /// `None`: there is no such object.
    pub fn open(&self, key: &str) -> Result<Option<ObjectReader>, BucketError> {
        let key = path(key)?;
        let piece = self.wait("read", &key, self.beginning(&key, RANGE_BYTES_MIN))?;
        Ok(piece.map(|piece| self.reader(piece)))
    }

    pub(crate) fn reader(&self, beginning: Piece) -> ObjectReader {
        self.remember(&beginning);
        ObjectReader { bucket: self.clone(), piece: beginning, position: 0 }
    }

    fn remember(&self, piece: &Piece) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.push_back(piece.clone());
        // Small pieces count as larger ones, which bounds their number too.
        let weight = |piece: &Piece| piece.content.len().max(RANGE_BYTES_MIN as usize);
        while recent.iter().map(weight).sum::<usize>() > CACHE_BYTES_MAX {
            recent.pop_front();
        }
    }
}

impl ObjectReader {
    pub(crate) fn size(&self) -> u64 {
        self.piece.object.size
    }

    fn cached(&self) -> Option<Piece> {
        let recent = self.bucket.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let is_wanted = |piece: &&Piece| Arc::ptr_eq(&piece.object, &self.piece.object) && piece.has(self.position);
        recent.iter().rfind(is_wanted).cloned()
    }

    fn fetch(&self) -> Result<Piece, BucketError> {
        let is_sequential = self.position == self.piece.end();
        let grown = if is_sequential { 4 * self.piece.content.len() as u64 } else { 0 };
        let end = self.position.saturating_add(grown.clamp(RANGE_BYTES_MIN, RANGE_BYTES_MAX)).min(self.size());
        let object = &self.piece.object;
        let request = self.bucket.range(&object.location, self.position..end, object.e_tag.clone());
        let piece = self.bucket.wait("read", &object.location, request)?;
        // Some servers, such as rclone, ignore If-Match.
        let has_other_tag = tag(object).zip(tag(&piece.object)).is_some_and(|(opened, read)| opened != read);
        if has_other_tag || piece.object.size != object.size {
            let why = format!("{} was replaced while it was being read", self.bucket.url(&object.location));
            return Err(BucketError::new(why, "run the command again"));
        }
        let piece = Piece { object: object.clone(), ..piece };
        self.bucket.remember(&piece);
        Ok(piece)
    }
}

impl Read for ObjectReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position >= self.size() || buffer.is_empty() {
            return Ok(0);
        }
        if !self.piece.has(self.position) {
            self.piece = self.cached().map_or_else(|| self.fetch(), Ok)?;
        }
        let read = (&self.piece.content[(self.position - self.piece.offset) as usize..]).read(buffer)?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Seek for ObjectReader {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let position = match target {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
            SeekFrom::End(distance) => self.size().checked_add_signed(distance),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
