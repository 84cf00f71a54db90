//! Finds documents in files, folders and archives, by their content, and gives a reason for each file that is none.

use crate::archive::{Archive, Entry, spool};
use crate::binary::{self, DTD_PARTS};
use crate::content::{Content, begins_with_array, declares_xml, ends_in, has_values, whole};
use crate::limits::{HEAD_BYTES, XZ_KIB_MAX};
use crate::members;
use crate::names::{self, CONTAINER, MEDIA_TYPE, METADATA};
use crate::naming::Naming;
use crate::neighbors::Neighbors;
use crate::place::{Counter, Place, Unpacked};
use crate::root::Root;
use crate::settings::Settings;
use lzma_rust2::XzReader;
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::{DocumentName, MediaType, shell};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::json::parse_document;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// Endings of files that are meant to be documents: the cluster reports those that are not well-formed. All other files
/// are documents if they are well-formed.
const DOCUMENTS: [&str; 31] = [
    "xml", "json", "atom", "collada", "dae", "dita", "ditamap", "docbook", "fo", "geojson", "gml", "gpx", "jsonld",
    "kml", "mathml", "mei", "musicxml", "owl", "rdf", "rng", "rss", "sch", "svg", "tei", "wsdl", "xhtml", "xlf",
    "xliff", "xsd", "xsl", "xslt",
];

/// Endings of files in which every line is a document.
const VALUES: [&str; 2] = ["ndjson", "jsonl"];

/// The last part of the first name, where a file has several documents.
const FIRST: &str = "1.json";

/// How documents lie in a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// The file is a document.
    Whole,
    /// Each JSON value is a document, or is split separately if there is a `--split`.
    Values,
    /// Each element at the path of `--split` is a document.
    Split,
    /// Each row of CSV is a document.
    Rows,
}

/// A file with documents.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    /// The path, for messages.
    pub path: String,
    pub place: Place,
    /// The file with the metadata, which need not exist on disk.
    pub beside: Option<Place>,
    /// The name of the document; if there are several, the prefix of their names.
    pub name: String,
    pub kind: Kind,
    /// Present if the file is a binary document.
    pub media_type: Option<String>,
    pub neighbors: Neighbors,
    pub bytes: u64,
}

/// What messages call the path `-`.
const STANDARD_INPUT: &str = "standard input";

impl Found {
    /// Whether this is standard input with several documents, whose default names are nothing but their positions.
    #[must_use]
    pub(crate) fn is_numbered_input(&self) -> bool {
        self.path == STANDARD_INPUT && matches!(self.place, Place::Once(_)) && self.kind != Kind::Whole
    }
}

/// A document that was not stored or written, or a file that is none.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Refusal {
    /// File or name of the document, or both.
    pub what: String,
    /// The explanation for the user.
    pub why: String,
}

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
    /// Whether there is standard input, whose length nobody knows.
    pub(crate) is_endless: bool,
    /// Whether the archive that is being listed holds an export.
    is_archive_exported: bool,
}

/// How files are looked at.
#[derive(Clone, Copy)]
pub(crate) struct Looking<'a> {
    pub naming: &'a Naming,
    /// Whether the files are read as CSV.
    pub is_csv: bool,
    /// Whether the files are split.
    pub splits: bool,
    /// Whether files that are not XML or JSON become binary documents.
    pub takes_all: bool,
    pub counter: &'a Counter,
}

/// Whether each line of a file is a document, by its ending.
#[must_use]
pub(crate) fn has_lines(path: &Path) -> bool {
    ends_in(&path.to_string_lossy(), &VALUES)
}

/// Whether a file is CSV, by its ending.
#[must_use]
pub(crate) fn has_rows(name: &str) -> bool {
    ends_in(name, &["csv", "tsv", "tab"])
}

/// Files that show a zip archive to be an Excel or OpenDocument workbook.
const WORKBOOK_PARTS: [&str; 3] = ["xl/workbook.xml", "xl/workbook.bin", "content.xml"];

/// What the names of compressed files end with. The rest is the name of what they hold.
const COMPRESSED: [&str; 4] = [".gz", ".zst", ".bz2", ".xz"];

const EMPTY: &str = "empty";
const ARCHIVE: &str = "an archive or compressed file, which is imported only when named explicitly";

/// How a JSON text is read for `--split`. Whatever its ending promises, it may be a single array, which has to be streamed.
fn kind_to_split(name: &str, head: &[u8], has_values: bool) -> Kind {
    if has_values || (ends_in(name, &VALUES) && !begins_with_array(head)) { Kind::Values } else { Kind::Split }
}

/// The media type of a file that is to be a binary document: `export` has written it as one, or `--all` is given and the
/// file is not XML or JSON. `beside` is the file in which `export` has put the media type. Error: that file is not valid.
fn media_type_of(
    place: &Place,
    name: &str,
    beside: Option<&Place>,
    looking: Looking<'_>,
) -> Result<Option<String>, String> {
    if let Some(beside) = beside {
        return binary::exported(beside).map(Some);
    }
    if !looking.takes_all || ends_in(name, &DOCUMENTS) {
        return Ok(None);
    }
    if place.head().is_ok_and(|head| Content::of(&head) == Content::AppleDouble) {
        return Ok(None);
    }
    let is_binary =
        binary::is_verbatim_text(name) || kind_of(place, name, Looking { splits: false, ..looking }).is_err();
    Ok(is_binary.then(|| binary::by_extension(name).unwrap_or(MediaType::UNKNOWN).to_owned()))
}

/// How documents lie in a file of a folder or an archive. Error: why the file is none.
fn kind_of(place: &Place, path: &str, looking: Looking<'_>) -> Result<Kind, String> {
    let splits = looking.splits;
    // What cannot be read is reported when its turn comes.
    let Ok(head) = place.head() else { return Ok(Kind::Whole) };
    let is_meant = ends_in(path, &DOCUMENTS) || declares_xml(&head) && !ends_in(path, &DTD_PARTS);
    let has_several = || place.read(&Counter::default(), has_values).flatten().is_ok_and(|(_, has)| has);
    match Content::of(&head) {
        Content::Empty => Err(EMPTY.to_owned()),
        Content::Zip
        | Content::Tar
        | Content::Gzip
        | Content::Zstd
        | Content::Bzip2
        | Content::Xz
        | Content::Packed(..) => Err(ARCHIVE.to_owned()),
        Content::AppleDouble => Err("macOS metadata file".to_owned()),
        _ if looking.is_csv && has_rows(path) => Ok(Kind::Rows),
        _ if looking.is_csv => Err("not named .csv, .tsv or .tab".to_owned()),
        Content::Json if splits => Ok(kind_to_split(path, &head, has_several())),
        _ if ends_in(path, &VALUES) => Ok(Kind::Values),
        Content::Markup if splits => Ok(Kind::Split),
        Content::Json if has_several() => Ok(Kind::Values),
        Content::Markup | Content::Json | Content::Other if is_meant => Ok(Kind::Whole),
        Content::Markup | Content::Json => match place.read(&Counter::default(), whole) {
            Ok(Ok(text)) => match parse_document(&text, &ParseOptions::default()) {
                Ok(_) => Ok(Kind::Whole),
                Err(error) => Err(format!("not well-formed: {error}")),
            },
            // Too long, or not to be read: it is reported when its turn comes.
            Ok(Err(_)) | Err(_) => Ok(Kind::Whole),
        },
        Content::Other => Err("neither XML nor JSON".to_owned()),
    }
}

impl Listing {
    /// Lists the documents in files, folders and archives. A document's name is its path below the folder or in the
    /// archive. `-` is standard input.
    ///
    /// Error: the file with a container's settings cannot be read.
    pub(crate) fn of(paths: &[PathBuf], looking: Looking<'_>) -> Result<Self, String> {
        let mut listing = Self::default();
        for path in paths {
            let shown = path.display().to_string();
            if path == Path::new("-") {
                listing.is_endless = true;
                listing.stream(STANDARD_INPUT, "", Box::new(looking.counter.count(std::io::stdin())), looking)?;
            } else if path.is_dir() {
                listing.settings.extend(Settings::read(&path.join(CONTAINER))?);
                listing.below(path, path, looking);
            } else {
                listing.single(path, &shown, looking)?;
            }
        }
        Ok(listing)
    }

    /// Adds a file of the command line: it is taken whatever its ending, and archives are opened.
    fn single(&mut self, path: &Path, shown: &str, looking: Looking<'_>) -> Result<(), String> {
        let place = Place::Disk(path.to_owned());
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let head = place.head();
        // What cannot be read is reported when its turn comes.
        let content = head.as_ref().map_or(Content::Other, |head| Content::of(head));
        let bytes = fs_err::metadata(path).map_or(0, |found| found.len());
        // An archive that is named explicitly is opened, unless it is an exported document.
        let is_archive = matches!(
            content,
            Content::Zip | Content::Tar | Content::Gzip | Content::Zstd | Content::Bzip2 | Content::Xz
        );
        if self.add_binary_file(path, &name, Looking { takes_all: looking.takes_all && !is_archive, ..looking }) {
            return Ok(());
        }
        match content {
            Content::Empty => self.pass_over(shown, EMPTY),
            Content::Packed(name, unpack) => {
                self.refuse(shown, unpacking(name, &format!("{unpack} {}", shell::path(shown))))
            }
            Content::Zip | Content::Tar => match fs_err::File::open(path) {
                Ok(file) => self.archive(shown, file.into_file(), content, looking)?,
                Err(error) => self.refuse(shown, error.to_string()),
            },
            Content::Gzip | Content::Zstd | Content::Bzip2 | Content::Xz => match fs_err::File::open(path) {
                Ok(file) => {
                    let name = COMPRESSED.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name);
                    self.stream(shown, name, Box::new(looking.counter.count(file)), looking)?;
                    // What is counted is the file as it is on disk.
                    let last = self.found.last_mut().filter(|found| matches!(found.place, Place::Once(_)));
                    last.into_iter().for_each(|found| found.bytes = bytes);
                }
                Err(error) => self.refuse(shown, error.to_string()),
            },
            _ if looking.is_csv => {
                let path = shown.to_owned();
                self.add(
                    Found {
                        path,
                        place,
                        beside: None,
                        name,
                        kind: Kind::Rows,
                        media_type: None,
                        neighbors: Neighbors::default(),
                        bytes,
                    },
                    looking.naming,
                );
            }
            Content::Markup | Content::Json | Content::Other | Content::AppleDouble => {
                let kind = kind_of(&place, &name, looking).unwrap_or(Kind::Whole);
                if content == Content::Json && kind != Kind::Split && head.is_ok_and(|head| begins_with_array(&head)) {
                    // Whatever its ending promises, the file may hold a single array, and not one on each line.
                    let read = place.read(&Counter::default(), has_values).flatten();
                    self.arrays.extend(read.is_ok_and(|(_, has_values)| !has_values).then(|| shown.to_owned()));
                }
                let beside = Some(Place::Disk(extended(path, METADATA)));
                self.add(
                    Found {
                        path: shown.to_owned(),
                        place,
                        beside,
                        name,
                        kind,
                        media_type: None,
                        neighbors: Neighbors::of_file(path),
                        bytes,
                    },
                    looking.naming,
                );
            }
        }
        Ok(())
    }

    /// Adds what can be read only once. `name` is empty if it has none.
    fn stream(
        &mut self,
        shown: &str,
        name: &str,
        from: Box<dyn Read + Send>,
        looking: Looking<'_>,
    ) -> Result<(), String> {
        let mut from = BufReader::new(from);
        let packed = from.fill_buf().map_or(Content::Other, Content::of);
        let mut from: Box<dyn BufRead + Send> = match packed {
            Content::Gzip => Box::new(BufReader::new(Unpacked(members::gzip(from)))),
            Content::Bzip2 => Box::new(BufReader::new(Unpacked(members::bzip2(from)))),
            Content::Xz => Box::new(BufReader::new(Unpacked(XzReader::new_mem_limit(from, true, XZ_KIB_MAX)))),
            Content::Zstd => match members::zstd(from) {
                Ok(text) => Box::new(BufReader::new(Unpacked(text))),
                Err(error) => {
                    self.refuse(shown, error.to_string());
                    return Ok(());
                }
            },
            Content::Empty
            | Content::Markup
            | Content::Json
            | Content::Zip
            | Content::Tar
            | Content::Packed(..)
            | Content::AppleDouble
            | Content::Other => Box::new(from),
        };
        let (head, has_values) = match has_values(&mut *from) {
            Ok(read) => read,
            Err(error) if packed == Content::Xz && error.kind() == ErrorKind::OutOfMemory => {
                let why = format!("decompressing it requires more than {} MiB of memory", XZ_KIB_MAX / 1024);
                self.refuse(shown, format!("{why}; {}", unpack("xz -dc")));
                return Ok(());
            }
            Err(error) => {
                self.refuse(shown, error.to_string());
                return Ok(());
            }
        };
        let blank = head.len() - head.trim_ascii_start().len();
        let content = Content::of(&head[if blank < HEAD_BYTES { 0 } else { blank }..]);
        let split_json = kind_to_split(name, &head, has_values);
        let mut from = Cursor::new(head).chain(from);
        let kind = match content {
            Content::Empty => {
                self.pass_over(shown, EMPTY);
                return Ok(());
            }
            Content::Packed(name, unpack) => {
                self.refuse(shown, unpacking(name, unpack));
                return Ok(());
            }
            Content::Gzip | Content::Zstd | Content::Bzip2 | Content::Xz => {
                self.refuse(shown, "it is compressed twice".to_owned());
                return Ok(());
            }
            Content::Zip | Content::Tar => {
                let counter = looking.counter.clone();
                return match spool(&mut from, &|| counter.bytes()) {
                    Ok(file) => self.archive(shown, file, content, looking),
                    Err(error) => {
                        self.refuse(shown, error.to_string());
                        Ok(())
                    }
                };
            }
            _ if looking.is_csv => Kind::Rows,
            Content::Markup if looking.splits => Kind::Split,
            Content::Json if looking.splits => split_json,
            _ if has_values || ends_in(name, &VALUES) => Kind::Values,
            Content::Markup | Content::Json | Content::Other | Content::AppleDouble => Kind::Whole,
        };
        if name.is_empty() && kind == Kind::Whole && looking.naming.template.is_none() {
            let each = if content == Content::Json { "/array/_" } else { "/ELEMENT/ELEMENT" };
            self.refuse(
                shown,
                format!("the input is a single document: name it with --name o1.xml, or split it with --split {each}"),
            );
            return Ok(());
        }
        let (path, name, place) = (shown.to_owned(), name.to_owned(), Place::once(from));
        self.add(
            Found {
                path,
                place,
                beside: None,
                name,
                kind,
                media_type: None,
                neighbors: Neighbors::default(),
                bytes: 0,
            },
            looking.naming,
        );
        Ok(())
    }

    /// Adds the files of an archive, sorted by name.
    fn archive(&mut self, shown: &str, file: File, content: Content, looking: Looking<'_>) -> Result<(), String> {
        let opened = if content == Content::Zip { Archive::zip(file) } else { Archive::tar(file) };
        let (archive, entries) = match opened {
            Ok(opened) => opened,
            Err(error) => {
                self.refuse(shown, error.to_string());
                return Ok(());
            }
        };
        if looking.is_csv && entries.iter().any(|entry| WORKBOOK_PARTS.contains(&entry.path.as_str())) {
            self.refuse(shown, "it is a spreadsheet workbook; save the sheet as CSV".to_owned());
            return Ok(());
        }
        let archive = Arc::new(Mutex::new(archive));
        let place = |number: usize| Place::Archive(archive.clone(), number);
        let mut files: Vec<(Vec<String>, &Entry)> = Vec::new();
        for entry in &entries {
            let path = format!("{shown}/{}", entry.path);
            match &entry.parts {
                Ok(parts) => files.push((parts.clone(), entry)),
                Err(why) if entry.is_link => self.pass_over(&path, why),
                Err(why) => self.refuse(&path, (*why).to_owned()),
            }
        }
        files.sort_by(|(first, _), (second, _)| first.cmp(second));
        let numbers = files.iter().map(|(parts, entry)| (parts.join("/"), entry.number));
        let root = Root::Archive(archive.clone(), Arc::new(numbers.collect()));
        let mut besides = HashMap::<String, usize>::new();
        for (parts, entry) in files.iter().filter(|(parts, _)| parts.last().is_some_and(|file| names::is_beside(file)))
        {
            if besides.insert(parts.join("/"), entry.number).is_some() {
                self.refuse(
                    &format!("{shown}/{}", entry.path),
                    "the archive contains several files with this path".to_owned(),
                );
            }
        }
        self.is_archive_exported = besides.keys().any(|path| path.rsplit('/').next() == Some(CONTAINER));
        if let Some(number) = besides.get(CONTAINER) {
            let text = place(*number).read(&Counter::default(), whole).map_err(|error| error.to_string()).flatten()?;
            self.settings.push(Settings::parse(&text, &format!("{shown}/{CONTAINER}"))?);
        }
        for (parts, entry) in files.iter().filter(|(parts, _)| parts.last().is_some_and(|file| !names::is_beside(file)))
        {
            let (path, name) = (format!("{shown}/{}", entry.path), parts.join("/"));
            let beside = |suffix: &str| besides.get(&format!("{name}{suffix}")).map(|number| place(*number));
            let file = Found {
                path: path.clone(),
                place: place(entry.number),
                beside: beside(METADATA),
                name: name.clone(),
                kind: Kind::Whole,
                media_type: None,
                neighbors: Neighbors::default(),
                bytes: entry.bytes,
            };
            if self.add_binary(file, beside(MEDIA_TYPE).as_ref(), looking) {
                continue;
            }
            match kind_of(&place(entry.number), &name, looking) {
                Ok(kind) => {
                    let beside = besides.get(&format!("{name}{METADATA}")).map(|number| place(*number));
                    let (place, bytes) = (place(entry.number), entry.bytes);
                    let neighbors = Neighbors::new(root.clone(), &name);
                    self.add(
                        Found { path, place, beside, name, kind, media_type: None, neighbors, bytes },
                        looking.naming,
                    );
                }
                Err(why) => self.pass_over(&path, &why),
            }
        }
        Ok(())
    }

    /// Adds or refuses a file if it is to be a binary document, and returns whether it is.
    fn add_binary(&mut self, found: Found, media_type_file: Option<&Place>, looking: Looking<'_>) -> bool {
        match media_type_of(&found.place, &found.name, media_type_file, looking) {
            Ok(None) => return false,
            Ok(media_type) => self.add(Found { media_type, ..found }, looking.naming),
            Err(why) => self.refuse(&found.path, why),
        }
        true
    }

    /// As [`Self::add_binary`], for a file on disk.
    fn add_binary_file(&mut self, path: &Path, name: &str, looking: Looking<'_>) -> bool {
        let media_type_file = Some(extended(path, MEDIA_TYPE)).filter(|file| file.exists()).map(Place::Disk);
        if media_type_file.is_none() && !looking.takes_all {
            return false;
        }
        let found = Found {
            path: path.display().to_string(),
            place: Place::Disk(path.to_owned()),
            beside: Some(Place::Disk(extended(path, METADATA))),
            name: name.to_owned(),
            kind: Kind::Whole,
            media_type: None,
            neighbors: Neighbors::default(),
            bytes: path.metadata().map_or(0, |found| found.len()),
        };
        self.add_binary(found, media_type_file.as_ref(), looking)
    }

    /// Whether a file is part of an export, which has a file with settings unless they are the defaults.
    fn is_exported(&self, found: &Found) -> bool {
        // Browsers and most libraries write `%3A`.
        if found.name.contains("%3a") {
            return true;
        }
        let place = &found.place;
        if let Place::Disk(path) = place {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            return path.ancestors().any(|folder| folder.join(CONTAINER).is_file());
        }
        matches!(place, Place::Archive(..)) && self.is_archive_exported
    }

    /// Adds a file whose name is still a path.
    fn add(&mut self, mut found: Found, naming: &Naming) {
        // Earlier releases did not decode `:` and `%`, and a repeated import must replace the same documents.
        let keeps_old_name =
            |name: &DocumentName| naming.rename && name.as_str().contains([':', '%']) && !self.is_exported(&found);
        let exact = names::document(&found.name).filter(|name| !keeps_old_name(name));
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

    fn refuse(&mut self, what: &str, why: String) {
        self.refused.push(Refusal { what: what.to_owned(), why });
    }

    fn pass_over(&mut self, what: &str, why: &str) {
        self.passed_over.push(Refusal { what: what.to_owned(), why: why.to_owned() });
    }

    /// Adds the files below a folder, sorted by name. Symbolic links to folders are not followed.
    fn below(&mut self, folder: &Path, base: &Path, looking: Looking<'_>) {
        let entries = fs_err::read_dir(folder).and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
        let mut entries = match entries {
            Ok(entries) => entries,
            Err(error) => return self.refuse(&folder.display().to_string(), error.to_string()),
        };
        entries.sort_by_key(fs_err::DirEntry::file_name);
        let root = Root::Folder(Arc::new(base.to_owned()));
        for entry in entries {
            let path = entry.path();
            let shown = path.display().to_string();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.below(&path, base, looking);
            } else if names::is_beside(&entry.file_name().to_string_lossy()) {
                // Metadata is read together with its document.
            } else if !path.is_file() {
                self.pass_over(&shown, "a socket, a link to a directory, or a broken link");
            } else {
                let relative = path.strip_prefix(base).unwrap_or(&path);
                let parts: Vec<_> = relative.iter().map(|part| part.to_string_lossy()).collect();
                let name = parts.join("/");
                if self.add_binary_file(&path, &name, looking) {
                    continue;
                }
                let place = Place::Disk(path.clone());
                match kind_of(&place, &name, looking) {
                    Ok(kind) => {
                        let beside = Some(Place::Disk(extended(&path, METADATA)));
                        let bytes = entry.metadata().map_or(0, |found| found.len());
                        let neighbors = Neighbors::new(root.clone(), &name);
                        self.add(
                            Found { path: shown, place, beside, name, kind, media_type: None, neighbors, bytes },
                            looking.naming,
                        );
                    }
                    Err(why) => self.pass_over(&shown, &why),
                }
            }
        }
    }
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

fn unpacking(name: &str, command: &str) -> String {
    format!("unsupported compression format {name}; {}", unpack(command))
}

/// `command` unpacks a file to standard output.
fn unpack(command: &str) -> String {
    format!("decompress it: {command} | phoenixmldb-cluster import CONTAINER -")
}
