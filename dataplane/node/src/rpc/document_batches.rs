//! Turns the documents of a batch read into a response of limited size.

use super::wire::{document_text, document_to_wire, metadata_to_wire};
use phoenixmldb_access::Caller;
use phoenixmldb_coordinator::documents::{BatchEntry, DocumentInfo};
use phoenixmldb_proto::v1::{DocumentFormat, GetDocumentResponse, GetDocumentsResponse};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::BATCH_BYTES_MAX;
use prost::Message;

/// `None` if the document cannot be serialized. Reading it alone reports why.
fn serialize(info: DocumentInfo, content: &EncodedDocument, caller: &Caller) -> Option<GetDocumentResponse> {
    let (text, format) = document_text(content, info.stored.name.as_str(), DocumentFormat::Unspecified).ok()?;
    Some(GetDocumentResponse {
        document: Some(document_to_wire(info, caller)),
        content: text.into(),
        read: None,
        format: format.into(),
        metadata: Some(metadata_to_wire(content)),
    })
}

/// `entries` has one entry for each name. The response lacks `read`.
pub(super) fn batch_response(names: Vec<String>, entries: Vec<BatchEntry>, caller: &Caller) -> GetDocumentsResponse {
    let stored_bytes = |entry: &BatchEntry| match entry {
        BatchEntry::Found(_, content) => content.encoded_bytes(),
        BatchEntry::Omitted | BatchEntry::Missing => 0,
    };
    run_blocking(entries.iter().map(stored_bytes).sum(), || {
        let mut response = GetDocumentsResponse::default();
        // The shards have limited the stored form, but the text can be much longer.
        let mut bytes = 0;
        for (name, entry) in names.into_iter().zip(entries) {
            let document = match entry {
                BatchEntry::Found(info, content) if bytes < BATCH_BYTES_MAX => serialize(info, &content, caller),
                BatchEntry::Found(..) | BatchEntry::Omitted => None,
                BatchEntry::Missing => continue,
            };
            bytes += document.as_ref().map_or(0, Message::encoded_len);
            match document.filter(|_| bytes <= BATCH_BYTES_MAX) {
                Some(document) => response.documents.push(document),
                None => response.omitted.push(name),
            }
        }
        response
    })
}
