//! Reads the documents in the files that `listing` has found, one after the other.

use crate::content::whole;
use crate::listing::{Found, Kind, Refusal};
use crate::naming::Naming;
use crate::place::{Counter, Place};
use crate::split::path::SplitPath;
use crate::split::{json, xml};
use crate::{from_json, lines, utf8::utf8};
use bytes::Bytes;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::json::is_json;
use std::collections::BTreeMap;
use std::io::{BufRead, ErrorKind, Read};
use std::ops::ControlFlow;

type Metadata = BTreeMap<String, String>;

/// A document to store.
#[derive(Clone, Debug)]
pub struct Source {
    /// File and name, for messages.
    pub what: String,
    /// The name under which it is stored.
    pub name: String,
    /// The text, or the bytes of a binary document.
    pub content: Bytes,
    /// Present for a binary document.
    pub media_type: Option<String>,
    /// `None` leaves the metadata of an existing document as it is.
    pub metadata: Option<Metadata>,
    /// The name is the document's position in standard input, and so identifies nothing.
    pub is_numbered_input: bool,
}

/// Receives a document, or the reason why there is none.
pub(crate) type Take<'a> = dyn FnMut(Result<Source, Refusal>) -> ControlFlow<()> + 'a;

/// The metadata of a document. Error: the file beside it cannot be read.
fn metadata(found: &Found) -> Result<Option<Metadata>, String> {
    let Some(beside) = &found.beside else { return Ok(None) };
    let read = |file: &mut dyn BufRead| {
        let mut text = Vec::new();
        file.take(DOCUMENT_BYTES_MAX as u64).read_to_end(&mut text).map(|_| text)
    };
    match beside.read(&Counter::default(), read).flatten() {
        Err(error) if error.kind() == ErrorKind::NotFound && matches!(beside, Place::Disk(_)) => Ok(None),
        Err(error) => Err(error.to_string()),
        Ok(text) => from_json(&text).map(Some).map_err(|why| format!("invalid metadata: {why}")),
    }
}

/// Gives the documents of a file to `take`, as it reads them.
pub(crate) fn documents(
    found: &Found,
    split: Option<&SplitPath>,
    naming: &mut Naming,
    counter: &Counter,
    take: &mut Take<'_>,
) -> ControlFlow<()> {
    let has_template = naming.template.is_some();
    let is_numbered_input = found.is_numbered_input() && !has_template;
    let mut made = |name: String, content: Result<(Vec<u8>, Option<Metadata>), String>| {
        let named = content.and_then(|(content, metadata)| {
            let by_content = if found.media_type.is_some() { None } else { naming.by_content(&content)? };
            let name = by_content.unwrap_or_else(|| name.clone());
            Ok(Source {
                what: format!("{} as {name}", found.path),
                name,
                content: content.into(),
                media_type: found.media_type.clone(),
                metadata,
                is_numbered_input,
            })
        });
        // Without a name of its own, a file is all that can be said.
        let what = if name.is_empty() || (has_template && found.kind == Kind::Whole) {
            found.path.clone()
        } else {
            format!("{} as {name}", found.path)
        };
        take(named.map_err(|why| Refusal { what, why }))
    };
    let Some(split) = split.filter(|_| found.kind != Kind::Whole) else {
        if found.kind == Kind::Values {
            let each = |file: &mut dyn BufRead| {
                let mut next = |number: usize, value: Result<Vec<u8>, String>| {
                    made(format!("{}{number}.json", found.name), value.map(|value| (value, None)))
                };
                utf8(file, |file, _| lines::values(file, &mut next))
            };
            let read = found.place.read(counter, each).flatten();
            return read.unwrap_or_else(|error| made(String::new(), Err(error.to_string())));
        }
        let content = found.place.read(counter, whole).unwrap_or_else(|error| Err(error.to_string()));
        let complete = |text| if found.media_type.is_some() { Ok(text) } else { found.neighbors.complete(text) };
        let content = content.and_then(complete);
        return made(found.name.clone(), content.and_then(|content| Ok((content, metadata(found)?))));
    };
    let mut number = 0;
    let each = |file: &mut dyn BufRead| {
        let is_json = found.kind == Kind::Values || is_json(file.fill_buf().unwrap_or_default());
        let ending = if is_json { "json" } else { "xml" };
        let mut next = |content: Result<Vec<u8>, String>| {
            number += 1;
            made(format!("{}{number}.{ending}", found.name), content.map(|content| (content, None)))
        };
        utf8(file, |mut file, is_decoded| match is_json {
            true if found.kind == Kind::Values => json::in_each_value(file, split, &mut next),
            true => json::documents(&mut file, split, &mut next),
            false => xml::documents(file, is_decoded, split, &mut next),
        })
    };
    match found.place.read(counter, each).flatten() {
        Err(error) => made(String::new(), Err(error.to_string())),
        Ok(_) if number == 0 => made(String::new(), Err(format!("no element matches {}", split.text()))),
        Ok(ended) => ended,
    }
}
