//! Documents as files, in the layout that `export` writes and `import` reads; and reading and replacing single files.
//!
//! | file | what |
//! |---|---|
//! | [`names`] | where a document's file is, and which document a file is; pure |
//! | [`folder`] | writes documents below one folder |
//! | [`settings`] | the file that holds a container's settings |
//! | [`listing`] | finds the files with documents, and says why others have none |
//! | [`documents`] | reads the documents in a file |
//! | [`binary`] | which files are binary documents, and their media types |
//! | [`clashes`] | finds files that would become the same document |
//! | [`content`] | what a file holds, by its first bytes |
//! | [`place`], [`archive`] | files on disk, on standard input, and in zip and tar archives |
//! | [`neighbors`], [`dtd_defaults`], [`root`] | the DTDs, entities and inclusions that documents refer to |
//! | [`members`] | decompresses gzip, bzip2 and zstd |
//! | [`lines`], [`split`], [`utf8`] | files with many documents |
//! | [`csv`] | files with a document in each row |
//! | [`naming`], [`template`] | which names documents get |
//!
//! ```text
//!  orders/%container               how the container was created, unless that is the default
//!  orders/2026/o1.xml              document 2026/o1.xml
//!  orders/2026/o1.xml%metadata     its metadata, as a JSON object, if it has any
//!  orders/logo.png%media-type      the media type of the binary document logo.png
//!  orders/2026%                    document 2026, because the folder has its name
//! ```

pub mod archive;
pub mod binary;
pub mod clashes;
pub mod content;
pub mod csv;
pub mod documents;
pub mod dtd_defaults;
pub mod folder;
pub mod limits;
pub mod lines;
pub mod listing;
pub mod members;
pub mod names;
pub mod naming;
pub mod neighbors;
pub mod place;
pub mod root;
pub mod settings;
pub mod split;
pub mod template;
pub mod utf8;

#[cfg(test)]
mod listing_test;

use crate::error::CliError;
use std::path::{Path, PathBuf};

/// Reads a file. `-` is standard input.
pub(crate) fn read_input(file: &Path) -> Result<Vec<u8>, CliError> {
    use std::io::Read;
    let mut bytes = Vec::new();
    let read = match file == Path::new("-") {
        true => std::io::stdin().lock().read_to_end(&mut bytes).map(|_| bytes),
        false => fs_err::read(file),
    };
    read.map_err(|error| CliError::io(&error))
}

/// Reads a query or a module: in UTF-8, or as its byte order mark says. PowerShell writes UTF-16. `name` is for the error.
pub(crate) fn read_text(file: &Path, name: &str) -> Result<String, CliError> {
    let text = phoenixmldb_xdm::input::decode_text(&read_input(file)?, None);
    text.map_err(|error| CliError::usage(format!("{name}: {}", error.message)).next("save the file as UTF-8"))
}

/// Reads JSON that people may have edited: editors on Windows begin it with a byte order mark. Error: says what is wrong.
pub(crate) fn from_json<T: serde::de::DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let text = text.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(text);
    if text.trim_ascii().is_empty() {
        return Err("the file is empty".to_owned());
    }
    serde_json::from_slice(text).map_err(|error| error.to_string())
}

/// Appends text to the last part of a path.
pub(crate) fn extended(path: &Path, more: &str) -> PathBuf {
    let mut text = path.as_os_str().to_owned();
    text.push(more);
    text.into()
}

/// Replaces a file atomically. The new one is written to `partial`, which has to be on the same disk. A symbolic link
/// is replaced, not followed. With `is_private` only the owner can read the file, from its first byte on.
pub(crate) fn replace(file: &Path, partial: &Path, bytes: &[u8], is_private: bool) -> std::io::Result<()> {
    use std::io::Write;
    let mut options = fs_err::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    if is_private {
        use fs_err::os::unix::fs::OpenOptionsExt;
        options.mode(0o600);
    }
    let opened = options.open(partial).or_else(|error| match error.kind() {
        // A process that was killed may have left its partial file.
        std::io::ErrorKind::AlreadyExists => fs_err::remove_file(partial).and_then(|()| options.open(partial)),
        _ => Err(error),
    });
    let written = opened.and_then(|mut file| file.write_all(bytes));
    let done = written.and_then(|()| fs_err::rename(partial, file));
    if done.is_err() {
        // The first error is returned, whether this works or not.
        drop(std::fs::remove_file(partial));
    }
    done
}

/// Creates a folder, and its parents, if it does not exist. Only its owner can enter the new folder, from its first
/// moment on.
pub(crate) fn make_private(folder: &Path) -> std::io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    if let Some(parent) = folder.parent().filter(|parent| !parent.as_os_str().is_empty() && !parent.exists()) {
        fs_err::create_dir_all(parent)?;
    }
    #[allow(unused_mut)] // only changed on Unix
    let mut builder = std::fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(folder).map_err(|error| {
        std::io::Error::new(error.kind(), format!("failed to create directory `{}`: {error}", folder.display()))
    })
}
