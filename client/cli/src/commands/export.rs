//! `export`: writes the documents of a container to files, from which `import` makes an equal container.

use crate::command::Command;
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::report;
use crate::values::moment;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_import::Exported;
use phoenixmldb_status::format::plural;
use serde_json::json;
use std::path::PathBuf;
use tokio::time::Instant;

/// Export the documents of a container to files
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster export orders ./orders
  phoenixmldb-cluster export orders ./may --prefix 2026/05/")]
pub(crate) struct Export {
    /// Container name
    container: String,
    /// Output directory, which must be new or empty; with --prefix, it must have no documents with that prefix
    folder: PathBuf,
    /// Export only documents whose names start with this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// Read consistency; auto does not fall back to stale data
    #[arg(long, value_enum, default_value = "auto")]
    consistency: Reads,
    /// Export as of a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<u64>,
}

impl Command for Export {
    fn aim(&self) -> String {
        format!("export {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let begun = Instant::now();
        let export = phoenixmldb_import::Export {
            container: self.container,
            folder: self.folder,
            prefix: self.prefix,
            stale: self.consistency == Reads::Stale,
            at: self.at,
            since: None,
        };
        let Exported { documents, bytes, refused, read } = export.run(&out, &client).await?;
        let timestamp = read.read_timestamp.to_string();
        let is_stale = read.consistency() == Consistency::Stale;
        tell_age(&read);
        if out.json() {
            let list: Vec<_> =
                refused.iter().map(|refusal| json!({ "what": refusal.what, "why": refusal.why })).collect();
            out.value(
                "Export",
                &json!({ "documents": documents, "bytes": bytes, "refused": list, "stale": is_stale, "ageMs": read.age_ms, "node": read.node, "timestamp": timestamp }),
            )?;
        } else {
            refused.iter().for_each(|refusal| report(&format!("not written: {}: {}", refusal.what, refusal.why)));
            let (size, ms) = (bytesize::ByteSize(bytes), begun.elapsed().as_millis());
            out.line(&format!(
                "{} written, {size} in {ms} ms; timestamp {timestamp}",
                plural(documents as usize, "document")
            ))?;
        }
        Ok(if refused.is_empty() { Exit::Ok } else { Exit::Partial })
    }
}
