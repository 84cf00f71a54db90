//! Reads an object like a file, by requesting ranges that grow while the reads are sequential.

use crate::bucket::{Bucket, Piece, path};
use crate::error::BucketError;
use crate::limits::{CACHE_BYTES_MAX, RANGE_BYTES_MAX, RANGE_BYTES_MIN};
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::{Arc, PoisonError};

/// Reads the version that the object had when it was opened, and fails if that has been replaced.
pub struct ObjectReader {
    bucket: Bucket,
    piece: Piece,
    position: u64,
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
        Ok(piece.inspect(|piece| self.remember(piece)).map(|piece| ObjectReader {
            bucket: self.clone(),
            piece,
            position: 0,
        }))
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
    fn size(&self) -> u64 {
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
        let piece = Piece { object: object.clone(), ..self.bucket.wait("read", &object.location, request)? };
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
