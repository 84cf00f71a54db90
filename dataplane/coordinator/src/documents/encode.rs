//! Turns the text of a document into what shards store: parsed, bounded, indexed, and placed by its shard key.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::documents::shard_key::with_placement;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::indexer::with_postings;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::{
    DOCUMENT_BYTES_MAX, METADATA_BYTES_MAX, RESTORED_DOCUMENT_BYTES_MAX, STREAMED_DOCUMENT_BYTES_MAX,
};
use phoenixmldb_types::{MapContainer, MediaType, Metadata};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::json::is_json;

/// Checks the size of a document's metadata. Error: [`CoordinatorError::TooLarge`].
pub fn bounded_metadata(metadata: Metadata) -> Result<Metadata, CoordinatorError> {
    let bytes = metadata.bytes();
    if bytes > METADATA_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the document's metadata", bytes, max: METADATA_BYTES_MAX });
    }
    Ok(metadata)
}

/// Refuses to remove a label among other keys: code that clears all keys must not publish a document.
pub fn check_removed_keys<'a>(mut keys: impl Iterator<Item = &'a str>) -> Result<(), CoordinatorError> {
    if keys.any(|key| key == phoenixmldb_types::label::LABEL_KEY) {
        let rule =
            "dbxml:label cannot be removed as a key; to publish the document, set it to the empty string".to_owned();
        return Err(CoordinatorError::Field { field: "metadata", rule });
    }
    Ok(())
}

fn parse_options(container: &MapContainer, is_verbatim: bool) -> ParseOptions {
    // Updates keep whitespace in any container, so a stored document may have some.
    let strip_whitespace = container.strip_whitespace && !is_verbatim;
    ParseOptions { strip_whitespace, is_restored: is_verbatim, ..ParseOptions::default() }
}

impl Coordinator {
    /// How a document that comes in one message is parsed.
    pub(crate) fn parse_options(&self, container: &MapContainer) -> ParseOptions {
        parse_options(container, self.is_verbatim())
    }

    /// How a streamed document is parsed. What a get returns of it has to fit into a stream, too.
    pub(crate) fn stream_options(&self, container: &MapContainer) -> ParseOptions {
        let options = self.parse_options(container);
        if self.is_verbatim() {
            return ParseOptions { bytes_max: RESTORED_DOCUMENT_BYTES_MAX, ..options };
        }
        let bytes_max = STREAMED_DOCUMENT_BYTES_MAX;
        ParseOptions { bytes_max, serialized_bytes_max: Some(bytes_max), ..options }
    }

    /// How much of a streamed document may precede its shard key, in bytes. An update may have moved the key anywhere.
    pub(crate) fn bytes_before_key_max(&self) -> usize {
        if self.is_verbatim() { STREAMED_DOCUMENT_BYTES_MAX } else { DOCUMENT_BYTES_MAX }
    }
}

/// Parses and encodes the text of a put. Errors: [`CoordinatorError::TooLarge`], [`CoordinatorError::Malformed`],
/// [`CoordinatorError::ShardKeyMissing`], [`CoordinatorError::ShardKeyAmbiguous`].
pub(crate) fn encode_document(
    document: DocumentRef<'_>,
    text: &[u8],
    metadata: Option<&Metadata>,
) -> Result<EncodedDocument, CoordinatorError> {
    encode_document_with(document, text, metadata, &parse_options(document.container, false))
}

/// As [`encode_document`], with options from [`Coordinator::parse_options`].
pub(crate) fn encode_document_with(
    document: DocumentRef<'_>,
    text: &[u8],
    metadata: Option<&Metadata>,
    options: &ParseOptions,
) -> Result<EncodedDocument, CoordinatorError> {
    if text.len() > DOCUMENT_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the document", bytes: text.len(), max: DOCUMENT_BYTES_MAX });
    }
    let parsed = run_blocking(text.len(), || EncodedDocument::from_text_within(text, options, DOCUMENT_BYTES_MAX));
    let encoded = parsed.map_err(|error| {
        let (container, document) = document.names();
        CoordinatorError::Malformed { container, document, json: is_json(text), error }
    })?;
    // The log carries the encoded form, which can be longer than the text: UTF-16 becomes UTF-8, and numbers of JSON
    // get a type.
    let too_large = |bytes| CoordinatorError::TooLarge { what: "the encoded document", bytes, max: DOCUMENT_BYTES_MAX };
    let encoded = encoded.map_err(too_large)?;
    let metadata = metadata.cloned().map(bounded_metadata).transpose()?;
    let encoded = EncodedDocument { metadata, ..encoded };
    run_blocking(text.len(), || {
        with_placement(document, with_postings(document.container, encoded)?, options.is_restored)
    })
}

/// Whether a document is rejected only because the entities or prefixes that it uses are declared in its DTD.
pub(crate) const fn needs_dtd(encoded: &Result<EncodedDocument, CoordinatorError>) -> bool {
    matches!(encoded, Err(CoordinatorError::Malformed { error, .. }) if error.needs_other_files)
}

/// Encodes the content of a binary document. Error: [`CoordinatorError::TooLarge`].
pub(crate) fn encode_binary(
    document: DocumentRef<'_>,
    content: &[u8],
    media_type: &MediaType,
    metadata: Option<&Metadata>,
) -> Result<EncodedDocument, CoordinatorError> {
    let too_large = |what, bytes| CoordinatorError::TooLarge { what, bytes, max: DOCUMENT_BYTES_MAX };
    if content.len() > DOCUMENT_BYTES_MAX {
        return Err(too_large("the document", content.len()));
    }
    let encoded = run_blocking(content.len(), || EncodedDocument::from_binary(content, media_type.clone()));
    if encoded.encoded_bytes() > DOCUMENT_BYTES_MAX {
        return Err(too_large("the encoded document", encoded.encoded_bytes()));
    }
    let metadata = metadata.cloned().map(bounded_metadata).transpose()?;
    with_placement(document, with_postings(document.container, EncodedDocument { metadata, ..encoded })?, false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{ContainerId, ContainerName, DocumentName};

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
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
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
