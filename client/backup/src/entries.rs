//! Finds the files of a tar archive without reading them, and refuses everything that is no plain file of a backup.

use crate::error::{BackupError, EMPTY_FILE};
use crate::limits::FILES_MAX;
use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom};

/// Where the content of a file is in the archive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Place {
    pub(crate) at: u64,
    pub(crate) bytes: u64,
}

/// First bytes of compressed files, and what to do with such a file.
const COMPRESSED: &[(&[u8], &str)] = &[
    (&[0x1f, 0x8b], "decompress it first with gunzip"),
    (&[0x28, 0xb5, 0x2f, 0xfd], "decompress it first with unzstd"),
    (b"BZh", "decompress it first with bunzip2"),
    (&[0xfd, b'7', b'z', b'X', b'Z'], "decompress it first with unxz"),
];

/// The files by their names. Errors: the file is no tar archive; an entry is no plain file, or reaches beyond the end.
pub(crate) fn find<R: Read + Seek>(file: &mut R) -> Result<BTreeMap<String, Place>, BackupError> {
    let end = file.seek(SeekFrom::End(0))?;
    file.rewind()?;
    let mut head = Vec::new();
    Read::take(&mut *file, 8).read_to_end(&mut head)?;
    if head.is_empty() {
        return Err(BackupError::CutShort(EMPTY_FILE.to_owned()));
    }
    if let Some((_, next)) = COMPRESSED.iter().find(|(first, _)| head.starts_with(first)) {
        return Err(BackupError::Compressed(next));
    }
    file.rewind()?;
    let mut archive = tar::Archive::new(&mut *file);
    let (mut found, mut last) = (BTreeMap::new(), String::new());
    // Raw: an entry that only describes the next one, with a longer name say, is seen as what it is.
    for entry in archive.entries_with_seek()?.raw(true) {
        let entry = entry.map_err(|error| {
            BackupError::unless_unreadable(error, |error| match found.is_empty() {
                true => BackupError::NotBackup("the file is not a tar archive".to_owned()),
                false => BackupError::damaged(&format!("the entry after {last}"), error),
            })
        })?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let (kind, place) = (entry.header().entry_type(), Place { at: entry.raw_file_position(), bytes: entry.size() });
        if !kind.is_file() {
            return Err(BackupError::foreign(&name, format!("it is not a regular file (type {kind:?})")));
        }
        if place.at.checked_add(place.bytes).is_none_or(|behind| behind > end) {
            return Err(BackupError::CutShort(format!("{name} should have {} bytes", place.bytes)));
        }
        if found.len() == FILES_MAX {
            return Err(BackupError::foreign(&name, format!("the archive exceeds the limit of {FILES_MAX} files")));
        }
        if found.insert(name.clone(), place).is_some() {
            return Err(BackupError::foreign(&name, "duplicate entry"));
        }
        last = name;
    }
    Ok(found)
}
