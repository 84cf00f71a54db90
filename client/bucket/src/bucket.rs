//! Lists, reads and deletes the objects of one bucket.

use crate::error::{BucketError, reason};
use crate::limits::{INTERRUPTION_POLL_MS, READS_MAX};
use crate::retry::retried;
use crate::settings::Settings;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use std::collections::VecDeque;
use std::error::Error;
use std::io;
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
    builder: Arc<AmazonS3Builder>,
    pub(crate) patience: Duration,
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

fn build(builder: AmazonS3Builder, secrets: &[String]) -> Result<AmazonS3, BucketError> {
    builder.build().map_err(|error| BucketError::failed("set up the S3 client", &reason(&error), secrets))
}

impl Bucket {
    /// Sends no request yet.
    pub fn new(name: &str, settings: &Settings) -> Result<Self, BucketError> {
        // The HTTP client takes its cryptography from the process. An error means that it has been set before.
        #[allow(deprecated)] // As for the cluster's own TLS: the alternative needs cmake.
        drop(rustls::crypto::ring::default_provider().install_default());
        let secrets = settings.secrets();
        let builder = settings.builder(name)?;
        let store = build(builder.clone(), &secrets)?;
        Ok(Self {
            name: name.to_owned(),
            builder: Arc::new(builder.with_credentials(store.credentials().clone())),
            store,
            patience: settings.patience,
            runtime: Handle::current(),
            recent: Arc::default(),
            secrets,
            interrupted: settings.interrupted,
        })
    }

    /// Another client with the same credentials, for an option that the library cannot set per request.
    pub(crate) fn store_with(
        &self,
        option: impl FnOnce(AmazonS3Builder) -> AmazonS3Builder,
    ) -> Result<AmazonS3, BucketError> {
        build(option(AmazonS3Builder::clone(&self.builder)), &self.secrets)
    }

    pub(crate) fn allows_conditional_writes(&self) -> bool {
        self.builder.get_config_value(&AmazonS3ConfigKey::ConditionalPut).as_deref() != Some("disabled")
    }

    pub(crate) fn url(&self, key: &Path) -> String {
        format!("s3://{}/{key}", self.name)
    }

    pub(crate) fn failed(&self, verb: &str, key: &Path, error: &(dyn Error + 'static)) -> BucketError {
        BucketError::failed(&format!("{verb} {}", self.url(key)), &reason(error), &self.secrets)
    }

    /// Blocks until the requests have ended, or the command is interrupted.
    pub(crate) fn wait<T>(
        &self,
        verb: &str,
        key: &Path,
        requests: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, BucketError> {
        self.response(verb, key, requests)?.map_err(|error| self.failed(verb, key, &error))
    }

    /// Like [`Self::wait`], for a caller that examines a failure. Error: the command was interrupted.
    pub(crate) fn response<T>(
        &self,
        verb: &str,
        key: &Path,
        requests: impl Future<Output = T>,
    ) -> Result<T, BucketError> {
        let interruption = async {
            while !self.interrupted.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(INTERRUPTION_POLL_MS)).await;
            }
        };
        self.block_on(async {
            tokio::select! {
                ended = requests => Ok(ended),
                () = interruption => Err(self.failed(verb, key, &io::Error::other("the command was interrupted"))),
            }
        })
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
        let read = || async {
            let response = self.store.get_opts(key, options.clone()).await?;
            let object = Arc::new(response.meta.clone());
            Ok(Piece { object, offset, content: response.bytes().await? })
        };
        retried(self.patience, read).await
    }

    /// The beginning of an object; `None` if there is no such object. Unlike HEAD, GET tells why it has failed.
    pub(crate) async fn beginning(&self, key: &Path, bytes_max: u64) -> object_store::Result<Option<Piece>> {
        match self.range(key, 0..bytes_max, None).await {
            Ok(piece) => Ok(Some(piece)),
            Err(error @ object_store::Error::NotFound { .. }) if !reason(&error).contains("NoSuchBucket") => Ok(None),
            // An empty object has no range.
            Err(error) if reason(&error).contains("InvalidRange") => {
                let object = Arc::new(retried(self.patience, || self.store.head(key)).await?);
                Ok(Some(Piece { object, offset: 0, content: Bytes::new() }))
            }
            Err(error) => Err(error),
        }
    }

    pub fn exists(&self, key: &str) -> Result<bool, BucketError> {
        let key = path(key)?;
        Ok(self.wait("look up", &key, self.beginning(&key, 1))?.is_some())
    }

    /// The objects whose keys begin with this text, and have no slash after it. Each page is retried separately.
    pub(crate) async fn listing(&self, start: &str) -> object_store::Result<Vec<ObjectMeta>> {
        let start = Some(start).filter(|start| !start.is_empty());
        let mut options = PaginatedListOptions { delimiter: Some("/".into()), ..PaginatedListOptions::default() };
        let mut objects = Vec::new();
        loop {
            let page = retried(self.patience, || self.store.list_paginated(start, options.clone())).await?;
            objects.extend(page.result.objects);
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// Omits keys that an address cannot name, such as those with control characters.
    pub fn list(&self, prefix: &str) -> Result<Vec<Object>, BucketError> {
        let prefix = path(prefix)?;
        let listed = self.wait("list", &prefix, self.listing(format!("{prefix}/").trim_start_matches('/')))?;
        // Consoles create an empty object for a folder.
        let objects = listed.into_iter().filter(|object| object.location != prefix);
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
        let keys = keys_below(prefix, names)?;
        let delete = || {
            let keys = futures::stream::iter(keys.clone()).map(Ok).boxed();
            let deletions = self.store.delete_stream(keys).map(|deleted| match deleted {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(error),
            });
            deletions.try_collect()
        };
        self.wait("delete from", &path(prefix)?, retried(self.patience, delete))
    }
}

fn keys_below(prefix: &str, names: &[String]) -> Result<Vec<Path>, BucketError> {
    names.iter().map(|name| path(&format!("{prefix}/{name}"))).collect()
}
