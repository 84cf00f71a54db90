//! `import`: stores files as documents. A folder becomes a prefix of document names.

mod csv_flags;
mod progress;
mod tell;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::now;
use csv_flags::CsvFlags;
use phoenixmldb_import::{Existing, ImportOptions, Imported, SplitPath, Template};
use phoenixmldb_types::{Label, shell};
use progress::Progress;
use std::path::PathBuf;
use tell::Told;
use tokio::time::Instant;

/// Import documents from files, directories and archives
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster import orders ./orders
  phoenixmldb-cluster import users users.ndjson more/*.json --prefix 2026/
  phoenixmldb-cluster import products products.csv --csv --name '{/map/sku}.json'
  phoenixmldb-cluster import news feed.xml --split /feed/entry --overwrite")]
pub(crate) struct Import {
    /// Container name
    container: String,
    /// XML or JSON files, directories, zip or tar archives, or - for standard input. In a file with several JSON values,
    /// each becomes a document
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Prefix for document names, prepended to each file's relative path
    #[arg(long, default_value = "")]
    prefix: String,
    /// Template for document names, with XQuery in braces: {/order/@id}.xml
    #[arg(long, value_name = "TEMPLATE")]
    name: Option<String>,
    /// Store each element at this path, such as /feed/entry, as a document; /array/_ selects the items of a JSON array
    #[arg(long, value_name = "PATH")]
    split: Option<SplitPath>,
    /// Also store files that are not XML or JSON, such as images and stylesheets, as binary documents
    #[arg(long, conflicts_with = "csv")]
    all: bool,
    /// Replace xi:include elements with the files that they refer to, which must be among the imported ones
    #[arg(long, conflicts_with_all = ["csv", "split"])]
    xinclude: bool,
    /// Warn if the DTD that a document names is missing, so that its attribute defaults cannot be applied
    #[arg(long, conflicts_with = "csv")]
    dtd_defaults: bool,
    /// Locate DTDs with this XML catalog; they must be in or below its directory
    #[arg(long, value_name = "FILE", value_parser = phoenixmldb_import::NamedCatalog::open, conflicts_with = "csv")]
    catalog: Option<phoenixmldb_import::NamedCatalog>,
    /// Convert file names that are not valid document names to the closest valid name
    #[arg(long)]
    rename: bool,
    /// Store wrappers of MongoDB's Extended JSON, such as $date, instead of the values that they stand for
    #[arg(long, conflicts_with = "csv")]
    keep_extended_json: bool,
    /// Replace existing documents that differ, instead of rejecting the new ones
    #[arg(long, conflicts_with = "resume")]
    overwrite: bool,
    /// Skip documents that already exist, without comparing them
    #[arg(long)]
    resume: bool,
    /// Label for the documents that have none from an export or --map-role
    #[arg(long, value_parser = crate::values::label)]
    label: Option<Label>,
    /// Give a label, or - for none, to the documents that a MarkLogic role may read; repeatable, and the first match counts. Without
    /// --label, other documents are rejected
    #[arg(long, value_name = "ROLE=LABEL", value_parser = crate::values::role_label)]
    map_role: Vec<(String, Label)>,
    #[command(flatten)]
    csv: CsvFlags,
}

impl Command for Import {
    fn aim(&self) -> String {
        format!("import into {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let begun = Instant::now();
        let template = self.name.as_ref().map(|text| Template::parse(text, now())).transpose();
        let usage = |why: String| CliError::usage(format!("--name: {why}")).next("phoenixmldb-cluster import --help");
        let import = phoenixmldb_import::Import::list(ImportOptions {
            container: self.container.clone(),
            paths: self.paths.clone(),
            prefix: self.prefix.clone(),
            template: template.map_err(usage)?,
            split: self.split.clone(),
            csv: self.csv.options(),
            all: self.all,
            xinclude: self.xinclude,
            expects_dtds: self.dtd_defaults,
            catalog: self.catalog.clone(),
            rename: self.rename,
            labeling: phoenixmldb_import::Labeling { roles: self.map_role.clone(), default: self.label.clone() },
            keep_extended_json: self.keep_extended_json,
            existing: match (self.overwrite, self.resume) {
                (true, _) => Existing::Overwrite,
                (false, true) => Existing::Skip,
                (false, false) => Existing::Compare,
            },
        })?;
        let Imported { done, listing, input_prefix } = import.run(&out, &client, &mut Progress::new(&out)).await?;
        let input_prefix = input_prefix.as_deref();
        Told { done: &done, listing: &listing, took: begun.elapsed(), input_prefix }.tell(&out)?;
        if let Some(error) = done.ended {
            // Numbered records would otherwise move to another prefix, and be stored twice.
            let is_numbered = self.name.is_none() && self.paths.iter().any(|path| path.as_os_str() == "-");
            let prefix = shell::option("--prefix", input_prefix.unwrap_or(&self.prefix));
            let next = match is_numbered {
                true => format!("repeat the command; for standard input, with {prefix} --resume"),
                false => "repeat the command; the documents that are stored will count as present".to_owned(),
            };
            return Err(CliError::new(Exit::Partial, error.why).next(next));
        }
        Ok(match (done.refused.is_empty() && done.stopped.is_empty(), done.documents + done.there == 0) {
            (true, _) => Exit::Ok,
            (false, false) => Exit::Partial,
            (false, true) => Exit::Failed,
        })
    }
}
