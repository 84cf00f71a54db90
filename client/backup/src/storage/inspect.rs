//! Lists and checks all archives of a directory or a prefix.

use super::locations::Storage;
use super::new_file::PARTIAL;
use super::origin::Origin;
use super::repository::Repository;
use crate::job::{Cause, JobError};
use crate::repository::{Name, Record};
use crate::volume::{folder_of, parse_plan, run_of, total_bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The result of [`Storage::check_repository`].
pub struct RepositoryCheck {
    /// How many archives were checked.
    pub backups: usize,
    /// Empty if the repository is intact.
    pub problems: Vec<String>,
}

/// The archives of a directory or a prefix.
pub struct Inventory {
    /// The usable backups, oldest first.
    pub found: Vec<ListedBackup>,
    /// The other archives, sorted by name.
    pub refused: Vec<UnusableFile>,
}

/// An archive whose record or manifest could be read.
pub struct ListedBackup {
    /// The file name, without its directory.
    pub name: String,
    /// The size of the file and its volumes as they are stored.
    pub bytes: u64,
    /// A summary of its contents.
    pub record: Record,
}

/// A file that looks like an archive, but cannot be restored.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct UnusableFile {
    /// The file name, without its directory.
    pub name: String,
    /// The explanation for the user.
    pub why: String,
}

impl Storage {
    /// Compares every archive of a repository with its record, which needs no key.
    pub fn check_repository(&self, folder: &Path, origin: &Origin) -> Result<RepositoryCheck, JobError> {
        let Some(repository) = origin.repository(self, folder)? else {
            let why = format!("{} is not a repository with backups", folder.display());
            return Err(JobError::new(Cause::Failed, why).next("omit --all, or name the location of --repository"));
        };
        let restorable = repository.catalog.restorable();
        let mut problems = Vec::new();
        for stored in repository.catalog.archives() {
            problems.extend(repository.damage(stored.name)?);
            let volumes_folder = folder_of(&repository.path(stored.name));
            for volume in repository.record(stored.name)?.unwrap_or_default().volumes {
                problems.extend(self.volume_damage(&volumes_folder.join(&volume.file), &volume.sha256)?);
            }
            if !restorable.contains_key(&stored.name.time_ms) {
                problems.push(format!("{} depends on a backup that is missing", stored.name));
            }
        }
        let backups = repository.catalog.archives().count();
        Ok(RepositoryCheck { backups, problems })
    }

    /// Lists a directory or a prefix; `None` if the path is neither. Files that are not archives are left out, unless
    /// they end in `.tar`, `.age` or `.partial`.
    pub fn inventory(&self, folder: &Path) -> Result<Option<Inventory>, JobError> {
        let Some(files) = self.list(folder)? else { return Ok(None) };
        let catalog = Repository::new(self, folder, &files).catalog;
        let names: Vec<Name> = catalog.archives().map(|stored| stored.name).collect();
        let mut records: BTreeMap<Name, Option<Record>> =
            names.iter().copied().zip(self.records(folder, &names)?).collect();
        let restorable = catalog.restorable();
        let mut found = Vec::new();
        let mut refused = Vec::new();
        let mut plans = Vec::new();
        for file in files {
            let dated = Name::parse(&file.name);
            if file.name.ends_with(PARTIAL) {
                refused.push(UnusableFile {
                    name: file.name,
                    why: "unfinished; delete it unless a command is still writing it".to_owned(),
                });
            } else if parse_plan(&file.name).is_some() {
                plans.push(file.name);
            } else if dated.is_some_and(|name| !restorable.contains_key(&name.time_ms)) {
                refused
                    .push(UnusableFile { name: file.name, why: "a backup that it depends on is missing".to_owned() });
            } else if let Some(record) = dated.and_then(|name| records.remove(&name).flatten()) {
                found.push(ListedBackup {
                    name: file.name,
                    bytes: file.bytes.saturating_add(total_bytes(&record.volumes)),
                    record,
                });
            } else if dated.is_some() || !Name::is_of_repository(&file.name) {
                match self.open(&folder.join(&file.name)) {
                    Ok(archive) => {
                        let record = Record::of(archive.manifest(), archive.sha256());
                        found.push(ListedBackup {
                            name: file.name,
                            bytes: file.bytes.saturating_add(total_bytes(&record.volumes)),
                            record,
                        });
                    }
                    Err(error) if file.name.ends_with(".tar") || file.name.ends_with(".age") => {
                        refused.push(UnusableFile { name: file.name, why: error.why });
                    }
                    Err(_) => {}
                }
            }
        }
        // A plan outlives its backup where the command may not delete files.
        let published: BTreeSet<&str> =
            found.iter().filter_map(|backup| run_of(&backup.record.volumes.first()?.file)).collect();
        plans.retain(|plan| parse_plan(plan).is_some_and(|(_, run)| !published.contains(run)));
        let why = "unfinished; unless it is still running or a later backup exists, continue it with --resume";
        refused.extend(plans.into_iter().map(|name| UnusableFile { name, why: why.to_owned() }));
        let mut whole = Vec::new();
        for backup in found {
            let path = folder.join(&backup.name);
            // The volumes are beside the target of a link.
            match self.lacking_volume(&path.canonicalize().unwrap_or(path), &backup.record.volumes)? {
                Some(why) => refused.push(UnusableFile { name: backup.name, why }),
                None => whole.push(backup),
            }
        }
        whole.sort_by(|a, b| (a.record.timestamp, &a.name).cmp(&(b.record.timestamp, &b.name)));
        refused.sort();
        Ok(Some(Inventory { found: whole, refused }))
    }
}
