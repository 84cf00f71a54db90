//! Compares a document with the one that the cluster has under its name.

use crate::source::{Metadata, Source, malformed};
use phoenixmldb_client::v1::GetDocumentResponse;
use phoenixmldb_types::label::LABEL_KEY;
use phoenixmldb_xdm::json::{JsonWriter, is_json, parse_json_into};
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::{ParseError, ParseOptions, parse_into};

/// What an import does with a document whose name is taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Existing {
    /// It counts as present if it is equal, and is rejected otherwise.
    #[default]
    Compare,
    /// It counts as present if it is equal, and replaces the other one otherwise.
    Overwrite,
    /// It counts as present, whatever its content.
    Skip,
}

/// A document as the cluster returns it: without the spelling that is not stored, such as an encoding or CDATA markers.
fn as_returned(content: &[u8], strip_whitespace: bool) -> Result<String, ParseError> {
    if is_json(content) {
        let mut writer = JsonWriter::default();
        parse_json_into(content, &mut writer)?;
        return Ok(writer.into_text().expect("a document that was parsed is complete"));
    }
    let mut writer = XmlWriter::default();
    parse_into(
        content,
        &ParseOptions { strip_whitespace, bytes_max: usize::MAX, ..ParseOptions::default() },
        &mut writer,
    )?;
    Ok(writer.into_text())
}

/// Error: the document is malformed, with the position in its file.
pub(crate) fn check(source: &Source) -> Result<(), String> {
    let fault = source.media_type.is_none().then(|| as_returned(&source.content, false).err()).flatten();
    fault
        .filter(|error| !error.needs_other_files)
        .map_or(Ok(()), |error| Err(malformed(&source.content, source.origin, &error)))
}

/// Succeeds if storing the document would change nothing. Error: why it is rejected.
pub(crate) fn compare(
    source: &Source,
    label: Option<String>,
    stored: &GetDocumentResponse,
    strip_whitespace: bool,
) -> Result<(), String> {
    let differs = |what: &str| {
        let next = "add --overwrite to replace it, or choose other names with --prefix or --name";
        Err(format!("a document of this name exists with different {what}; {next}"))
    };
    let media_type = stored.document.as_ref().map_or("", |info| info.media_type.as_str());
    if media_type != source.media_type.as_deref().unwrap_or_default() {
        return differs(if source.content == stored.content { "media type" } else { "content" });
    }
    if source.content != stored.content {
        if source.media_type.is_some() {
            return differs("content");
        }
        let text = as_returned(&source.content, strip_whitespace).map_err(|error| match error.needs_other_files {
            true => {
                "a document of this name exists, and cannot be compared without the DTD; add --overwrite or --resume"
                    .to_owned()
            }
            false => malformed(&source.content, source.origin, &error),
        })?;
        if text.as_bytes() != stored.content {
            return differs("content");
        }
    }
    let has = stored.metadata.clone().unwrap_or_default().values;
    if label.is_some_and(|label| label != has.get(LABEL_KEY).map_or("", String::as_str)) {
        return differs("label");
    }
    let is_value = |(key, _): &(&String, &String)| *key != LABEL_KEY;
    let has_metadata = |wanted: &Metadata| has.iter().filter(is_value).eq(wanted.iter().filter(is_value));
    if source.metadata.as_ref().is_none_or(has_metadata) { Ok(()) } else { differs("metadata") }
}
