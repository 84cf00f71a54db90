//! The archives of MarkLogic's tools mlcp and Flux. The name of an entry is the URI of its document, and the metadata is
//! in another entry:
//!
//! ```text
//!  /a/1.xml                 the document
//!  /a/1.xml.metadata        its metadata, from mlcp and earlier versions of Flux
//!  /a/1.xml.XML.metadata    the same from Flux, with the document's format
//!  /a/2.xml.naked           properties that have no document, from mlcp
//! ```

mod sidecar;

pub(crate) use sidecar::PERMISSIONS;

use crate::archive::Entry;
use crate::content::{beginning, whole};
use crate::findings::Findings;
use crate::names::is_beside;
use crate::place::Place;
use crate::source::Metadata;
use sidecar::{Format, Sidecar};
use std::collections::{HashMap, HashSet};
use std::path::Path;

const METADATA: &str = ".metadata";
const NAKED: &str = ".naked";

/// Entries with the extension of a sidecar that are examined to recognize an archive.
const EXAMINED_ENTRIES_MAX: usize = 8;

/// What an archive says about a document.
#[derive(Clone, Debug)]
pub(crate) struct Document {
    pub(crate) uri: String,
    sidecar: Option<Place>,
    /// Present if the name of the sidecar or of the archive has it.
    format: Option<Format>,
}

#[derive(Default)]
pub(crate) struct Contents<'a> {
    pub(crate) documents: Vec<(&'a Entry, Place, Document)>,
    /// Metadata whose document is missing.
    pub(crate) orphans: Vec<&'a Entry>,
    /// The URIs that have only properties, other than those of directories.
    pub(crate) naked_properties: Vec<String>,
}

/// Whether a file on disk is the sidecar of the one beside it, because an archive was extracted.
pub(crate) fn is_extracted_sidecar(place: &Place) -> bool {
    let stem = place.file().and_then(|file| file.to_str()?.strip_suffix(METADATA)).map(Path::new);
    stem.is_some_and(|stem| stem.is_file() || stem.with_extension("").is_file()) && is_sidecar(place)
}

fn is_sidecar(place: &Place) -> bool {
    let marks = ["<com.marklogic.contentpump.documentmetadata", "marklogic.com/rest-api"];
    place.head().map(|head| beginning(&head)).is_ok_and(|text| marks.iter().any(|mark| text.contains(mark)))
}

/// The URI of the document that a sidecar belongs to, and the format in the sidecar's name. `next` is the following entry,
/// which decides between `a` and `a.XML` if the archive has both.
fn owner<'p>(stem: &'p str, next: Option<&Entry>, uris: &HashSet<&str>) -> Option<(&'p str, Option<Format>)> {
    let with_format = stem.rsplit_once('.').and_then(|(uri, format)| Some((uri, Some(Format::named(format)?))));
    let is_next = |(uri, _): &(&str, Option<Format>)| next.is_some_and(|next| next.path == *uri);
    let with_format = with_format.filter(|_| stem.ends_with(|last: char| last.is_ascii_uppercase()));
    with_format.filter(is_next).into_iter().chain([(stem, None)]).chain(with_format).find(|(uri, _)| uris.contains(uri))
}

/// Pairs the entries of an archive with this file name. `None`: it does not come from MarkLogic.
pub(crate) fn contents<'a>(file: &str, entries: &'a [Entry], place: &dyn Fn(usize) -> Place) -> Option<Contents<'a>> {
    // An export may have documents with any name and content.
    if entries.iter().any(|entry| is_beside(entry.path.rsplit('/').next().unwrap_or_default())) {
        return None;
    }
    let candidates = entries.iter().filter(|entry| entry.path.ends_with(METADATA) || entry.path.ends_with(NAKED));
    candidates.take(EXAMINED_ENTRIES_MAX).find(|entry| is_sidecar(&place(entry.number)))?;
    // mlcp writes one archive for each format, and its sidecars can name the wrong one.
    let of_file = file.strip_suffix(".zip").and_then(|stem| stem.rsplit_once('-')).map(|(_, last)| last);
    let of_file = of_file.filter(|last| *last == last.to_ascii_uppercase()).and_then(Format::named);
    let uris: HashSet<&str> = entries.iter().map(|entry| entry.path.as_str()).collect();
    let (mut contents, mut sidecars, mut documents) = (Contents::default(), HashMap::new(), Vec::new());
    for (at, entry) in entries.iter().enumerate() {
        let (stem, naked) = (entry.path.strip_suffix(METADATA), entry.path.strip_suffix(NAKED));
        if let Some((uri, format)) = stem.and_then(|stem| owner(stem, entries.get(at + 1), &uris)) {
            sidecars.insert(uri, (entry.number, format));
        } else if stem.or(naked).is_none() || !is_sidecar(&place(entry.number)) {
            documents.push(entry);
        } else if let Some(uri) = naked {
            contents.naked_properties.extend((!uri.ends_with('/')).then(|| uri.to_owned()));
        } else {
            contents.orphans.push(entry);
        }
    }
    for entry in documents {
        let paired = sidecars.get(entry.path.as_str());
        let document = Document {
            uri: entry.path.clone(),
            sidecar: paired.map(|(number, _)| place(*number)),
            format: paired.and_then(|(_, format)| *format).or(of_file),
        };
        contents.documents.push((entry, place(entry.number), document));
    }
    Some(contents)
}

/// How a document is stored.
pub(crate) enum Storage {
    Parsed,
    Binary,
    /// The archive does not say.
    ByContent,
}

impl Document {
    /// The metadata of the document that is stored under `name`. Error: its sidecar cannot be read.
    pub(crate) fn read(&self, name: &str, findings: &Findings) -> Result<(Metadata, Storage), String> {
        let read = |place: &Place| Sidecar::parse(&place.peek(whole).map_err(|error| error.to_string())??);
        let sidecar = self.sidecar.as_ref().map(read).transpose();
        let Sidecar { format, mut metadata, unapplied } =
            sidecar.map_err(|why| format!("its metadata cannot be read: {why}"))?.unwrap_or_default();
        unapplied.into_iter().for_each(|what| findings.not_applied(what, &self.uri));
        if self.uri.strip_prefix('/') != Some(name) {
            metadata.insert("marklogic:uri".to_owned(), self.uri.clone());
        }
        // In a sidecar of mlcp, JSON also stands for an unknown format.
        let storage = match self.format.or(format.filter(|format| *format != Format::Json)) {
            Some(Format::Xml | Format::Json) => Storage::Parsed,
            Some(Format::Text | Format::Binary) => Storage::Binary,
            None => Storage::ByContent,
        };
        Ok((metadata, storage))
    }
}
