//! Replaces a file so that a crash leaves either the old content or the new one.

use fs_err as fs;
use std::io::Write;
use std::path::Path;

/// Replaces a file. The new content is durable when this returns.
pub fn write_durably(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let partial = path.with_extension("partial");
    let mut file = fs::File::create(&partial)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&partial, path)?;
    if let Some(folder) = path.parent() {
        fs::File::open(folder)?.sync_all()?;
    }
    Ok(())
}
