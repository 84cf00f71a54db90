//! Reads and saves the single files that commands name.

use crate::error::CliError;
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::files::replace;
use std::path::Path;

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

/// Replaces a file atomically and durably. With `is_private`, only its owner can read it.
pub(crate) fn save(file: &Path, bytes: &[u8], is_private: bool) -> Result<(), CliError> {
    replace(file, &extended(file, ".partial"), bytes, is_private).map_err(|error| CliError::io(&error))
}
