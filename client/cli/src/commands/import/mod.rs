//! `import`: stores files as documents. A folder becomes a prefix of document names.

mod numbering;
mod progress;
mod store;
mod tell;

use crate::command::Command;
use crate::commands::container::apply_settings;
use crate::error::{CliError, needs_upgrade};
use crate::exit::Exit;
use crate::files::csv::CsvImport;
use crate::files::csv::options::CsvOptions;
use crate::files::dtd_defaults::DtdDefaults;
use crate::files::listing::{Listing, Looking, has_rows};
use crate::files::naming::Naming;
use crate::files::place::Counter;
use crate::files::settings::Settings;
use crate::files::split::path::SplitPath;
use crate::files::template::Template;
use crate::global::Global;
use crate::output::{Out, quoted, report};
use crate::rules;
use crate::values::now;
use numbering::Numbering;
use phoenixmldb_client::{Client, ClientError, Code, RetryPolicy};
use progress::Progress;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use store::{Store, read};
use tell::{Told, shortened};
use tokio::time::Instant;

/// Calls in flight at once: enough to keep every shard of a small cluster busy.
pub(crate) const CALLS_MAX: usize = 32;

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
    /// Convert file names that are not valid document names to the closest valid name
    #[arg(long)]
    rename: bool,
    /// Skip documents that already exist, to resume an interrupted import
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    csv: CsvOptions,
}

impl Command for Import {
    fn aim(&self) -> String {
        format!("import into {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let begun = Instant::now();
        let counter = Counter::default();
        let template = self.name.as_ref().map(|text| Template::parse(text, now())).transpose();
        let usage = |why: String| CliError::usage(format!("--name: {why}")).next("phoenixmldb-cluster import --help");
        let template = template.map_err(usage)?;
        let naming = Naming::new(&self.prefix, self.rename, template);
        let mut listing = self.listing(&naming, &counter)?;
        let client = patient(&client).await?;
        if let Some(settings) = listing.settings.first() {
            create(&out, &client, &self.container, settings).await?;
        }
        let mut found = std::mem::take(&mut listing.found);
        let dtd_defaults = Arc::new(DtdDefaults::new(self.dtd_defaults));
        for file in &mut found {
            file.neighbors.expands_inclusions = self.xinclude;
            file.neighbors.dtd_defaults = dtd_defaults.clone();
        }
        // An import that resumes looks for its own documents under their original names.
        let is_numbered = self.name.is_none() && !self.resume;
        let numbering = match found.iter().find(|found| is_numbered && found.is_numbered_input()) {
            Some(input) => Some(Box::pin(Numbering::begin(&out, &client, &self.container, &input.name)).await?),
            None => None,
        };
        let bytes = found.iter().map(|found| found.bytes).sum();
        let progress = Progress::new(&out, counter.clone(), Some(bytes).filter(|_| !listing.is_endless));
        let csv = CsvImport::new(self.csv.clone());
        let sources = read(found, self.split.clone(), csv.clone(), naming, counter);
        let store = Store::new(&client, &self.container, self.resume, numbering.as_ref());
        let mut done = store.all(sources, std::mem::take(&mut listing.refused), &progress).await;
        progress.end();
        if let Some(warning) = dtd_defaults.warning() {
            report(warning);
        }
        csv.take_notes().iter().for_each(|note| out.note(note));
        let names_csv = self.paths.iter().any(|path| has_rows(&path.to_string_lossy()));
        if names_csv && !self.csv.csv && !done.refused.is_empty() {
            out.note("csv: add --csv to store each row of a CSV file as a document");
        }
        // Nothing was stored: the error is all there is to tell.
        if let Some(error) = done.ended.take_if(|_| done.documents == 0) {
            return Err(error);
        }
        let input_prefix = numbering.as_ref().and_then(Numbering::moved_to);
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
    /// Finds the documents. Errors: there are none, or two files would become the same document.
    fn listing(&self, naming: &Naming, counter: &Counter) -> Result<Listing, CliError> {
        let looking =
            Looking { naming, is_csv: self.csv.csv, splits: self.split.is_some(), takes_all: self.all, counter };
        let mut listing = Listing::of(&self.paths, looking).map_err(|why| CliError::new(Exit::Failed, why))?;
        // An empty file, or a container without documents, is no error.
        let is_none = listing.found.is_empty() && listing.refused.is_empty() && listing.settings.is_empty();
        if is_none && !listing.has_empty() {
            if self.csv.csv {
                return Err(
                    CliError::usage("no CSV files were found").next("to import other files, list them explicitly")
                );
            }
            let error = CliError::usage("no XML or JSON files were found");
            return Err(error
                .next("to import other files, list them explicitly, or add --all to store them as binary documents"));
        }
        let clashes = if self.name.is_some() { Vec::new() } else { listing.clashes(self.split.as_ref()) };
        if clashes.is_empty() {
            return Ok(listing);
        }
        let pairs: Vec<String> = clashes
            .iter()
            .map(|(first, second, name)| format!("{first} and {second} would both be stored as {name}"))
            .collect();
        let (first, second) = (Path::new(&clashes[0].0), Path::new(&clashes[0].1));
        if self.paths.iter().any(|path| first.starts_with(path) && second.starts_with(path)) {
            let next = "rename one of them, or import it separately with --prefix";
            return Err(CliError::new(Exit::Refused, shortened(&pairs)).next(next));
        }
        // The advice is to import the second file's folder alone, with the folder's name as prefix.
        let path = self.paths.iter().rfind(|path| second.starts_with(path)).map_or(second, PathBuf::as_path);
        let folder = if path.is_dir() { path.file_name() } else { path.parent().and_then(Path::file_name) };
        let prefix = folder.map_or_else(|| "more".to_owned(), |name| name.to_string_lossy().into_owned());
        let again = [&self.container, &path.display().to_string()].map(|word| quoted(word)).join(" ");
        let prefix = quoted(&(prefix + "/"));
        let next = format!("import them separately: phoenixmldb-cluster import {again} --prefix {prefix}");
        Err(CliError::new(Exit::Refused, shortened(&pairs)).next(next))
    }

    /// The command line that resumes this import. `input_prefix` is where standard input was stored, if it moved.
    fn again(&self, input_prefix: Option<&str>) -> String {
        let Some(input_prefix) = input_prefix else { return self.resume_command(&self.paths, &self.prefix) };
        let (input, files): (Vec<PathBuf>, Vec<PathBuf>) =
            self.paths.iter().cloned().partition(|path| path == Path::new("-"));
        let first = self.resume_command(&input, input_prefix);
        if files.is_empty() { first } else { format!("{first}; {}", self.resume_command(&files, &self.prefix)) }
    }

    fn resume_command(&self, paths: &[PathBuf], prefix: &str) -> String {
        let mut words = vec!["phoenixmldb-cluster".to_owned(), "import".to_owned(), self.container.clone()];
        words.extend(paths.iter().map(|path| path.display().to_string()));
        let split = self.split.as_ref().map(SplitPath::text);
        let prefix = Some(prefix.to_owned()).filter(|prefix| !prefix.is_empty());
        for (flag, value) in [("--prefix", prefix), ("--name", self.name.clone()), ("--split", split)] {
            words.extend(value.into_iter().flat_map(|value| [flag.to_owned(), value]));
        }
        words.extend(self.csv.arguments());
        words.extend(self.all.then(|| "--all".to_owned()));
        words.extend(self.xinclude.then(|| "--xinclude".to_owned()));
        words.extend(self.dtd_defaults.then(|| "--dtd-defaults".to_owned()));
        words.extend(self.rename.then(|| "--rename".to_owned()));
        words.push("--resume".to_owned());
        words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
    }
}

/// A client for many calls in a row. It repeats each call until the call's time is up, so that an election, or a
/// cluster that is restarted node by node, does not end the work half-way. Error: no node can be reached now.
pub(crate) async fn patient(client: &Client) -> Result<Client, CliError> {
    match client.get_topology().await {
        // The call has already waited for the node until the timeout.
        Err(error) if error.code() == Some(Code::Forming) => return Err(error.into()),
        Ok(_) | Err(ClientError::Refused { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    let retry_policy =
        RetryPolicy { max_retries: u32::MAX, retry_delay: Duration::from_millis(100), exponential_backoff: true };
    Ok(client.with_retry_policy(retry_policy))
}

/// Creates the container with the settings of the exported one, if there is none yet.
async fn create(out: &Out, client: &Client, container: &str, settings: &Settings) -> Result<(), CliError> {
    let note_difference = || {
        let look = format!("phoenixmldb-cluster container info {}", quoted(container));
        out.note(&format!("container {container} keeps its settings, which differ from the exported ones: {look}"));
    };
    // Creating needs the container permission even if the container exists. If the lookup fails, creating tells why.
    if let Ok(existing) = client.get_container(container).await {
        if !settings.is_equivalent(&Settings::of(existing)) {
            note_difference();
        }
        return Ok(());
    }
    let change = rules::change_of(settings.rules.clone());
    let has_rules = change.rules.is_some();
    let created = match client.create_container_with_rules(container, settings.options(), change, true).await {
        Err(error) if has_rules && needs_upgrade(&error) => {
            rules::tell_not_applied(container, &error);
            client.create_container(container, settings.options(), true).await
        }
        created => created,
    };
    match created {
        Ok(answer) => {
            if answer.created {
                apply_settings(client, container, settings.changeable()).await?;
                out.note(&format!("created container {container} with the exported settings"));
            }
            Ok(())
        }
        Err(error) if error.code() == Some(Code::ContainerExists) => {
            note_difference();
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}
