//! Replaces a file so that a crash leaves either the old content or the new one.

use crate::disk_calls::timed;
use crate::machine::blocking;
use fs_err as fs;
use std::io::Write;
use std::path::Path;

/// Replaces a file. The new content is durable when this returns. Other tasks of the runtime continue meanwhile.
pub fn write_durably(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let partial = path.with_extension("partial");
    blocking(|| {
        timed(|| {
            let mut file = fs::File::create(&partial)?;
            file.write_all(bytes)?;
            file.sync_all()
        })?;
        timed(|| {
            fs::rename(&partial, path)?;
            path.parent().map_or(Ok(()), |folder| fs::File::open(folder)?.sync_all())
        })
    })
}
