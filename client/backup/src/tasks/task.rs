//! The work on one volume.

use crate::job::{JobError, Observer};
use crate::storage::Storage;
use futures::future::BoxFuture;
use phoenixmldb_client::Client;
use phoenixmldb_types::HashRange;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// What a task works with.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// On a node, it has the permissions of whoever has sent the task.
    pub client: &'a Client,
    /// Reads and writes the volumes.
    pub storage: &'a Storage,
    /// Is told how many documents the task has processed.
    pub observer: &'a dyn Observer,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Attempt {
    pub(crate) volume: usize,
    /// From 1. An earlier attempt may still be running on a node that no longer responds.
    pub(crate) number: u32,
}

pub(crate) trait VolumeTask: Serialize + Send + Sync {
    /// Its name in a request.
    const KIND: &'static str;

    /// Whether a second attempt may run beside one that has stalled.
    const MAY_OVERLAP: bool = true;

    type Output: Serialize + DeserializeOwned + Send;

    /// All files that it reads or writes. The first one exists, so a node that cannot see it is of no use.
    fn paths(&self) -> Vec<&Path>;

    fn needs_secret_keys(&self) -> bool {
        false
    }

    /// The hashes of the documents that it lists. Their leader is the best node for it.
    fn range(&self) -> Option<HashRange> {
        None
    }

    /// Whether the other tasks are pointless after this result.
    fn ends_job(_: &Self::Output) -> bool {
        false
    }

    fn run<'a>(&'a self, context: Context<'a>) -> BoxFuture<'a, Result<Self::Output, JobError>>;
}
