//! Conversions between messages and types that several services share.

use crate::error::check_memory;
use crate::error::status;
use phoenixmldb_access::Caller;
use phoenixmldb_coordinator::documents::DocumentInfo;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError, ReadConsistency};
use phoenixmldb_proto::v1::{self, Consistency, DocumentFormat, ReadInfo};
use phoenixmldb_proto::{PublicError, violations};
use phoenixmldb_protocol::transport::Served;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_shard::limits::REPEATED_AFTER_MS_MAX;
use phoenixmldb_store::DecodeError;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{Author, Code, Label, MediaType, Metadata, SessionId, content_type};
use tonic::Status;

/// The error of a request with a field that breaks a rule.
pub(super) fn invalid(field: &str, rule: impl std::fmt::Display) -> Status {
    PublicError::new(Code::InvalidArgument, format!("{field}: {rule}")).into()
}

/// The session and number of a write, which make it repeatable. Errors: the id is malformed, or so old that the session
/// may be forgotten.
pub(super) fn session_stamp(id: Option<v1::WriteId>) -> Result<Option<SessionStamp>, Status> {
    let Some(id) = id else { return Ok(None) };
    let session: [u8; 16] =
        id.session.as_ref().try_into().map_err(|_| invalid("write_id.session", "must be 16 bytes long"))?;
    let session = SessionId(u128::from_be_bytes(session));
    if session.is_bulk_update() {
        return Err(invalid("write_id.session", "is reserved for bulk updates; use 16 random bytes"));
    }
    if id.sequence == 0 {
        return Err(invalid("write_id.sequence", "must be 1 or greater"));
    }
    if id.age_ms > REPEATED_AFTER_MS_MAX {
        let message =
            format!("this write was first sent {} s ago and may already have been applied", id.age_ms / 1_000);
        return Err(PublicError::new(Code::OutcomeUnknown, message)
            .help("read the document before retrying the write")
            .into());
    }
    Ok(Some(SessionStamp::new(session, id.sequence, id.acknowledged_below)))
}

/// Error: a key breaks a rule.
pub(super) fn metadata_from_wire(wire: v1::Metadata) -> Result<Metadata, Status> {
    Metadata::new(wire.values).map_err(|error| invalid("metadata", error))
}

/// `None` for an XML or JSON document.
pub(super) fn media_type_from_wire(wire: &str) -> Result<Option<MediaType>, Status> {
    MediaType::parse_optional(wire).map_err(|error| invalid("media_type", error))
}

/// `None` if the field is empty. Error: the type is not one of XML or JSON, or the document is binary.
pub(super) fn content_type_from_wire(wire: &str, media_type: &str) -> Result<Option<MediaType>, Status> {
    let parsed = MediaType::parse_optional(wire).map_err(|error| invalid("content_type", error))?;
    if parsed.as_ref().is_some_and(|parsed| !content_type::is_specific(parsed) || !media_type.is_empty()) {
        return Err(invalid("content_type", "must end in +xml or +json, and cannot be combined with media_type"));
    }
    Ok(parsed)
}

pub(super) fn metadata_to_wire(document: &EncodedDocument) -> v1::Metadata {
    v1::Metadata { values: document.labeled_metadata().shown() }
}

/// `None` keeps the label.
pub(super) fn label_from_wire(wire: Option<&str>) -> Result<Option<Label>, Status> {
    wire.map(Label::parse).transpose().map_err(|error| invalid("label", error))
}

/// `None` unless the caller may know it.
pub(super) fn author_to_wire(author: Option<&Author>, container: &str, caller: &Caller) -> Option<v1::Author> {
    let author = author.filter(|_| caller.sees_authors(container))?;
    Some(v1::Author { id: author.id().to_owned(), name: author.name().to_owned() })
}

/// Error: the read asks a standby for strong consistency.
pub(super) fn consistency_from_wire(wire: i32, coordinator: &Coordinator) -> Result<ReadConsistency, Status> {
    match Consistency::try_from(wire) {
        Ok(Consistency::Unspecified) => Ok(coordinator.default_consistency()),
        Ok(Consistency::Strong) | Err(_) => {
            coordinator.check_primary().map(|()| ReadConsistency::Strong).map_err(status)
        }
        Ok(Consistency::Stale) => Ok(ReadConsistency::Stale),
    }
}

pub(super) fn format_from_wire(wire: i32) -> Result<DocumentFormat, Status> {
    DocumentFormat::try_from(wire)
        .map_err(|_| invalid("format", format!("{wire} is not a valid format; expected XML or JSON")))
}

/// The text of a document in the wanted format, and that format. Unspecified: the format in which the document was put.
///
/// Error: JSON is wanted, and the document was put as XML. Queries see JSON documents as XML, but the reverse is not
/// defined.
pub(super) fn document_text(
    document: &EncodedDocument,
    name: &str,
    wanted: DocumentFormat,
) -> Result<(Vec<u8>, DocumentFormat), Status> {
    let format = text_format(document, name, wanted)?;
    Ok((text_as(document, name, format)?, format))
}

/// The text of a document in the format that [`text_format`] has chosen.
pub(super) fn text_as(document: &EncodedDocument, name: &str, format: DocumentFormat) -> Result<Vec<u8>, Status> {
    if !document.is_whole() {
        let message = format!("{name} is {} bytes, which is too large for a single message", document.text_bytes);
        let help = "read it outside a transaction, as a stream: GetDocumentStream";
        return Err(PublicError::new(Code::TooLarge, message).help(help).into());
    }
    check_memory(document.text_bytes)?;
    let write = || match format {
        DocumentFormat::Binary => document.to_binary().map_err(DecodeError::from),
        DocumentFormat::Json => document.to_text().map(String::into_bytes),
        DocumentFormat::Xml | DocumentFormat::Unspecified => document.to_xml().map(String::into_bytes),
    };
    run_blocking(document.encoded_bytes(), write).map_err(unwritable)
}

pub(super) fn unwritable(error: DecodeError) -> Status {
    status(CoordinatorError::Internal { what: "serializing a document", reason: error.to_string() })
}

/// The format in which a document is written. Error: as in [`document_text`].
pub(super) fn text_format(
    document: &EncodedDocument,
    name: &str,
    wanted: DocumentFormat,
) -> Result<DocumentFormat, Status> {
    let (stored, described) = match &document.media_type {
        Some(media_type) => (DocumentFormat::Binary, format!("binary ({media_type})")),
        None if document.is_json().map_err(unwritable)? => (DocumentFormat::Json, "JSON".to_owned()),
        None => (DocumentFormat::Xml, "XML".to_owned()),
    };
    let refused = match wanted {
        DocumentFormat::Unspecified => return Ok(stored),
        _ if wanted == stored => return Ok(stored),
        DocumentFormat::Xml if stored == DocumentFormat::Json => return Ok(wanted),
        DocumentFormat::Xml => "XML",
        DocumentFormat::Json => "JSON",
        DocumentFormat::Binary => "binary",
    };
    let error = PublicError::new(Code::InvalidArgument, format!("{name} is {described}, not {refused}"));
    Err(error.help("request the document in its stored format, or query it").into())
}

pub(super) fn document_to_wire(info: DocumentInfo, caller: &Caller) -> v1::DocumentInfo {
    v1::DocumentInfo {
        label: Some(info.stored.label.to_string()).filter(|label| !label.is_empty()),
        author: author_to_wire(info.stored.author.as_ref(), info.container.as_str(), caller),
        container: info.container.to_string(),
        name: info.stored.name.to_string(),
        version: info.stored.version.0,
        created_ms: info.stored.created.ms(),
        modified_ms: info.stored.version.ms(),
        bytes: info.stored.bytes,
        nodes: info.stored.nodes,
        content_hash: info.stored.content_hash,
        shard: info.shard.0,
        warnings: violations::to_wire(info.warnings),
        placed_by: info.stored.placed_by,
        media_type: info.stored.media_type.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
}

/// Tells a client how its read was served.
pub(super) fn read_info(served: &Served, now_ms: u64) -> ReadInfo {
    let age_ms = if served.stale { now_ms.saturating_sub(served.read_ts.ms()) } else { 0 };
    let consistency = if served.stale { Consistency::Stale } else { Consistency::Strong };
    ReadInfo {
        read_timestamp: served.read_ts.0,
        consistency: consistency.into(),
        age_ms,
        applied_index: served.applied_index,
        last_leader_contact_ms: served.last_leader_contact_ms,
        node: served.node.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_write_id_is_refused() {
        assert_eq!(session_stamp(None).unwrap(), None);
        let whole = v1::WriteId { session: vec![0; 16].into(), sequence: 1, ..v1::WriteId::default() };
        assert!(session_stamp(Some(whole.clone())).unwrap().is_some());
        let id = v1::WriteId { session: vec![0; 15].into(), ..whole.clone() };
        assert!(session_stamp(Some(id)).unwrap_err().message().contains("16 bytes"));
        let id = v1::WriteId { sequence: 0, ..whole };
        assert!(session_stamp(Some(id)).unwrap_err().message().contains("1 or greater"));
    }

    #[test]
    fn a_write_that_is_repeated_too_late_is_refused() {
        let id = |age_ms| v1::WriteId { session: vec![0; 16].into(), sequence: 1, age_ms, ..v1::WriteId::default() };
        assert!(session_stamp(Some(id(REPEATED_AFTER_MS_MAX))).is_ok());
        let refused = PublicError::from(&session_stamp(Some(id(REPEATED_AFTER_MS_MAX + 1))).unwrap_err());
        assert_eq!(refused.code, Code::OutcomeUnknown);
    }
}
