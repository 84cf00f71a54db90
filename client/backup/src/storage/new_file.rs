//! A file that appears under its name when it is whole. Until then it has another name, and no failure leaves it
//! behind. It is not a `tempfile`, because a lock on the fixed `.partial` name has to keep a second backup out.

use crate::job::extended;
use crate::job::random::random_name;
use crate::job::{Cause, JobError};
use crate::limits::{ABANDONED_AFTER_MS, UNSYNCED_BYTES_MAX};
use fs_err::File;
use phoenixmldb_types::files::sync_entry;
use phoenixmldb_types::shell;
use std::fs::{Permissions, TryLockError};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Ends the name of a file that is still being written.
pub(crate) const PARTIAL: &str = ".partial";

/// The mode of a directory that a group shares: setgid, and all permissions for the group.
const SHARED_MODE: u32 = 0o2070;

/// Dropped before [`NewFile::publish`], the file is removed.
pub(crate) struct NewFile {
    path: PathBuf,
    /// The name until then. Where locks do not work, another process may take that name away.
    partial: PathBuf,
    file: File,
    is_locked: bool,
    unsynced_bytes: u64,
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

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn is_shared(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|found| found.mode() & SHARED_MODE == SHARED_MODE)
}

/// Whether the name still leads to this open file.
fn is_named(file: &File, name: &Path) -> bool {
    let (Ok(open), Ok(named)) = (file.metadata(), name.symlink_metadata()) else { return false };
    (open.dev(), open.ino()) == (named.dev(), named.ino())
}

/// Creates a directory unless it exists. Only its owner can use it, or also the group that shares its parent.
pub(crate) fn create_folder(folder: &Path) -> Result<(), JobError> {
    let missing = folder.ancestors().take_while(|ancestor| !ancestor.as_os_str().is_empty() && !ancestor.is_dir());
    for new in Vec::from_iter(missing).into_iter().rev() {
        let mode = if is_shared(folder_of(new)) { 0o770 } else { 0o700 };
        let created = std::fs::DirBuilder::new().recursive(true).mode(mode).create(new);
        created.map_err(|error| JobError::io(&std::io::Error::other(format!("{}: {error}", folder.display()))))?;
        if is_shared(folder_of(new)) && !is_shared(new) {
            // The umask has removed the group. If a sandbox forbids this, only nodes of another user fail, and they say why.
            drop(std::fs::set_permissions(new, Permissions::from_mode(mode | SHARED_MODE)));
        }
    }
    Ok(())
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
        let mut partial = extended(path, PARTIAL);
        let mut is_alone = true;
        let file = match Self::open(&partial) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                is_alone = Self::remove_abandoned(&partial)?;
                if !is_alone {
                    partial = extended(path, &format!(".{}{PARTIAL}", random_name()?));
                }
                Self::open(&partial)
            }
            opened => opened,
        };
        let file = file.map_err(|error| JobError::io(&error))?;
        // Says to others that this file is not abandoned. Some file systems have no locks, and can do without.
        let is_locked = file.file().try_lock().is_ok() && is_alone;
        Ok(Self { path: path.to_owned(), partial, file, is_locked, unsynced_bytes: 0 })
    }

    /// Lets the group read the file if it shares the directory. Some file systems have fixed modes, so failures are ignored.
    pub(crate) fn share_with_group(&self) {
        if is_shared(self.folder()) {
            drop(self.file.set_permissions(Permissions::from_mode(0o640)));
        }
    }

    /// Whether a lock keeps other processes from writing the same path.
    pub(crate) const fn is_locked(&self) -> bool {
        self.is_locked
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

    /// Removes what a killed process has left. Returns false if no lock can tell, and the file is recent. Error: the process lives.
    pub(crate) fn remove_abandoned(partial: &Path) -> Result<bool, JobError> {
        let io = |error| JobError::io(&error);
        check_name(partial, true)?;
        if !fs_err::symlink_metadata(partial).map_err(io)?.is_file() {
            return fs_err::remove_file(partial).map(|()| true).map_err(io);
        }
        // NFS grants an exclusive lock only on a file that is open for writing.
        let file = fs_err::OpenOptions::new().write(true).open(partial).map_err(io)?;
        let age = file.metadata().and_then(|found| found.modified()).map_err(io)?.elapsed().unwrap_or_default();
        match file.file().try_lock() {
            Err(TryLockError::Error(_)) if age < Duration::from_millis(ABANDONED_AFTER_MS) => Ok(false),
            Ok(()) | Err(TryLockError::Error(_)) if is_named(&file, partial) => {
                fs_err::remove_file(partial).map(|()| true).map_err(io)
            }
            Ok(()) | Err(_) => {
                let why = format!("another backup is writing {}", partial.display());
                Err(JobError::new(Cause::Failed, why).next("wait for it to finish, or choose another file name"))
            }
        }
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// Writes some of the bytes, and returns their number.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if self.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        self.file.write(bytes).inspect(|written| self.unsynced_bytes += *written as u64)
    }

    /// The directory that contains the file.
    pub(crate) fn folder(&self) -> &Path {
        folder_of(&self.path)
    }

    /// Gives the file its name, after all of it is on the disk. Error: another process has removed or replaced it.
    pub(crate) fn publish(self, may_replace: bool) -> Result<(), JobError> {
        let io = |error| JobError::io(&error);
        self.file.sync_all().map_err(io)?;
        // Somebody else may have written the file meanwhile.
        check_name(&self.path, may_replace)?;
        // Nobody can take a private name away between the check and the rename. Some file systems have no links.
        let private = extended(&self.partial, &format!(".{}{PARTIAL}", random_name()?));
        let source = if std::fs::hard_link(&self.partial, &private).is_ok() { &private } else { &self.partial };
        let renamed = if is_named(&self.file, &self.partial) {
            fs_err::rename(source, &self.path).map_err(io)
        } else {
            let why = format!("another process has removed or replaced {}", self.partial.display());
            Err(JobError::new(Cause::Storage, why).next("let only one backup at a time write to this location"))
        };
        renamed.inspect_err(|_| drop(std::fs::remove_file(&private)))?;
        let path = self.path.clone();
        drop(self);
        sync_entry(&path).map_err(io)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if is_named(&self.file, &self.partial) {
            // An error has nobody to go to, and the next backup removes the file.
            drop(std::fs::remove_file(&self.partial));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn the_file_of_another_process_is_neither_published_nor_removed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("b.tar");
        let first = NewFile::create(&path, false).unwrap();
        // As on a mount whose locks do not reach other hosts.
        first.file().file().unlock().unwrap();
        let second = NewFile::create(&path, false).unwrap();
        second.file().write_all(b"second").unwrap();
        assert!(first.publish(false).unwrap_err().why.contains("removed or replaced"));
        assert_eq!(names(folder.path()), ["b.tar.partial"]);
        second.publish(false).unwrap();
        assert_eq!((names(folder.path()).len(), std::fs::read(&path).unwrap()), (1, b"second".to_vec()));
    }

    #[test]
    fn only_the_group_of_a_setgid_directory_gains_access() {
        for (parent, expected) in [(0o2770, [0o2770, 0o640]), (0o777, [0o700, 0o600])] {
            let root = tempfile::tempdir().unwrap();
            std::fs::set_permissions(root.path(), Permissions::from_mode(parent)).unwrap();
            let folder = root.path().join("prod/b.tar.volumes");
            create_folder(&folder).unwrap();
            let new = NewFile::create(&folder.join("1.tar"), false).unwrap();
            new.share_with_group();
            let found = [folder.metadata().unwrap(), new.file().metadata().unwrap()];
            assert_eq!(found.map(|found| found.mode() & 0o7777), expected);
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
