//! Replaces a file so that a crash leaves either the old content or the new one.
//!
//! Callers name the partial file, so that a killed process leaves at most one, which the next attempt removes.

use fs_err::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use tempfile::TempPath;

/// Replaces a file atomically and durably; see [`replace_with`].
pub fn replace(file: &Path, partial: &Path, bytes: &[u8], is_private: bool) -> io::Result<()> {
    replace_with(file, partial, is_private, |new| new.write_all(bytes).and_then(|()| new.sync_all()))?;
    sync_entry(file)
}

/// Lets `write` fill `partial`, which has to be on the same disk, and renames it to `file`. Syncs nothing. A symbolic link is
/// replaced, not followed. With `is_private` only the owner can read the file, from its first byte on.
pub fn replace_with(
    file: &Path,
    partial: &Path,
    #[cfg_attr(not(unix), allow(unused_variables))] is_private: bool,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    fs_err::os::unix::fs::OpenOptionsExt::mode(&mut options, if is_private { 0o600 } else { 0o666 });
    let mut new = options.open(partial).or_else(|error| match error.kind() {
        ErrorKind::AlreadyExists => fs_err::remove_file(partial).and_then(|()| options.open(partial)),
        _ => Err(error),
    })?;
    let removed_on_error = TempPath::try_from_path(partial)?;
    write(&mut new)?;
    drop(new);
    removed_on_error.persist(file).map_err(|failed| {
        let why = format!("failed to rename file from `{}` to `{}`", partial.display(), file.display());
        io::Error::new(failed.error.kind(), format!("{why}: {}", failed.error))
    })
}

/// Makes the name of a file or directory durable, by syncing the directory that contains it.
pub fn sync_entry(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match File::open(folder).map(|directory| directory.sync_all()) {
        // Windows cannot open a directory, and neither can a user who may only write to it.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        // Some network file systems do not sync directories.
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced?,
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn a_failed_write_leaves_the_old_file_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let (file, partial) = (folder.path().join("a"), folder.path().join("a.partial"));
        replace(&file, &partial, b"old", false).unwrap();
        replace_with(&file, &partial, false, |new| new.write_all(b"n").and(Err(ErrorKind::StorageFull.into())))
            .unwrap_err();
        assert_eq!((fs_err::read(&file).unwrap(), partial.exists()), (b"old".to_vec(), false));
    }

    #[test]
    fn a_leftover_is_neither_followed_nor_inherited_from() {
        let folder = tempfile::tempdir().unwrap();
        let [file, partial, other] = ["a", "a.partial", "b"].map(|name| folder.path().join(name));
        fs_err::write(&other, "other").unwrap();
        symlink(&other, &partial).unwrap();
        replace(&file, &partial, b"new", true).unwrap();
        assert_eq!([&file, &other].map(|path| fs_err::read_to_string(path).unwrap()), ["new", "other"]);
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
