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
use phoenixmldb_import::{ImportOptions, Imported, SplitPath, Template};
use phoenixmldb_types::shell;
use progress::Progress;
use std::path::{Path, PathBuf};
use tell::Told;
use tokio::time::Instant;

/// Import documents from files, directories and archives
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster import orders ./orders
  phoenixmldb-cluster import users users.ndjson more/*.json --prefix 2026/
  phoenixmldb-cluster import products products.csv --csv --name '{/map/sku}.json'
  phoenixmldb-cluster import news feed.xml --split /feed/entry")]
pub(crate) struct Import {
    /// Container name
    container: String,
    /// XML or JSON files, directories, zip or tar archives, or - for standard input. Each value in an .ndjson or .jsonl
    /// file becomes a document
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
    /// Apply the attribute defaults of an external DTD even if the document can be parsed without it
    #[arg(long, conflicts_with_all = ["csv", "split"])]
    dtd_defaults: bool,
    /// Locate DTDs with this XML catalog; they must be in or below its directory
    #[arg(long, value_name = "FILE", value_parser = phoenixmldb_import::NamedCatalog::open, conflicts_with_all = ["csv", "split"])]
    catalog: Option<phoenixmldb_import::NamedCatalog>,
    /// Convert file names that are not valid document names to the closest valid name
    #[arg(long)]
    rename: bool,
    /// Skip documents that already exist, to resume an interrupted import
    #[arg(long)]
    resume: bool,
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
            dtd_defaults: self.dtd_defaults,
            catalog: self.catalog.clone(),
            rename: self.rename,
            resume: self.resume,
        })?;
        let Imported { done, listing, input_prefix } = import.run(&out, &client, &mut Progress::new(&out)).await?;
        let input_prefix = input_prefix.as_deref();
        Told { done: &done, listing: &listing, took: begun.elapsed(), input_prefix }.tell(&out)?;
        if let Some(error) = done.ended {
            return Err(
                CliError::new(Exit::Partial, error.why).next(format!("resume with: {}", self.again(input_prefix)))
            );
        }
        Ok(match (done.refused.is_empty(), done.documents + done.there == 0) {
            (true, _) => Exit::Ok,
            (false, false) => Exit::Partial,
            (false, true) => Exit::Failed,
        })
    }
}

impl Import {
    /// The command line that resumes this import. `input_prefix` is where standard input was stored, if it moved.
    fn again(&self, input_prefix: Option<&str>) -> String {
        let Some(input_prefix) = input_prefix else { return self.resume_command(&self.paths, &self.prefix) };
        let (input, files): (Vec<PathBuf>, Vec<PathBuf>) =
            self.paths.iter().cloned().partition(|path| path == Path::new("-"));
        let first = self.resume_command(&input, input_prefix);
        if files.is_empty() { first } else { format!("{first}; {}", self.resume_command(&files, &self.prefix)) }
    }

    fn resume_command(&self, paths: &[PathBuf], prefix: &str) -> String {
        let mut words = vec!["phoenixmldb-cluster".to_owned(), "import".to_owned(), shell::word(&self.container)];
        words.extend(paths.iter().map(shell::path));
        let split = self.split.as_ref().map(SplitPath::text);
        let prefix = Some(prefix.to_owned()).filter(|prefix| !prefix.is_empty());
        for (flag, value) in [("--prefix", prefix), ("--name", self.name.clone()), ("--split", split)] {
            words.extend(value.map(|value| shell::option(flag, value)));
        }
        words.extend(self.csv.arguments().iter().map(shell::word));
        words.extend(self.all.then(|| "--all".to_owned()));
        words.extend(self.xinclude.then(|| "--xinclude".to_owned()));
        words.extend(self.dtd_defaults.then(|| "--dtd-defaults".to_owned()));
        words.extend(self.catalog.iter().map(|catalog| shell::option("--catalog", catalog.path())));
        words.extend(self.rename.then(|| "--rename".to_owned()));
        words.push("--resume".to_owned());
        words.join(" ")
    }
}
