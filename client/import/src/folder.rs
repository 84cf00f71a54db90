//! Writes documents to files below one folder. Their names come from a server that may be hostile: nothing is written
//! outside the folder, and no symbolic link is followed.

use crate::kinds::has_lines;
use crate::names::{self, CONTAINER, MARKED, MEDIA_TYPE, METADATA, PARTIAL, Spellings, relative_name};
use crate::settings::Settings;
use crate::{create_private_folder, make_private, replace_unsynced, sync_tree};
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::DocumentName;
use std::collections::{BTreeMap, HashSet};
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use walkdir::{DirEntry, WalkDir};

/// A folder for documents.
#[derive(Debug)]
pub(crate) struct Folder {
    root: PathBuf,
    partial: PathBuf,
    /// Folders below the root that exist and are no links.
    known: HashSet<PathBuf>,
    /// `None`: the file system tells upper from lower case.
    spellings: Option<Spellings>,
}

/// A file below `root` that an import would store under a name with this prefix, and so mix with a new export.
pub(crate) fn earlier_document(root: &Path, prefix: &str) -> Option<PathBuf> {
    let is_document = |file: &DirEntry| {
        let path = relative_name(file.path(), root);
        let name = names::document(&path).map_or(path, String::from);
        file.file_type().is_file() && name != CONTAINER && !name.starts_with(PARTIAL) && name.starts_with(prefix)
    };
    WalkDir::new(root).min_depth(1).sort_by_file_name().into_iter().flatten().find(is_document).map(DirEntry::into_path)
}

/// Removes a file or a link, if it exists.
fn remove(path: &Path) -> Result<()> {
    fs_err::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

impl Folder {
    /// Creates the folder if it does not exist.
    pub(crate) fn open(root: &Path) -> Result<Self> {
        make_private(root)?;
        let partial = root.join(format!("{PARTIAL}-{}", std::process::id()));
        // Only the file system itself can tell whether it ignores the case of letters.
        fs_err::write(&partial, "")?;
        let folds = root.join(format!("{}-{}", PARTIAL.to_uppercase(), std::process::id())).exists();
        fs_err::remove_file(&partial)?;
        let spellings = folds.then(Spellings::default);
        Ok(Self { root: root.to_owned(), partial, known: HashSet::new(), spellings })
    }

    /// Writes the container's settings. `None`: they need no file, because they are the defaults.
    pub(crate) fn write_settings(&self, settings: Option<&Settings>) -> Result<()> {
        let file = self.root.join(CONTAINER);
        match settings {
            Some(settings) => replace_unsynced(&file, &self.partial, settings.text().as_bytes()),
            None => remove(&file),
        }
    }

    /// Makes everything durable that was written so far.
    pub(crate) fn sync(&self) -> Result<()> {
        sync_tree(&self.root)
    }

    /// Creates a folder below the root. If a document's file has that name, it is renamed.
    fn make(&mut self, relative: &Path) -> Result<()> {
        if self.known.contains(relative) {
            return Ok(());
        }
        let path = self.root.join(relative);
        if let Err(error) = create_private_folder(&path) {
            let found = fs_err::symlink_metadata(&path).map_err(|_| error)?;
            if found.is_file() {
                let marked = extended(&path, MARKED);
                for suffix in [METADATA, MEDIA_TYPE] {
                    let beside = extended(&path, suffix);
                    if beside.exists() {
                        fs_err::rename(beside, extended(&marked, suffix))?;
                    }
                }
                fs_err::rename(&path, marked)?;
                create_private_folder(&path)?;
            } else if !found.is_dir() {
                return Err(Error::other(format!("{} is a symbolic link, which is not followed", path.display())));
            }
        }
        self.known.insert(relative.to_owned());
        Ok(())
    }

    /// Writes a document and its metadata. Only a binary document has a media type.
    pub(crate) fn write(
        &mut self,
        name: &DocumentName,
        content: &[u8],
        metadata: &BTreeMap<String, String>,
        media_type: Option<&str>,
    ) -> Result<()> {
        let parts = names::path(name, self.spellings.as_mut());
        let mut relative = PathBuf::new();
        for (number, part) in (1..).zip(&parts) {
            relative.push(part);
            if number < parts.len() {
                self.make(&relative)?;
            }
        }
        let plain = self.root.join(&relative);
        let is_taken = fs_err::symlink_metadata(&plain).is_ok_and(|found| found.is_dir());
        let file = if is_taken || has_lines(&plain) { extended(&plain, MARKED) } else { plain };
        replace_unsynced(&file, &self.partial, content)?;
        if !metadata.is_empty() {
            let text = serde_json::to_vec_pretty(metadata).map_err(Error::other)?;
            replace_unsynced(&extended(&file, METADATA), &self.partial, &text)?;
        }
        if let Some(text) = media_type {
            replace_unsynced(&extended(&file, MEDIA_TYPE), &self.partial, format!("{text}\n").as_bytes())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[cfg(unix)]
    #[test]
    fn only_the_owner_can_read_an_export() {
        use super::*;
        use std::os::unix::fs::MetadataExt;
        let home = tempfile::tempdir().unwrap();
        let (root, name) = (home.path().join("out"), DocumentName::parse("a/b.xml").unwrap());
        let metadata = BTreeMap::from([("key".to_owned(), "value".to_owned())]);
        Folder::open(&root).unwrap().write(&name, b"<b/>", &metadata, None).unwrap();
        let paths = ["", "a", "a/b.xml", &format!("a/b.xml{METADATA}")].map(|path| root.join(path));
        assert_eq!(paths.map(|path| path.metadata().unwrap().mode() & 0o777), [0o700, 0o700, 0o600, 0o600]);
    }
}
