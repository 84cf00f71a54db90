//! `accept-log-loss`: lets a node start, or vote, although its write-ahead log has lost acknowledged writes.

use crate::failure::{Exit, Failure};
use phoenixmldb_process::data_dir::DataDir;
use phoenixmldb_process::log_database;
use phoenixmldb_process::verify::is_data_directory;
use serde_json::json;
use std::io::Write;
use std::path::PathBuf;

#[derive(clap::Args)]
#[command(after_help = "\
The missing writes are lost for good. A node in a cluster does not need this while a majority of each shard's replicas \
is intact: it catches up from them. If most nodes have lost their logs, start the intact ones first, and run this on only as \
many as a majority needs.")]
pub(crate) struct AcceptLogLoss {
    /// Data directory, as given to phoenixmldb-server with --data
    pub(crate) data: PathBuf,
}

impl AcceptLogLoss {
    pub(crate) fn run(&self, as_json: bool) -> Result<(), Failure> {
        if !is_data_directory(&self.data) {
            let why = format!("{} is not the data directory of a server", self.data.display());
            return Err(Failure::new(Exit::Failed, why, "specify the directory that the server was given with --data"));
        }
        let dir = DataDir::open(&self.data).map_err(Failure::locking)?;
        let unreadable = |error: std::io::Error| {
            let next = "the log cannot be opened; run phoenixmldb-admin check for the damage and its remedy";
            Failure::new(Exit::Failed, error.to_string(), next)
        };
        if !log_database::accept_loss(&dir).map_err(unreadable)? {
            let why = "the write-ahead log has no loss that needs to be accepted";
            return Err(Failure::new(Exit::Refused, why, "start the server"));
        }
        let text = "The loss is accepted. Every document written since the last flush or clean shutdown is missing \
                    unless another node has it. Start the server, and compare its documents with your last backup.";
        let text = if as_json { json!({"accepted": true}).to_string() } else { text.to_owned() };
        writeln!(std::io::stdout().lock(), "{text}").map_err(Failure::io)
    }
}
