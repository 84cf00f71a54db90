//! `audit`: checks the log of who has done what.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_access::audit::verify;
use phoenixmldb_status::format::plural;
use std::path::PathBuf;

/// Verify a node's audit log
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster audit verify /data/node1/audit.log
  phoenixmldb-cluster audit verify /data/node1/audit.log.1 /data/node1/audit.log")]
pub(crate) enum Audit {
    /// Detect modified or missing entries
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster audit verify /data/node1/audit.log
  phoenixmldb-cluster audit verify /data/node1/audit.log.1 /data/node1/audit.log

Store the final hash elsewhere. Anyone with write access to the log can
recompute its hash chain, but the result will not match the stored hash.")]
    Verify {
        /// Audit log files, oldest first
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

impl Command for Audit {
    fn aim(&self) -> String {
        "verify the audit log".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, Self::Verify { files }) = (global.out()?, self);
        let mut text = String::new();
        for file in &files {
            text += &fs_err::read_to_string(file).map_err(|error| CliError::io(&error))?;
        }
        let (lines, end) = verify(&text).map_err(|damage| {
            CliError::new(Exit::Failed, damage.to_string())
                .next("compare with a copy of the log; the preceding lines are intact")
        })?;
        if out.json() {
            out.value("AuditLog", &serde_json::json!({ "lines": lines, "last": end.number, "hash": end.hash }))?;
        } else {
            out.line(&format!(
                "{} verified; the last is {} with hash {}",
                plural(lines, "line"),
                end.number,
                end.hash
            ))?;
        }
        Ok(Exit::Ok)
    }
}
