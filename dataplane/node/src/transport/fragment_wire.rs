//! Turns requests and results of fragments into messages between nodes, and back.

use super::messages::Wire;
use crate::error::failed;
use phoenixmldb_proto::internal::{
    self as wire, AtomicValue, Binding, FragmentItem, FragmentOutput, FragmentResponse, FragmentsStart, RequestContext,
    SortKey, SortedTuple,
};
use phoenixmldb_protocol::items::{JSON_BOOLEAN, JSON_NUMBER, ResultItem, Style, value_from_wire, value_to_wire};
use phoenixmldb_protocol::transport::{
    DocumentContent, FragmentPart, FragmentRequest, Output, SelectedDocument, TransportError, Tuple,
};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType};

fn values_to_wire(values: &[Atomic]) -> Vec<AtomicValue> {
    let value = |value: &Atomic| {
        let (r#type, lexical) = value_to_wire(value);
        // A node that does not know a flag reads the value as untyped.
        let is_json_number = r#type == JSON_NUMBER;
        let is_json_boolean = r#type == JSON_BOOLEAN;
        let r#type =
            if is_json_number || is_json_boolean { AtomicType::Untyped.local_name().to_owned() } else { r#type };
        AtomicValue { r#type, lexical, is_json_number, is_json_boolean }
    };
    values.iter().map(value).collect()
}

fn values_from_wire(values: &[AtomicValue]) -> Result<Vec<Atomic>, TransportError> {
    let value = |value: &AtomicValue| {
        let type_name = match value {
            AtomicValue { is_json_number: true, .. } => JSON_NUMBER,
            AtomicValue { is_json_boolean: true, .. } => JSON_BOOLEAN,
            other => other.r#type.as_str(),
        };
        value_from_wire(type_name, &value.lexical)
    };
    values.iter().map(value).collect::<phoenixmldb_xdm::error::Result<_>>().map_err(|error| failed(&error.message))
}

pub(super) fn start_to_wire(
    context: Option<RequestContext>,
    shards: &[ShardId],
    request: &FragmentRequest,
) -> FragmentsStart {
    let output = match request.output {
        Output::Items => FragmentOutput::Items,
        Output::Keys => FragmentOutput::Keys,
        // Documents always cross the network encoded, which is all that an update needs.
        Output::Documents { .. } => FragmentOutput::Documents,
        Output::Estimate => FragmentOutput::Estimate,
        Output::Structure => FragmentOutput::Structure,
    };
    let fragment = Some(request_to_wire(context, ShardId(0), request));
    FragmentsStart { fragment, shards: shards.iter().map(|shard| shard.0).collect(), output: output.into() }
}

/// Error: the output is unknown, or a value is not valid for its type.
pub(crate) fn start_from_wire(start: &FragmentsStart) -> Result<FragmentRequest, TransportError> {
    let output = match FragmentOutput::try_from(start.output).map_err(|error| failed(&error))? {
        FragmentOutput::Items => Output::Items,
        FragmentOutput::Keys => Output::Keys,
        FragmentOutput::Documents => Output::Documents { for_update: false },
        FragmentOutput::Estimate => Output::Estimate,
        FragmentOutput::Structure => Output::Structure,
    };
    let fragment = start.fragment.as_ref().ok_or_else(|| failed(&"the request has no fragment"))?;
    Ok(FragmentRequest { output, ..request_from_wire(fragment)? })
}

pub(super) fn request_to_wire(
    context: Option<RequestContext>,
    shard: ShardId,
    request: &FragmentRequest,
) -> wire::FragmentRequest {
    let binding = |(name, values): &(QName, Vec<Atomic>)| Binding {
        namespace: name.uri.to_string(),
        local: name.local.to_string(),
        values: values_to_wire(values),
    };
    let (read_timestamp, stale, is_snapshot) = request.read.into_wire();
    wire::FragmentRequest {
        context,
        shard: shard.0,
        container: request.container.0,
        visible: request.visible.clone().into_wire(),
        joined_visible: request.joined_visible.clone().into_wire(),
        container_name: request.container_name.clone(),
        folder: request.folder.clone(),
        hidden: request.hidden.iter().map(ToString::to_string).collect(),
        read_timestamp,
        stale,
        is_snapshot,
        query: request.query.clone(),
        aggregate: request.aggregate,
        variables: request.variables.iter().map(binding).collect(),
        method: request.style.method.clone(),
        indent: request.style.indent,
        json_nodes: request.style.json_nodes,
        value_types: request.style.value_types,
        current: Atomic::DateTime(request.current, AtomicType::DateTime).to_str().to_string(),
        sort_keys: u32::try_from(request.sort_keys).unwrap_or(u32::MAX),
        names_in_tuples: request.names_in_tuples,
        limit_spans_shards: request.limit_spans_shards,
        joined: request.joined.clone(),
        is_join_local: request.is_join_local,
    }
}

/// Error: a value is not valid for its type.
pub(crate) fn request_from_wire(request: &wire::FragmentRequest) -> Result<FragmentRequest, TransportError> {
    let Ok(Atomic::DateTime(current, _)) = value_from_wire("dateTime", &request.current) else {
        return Err(failed(&format!("{:?} is not a valid xs:dateTime", request.current)));
    };
    let variables = request
        .variables
        .iter()
        .map(|binding| Ok((QName::new("", &*binding.namespace, &*binding.local), values_from_wire(&binding.values)?)))
        .collect::<Result<_, TransportError>>()?;
    let hidden: Result<_, _> = request.hidden.iter().map(|name| DocumentName::parse(name)).collect();
    Ok(FragmentRequest {
        container: ContainerId(request.container),
        visible: Wire::from_wire(request.visible.clone())?,
        joined_visible: Wire::from_wire(request.joined_visible.clone())?,
        container_name: request.container_name.clone(),
        folder: request.folder.clone(),
        hidden: hidden.map_err(|error| failed(&error))?,
        read: Wire::from_wire((request.read_timestamp, request.stale, request.is_snapshot))?,
        query: request.query.clone(),
        aggregate: request.aggregate,
        variables,
        style: Style {
            method: request.method.clone(),
            indent: request.indent,
            json_nodes: request.json_nodes,
            value_types: request.value_types,
            ..Style::default()
        },
        current,
        sort_keys: request.sort_keys as usize,
        output: Output::Items,
        names_in_tuples: request.names_in_tuples,
        limit_spans_shards: request.limit_spans_shards,
        joined: request.joined.clone(),
        is_join_local: request.is_join_local,
    })
}

pub(crate) fn part_to_wire(part: FragmentPart) -> FragmentResponse {
    let key = |values: &Vec<Atomic>| SortKey { values: values_to_wire(values) };
    let tuple = |tuple: &Tuple| SortedTuple {
        first: u32::try_from(tuple.first).unwrap_or(u32::MAX),
        keys: tuple.keys.iter().map(key).collect(),
        document: tuple.document.clone(),
        items: tuple.items,
    };
    let selected = |SelectedDocument { stored, content }| {
        let DocumentContent::Encoded(content) = content else { unreachable!("only a local reader gets trees") };
        wire::SelectedDocument { info: stored.into_wire(), encoded: content.into_wire() }
    };
    // Each item has the URI of its document, container and name. The message has them once.
    let container = part.items.iter().find_map(|item| item.document.strip_suffix(&part.document)).unwrap_or_default();
    let (container, whole) = (container.to_owned(), format!("{container}{}", part.document));
    let item = |ResultItem { text, kind, document }| {
        let stored = !document.is_empty() && document == whole;
        FragmentItem { text, kind, stored, other_document: if stored { String::new() } else { document } }
    };
    FragmentResponse {
        container,
        values: values_to_wire(&part.values),
        tuples: part.tuples.iter().map(tuple).collect(),
        summary: part.summary.into_wire(),
        documents: part.documents.into_iter().map(selected).collect(),
        items: part.items.into_iter().map(item).collect(),
        document: part.document,
    }
}

/// Error: a value is not valid for its type.
pub(crate) fn part_from_wire(part: FragmentResponse) -> Result<FragmentPart, TransportError> {
    let whole = format!("{}{}", part.container, part.document);
    let item = |item: FragmentItem| ResultItem {
        text: item.text,
        kind: item.kind,
        document: if item.stored { whole.clone() } else { item.other_document },
    };
    let tuple = |tuple: &SortedTuple| {
        let keys = tuple.keys.iter().map(|key| values_from_wire(&key.values)).collect::<Result<_, _>>()?;
        Ok(Tuple { first: tuple.first as usize, keys, document: tuple.document.clone(), items: tuple.items })
    };
    let selected = |document: wire::SelectedDocument| {
        let (stored, content) = Wire::from_wire((document.info, document.encoded))?;
        Ok(SelectedDocument { stored, content: DocumentContent::Encoded(content) })
    };
    Ok(FragmentPart {
        documents: part.documents.into_iter().map(selected).collect::<Result<_, TransportError>>()?,
        tuples: part.tuples.iter().map(tuple).collect::<Result<_, TransportError>>()?,
        values: values_from_wire(&part.values)?,
        items: part.items.into_iter().map(item).collect(),
        summary: Wire::from_wire(part.summary)?,
        document: part.document,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::transport::{FragmentSummary, Stored};
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_types::{DocumentName, Timestamp};
    use phoenixmldb_xdm::ParseOptions;

    #[test]
    fn a_part_crosses_the_wire_unchanged() {
        let item =
            |document: &str| ResultItem { text: "<b/>".into(), kind: "element".into(), document: document.into() };
        let keys = vec![vec![Atomic::Untyped("1".into())], vec![Atomic::integer(1)], Vec::new()];
        let stored = Stored {
            label: phoenixmldb_types::Label::parse("a").unwrap(),
            author: phoenixmldb_types::Author::new("anna", ""),
            name: DocumentName::parse("a.xml").unwrap(),
            version: Timestamp(2),
            created: Timestamp(1),
            bytes: 4,
            nodes: 2,
            content_hash: 7,
            placed_by: None,
            media_type: None,
        };
        let content = DocumentContent::Encoded(EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap());
        let part = FragmentPart {
            document: "a.xml".to_owned(),
            items: vec![item("c/a.xml"), item(""), item("joined/b.xml")],
            tuples: vec![Tuple { first: 2, keys, document: "b.xml".to_owned(), items: 3 }],
            documents: vec![SelectedDocument { stored, content }],
            values: vec![Atomic::Boolean(true)],
            summary: Some(FragmentSummary { expected_documents: Some(0), ..FragmentSummary::default() }),
        };
        assert_eq!(format!("{:?}", part_from_wire(part_to_wire(part.clone())).unwrap()), format!("{part:?}"));
    }
}
