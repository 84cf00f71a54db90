//! `backup`: writes the documents of a cluster to an archive, as they are at one moment, and looks at archives.

mod inspect;
pub(crate) mod interruption;
mod keys;
pub(crate) mod origin;
pub(crate) mod secrets;
mod summary;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::{duration, moment};
use interruption::unless_interrupted;
use keys::IdentityFlags;
use origin::OriginFlags;
use phoenixmldb_backup::storage::{check_one_input, is_dash, shown};
use phoenixmldb_backup::take;
use phoenixmldb_backup::tasks::Workers;
use phoenixmldb_types::ContainerName;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Write a consistent snapshot of the database to a file, a bucket or a repository
#[derive(clap::Parser)]
#[command(
    subcommand_negates_reqs = true,
    after_help = "\
Examples:
  phoenixmldb-cluster backup --to backup.tar --overwrite
  phoenixmldb-cluster backup --repository backups --keep 7d
  phoenixmldb-cluster backup --to orders.tar --container orders --at 2026-01-31T12:00:00Z
  phoenixmldb-cluster backup --to all.tar --with-secrets --passphrase-file password.txt

A backup has the documents with their dates and history, the users and the
settings. An administrator's also has password hashes; see --encrypt-to.

Wherever a backup or a repository is expected, s3://BUCKET/PATH works too. It
uses AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL."
)]
pub(crate) struct Backup {
    #[command(subcommand)]
    look: Option<Look>,
    /// Backup file or S3 object to write, or - for standard output
    #[arg(long, value_name = "FILE", required_unless_present = "repository")]
    to: Option<PathBuf>,
    /// Directory or S3 prefix to which a dated backup is added, full or incremental as needed
    #[arg(long, value_name = "LOCATION", conflicts_with_all = ["to", "at", "since", "overwrite"])]
    repository: Option<PathBuf>,
    #[command(flatten)]
    retention: Retention,
    #[command(flatten)]
    what: What,
}

/// Which backups a repository gets and keeps.
#[derive(clap::Args)]
struct Retention {
    /// Delete the repository's backups that are not needed to restore this period, such as 7d [default: keep all]
    #[arg(long, value_name = "PERIOD", value_parser = duration, conflicts_with = "to")]
    keep: Option<Duration>,
    /// Time after which the repository gets another full backup [default: 24h]
    #[arg(long, value_name = "PERIOD", value_parser = duration, conflicts_with = "to")]
    full_every: Option<Duration>,
    /// Add a full backup to the repository now
    #[arg(long, conflicts_with = "to")]
    full: bool,
}

/// What is backed up, and what may happen to the file.
#[derive(clap::Args)]
struct What {
    /// Back up only this container; repeatable
    #[arg(long = "container", value_name = "NAME", value_parser = ContainerName::parse)]
    containers: Vec<ContainerName>,
    /// Snapshot to back up: a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<u64>,
    /// Take an incremental backup of the changes since this full backup
    #[arg(long, value_name = "FILE")]
    since: Option<PathBuf>,
    /// Back up a standby, or the surviving replicas after a permanent loss of quorum
    #[arg(long, conflicts_with_all = ["at", "since"])]
    stale: bool,
    /// Replace an existing file once the new backup is complete, unless it is a backup of another cluster
    #[arg(long)]
    overwrite: bool,
    /// Encrypt the backup to this public age key, or to the keys in this file; repeatable
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,
    /// Have the nodes write the documents in parallel, to a bucket or shared directory within their backup.destinations
    #[arg(long, conflicts_with_all = ["stale", "round"])]
    via_nodes: bool,
    /// Continue an interrupted backup at its original snapshot, if the cluster still has that
    #[arg(long, requires = "via_nodes")]
    resume: bool,
    #[command(flatten)]
    identities: IdentityFlags,
    #[command(flatten)]
    secrets: secrets::SecretFlags,
    /// Maximum time spent reading at one timestamp [default: as long as the cluster retains its versions]
    #[arg(long, hide = true, value_parser = duration)]
    round: Option<Duration>,
}

#[derive(clap::Subcommand)]
enum Look {
    /// Read a backup in full and check it for corruption
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster backup verify backup.tar
  phoenixmldb-cluster backup verify backup.tar --json")]
    Verify {
        /// Backup file or repository, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        origin: OriginFlags,
        /// Check the stored checksum of every backup in a repository, which needs no key
        #[arg(long, conflicts_with_all = ["base", "at"])]
        all: bool,
        /// Have the nodes read the volumes of a backup that they have written, in parallel
        #[arg(long, conflicts_with = "all")]
        via_nodes: bool,
    },
    /// List the backups in a directory or repository, or the containers in a backup
    #[command(
        alias = "list",
        after_help = "\
Examples:
  phoenixmldb-cluster backup ls backups
  phoenixmldb-cluster backup ls backup.tar"
    )]
    Ls {
        /// Directory, S3 prefix or backup file
        path: PathBuf,
        #[command(flatten)]
        identities: IdentityFlags,
    },
    /// Create a key for encrypted backups, and print its public key
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster backup keygen backup.key
  phoenixmldb-cluster backup keygen backup.key --json")]
    Keygen {
        /// New file for the secret key
        file: PathBuf,
    },
}

impl Command for Backup {
    fn aim(&self) -> String {
        match (&self.look, self.to.as_ref().or(self.repository.as_ref())) {
            (Some(Look::Verify { file, .. }), _) => format!("verify {}", shown(file)),
            (Some(Look::Ls { path, .. }), _) => format!("list {}", shown(path)),
            (Some(Look::Keygen { file }), _) => format!("create {}", shown(file)),
            (None, Some(to)) => format!("back up to {}", shown(to)),
            (None, None) => "back up".to_owned(),
        }
    }

    async fn run(mut self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        match self.look.take() {
            None => Box::pin(self.take(&global)).await,
            Some(_) if self.to.is_some() || self.repository.is_some() => {
                Err(CliError::usage("--to and --repository apply only when taking a backup, not to verify or ls"))
            }
            Some(Look::Verify { file, origin, via_nodes: true, .. }) => {
                let storage = origin.storage(&global)?;
                Box::pin(inspect::verify_via_nodes(&out, &global.client()?, &storage, &file, &origin.origin())).await
            }
            Some(Look::Verify { file, origin, all, .. }) => {
                let verify = if all { inspect::verify_all } else { inspect::verify };
                verify(&out, &origin.storage(&global)?, &file, &origin.origin())
            }
            Some(Look::Ls { path, identities }) => inspect::list(&out, &identities.storage(&global)?, &path),
            Some(Look::Keygen { file }) => keys::generate(&out, &file),
        }
    }
}

impl Backup {
    async fn take(self, global: &Global) -> Result<Exit, CliError> {
        let Self { to, repository, retention, what, .. } = self;
        let out = global.out()?;
        let client = global.client()?;
        let begun = Instant::now();
        let storage = what.identities.storage(global)?;
        // What may read standard input comes first, while Ctrl-C still ends the process at once.
        check_one_input(&[what.since.as_deref(), what.secrets.passphrase_file()])?;
        let since = to.as_deref().zip(what.since.as_deref());
        let base = since.map(|(to, since)| take::open_base(&storage, to, since)).transpose()?;
        let sealed_secrets = what.secrets.take(global, &client).await?;
        let options = take::Options {
            containers: what.containers,
            at: what.at,
            stale: what.stale,
            overwrite: what.overwrite,
            recipients: keys::recipients(&what.encrypt_to)?,
            sealed_secrets,
            round: what.round,
            workers: if what.via_nodes { Workers::Nodes } else { Workers::Here },
            resume: what.resume,
        };
        let retention =
            take::Retention { keep: retention.keep, full_every: retention.full_every, full: retention.full };
        let backup = take::Backup { client: &client, storage: &storage, options: &options, observer: &out };
        let taken = unless_interrupted(Box::pin(async {
            match (&to, &repository) {
                (Some(to), _) => Ok(backup.write_archive(to, base).await?),
                (None, Some(folder)) => Ok(backup.add_to_repository(folder, &retention).await?),
                (None, None) => Err(CliError::usage("--to or --repository is required")),
            }
        }));
        let taken = taken.await.map_err(|error| match error.exit {
            Exit::Interrupted if to.as_deref().is_some_and(is_dash) => {
                error.next("the output is incomplete; discard it and run the command again")
            }
            Exit::Interrupted | Exit::Unhealthy | Exit::Timeout if what.via_nodes => error
                .next("finished volumes are kept; to continue, repeat the command with --resume within five minutes"),
            Exit::Interrupted => error.next("the partial backup was removed; run the command again"),
            Exit::Refused if !what.stale && error.why.contains("is a standby") => {
                error.next("add --stale, or back up the primary")
            }
            Exit::Unhealthy | Exit::Timeout if !what.stale => {
                error.next("phoenixmldb-cluster status; if the other nodes are permanently lost, add --stale")
            }
            _ => error,
        })?;
        backup.record(&taken.written).await;
        summary::tell(&out, taken, begun.elapsed())
    }
}
