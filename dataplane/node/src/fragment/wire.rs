//! Turns requests and results of fragments into messages between nodes, and back.

use crate::error::failed;
use crate::transport::{read_from_wire, read_to_wire};
use phoenixmldb_coordinator::items::{ResultItem, Style, value_from_wire, value_to_wire};
use phoenixmldb_coordinator::transport::{FragmentPart, FragmentRequest, FragmentSummary, TransportError, Tuple};
use phoenixmldb_proto::internal::{
    self as wire, AtomicValue, Binding, FragmentItem, FragmentResponse, RequestContext, SortKey, SortedTuple,
};
use phoenixmldb_types::{ContainerId, ShardId};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType};

fn values_to_wire(values: &[Atomic]) -> Vec<AtomicValue> {
    let value = |value: &Atomic| {
        let (r#type, lexical) = value_to_wire(value);
        AtomicValue { r#type, lexical }
    };
    values.iter().map(value).collect()
}

fn values_from_wire(values: &[AtomicValue]) -> Result<Vec<Atomic>, TransportError> {
    let value = |value: &AtomicValue| value_from_wire(&value.r#type, &value.lexical);
    values.iter().map(value).collect::<phoenixmldb_xdm::error::Result<_>>().map_err(|error| failed(&error.message))
}

pub(crate) fn request_to_wire(
    context: Option<RequestContext>,
    shard: ShardId,
    request: &FragmentRequest,
) -> wire::FragmentRequest {
    let binding = |(name, values): &(QName, Vec<Atomic>)| Binding {
        namespace: name.uri.to_string(),
        local: name.local.to_string(),
        values: values_to_wire(values),
    };
    let (read_timestamp, stale) = read_to_wire(request.read);
    wire::FragmentRequest {
        context,
        shard: shard.0,
        container: request.container.0,
        container_name: request.container_name.clone(),
        read_timestamp,
        stale,
        query: request.query.clone(),
        aggregate: request.aggregate,
        variables: request.variables.iter().map(binding).collect(),
        method: request.style.method.clone(),
        indent: request.style.indent,
        current: Atomic::DateTime(request.current, AtomicType::DateTime).to_str().to_string(),
        sort_keys: u32::try_from(request.sort_keys).unwrap_or(u32::MAX),
        names_in_tuples: request.names_in_tuples,
        joined: request.joined.clone(),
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
    Ok(FragmentRequest {
        container: ContainerId(request.container),
        container_name: request.container_name.clone(),
        read: read_from_wire(request.read_timestamp, request.stale),
        query: request.query.clone(),
        aggregate: request.aggregate,
        variables,
        style: Style { method: request.method.clone(), indent: request.indent },
        current,
        sort_keys: request.sort_keys as usize,
        names_in_tuples: request.names_in_tuples,
        joined: request.joined.clone(),
    })
}

pub(crate) fn part_to_wire(part: FragmentPart) -> FragmentResponse {
    let summary = |summary: FragmentSummary| wire::FragmentSummary {
        documents: summary.documents,
        items: summary.items,
        elapsed_us: summary.elapsed_us,
        node: summary.node,
        bytes: summary.bytes,
        found_by: summary.found_by,
        expected_documents: summary.expected_documents,
    };
    let key = |values: &Vec<Atomic>| SortKey { values: values_to_wire(values) };
    let tuple = |tuple: &Tuple| SortedTuple {
        first: u32::try_from(tuple.first).unwrap_or(u32::MAX),
        keys: tuple.keys.iter().map(key).collect(),
        document: tuple.document.clone(),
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
        summary: part.summary.map(summary),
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
    let summary = |summary: wire::FragmentSummary| FragmentSummary {
        documents: summary.documents,
        items: summary.items,
        elapsed_us: summary.elapsed_us,
        node: summary.node,
        bytes: summary.bytes,
        found_by: summary.found_by,
        expected_documents: summary.expected_documents,
    };
    let tuple = |tuple: &SortedTuple| {
        let keys = tuple.keys.iter().map(|key| values_from_wire(&key.values)).collect::<Result<_, _>>()?;
        Ok(Tuple { first: tuple.first as usize, keys, document: tuple.document.clone() })
    };
    Ok(FragmentPart {
        tuples: part.tuples.iter().map(tuple).collect::<Result<_, TransportError>>()?,
        values: values_from_wire(&part.values)?,
        items: part.items.into_iter().map(item).collect(),
        summary: part.summary.map(summary),
        document: part.document,
    })
}
