//! `support-bundle`: one archive with what is needed to diagnose a cluster, including one that is broken.

mod archive;
mod bundle;
mod collect;
mod limits;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use archive::NewArchive;
use bundle::Bundle;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::path::PathBuf;

/// Write status, events, metrics, configuration and versions to one archive
#[derive(clap::Parser)]
#[command(after_help = "\
The archive contains no documents, queries, passwords or keys. Anything that cannot be collected is listed in its
manifest, and does not make the command fail. Requires the monitor permission.

Examples:
  phoenixmldb-cluster support-bundle
  phoenixmldb-cluster support-bundle --to incident.tar.gz")]
pub(crate) struct SupportBundle {
    /// File to write [default: support-bundle-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    overwrite: bool,
}

impl Command for SupportBundle {
    fn aim(&self) -> String {
        "write a support bundle".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let options = global.options()?;
        let now_ms = i64::try_from(SystemClock.wall_ms()).ok();
        let now = now_ms.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok()).unwrap_or_default();
        let name = format!("support-bundle-{}", now.strftime("%Y%m%dT%H%M%SZ"));
        let path = self.to.unwrap_or_else(|| format!("{name}.tar.gz").into());
        let archive = NewArchive::create(&path, self.overwrite)?;
        let bundle = Bundle::new(collect::collect(&options).await?, now)?;
        archive.write(&name, &bundle.files, now)?;
        let file = path.display().to_string();
        if out.json() {
            out.value("SupportBundle", &serde_json::json!({ "file": file, "missing": bundle.missing }))?;
            return Ok(Exit::Ok);
        }
        for missing in &bundle.missing {
            out.note(&format!("not collected: {}: {}", missing.what, missing.why));
        }
        out.line(&file)?;
        Ok(Exit::Ok)
    }
}
