//! Reads and replaces single files.

use std::path::Path;

/// Reads JSON that people may have edited: editors on Windows begin it with a byte order mark. Error: says what is wrong.
pub fn from_json<T: serde::de::DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let text = text.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(text);
    if text.trim_ascii().is_empty() {
        return Err("the file is empty".to_owned());
    }
    serde_json::from_slice(text).map_err(|error| error.to_string())
}

/// Replaces a file atomically. The new one is written to `partial`, which has to be on the same disk. A symbolic link
/// is replaced, not followed. With `is_private` only the owner can read the file, from its first byte on.
pub fn replace(file: &Path, partial: &Path, bytes: &[u8], is_private: bool) -> std::io::Result<()> {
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
