//! Reads and replaces single files.

use phoenixmldb_types::files::{replace_with, sync_entry};
use std::io::Write;
use std::path::Path;

/// Reads JSON that people may have edited, and saved with a byte order mark. Error: says what is wrong.
pub fn from_json<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let text = phoenixmldb_xdm::input::decode_text(bytes, None).map_err(|error| error.message)?;
    if text.trim_ascii().is_empty() {
        return Err("the file is empty".to_owned());
    }
    serde_json::from_str(&text).map_err(|error| error.to_string())
}

/// Options for writing a file that, if it is new, only its owner can read.
#[must_use]
pub fn private_file() -> fs_err::OpenOptions {
    let mut options = fs_err::OpenOptions::new();
    options.write(true);
    #[cfg(unix)]
    fs_err::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Creates one folder that only its owner can enter, from its first moment on. Error: the path exists.
pub fn create_private_folder(folder: &Path) -> std::io::Result<()> {
    #[allow(unused_mut)] // only changed on Unix
    let mut builder = std::fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(folder).map_err(|error| {
        std::io::Error::new(error.kind(), format!("failed to create directory `{}`: {error}", folder.display()))
    })
}

/// Creates a private folder, and its parents, unless it exists.
pub fn make_private(folder: &Path) -> std::io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let missing: Vec<&Path> =
        folder.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    if let Some(parent) = folder.parent().filter(|parent| !parent.as_os_str().is_empty() && !parent.exists()) {
        fs_err::create_dir_all(parent)?;
    }
    // Another command may be creating it too.
    create_private_folder(folder).or_else(|error| if folder.is_dir() { Ok(()) } else { Err(error) })?;
    missing.into_iter().try_for_each(sync_entry)
}

/// Atomically replaces one of many private files. They are durable only after [`sync_tree`], which is much faster than a
/// sync for each.
pub fn replace_unsynced(file: &Path, partial: &Path, bytes: &[u8]) -> std::io::Result<()> {
    replace_with(file, partial, true, |new| new.write_all(bytes))
}

/// Makes a directory durable, with everything below it.
#[cfg(target_os = "linux")]
pub fn sync_tree(root: &Path) -> std::io::Result<()> {
    let synced = rustix::fs::syncfs(fs_err::File::open(root)?.file()).map_err(std::io::Error::from);
    synced.map_err(|error| std::io::Error::new(error.kind(), format!("failed to sync `{}`: {error}", root.display())))
}

/// Makes a directory durable, with everything below it.
#[cfg(not(target_os = "linux"))]
pub fn sync_tree(root: &Path) -> std::io::Result<()> {
    let mut synced = std::collections::HashSet::new();
    for entry in walkdir::WalkDir::new(root).min_depth(1) {
        let entry = entry?;
        if entry.file_type().is_file()
            && let Ok(file) = fs_err::OpenOptions::new().write(true).open(entry.path())
        {
            file.sync_all()?;
        }
        if synced.insert(entry.path().parent().map(Path::to_owned)) {
            sync_entry(entry.path())?;
        }
    }
    sync_entry(root)
}
