//! Opens what `restore`, `restore-node` and `backup verify` read: an archive with its base, or a chain of a repository.

use super::keys::IdentityFlags;
use super::pipes::check_one_input;
use super::refused;
use super::repository::Repository;
use super::storage::Storage;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, quoted};
use crate::values::moment;
use phoenixmldb_backup::{Archive, Input};
use phoenixmldb_types::ContainerName;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub(crate) struct OriginFlags {
    /// Full backup that an incremental backup is based on
    #[arg(long, value_name = "FILE")]
    pub(crate) base: Option<PathBuf>,
    /// In a repository, use the last backup up to this time, such as 2026-01-31T12:00:00Z [default: the newest]
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "base")]
    pub(super) at: Option<u64>,
    #[command(flatten)]
    pub(super) identities: IdentityFlags,
}

impl OriginFlags {
    /// Reads only manifests. Error: the archive lacks its base.
    pub(crate) fn open(&self, global: &Global, from: &Path) -> Result<Archive<Input>, CliError> {
        self.open_in(&global.out()?, &Storage::new(global, &self.identities)?, from)
    }

    /// As [`Self::open`]. Without `--at`, a repository supplies its last backup up to the timestamp `until`.
    pub(crate) fn open_until(
        &mut self,
        global: &Global,
        from: &Path,
        until: Option<u64>,
    ) -> Result<Archive<Input>, CliError> {
        let storage = Storage::new(global, &self.identities)?;
        if until.is_some() && self.repository(&storage, from)?.is_some() {
            self.at = self.at.or(until);
        }
        self.open_in(&global.out()?, &storage, from)
    }

    /// The time of the last backup with this container, if `from` is a repository that has one.
    pub(crate) fn last_with(&self, global: &Global, from: &Path, container: &ContainerName) -> Option<String> {
        let storage = Storage::new(global, &self.identities).ok()?;
        self.repository(&storage, from).ok()??.last_with(container).ok()?
    }

    pub(super) fn open_in(&self, out: &Out, storage: &Storage, from: &Path) -> Result<Archive<Input>, CliError> {
        check_one_input(&[Some(from), self.base.as_deref()])?;
        if let Some(repository) = self.repository(storage, from)? {
            let archive = repository.open_chain(repository.choose(self.at)?)?;
            out.note(&format!("using the backup of {}", archive.manifest().source.time));
            return Ok(archive);
        }
        let archive = open_file(storage, from)?;
        let archive = match &self.base {
            Some(base) => archive.on(open_file(storage, base)?).map_err(refused)?,
            None => archive,
        };
        archive.complete().map_err(refused)?;
        Ok(archive)
    }

    /// The repository at `from`, if there is one. Error: a flag does not fit what is there.
    pub(super) fn repository<'a>(
        &self,
        storage: &'a Storage,
        from: &'a Path,
    ) -> Result<Option<Repository<'a>>, CliError> {
        let repository = storage.list(from)?.map(|files| Repository::new(storage, from, &files));
        match repository.filter(|repository| repository.catalog.archives().next().is_some()) {
            Some(_) if self.base.is_some() => {
                Err(CliError::usage("--base does not apply to a repository, which has the bases").next("omit --base"))
            }
            None if self.at.is_some() => {
                let why = format!("--at chooses a backup in a repository, and {} is none", from.display());
                Err(CliError::usage(why).next("omit --at, or name the location that was given to --repository"))
            }
            repository => Ok(repository),
        }
    }
}

/// Reads every byte. Error: something is damaged.
pub(crate) fn read_whole(archive: &Archive<Input>) -> Result<(), CliError> {
    archive.all_documents().try_for_each(|document| document.map(drop).map_err(refused))
}

pub(super) fn open_file(storage: &Storage, file: &Path) -> Result<Archive<Input>, CliError> {
    if storage.list(file)?.is_some() {
        let next = format!("phoenixmldb-cluster backup ls {}", quoted(&file.display().to_string()));
        return Err(CliError::new(Exit::Failed, format!("{} is a directory", file.display())).next(next));
    }
    storage.open(file)
}
