//! Writes an object in bounded memory. S3 shows it only once all of it has arrived.

use crate::bucket::{Bucket, path};
use crate::error::{BucketError, demands_checksum};
use crate::limits::{ABORT_S_MAX, EQUAL_PARTS, PART_BYTES_MIN, PARTS_MAX, PARTS_PER_DOUBLING, UPLOADING_BYTES_MAX};
use crate::read_back::{Comparison, Extent, Fingerprint};
use crate::retry::{is_overload, retried};
use crate::transport::Connector;
use bytes::Bytes;
use object_store::aws::Checksum;
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{MultipartId, ObjectStore, PutMode};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;
use tokio::task::JoinSet;

/// Dropped before [`Upload::publish`], it leaves no object, and asks the server to discard its parts.
pub struct Upload {
    bucket: Bucket,
    key: Path,
    /// Begun with the first full part. A smaller object takes one request.
    multipart: Option<MultipartId>,
    parts: usize,
    running: JoinSet<object_store::Result<(usize, PartId)>>,
    uploaded: BTreeMap<usize, PartId>,
    written: Fingerprint,
    sends_checksums: bool,
    buffer: Vec<u8>,
    /// A part is missing, so the object must never be completed.
    failure: Option<BucketError>,
}

/// The outcome of [`Upload::publish`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
pub enum Publication {
    /// The object is stored, and was read back.
    Verified,
    /// The object is stored, but reading it is not allowed, for this reason.
    Unverified(BucketError),
    /// Another object has the key, and was left unchanged.
    Exists,
}

/// The size of a part, counted from 0. The size of the object is not known in advance, so later parts are larger.
fn part_bytes(number: usize) -> usize {
    let doublings = number.checked_sub(EQUAL_PARTS).map_or(0, |later| later / PARTS_PER_DOUBLING + 1);
    PART_BYTES_MIN << doublings
}

impl Bucket {
    /// Sends no request yet.
    pub fn upload(&self, key: &str) -> Result<Upload, BucketError> {
        Ok(Upload {
            bucket: self.clone(),
            key: path(key)?,
            multipart: None,
            parts: 0,
            running: JoinSet::new(),
            uploaded: BTreeMap::new(),
            written: Fingerprint::default(),
            sends_checksums: false,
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
                let (number, part) = ended??;
                self.uploaded.insert(number, part);
            }
            Ok(())
        })
    }

    /// Whether the failed request should be repeated with a checksum. Checksums are sent only on demand, because some
    /// servers reject them as late as the completion, and the signature already covers the content.
    fn enables_checksums(&mut self, error: &object_store::Error) -> Result<bool, BucketError> {
        if self.sends_checksums || !demands_checksum(error) {
            return Ok(false);
        }
        self.bucket.store = self.bucket.store_with(|builder| builder.with_checksum_algorithm(Checksum::SHA256))?;
        self.sends_checksums = true;
        Ok(true)
    }

    /// Waits for the first part, because checksums can only be enabled by beginning again.
    fn begin(&mut self, content: &Bytes) -> Result<(), BucketError> {
        loop {
            let Self { bucket, key, multipart, .. } = self;
            let requests = async {
                let id = multipart.insert(retried(bucket.patience, || bucket.store.create_multipart(key)).await?);
                retried(bucket.patience, || bucket.store.put_part(key, id, 0, content.clone().into())).await
            };
            match bucket.response("upload", key, requests)? {
                Ok(part) => {
                    self.uploaded.insert(0, part);
                    return Ok(());
                }
                Err(error) if self.enables_checksums(&error)? => self.abort(),
                Err(error) => return Err(self.bucket.failed("upload", &self.key, &error)),
            }
        }
    }

    fn send_part(&mut self) -> Result<(), BucketError> {
        if self.parts == PARTS_MAX {
            let why = format!("the object exceeds the {PARTS_MAX} parts that S3 allows");
            return Err(BucketError::new(why, "back up the containers separately, with --container"));
        }
        self.drain((UPLOADING_BYTES_MAX / part_bytes(self.parts)).saturating_sub(1))?;
        let content = Bytes::from(std::mem::take(&mut self.buffer));
        if let Some(id) = self.multipart.clone() {
            let (bucket, key, number) = (self.bucket.clone(), self.key.clone(), self.parts);
            let request = async move {
                let put = || bucket.store.put_part(&key, &id, number, content.clone().into());
                Ok((number, retried(bucket.patience, put).await?))
            };
            self.running.spawn_on(request, &self.bucket.runtime);
        } else {
            self.begin(&content)?;
        }
        self.parts += 1;
        Ok(())
    }

    /// Sends the request that makes the object appear. The inner result is the response.
    fn commit(&self, content: &Bytes, is_conditional: bool) -> Result<object_store::Result<()>, BucketError> {
        let Self { bucket, key, .. } = self;
        let Some(id) = &self.multipart else {
            let mode = if is_conditional { PutMode::Create } else { PutMode::Overwrite };
            let put = || bucket.store.put_opts(key, content.clone().into(), mode.clone().into());
            return Ok(bucket.response("upload", key, retried(bucket.patience, put))?.map(drop));
        };
        let connector = Connector { completes_conditionally: is_conditional };
        let store = bucket.store_with(|builder| builder.with_http_connector(connector))?;
        let complete = || store.complete_multipart(key, id, self.uploaded.values().cloned().collect());
        Ok(bucket.response("upload", key, retried(bucket.patience, complete))?.map(drop))
    }

    /// Publishes the object in place of any that has the same key.
    pub fn complete(self) -> Result<(), BucketError> {
        self.publish(true).map(drop)
    }

    /// Makes the object appear, and reads part of it back. A server that ignores `If-None-Match` replaces an object
    /// regardless of `may_replace`, so check [`Bucket::exists`] first.
    pub fn publish(mut self, may_replace: bool) -> Result<Publication, BucketError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        if self.multipart.is_some() && !self.buffer.is_empty() {
            self.send_part()?;
        }
        self.drain(0)?;
        let content = Bytes::from(std::mem::take(&mut self.buffer));
        let mut is_conditional = !may_replace && self.bucket.allows_conditional_writes();
        while let Err(error) = self.commit(&content, is_conditional)? {
            if self.multipart.is_none() && self.enables_checksums(&error)? {
                continue;
            }
            let failure = self.bucket.failed("upload", &self.key, &error);
            // If a response was lost, the retry has failed because the first attempt stored the object.
            match self.bucket.compare(&self.key, &self.written, Extent::Whole) {
                Ok(Comparison::Equal) => return Ok(Publication::Verified),
                Ok(Comparison::Different) if !may_replace => return Ok(Publication::Exists),
                // Servers without conditional writes reject them in many ways, and there is nothing to replace.
                Ok(Comparison::Missing) if is_conditional && !is_overload(&error) => is_conditional = false,
                Ok(Comparison::Different | Comparison::Missing) => return Err(failure),
                Ok(Comparison::Denied(denial))
                    if self.multipart.is_none() && self.bucket.is_listed_with(&self.key, &content) =>
                {
                    return Ok(Publication::Unverified(denial));
                }
                Ok(Comparison::Denied(unread)) | Err(unread) => {
                    let why = format!("{}; whether it was stored is unknown: {}", failure.why, unread.why);
                    return Err(BucketError { why, next: unread.next });
                }
            }
        }
        self.multipart = None;
        Ok(self.bucket.read_back(&self.key, &self.written)?.map_or(Publication::Verified, Publication::Unverified))
    }

    fn abort(&mut self) {
        let Some(id) = self.multipart.take() else { return };
        self.bucket.block_on(async {
            self.running.shutdown().await;
            let abort = retried(self.bucket.patience, || self.bucket.store.abort_multipart(&self.key, &id));
            // If this fails, the parts stay invisible until a lifecycle rule removes them.
            drop(tokio::time::timeout(Duration::from_secs(ABORT_S_MAX), abort).await);
        });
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
        self.written.write_all(&bytes[..taken])?;
        Ok(taken)
    }

    /// Sends nothing, because a part cannot be smaller than its minimum.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.abort();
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
