//! `revert`: stores an earlier version of a document again.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::moment;
use crate::warnings::tell_warnings;
use phoenixmldb_backup::job::check_clocks;
use serde_json::json;

/// Restore an earlier version of a document, even a deleted one
///
/// Its content, metadata and media type are stored as a new version, so a second revert undoes the first. The command fails
/// if the document changes in the meantime.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster revert orders o1.xml
  phoenixmldb-cluster revert orders o1.xml --to 2026-01-31T12:00:00Z")]
pub(crate) struct Revert {
    /// Container name
    container: String,
    /// Document name
    name: String,
    /// A version, or a time such as 2026-01-31T12:00:00Z [default: the last put before the current state]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    to: Option<u64>,
}

impl Command for Revert {
    fn aim(&self) -> String {
        format!("revert {}/{}", self.container, self.name)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let Self { container, name, to } = self;
        check_clocks(&client, to).await?;
        let reverted = client.revert(&container, &name, to).await?;
        tell_warnings(&reverted.document.warnings);
        let restored = reverted.restored_version.to_string();
        let version = reverted.document.version.to_string();
        if out.json() {
            let value = json!({ "container": container, "name": name, "version": version, "revertedTo": restored });
            out.value("Document", &value)?;
        } else {
            out.line(&format!("{container}/{name} reverted to version {restored}; the new version is {version}"))?;
        }
        Ok(Exit::Ok)
    }
}
