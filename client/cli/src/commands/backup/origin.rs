//! The flags that select the backup which `restore`, `restore-node` and `backup verify` read.

use super::keys::IdentityFlags;
use crate::error::CliError;
use crate::global::Global;
use crate::values::moment;
use phoenixmldb_backup::storage::{Origin, Storage};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct OriginFlags {
    /// Full backup that an incremental backup is based on
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
    /// In a repository, use the last backup up to this time, such as 2026-01-31T12:00:00Z [default: the newest]
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "base")]
    at: Option<u64>,
    #[command(flatten)]
    identities: IdentityFlags,
}

impl OriginFlags {
    pub(crate) fn origin(&self) -> Origin {
        Origin { base: self.base.clone(), at: self.at }
    }

    pub(crate) fn storage(&self, global: &Global) -> Result<Storage, CliError> {
        self.identities.storage(global)
    }
}
