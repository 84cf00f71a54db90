//! Opens and checks the database of the Raft logs in a data directory.

use crate::data_dir::DataDir;
use crate::verify::{LOG_DATABASE, MAP_FILE};
use phoenixmldb_raft_rocks::RocksLog;
use std::io;

/// Files that stay open while no server runs, in files: the log is hardly read.
const OFFLINE_FILES_OPEN_MAX: usize = 64;

pub(crate) fn open(dir: &DataDir, files_open_max: usize) -> io::Result<RocksLog> {
    let path = dir.path().join(LOG_DATABASE);
    // A node stores a cluster map only after it has created the database.
    if dir.path().join(MAP_FILE).exists() && !path.join("CURRENT").exists() {
        phoenixmldb_raft_rocks::report_lost(&path)?;
    }
    RocksLog::open_with(&path, files_open_max)
}

/// Whether the write-ahead log lacks acknowledged writes, and nothing has been done about it. Changes nothing.
pub fn is_lost(dir: &DataDir) -> io::Result<bool> {
    phoenixmldb_raft_rocks::is_lost(&dir.path().join(LOG_DATABASE))
}

/// Lets the node continue without the writes that its write-ahead log has lost. Returns whether it has lost any.
pub fn accept_loss(dir: &DataDir) -> io::Result<bool> {
    open(dir, OFFLINE_FILES_OPEN_MAX)?.accept_loss()
}
