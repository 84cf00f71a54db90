//! Derives paths of files that belong together.

use std::path::{Path, PathBuf};

/// Appends text to the last part of a path.
pub fn extended(path: &Path, more: &str) -> PathBuf {
    let mut text = path.as_os_str().to_owned();
    text.push(more);
    text.into()
}
