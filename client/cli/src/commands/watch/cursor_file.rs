//! `--cursor-file`: the position of a feed, in a file that a crash leaves either old or new.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_backup::job::extended;
use std::io::{self, ErrorKind, Write};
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
        file.create_partial().and_then(|_| fs_err::remove_file(&file.partial)).map_err(|error| CliError::io(&error))?;
        Ok(file)
    }

    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    pub(super) fn save(&mut self, cursor: &str) -> Result<(), CliError> {
        if self.cursor() != Some(cursor) {
            self.replace(cursor).map_err(|error| CliError::io(&error))?;
            self.cursor = Some(cursor.to_owned());
        }
        Ok(())
    }

    /// Creates a new file, so that a symbolic link in its place is not followed.
    fn create_partial(&self) -> io::Result<fs_err::File> {
        // If a leftover cannot be removed, creating the file reports it.
        drop(fs_err::remove_file(&self.partial));
        phoenixmldb_import::private_file().create_new(true).open(&self.partial)
    }

    fn replace(&self, cursor: &str) -> io::Result<()> {
        let mut file = self.create_partial()?;
        writeln!(file, "{cursor}")?;
        file.sync_all()?;
        fs_err::rename(&self.partial, &self.path)?;
        // Losing a later rename only repeats events, but losing the first would restart the feed and skip some.
        if self.cursor.is_none() {
            phoenixmldb_import::sync_entry(&self.path)?;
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
