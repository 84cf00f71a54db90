//! Writes an object in bounded memory. S3 shows it only once all of it has arrived.

use crate::bucket::{Bucket, path};
use crate::error::BucketError;
use crate::limits::{ABORT_S_MAX, EQUAL_PARTS, PART_BYTES_MIN, PARTS_MAX, PARTS_PER_DOUBLING, UPLOADING_BYTES_MAX};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt};
use std::io::{self, Write};
use std::time::Duration;
use tokio::task::JoinSet;

/// Dropped before [`Upload::complete`], it leaves no object, and asks the server to discard its parts.
pub struct Upload {
    bucket: Bucket,
    key: Path,
    /// Begun with the first full part. A smaller object takes one request.
    multipart: Option<Box<dyn MultipartUpload>>,
    parts: usize,
    running: JoinSet<object_store::Result<()>>,
    buffer: Vec<u8>,
    /// A part is missing, so the object must never be completed.
    failure: Option<BucketError>,
}

/// The size of a part, counted from 0. The size of the object is not known in advance, so later parts are larger.
fn part_bytes(number: usize) -> usize {
    let doublings = number.checked_sub(EQUAL_PARTS).map_or(0, |later| later / PARTS_PER_DOUBLING + 1);
    PART_BYTES_MIN << doublings
}

impl Bucket {
    /// The object replaces any that has the same key.
    pub fn upload(&self, key: &str) -> Result<Upload, BucketError> {
        Ok(Upload {
            bucket: self.clone(),
            key: path(key)?,
            multipart: None,
            parts: 0,
            running: JoinSet::new(),
            buffer: Vec::new(),
            failure: None,
        })
    }
}

impl Upload {
    /// Waits until at most this many parts are in flight.
    fn drain(&mut self, running_max: usize) -> Result<(), BucketError> {
        self.bucket.wait("upload", &self.key, async {
            while self.running.len() > running_max
                && let Some(ended) = self.running.join_next().await
            {
                ended??;
            }
            Ok(())
        })
    }

    fn send_part(&mut self) -> Result<(), BucketError> {
        if self.parts == PARTS_MAX {
            let why = format!("the object exceeds the {PARTS_MAX} parts that S3 allows");
            return Err(BucketError::new(why, "back up the containers separately, with --container"));
        }
        self.drain((UPLOADING_BYTES_MAX / part_bytes(self.parts)).saturating_sub(1))?;
        let multipart = match &mut self.multipart {
            Some(multipart) => multipart,
            None => {
                let begun = self.bucket.wait("upload", &self.key, self.bucket.store.put_multipart(&self.key))?;
                self.multipart.insert(begun)
            }
        };
        self.running.spawn_on(multipart.put_part(std::mem::take(&mut self.buffer).into()), &self.bucket.runtime);
        self.parts += 1;
        Ok(())
    }

    /// Makes the object appear.
    pub fn complete(mut self) -> Result<(), BucketError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        if self.multipart.is_some() && !self.buffer.is_empty() {
            self.send_part()?;
        }
        self.drain(0)?;
        let content = std::mem::take(&mut self.buffer).into();
        match &mut self.multipart {
            Some(multipart) => self.bucket.wait("upload", &self.key, multipart.complete())?,
            None => self.bucket.wait("upload", &self.key, self.bucket.store.put(&self.key, content))?,
        };
        self.multipart = None;
        Ok(())
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.failure.is_none() && self.buffer.len() == part_bytes(self.parts) {
            self.failure = self.send_part().err();
        }
        self.failure.clone().map_or(Ok(()), Err)?;
        let taken = bytes.len().min(part_bytes(self.parts) - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    /// Sends nothing, because a part cannot be smaller than its minimum.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let Some(mut multipart) = self.multipart.take() else { return };
        let abort = async {
            self.running.shutdown().await;
            // If this fails, the parts stay invisible until a lifecycle rule removes them.
            drop(tokio::time::timeout(Duration::from_secs(ABORT_S_MAX), multipart.abort()).await);
        };
        self.bucket.block_on(abort);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_follow_the_rules_of_s3_up_to_five_tebibytes() {
        let sizes: Vec<usize> = (0..PARTS_MAX).map(part_bytes).collect();
        assert!(sizes.iter().all(|bytes| (5 << 20..=5 << 30).contains(bytes)));
        assert!(sizes.iter().sum::<usize>() >= 5 << 40);
        assert_eq!(sizes[0], sizes[EQUAL_PARTS - 1]);
    }
}
