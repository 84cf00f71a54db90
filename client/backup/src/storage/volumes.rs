//! Opens, checks and removes the volumes of a backup.

use super::locations::{Storage, address};
use crate::chain::Chain;
use crate::job::{Cause, JobError};
use crate::volume::{Volume, VolumeFile, folder_of, run_of};
use crate::{Archive, BackupError, Input, sha256_of};
use phoenixmldb_bucket::Object;
use std::path::Path;

const KEEP_TOGETHER: &str =
    "keep the directory of volumes beside its archive, under the archive's name followed by .volumes";

impl Storage {
    /// Error: the volume is missing.
    pub(crate) fn check_volume(&self, path: &Path) -> Result<(), JobError> {
        let missing = || JobError::new(Cause::Failed, format!("{} is missing", path.display())).next(KEEP_TOGETHER);
        self.is_file(path)?.then_some(()).ok_or_else(missing)
    }

    fn open_volume(&self, volume: &VolumeFile) -> Result<Archive<Input>, JobError> {
        self.check_volume(&volume.path)?;
        let path = volume.path.display();
        let archive = self.input(&volume.path).and_then(|input| Ok(self.archive(input)?));
        let archive = archive.map_err(|error| JobError { why: format!("{path}: {}", error.why), ..error })?;
        if archive.sha256() != volume.manifest_sha256 {
            return Err(BackupError::damaged(&path.to_string(), "it is not the volume that the backup lists").into());
        }
        Ok(archive.named(&volume.path))
    }

    /// The documents of one range, with all changes applied.
    pub(crate) fn open_volumes(&self, volumes: &[VolumeFile]) -> Result<Archive<Input>, JobError> {
        let (full, increments) = volumes.split_first().ok_or_else(|| JobError::invalid("no volume is named"))?;
        let mut chain = Chain::new(self.open_volume(full)?, &self.scratch_folder);
        for volume in increments {
            chain.push(self.open_volume(volume)?)?;
        }
        let archive = chain.finish()?;
        archive.complete()?;
        Ok(archive)
    }

    /// Opens all volumes at once, for a reader that needs the documents in the order of their names.
    pub fn with_volumes(&self, archive: Archive<Input>) -> Result<Archive<Input>, JobError> {
        let volumes = archive.volumes().iter().map(|chain| self.open_volumes(chain));
        let volumes = volumes.collect::<Result<Vec<_>, _>>()?;
        Ok(archive.holding(&volumes))
    }

    /// Reads every byte of a backup. Error: something is damaged.
    pub fn read_whole(&self, archive: &Archive<Input>) -> Result<(), JobError> {
        let read = |archive: &Archive<Input>| {
            archive.all_documents().try_for_each(|document| document.map(drop))?;
            let mut histories = (0..archive.manifest().containers.len()).flat_map(|place| archive.history(place));
            histories.try_for_each(|version| version.map(drop))
        };
        if archive.volumes().is_empty() {
            return Ok(read(archive)?);
        }
        archive.volumes().iter().try_for_each(|chain| Ok(read(&self.open_volumes(chain)?)?))
    }

    /// The files that backups have written into the archive's directory of volumes.
    pub(crate) fn volume_files(&self, archive: &Path) -> Result<Vec<Object>, JobError> {
        let mut files = self.list(&folder_of(archive).join(""))?.unwrap_or_default();
        files.retain(|file| run_of(&file.name).is_some());
        Ok(files)
    }

    /// A volume that is missing or has another size.
    pub(crate) fn lacking_volume(&self, archive: &Path, volumes: &[Volume]) -> Result<Option<String>, JobError> {
        if volumes.is_empty() {
            return Ok(None);
        }
        let files = self.volume_files(archive)?;
        let is_there =
            |volume: &&Volume| files.iter().any(|file| file.name == volume.file && file.bytes == volume.bytes);
        let lacking = volumes.iter().find(|volume| !is_there(volume));
        Ok(lacking
            .map(|volume| format!("{} is missing or has changed", folder_of(archive).join(&volume.file).display())))
    }

    /// Reads a volume as it is stored, which needs no key. Returns what is wrong with it.
    pub(crate) fn volume_damage(&self, path: &Path, sha256: &str) -> Result<Option<String>, JobError> {
        if !self.is_file(path)? {
            return Ok(Some(format!("{} is missing", path.display())));
        }
        let found = sha256_of(self.guarded(self.input(path)?)).map_err(BackupError::from)?;
        Ok((found != sha256).then(|| format!("{} is corrupt: its SHA-256 checksum has changed", path.display())))
    }

    /// Removes files from the archive's directory of volumes, and the directory if that leaves it empty.
    pub(crate) fn remove_volumes(&self, archive: &Path, is_unused: impl Fn(&str) -> bool) -> Result<(), JobError> {
        let folder = folder_of(archive);
        let files = self.volume_files(archive)?.into_iter().map(|file| file.name);
        self.remove(&folder, &Vec::from_iter(files.filter(|file| is_unused(file))))?;
        drop(address(&folder)?.is_none().then(|| std::fs::remove_dir(&folder)));
        Ok(())
    }
}
