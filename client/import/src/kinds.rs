//! How documents lie in a file, or why it has none.

use crate::binary::{self, DTD_PARTS};
use crate::content::{Content, beginning, ends_in, whole};
use crate::found::{Found, Kind};
use crate::json::values::has_values;
use crate::naming::Naming;
use crate::place::Place;
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::json::parse_document;
use std::path::Path;

/// Endings of files that are meant to be documents: the cluster reports those that are not well-formed. All other files
/// are documents if they are well-formed.
const DOCUMENTS: [&str; 32] = [
    "xml", "json", "atom", "collada", "dae", "dita", "ditamap", "docbook", "fo", "geojson", "gml", "gpx", "jsonld",
    "kml", "mathml", "mei", "musicxml", "nxml", "owl", "rdf", "rng", "rss", "sch", "svg", "tei", "wsdl", "xhtml",
    "xlf", "xliff", "xsd", "xsl", "xslt",
];

/// Endings of files in which every line is a document.
const VALUES: [&str; 2] = ["ndjson", "jsonl"];

/// Endings of files that are empty only if they were not copied.
const ARCHIVES: [&str; 7] = ["zip", "tar", "tgz", "gz", "zst", "bz2", "xz"];

pub(crate) const EMPTY: &str = "empty";
pub(crate) const ARCHIVE: &str = "an archive, which is imported only when named explicitly";
pub(crate) const DTD: &str = "a DTD or a compact schema";
pub(crate) const APPLE_DOUBLE: &str = "macOS metadata file";
pub(crate) const NOT_CSV: &str = "not named .csv, .tsv or .tab";
const CSV: &str = "CSV, which is imported only with --csv";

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

/// Why a file has no documents.
pub(crate) enum NoDocument {
    /// It is not meant to have any.
    Skipped(String),
    Rejected(String),
}

/// The media type of a file that is to be a binary document: `export` has written it as one, or `--all` is given and the
/// file is not XML or JSON. `beside` is the file in which `export` has put the media type. Error: that file is not valid.
pub(crate) fn media_type_of(
    found: &Found,
    head: &[u8],
    beside: Option<&Place>,
    looking: Looking<'_>,
) -> Result<Option<String>, String> {
    let name = &found.name;
    if let Some(beside) = beside {
        return binary::exported(beside).map(Some);
    }
    if !looking.takes_all || ends_in(name, &DOCUMENTS) || Content::of(head) == Content::AppleDouble {
        return Ok(None);
    }
    let is_binary = binary::is_verbatim_text(name) || !is_document(&found.place, name, head, looking);
    Ok(is_binary.then(|| binary::media_type(name)))
}

fn is_document(place: &Place, name: &str, head: &[u8], looking: Looking<'_>) -> bool {
    kind_of(place, name, head, false, Looking { splits: false, ..looking }).is_ok()
}

/// Whether a file that is not well-formed was meant to be XML or JSON, although its extension does not say so. Web pages,
/// templates and INI files begin with the same characters.
fn is_broken_document(name: &str, head: &[u8]) -> bool {
    let beginning = beginning(head);
    let begins = |texts: &[&str]| texts.iter().any(|text| beginning.starts_with(text));
    let is_other_type =
        binary::by_extension(name).is_some_and(|known| !known.ends_with("xml") && !known.ends_with("json"));
    !is_other_type && begins(&["<", "{\"", "[{"]) && !begins(&["<!doctypehtml", "<html", "<%"])
}

/// How documents lie in a file that begins with `head`. One that `is_named` on the command line is taken whatever its
/// extension.
pub(crate) fn kind_of(
    place: &Place,
    name: &str,
    head: &[u8],
    is_named: bool,
    looking: Looking<'_>,
) -> Result<Kind, NoDocument> {
    let skipped = |why: &str| Err(NoDocument::Skipped(why.to_owned()));
    let has_several = || place.peek(has_values).flatten().unwrap_or(false);
    let is_dtd = !is_named && binary::is_plain_schema(name, head);
    match Content::of(head) {
        Content::Empty if ends_in(name, &ARCHIVES) || (ends_in(name, &DOCUMENTS) && !looking.is_csv) => {
            Err(NoDocument::Rejected("the file is empty".to_owned()))
        }
        Content::Empty => skipped(EMPTY),
        Content::Zip | Content::Tar | Content::Compressed(_) | Content::Packed(..) => skipped(ARCHIVE),
        Content::AppleDouble if !is_named => skipped(APPLE_DOUBLE),
        _ if looking.is_csv && (is_named || has_rows(name)) => Ok(Kind::Rows),
        _ if looking.is_csv => skipped(NOT_CSV),
        _ if is_dtd => skipped(DTD),
        // Whatever its extension promises, the file may be a single array, which has to be streamed.
        Content::Json if looking.splits => {
            let has_lines = ends_in(name, &VALUES) && !beginning(head).starts_with('[');
            Ok(if has_lines || has_several() { Kind::Values } else { Kind::Split })
        }
        _ if ends_in(name, &VALUES) => Ok(Kind::Values),
        Content::Markup if looking.splits => Ok(Kind::Split),
        Content::Json if has_several() => Ok(Kind::Values),
        _ if is_named || ends_in(name, &DOCUMENTS) => Ok(Kind::Whole),
        Content::Markup if beginning(head).starts_with("<?xml") && !ends_in(name, &DTD_PARTS) => Ok(Kind::Whole),
        Content::Markup | Content::Json => {
            // What is too long or cannot be read is reported when its turn comes.
            let Ok(Ok(text)) = place.peek(whole) else { return Ok(Kind::Whole) };
            match parse_document(&text, &ParseOptions::default()) {
                Err(error) if !error.needs_other_files => {
                    let why = format!("not well-formed: {error}");
                    Err(if is_broken_document(name, head) {
                        NoDocument::Rejected(why)
                    } else {
                        NoDocument::Skipped(why)
                    })
                }
                Ok(_) | Err(_) => Ok(Kind::Whole),
            }
        }
        Content::Other | Content::AppleDouble => skipped(if has_rows(name) { CSV } else { "neither XML nor JSON" }),
    }
}

/// The media type of a file whose database has stored it as it is, unless it is XML or JSON.
pub(crate) fn media_type_unless_document(name: &str, content: &[u8]) -> Option<String> {
    let is_markup = matches!(Content::of(content), Content::Markup | Content::Json);
    let is_document =
        is_markup && (ends_in(name, &DOCUMENTS) || parse_document(content, &ParseOptions::default()).is_ok());
    (!is_document).then(|| binary::media_type(name))
}
