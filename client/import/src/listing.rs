//! Finds documents in files, folders and archives, by their content, and gives a reason for each file that is none.

use crate::archive::{Archive, Entry, spool};
use crate::compression::{advice, inner_name};
use crate::content::{Content, beginning, ends_in, whole};
use crate::found::{Found, Kind, STANDARD_INPUT, Sidecar};
use crate::json::values::has_values;
use crate::kinds::{APPLE_DOUBLE, ARCHIVE, DTD, EMPTY, Looking, NOT_CSV, NoDocument, kind_of, media_type_of};
use crate::marklogic;
use crate::names::{self, CONTAINER, MEDIA_TYPE, METADATA, relative_name};
use crate::naming::Naming;
use crate::neighbors::Neighbors;
use crate::place::{Counter, Place};
use crate::root::Root;
use crate::settings::Settings;
use crate::source::Refusal;
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::{DocumentName, shell};
use std::collections::HashMap;
use std::io::BufRead;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use walkdir::WalkDir;

/// The last part of the first name, where a file has several documents.
const FIRST: &str = "1.json";

/// Files that show a zip archive to be an Excel or OpenDocument workbook.
const WORKBOOK_PARTS: [&str; 3] = ["xl/workbook.xml", "xl/workbook.bin", "content.xml"];

/// What there is to import.
#[derive(Debug, Default)]
pub struct Listing {
    /// In the order of the command line; files of a folder are sorted by name.
    pub(crate) found: Vec<Found>,
    /// Files that are no documents.
    pub passed_over: Vec<Refusal>,
    /// Files and folders that cannot be read, and names that no document can have.
    pub(crate) refused: Vec<Refusal>,
    /// The settings of the containers from which the folders were exported.
    pub(crate) settings: Vec<Settings>,
    /// Paths, and the names that replace names that no document can have.
    pub renamed: Vec<(String, String)>,
    /// How many names were written with letters and marks apart.
    pub composed: usize,
    /// Files that were named themselves and hold a JSON array, which people may mean as many documents.
    pub arrays: Vec<String>,
    /// The URIs in MarkLogic archives that have properties, but no document.
    pub(crate) naked_properties: Vec<String>,
    /// Whether there is standard input, whose length nobody knows.
    pub(crate) is_endless: bool,
    /// Whether the archive that is being listed holds an export.
    is_archive_exported: bool,
}

/// Lists the files of an archive, which is first copied to a temporary file unless it is one already.
fn open_archive(place: &Place, content: Content) -> std::io::Result<(Arc<Mutex<Archive>>, Vec<Entry>)> {
    let counter = Counter::default();
    let file = match place {
        Place::Disk(path) => fs_err::File::open(path)?.into_file(),
        Place::Archive(..) | Place::Once(_) | Place::Compressed(..) => {
            place.read(&counter, |from: &mut dyn BufRead| spool(from, &|| counter.bytes()))??
        }
    };
    let (archive, entries) = if content == Content::Zip { Archive::zip(file) } else { Archive::tar(file) }?;
    Ok((Arc::new(Mutex::new(archive)), entries))
}

fn is_from_marklogic(zip: &Found) -> bool {
    open_archive(&zip.place, Content::Zip).is_ok_and(|(archive, entries)| {
        marklogic::contents(&zip.path, &entries, &|number| Place::Archive(archive.clone(), number)).is_some()
    })
}

impl Listing {
    /// Lists the documents in files, folders and archives. A document's name is its path below the folder or in the
    /// archive. `-` is standard input.
    ///
    /// Error: the file with a container's settings cannot be read.
    pub(crate) fn of(paths: &[PathBuf], looking: Looking<'_>) -> Result<Self, String> {
        let mut listing = Self::default();
        for path in paths {
            if path == Path::new("-") {
                listing.is_endless = true;
                let input = Found::new(STANDARD_INPUT.to_owned(), Place::once(std::io::stdin()), String::new(), 0);
                listing.file(Found { is_named: true, ..input }, None, looking)?;
            } else if path.is_dir() {
                listing.settings.extend(Settings::read(&path.join(CONTAINER))?);
                listing.below(path, looking)?;
            } else if path.file_name().is_some_and(|name| names::is_beside(&name.to_string_lossy())) {
                // A pattern such as `export/*` names these too. Metadata is read together with its document.
            } else {
                let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                listing.on_disk(path, name, Neighbors::of_file(path), true, looking)?;
            }
        }
        Ok(listing)
    }

    /// Adds the files below a folder, sorted by name. Symbolic links to folders are not followed.
    fn below(&mut self, folder: &Path, looking: Looking<'_>) -> Result<(), String> {
        let root = Root::Folder(Arc::new(folder.to_owned()));
        for entry in WalkDir::new(folder).min_depth(1).sort_by_file_name() {
            match entry {
                Err(error) => self.refuse(&error.path().unwrap_or(folder).display().to_string(), error.to_string()),
                // Metadata is read together with its document.
                Ok(entry) if entry.file_type().is_dir() || names::is_beside(&entry.file_name().to_string_lossy()) => {}
                Ok(entry) if entry.file_type().is_file() || entry.path().is_file() => {
                    let name = relative_name(entry.path(), folder);
                    let neighbors = Neighbors::new(root.clone(), &name);
                    self.on_disk(entry.path(), name, neighbors, false, looking)?;
                }
                Ok(entry) => {
                    self.pass_over(
                        &entry.path().display().to_string(),
                        "a socket, a link to a directory, or a broken link",
                    );
                }
            }
        }
        Ok(())
    }

    fn on_disk(
        &mut self,
        path: &Path,
        name: String,
        neighbors: Neighbors,
        is_named: bool,
        looking: Looking<'_>,
    ) -> Result<(), String> {
        let about = path.metadata().ok();
        let place = match about.as_ref().filter(|about| !about.is_file()).map(|_| fs_err::File::open(path)) {
            // A named pipe, such as the shell makes of `<(command)`, cannot be opened again.
            Some(Ok(pipe)) => Place::once(pipe),
            Some(Err(_)) | None => Place::Disk(path.to_owned()),
        };
        let found = Found::new(path.display().to_string(), place, name, about.map_or(0, |about| about.len()));
        let sidecar = Sidecar::Exported(Place::Disk(extended(path, METADATA)));
        let media_type_file = Some(extended(path, MEDIA_TYPE)).filter(|file| file.exists()).map(Place::Disk);
        self.file(Found { sidecar, neighbors, is_named, ..found }, media_type_file.as_ref(), looking)
    }

    /// Adds a file, or says why not. `media_type_file` is what `export` has written beside a binary document.
    fn file(&mut self, found: Found, media_type_file: Option<&Place>, looking: Looking<'_>) -> Result<(), String> {
        let path = found.path.clone();
        match self.look_at(found, media_type_file, looking) {
            Ok(Some((archive, content))) => return self.archive(&archive, content, looking),
            Ok(None) => {}
            Err(NoDocument::Skipped(why)) => self.pass_over(&path, &why),
            Err(NoDocument::Rejected(why)) => self.refuse(&path, why),
        }
        Ok(())
    }

    /// Adds a file with documents, or returns one that is an archive.
    fn look_at(
        &mut self,
        mut found: Found,
        media_type_file: Option<&Place>,
        looking: Looking<'_>,
    ) -> Result<Option<(Found, Content)>, NoDocument> {
        let head_of = |place: &Place| place.head().map_err(|error| NoDocument::Rejected(error.to_string()));
        let mut head = head_of(&found.place)?;
        let is_packed = matches!(Content::of(&head), Content::Zip | Content::Tar | Content::Compressed(_));
        // MarkLogic's tools write a directory of archives.
        let may_be_export = Content::of(&head) == Content::Zip && ends_in(&found.name, &["zip"]);
        let is_opened = || (found.is_named && is_packed) || (may_be_export && is_from_marklogic(&found));
        let takes_all = looking.takes_all && !found.place.is_read_once() && !is_opened();
        let media_type = media_type_of(&found, &head, media_type_file, Looking { takes_all, ..looking });
        if let Some(media_type) = media_type.map_err(NoDocument::Rejected)? {
            self.add(Found { media_type: Some(media_type), ..found }, looking.naming);
            return Ok(None);
        }
        if let Content::Compressed(compression) = Content::of(&head) {
            found.place = Place::Compressed(Box::new(found.place), compression);
            found.name = inner_name(&found.name).to_owned();
            head = head_of(&found.place)?;
        }
        let content = Content::of(&head);
        match content {
            Content::Compressed(_) => return Err(NoDocument::Rejected("it is compressed twice".to_owned())),
            Content::Zip | Content::Tar if found.is_named || may_be_export => return Ok(Some((found, content))),
            Content::Packed(format, command) if found.is_named => {
                let file = if let Place::Disk(path) = &found.place {
                    format!(" {}", shell::path(path))
                } else {
                    String::new()
                };
                let next = advice(&format!("{command}{file}"));
                return Err(NoDocument::Rejected(format!("unsupported compression format {format}; {next}")));
            }
            Content::Empty
            | Content::Markup
            | Content::Json
            | Content::Zip
            | Content::Tar
            | Content::Packed(..)
            | Content::AppleDouble
            | Content::Other => {}
        }
        if marklogic::is_extracted_sidecar(&found.place) {
            let why = "it is the metadata of a document from MarkLogic; import the archive without extracting it";
            return Err(NoDocument::Rejected(why.to_owned()));
        }
        found.kind = kind_of(&found.place, &found.name, &head, found.is_named, looking)?;
        if found.name.is_empty() && found.kind == Kind::Whole && looking.naming.template.is_none() {
            if content == Content::Other {
                return Err(NoDocument::Rejected("it begins with neither XML nor JSON; for CSV, add --csv".to_owned()));
            }
            let each = if content == Content::Json { "/array/_" } else { "/ELEMENT/ELEMENT" };
            let next = format!("name it with --name o1.xml, or split it with --split {each}");
            return Err(NoDocument::Rejected(format!("the input is a single document: {next}")));
        }
        // Whatever its extension promises, the file may hold a single array, and not one on each line.
        let may_be_list = found.is_named && matches!(found.kind, Kind::Whole | Kind::Values) && !looking.splits;
        if may_be_list && beginning(&head).starts_with('[') && matches!(found.place.peek(has_values), Ok(Ok(false))) {
            self.arrays.push(found.path.clone());
        }
        self.add(found, looking.naming);
        Ok(None)
    }

    /// Adds the files of an archive, sorted by name. Only one that was named or comes from MarkLogic is imported.
    fn archive(&mut self, of: &Found, content: Content, looking: Looking<'_>) -> Result<(), String> {
        let shown = of.path.as_str();
        let (archive, entries) = match open_archive(&of.place, content) {
            Ok(opened) => opened,
            Err(error) => {
                self.refuse(shown, error.to_string());
                return Ok(());
            }
        };
        let place = |number: usize| Place::Archive(archive.clone(), number);
        if let Some(contents) = marklogic::contents(shown, &entries, &place) {
            self.marklogic(shown, contents, looking);
            return Ok(());
        }
        if !of.is_named {
            self.pass_over(shown, ARCHIVE);
            return Ok(());
        }
        if looking.is_csv && entries.iter().any(|entry| WORKBOOK_PARTS.contains(&entry.path.as_str())) {
            self.refuse(shown, "it is a spreadsheet workbook; save the sheet as CSV".to_owned());
            return Ok(());
        }
        let mut files: Vec<(&[String], &Entry)> =
            entries.iter().filter_map(|entry| Some((self.parts(shown, entry)?, entry))).collect();
        files.sort_by_key(|(parts, _)| *parts);
        let numbers = files.iter().map(|(parts, entry)| (parts.join("/"), entry.number));
        let root = Root::Archive(archive.clone(), Arc::new(numbers.collect()));
        let (sidecars, files): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|(parts, _)| parts.last().is_some_and(|file| names::is_beside(file)));
        let mut besides = HashMap::<String, usize>::new();
        for (parts, entry) in sidecars {
            if besides.insert(parts.join("/"), entry.number).is_some() {
                self.refuse(&entry_path(shown, entry), "the archive contains several files with this path".to_owned());
            }
        }
        self.is_archive_exported = besides.keys().any(|path| path.rsplit('/').next() == Some(CONTAINER));
        if let Some(number) = besides.get(CONTAINER) {
            let text = place(*number).peek(whole).map_err(|error| error.to_string()).flatten()?;
            self.settings.push(Settings::parse(&text, &format!("{shown}/{CONTAINER}"))?);
        }
        for (parts, entry) in files.into_iter().filter(|(parts, _)| !parts.is_empty()) {
            let name = parts.join("/");
            let beside = |suffix: &str| besides.get(&format!("{name}{suffix}")).map(|number| place(*number));
            let found = Found {
                sidecar: beside(METADATA).map_or(Sidecar::None, Sidecar::Exported),
                neighbors: Neighbors::new(root.clone(), &name),
                ..Found::new(entry_path(shown, entry), place(entry.number), name.clone(), entry.bytes)
            };
            self.file(found, beside(MEDIA_TYPE).as_ref(), looking)?;
        }
        Ok(())
    }

    /// The parts of an entry's path. `None`: it is not read, which has been reported.
    fn parts<'e>(&mut self, archive: &str, entry: &'e Entry) -> Option<&'e [String]> {
        match &entry.parts {
            Ok(parts) => return Some(parts),
            Err(why) if entry.is_link => self.pass_over(&entry_path(archive, entry), why),
            Err(why) => self.refuse(&entry_path(archive, entry), (*why).to_owned()),
        }
        None
    }

    fn marklogic(&mut self, shown: &str, contents: marklogic::Contents<'_>, looking: Looking<'_>) {
        if looking.splits || looking.is_csv {
            return self.refuse(shown, "it is a MarkLogic archive; import it without --split and --csv".to_owned());
        }
        for entry in contents.orphans {
            self.refuse(&entry_path(shown, entry), "the archive has this metadata, but not its document".to_owned());
        }
        self.naked_properties.extend(contents.naked_properties);
        for (entry, place, document) in contents.documents {
            if let Some(parts) = self.parts(shown, entry) {
                let found = Found::new(entry_path(shown, entry), place, parts.join("/"), entry.bytes);
                self.add(Found { sidecar: Sidecar::MarkLogic(document), ..found }, looking.naming);
            }
        }
    }

    /// Whether a file is part of an export, which has a file with settings unless they are the defaults.
    fn is_exported(&self, found: &Found) -> bool {
        // Browsers and most libraries write `%3A`.
        if found.name.contains("%3a") {
            return true;
        }
        if let Some(path) = found.place.file() {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
            return path.ancestors().any(|folder| folder.join(CONTAINER).is_file());
        }
        !found.place.is_read_once() && self.is_archive_exported
    }

    /// Adds a file whose name is still a path.
    fn add(&mut self, mut found: Found, naming: &Naming) {
        // Earlier releases did not decode `:` and `%`, and a repeated import must find the same documents.
        let keeps_old_name =
            |name: &DocumentName| naming.rename && name.as_str().contains([':', '%']) && !self.is_exported(&found);
        let is_uri = matches!(found.sidecar, Sidecar::MarkLogic(_));
        let exact = names::document(&found.name).filter(|name| !is_uri && !keeps_old_name(name));
        let is_exact = exact.is_some();
        let path = naming.prefix.clone() + exact.as_ref().map_or(&*found.name, DocumentName::as_str);
        // Of several documents the first stands for all.
        let is_one = found.kind == Kind::Whole;
        let first = if is_one { path } else { stem(&path) + FIRST };
        let accepted = match DocumentName::parse(&first) {
            // The template names documents by their content.
            _ if naming.template.is_some() && found.media_type.is_none() => Ok(first.clone()),
            Ok(name) if is_exact => Ok(name.into()),
            Ok(_) | Err(_) => naming.accept(&first).map(String::from),
        };
        let name = match accepted {
            Ok(name) => name,
            Err(why) => return self.refuse(&found.path, why),
        };
        let is_replaced = naming.rename && first.contains([':', '%']);
        if name != first && !is_replaced && DocumentName::parse(&first).is_ok() {
            self.composed += 1;
        } else if name != first {
            self.renamed.push((found.path.clone(), name.clone()));
        }
        found.name = if is_one { name } else { name.strip_suffix(FIRST).unwrap_or(&name).to_owned() };
        self.found.push(found);
    }

    /// Whether there is a file without any content.
    #[must_use]
    pub(crate) fn has_empty(&self) -> bool {
        self.passed_over.iter().any(|file| file.why == EMPTY)
    }

    /// Whether files that were skipped for this reason may have records.
    #[must_use]
    pub fn may_have_records(why: &str) -> bool {
        ![DTD, APPLE_DOUBLE, NOT_CSV].contains(&why)
    }

    fn refuse(&mut self, what: &str, why: String) {
        self.refused.push(Refusal::new(what, why));
    }

    fn pass_over(&mut self, what: &str, why: &str) {
        self.passed_over.push(Refusal::new(what, why));
    }
}

fn entry_path(archive: &str, entry: &Entry) -> String {
    format!("{archive}/{}", entry.path.trim_start_matches('/'))
}

/// What the names of several documents in one file begin with: the file's name without its ending, and a slash.
fn stem(name: &str) -> String {
    let file = name.rfind('/').map_or(0, |slash| slash + 1);
    match name[file..].rfind('.') {
        Some(point) if point > 0 => format!("{}/", &name[..file + point]),
        _ if name[file..].is_empty() => name.to_owned(),
        _ => format!("{name}/"),
    }
}
