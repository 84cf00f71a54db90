//! Lists, reads and deletes the objects of one bucket.

use crate::error::{BucketError, reason};
use crate::limits::{INTERRUPTION_POLL_MS, READS_MAX};
use crate::settings::Settings;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;

/// Clones share their connections and their cache.
#[derive(Clone)]
pub struct Bucket {
    name: String,
    pub(crate) store: AmazonS3,
    pub(crate) runtime: Handle,
    pub(crate) recent: Arc<Mutex<VecDeque<Piece>>>,
    secrets: Vec<String>,
    interrupted: &'static AtomicBool,
}

/// An object directly below a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    /// The last segment of its key.
    pub name: String,
    pub bytes: u64,
}

/// A range of one version of an object.
#[derive(Clone)]
pub(crate) struct Piece {
    pub(crate) object: Arc<ObjectMeta>,
    pub(crate) offset: u64,
    pub(crate) content: Bytes,
}

pub(crate) fn path(key: &str) -> Result<Path, BucketError> {
    Path::parse(key).map_err(|error| BucketError::new(error.to_string(), "choose another path"))
}

impl Bucket {
    /// Sends no request yet.
    pub fn new(name: &str, settings: &Settings) -> Result<Self, BucketError> {
        // The HTTP client takes its cryptography from the process. An error means that it has been set before.
        #[allow(deprecated)] // As for the cluster's own TLS: the alternative needs cmake.
        drop(rustls::crypto::ring::default_provider().install_default());
        let secrets = settings.secrets();
        let store = settings.builder(name)?.build();
        let store = store.map_err(|error| BucketError::failed("set up the S3 client", &reason(&error), &secrets))?;
        Ok(Self {
            name: name.to_owned(),
            store,
            runtime: Handle::current(),
            recent: Arc::default(),
            secrets,
            interrupted: settings.interrupted,
        })
    }

    /// Blocks until the requests have ended, or the command is interrupted.
    pub(crate) fn wait<T>(
        &self,
        verb: &str,
        key: &Path,
        requests: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, BucketError> {
        let interruption = async {
            while !self.interrupted.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(INTERRUPTION_POLL_MS)).await;
            }
        };
        let ended = self.block_on(async {
            tokio::select! {
                ended = requests => ended.map_err(|error| reason(&error)),
                () = interruption => Err("the command was interrupted".to_owned()),
            }
        });
        ended.map_err(|reason| BucketError::failed(&format!("{verb} s3://{}/{key}", self.name), &reason, &self.secrets))
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::task::block_in_place(|| self.runtime.block_on(work))
    }

    pub(crate) async fn range(
        &self,
        key: &Path,
        range: Range<u64>,
        tag: Option<String>,
    ) -> object_store::Result<Piece> {
        let offset = range.start;
        let options = GetOptions { range: Some(range.into()), if_match: tag, ..GetOptions::default() };
        let response = self.store.get_opts(key, options).await?;
        let object = Arc::new(response.meta.clone());
        Ok(Piece { object, offset, content: response.bytes().await? })
    }

    /// The beginning of an object; `None` if there is no such object. Unlike HEAD, GET tells why it has failed.
    pub(crate) async fn beginning(&self, key: &Path, bytes_max: u64) -> object_store::Result<Option<Piece>> {
        match self.range(key, 0..bytes_max, None).await {
            Ok(piece) => Ok(Some(piece)),
            Err(error @ object_store::Error::NotFound { .. }) if !reason(&error).contains("NoSuchBucket") => Ok(None),
            // An empty object has no range.
            Err(error) if reason(&error).contains("InvalidRange") => {
                let object = Arc::new(self.store.head(key).await?);
                Ok(Some(Piece { object, offset: 0, content: Bytes::new() }))
            }
            Err(error) => Err(error),
        }
    }

    pub fn exists(&self, key: &str) -> Result<bool, BucketError> {
        let key = path(key)?;
        Ok(self.wait("look up", &key, self.beginning(&key, 1))?.is_some())
    }

    pub fn list(&self, prefix: &str) -> Result<Vec<Object>, BucketError> {
        let prefix = path(prefix)?;
        let listed = self.wait("list", &prefix, self.store.list_with_delimiter(Some(&prefix)))?;
        // Consoles create an empty object for a folder.
        let objects = listed.objects.into_iter().filter(|object| object.location != prefix);
        let object =
            |object: ObjectMeta| Some(Object { name: object.location.filename()?.to_owned(), bytes: object.size });
        Ok(objects.filter_map(object).collect())
    }

    /// Reads up to `bytes_max` of each of these objects below a prefix, and returns what `parse` makes of it. A missing
    /// object is empty.
    pub fn read_each<T>(
        &self,
        prefix: &str,
        names: &[String],
        bytes_max: u64,
        parse: impl Fn(&[u8]) -> T,
    ) -> Result<Vec<T>, BucketError> {
        let folder = path(prefix)?;
        let parse = &parse;
        let read = |key: Path| async move {
            let piece = self.beginning(&key, bytes_max).await?;
            Ok(parse(&piece.map(|piece| piece.content).unwrap_or_default()))
        };
        let reads = futures::stream::iter(keys_below(prefix, names)?).map(read);
        self.wait("read from", &folder, reads.buffered(READS_MAX).try_collect())
    }

    /// Deletes these objects below a prefix, in no particular order. Missing ones are ignored.
    pub fn delete(&self, prefix: &str, names: &[String]) -> Result<(), BucketError> {
        let keys = futures::stream::iter(keys_below(prefix, names)?).map(Ok).boxed();
        let deletions = self.store.delete_stream(keys).map(|deleted| match deleted {
            Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        });
        self.wait("delete from", &path(prefix)?, deletions.try_collect())
    }
}

fn keys_below(prefix: &str, names: &[String]) -> Result<Vec<Path>, BucketError> {
    names.iter().map(|name| path(&format!("{prefix}/{name}"))).collect()
}
