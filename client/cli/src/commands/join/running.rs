//! Finds out whether a server is already running in a data directory, and words the output of `join` accordingly.

use crate::error::CliError;
use crate::output::Out;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The server of the node that joins.
pub(super) struct Server {
    pub(super) is_running: bool,
    /// The command that starts it.
    pub(super) command: String,
}

impl Server {
    /// When and how the node will join, as the end of a sentence.
    pub(super) fn joins_through(&self, address: &str) -> String {
        if self.is_running {
            format!("its server is running and will join through {address} without a restart.")
        } else {
            format!("it will join through {address} when it starts.")
        }
    }

    /// Prints the command that starts the server, unless it is running.
    pub(super) fn print_next(&self, out: &Out) -> Result<(), CliError> {
        if self.is_running {
            return Ok(());
        }
        out.line("Next:")?;
        out.line(&self.command)
    }
}

/// Whether the process named in the lock file has that file open. Testing the lock itself would take it for a moment,
/// and a server that starts at the same time would exit.
pub(super) fn has_server(folder: &Path) -> bool {
    let path = folder.join("LOCK");
    let pid = fs_err::read_to_string(&path).ok().and_then(|text| text.trim().parse::<u32>().ok());
    let (Some(pid), Ok(lock)) = (pid, fs_err::metadata(&path)) else { return false };
    let Ok(descriptors) = fs_err::read_dir(format!("/proc/{pid}/fd")) else { return false };
    descriptors
        .filter_map(|descriptor| fs_err::metadata(descriptor.ok()?.path()).ok())
        .any(|file| file.dev() == lock.dev() && file.ino() == lock.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_file_left_by_a_stopped_server_is_not_a_server() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!has_server(folder.path()));
        let path = folder.path().join("LOCK");
        fs_err::write(&path, format!("{}\n", std::process::id())).unwrap();
        assert!(!has_server(folder.path()));
        let _lock = fs_err::File::open(&path).unwrap();
        assert!(has_server(folder.path()));
    }
}
