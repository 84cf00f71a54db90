//! `backup`: writes the documents of a cluster to one archive, as they are at one moment, and looks at archives.
//!
//! | file | what |
//! |---|---|
//! | `take` | chooses the moment and the containers, and writes the archive |
//! | `pass` | adds to an archive what it lacks of each container |
//! | `download` | reads documents in bounded memory; also for `restore` |
//! | `pipes` | standard output and standard input; also for `restore` |
//! | `new_file` | a file that appears when it is whole, and not before |
//! | `overwrite` | whether an existing backup may be replaced |
//! | `secrets` | users, roles and keys; also for `restore` |
//! | `inspect` | `backup ls` and `backup verify` |
//! | `containers` | which containers there are; also for `restore` |
//! | `calls` | calls side by side, within a bound of memory; also for `restore` |
//! | `interruption` | Ctrl-C; also for `restore` |
//! | `progress` | how far a long command is; also for `restore` |

pub(crate) mod batches;
pub(crate) mod calls;
pub(crate) mod containers;
pub(crate) mod download;
pub(crate) mod inspect;
pub(crate) mod interruption;
mod new_file;
mod overwrite;
mod pass;
pub(crate) mod pipes;
pub(crate) mod progress;
pub(crate) mod secrets;
mod take;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::{duration, moment};
use phoenixmldb_backup::{Archive, BackupError};
use phoenixmldb_types::ContainerName;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Write a consistent snapshot of all documents to a file
#[derive(clap::Parser)]
#[command(
    subcommand_negates_reqs = true,
    after_help = "\
Examples:
  phoenixmldb-cluster backup --to backup.tar --overwrite
  phoenixmldb-cluster backup --to orders.tar --container orders --at 2026-01-31T12:00:00Z
  phoenixmldb-cluster backup --to all.tar --with-secrets --passphrase-file password.txt
  phoenixmldb-cluster backup verify backup.tar"
)]
pub(crate) struct Backup {
    #[command(subcommand)]
    look: Option<Look>,
    /// Backup file to write, or - for standard output
    #[arg(long, value_name = "FILE", required = true)]
    to: Option<PathBuf>,
    #[command(flatten)]
    what: What,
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
    /// Back up from the surviving replicas after a permanent loss of quorum
    #[arg(long, conflicts_with_all = ["at", "since"])]
    stale: bool,
    /// Replace an existing file once the new backup is complete, unless it is a backup of another cluster
    #[arg(long)]
    overwrite: bool,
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
        /// Backup file, or - for standard input
        file: PathBuf,
        /// Full backup that an incremental backup is based on
        #[arg(long, value_name = "FILE")]
        base: Option<PathBuf>,
    },
    /// List the backups in a directory, or the containers in a backup
    #[command(
        alias = "list",
        after_help = "\
Examples:
  phoenixmldb-cluster backup ls backups
  phoenixmldb-cluster backup ls backup.tar"
    )]
    Ls {
        /// Directory or backup file
        path: PathBuf,
    },
}

impl Command for Backup {
    fn aim(&self) -> String {
        match &self.look {
            Some(Look::Verify { file, .. }) => format!("verify {}", file.display()),
            Some(Look::Ls { path }) => format!("list {}", path.display()),
            None => format!("back up to {}", self.to.as_deref().unwrap_or(Path::new("a file")).display()),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        match (self.look, self.to) {
            (Some(Look::Verify { file, base }), None) => inspect::verify(&global.out()?, &file, base.as_deref()),
            (Some(Look::Ls { path }), None) => inspect::list(&global.out()?, &path),
            (None, Some(to)) => take::run(&global, &to, self.what).await,
            (Some(_), Some(_)) => Err(CliError::usage("--to applies only when taking a backup, not to verify or ls")),
            (None, None) => Err(CliError::usage("--to is required")),
        }
    }
}

/// The error for an archive that cannot be written or used.
pub(crate) fn refused(error: BackupError) -> CliError {
    let next = error.help();
    CliError::new(Exit::Failed, error.to_string()).next(next)
}

/// Opens an archive, on its base if there is one.
pub(crate) fn open_on(file: &Path, base: Option<&Path>) -> Result<Archive<fs_err::File>, CliError> {
    pipes::check_one_input(&[Some(file), base])?;
    let (archive, base) = (open(file)?, base.map(open).transpose()?);
    match base {
        Some(base) => archive.on(base).map_err(refused),
        None => Ok(archive),
    }
}

pub(crate) fn open(file: &Path) -> Result<Archive<fs_err::File>, CliError> {
    if file.is_dir() && !pipes::is_dash(file) {
        let next = format!("phoenixmldb-cluster backup ls {}", crate::output::quoted(&file.display().to_string()));
        return Err(CliError::new(Exit::Failed, format!("{} is a directory", file.display())).next(next));
    }
    Archive::open(pipes::open_seekable(file)?).map_err(refused)
}
