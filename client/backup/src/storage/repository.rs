//! Reads a repository: chooses a backup by its time, opens its chain, and compares archives with their records.

use super::locations::Storage;
use crate::chain::Chain;
use crate::job::time_of_day::time;
use crate::job::{Cause, JobError};
use crate::repository::{Catalog, Name, Record, Stored};
use crate::{Archive, BackupError, Input, sha256_of};
use phoenixmldb_bucket::Object;
use phoenixmldb_types::shell;
use phoenixmldb_types::{ContainerName, Timestamp};
use std::path::{Path, PathBuf};

pub(crate) struct Repository<'a> {
    pub(crate) storage: &'a Storage,
    pub(crate) folder: &'a Path,
    pub(crate) catalog: Catalog,
}

/// Says which of the many archives an error is about.
fn about(name: Name, error: JobError) -> JobError {
    JobError { why: format!("{name}: {}", error.why), ..error }
}

impl<'a> Repository<'a> {
    pub(crate) fn new(storage: &'a Storage, folder: &'a Path, files: &[Object]) -> Self {
        let mut catalog = Catalog::default();
        files.iter().for_each(|file| catalog.add(&file.name, file.bytes));
        Self { storage, folder, catalog }
    }

    pub(crate) fn path(&self, name: Name) -> PathBuf {
        self.folder.join(name.to_string())
    }

    pub(crate) fn record(&self, name: Name) -> Result<Option<Record>, JobError> {
        Ok(self.storage.records(self.folder, &[name])?.pop().flatten())
    }

    fn list_command(&self) -> String {
        format!("phoenixmldb-cluster backup ls {}", shell::path(self.folder))
    }

    pub(crate) fn open(&self, name: Name) -> Result<Archive<Input>, JobError> {
        self.storage.open(&self.path(name)).map_err(|error| about(name, error))
    }

    /// The last backup whose snapshot is not after `at`.
    pub(crate) fn choose(&self, at: Option<u64>) -> Result<Name, JobError> {
        let at = at.unwrap_or(u64::MAX);
        let is_by_then = |record: &Record| {
            // Timestamps may have been ahead of the time of day.
            let taken_ms =
                record.time.parse::<jiff::Timestamp>().ok().and_then(|time| u64::try_from(time.as_millisecond()).ok());
            record.timestamp <= at
                || taken_ms.is_some_and(|ms| Timestamp(at).is_time_of_day() && Timestamp::end_of_ms(ms).0 <= at)
        };
        let names = self.catalog.archives().rev().map(|stored| stored.name);
        let (later, earlier): (Vec<Name>, Vec<Name>) = names.partition(|name| name.time_ms > Timestamp(at).ms());
        // Names never go back, so one wrong clock dates all that follow it ahead.
        let records = self.storage.records(self.folder, &later)?;
        if let Some(found) = records.iter().position(|record| record.as_ref().is_some_and(is_by_then)) {
            return Ok(later[found]);
        }
        for name in earlier {
            // A long backup ends at a later snapshot than the one in its name.
            let record = match self.record(name)? {
                Some(record) => record,
                None if at == u64::MAX => return Ok(name),
                None => Record::of(self.open(name)?.manifest(), ""),
            };
            if is_by_then(&record) {
                return Ok(name);
            }
        }
        let why = format!("the repository has no backup from {} or earlier", time(at));
        Err(JobError::new(Cause::Failed, why).next(self.list_command()))
    }

    /// The time of the last backup that has a container of this name. Records list only the numbers of containers, so it
    /// opens the last archive before each change of those.
    pub(crate) fn last_with(&self, container: &ContainerName) -> Result<Option<String>, JobError> {
        let names: Vec<Name> = self.catalog.archives().rev().map(|stored| stored.name).collect();
        let mut seen = None;
        for (name, record) in names.iter().zip(self.storage.records(self.folder, &names)?) {
            let ids: Option<Vec<u64>> = record.map(|record| record.containers.iter().map(|totals| totals.id).collect());
            if ids.is_none() || ids != seen || name.base_ms.is_none() {
                let archive = self.open(*name)?;
                if archive.manifest().containers.iter().any(|known| known.name == *container) {
                    return Ok(Some(archive.manifest().source.time.clone()));
                }
            }
            seen = ids;
        }
        Ok(None)
    }

    /// Error: a backup in the chain is missing. An earlier backup is suggested, but never used in its place.
    pub(crate) fn chain(&self, name: Name) -> Result<Vec<Stored>, JobError> {
        self.catalog.chain(name).map_err(|orphan| {
            let restorable = self.catalog.restorable();
            let is_usable = |earlier: &Name| *earlier < name && restorable.contains_key(&earlier.time_ms);
            let earlier = self.catalog.archives().map(|stored| stored.name).rfind(is_usable);
            let next = match earlier.and_then(|earlier| self.record(earlier).ok().flatten()) {
                Some(record) => format!("the last complete backup before it: --at {}", record.time),
                None => self.list_command(),
            };
            JobError::new(Cause::Failed, format!("the base of {orphan} is missing from the repository")).next(next)
        })
    }

    pub(crate) fn open_chain(&self, name: Name) -> Result<Archive<Input>, JobError> {
        let names = self.chain(name)?;
        let mut chain = Chain::new(self.open(names[0].name)?, &std::env::temp_dir());
        for Stored { name, .. } in &names[1..] {
            chain.push(self.open(*name)?)?;
        }
        let archive = chain.finish()?;
        archive.complete()?;
        Ok(archive)
    }

    /// Reads an archive as it is stored, which needs no key. Returns what is wrong with it.
    pub(crate) fn damage(&self, name: Name) -> Result<Option<String>, JobError> {
        let Some(record) = self.record(name)? else {
            return Ok(Some(format!("the record of {name} is missing or damaged")));
        };
        let found =
            sha256_of(self.storage.guarded(self.storage.input(&self.path(name))?)).map_err(BackupError::from)?;
        Ok((found != record.file_sha256).then(|| format!("{name} is corrupt: its SHA-256 checksum has changed")))
    }
}
