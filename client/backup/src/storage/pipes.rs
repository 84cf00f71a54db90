//! Backups on standard output and standard input.

use crate::job::JobError;
use fs_err::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

/// Whether a path stands for standard input or standard output.
pub fn is_dash(path: &Path) -> bool {
    path == Path::new("-")
}

/// Fails if more than one of these arguments would read standard input.
pub fn check_one_input(paths: &[Option<&Path>]) -> Result<(), JobError> {
    if paths.iter().flatten().filter(|path| is_dash(path)).count() <= 1 {
        return Ok(());
    }
    Err(JobError::invalid("only one argument can be read from standard input").next("specify the others as files"))
}

/// A standard stream as a file, without the line buffering of the standard library.
fn as_file(stream: &(impl AsFd + IsTerminal), name: &str, next: &str) -> Result<File, JobError> {
    if stream.is_terminal() {
        return Err(JobError::invalid(format!("{name} is a terminal, and a backup is binary data")).next(next));
    }
    let descriptor = stream.as_fd().try_clone_to_owned().map_err(|error| JobError::io(&error))?;
    Ok(File::from_parts(descriptor.into(), name))
}

pub(crate) fn standard_output() -> Result<File, JobError> {
    as_file(&io::stdout(), "standard output", "pipe it into another command, or use --to FILE")
}

/// Opens an archive for reading. A pipe is first copied to an unnamed temporary file, because the manifest comes last
/// and nothing is used before it has been verified.
pub(crate) fn open_seekable(path: &Path) -> Result<File, JobError> {
    let failed = |error: io::Error| JobError::io(&error);
    let mut file = if is_dash(path) {
        as_file(&io::stdin(), "standard input", "pipe a backup into the command, or specify a file")?
    } else {
        File::open(path).map_err(failed)?
    };
    let kind = file.metadata().map_err(failed)?.file_type();
    if !kind.is_fifo() && !kind.is_socket() {
        return Ok(file);
    }
    let folder = std::env::temp_dir();
    let copied = tempfile::tempfile_in(&folder).and_then(|mut copy| io::copy(&mut file, &mut copy).map(|_| copy));
    let copy = copied.map_err(|error| {
        let why = format!("failed to copy the backup to a temporary file in {}: {error}", folder.display());
        JobError { why, ..failed(error) }.next("set TMPDIR to a directory with room for the whole backup")
    })?;
    Ok(File::from_parts(copy, path))
}
