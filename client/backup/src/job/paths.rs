//! Derives paths, and quotes them for the commands that errors suggest.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// Appends text to the last part of a path.
pub fn extended(path: &Path, more: &str) -> PathBuf {
    let mut text = path.as_os_str().to_owned();
    text.push(more);
    text.into()
}

/// A word as it has to be typed in a shell.
#[must_use]
pub fn quoted(word: &str) -> String {
    // Only a NUL cannot be quoted, and no name or path has one.
    shlex::try_quote(word).map_or_else(|_| word.to_owned(), Cow::into_owned)
}
