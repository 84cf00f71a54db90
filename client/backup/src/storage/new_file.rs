//! A file that appears under its name when it is whole. Until then it has another name, and no failure leaves it
//! behind.

use crate::job::extended;
use crate::job::{Cause, JobError};
use fs_err::File;
use phoenixmldb_types::shell;
use std::fs::TryLockError;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Ends the name of a file that is still being written.
pub(crate) const PARTIAL: &str = ".partial";

/// Dropped before [`NewFile::publish`], the file is removed.
pub(crate) struct NewFile {
    path: PathBuf,
    /// The name until then. `None`: the file has its own.
    partial: Option<PathBuf>,
    file: File,
}

fn exists(path: &Path) -> JobError {
    let why = format!("{} exists", path.display());
    JobError::new(Cause::Failed, why).next("choose another file name, or add --overwrite to replace it")
}

/// Errors: the name belongs to anything but a regular file, or to one that may not be replaced.
fn check_name(path: &Path, may_replace: bool) -> Result<(), JobError> {
    // `/dev/stdout` links into `/proc`, and resolves to a regular file when the output is redirected.
    let is_descriptor = path.read_link().is_ok_and(|target| target.starts_with("/proc"));
    if is_descriptor || path.metadata().is_ok_and(|found| !found.is_file()) {
        let why = format!("{} is not a regular file, and a backup never replaces it", path.display());
        return Err(
            JobError::new(Cause::Failed, why).next("back up to a regular file, or use --to - and redirect the output")
        );
    }
    if !may_replace && path.symlink_metadata().is_ok() { Err(exists(path)) } else { Ok(()) }
}

/// Makes the name of a new file or directory durable.
pub fn sync_entry(path: &Path) -> std::io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // Windows cannot open a directory, and neither can a user who may only write to it.
    let Ok(directory) = fs_err::File::open(parent) else { return Ok(()) };
    match directory.sync_all() {
        // Some network file systems do not sync directories.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

/// Creates a directory that only its owner can use, unless it exists.
pub(crate) fn create_folder(folder: &Path) -> Result<(), JobError> {
    let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
    created.map_err(|error| JobError::io(&std::io::Error::other(format!("{}: {error}", folder.display()))))
}

impl NewFile {
    /// Only the owner can read the new file. Errors: the path exists, unless it is a regular file that may be replaced;
    /// another process writes the same file.
    pub(crate) fn create(path: &Path, may_replace: bool) -> Result<Self, JobError> {
        if path.file_name().is_none() || path.is_dir() {
            let next = format!("--to {}", shell::path(path.join("backup.tar")));
            return Err(JobError::new(Cause::Failed, format!("{} is a directory", path.display())).next(next));
        }
        check_name(path, may_replace)?;
        let partial = extended(path, PARTIAL);
        let file = match Self::open(&partial) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Self::remove_abandoned(&partial)?;
                Self::open(&partial)
            }
            opened => opened,
        };
        let file = file.map_err(|error| JobError::io(&error))?;
        let new = Self { path: path.to_owned(), partial: Some(partial), file };
        // Says to others that this file is not abandoned. Some file systems have no locks, and can do without.
        drop(new.file.file().try_lock());
        Ok(new)
    }

    /// Whether writing `path` would replace or remove `other`, however either is spelled or linked.
    pub(crate) fn would_destroy(path: &Path, other: &Path) -> bool {
        let identity = |file: &Path| file.metadata().ok().map(|found| (found.dev(), found.ino()));
        let other = identity(other);
        other.is_some() && (identity(path) == other || identity(&extended(path, PARTIAL)) == other)
    }

    fn open(partial: &Path) -> std::io::Result<File> {
        let mut options = fs_err::OpenOptions::new();
        options.write(true).create_new(true);
        #[cfg(unix)]
        {
            use fs_err::os::unix::fs::OpenOptionsExt;
            options.mode(0o600);
        }
        options.open(partial)
    }

    /// Removes what a killed process has left. Error: the process lives.
    pub(crate) fn remove_abandoned(partial: &Path) -> Result<(), JobError> {
        let io = |error| JobError::io(&error);
        check_name(partial, true)?;
        let is_file = fs_err::symlink_metadata(partial).map_err(io)?.is_file();
        if is_file && matches!(File::open(partial).map_err(io)?.file().try_lock(), Err(TryLockError::WouldBlock)) {
            let why = format!("another backup is writing {}", partial.display());
            return Err(JobError::new(Cause::Failed, why).next("wait for it to finish, or choose another file name"));
        }
        fs_err::remove_file(partial).map_err(io)
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// The directory that contains the file.
    pub(crate) fn folder(&self) -> &Path {
        self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Gives the file its name, after all of it is on the disk.
    pub(crate) fn publish(mut self, may_replace: bool) -> Result<(), JobError> {
        let io = |error| JobError::io(&error);
        self.file.sync_all().map_err(io)?;
        // Somebody else may have written the file meanwhile.
        check_name(&self.path, may_replace)?;
        if let Some(partial) = &self.partial {
            fs_err::rename(partial, &self.path).map_err(io)?;
        }
        self.partial = None;
        sync_entry(&self.path).map_err(io)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // An error has nobody to go to: the command has failed already, and says why.
        self.partial.take().map(std::fs::remove_file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn names(folder: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(folder).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn only_a_regular_file_is_ever_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let late = NewFile::create(&path("late"), true).unwrap();
        let pipes = ["late", "pipe", "b.tar.partial"].map(path);
        assert!(std::process::Command::new("mkfifo").args(&pipes).status().unwrap().success());
        std::os::unix::fs::symlink("pipe", path("link")).unwrap();
        std::os::unix::fs::symlink("/proc/self/fd/1", path("stdout")).unwrap();
        assert!(late.publish(true).unwrap_err().why.contains("not a regular file"));
        for name in ["pipe", "link", "stdout", "b.tar"] {
            for may_replace in [false, true] {
                let error = NewFile::create(&path(name), may_replace).err().unwrap();
                assert!(error.why.contains("never replaces") && !error.next.contains("--overwrite"), "{error:?}");
            }
        }
        assert_eq!(names(folder.path()), ["b.tar.partial", "late", "link", "pipe", "stdout"]);
    }

    #[test]
    fn a_file_appears_whole_or_not_at_all() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("b.tar");
        let new = NewFile::create(&path, false).unwrap();
        new.file().write_all(b"one").unwrap();
        assert_eq!(names(folder.path()), ["b.tar.partial"]);
        drop(new);
        assert_eq!(names(folder.path()), [""; 0]);

        let new = NewFile::create(&path, false).unwrap();
        new.file().write_all(b"two").unwrap();
        new.publish(false).unwrap();
        assert_eq!((names(folder.path()), std::fs::read(&path).unwrap()), (vec!["b.tar".to_owned()], b"two".to_vec()));
        assert!(NewFile::create(&path, false).err().unwrap().why.ends_with("b.tar exists"));

        let new = NewFile::create(&path, true).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"two", "the old file stays until the new one is whole");
        new.publish(true).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"");
    }

    #[test]
    fn a_file_at_risk_is_recognized_under_any_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for name in ["base.tar", "other.tar", "left.tar.partial"] {
            std::fs::write(path(name), "").unwrap();
        }
        std::os::unix::fs::symlink("base.tar", path("latest.tar")).unwrap();
        for (to, base, is_at_risk) in [
            ("base.tar", "./base.tar", true),
            ("base.tar", "latest.tar", true),
            ("left.tar", "left.tar.partial", true),
            ("other.tar", "base.tar", false),
            ("new.tar", "base.tar", false),
            ("new.tar", "none.tar", false),
        ] {
            assert_eq!(NewFile::would_destroy(&path(to), &path(base)), is_at_risk, "{to} on {base}");
        }
    }

    #[test]
    fn only_an_abandoned_file_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("b.tar");
        std::fs::write(folder.path().join("b.tar.partial"), "left by a killed process").unwrap();
        let first = NewFile::create(&path, false).unwrap();
        let second = NewFile::create(&path, false).err().unwrap();
        assert!(second.why.contains("another backup is writing"), "{}", second.why);
        first.publish(false).unwrap();
        assert_eq!(names(folder.path()), ["b.tar"]);
    }
}
