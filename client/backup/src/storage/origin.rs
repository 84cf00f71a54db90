//! Opens what `restore`, `restore-node` and `backup verify` read: an archive with its base, or a chain of a repository.

use super::locations::Storage;
use super::pipes::check_one_input;
use super::repository::Repository;
use crate::job::{Cause, JobError, Observer};
use crate::{Archive, Input};
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::shell;
use std::path::{Path, PathBuf};

/// Identifies a backup, together with the path of an archive or a repository.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    /// The full backup that an incremental archive is based on.
    pub base: Option<PathBuf>,
    /// In a repository, selects the last backup up to this timestamp instead of the newest.
    pub at: Option<u64>,
}

impl Origin {
    /// Without [`Self::at`], makes a repository supply its last backup up to the timestamp `until`.
    pub fn until(mut self, storage: &Storage, from: &Path, until: Option<u64>) -> Result<Self, JobError> {
        if until.is_some() && self.repository(storage, from)?.is_some() {
            self.at = self.at.or(until);
        }
        Ok(self)
    }

    /// The time of the last backup with this container, if `from` is a repository that has one.
    pub fn last_with(&self, storage: &Storage, from: &Path, container: &ContainerName) -> Option<String> {
        self.repository(storage, from).ok()??.last_with(container).ok()?
    }

    /// Reads only manifests. Error: the archive lacks its base.
    pub fn open(&self, observer: &dyn Observer, storage: &Storage, from: &Path) -> Result<Archive<Input>, JobError> {
        check_one_input(&[Some(from), self.base.as_deref()])?;
        if let Some(repository) = self.repository(storage, from)? {
            let archive = repository.open_chain(repository.choose(self.at)?)?;
            observer.note(&format!("using the backup of {}", archive.manifest().source.time));
            return Ok(archive);
        }
        let archive = open_file(storage, from)?;
        let archive = match &self.base {
            Some(base) => archive.on(open_file(storage, base)?)?,
            None => archive,
        };
        archive.complete()?;
        Ok(archive)
    }

    /// The repository at `from`, if there is one. Error: a flag does not fit what is there.
    pub(crate) fn repository<'a>(
        &self,
        storage: &'a Storage,
        from: &'a Path,
    ) -> Result<Option<Repository<'a>>, JobError> {
        let repository = storage.list(from)?.map(|files| Repository::new(storage, from, &files));
        match repository.filter(|repository| repository.catalog.archives().next().is_some()) {
            Some(_) if self.base.is_some() => {
                Err(JobError::invalid("--base does not apply to a repository, which has the bases").next("omit --base"))
            }
            None if self.at.is_some() => {
                let why = format!("--at chooses a backup in a repository, and {} is none", from.display());
                Err(JobError::invalid(why).next("omit --at, or name the location that was given to --repository"))
            }
            repository => Ok(repository),
        }
    }
}

pub(crate) fn open_file(storage: &Storage, file: &Path) -> Result<Archive<Input>, JobError> {
    if storage.list(file)?.is_some() {
        let next = format!("phoenixmldb-cluster backup ls {}", shell::path(file));
        return Err(JobError::new(Cause::Failed, format!("{} is a directory", file.display())).next(next));
    }
    storage.open(file)
}
