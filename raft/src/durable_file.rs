//! Replaces a small file of the data directory from a task of the runtime.

use crate::disk_calls::timed;
use crate::machine::blocking;
use phoenixmldb_types::files::replace_with;
use std::io::Write;
use std::path::Path;

/// Replaces a file. The new content is durable when this returns. Other tasks of the runtime continue meanwhile.
pub fn write_durably(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let partial = path.with_extension("partial");
    blocking(|| {
        timed(|| replace_with(path, &partial, false, |new| new.write_all(bytes).and_then(|()| new.sync_all())))?;
        timed(|| sync_parent(path))
    })
}

/// Makes the name of a file durable. Unlike the clients, a node must not continue if its directory cannot be synced.
pub fn sync_parent(path: &Path) -> std::io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    std::fs::File::open(folder)?.sync_all()
}
