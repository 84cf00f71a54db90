//! Takes backups: writes the documents of a cluster to an archive, as they are at one moment.

mod changes;
mod configuration;
mod containers;
mod earlier_time;
mod history;
mod overwrite;
mod pass;
mod passes;
mod pin;
mod report;
mod schedule;
mod single;
mod unfinished;
pub(crate) mod volume;
mod volumes;

use crate::encryption::Recipients;
use crate::job::{JobError, Observer};
use crate::storage::Storage;
use crate::tasks::{Context, Workers};
use crate::{Archive, Input, Secrets};
use overwrite::unfinished_restores;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::LastBackup;
use phoenixmldb_types::{ContainerName, Timestamp};
use std::path::Path;
use std::time::Duration;

pub use earlier_time::note_other_holder;
pub use passes::{Taken, Written};
pub use single::open_base;

/// What is backed up, and how it is stored.
#[derive(Default)]
pub struct Options {
    /// The containers to back up; all of them if this is empty.
    pub containers: Vec<ContainerName>,
    /// The timestamp to read at, instead of the present.
    pub at: Option<u64>,
    /// Read from the surviving replicas after a permanent loss of quorum.
    pub stale: bool,
    /// Replace an existing file, unless it is a backup of another cluster.
    pub overwrite: bool,
    /// The keys to encrypt to; without any, the archive is not encrypted.
    pub recipients: Recipients,
    /// The users, roles and API keys, encrypted. The archive then has no other copy of them.
    pub sealed_secrets: Option<Secrets>,
    /// The longest time to read at one timestamp; by default, as long as the cluster retains it.
    pub round: Option<Duration>,
    /// Who reads the documents. The nodes write them to volumes beside the archive.
    pub workers: Workers,
    /// Continue an unfinished backup of the nodes, if the cluster still has its snapshot.
    pub resume: bool,
}

impl Options {
    /// The containers that were asked for, in sorted order.
    fn selection(&self) -> Vec<String> {
        let mut selection: Vec<String> = self.containers.iter().map(ToString::to_string).collect();
        selection.sort();
        selection.dedup();
        selection
    }
}

/// Which backups a repository gets and keeps.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    /// The period that must stay restorable; `None` keeps all backups.
    pub keep: Option<Duration>,
    /// The time between full backups; a day by default.
    pub full_every: Option<Duration>,
    /// Take a full backup even if none is due.
    pub full: bool,
}

/// A backup to be taken. Dropping the future that writes it removes the unfinished archive, and leaves finished volumes.
pub struct Backup<'a> {
    /// The cluster to read from.
    pub client: &'a Client,
    /// Creates the archive, and opens earlier ones.
    pub storage: &'a Storage,
    /// What the archive is to contain.
    pub options: &'a Options,
    /// Receives notes, warnings and progress.
    pub observer: &'a dyn Observer,
}

impl<'a> Backup<'a> {
    const fn context(&self) -> Context<'a> {
        Context { client: self.client, storage: self.storage, observer: self.observer }
    }
}

impl Backup<'_> {
    /// Writes one archive. With a `base` from [`open_base`], it contains only the changes since then.
    #[phoenixmldb_types::boxed]
    pub async fn write_archive(&self, to: &Path, base: Option<Archive<Input>>) -> Result<Taken, JobError> {
        report::reported(self.client, self.storage.activity(), Box::pin(single::run(self, to, base))).await
    }

    /// Adds the backup that is due, full or incremental, and deletes those that have expired.
    #[phoenixmldb_types::boxed]
    pub async fn add_to_repository(&self, folder: &Path, retention: &Retention) -> Result<Taken, JobError> {
        report::reported(self.client, self.storage.activity(), Box::pin(schedule::run(self, folder, retention))).await
    }

    /// Records a backup of all containers in the cluster, whose monitoring knows the age of the last one.
    #[phoenixmldb_types::boxed]
    pub async fn record(&self, written: &Written) {
        let Self { client, options, observer, .. } = *self;
        let Written { manifest, cluster, .. } = written;
        if let Some(containers) = unfinished_restores(cluster) {
            observer.warn(&format!(
            "warning: the restore of {containers} is unfinished, so this backup may lack documents; keep the earlier \
             backups"
        ));
        } else if options.containers.is_empty() && !options.stale && written.missing.is_empty() {
            let backup = LastBackup {
                at_ms: Timestamp(manifest.source.timestamp).ms(),
                documents: manifest.documents(),
                bytes: manifest.bytes(),
            };
            // The backup is whole, whatever the cluster says.
            if let Err(error) = client.record_backup(backup).await {
                observer.note(&format!("the backup could not be recorded in the cluster: {error}"));
            }
        }
    }
}
