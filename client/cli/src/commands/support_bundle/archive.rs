//! Writes the files of a bundle as a compressed tar archive, which appears under its name only when it is complete.

use crate::error::CliError;
use crate::exit::Exit;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

pub(super) struct NewArchive {
    path: PathBuf,
    may_replace: bool,
    /// Readable by its owner only, and removed if the command fails.
    partial: NamedTempFile,
}

fn failure(path: &Path, error: &io::Error) -> CliError {
    if error.kind() == ErrorKind::AlreadyExists {
        let why = format!("{} exists", path.display());
        return CliError::new(Exit::Failed, why).next("choose another file name, or add --overwrite to replace it");
    }
    CliError::io(&io::Error::other(format!("{}: {error}", path.display())))
}

impl NewArchive {
    /// Checks the path before any node is asked.
    pub(super) fn create(path: &Path, may_replace: bool) -> Result<Self, CliError> {
        match path.symlink_metadata() {
            Ok(found) if !found.is_file() => {
                let why = format!("{} exists and is not a regular file", path.display());
                return Err(CliError::new(Exit::Failed, why).next("specify a file name: --to bundle.tar.gz"));
            }
            Ok(_) if !may_replace => return Err(failure(path, &ErrorKind::AlreadyExists.into())),
            Ok(_) | Err(_) => {}
        }
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let partial = NamedTempFile::new_in(directory).map_err(|error| failure(path, &error))?;
        Ok(Self { path: path.to_owned(), may_replace, partial })
    }

    fn pack(&self, directory: &str, files: &BTreeMap<String, String>, time: jiff::Timestamp) -> io::Result<()> {
        let mut archive = tar::Builder::new(GzEncoder::new(self.partial.as_file(), Compression::default()));
        for (path, text) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(u64::try_from(time.as_second()).unwrap_or(0));
            archive.append_data(&mut header, format!("{directory}/{path}"), text.as_bytes())?;
        }
        archive.into_inner()?.finish()?.sync_all()
    }

    /// Stores the files below `directory`, and gives the archive its name.
    pub(super) fn write(
        self,
        directory: &str,
        files: &BTreeMap<String, String>,
        time: jiff::Timestamp,
    ) -> Result<(), CliError> {
        self.pack(directory, files, time).map_err(|error| failure(&self.path, &error))?;
        let persisted = if self.may_replace {
            self.partial.persist(&self.path)
        } else {
            self.partial.persist_noclobber(&self.path)
        };
        persisted.map_err(|failed| failure(&self.path, &failed.error))?;
        phoenixmldb_types::files::sync_entry(&self.path).map_err(|error| failure(&self.path, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_regular_file_is_replaced_and_only_on_request() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("bundle.tar.gz");
        let write = |archive: NewArchive| archive.write("bundle", &BTreeMap::new(), jiff::Timestamp::UNIX_EPOCH);
        let overtaken = NewArchive::create(&path, false).unwrap();
        std::fs::write(&path, "earlier").unwrap();
        assert!(write(overtaken).unwrap_err().next.contains("--overwrite"));
        assert!(NewArchive::create(&path, false).err().unwrap().next.contains("--overwrite"));
        assert_eq!(std::fs::read(&path).unwrap(), b"earlier");
        write(NewArchive::create(&path, true).unwrap()).unwrap();
        assert!(std::fs::read(&path).unwrap().starts_with(b"\x1f\x8b"));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
        assert!(NewArchive::create(directory.path(), true).err().unwrap().why.contains("not a regular file"));
    }
}
