//! Turns the text of a document into what shards store: parsed, bounded, indexed, and placed by its shard key.

use crate::blocking::run_blocking;
use crate::documents::index_values::with_postings;
use crate::documents::request::DocumentRef;
use crate::documents::shard_key::with_placement;
use crate::error::CoordinatorError;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::Metadata;
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, METADATA_BYTES_MAX};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::json::is_json;

/// Checks the size of a document's metadata. Error: [`CoordinatorError::TooLarge`].
pub(crate) fn bounded_metadata(metadata: Metadata) -> Result<Metadata, CoordinatorError> {
    let bytes = metadata.bytes();
    if bytes > METADATA_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the document's metadata", bytes, max: METADATA_BYTES_MAX });
    }
    Ok(metadata)
}

/// Parses and encodes the text of a put. Errors: [`CoordinatorError::TooLarge`], [`CoordinatorError::Malformed`],
/// [`CoordinatorError::ShardKeyMissing`], [`CoordinatorError::ShardKeyAmbiguous`].
pub(crate) fn encode_document(
    document: DocumentRef<'_>,
    text: &[u8],
    metadata: Option<&Metadata>,
) -> Result<EncodedDocument, CoordinatorError> {
    if text.len() > DOCUMENT_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the document", bytes: text.len(), max: DOCUMENT_BYTES_MAX });
    }
    let options = ParseOptions { strip_whitespace: document.container.strip_whitespace, ..ParseOptions::default() };
    let parsed = run_blocking(text.len(), || EncodedDocument::from_text(text, &options));
    let encoded = parsed.map_err(|error| {
        let (container, document) = document.names();
        CoordinatorError::Malformed { container, document, json: is_json(text), error }
    })?;
    // The log carries the encoded form, which can be longer than the text: UTF-16 becomes UTF-8, and numbers of JSON
    // get a type.
    if encoded.encoded_bytes() > DOCUMENT_BYTES_MAX {
        let (what, bytes) = ("the encoded document", encoded.encoded_bytes());
        return Err(CoordinatorError::TooLarge { what, bytes, max: DOCUMENT_BYTES_MAX });
    }
    let metadata = metadata.cloned().map(bounded_metadata).transpose()?;
    let encoded = EncodedDocument { metadata, ..encoded };
    run_blocking(text.len(), || with_placement(document, with_postings(document.container, encoded)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, MapContainer};

    #[test]
    fn the_encoded_form_is_bounded_as_well() {
        let container = MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: Default::default(),
            index_changes: Default::default(),
        };
        let name = DocumentName::parse("d").unwrap();
        let put = |text: &[u8]| encode_document(DocumentRef { container: &container, name: &name }, text, None);
        // Each character takes two bytes in the text, and three in the log.
        let text = format!("\u{FEFF}<a>{}</a>", "\u{4E2D}".repeat(DOCUMENT_BYTES_MAX / 3 + 1));
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(wide.len() < DOCUMENT_BYTES_MAX);
        assert!(matches!(put(&wide), Err(CoordinatorError::TooLarge { .. })));
        assert!(put("\u{FEFF}<a/>".as_bytes()).is_ok());
        for (text, words) in [
            ("hello", "provide XML, which begins with <, or JSON"),
            ("<a>\n</b>", "correct the document at line 2"),
            ("{\"a\": tru}", "correct the document at line 1, column 7"),
            ("<!DOCTYPE a SYSTEM 'a.dtd'><a>&b;</a>", "declare the entity in the internal subset"),
        ] {
            let help = put(text.as_bytes()).unwrap_err().help();
            assert!(help.contains(words), "{text}: {help}");
        }
        let elsewhere = put(b"<!DOCTYPE a SYSTEM 'a.dtd'><a>&b;</a>").unwrap_err().to_string();
        assert!(elsewhere.starts_with("c/d depends on external files: entity &b;"), "{elsewhere}");
    }
}
