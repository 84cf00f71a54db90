//! An import from start to end: lists the files, creates the container if they are an export, and stores the documents.

use crate::compression::inner_name;
use crate::content::ends_in;
use crate::csv::options::CsvOptions;
use crate::documents::Reading;
use crate::dtds::{Dtds, NamedCatalog};
use crate::existing::Existing;
use crate::findings::Note;
use crate::kinds::{Looking, has_rows};
use crate::labeling::Labeling;
use crate::listing::Listing;
use crate::naming::Naming;
use crate::numbering::Numbering;
use crate::settings::Settings;
use crate::source::{Failure, Source};
use crate::split::path::SplitPath;
use crate::store::{Done, Files, Store};
use crate::template::Template;
use phoenixmldb_backup::job::{Cause, JobError, Observer, apply_settings, define_labels, patient, rules};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::shell;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What is imported, and how files become documents.
#[derive(Default)]
pub struct ImportOptions {
    /// The container must exist, unless the files are an export with settings.
    pub container: String,
    /// Files, directories, zip or tar archives, or `-` for standard input.
    pub paths: Vec<PathBuf>,
    /// Prepended to the name of every document.
    pub prefix: String,
    /// Names documents by their content instead of their paths.
    pub template: Option<Template>,
    /// Store each element at this path as a document.
    pub split: Option<SplitPath>,
    /// Read the files as CSV, and store each row as a JSON document.
    pub csv: Option<CsvOptions>,
    /// Also store files that are not XML or JSON, as binary documents.
    pub all: bool,
    /// Replace `xi:include` elements with the files that they refer to.
    pub xinclude: bool,
    /// Warn if the DTD that a document names is not among the files.
    pub expects_dtds: bool,
    /// Locates DTDs, before any catalog among the files.
    pub catalog: Option<NamedCatalog>,
    /// Convert invalid names to the closest valid ones.
    pub rename: bool,
    /// Store the wrappers of MongoDB's Extended JSON, instead of the values that they stand for.
    pub keep_extended_json: bool,
    /// What happens to documents whose names are taken.
    pub existing: Existing,
    /// Which labels the documents get.
    pub labeling: Labeling,
}

/// Follows an import document by document, for example to draw a progress bar.
pub trait ImportProgress: Send {
    /// Called before the first document, with the size of the input if that is known.
    fn begin(&mut self, total_bytes: Option<u64>);

    /// Reports the documents that were stored or found present so far, and how much of the input has been read.
    fn advance(&mut self, documents: u64, read_bytes: u64);

    /// Called after the last document, and before the closing notes.
    fn end(&mut self);
}

/// The result of an import, which is incomplete if [`Done::ended`] is set.
pub struct Imported {
    /// What became of the documents.
    pub done: Done,
    /// The files that were skipped or renamed.
    pub listing: Listing,
    /// The unique prefix under which standard input was stored, if it needed one.
    pub input_prefix: Option<String>,
}

/// An import whose files have been found.
pub struct Import {
    options: ImportOptions,
    naming: Naming,
    reading: Reading,
    listing: Listing,
    dtds: Arc<Dtds>,
}

impl Import {
    /// Finds the files, and blocks while it does. Fails if the settings of an export cannot be read.
    pub fn list(mut options: ImportOptions) -> Result<Self, JobError> {
        let naming = Naming::new(&options.prefix, options.rename, options.template.take());
        let looking = Looking {
            naming: &naming,
            is_csv: options.csv.is_some(),
            splits: options.split.is_some(),
            takes_all: options.all,
        };
        let listing = Listing::of(&options.paths, looking).map_err(|why| JobError::new(Cause::Failed, why))?;
        let dtds = Arc::new(Dtds::new(options.catalog.clone(), options.expects_dtds));
        let reading = Reading {
            split: options.split.clone(),
            csv: options.csv.clone().unwrap_or_default(),
            keeps_extended_json: options.keep_extended_json,
            ..Reading::default()
        };
        for uri in &listing.naked_properties {
            reading.findings.not_applied("properties without a document, which were left out", uri);
        }
        Ok(Self { options, naming, reading, listing, dtds })
    }

    /// Passes the documents to `take` instead of storing them, and blocks while it does.
    pub fn read(mut self, mut take: impl FnMut(Result<Source, Failure>) -> ControlFlow<()>) -> ControlFlow<()> {
        self.take_files().read(&mut take)
    }

    /// Stores the documents. Once one has been stored, a failure is returned in [`Done::ended`], beside the counts.
    #[phoenixmldb_types::boxed]
    pub async fn run(
        mut self,
        observer: &dyn Observer,
        client: &Client,
        progress: &mut dyn ImportProgress,
    ) -> Result<Imported, JobError> {
        self.check()?;
        let files = self.take_files();
        let Self { options, reading, mut listing, dtds, .. } = self;
        let client = patient(client).await?;
        if let Some(settings) = listing.settings.first() {
            create(observer, &client, &options.container, settings).await?;
        }
        let exported = listing.settings.iter().flat_map(|settings| settings.labels.clone()).collect();
        define_labels(&client, &options.container, &exported).await?;
        check_labels(&client, &options.container, &options.labeling).await?;
        // An import that resumes looks for its own documents under their original names.
        let is_numbered = files.naming.template.is_none() && options.existing != Existing::Skip;
        let numbering = match files.found.iter().find(|found| is_numbered && found.is_numbered_input()) {
            Some(input) => Some(Box::pin(Numbering::begin(observer, &client, &options.container, &input.name)).await?),
            None => None,
        };
        progress.begin((!listing.is_endless).then(|| files.found.iter().map(|found| found.bytes).sum()));
        let mut advance = |documents| progress.advance(documents, reading.counter.bytes());
        advance(0);
        let store = Store::new(&client, &options.container, options.existing, numbering.as_ref(), &options.labeling);
        let mut done = store.all(files, std::mem::take(&mut listing.refused), advance).await;
        progress.end();
        if let Some(warning) = dtds.warning() {
            observer.warn(warning);
        }
        let notes: Vec<Note>;
        (notes, done.unapplied) = reading.findings.take();
        done.unapplied.retain(|it| it.what != crate::marklogic::PERMISSIONS || options.labeling.roles.is_empty());
        notes
            .iter()
            .for_each(|note| if note.is_warning { observer.warn(&note.text) } else { observer.note(&note.text) });
        let is_table = |name: &str| has_rows(name) || ends_in(name, &["sql"]);
        let names_csv = options.paths.iter().any(|path| is_table(inner_name(&path.to_string_lossy())));
        if names_csv && options.csv.is_none() && !done.refused.is_empty() {
            observer.note("csv: add --csv to store each row of a CSV file or a PostgreSQL dump as a document");
        }
        // Nothing was stored: the error is all there is to tell.
        if let Some(error) = done.ended.take_if(|_| done.documents == 0) {
            return Err(error);
        }
        let input_prefix = numbering.as_ref().and_then(Numbering::moved_to).map(str::to_owned);
        Ok(Imported { done, listing, input_prefix })
    }

    fn take_files(&mut self) -> Files {
        let mut found = std::mem::take(&mut self.listing.found);
        for file in &mut found {
            file.neighbors.expands_inclusions = self.options.xinclude;
            file.neighbors.dtds = self.dtds.clone();
        }
        Files { found, reading: self.reading.clone(), naming: std::mem::take(&mut self.naming) }
    }

    /// Errors: there are no documents, or two files would become the same document.
    fn check(&mut self) -> Result<(), JobError> {
        let Self { options, naming, reading, listing, .. } = self;
        // An empty file, or a container without documents, is no error.
        let is_none = listing.found.is_empty() && listing.refused.is_empty() && listing.settings.is_empty();
        if is_none && !listing.has_empty() && listing.naked_properties.is_empty() {
            if options.csv.is_some() {
                return Err(
                    JobError::invalid("no CSV files were found").next("to import other files, list them explicitly")
                );
            }
            let error = JobError::invalid("no XML or JSON files were found");
            return Err(error
                .next("to import other files, list them explicitly, or add --all to store them as binary documents"));
        }
        let clashes = if naming.template.is_some() { Vec::new() } else { listing.clashes(reading) };
        if clashes.is_empty() {
            return Ok(());
        }
        let pairs: Vec<String> = clashes
            .iter()
            .map(|(first, second, name)| format!("{first} and {second} would both be stored as {name}"))
            .collect();
        let (first, second) = (Path::new(&clashes[0].0), Path::new(&clashes[0].1));
        if options.paths.iter().any(|path| first.starts_with(path) && second.starts_with(path)) {
            let next = "rename one of them, or import it separately with --prefix";
            return Err(JobError::new(Cause::Refused, shortened(&pairs)).next(next));
        }
        // The advice is to import the second file's folder alone, with the folder's name as prefix.
        let path = options.paths.iter().rfind(|path| second.starts_with(path)).map_or(second, PathBuf::as_path);
        let folder = if path.is_dir() { path.file_name() } else { path.parent().and_then(Path::file_name) };
        let prefix = folder.map_or_else(|| "more".to_owned(), |name| name.to_string_lossy().into_owned());
        let again = format!("{} {}", shell::word(&options.container), shell::path(path));
        let prefix = shell::option("--prefix", prefix + "/");
        let next = format!("import them separately: phoenixmldb-cluster import {again} {prefix}");
        Err(JobError::new(Cause::Refused, shortened(&pairs)).next(next))
    }
}

/// Fails once for a misspelled label, instead of once for each document.
async fn check_labels(client: &Client, container: &str, labeling: &Labeling) -> Result<(), JobError> {
    if labeling.labels().next().is_none() {
        return Ok(());
    }
    let known = client.get_container(container).await?.labels;
    let Some(label) = labeling.labels().find(|label| !known.iter().any(|known| known == label.as_str())) else {
        return Ok(());
    };
    let next = format!("phoenixmldb-cluster container set {} --add-label {label}", shell::word(container));
    Err(JobError::new(Cause::Refused, format!("container {container} has no label {label}")).next(next))
}

/// Creates the container with the settings of the exported one, if there is none yet.
async fn create(
    observer: &dyn Observer,
    client: &Client,
    container: &str,
    settings: &Settings,
) -> Result<(), JobError> {
    let note_difference = || {
        let look = format!("phoenixmldb-cluster container info {}", shell::word(container));
        observer
            .note(&format!("container {container} keeps its settings, which differ from the exported ones: {look}"));
    };
    // Creating needs the container permission even if the container exists. If the lookup fails, creating tells why.
    if let Ok(existing) = client.get_container(container).await {
        if !settings.is_equivalent(&Settings::of(existing)) {
            note_difference();
        }
        return Ok(());
    }
    let change = rules::change_of(settings.rules.clone());
    match client.create_container_with_rules(container, settings.options(), change, true).await {
        Ok(answer) => {
            if answer.created {
                apply_settings(observer, client, container, settings.changeable()).await?;
                observer.note(&format!("created container {container} with the exported settings"));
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

/// Longest list of files or reasons in one line of output.
const LISTED_MAX: usize = 5;

/// The first texts of a list, and how many more there are.
pub fn shortened(all: &[String]) -> String {
    let more = all.len().saturating_sub(LISTED_MAX);
    let first = all.iter().take(LISTED_MAX).cloned().collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{first} and {more} more") } else { first }
}
