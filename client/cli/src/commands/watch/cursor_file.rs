//! `--cursor-file`: the position of a feed, in a file that a crash leaves either old or new.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::files::{replace, replace_with};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Largest file that is read, in bytes: many times a cursor with the longest document name.
const FILE_BYTES_MAX: u64 = 64 << 10;

pub(super) struct CursorFile {
    path: PathBuf,
    /// Where the next cursor is written first. The name is fixed, so that killed commands leave at most one such file.
    partial: PathBuf,
    cursor: Option<String>,
}

impl CursorFile {
    /// Errors: the file exists without a cursor, or could not be saved later.
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let cursor = read(path)?;
        let file = Self { path: path.to_owned(), partial: extended(path, ".partial"), cursor };
        // Otherwise every run would print its first page before it fails.
        replace_with(&file.partial, &file.partial, true, |_| Ok(()))
            .and_then(|()| fs_err::remove_file(&file.partial))
            .map_err(|error| CliError::io(&error))?;
        Ok(file)
    }

    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    pub(super) fn save(&mut self, cursor: &str) -> Result<(), CliError> {
        if self.cursor() != Some(cursor) {
            replace(&self.path, &self.partial, format!("{cursor}\n").as_bytes(), true)
                .map_err(|error| CliError::io(&error))?;
            self.cursor = Some(cursor.to_owned());
        }
        Ok(())
    }
}

/// An empty file is an error, because starting again would skip changes silently.
fn read(path: &Path) -> Result<Option<String>, CliError> {
    let about = match fs_err::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        about => about.map_err(|error| CliError::io(&error))?,
    };
    if about.is_file() && about.len() <= FILE_BYTES_MAX {
        let bytes = fs_err::read(path).map_err(|error| CliError::io(&error))?;
        let text = phoenixmldb_xdm::input::decode_text(&bytes, None).unwrap_or_default();
        let text = text.trim();
        if text.lines().count() == 1 {
            return Ok(Some(text.to_owned()));
        }
    }
    let why = format!("{} does not contain a cursor", path.display());
    Err(CliError::new(Exit::Failed, why).next("to start a new feed, pass a file that does not exist to --cursor-file"))
}
